//! `quorate doctor`: the findings of the status, and the safeguards that a cluster lacks.

mod shares;

use super::{
    check::{CheckLevel, verdict},
    plan::{FILE, file::Source},
    schedules::rule,
};
use crate::{
    context::Context,
    error::Failure,
    io::output::{Render, count, terminal_width, wrapped},
    ordering::admin,
    render,
    time::now,
};
use clap::Args;
use quorate_board::{Section, refresh};
use quorate_client::{
    Error, Operator,
    admin::{Finding, Health, Severity, internal::identities::too_old},
    backup::{Arrangement, BackupState, Backups},
    board::Inbox,
    operator::EarlierClients,
};
use quorate_types::{KeyName, Millis, NodeIndex, Roster, authority::query::Setup};
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

/// The days after which an identity is due for its renewal, and a restore for its rehearsal.
const YEAR: u32 = 380;
/// The days that new custodians have for their first check, and after which a fetched copy is old.
const MONTH: u64 = 30;

/// The price of the refresh rule.
const LOCKS_OUT: &str =
    "the rule locks out clients, gateways and plugins of release 0.1.1 or earlier";

/// What no question to the cluster answers.
const UNSEEN: &str = "whether operators' keys are on paper, where backups and archives are stored, and the stores of gateways";

#[derive(Debug, Default, Args)]
pub(crate) struct Doctor {
    /// The file whose [accept] names the risks that pass (default: cluster.toml, if it exists)
    file: Option<PathBuf>,
    /// Exit with 6 if a finding is at least this severe, or something could not be checked
    #[arg(long, value_name = "SEVERITY", num_args = 0..=1, default_missing_value = "warning")]
    check: Option<CheckLevel>,
}

/// What a home remembers of its own commands, since the cluster cannot know.
#[derive(Clone, Copy)]
pub(crate) enum Stamp {
    Fetched,
    Rehearsed,
}

/// The safeguards that a cluster has and lacks.
#[derive(Clone, Default)]
pub(crate) struct Safeguards {
    pub(crate) lacking: Vec<Finding>,
    pub(crate) present: Vec<String>,
    pub(crate) unchecked: Vec<String>,
}

pub(crate) struct Diagnosis {
    found: Safeguards,
    accepted: Vec<(Finding, String)>,
    omitted: Vec<String>,
    check: Option<CheckLevel>,
}

pub(crate) async fn run(cx: &Context, args: &Doctor) -> Result<Diagnosis, Failure> {
    let accept = accepted_risks(args.file.as_deref())?;
    let (operator, home) = (cx.reading_operator()?, cx.home_dir()?);
    // Any other client sees a part of the cluster, and would take the rest for missing.
    if let Err(error) = Box::pin(operator.setups()).await
        && error.is_denied()
    {
        return Err(super::plan::denied(error));
    }
    Ok(Diagnosis { check: args.check, ..Box::pin(diagnose(&operator, &home, &accept)).await })
}

/// Reads the risks that a file accepts, each with its reason. The default file may be missing.
pub(crate) fn accepted_risks(file: Option<&Path>) -> Result<BTreeMap<String, String>, Failure> {
    let file = file.or(Some(Path::new(FILE)).filter(|file| file.exists()));
    let risks = file.map(Source::read).transpose()?.into_iter().flat_map(|s| s.content.accept);
    Ok(risks.map(|(risk, reason)| (risk.into_inner(), reason.into_inner())).collect())
}

pub(crate) async fn diagnose(
    operator: &Operator,
    home: &Path,
    accept: &BTreeMap<String, String>,
) -> Diagnosis {
    let (admin, inbox) = (admin(operator), Inbox::new(operator));
    let (health, pending) = tokio::join!(Box::pin(admin.health()), Box::pin(inbox.findings()));
    let mut found = Box::pin(Safeguards::read(operator, &health, home)).await;
    let missing = shares::missing(&health);
    found.unchecked.splice(..0, health.unchecked);
    // What is missing can be a choice. What the status reports is an event, except for a lone coordinator.
    let is_choice = |finding: &Finding| {
        ["coordinators", "operators"].contains(&finding.about)
            && !finding.text.contains("not answer")
    };
    let events = health.findings.into_iter().chain(missing).chain(pending);
    let events = events.map(|event| (is_choice(&event), event));
    let lacking = std::mem::take(&mut found.lacking).into_iter().map(|finding| (true, finding));
    let mut all: Vec<_> = events.chain(lacking).collect();
    all.sort_by_key(|(_, finding)| std::cmp::Reverse(finding.severity));
    let mut accepted = Vec::new();
    for (is_choice, finding) in all {
        let may_be_accepted = is_choice && finding.severity != Severity::Critical;
        match accept.get(finding.about).filter(|_| may_be_accepted) {
            Some(reason) => accepted.push((finding, reason.clone())),
            None => found.lacking.push(finding),
        }
    }
    Diagnosis { found, accepted, omitted: health.omitted, check: None }
}

