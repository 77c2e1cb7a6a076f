//! The rules of the sections about approvals: what a node takes, confirms and shows.

use crate::{
    approvals::{Rules, applies},
    core::Core,
    quarantine,
    views::readers::Reader,
};
use quorate_board::{
    Held, Notice, Section, Sheet, VerifiedPosting,
    approvals::{
        InForce, MAX_OPEN_USES, MAX_RULES_PER_KEY, Use, binders, binding_of, rejection_of,
    },
    call::{Listing, Query},
};
use quorate_crypto::PublicKey;
use quorate_rpc::{Fault, FaultKind};
use quorate_types::{
    Attested, Format, GroupName, Hash, KeyName, SignedMembership, Unapproved, history::Topic,
};
use std::collections::BTreeSet;

/// Decides about a rule, a use, a binding or a rejection.
pub(super) fn admit(core: &Core, sheet: &Sheet, held: &Held, caller: &Reader) -> Result<(), Fault> {
    let posting = &*held.posting;
    let is_new = !sheet.0.contains_key(&posting.hash());
    match posting.notice() {
        Notice::ApprovalRule(_) if *caller != Reader::Party => {
            Err(Fault::denied("only operators post this"))
        }
        Notice::ApprovalRule(rule) if held.confirmed.is_some() => {
            let rules = Rules::new(sheet);
            let known = rules.of(&rule.key);
            let is_known = known.iter().any(|(known, _)| known.posting.hash() == posting.hash());
            // A rule that only ends others needs no room, or the last one could never end.
            if rule.needed > 0 && !is_known && known.len() >= MAX_RULES_PER_KEY {
                return Err(unmet(format!(
                    "a key has at most {MAX_RULES_PER_KEY} rules in its life"
                )));
            }
            Ok(())
        }
        Notice::Use(asked) if is_new => admit_use(core, sheet, posting, asked, caller),
        Notice::Binding(binding) if is_new => {
            let asked = referred(sheet, posting, &binding.of, &binding.requester)?;
            if asked.requester != binding.requester {
                return Err(Fault::denied("only its requester spends an approval"));
            }
            // A node on an old disk may have forgotten the first binding.
            quarantine::check(&core.quarantine, Some(asked.committee.threshold()))?;
            match binding_of(sheet, &binding.of) {
                Some(_) => Err(unmet(Unapproved::Spent)),
                None if rejection_of(sheet, &binding.of).is_some() => {
                    Err(unmet(Unapproved::Rejected))
                }
                None => Ok(()),
            }
        }
        Notice::UseRejection(rejection) if is_new => {
            referred(sheet, posting, &rejection.of, &rejection.by)?;
            let is_repeated = sheet.0.values().any(|held| {
                matches!(held.posting.notice(), Notice::UseRejection(known)
                    if (known.of, known.by) == (rejection.of, rejection.by))
            });
            if is_repeated { Err(unmet("this party has rejected the use already")) } else { Ok(()) }
        }
        _ => Ok(()),
    }
}

/// Takes a use only from a client of the key, and only for its approvers, so that nobody else fills
/// a disk or an inbox.
fn admit_use(
    core: &Core,
    sheet: &Sheet,
    posting: &VerifiedPosting,
    asked: &Use,
    caller: &Reader,
) -> Result<(), Fault> {
    let requester = match caller {
        Reader::Client(client, _) if *client == asked.requester => Some(caller.clone()),
        _ => Reader::new(core, asked.requester, &[]),
    };
    let is_granted = requester.is_some_and(|reader| may_read(core, &reader, &asked.key));
    if !is_granted || !posting.signers().contains(&asked.requester) {
        return Err(Fault::denied("only a client with a grant for the key asks for approvals"));
    }
    let rules = Rules::new(&*core.local.sheet(Section::Approvers)?);
    if !asked.approvers.iter().all(|key| rules.approvers(&asked.key).any(|a| a.key == *key)) {
        return Err(unmet("it asks a party that no rule about the key names here"));
    }
    let open = sheet.live(core.local.now().wall).filter(
        |held| matches!(held.posting.notice(), Notice::Use(open) if open.requester == asked.requester),
    );
    if open.count() >= MAX_OPEN_USES {
        let text = format!("a client has at most {MAX_OPEN_USES} unexpired requests for approval");
        return Err(unmet(text));
    }
    Ok(())
}

