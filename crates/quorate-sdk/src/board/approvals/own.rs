//! A requester's view of its own requests for approval.

use crate::{client::Client, error::Error};
use quorate_board::{
    Notice, Posting, Section, Sheet, VerifiedPosting,
    approvals::{Approver, Item, Rejection, Rule, Use, binding_of, rejection_of},
    notice::Remark,
};
use quorate_quorum::reads::Read;
use quorate_rpc::Fault;
use quorate_types::{Committee, Hash, KeyName, KeyVersion, Millis, Operation, PartyName};
use std::collections::BTreeSet;

/// How far a request for approval has come. Not a stable interface.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UseStage {
    /// Too few approvers have signed.
    Pending,
    /// The requester can make the use.
    Approved,
    /// An approver has said no.
    Rejected,
    /// The requester has taken it back.
    Withdrawn,
    /// It is bound to a request.
    Spent,
}

/// An unexpired request of this client. Not a stable interface.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct OwnUse {
    /// The hash by which approvers name it.
    pub id: Hash,
    /// How far it has come.
    pub stage: UseStage,
    /// The key.
    pub key: KeyName,
    /// The key's version.
    pub version: KeyVersion,
    /// The operation.
    pub operation: Operation,
    /// The requester's reason.
    pub reason: String,
    /// The SHA-256 of each item; empty for a derivation.
    pub digests: Vec<[u8; 32]>,
    /// The parties who may approve it.
    pub approvers: BTreeSet<PartyName>,
    /// Those of them who have signed.
    pub approved_by: BTreeSet<PartyName>,
    /// The fewest approvals that its rules need.
    pub needed: u8,
    /// The reason of its rejection, if there is one.
    pub rejection: String,
    /// The time until which it can be approved and made.
    pub expires_at: Millis,
    posting: Posting,
    committee: Committee,
}

impl Client {
    /// Lists this client's unexpired requests for approval, the oldest first. Not a stable interface.
    ///
    /// # Errors
    /// Fails unless most nodes answer, since a missing request would pass for an expired one.
    #[doc(hidden)]
    pub async fn own_uses(&self) -> Result<Vec<OwnUse>, Error> {
        let (reading, rules) = tokio::join!(
            Box::pin(self.read_board(Section::Uses, None)),
            Box::pin(self.demanding(None))
        );
        let (reading, rules) = (reading?, rules?);
        let most = Read::Statement.quorum(self.cluster().roster().nodes.len());
        let is_withheld =
            reading.withheld.iter().any(|hash| reading.holders(*hash).count() >= most);
        if (reading.by.len() < most && !reading.is_unknown()) || is_withheld {
            let text = "too few nodes show the requests for approval; try again when more answer";
            return Err(Error::party("the cluster", Fault::unavailable(text)));
        }
        let (sheet, now, requester) = (reading.sheet(), (self.0.clock)(), self.identity());
        let mut held: Vec<_> = sheet.0.values().filter(|held| !held.is_over(now)).collect();
        held.retain(|held| held.posting.signers().contains(&requester));
        held.sort_by_key(|held| held.posting.posting().issued_at);
        let own = held.into_iter().filter_map(|held| match held.posting.notice() {
            Notice::Use(asked) if asked.requester == requester => {
                Some(describe(&sheet, &held.posting, asked, &rules))
            }
            _ => None,
        });
        Ok(own.collect())
    }

    /// Takes a request back. This does not undo a use that was made. Not a stable interface.
    ///
    /// # Errors
    /// Fails unless as many members hold the withdrawal as a use needs.
    #[doc(hidden)]
    pub async fn withdraw_use(&self, own: &OwnUse) -> Result<(), Error> {
        let rejection = Rejection { of: own.id, by: self.identity(), reason: Remark::default() };
        let posting = Posting { notice: Notice::UseRejection(rejection), ..own.posting.clone() };
        self.post_at_members(&self.sign_as_party(&posting), &own.committee).await
    }
}

fn describe(sheet: &Sheet, posting: &VerifiedPosting, asked: &Use, rules: &[Rule]) -> OwnUse {
    let id = posting.hash();
    let rules: Vec<&Rule> = rules.iter().filter(|rule| rule.key == asked.key).collect();
    let approvers: Vec<&Approver> = (rules.iter().copied().flat_map(|rule| &rule.approvers))
        .filter(|approver| approver.key != asked.requester)
        .collect();
    let has_signed = |approver: &Approver| approver.has_approved(posting, &asked.requester);
    let is_met = |rule: &Rule| {
        rule.approvers.iter().filter(|a| has_signed(a)).count() >= usize::from(rule.needed)
    };
    let is_spent = binding_of(sheet, &id)
        .is_some_and(|(_, held)| held.posting.signers().contains(&asked.requester));
    let rejection = rejection_of(sheet, &id);
    let stage = match rejection {
        _ if is_spent => UseStage::Spent,
        Some(rejection) if rejection.by == asked.requester => UseStage::Withdrawn,
        Some(_) => UseStage::Rejected,
        None if rules.iter().all(|rule| is_met(rule)) => UseStage::Approved,
        None => UseStage::Pending,
    };
    OwnUse {
        id,
        stage,
        key: asked.key.clone(),
        version: asked.version,
        operation: asked.operation,
        reason: asked.reason.as_str().to_owned(),
        digests: asked.items.iter().filter_map(Item::digest).collect(),
        approvers: approvers.iter().map(|a| a.name.clone()).collect(),
        approved_by: approvers.iter().filter(|a| has_signed(a)).map(|a| a.name.clone()).collect(),
        needed: asked.needed,
        rejection: rejection.map(|r| r.reason.as_str().to_owned()).unwrap_or_default(),
        expires_at: posting.posting().expires_at,
        posting: posting.posting().clone(),
        committee: asked.committee.clone(),
    }
}
