//! `quorate recovery confirm`: shows who could use the recovered keys, and enables them.

use super::{
    outlook::{
        OLD_PIECES, UNPROVEN, damage_line, lacking_lines, listed, order_title, reach_line, short,
        some, strings, title, versions_json, word,
    },
    run::{indices, receiving_line},
    step_line,
};
use crate::{
    context::Context,
    error::{Failure, code},
    io::{
        output::{Render, count, tell},
        prompt::confirmed,
    },
    ordering::effect,
    render::{access, postings, time},
    time::now,
};
use clap::Args;
use quorate_client::recovery::{
    ConfirmOptions, Confirmed, Folder, KeptDisabled, Review, Sources, VersionId,
};
use quorate_types::{Cluster, Grantee, KeyGrant, KeyName, Roster};
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

#[derive(Debug, Default, Args)]
pub(crate) struct RecoveryConfirm {
    /// The recovery's directory, with the confirmations of earlier operators
    #[arg(value_name = "DIR")]
    dir: PathBuf,
    /// A home, order file, offer or backup that may have later revocations, or an earlier recovery
    /// that was not confirmed (repeat)
    #[arg(long, value_name = "SOURCE")]
    from: Vec<PathBuf>,
    /// Leave this key disabled (repeat)
    #[arg(long, value_name = "KEY")]
    except: Vec<KeyName>,
    /// Do not reinstate this earlier freeze or rule, named by the digits of its order (repeat)
    #[arg(long, value_name = "ORDER")]
    drop: Vec<String>,
    /// Reinstate this freeze or rule, which no source has with enough signatures (repeat). Each such
    /// one must be kept or dropped
    #[arg(long, value_name = "ORDER")]
    keep: Vec<String>,
    /// Also enable the keys whose access the sources do not prove, as in files of an earlier release
    #[arg(long)]
    accept_doubts: bool,
    /// Stop waiting for dealers: versions that are not recovered by then need a new recovery
    #[arg(long)]
    finish: bool,
    /// Do not ask for confirmation
    #[arg(long)]
    yes: bool,
    /// Whether this operator has confirmed already, and only gathers the others' signatures.
    #[arg(skip)]
    is_repeated: bool,
}

impl RecoveryConfirm {
    pub(super) fn new(dir: &std::path::Path, yes: bool, is_repeated: bool) -> Self {
        Self { dir: dir.into(), yes, is_repeated, ..Self::default() }
    }

    pub(super) fn choosing(self, keep: &[String], drop: &[String]) -> Self {
        Self { keep: keep.into(), drop: drop.into(), ..self }
    }
}

pub(super) async fn run(cx: &Context, args: &RecoveryConfirm) -> Result<ConfirmReport, Failure> {
    let (mut home, folder) = (cx.home()?, Folder::new(&args.dir));
    let recovery = folder.recovery(home.cluster())?;
    let is_held =
        |key: &KeyName| recovery.holds().iter().any(|hold| hold.order().action.key() == Some(key));
    // A mistyped name would enable the very key that it was to hold back.
    if let Some(key) = args.except.iter().find(|key| !is_held(key)) {
        return Err(Failure::usage(format!("--except: the recovery has no key {key}")));
    }
    let mut sources = Sources::from_home(&home);
    args.from.iter().try_for_each(|path| sources.add(path))?;
    damage_line(sources.damaged()).into_iter().for_each(tell);
    // If the old coordinators are gone, only the folder can tell this home about the new ones.
    if home.cluster().roster().version < recovery.cluster().roster().version {
        home.update_roster(recovery.cluster().clone()).map_err(quorate_client::Error::from)?;
    }
    let operator = cx.operator()?;
    let mut options = ConfirmOptions::default();
    (options.except, options.finish) = (args.except.clone(), args.finish);
    options.accept_doubts = args.accept_doubts;
    (options.kept, options.dropped) = (args.keep.clone(), args.drop.clone());
    let review = Review::new(&operator, &folder, &recovery, sources, &options, step_line()).await?;
    let signs =
        !review.keys.is_empty() || !review.returned.is_empty() || review.restrictions.are_open();
    // Printed even with `--yes`, so that a script's log records what it signed.
    if signs || !args.is_repeated {
        let before = recovery.plan().survey().cluster();
        let lines =
            [restriction_lines(&review, &operator.cluster(), before), review_lines(&review)];
        tell(lines.concat().join("\n"));
    }
    review.restrictions.check_decided()?;
    let question =
        format!("Enable {} with this access? [y/N] ", count(review.keys.len(), "key", "keys"));
    if !args.yes && signs && !confirmed(&question)? {
        return Err(Failure::new("nothing is signed"));
    }
    let result = review.confirm(&operator, &folder, &recovery, step_line()).await?;
    let direct = if cx.direct { " --direct" } else { "" };
    let except: String = args.except.iter().map(|key| format!(" --except {key}")).collect();
    let kept = args.keep.iter().map(|order| format!(" --keep {order}"));
    let chosen: String =
        kept.chain(args.drop.iter().map(|order| format!(" --drop {order}"))).collect();
    let doubts = if args.accept_doubts { " --accept-doubts" } else { "" };
    let again =
        format!("  quorate{direct} recovery confirm {}{except}{chosen}{doubts}", word(&args.dir));
    if !(result.is_in_effect() && review.is_complete()) {
        effect::note(code::PENDING, "the confirmation is not wholly in effect yet");
    }
    Ok(ConfirmReport { review, result, roster: operator.cluster().roster().clone(), again })
}

