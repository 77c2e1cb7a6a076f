//! The postings in a dealer's policy: the freezes and rules that guard a key.

use super::Authority;
use crate::{cooling, local::Local, owner, records::tag, sync::lock};
use quorate_board::{
    Held, Notice, Section,
    cooling::{replaced_rules, rules},
    freeze::{Freezes, Target},
    hybrid,
};
use quorate_rpc::Fault;
use quorate_store::{Batch, Tree};
use quorate_types::{Hash, KeyName, Revised, authority::policy::Stated};
use std::{collections::HashSet, sync::Mutex};

/// The revision under which a policy names a confirmed posting. No order has it.
const CONFIRMED: u64 = u64::MAX;
/// The same for a freeze that no quorum has confirmed.
const UNCONFIRMED: u64 = u64::MAX - 1;

/// The most postings in a policy, which leaves half of it to orders.
const MAX_STATED: usize = 1024;
/// The most superseded postings that are remembered. A coordinator offers each again.
const MAX_SUPERSEDED: usize = 16 * 1024;

/// The postings that the node has refused for a later one. A dealer that lags names them.
#[derive(Default)]
pub(crate) struct Superseded(Mutex<HashSet<Hash>>);

impl Superseded {
    pub(crate) fn note(&self, posting: Hash) {
        let mut known = lock(&self.0);
        if known.len() >= MAX_SUPERSEDED {
            known.clear();
        }
        known.insert(posting);
    }
}

/// Makes the node state freezes and waits from now on. Nothing takes that back. Blocks.
pub(crate) fn extend_policy(local: &Local) -> Result<(), Fault> {
    if is_extended(local)? {
        return Ok(());
    }
    let batch = Batch::new().put(Tree::Orders, vec![tag::EXTENDED_POLICY], Vec::<u8>::new());
    local.store.commit(batch).map_err(|e| local.store_fault(&e))
}

fn is_extended(local: &Local) -> Result<bool, Fault> {
    let record = local.store.get(Tree::Orders, &[tag::EXTENDED_POLICY]);
    Ok(record.map_err(|e| local.store_fault(&e))?.is_some())
}

/// Names the postings that guard a key here. Freezes of clients come last, and may not all fit.
pub(crate) fn state(local: &Local, name: &KeyName) -> Result<Vec<Stated>, Fault> {
    // Under the owner's rule all nodes are upgraded, and nothing may rest on a coordinator's report.
    let mut postings = Vec::from_iter(owner::posting(local)?);
    let states_all = !postings.is_empty() || is_extended(local)?;
    postings.extend(approval_rules(local, name)?);
    if states_all {
        postings.extend(cooling_rules(local, name)?);
        postings.extend(freezes(local, name)?);
    }
    let stated = postings.iter().take(MAX_STATED).map(|held| Stated {
        subject: Revised::Access(name.clone()),
        revision: if held.confirmed.is_some() { CONFIRMED } else { UNCONFIRMED },
        order: held.posting.hash(),
    });
    Ok(stated.collect())
}

/// Returns the confirmed rules that demand approvals for a key, or once did.
fn approval_rules(local: &Local, name: &KeyName) -> Result<Vec<Held>, Fault> {
    let sheet = local.sheet(Section::Approvers)?;
    let rules = sheet.0.values().filter(|held| {
        held.confirmed.is_some()
            && matches!(held.posting.notice(), Notice::ApprovalRule(r) if r.key == *name && r.needed > 0)
    });
    Ok(rules.cloned().collect())
}

/// Returns the rules behind the key's wait, and the one that requires hybrid keys.
fn cooling_rules(local: &Local, name: &KeyName) -> Result<Vec<Held>, Fault> {
    let (waits, sheet) = (cooling::waits(local)?, local.sheet(Section::Cooling)?);
    let has_passed = |hash: &Hash| cooling::has_passed(local, hash);
    let replaced = replaced_rules(&sheet, has_passed);
    let longest = [None, Some(name)].into_iter().filter_map(|key| {
        let (held, _) = rules(&sheet).find(|(held, rule)| {
            (rule.key.as_ref(), rule.wait) == (key, waits.own(key))
                && !replaced.contains(&held.posting.hash())
        })?;
        Some(held)
    });
    let hybrid = hybrid::in_force(&sheet, has_passed).and_then(|hash| sheet.0.get(&hash));
    Ok(longest.chain(hybrid).cloned().collect())
}

fn freezes(local: &Local, name: &KeyName) -> Result<Vec<Held>, Fault> {
    let index = Freezes::new(&*local.sheet(Section::Freezes)?);
    let ranked = index.in_force(local.now().wall).filter_map(|held| {
        let Notice::Freeze(freeze) = held.posting.notice() else { return None };
        let is_of_client = matches!(freeze.target, Target::Client(_));
        let is_halt = matches!(freeze.target, Target::Dealings(_));
        (is_of_client || is_halt || freeze.target.covers(Some(name), None))
            .then_some(((is_of_client, held.confirmed.is_none()), held))
    });
    let mut ranked: Vec<_> = ranked.collect();
    ranked.sort_by_key(|(rank, _)| *rank);
    Ok(ranked.into_iter().map(|(_, held)| held.clone()).collect())
}

/// Returns whether a dealer names a posting that this node holds as firmly, or knows to have ended.
pub(crate) fn obeys(authority: &Authority, stated: &Stated) -> Result<bool, Fault> {
    if !is_posting(stated) {
        return Ok(false);
    }
    for section in [Section::Freezes, Section::Cooling, Section::Approvers] {
        if let Some(held) = authority.local.sheet(section)?.0.get(&stated.order) {
            // A coordinator can show a new node a vetoed rule first, which then binds there.
            if matches!(held.posting.notice(), Notice::OwnerRule(_)) {
                let in_force = owner::posting(&authority.local)?;
                return Ok(in_force.is_some_and(|rule| rule.posting.hash() == stated.order));
            }
            return Ok(held.confirmed.is_some() || stated.revision == UNCONFIRMED);
        }
    }
    let is_superseded = lock(&authority.superseded.0).contains(&stated.order);
    Ok(is_superseded
        || Freezes::new(&*authority.local.sheet(Section::Freezes)?).is_lifted(&stated.order))
}

pub(super) fn is_posting(stated: &Stated) -> bool {
    stated.revision >= UNCONFIRMED
}
