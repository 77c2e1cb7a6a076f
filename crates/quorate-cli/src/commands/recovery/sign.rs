//! `quorate recovery sign`, and the report of a plan that an operator signs.

use super::outlook::{
    self, custodians, listed, order_title, partly_signed_lines, short, some, strings, title,
    versions_json, word,
};
use crate::{
    commands::relay::Join,
    context::{self, Context},
    error::{Failure, code},
    io::{
        output::{Render, count, joined, table, tell},
        prompt::confirmed,
    },
    ordering::effect,
    render::time,
};
use clap::Args;
use quorate_client::{
    Home,
    recovery::{Choices, Folder, Omissions, Outlook, Proposal, SignOptions, Signers, Sources},
};
use quorate_crypto::IdentityKey;
use quorate_recovery::{Deviation, Origin, VersionId};
use quorate_types::{Committee, Hash, NodeEntry, PartyName, Roster, Terms};
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

#[derive(Debug, Default, Args)]
pub(crate) struct RecoverySign {
    /// The recovery's directory
    #[arg(value_name = "DIR")]
    dir: PathBuf,
    /// The codes of all new nodes, as their administrators have told you
    #[arg(long, value_name = "CODE,…", value_delimiter = ',')]
    node_codes: Vec<String>,
    #[command(flatten)]
    consent: Consent,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
}

#[derive(Clone, Debug, Default, Args)]
pub(super) struct Consent {
    /// Sign even if key versions with too few shares are LEFT OUT
    #[arg(long)]
    accept_lost_keys: bool,
    /// Sign even if no source has the newest roster seal, so that former operators count again
    #[arg(long)]
    pub(super) accept_lost_seal: bool,
    /// Sign even if the backup is older than this home's last `backup fetch`, and lacks a part of it
    #[arg(long)]
    accept_older_backup: bool,
    /// Give up this earlier recovery, which you signed and which never reached its quorum
    #[arg(long, value_name = "HASH")]
    abandon: Option<String>,
    /// Sign only if the plan has all of the backup for which `backup fetch` or `verify` printed this code (repeat)
    #[arg(long, value_name = "CODE")]
    backup_code: Vec<String>,
}

impl RecoverySign {
    /// Signs for an invited operator, who can consent to all that a signer of files can.
    pub(super) fn new(dir: &std::path::Path, node_codes: Vec<String>, join: &Join) -> Self {
        let consent = Consent {
            accept_lost_keys: join.accept_lost_keys,
            accept_lost_seal: join.accept_lost_seal,
            accept_older_backup: join.accept_older_backup,
            abandon: join.abandon.clone(),
            backup_code: join.backup_code.clone(),
        };
        Self { dir: dir.into(), node_codes, consent, yes: join.yes }
    }
}

impl Consent {
    pub(super) fn options(&self) -> SignOptions {
        let mut options = SignOptions::default();
        options.accept_lost_keys = self.accept_lost_keys;
        options.accept_lost_seal = self.accept_lost_seal;
        options.accept_older_backup = self.accept_older_backup;
        options.abandon.clone_from(&self.abandon);
        options.backup_codes.clone_from(&self.backup_code);
        options
    }

    /// Returns the options as they were given.
    pub(super) fn words(&self) -> impl Iterator<Item = String> {
        let keys = self.accept_lost_keys.then(|| "--accept-lost-keys".to_owned());
        let seal = self.accept_lost_seal.then(|| "--accept-lost-seal".to_owned());
        let older = self.accept_older_backup.then(|| "--accept-older-backup".to_owned());
        let abandon =
            self.abandon.as_ref().map(|hash| format!("--abandon {}", word(hash.as_ref())));
        let codes = self.backup_code.iter().map(|c| format!("--backup-code {}", word(c.as_ref())));
        [keys, seal, older, abandon].into_iter().flatten().chain(codes)
    }
}