/// What was waiting is compared with the roster `before` the recovery, for which it was written.
fn restriction_lines(review: &Review, after: &Cluster, before: &Cluster) -> Vec<String> {
    let (found, mut lines) = (&review.restrictions, Vec::new());
    let mut whole = found.renewed.clone();
    whole.retain(|posting| !found.partly_signed.contains(posting));
    for (heading, list, cluster) in [
        (RENEWED, &whole, after),
        (PARTLY_SIGNED, &found.partly_signed, after),
        ("in force before, and DROPPED", &found.dropped, after),
        ("given again or dropped by an earlier confirmation", &found.settled, after),
        ("ended, since their keys do not come back", &found.lapsed, after),
        (
            "ended by the recovery; give them again with `quorate apply` or `quorate mandate`",
            &found.mandates,
            after,
        ),
        (
            "waiting or vetoed, and NOT taken over; propose again what you still want",
            &found.stranded,
            before,
        ),
    ] {
        lines.extend((!list.is_empty()).then(|| format!("{heading}:")));
        let described = list.iter().flat_map(|posting| postings::confirmed(posting, cluster));
        lines.extend(described.map(|line| format!("  {line}")));
    }
    lines
}

fn review_lines(review: &Review) -> Vec<String> {
    let list = &review.access;
    let mut lines = Vec::from_iter(listed("to be enabled", &review.keys));
    lines.extend(listed("disabled by their holders, who may then enable them", &review.returned));
    // No grantee is left out, however many there are: this list is what the operator confirms.
    for grants in list.clients.values() {
        lines.extend(grants.first().map(|(_, grant)| format!("{} could use", grantee(grant))));
        lines.extend(grant_lines(grants));
    }
    for (group, grants) in &list.groups {
        lines.push(format!("group {} could use", group.name));
        lines.extend(grant_lines(grants).chain(access::group_lines(group)));
    }
    let inert = |(key, grant): &(KeyName, KeyGrant)| format!("{} on {key}", grantee(grant));
    lines.extend(listed("revoked, without access", list.revoked.iter().map(inert)));
    lines.extend(listed("expired, without access", list.expired.iter().map(inert)));
    lines.extend(listed("withdrawals found since the plan", review.late.iter().map(order_title)));
    let untaken = review.untaken.iter().map(order_title);
    lines.extend(listed("withdrawals that the nodes DO NOT TAKE; order them again", untaken));
    lines.extend(lacking_lines(&review.partly_signed));
    lines.extend(listed(UNPROVEN, review.unproven.iter().map(order_title)));
    lines.extend(kept_lines(review));
    lines.push(reach_line(review.known_until));
    lines.push(REPEAT.into());
    lines
}

/// Lists the keys of one grantee, with a line for each set of conditions.
fn grant_lines(grants: &[(KeyName, KeyGrant)]) -> impl Iterator<Item = String> {
    let mut by_terms: BTreeMap<String, Vec<&KeyName>> = BTreeMap::new();
    for (key, grant) in grants {
        // Keys that were created together have grants that end seconds apart.
        let until = grant.until.map(|until| format!("until {:.10}", time(until)));
        let terms = access::terms(&KeyGrant { until: None, ..grant.clone() }, now());
        let terms = until.map_or(terms.clone(), |until| terms.replace("without end", &until));
        by_terms.entry(terms).or_default().push(key);
    }
    by_terms.into_iter().map(|(terms, keys)| format!("  {}: {terms}", some(keys)))
}

fn grantee(grant: &KeyGrant) -> String {
    match &grant.to {
        Grantee::Client { client, name } => format!("client {name} ({})", short(client)),
        Grantee::Group(name) => format!("group {name}"),
    }
}

