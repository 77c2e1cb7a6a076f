//! Enforces the rules that demand approvals for each use (`docs/protocol/board.md#approvals`).

use crate::{
    access::{Access, Authentic, Denial, freezes, groups},
    cooling,
    keys::ReadyKey,
    local::{Local, board::Derived},
    records::ClientStatus,
};
use quorate_board::{
    Held, Notice, Section, Sheet, VerifiedPosting,
    approvals::{
        Approver, CLAIM_APPROVERS, CLAIM_USE, Rule, Use, binding_of, rejection_of,
        ticket_with_items,
    },
};
use quorate_crypto::PublicKey;
use quorate_rpc::Fault;
use quorate_types::{
    Grantee, Hash, KeyName, Millis, Operation, RefusalReason, SignedMembership, Unapproved, Why,
};
use std::collections::{BTreeSet, HashMap};

/// The confirmed rules of each key, also the replaced ones.
pub(crate) struct Rules(HashMap<KeyName, Vec<(Held, Rule)>>);

impl Rules {
    pub(crate) fn new(sheet: &Sheet) -> Self {
        let mut by_key: HashMap<_, Vec<_>> = HashMap::new();
        for held in sheet.0.values().filter(|held| held.confirmed.is_some()) {
            if let Notice::ApprovalRule(rule) = held.posting.notice() {
                by_key.entry(rule.key.clone()).or_default().push((held.clone(), rule.clone()));
            }
        }
        Self(by_key)
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &KeyName> {
        self.0.keys()
    }

    pub(crate) fn of(&self, key: &KeyName) -> &[(Held, Rule)] {
        self.0.get(key).map_or(&[], Vec::as_slice)
    }

    /// Returns the rules that demand approvals, unless a rule that has waited replaces them.
    pub(crate) fn in_force(
        &self,
        local: &Local,
        key: &KeyName,
    ) -> Result<Vec<(Hash, &Rule)>, Fault> {
        let (is_due, mut due) = (cooling::due_check(local, Some(key)), Vec::new());
        for (held, rule) in self.of(key).iter().filter(|(_, rule)| !rule.replaces.is_empty()) {
            if is_due(held)? {
                due.push(rule);
            }
        }
        let rules = self.of(key).iter().map(|(held, rule)| (held.posting.hash(), rule));
        Ok(rules
            .filter(|(hash, rule)| {
                rule.needed > 0 && !due.iter().any(|later| later.ends(hash, rule))
            })
            .collect())
    }

    /// Returns everybody whom a rule about the key has ever named.
    pub(crate) fn approvers(&self, key: &KeyName) -> impl Iterator<Item = &Approver> {
        self.of(key).iter().flat_map(|(_, rule)| &rule.approvers)
    }
}

/// Returns whether a rule is about a client that shows these statements of issuers.
pub(crate) fn applies(
    access: &Access,
    rule: &Rule,
    client: &PublicKey,
    statements: &[SignedMembership],
) -> Result<bool, Fault> {
    match &rule.grantee {
        None => Ok(true),
        Some(Grantee::Client { client: named, .. }) => Ok(named == client),
        Some(Grantee::Group(group)) => groups::binds(access, group, client, statements),
    }
}

/// Refuses a request that lacks demanded approvals, or claims approvals that it does not have. The
/// items must be the signed ones.
pub(crate) fn check(
    index: &Derived<Rules>,
    access: &Access,
    request: &Authentic,
    key: &ReadyKey,
    statements: &[Vec<u8>],
    items: &[Vec<u8>],
) -> Result<(), Denial> {
    let (local, head, claims) = (&*access.local, &request.head, request.claims.pairs());
    let is_claimed = claims.contains_key(CLAIM_USE) || claims.contains_key(CLAIM_APPROVERS);
    // Nonces and presignatures are useless without a request to sign.
    if head.operation == Operation::SignCommit && !is_claimed {
        return Ok(());
    }
    let Some(rules) = index.get(local, Section::Approvers, Rules::new).map_err(unreadable)? else {
        return if is_claimed { Err(refusal(Unapproved::Expired)) } else { Ok(()) };
    };
    let in_force = rules.in_force(local, &head.key).map_err(unreadable)?;
    if in_force.is_empty() && !is_claimed {
        return Ok(());
    }
    let (mut demanding, statements) = (Vec::new(), groups::shown(statements));
    for (_, rule) in in_force {
        if applies(access, rule, &head.client, &statements).map_err(unreadable)? {
            demanding.push(rule);
        }
    }
    if demanding.is_empty() && !is_claimed {
        return Ok(());
    }
    let sheet = local.sheet(Section::Uses).map_err(unreadable)?;
    let checked = named_use(&sheet, request, local.now().wall).and_then(|(posting, asked)| {
        check_terms(asked, request, key, &demanding, items)?;
        check_signers(access, request, posting, &rules, &demanding)?;
        check_binding(&sheet, &posting.hash(), request, items)
    });
    checked.map_err(refusal)
}

fn named_use<'a>(
    sheet: &'a Sheet,
    request: &Authentic,
    now: Millis,
) -> Result<(&'a VerifiedPosting, &'a Use), Unapproved> {
    let named = request.claims.pairs().get(CLAIM_USE).ok_or(Unapproved::Unasked)?;
    let held = named.parse::<Hash>().ok().and_then(|hash| sheet.0.get(&hash));
    let held = held.filter(|held| !held.is_over(now)).ok_or(Unapproved::Expired)?;
    let Notice::Use(asked) = held.posting.notice() else { return Err(Unapproved::Expired) };
    Ok((&*held.posting, asked))
}