impl Safeguards {
    pub(crate) async fn read(operator: &Operator, health: &Health, home: &Path) -> Self {
        let backups = Backups::new(operator);
        let (backup, board, cooling, setups, earlier) = tokio::join!(
            Box::pin(backups.arrangement()),
            Box::pin(operator.client().read_board(Section::Cooling, None)),
            Box::pin(operator.cooling_off()),
            Box::pin(operator.setups()),
            Box::pin(operator.earlier_clients()),
        );
        let (mut found, roster) = (Self::default(), health.cluster.roster());
        match backup {
            Ok(arrangement) => found.backup(&arrangement, home, !health.keys.is_empty()),
            Err(error) => found.unchecked.push(format!("could not check the backup: {error}")),
        }
        match board.map(|reading| refresh::interval(&reading.sheet())) {
            Ok(Some(every)) => {
                found.refresh(every, Box::pin(rule::left_out(operator)).await);
                found.locked_out(&earlier);
            }
            Ok(None) => found.warn(
                "refresh",
                "no rule refreshes the shares of all keys, so a thief can collect them slowly",
                format!(
                    "{}; but {LOCKS_OUT}, so upgrade them first. {earlier}",
                    rule("refresh_every = \"30d\"")
                ),
            ),
            Err(error) => {
                found.unchecked.push(format!("could not check the refresh rule: {error}"))
            }
        }
        match cooling.map(|cooling| cooling.wait(None).as_millis() as u64) {
            Ok(0) => found.warn(
                "cooling-off",
                "no cooling-off: stolen operators' keys open any key within a second",
                rule("cooling_off = \"48h\""),
            ),
            Ok(wait) => found
                .present
                .push(format!("wider access waits {} for a veto", render::cooling::wait(wait))),
            Err(error) => found.unchecked.push(format!("could not check the cooling-off: {error}")),
        }
        match setups {
            Ok(setups) => found.nodes(roster, &setups),
            Err(error) => {
                found.unchecked.push(format!("could not check the nodes' homes: {error}"))
            }
        }
        found.operators(roster);
        found.spares(health);
        let old = too_old(&health.identities, YEAR * 86_400, now());
        found
            .lacking
            .extend(old.map(|old| Finding::new(old.severity, "identity-age", old.text, old.mend)));
        found
    }

    fn refresh(&mut self, every: u32, left_out: Result<Vec<KeyName>, Error>) {
        match left_out {
            Ok(keys) if keys.is_empty() => {
                self.present.push(format!("shares are refreshed every {}", render::span(every)));
            }
            Ok(keys) => {
                let names = keys.iter().map(KeyName::as_str).collect::<Vec<_>>().join(", ");
                let text = format!(
                    "the rule does not refresh keys whose own schedule is used up: {names}"
                );
                self.warn("refresh", &text, "quorate share refresh KEY, once for each".into());
            }
            Err(error) => self.unchecked.push(format!("could not check the refreshes: {error}")),
        }
    }

    /// Names the clients that the rule in force may have locked out.
    fn locked_out(&mut self, earlier: &EarlierClients) {
        let text = format!("{LOCKS_OUT}. {earlier}");
        let off = rule("refresh_every = \"off\"");
        let mend = format!("upgrade them; or {off}, and then quorate share refresh --all");
        // A client that was upgraded since must not fail the check for weeks.
        if earlier.last_certain_call().is_some_and(|at| now() < at.plus(Millis::DAY)) {
            self.warn("refresh", &text, mend);
        } else if earlier.has_any() {
            self.note("refresh", text, mend);
        }
    }

