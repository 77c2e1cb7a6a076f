//! What the kinds of papers have in common: a file, hashes and signers.

use super::{Ordering, OrderingError};
use crate::{backup::Proposal, read::Waiting, submit::Papers};
use quorate_board::{
    Notice, SignedPosting, VerifiedPosting, cooling::Announcement, freeze::Target as FreezeTarget,
    posting,
};
use quorate_crypto::hash::Label;
use quorate_recovery::{BackupOrder, SignedDecree};
use quorate_types::{
    Action, Cluster, Format, Hash, Order, PartyName, Roster, RosterChain, Signed, SignedOrder,
    armor::{self, Title},
    authority::proof::stated_effect,
    order::order_hash,
    roster::roster_hash,
};
use std::sync::Arc;

impl Ordering<'_> {
    /// Reads a file of any kind, after fetching the roster that its signatures may need.
    ///
    /// # Errors
    /// As [`Papers::from_text`].
    pub async fn read(&self, text: &str) -> Result<Papers, OrderingError> {
        if has(text, posting::TITLE) || has(text, BackupOrder::TITLE) {
            self.admin.catch_up().await?;
        }
        Papers::from_text(text, &self.operator.cluster())
    }
}

impl Papers {
    /// Reads a file of any kind, which may be a whole mail. Its title decides the kind.
    ///
    /// # Errors
    /// [`OrderingError::Unverified`], [`OrderingError::Backup`].
    pub fn from_text(text: &str, cluster: &Cluster) -> Result<Self, OrderingError> {
        if has(text, BackupOrder::TITLE) {
            return Ok(Self::Backup(Box::new(Proposal::from_text(text)?)));
        }
        if has(text, posting::TITLE) {
            return Self::from_posting(&parse(posting::TITLE, text)?, cluster);
        }
        if has(text, Title::ROSTER) && !has(text, Title::ORDER) {
            return parse(Title::ROSTER, text).map(Self::Roster);
        }
        let signed: SignedOrder = parse(Title::ORDER, text)?;
        Order::from_bytes(&signed.0.body).map_err(OrderingError::unverified)?;
        Ok(Self::Orders(vec![signed]))
    }

    pub(super) fn from_posting(
        signed: &SignedPosting,
        cluster: &Cluster,
    ) -> Result<Self, OrderingError> {
        let posting =
            VerifiedPosting::verify(cluster, signed).map_err(OrderingError::unverified)?;
        Ok(Self::Posting(Arc::new(posting)))
    }

    /// Returns the papers to submit after a cooling-off; `None` for a rule, which acts by itself.
    #[must_use]
    pub fn from_waiting(waiting: &Waiting, cluster: &Cluster) -> Option<Self> {
        let Notice::Announcement(announced) = waiting.posting.as_ref()?.notice() else {
            return None;
        };
        match announced {
            Announcement::Order(signed) => Some(Self::Orders(vec![signed.clone()])),
            Announcement::Rosters(rosters) => {
                let first = Roster::from_bytes(&rosters.first()?.0.body).ok()?;
                let known = cluster.chain().iter().take(first.version.saturating_sub(1) as usize);
                Some(Self::Roster(RosterChain(known.chain(rosters).cloned().collect())))
            }
            Announcement::Decree(_, signed) => {
                Some(Self::Backup(Box::new(Proposal::new(SignedDecree(signed.clone())).ok()?)))
            }
            _ => None,
        }
    }

    /// Returns the files for the next signer: one, except for a set of orders.
    #[must_use]
    pub fn to_texts(&self) -> Vec<String> {
        match self {
            Self::Orders(orders) => orders.iter().map(|o| armor::write(Title::ORDER, o)).collect(),
            Self::Roster(chain) => vec![chain.to_text()],
            Self::Backup(proposal) => vec![proposal.to_text()],
            Self::Plan(steps) => steps.iter().flat_map(|step| step.papers.to_texts()).collect(),
            Self::Posting(verified) => vec![armor::write(posting::TITLE, verified.signed())],
        }
    }