/// Checks all that the approvers have read, except the reason.
fn check_terms(
    asked: &Use,
    request: &Authentic,
    key: &ReadyKey,
    demanding: &[&Rule],
    items: &[Vec<u8>],
) -> Result<(), Unapproved> {
    let client = request.head.client;
    let name = key.access().grants_for(client).find_map(|grant| match &grant.to {
        Grantee::Client { name, .. } => Some(name),
        Grantee::Group(_) => None,
    });
    // An approver who is left out could not reject the use.
    let mut approvers = demanding.iter().flat_map(|rule| &rule.approvers);
    let is_true = asked.covers(&request.head, items)
        && asked.name.as_ref() == name
        && key.shares().iter().any(|share| share.public.committee == asked.committee)
        && approvers.all(|a| a.key == client || asked.approvers.contains(&a.key));
    is_true.then_some(()).ok_or(Unapproved::Different)
}

/// Checks that everybody whom the request names has signed, and that they meet each rule. The log
/// keeps the request, and so their names.
fn check_signers(
    access: &Access,
    request: &Authentic,
    posting: &VerifiedPosting,
    rules: &Rules,
    demanding: &[&Rule],
) -> Result<(), Unapproved> {
    let head = &request.head;
    let names = request.claims.pairs().get(CLAIM_APPROVERS).ok_or(Unapproved::Pending)?;
    let names: BTreeSet<&str> = names.split('+').collect();
    let has_signed = |approver: &Approver| approver.has_approved(posting, &head.client);
    let is_true =
        |name: &&str| rules.approvers(&head.key).any(|a| a.name.as_str() == *name && has_signed(a));
    let counts = |approver: &&Approver| {
        has_signed(approver)
            && names.contains(approver.name.as_str())
            && access.clients.status(&approver.key) != Some(ClientStatus::Revoked)
            && freezes::check(access, None, &approver.key).is_ok()
    };
    let is_met =
        |rule: &&Rule| rule.approvers.iter().filter(counts).count() >= usize::from(rule.needed);
    (names.iter().all(is_true) && demanding.iter().all(is_met))
        .then_some(())
        .ok_or(Unapproved::Pending)
}

fn check_binding(
    sheet: &Sheet,
    of: &Hash,
    request: &Authentic,
    items: &[Vec<u8>],
) -> Result<(), Unapproved> {
    if rejection_of(sheet, of).is_some() {
        return Err(Unapproved::Rejected);
    }
    let (binding, held) = binding_of(sheet, of).ok_or(Unapproved::Unbound)?;
    if binding.ticket != ticket_with_items(&request.head, request.hash, items) {
        return Err(Unapproved::Spent);
    }
    held.confirmed.map(drop).ok_or(Unapproved::Unbound)
}

/// Clients that do not read the detail see "not granted".
fn refusal(defect: Unapproved) -> Denial {
    Denial { why: Some(Why::Approval(defect)), ..RefusalReason::NotGranted.into() }
}

/// A node that cannot read its rules must not answer. The fault is in its own log already.
fn unreadable(_: Fault) -> Denial {
    Denial::unlogged(RefusalReason::Busy)
}
