//! The report of `drill restore`: what each half has proven, and what neither has.

use super::{
    DrillRestore,
    probe::claim,
    real::{Examination, Verdict},
    scratch::{Kind, Restored, Shape},
    stores::StoreCopy,
};
use crate::{
    commands::backup::describe,
    error::{Failure, code},
    io::output::{Render, count},
    lab::drill::short_table,
};
use quorate_types::Cluster;
use serde_json::{Value, json};

pub(super) struct Rehearsal<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) real: Examination,
    pub(super) stores: Vec<StoreCopy>,
    pub(super) shape: Shape,
    pub(super) restored: Result<Restored, Failure>,
    pub(super) args: &'a DrillRestore,
}

impl Rehearsal<'_> {
    fn real_lines(&self) -> Vec<String> {
        let (name, fingerprint) = (&self.cluster.roster().cluster, self.cluster.fingerprint());
        let mut versions: Vec<_> = self.real.versions.iter().collect();
        versions.sort_by_key(|(_, v)| (v.comes_back(), **v == Verdict::Confirmed));
        let rows = versions.into_iter().map(|((key, version), verdict)| {
            vec![key.to_string(), version.to_string(), words(*verdict).1.to_owned()]
        });
        let mut lines = vec![
            format!("The real backup, of cluster {name} ({fingerprint}), unopened:\n"),
            short_table(&["KEY", "VERSION", "COMES BACK"], rows) + "\n",
        ];
        if self.real.plan.is_ok() {
            let text = "Proven: its rosters, seal, orders and dealings verify, and give a plan. \
                        Nobody has signed that.";
            lines.push(text.into());
        }
        if self.real.is_compared {
            lines.push("Compared with the keys and withdrawals of the running cluster.".into());
        }
        let orders = self.real.withdrawals.iter().map(|order| order.hash().short().to_string());
        let orders: Vec<String> = orders.collect();
        if !orders.is_empty() {
            lines.push(format!("Withdrawals that it lacks: orders {}", describe::some(&orders)));
        }
        lines.extend(self.real.findings().iter().map(|finding| format!("ATTENTION: {finding}")));
        lines
    }

    fn scratch_lines(&self, restored: &Restored) -> Vec<String> {
        let Shape { nodes, kinds, generation } = &self.shape;
        let rows = kinds.iter().map(|Kind { suite, purpose, threshold, members }| {
            let (committee, shown) = (format!("{threshold} of {members}"), claim(*purpose).into());
            vec![suite.to_string(), purpose.to_string(), committee, shown]
        });
        let (who, proven) = if self.has_real_custodians() {
            ("real", "these custodians have their papers, and can restore with this release")
        } else {
            ("stand-in", "this release restores keys of these kinds from a backup alone")
        };
        let mut lines = vec![
            format!(
                "\nA scratch cluster of {}, wiped, and restored by {} of {} {who} custodians:\n",
                count(nodes, "node", "nodes"),
                restored.dealt.len(),
                generation.custodians().len(),
            ),
            short_table(&["STAND-IN KEY", "PURPOSE", "NODES", "AFTERWARDS"], rows) + "\n",
        ];
        if self.has_real_custodians() {
            lines.push(format!("Dealt: {}", restored.dealt.join(", ")));
        }
        lines.extend(restored.unusable.iter().map(|name| format!("Unusable: the file of {name}")));
        lines.push(format!("Proven: {proven}."));
        lines
    }

    fn unproven(&self) -> Vec<&'static str> {
        let is_unchecked = self.real.versions.values().any(|v| *v == Verdict::Unconfirmed);
        let has_papers = self.has_real_custodians() && self.restored.is_ok();
        let all = [
            (true, "that the real values open: only `quorate custodian check` reads them"),
            (is_unchecked, "that enough custodians have checked every version"),
            (!has_papers, "that the custodians still have their papers: --with-custodians DIR"),
            (!self.real.is_compared, "that the backup is up to date: give an operator's --home"),
            (
                self.stores.is_empty(),
                "that gateways' stores come back: they are not in the backup; give --store FILE",
            ),
            (
                !self.stores.is_empty(),
                "that the stores' copies are recent, genuine and of this cluster",
            ),
            (self.restored.is_err(), "that a restore works: the scratch cluster did not come back"),
            (true, "that enough operators have their keys, and that new machines are at hand"),
        ];
        all.into_iter().filter_map(|(holds, text)| holds.then_some(text)).collect()
    }

    fn findings(&self) -> Vec<String> {
        let stores = self.stores.iter().flat_map(StoreCopy::findings);
        self.real.findings().into_iter().chain(stores).collect()
    }

    fn has_real_custodians(&self) -> bool {
        self.args.with_custodians.is_some()
    }

    fn scratch_json(&self) -> Value {
        let restored = self.restored.as_ref().ok();
        let kinds = self.shape.kinds.iter().map(|kind| {
            json!({
                "suite": kind.suite.to_string(),
                "purpose": kind.purpose.to_string(),
                "threshold": kind.threshold,
                "members": kind.members,
            })
        });
        json!({
            "restored": restored.is_some(),
            "fingerprint": restored.map(|restored| restored.fingerprint.to_string()),
            "nodes": self.shape.nodes,
            "keys": kinds.collect::<Vec<_>>(),
            "real_custodians": self.has_real_custodians(),
            "custodians": self.shape.generation.custodians().len(),
            "threshold": self.shape.generation.threshold().get(),
            "dealt": restored.map(|restored| &restored.dealt),
            "unusable": restored.map(|restored| &restored.unusable),
        })
    }
}