    fn backup(&mut self, arrangement: &Arrangement, home: &Path, has_keys: bool) {
        let Some(account) = arrangement.current() else {
            let mend = "quorate apply; if the file has no [backup] yet, each custodian first runs quorate custodian keygen";
            return self.warn("backup", "no backup: keys are lost with their nodes", mend.into());
        };
        // The status has a finding for a pause.
        if arrangement.state() != BackupState::On {
            return;
        }
        let (k, all) = (account.generation.threshold(), account.generation.custodians().len());
        self.present.push(format!("{k} of {all} custodians can restore the keys"));
        let days = |at: Millis| now().0.saturating_sub(at.0) / Millis::DAY;
        let is_new = days(account.ordered_at) < MONTH;
        if !is_new && account.content_custodians().count() < k.as_usize() {
            let text = "too few custodians have ever checked their seeds against the backup";
            self.warn(
                "rehearsal",
                text,
                "each runs quorate custodian check DIR --out NOTE; then quorate backup submit NOTE"
                    .into(),
            );
        }
        // Another operator may have done either, so neither is more than a notice.
        for (stamp, limit, done, mend) in [
            (
                Stamp::Fetched,
                MONTH,
                "copied the backup off the coordinators",
                "quorate backup fetch DIR, daily",
            ),
            (
                Stamp::Rehearsed,
                YEAR.into(),
                "rehearsed a restore with the custodians",
                "quorate drill restore DIR --with-custodians DIR",
            ),
        ] {
            match stamp.read(home).filter(|at| *at >= account.ordered_at).map(days) {
                Some(days) if days <= limit => {
                    self.present.push(format!("this home {done} {days} d ago"))
                }
                Some(days) => self.note(
                    "rehearsal",
                    format!("this home last {done} {days} d ago"),
                    mend.into(),
                ),
                None if has_keys => {
                    self.note("rehearsal", format!("this home has not {done}"), mend.into())
                }
                None => {}
            }
        }
    }

    fn nodes(&mut self, roster: &Roster, setups: &BTreeMap<NodeIndex, Setup>) {
        let named = |is_meant: &dyn Fn(Option<&Setup>) -> bool| {
            let nodes = roster.nodes.iter().filter(|node| is_meant(setups.get(&node.index)));
            Some(nodes.map(|node| node.name.as_str()).collect::<Vec<_>>().join(", "))
                .filter(|names| !names.is_empty())
        };
        let silent = named(&|setup| setup.is_none());
        match named(&|setup| setup.is_some_and(|setup| setup.has_key_in_home)) {
            Some(names) => {
                let mend = "its administrator moves the file out of the home, and corrects `kek` in node.toml";
                self.warn(
                    "kek",
                    &format!("the key-encryption key lies beside the shares at {names}"),
                    mend.into(),
                );
            }
            None => self.present.extend(
                silent.is_none().then(|| "key-encryption keys lie outside the homes".into()),
            ),
        }
        match named(&|setup| setup.is_some_and(|setup| !setup.has_archive)) {
            Some(names) => {
                let mend = "its administrator writes archive.toml with `folder = \"DIR\"`, and restarts the node";
                self.warn(
                    "archive",
                    &format!("the audit log has no archive, and is lost with the disk, at {names}"),
                    mend.into(),
                );
            }
            None => {
                self.present.extend(silent.is_none().then(|| "every log has an archive".into()))
            }
        }
        self.unchecked.extend(silent.map(|names| {
            format!(
                "could not check key file and archive of {names}: silent, or of an earlier release"
            )
        }));
    }

    fn operators(&mut self, roster: &Roster) {
        let (quorum, all) = (roster.quorum, roster.operators.len());
        if quorum == 1 {
            let mend = "quorate cluster operator add CARD CARD, so that two of three sign";
            return self.warn("operators", "one operator alone can give any order", mend.into());
        }
        self.present.push(format!("{quorum} of {all} operators sign"));
        if roster.operators.iter().filter(|operator| operator.ssh_key().is_none()).count()
            >= quorum.into()
        {
            let text = "enough operators to give an order keep their keys in files".into();
            self.note(
                "operators",
                text,
                "quorate cluster operator hardware NAME --ssh-key FILE".into(),
            );
        }
    }

