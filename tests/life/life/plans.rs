//! Decisions that operators make in the cluster's file, by the steps of `docs/operate/configuration-as-code.md`.

use super::{
    Life,
    orders::{WAITS, is_posting},
};
use crate::{
    failure::{Result, ensure},
    model::COOLING_OFF,
    step::{
        Committee,
        Decision::{self, *},
        Grantee, Name, Nodes, Party, Scheme, Scope,
    },
    world::{cluster_file::ClusterFile, list, text},
};
use serde_json::{Value, json};
use std::fs;

/// The files of the operator who proposes, and of the one who approves.
const FILES: [&str; 2] = ["proposer.toml", "approver.toml"];
const MANDATE: &str = "mandates.\"shop/\"";
const GROUP: &str = "groups.web";
const DRIFT: i32 = 6;

impl Life {
    pub(super) fn plan(&mut self, decision: Decision) -> Result {
        for (home, path) in self.homes(None).iter().zip(FILES) {
            fs::remove_file(self.world.path(path)).ok();
            self.world.quorate(home, &format!("plan --export {path}")).ok()?;
            let mut file = ClusterFile::new(&fs::read_to_string(self.world.path(path))?);
            // Backups that a recovery has paused need new seeds, which is no part of this decision.
            if self.model.backups.is_none() {
                file.remove(|table| table.starts_with("[backup"));
            }
            self.edit(&mut file, decision)?;
            fs::write(self.world.path(path), file.to_string())?;
            self.world.note(&format!("{path}:\n{file}"));
        }
        self.apply_files(&[decision])
    }

    /// Has one operator propose, and the other approve, the plan that makes these decisions.
    pub(super) fn apply_files(&mut self, decisions: &[Decision]) -> Result {
        let homes = self.homes(None);
        let apply =
            |at: usize| self.world.quorate(&homes[at], &format!("apply {} --yes", FILES[at]));
        let (waiting, at_once): (Vec<Decision>, Vec<_>) =
            decisions.iter().partition(|decision| self.model.must_wait(**decision));
        let id = apply(0).exits(self.done(Seal))?.order()?;
        let ran = apply(1).exits(if waiting.is_empty() { self.done(Seal) } else { &[WAITS] })?;
        ensure!(
            ran.stderr.contains(&format!("PLAN {}", &id[..8])),
            Command,
            "the second `apply` does not approve plan {id}"
        );
        at_once.into_iter().for_each(|decision| self.expect(decision, None, false));
        for decision in waiting {
            let id = self.eventually(|life| life.newly_waiting(decision))?;
            self.waiting.push((decision, id));
            self.expect(decision, None, !is_posting(decision));
        }
        self.model.take_plan(decisions);
        self.eventually(Self::check_plan_is_empty)
    }

    /// Returns the ID under which a decision of the last plan waits.
    fn newly_waiting(&self, decision: Decision) -> Result<String> {
        let orders = self.read("order waiting")?;
        let is_known = |id: &str| self.waiting.iter().any(|(_, known)| id.starts_with(known));
        let is_meant = |order: &&Value| {
            order["stage"] == "waits"
                && !is_known(text(&order["order"]))
                && (order["title"] == "a mandate") == matches!(decision, GiveMandate(_))
        };
        let found = list(&orders["orders"]).find(is_meant);
        ensure!(found.is_some(), Status, "{decision:?} is not among what waits: {orders}");
        Ok(found.map_or("", |order| text(&order["order"])).into())
    }

    /// Nothing is left to propose, and only what cools off counts as drift.
    fn check_plan_is_empty(&mut self) -> Result {
        let ran = self.world.quorate(&self.operator(), &format!("plan {} --check", FILES[0]));
        let plan = ran.exits(if self.model.waiting.is_empty() { &[0] } else { &[DRIFT] })?.json();
        ensure!(
            plan["changes"] == json!([]) && plan["by_hand"] == json!([]),
            Status,
            "after `apply`, the plan is {plan}"
        );
        Ok(())
    }

    /// `Eve` can read the whole cluster exactly while she is its reader.
    pub(super) fn check_reader(&mut self) -> Result {
        fs::remove_file(self.world.path("reader.toml")).ok();
        let ran = self.world.quorate("eve", "plan --export reader.toml");
        if self.model.has_reader {
            ensure!(ran.code == 0, Served, "the reader gets: {}", ran.stderr);
        } else {
            ensure!(
                ran.stderr.contains("`readers`"),
                Refused,
                "eve is no reader, and gets {ran:?}"
            );
        }
        Ok(())
    }