pub(super) fn run(cx: &Context, args: &RecoverySign) -> Result<SignReport, Failure> {
    let (home, folder) = (cx.home()?, Folder::new(&args.dir));
    let proposal = Proposal::read(&folder, &home)?;
    let mut report = SignReport::new(&proposal, folder);
    report.omissions = proposal.omissions(&Sources::from_home(&home));
    // Printed even with `--yes`, so that a script's log records what it signed.
    tell(report.review().join("\n"));
    report.is_shown = true;
    let unknown = args.node_codes.iter().filter(|code| !proposal.has_code(code));
    listed("WARNING: the plan LACKS the offers with these codes", unknown)
        .into_iter()
        .for_each(tell);
    let mut options = args.consent.options();
    options.node_codes.clone_from(&args.node_codes);
    proposal.check(&home, &options)?;
    if !args.yes {
        ask_to_sign()?;
    }
    Ok(report.sign(proposal, &home, &context::identity(&home)?, &options))
}

pub(super) fn ask_to_sign() -> Result<(), Failure> {
    if confirmed("Sign this recovery? [y/N] ")? { Ok(()) } else { Err(Failure::new("not signed")) }
}

pub(super) struct SignReport {
    folder: Folder,
    hash: Hash,
    outlook: Outlook,
    roster: Roster,
    choices: Choices,
    /// The number of versions for each threshold and size of committee.
    committees: BTreeMap<(u16, usize), usize>,
    deviations: Vec<Deviation>,
    outside_rule: Vec<VersionId>,
    backups: BTreeMap<String, Option<PartyName>>,
    /// The new nodes whose codes cover only their identities.
    uncovered: Vec<PartyName>,
    covers_sources: bool,
    omissions: Omissions,
    /// Whether the review is on the terminal already.
    is_shown: bool,
    signed: Option<Result<Signers, Failure>>,
}

impl SignReport {
    pub(super) fn new(proposal: &Proposal, folder: Folder) -> Self {
        let plan = proposal.plan();
        let uncovered = plan.berths().iter().filter(|berth| plan.codes(berth) == [berth.code()]);
        Self {
            folder,
            hash: proposal.hash(),
            outlook: proposal.outlook(),
            roster: proposal.plan().roster().clone(),
            choices: proposal.plan().choices().clone(),
            committees: committees(proposal),
            deviations: proposal.plan().deviations(),
            outside_rule: proposal.outside_owner_rule(),
            backups: proposal.backups().clone(),
            uncovered: uncovered.map(|berth| berth.entry.name.clone()).collect(),
            covers_sources: plan.covers_sources(),
            omissions: Omissions::default(),
            is_shown: false,
            signed: None,
        }
    }

    /// Signs. A refusal ends the command after the report, which explains it.
    pub(super) fn sign(
        self,
        proposal: Proposal,
        home: &Home,
        identity: &IdentityKey,
        options: &SignOptions,
    ) -> Self {
        effect::note(code::PENDING, "a plan is not in effect before `quorate recovery run`");
        let signed = proposal.sign(&self.folder, home, identity, options);
        Self { signed: Some(signed.map_err(Failure::from)), ..self }
    }

    pub(super) fn outlook(&self) -> &Outlook {
        &self.outlook
    }

    fn review(&self) -> Vec<String> {
        let mut lines = outlook::lines(&self.outlook);
        lines.extend(self.backup_lines());
        lines.extend(listed(EARLIER_OFFERS, &self.uncovered));
        lines.extend((!self.covers_sources).then(|| EARLIER_PLAN.into()));
        let choices = &self.choices;
        lines.extend(listed("ADOPTED by the author's choice", &choices.adopted));
        lines.extend(listed("REVIVED by the author's choice", &choices.revived));
        lines.extend(listed("nodes WITHOUT a successor", &choices.without));
        let concentrated =
            "DANGER: one provider or jurisdiction may hold enough shares to use a key";
        lines.extend(choices.danger_concentrated.then(|| concentrated.into()));
        let fragile = "losing one jurisdiction may make a key unavailable";
        lines.extend(choices.acknowledge_fragile.then(|| fragile.into()));
        let (version, at) = (self.roster.version, time(choices.now));
        lines.push(format!("roster version {version} of {at}:"));
        lines.push(self.parties());
        let committees = self.committees.iter().map(|((t, n), versions)| {
            format!("{t} of {n} ({})", count(*versions, "version", "versions"))
        });
        lines.extend(listed("new committees", committees));
        lines.extend(deviation_lines(&self.deviations));
        let absences = "TERMS: each version allows as many absent nodes as it can; its next reshare restores its own allow_absent";
        lines.push(absences.into());
        let outside = "DANGER: outside the owner's rule until you run `quorate share reshare`";
        lines.extend(listed(outside, self.outside_rule.iter().map(title)));
        let withdrawals = self.omissions.withdrawals.iter().map(order_title);
        let late =
            "this home has withdrawals that the plan lacks; your `recovery confirm` adds them";
        lines.extend(listed(late, withdrawals));
        lines.extend(partly_signed_lines(&self.omissions.partly_signed));
        let versions = self.omissions.versions.iter().map(title);
        lines.extend(listed("this home knows key versions that the plan LACKS", versions));
        lines
    }