    fn spares(&mut self, health: &Health) {
        let living = health.keys.iter().filter(|key| key.is_created() && !key.is_destroyed());
        let spare = living
            .map(|key| (key.committee.len().saturating_sub(key.threshold as usize), &key.name));
        let Some((least, name)) = spare.min() else { return };
        let mend = || format!("add a node, and quorate share reshare {name}");
        match least {
            0 => self.warn("spare-nodes", &format!("key {name} has no node to spare"), mend()),
            1 => self.note(
                "spare-nodes",
                format!("key {name} has one node to spare, and none during a renewal"),
                mend(),
            ),
            // A member without its share is no spare, and has a finding of its own.
            _ if !shares::missing(health).is_empty() => {}
            _ => self.present.push(format!("every key has {least} nodes to spare")),
        }
    }

    fn warn(&mut self, about: &'static str, text: &str, mend: String) {
        self.lacking.push(Finding::new(Severity::Warning, about, text.into(), mend));
    }

    fn note(&mut self, about: &'static str, text: String, mend: String) {
        self.lacking.push(Finding::new(Severity::Notice, about, text, mend));
    }
}

fn rule(line: &str) -> String {
    format!("quorate apply, with {line} under [rules] in the file")
}

impl Stamp {
    /// Notes the present time. A home that cannot be written only makes `doctor` know less.
    pub(crate) fn write(self, home: &Path) {
        let _ =
            quorate_host::durable::replace(&self.path(home), now().0.to_string().as_bytes(), 0o644);
    }

    fn read(self, home: &Path) -> Option<Millis> {
        std::fs::read_to_string(self.path(home)).ok()?.trim().parse().ok().map(Millis)
    }

    fn path(self, home: &Path) -> PathBuf {
        home.join(match self {
            Self::Fetched => "backup.fetched",
            Self::Rehearsed => "backup.rehearsed",
        })
    }
}

impl Diagnosis {
    fn grave(&self) -> usize {
        self.found.lacking.iter().filter(|finding| finding.severity >= Severity::Warning).count()
    }
}

impl Render for Diagnosis {
    fn text(&self) -> String {
        let mut lines = vec![match (self.grave(), self.found.unchecked.is_empty()) {
            (0, true) => "SAFE, as far as this command can see".to_owned(),
            (0, false) => "UNKNOWN: not all could be checked".to_owned(),
            (grave, _) => format!(
                "NOT SAFE: {}",
                count(grave, "finding needs attention", "findings need attention")
            ),
        }];
        let mut add = |label: &str, text: &str| {
            let parts = wrapped(text, terminal_width().max(60) - 11).into_iter().enumerate();
            lines.extend(
                parts.map(|(at, part)| format!("{:<11}{part}", if at == 0 { label } else { "" })),
            );
        };
        for Finding { severity, about, text, mend, .. } in &self.found.lacking {
            let word = if *severity == Severity::Notice {
                severity.word().into()
            } else {
                severity.word().to_uppercase()
            };
            add(&word, &format!("{about}: {text}"));
            add("", &format!("cure: {mend}"));
        }
        self.found.unchecked.iter().chain(&self.omitted).for_each(|text| add("UNCHECKED", text));
        self.accepted
            .iter()
            .for_each(|(finding, reason)| add("accepted", &format!("{}: {reason}", finding.about)));
        if !self.found.present.is_empty() {
            add("good", &self.found.present.join("; "));
        }
        add("cannot see", UNSEEN);
        lines.join("\n")
    }

    fn json(&self) -> Value {
        let accepted = self
            .accepted
            .iter()
            .map(|(finding, reason)| json!({ "finding": finding.json(), "reason": reason }));
        json!({
            "safe": self.grave() == 0 && self.found.unchecked.is_empty(),
            "findings": self.found.lacking.iter().map(Finding::json).collect::<Value>(),
            "accepted": accepted.collect::<Value>(), "good": self.found.present,
            "unchecked": self.found.unchecked, "cannot_see": UNSEEN,
        })
    }

    fn ends(&self) -> Option<Failure> {
        verdict(&self.found.lacking, &self.found.unchecked, self.check)
    }
}