    fn edit(&self, file: &mut ClusterFile, decision: Decision) -> Result {
        let table = &decision.key().map_or("rules".into(), |name| format!("keys.{name}"));
        let key_of = |party: Party| json!(self.identities[&party.to_string()].split('=').nth(1));
        match decision {
            Create(_, scheme, committee) => {
                let absent = u8::from(self.model.does_without_member(decision));
                file.set("defaults", "acknowledge_fragile", true);
                file.set(table, "allow_absent", absent);
                file.set(table, "threshold", committee.threshold);
                file.set(table, "nodes", self.node_names(committee.nodes)?);
                file.set(table, "exportable", scheme == Scheme::Decrypt);
                file.set(table, "hybrid", scheme.is_hybrid());
                let (name, value) = suite(scheme);
                file.set(table, name, json!(value));
                file.list(table, "clients", "client", true);
            }
            AddClient(party) => file.set("clients", &party.to_string(), key_of(party)),
            Revoke(party) => {
                self.strike(file, party);
                file.set("revoked", &party.to_string(), key_of(party));
            }
            Grant(name, to) | AddCaller(name, to) | Ungrant(name, to) => {
                let mut grants = self.model.after(decision).keys[&name].grants.clone();
                grants.retain(|other| other.party() == to.party());
                set_grants(file, table, to, &Vec::from_iter(grants));
            }
            Join(Party::Issuer) => {
                let terms = format!("{{ key = {}, longest = \"1d\" }}", key_of(Party::Issuer));
                file.set(GROUP, "issuers.issuer", terms);
            }
            Leave(Party::Issuer) => file.unset(GROUP, "issuers.issuer"),
            Join(party) => file.list(GROUP, "members", &party.to_string(), true),
            Leave(party) => file.list(GROUP, "members", &party.to_string(), false),
            CoolOff(_) => file.set(table, "cooling_off", json!(format!("{COOLING_OFF}h"))),
            EndCoolingOff(_) => file.set(table, "cooling_off", json!("off")),
            RequireApproval(_, scope) => {
                let group = (scope == Scope::Group).then(|| "group = \"web\"".into());
                let lines = group.into_iter().chain(["approvers = [\"approver\"]".into()]);
                file.push(&format!("{table}.approvals"), lines);
            }
            EndApproval(_, scope) => file.remove(|rule| {
                rule.starts_with(&format!("[[{table}.approvals]]"))
                    && rule.contains("group = ") == (scope == Scope::Group)
            }),
            RequireHybrid | EndHybrid => file.set(table, "hybrid", decision == RequireHybrid),
            NameOwner => {
                file.set(table, "own_nodes", self.node_names((1..=3).collect())?);
                file.set(table, "own_threshold", 4);
            }
            EndOwner => file.set(table, "own_nodes", "[]"),
            StartRefreshRule => file.set(table, "refresh_every", json!("30d")),
            EndRefreshRule => file.set(table, "refresh_every", json!("off")),
            NameReader | EndReader => file.list(table, "readers", "eve", decision == NameReader),
            GiveMandate(committee @ Committee { threshold, nodes }) => {
                file.set(MANDATE, "client", json!("client"));
                file.set(MANDATE, "quota", 20);
                file.set(MANDATE, "grant_within", json!("web"));
                file.set(MANDATE, "threshold", threshold);
                file.set(MANDATE, "committees", json!([self.node_names(nodes)?]));
                file.set(MANDATE, "allow_absent", committee.mandated_absences());
                file.set(MANDATE, "acknowledge_fragile", true);
            }
            EndMandate => file.set(MANDATE, "quota", 0),
            _ => unreachable!("the model plans only what a file states"),
        }
        Ok(())
    }

    /// Takes a client out of every place that names it.
    fn strike(&self, file: &mut ClusterFile, party: Party) {
        let client = &party.to_string();
        file.unset("clients", client);
        file.list("rules", "readers", client, false);
        file.list(GROUP, "members", client, false);
        file.remove(|table| table.contains(&format!("client = \"{client}\"")));
        for (name, key) in &self.model.keys {
            if *name != Name::Shop && key.deletion.is_none() {
                file.list(&format!("keys.{name}"), "clients", client, false);
            }
        }
    }

    fn node_names(&self, nodes: Nodes) -> Result<Value> {
        let status = self.read("cluster status")?;
        let name = |node| list(&status["nodes"]).find(|shown| shown["node"] == node);
        Ok(nodes.iter().filter_map(name).map(|shown| shown["name"].clone()).collect())
    }
}

/// States which grants a key has for the client or the group of `to`.
fn set_grants(file: &mut ClusterFile, table: &str, to: Grantee, grants: &[Grantee]) {
    match to.party() {
        None => file.list(table, "groups", "web", !grants.is_empty()),
        Some(Party::Gateway) => {
            let array = format!("{table}.grants");
            file.remove(|grant| grant.starts_with(&format!("[[{array}]]")));
            if !grants.is_empty() {
                let callers: Value = grants.iter().filter_map(|to| to.caller()).collect();
                file.push(
                    &array,
                    ["client = \"gateway\"".into(), format!("claims.caller = {callers}")],
                );
            }
        }
        Some(party) => file.list(table, "clients", &party.to_string(), !grants.is_empty()),
    }
}

fn suite(scheme: Scheme) -> (&'static str, &'static str) {
    match scheme {
        Scheme::Decrypt | Scheme::Hybrid => ("purpose", "decrypt"),
        Scheme::Wrap | Scheme::HybridWrap => ("purpose", "wrap"),
        Scheme::Derive => ("purpose", "derive"),
        Scheme::Ed25519 => ("purpose", "sign"),
        Scheme::P256 => ("suite", "ecdsa-p256"),
        Scheme::Secp256k1 => ("suite", "ecdsa-secp256k1"),
        Scheme::Rsa => ("suite", "rsa-2048"),
        Scheme::RsaOaep => ("suite", "rsa-oaep-2048"),
    }
}