    fn backup_lines(&self) -> Vec<String> {
        if self.backups.is_empty() && !self.outlook.custodians.is_empty() {
            return vec!["WARNING: no code covers the backup, which may have lost a part".into()];
        }
        let line = |(code, operator): (&String, &Option<PartyName>)| match operator {
            Some(operator) => format!("backup {code}: whole, as {operator} has fetched it"),
            None => format!(
                "WARNING: no operator's fetch vouches for backup {code}: compare that code with \
                 `quorate backup verify` of a copy that you trust"
            ),
        };
        self.backups.iter().map(line).collect()
    }

    fn parties(&self) -> String {
        let mut rows = vec![strings(["PARTY", "NAME", "ADDRESS", "KEY", "WHERE"])];
        let site =
            |node: &NodeEntry| format!("{}, {}, {}", node.provider, node.location, node.home);
        for node in &self.roster.nodes {
            let place = match self.outlook.cluster.roster().node(node.index).map(site) {
                Some(before) if before != site(node) => format!("{}; WAS {before}", site(node)),
                _ => site(node),
            };
            let (name, address) = (node.name.to_string(), node.endpoint.to_string());
            rows.push(vec![
                format!("new node {}", node.index),
                name,
                address,
                short(&node.identity),
                place,
            ]);
        }
        for entry in &self.roster.coordinators {
            let is_known = self.outlook.cluster.roster().coordinators.contains(entry);
            let party = if is_known { "coordinator" } else { "NEW coordinator" };
            let (name, address) = (entry.name.to_string(), entry.endpoint.to_string());
            rows.push(vec![party.into(), name, address, short(&entry.tls_key)]);
        }
        table(&rows)
    }

    fn next(&self, signers: &Signers) -> Vec<String> {
        let (dir, hash) = (word(self.folder.path()), self.hash.to_string());
        let mut lines = vec![format!("recovery {hash:.16}: signed by {}", some(&signers.signed))];
        if signers.lacking > 0 {
            let (more, who) =
                (count(signers.lacking, "operator", "operators"), some(&signers.others));
            let flag = if self.outlook.losses() == 0 { "" } else { " --accept-lost-keys" };
            let seal = if self.outlook.doubts.lacks_seal { " --accept-lost-seal" } else { "" };
            lines.extend(self.covers_sources.then(|| SIGNERS_RELEASE.into()));
            lines.push(format!("Next, {more} of {who}, with a copy of the folder:"));
            lines.push(format!("  quorate recovery sign {dir} --node-codes CODE,…{flag}{seal}"));
            lines.push("They get each code from its node's administrator, not from you.".into());
            return lines;
        }
        lines.push("Next. Send the folder around, and tell those 16 digits by telephone:".into());
        let disks = self.outlook.disks.iter();
        let with_disk: BTreeSet<_> =
            disks.filter_map(|d| Some(self.outlook.cluster.entry_of(&d.identity)?.index)).collect();
        for node in &self.roster.nodes {
            let from = if with_disk.contains(&node.index) { " --from OLD" } else { "" };
            lines.push(format!(
                "  {}# quorate-node recovery deal {dir} --home NEW{from}",
                node.name
            ));
        }
        for generation in &self.outlook.custodians {
            lines.push(format!("  {}$ quorate custodian deal {dir}", custodians(generation)));
        }
        let roster = word(&self.folder.roster_file());
        lines.push(format!("Start the new nodes, and a coordinator; a new one needs {roster}."));
        lines.push("Then an operator, with every .dealt.qvol file in the folder:".into());
        lines.push(format!("  quorate recovery run {dir}"));
        lines
    }