    /// Returns the hashes by which logs and vetoes name the papers: one, except for a set of orders.
    #[must_use]
    pub fn hashes(&self, cluster: &Cluster) -> Vec<Hash> {
        let fingerprint = cluster.fingerprint();
        match self {
            Self::Orders(orders) => {
                orders.iter().map(|order| order_hash(fingerprint, &order.0.body)).collect()
            }
            Self::Roster(chain) => {
                Vec::from_iter(chain.0.last().map(|last| roster_hash(fingerprint, &last.0.body)))
            }
            Self::Backup(proposal) => vec![proposal.hash()],
            Self::Posting(posting) => vec![posting.hash()],
            Self::Plan(steps) => {
                steps.iter().flat_map(|step| step.papers.hashes(cluster)).collect()
            }
        }
    }

    /// Returns the operators whose valid signatures are on all the papers, and the number needed.
    #[must_use]
    pub fn signers(&self, cluster: &Cluster) -> (Vec<PartyName>, usize) {
        let mut preceding = None;
        // Each kind has its own label, so that a signature on one never counts for another.
        let (label, parts): (Label, Vec<&Signed>) = match self {
            Self::Plan(steps) => {
                let each = steps.iter().map(|step| step.papers.signers(cluster).0);
                let common = each
                    .reduce(|all, own| all.into_iter().filter(|name| own.contains(name)).collect());
                return (common.unwrap_or_default(), cluster.roster().quorum.into());
            }
            Self::Orders(orders) => (Label::SIG_ORDER, orders.iter().map(|o| &o.0).collect()),
            Self::Roster(RosterChain(chain)) => {
                // After a fork, the roster whose operators decide may not be this home's.
                let earlier = &chain[..chain.len().saturating_sub(1)];
                preceding = Cluster::verify(cluster.fingerprint(), earlier).ok();
                (Label::SIG_ROSTER, Vec::from_iter(chain.last().map(|last| &last.0)))
            }
            Self::Backup(proposal) => (Label::SIG_DECREE, vec![&proposal.signed().0]),
            Self::Posting(posting) => (Label::SIG_POSTING, vec![&posting.signed().0]),
        };
        let roster = preceding.as_ref().unwrap_or(cluster).roster();
        let mut signers: Vec<_> = roster.operators.iter().filter(|_| !parts.is_empty()).collect();
        for signed in parts {
            let valid = roster.operator_signers(signed, label, cluster.fingerprint());
            signers.retain(|operator| valid.contains(&operator.key));
        }
        (signers.iter().map(|operator| operator.plain_name()).collect(), roster.quorum.into())
    }

    /// Returns what one operator can freeze until a withdrawal in the papers is in effect.
    #[must_use]
    pub fn stopgap(&self) -> Option<FreezeTarget> {
        self.each_order().find_map(|order| match &order.action {
            Action::RevokeClient { client } => Some(FreezeTarget::Client(*client)),
            action if stated_effect(&order).withdraws => {
                action.key().cloned().map(FreezeTarget::Key)
            }
            _ => None,
        })
    }

    /// Returns whether the papers move the shares of several key versions, and do nothing else.
    #[must_use]
    pub fn are_moves(&self) -> bool {
        matches!(self, Self::Orders(orders) if orders.len() > 1)
            && self
                .each_order()
                .all(|order| matches!(order.action, Action::Reshare(_) | Action::RotateKey(_)))
            && self.each_order().any(|order| matches!(order.action, Action::Reshare(_)))
    }

    /// Decodes the orders; other papers have none. Not a stable interface.
    #[doc(hidden)]
    pub fn each_order(&self) -> impl Iterator<Item = Order> {
        self.signed_orders().filter_map(|signed| Order::from_bytes(&signed.0.body).ok())
    }

    /// Iterates over the orders, also those of a plan. Not a stable interface.
    #[doc(hidden)]
    pub fn signed_orders(&self) -> impl Iterator<Item = &SignedOrder> {
        let steps = if let Self::Plan(steps) = self { &steps[..] } else { &[] };
        let all = [self].into_iter().chain(steps.iter().map(|step| &step.papers));
        all.flat_map(|papers| if let Self::Orders(orders) = papers { &orders[..] } else { &[] })
    }
}

fn has(text: &str, title: Title) -> bool {
    text.contains(&format!("-----BEGIN {}-----", title.0))
}

fn parse<F: Format>(title: Title, text: &str) -> Result<F, OrderingError> {
    armor::read(title, text).map_err(OrderingError::unverified)
}