fn kept_lines(review: &Review) -> impl Iterator<Item = String> {
    let mut by_reason: BTreeMap<KeptDisabled, Vec<&KeyName>> = BTreeMap::new();
    review.kept.iter().for_each(|(key, why)| by_reason.entry(*why).or_default().push(key));
    by_reason
        .into_iter()
        .map(|(why, keys)| format!("still disabled, {}: {}", reason(why), some(keys)))
}

fn reason(why: KeptDisabled) -> &'static str {
    match why {
        KeptDisabled::AsBefore => "as before the recovery",
        KeptDisabled::Deletion => "since their deletion was ordered",
        KeptDisabled::Excepted => "by --except",
        KeptDisabled::Withdrawal => "for a withdrawal that the nodes lack",
        KeptDisabled::Changed => "by an order since the recovery",
        KeptDisabled::EarlierRecovery => "by an earlier recovery (add --from with its folder)",
        KeptDisabled::InDoubt => {
            "IN DOUBT (--accept-doubts lists their access, and enables those that no order may have disabled)"
        }
        _ => "not back yet",
    }
}

pub(super) struct ConfirmReport {
    review: Review,
    result: Confirmed,
    roster: Roster,
    again: String,
}

impl ConfirmReport {
    fn old_pieces(&self) -> Vec<VersionId> {
        let old = self.review.old_pieces.iter();
        old.filter(|version| !self.result.refreshed.contains(version)).cloned().collect()
    }
}

impl Render for ConfirmReport {
    fn text(&self) -> String {
        let (review, result) = (&self.review, &self.result);
        let newly = result.proven.iter().filter(|key| !review.kept.contains_key(*key)).count();
        let enabled = newly + review.enabled;
        let mut lines = vec![match enabled {
            0 => "no key is enabled yet".to_owned(),
            _ => format!("{} enabled", count(enabled, "key is", "keys are")),
        }];
        lines.extend(listed("not back", review.awaited.iter().map(title)));
        lines.extend(listed("refreshed, with new RSA pieces", result.refreshed.iter().map(title)));
        lines.extend(listed(OLD_PIECES, self.old_pieces().iter().map(title)));
        let unrefreshed = result.unrefreshed.iter().map(|(key, why)| format!("{key} ({why})"));
        lines.extend(listed("NOT REFRESHED; run quorate share refresh KEY", unrefreshed));
        let unproven = result.unproven.iter().map(|(key, reason)| format!("{key} ({reason})"));
        lines.extend(listed("NOT PROVEN", unproven));
        let unrenewed = result.unrenewed.iter().map(|order| order.short());
        lines.extend(listed("restrictions that lack signatures or nodes", unrenewed));
        lines.push(receiving_line(&self.roster, result.receiving.as_ref()));
        if result.lacks_signatures() {
            let widened = "access has widened since these operators signed, so they start again";
            lines.extend(listed(widened, &result.outdated));
            lines.extend(listed("signed, and waiting for further operators", &result.unsigned));
            lines.push(format!("Next, one of {}, with this folder:", some(&result.others)));
            lines.push(self.again.clone());
        } else if !result.unrenewed.is_empty() {
            let next = "Next, the other operators, when the nodes answer:";
            lines.extend([next.into(), self.again.clone()]);
        } else if !result.unproven.is_empty() {
            lines.extend(["Next, an operator, when the nodes answer:".into(), self.again.clone()]);
        } else if review.kept.values().any(|why| *why == KeptDisabled::Withdrawal) {
            let next = "Next, each operator, when the nodes have the withdrawals:";
            lines.extend([next.into(), self.again.clone()]);
        } else {
            let enable = "a key that is still disabled needs `quorate key enable KEY`";
            lines.extend((!review.kept.is_empty()).then(|| enable.into()));
            lines.push(afterwards(&review.unsettled.iter().collect(), review.reserved_names));
        }
        lines.join("\n")
    }