/// Returns the use to which a posting of one of its parties refers.
fn referred<'a>(
    sheet: &'a Sheet,
    posting: &VerifiedPosting,
    of: &Hash,
    author: &PublicKey,
) -> Result<&'a Use, Fault> {
    let about = sheet.0.get(of).map(|held| held.posting.posting());
    let Some((about, Notice::Use(asked))) = about.map(|about| (about, &about.notice)) else {
        return Err(unmet(Unapproved::Expired));
    };
    if !posting.signers().contains(author) || !about.notice.parties().contains(author) {
        return Err(Fault::denied("only its requester and its approvers decide about a use"));
    }
    // If it ended sooner, the use would be free again.
    if posting.posting().expires_at != about.expires_at {
        return Err(Fault::invalid("it must expire together with its use"));
    }
    Ok(asked)
}

/// Returns whether a posting is a binding that enough members of its committee have listed. Nothing
/// else confirms a posting of this section, not even a quorum of operators.
pub(super) fn is_bound(
    core: &Core,
    sheet: &Sheet,
    posting: &VerifiedPosting,
    query: &Query,
    vouchers: &[Attested<Listing>],
) -> bool {
    let Notice::Binding(binding) = posting.notice() else { return false };
    let Some(Notice::Use(asked)) = sheet.0.get(&binding.of).map(|held| held.posting.notice())
    else {
        return false;
    };
    let (cluster, question) = (core.local.cluster(), query.to_bytes());
    let counts = |voucher: &&Attested<Listing>| {
        // A replacement inherits a member's index, and none of its bindings.
        asked.committee.member(voucher.node).is_some_and(|m| cluster.names(m.index, &m.identity))
            && voucher.body.entry(&posting.hash()).is_some()
            && voucher.answers(&question, cluster.fingerprint(), cluster.roster())
    };
    let members: BTreeSet<_> = vouchers.iter().filter(counts).map(|voucher| voucher.node).collect();
    members.len() >= binders(&asked.committee)
}

/// Shows a client the rules about its own uses, and the uses that it asks for or approves.
pub(super) fn concerns(
    core: &Core,
    held: &Held,
    client: &PublicKey,
    groups: &[GroupName],
    statements: &[SignedMembership],
) -> bool {
    let is_party_of = |of: &Hash| {
        core.local.sheet(Section::Uses).is_ok_and(|sheet| {
            sheet.0.get(of).is_some_and(|held| held.posting.notice().parties().contains(client))
        })
    };
    match held.posting.notice() {
        Notice::ApprovalRule(rule) => {
            held.confirmed.is_some()
                && applies(&core.access, rule, client, statements).unwrap_or(false)
                && may_read(core, &Reader::Client(*client, groups.to_vec()), &rule.key)
        }
        Notice::Use(_) => held.posting.notice().parties().contains(client),
        Notice::Binding(binding) => is_party_of(&binding.of),
        Notice::UseRejection(rejection) => is_party_of(&rejection.of),
        _ => false,
    }
}

/// States which of the listed rules the node enforces.
pub(super) fn annex(core: &Core, listed: &[&Held]) -> Result<Vec<u8>, Fault> {
    let rules = Rules::new(&*core.local.sheet(Section::Approvers)?);
    let listed: BTreeSet<Hash> = listed.iter().map(|held| held.posting.hash()).collect();
    let mut in_force = BTreeSet::new();
    for key in rules.keys() {
        in_force.extend(rules.in_force(&core.local, key)?.into_iter().map(|(hash, _)| hash));
    }
    Ok(InForce(in_force.intersection(&listed).copied().collect()).to_bytes())
}

fn may_read(core: &Core, reader: &Reader, key: &KeyName) -> bool {
    reader.reads_topic(&core.access, &Topic::Key(key.clone())).unwrap_or(false)
}

fn unmet(text: impl ToString) -> Fault {
    Fault::new(FaultKind::FailedPrecondition, text.to_string())
}