    /// Returns who has signed, and what comes next.
    pub(super) fn outcome(&self) -> Vec<String> {
        self.signers().map(|signers| self.next(signers)).unwrap_or_default()
    }

    fn signers(&self) -> Option<&Signers> {
        self.signed.as_ref()?.as_ref().ok()
    }
}

fn committees(proposal: &Proposal) -> BTreeMap<(u16, usize), usize> {
    let mut counts = BTreeMap::new();
    for terms in
        proposal.plan().moves().iter().filter_map(|order| Terms::from_action(&order.action))
    {
        *counts.entry((terms.committee.threshold().get(), terms.committee.size())).or_default() +=
            1;
    }
    counts
}

/// Lists the versions that deviate alike on one line.
fn deviation_lines(deviations: &[Deviation]) -> impl Iterator<Item = String> {
    let mut alike: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for deviation in deviations {
        alike.entry(describe(deviation)).or_default().push(title(&deviation.version));
    }
    alike.into_iter().map(|(what, versions)| format!("TERMS: {what}: {}", some(versions)))
}

fn describe(Deviation { planned, other, origin, .. }: &Deviation) -> String {
    let shape =
        |c: &Committee| format!("{} of nodes {}", c.threshold(), strings(c.indices()).join(", "));
    let relation = match origin {
        Origin::Ordered => "although the newest order says",
        Origin::Held => "by the newest order, while the shares are",
        Origin::Signed => "since no source proves the later order for",
    };
    format!("{}, {relation} {}", shape(planned), shape(other))
}

impl Render for SignReport {
    fn text(&self) -> String {
        let mut lines = if self.is_shown { Vec::new() } else { self.review() };
        lines.extend(self.outcome());
        lines.join("\n")
    }

    fn json(&self) -> Value {
        let own = json!({
            "recovery": self.hash.to_string(),
            "roster_version": self.roster.version,
            "nodes": self.roster.nodes.iter().map(|node| json!({
                "node": node.index.get(), "name": node.name.as_str(),
                "endpoint": node.endpoint.as_str(), "identity": node.identity.to_string(),
            })).collect::<Vec<_>>(),
            "coordinators": self.roster.coordinators.iter().map(|entry| json!({
                "name": entry.name.as_str(), "endpoint": entry.endpoint.as_str(),
                "key": entry.tls_key.to_string(),
            })).collect::<Vec<_>>(),
            "deviations": self.deviations.iter().map(|d| json!({
                "key": d.version.0.as_str(), "version": d.version.1.get(), "text": describe(d),
            })).collect::<Vec<_>>(),
            "outside_owner_rule": versions_json(&self.outside_rule),
            "backups": self.backups.iter().map(|(code, operator)| json!({
                "code": code, "fetched_by": operator.as_ref().map(PartyName::as_str),
            })).collect::<Vec<_>>(),
            "adopted": strings(&self.choices.adopted),
            "revived": strings(&self.choices.revived),
            "omitted_withdrawals": strings(self.omissions.withdrawals.iter().map(|o| o.hash())),
            "partly_signed_withdrawals": strings(self.omissions.partly_signed.iter().map(|o| o.hash)),
            "omitted_versions": versions_json(&Vec::from_iter(self.omissions.versions.iter().cloned())),
            "signed_by": self.signers().map(|signers| strings(&signers.signed)),
            "signatures_lacking": self.signers().map(|signers| signers.lacking),
        });
        joined([outlook::json(&self.outlook), own])
    }

    fn ends(&self) -> Option<Failure> {
        self.signed.clone()?.err()
    }
}

const EARLIER_OFFERS: &str = "WARNING: the codes of release 0.1.2 do not cover an offer's freezes and \
    rules. Check those when you confirm, or upgrade quorate-node and plan with new offers of";
const EARLIER_PLAN: &str = "WARNING: release 0.1.2 has written this plan, so no signature covers its \
    freezes and rules. Check those when you confirm, or have its author upgrade quorate and plan again";
const SIGNERS_RELEASE: &str = "Signatures cover all sources of this plan, so release 0.1.2 refuses it as \
    changed. An operator with that release upgrades quorate first.";