impl Render for Rehearsal<'_> {
    fn text(&self) -> String {
        let mut lines = self.real_lines();
        lines.extend(self.stores.iter().flat_map(StoreCopy::lines));
        lines.extend(self.restored.iter().flat_map(|restored| self.scratch_lines(restored)));
        lines.push("\nNeither half proves:".into());
        lines.extend(self.unproven().iter().map(|text| format!("  {text}")));
        lines.join("\n")
    }

    fn json(&self) -> Value {
        let keys = self.real.versions.iter().map(|((key, version), verdict)| {
            json!({ "key": key.as_str(), "version": version.get(), "verdict": words(*verdict).0 })
        });
        let withdrawals = self.real.withdrawals.iter().map(|order| order.hash().to_string());
        json!({
            "cluster": self.cluster.roster().cluster.as_str(),
            "fingerprint": self.cluster.fingerprint().to_string(),
            "planned": self.real.plan.is_ok(),
            "compared": self.real.is_compared,
            "keys": keys.collect::<Vec<_>>(),
            "out_of_reach": self.real.out_of_reach(),
            "missing_withdrawals": withdrawals.collect::<Vec<_>>(),
            "stores": self.stores.iter().map(StoreCopy::json).collect::<Vec<_>>(),
            "findings": self.findings(),
            "scratch": self.scratch_json(),
            "unproven": self.unproven(),
        })
    }

    fn ends(&self) -> Option<Failure> {
        if let Err(failure) = &self.restored {
            // Its advice would be for the scratch cluster, and must not be tried on the real one.
            let text = format!("on the scratch cluster: {}", failure.message);
            return Some(failure.summarized(text));
        }
        let findings = self.findings();
        (self.args.check && !findings.is_empty())
            .then(|| Failure::with_code(code::ATTENTION, findings.join("; ")))
    }
}

/// Names a verdict for programs, and for people.
fn words(verdict: Verdict) -> (&'static str, &'static str) {
    match verdict {
        Verdict::Confirmed => ("confirmed", "yes, and enough custodians have signed checks"),
        Verdict::Unconfirmed => ("unconfirmed", "yes, by the dealers' word"),
        Verdict::Lost => ("lost", "NO: not covered, too few dealers, or destroyed seeds"),
        Verdict::Missing => ("missing", "NO: not in these files"),
    }
}