    fn json(&self) -> Value {
        let (review, result) = (&self.review, &self.result);
        let grants = |grants: &[(KeyName, KeyGrant)]| -> Value {
            let grant = |(key, grant): &(KeyName, KeyGrant)| json!({ "key": key.as_str(), "to": grantee(grant), "terms": access::terms(grant, now()) });
            grants.iter().map(grant).collect()
        };
        json!({
            "clients": review.access.clients.iter().map(|(client, own)| json!({
                "client": client.to_string(), "grants": grants(own),
            })).collect::<Vec<_>>(),
            "groups": review.access.groups.iter().map(|(group, own)| json!({
                "group": access::group_json(group), "grants": grants(own),
            })).collect::<Vec<_>>(),
            "revoked": grants(&review.access.revoked), "expired": grants(&review.access.expired),
            "renewed": strings(review.restrictions.renewed.iter().map(|p| p.hash())),
            "dropped": strings(review.restrictions.dropped.iter().map(|p| p.hash())),
            "mandates": strings(review.restrictions.mandates.iter().map(|p| p.hash())),
            "stranded": strings(review.restrictions.stranded.iter().map(|p| p.hash())),
            "partly_signed_restrictions": strings(review.restrictions.partly_signed.iter().map(|p| p.hash())),
            "unrenewed": strings(&result.unrenewed),
            "complete": result.is_in_effect() && review.is_complete(),
            "old_pieces": versions_json(&self.old_pieces()),
            "refreshed": versions_json(&result.refreshed),
            "unsettled": strings(&review.unsettled), "reserved_names": review.reserved_names,
            "known_until": review.known_until.0,
            "left_out": strings(&review.left_out),
            "partly_signed_withdrawals": strings(review.partly_signed.iter().map(|found| found.hash)),
            "late_withdrawals": strings(review.late.iter().map(|order| order.hash())),
            "untaken_withdrawals": strings(review.untaken.iter().map(|order| order.hash())),
            "disabled": review.kept.iter().map(|(key, why)| json!({
                "key": key.as_str(), "reason": reason(*why),
            })).collect::<Vec<_>>(),
            "awaiting": versions_json(&review.awaited), "enabled_before": review.enabled,
            "proven": strings(&result.proven), "unsigned": strings(&result.unsigned),
            "unproven": strings(result.unproven.keys()), "outdated": strings(&result.outdated),
            "receiving": result.receiving.as_ref().map(indices),
        })
    }

    fn ends(&self) -> Option<Failure> {
        if !self.result.lacks_signatures() && !self.result.unrenewed.is_empty() {
            let text =
                "no key is enabled before the earlier restrictions bind again, or are dropped";
            return Some(Failure::with_code(code::NO_QUORUM, text));
        }
        let text = "too few nodes acknowledge the confirmation";
        (!self.result.unproven.is_empty()).then(|| Failure::with_code(code::NO_QUORUM, text))
    }
}

/// Returns the last steps. Old disks and seeds may be all that is left of the `missing` keys, and of
/// those whose names are `reserved`.
fn afterwards(missing: &BTreeSet<&KeyName>, reserved: usize) -> String {
    let last = match listed(KEEP, missing) {
        Some(keep) => format!("{keep} may have versions that exist nowhere else, or are in doubt."),
        None if reserved > 0 => format!(
            "{KEEP}: they may bring back what an earlier recovery has lost, for which {} reserved. \
             `quorate cluster seal --free-name KEY` gives a lost key up.",
            count(reserved, "name is", "names are")
        ),
        None => ERASE.into(),
    };
    format!("{AFTERWARDS}\n{last}")
}

const RENEWED: &str = "in force before, and signed again now (--drop takes these IDs, and leaves one \
    out; afterwards each has a new ID, which `quorate order list` shows)";
const PARTLY_SIGNED: &str = "PARTLY SIGNED: no source has these with enough signatures, but other operators \
    may have completed them (--keep signs one again; --drop takes the IDs of those that were never in \
    force, or have ended)";
const REPEAT: &str = "Repeat any missing withdrawal BEFORE you confirm: quorate client revoke, \
    quorate key ungrant, quorate group remove, and quorate freeze";
const AFTERWARDS: &str = "Next, the operators:\n  \
    quorate apply: gives the schedules and mandates of the cluster's file again\n  \
    quorate share refresh --all\n  \
    quorate backup start: with new seeds; a paused backup prevents new keys";
const KEEP: &str = "KEEP every old disk, snapshot, backup and seed";
const ERASE: &str = "Check that no key is missing. Then the custodians destroy the old seeds, and each \
    administrator erases the old disks and snapshots, once their evidence is saved: they still hold \
    shares.";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_erased_while_a_version_is_missing() {
        let key: KeyName = "files".parse().unwrap();
        let advice = afterwards(&[&key].into(), 0);
        assert!(advice.contains("KEEP every old disk") && advice.contains("files"), "{advice}");
        assert!(!advice.contains("erase") && !advice.contains("destroy"), "{advice}");
        assert!(afterwards(&BTreeSet::new(), 0).contains("erases the old disks"));
    }
}
