//! An entry of the inbox: what it orders, who has signed, and how far it has come.

use crate::backup::Proposal as BackupProposal;
use quorate_board::{
    Held, Notice, VerifiedPosting,
    inbox::{Form, Proposal, Replies},
};
use quorate_crypto::PublicKey;
use quorate_recovery::SignedDecree;
use quorate_sdk::Error;
use quorate_types::{
    Cluster, Format, Hash, Millis, NodeEntry, Order, PartyName, Roster, RosterChain, Signed,
    SignedOrder, SignedRoster,
};
use std::{collections::BTreeMap, sync::Arc};

/// What awaits signatures, with those that it has so far.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Papers {
    /// One order, or a set that is approved together.
    Orders(Vec<SignedOrder>),
    /// A chain that ends in the next roster.
    Roster(RosterChain),
    /// A backup order.
    Backup(Box<BackupProposal>),
    /// An order that lives on the board, such as a freeze or a mandate. Nodes obey it as soon as it
    /// has its signatures. Its content is not a stable interface.
    Posting(Arc<VerifiedPosting>),
    /// Papers that are approved together, and submitted in steps. Its content is not a stable interface.
    Plan(Vec<super::PlanStep>),
}

/// How far a pending order has come.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Stage {
    /// It needs more signatures.
    Open,
    /// It has its signatures, and nobody has reported its submission.
    Ready,
    /// The cluster has changed since it was written, for this reason. It must be made again.
    Stale(String),
    /// So many operators reject it that the others are too few.
    Rejected,
    /// Its author has taken it back.
    Withdrawn,
    /// The cluster has it: it is in effect, or cools off. For a backup order this is an operator's word.
    Submitted,
}

impl Stage {
    /// Returns the stage's name in JSON.
    #[must_use]
    pub const fn word(&self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Ready => "ready",
            Self::Stale(_) => "stale",
            Self::Rejected => "rejected",
            Self::Withdrawn => "withdrawn",
            Self::Submitted => "submitted",
        }
    }

    /// Returns whether nobody has anything left to do.
    #[must_use]
    pub const fn is_finished(&self) -> bool {
        matches!(self, Self::Rejected | Self::Withdrawn | Self::Submitted)
    }
}

/// An order in the inbox. All its signatures are verified.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Pending {
    /// The hash that names it, and covers every byte that is signed: the order's own, as in logs and
    /// vetoes. A set of orders, and a second proposal of one order, have [`Self::proposal`].
    pub id: Hash,
    /// What is to be signed.
    pub papers: Papers,
    /// Who has proposed it. An order on the board names no author, and has all its signers here.
    pub authors: Vec<PublicKey>,
    /// The time of the proposal, by its author's clock.
    pub proposed_at: Millis,
    /// The time at which it leaves the inbox.
    pub expires_at: Millis,
    /// Who may sign it.
    pub eligible: Vec<PublicKey>,
    /// Who of those has signed.
    pub signers: Vec<PublicKey>,
    /// The number of signatures that it needs.
    pub needed: usize,
    /// Who rejects it, and why.
    pub rejections: Vec<(PublicKey, String)>,
    /// The operator who reports its submission.
    pub submitted_by: Option<PublicKey>,
    /// How far it has come.
    pub stage: Stage,
    /// The names of the clients that it revokes, where a listing has found them. Not a stable interface.
    #[doc(hidden)]
    pub revoked: BTreeMap<PublicKey, PartyName>,
    /// Whether a veto has met it, or one of its orders.
    pub(super) is_vetoed: bool,
    /// Whether it is a roster that a guided procedure has proposed, whose signers need a code.
    pub(super) is_guided: bool,
    /// Its orders whose restrictions are proven to be in effect.
    pub(super) in_effect: Vec<Hash>,
    pub(super) held: Held,
    pub(super) replies: Replies,
    /// For a plan: all its postings, each with its replies.
    pub(super) parts: Vec<(Held, Replies)>,
}

/// Returns the node that `next` renews: the one whose identity is all that differs from `before`.
#[must_use]
pub fn renewed<'r>(before: &Roster, next: &'r Roster) -> Option<&'r NodeEntry> {
    let new = replaced(before, next)?;
    (NodeEntry { identity: new.identity, ..before.node(new.index)?.clone() } == *new).then_some(new)
}

/// Returns the new node, if `next` differs from `before` only in who has one index.
pub(crate) fn replaced<'r>(before: &Roster, next: &'r Roster) -> Option<&'r NodeEntry> {
    let is_alike = before.nodes.len() == next.nodes.len()
        && (&before.cluster, &before.coordinators) == (&next.cluster, &next.coordinators)
        && (&before.operators, before.quorum) == (&next.operators, next.quorum);
    let mut changed = before.nodes.iter().zip(&next.nodes).filter(|(old, new)| old != new);
    let (old, new) = changed.next().filter(|_| is_alike && changed.next().is_none())?;
    (old.index == new.index && old.identity != new.identity).then_some(new)
}

impl Pending {
    /// Returns the first digits of [`Self::id`]: too many to find a second order with the same.
    #[must_use]
    pub fn short_id(&self) -> String {
        self.id.to_string()[..16].to_owned()
    }

    /// Returns whether it is a plan that a veto has met. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn is_vetoed_plan(&self) -> bool {
        self.is_vetoed && matches!(self.papers, Papers::Plan(_))
    }

    /// Returns the hash of the proposal itself, which finds it too.
    #[must_use]
    pub fn proposal(&self) -> Hash {
        self.held.posting.hash()
    }

    /// Says how to sign it, if it is a guided renewal or replacement that needs signatures.
    /// Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn renewal_advice(&self, cluster: &Cluster) -> Option<String> {
        let name = self.renews(cluster)?;
        Some(format!(
            "quorate cluster renew {name} --code CODE, with the code from its administrator"
        ))
    }

    /// Returns the node that it would renew or replace, while it needs signatures. A replacement from
    /// a file has no code, and is signed like any other roster.
    pub(super) fn renews(&self, cluster: &Cluster) -> Option<PartyName> {
        let (Papers::Roster(chain), Stage::Open) = (&self.papers, &self.stage) else { return None };
        let next = Roster::from_bytes(&chain.0.last().filter(|_| self.is_guided)?.0.body).ok()?;
        Some(cluster.roster().node(replaced(cluster.roster(), &next)?.index)?.name.clone())
    }

    /// Returns the orders that it has; none for other papers.
    #[must_use]
    pub fn orders(&self) -> Vec<Order> {
        self.papers.each_order().collect()
    }

    pub(super) fn blank(cluster: &Cluster, held: &Held, replies: Replies) -> Self {
        let (posting, roster) = (&held.posting, cluster.roster());
        let rejections = replies.rejections().map(|(by, why)| (by, why.as_str().to_owned()));
        Self {
            id: posting.hash(),
            papers: Papers::Posting(Arc::clone(posting)),
            authors: posting.sponsors(),
            proposed_at: posting.posting().issued_at,
            expires_at: posting.posting().expires_at,
            eligible: roster.operators.iter().map(|operator| operator.key).collect(),
            signers: posting.operators().to_vec(),
            needed: roster.quorum.into(),
            rejections: rejections.collect(),
            submitted_by: None,
            stage: Stage::Open,
            revoked: BTreeMap::new(),
            is_vetoed: false,
            is_guided: false,
            in_effect: Vec::new(),
            held: held.clone(),
            replies,
            parts: Vec::new(),
        }
    }

    /// Returns `None` for a posting that asks for no signatures, or whose papers are unreadable.
    pub(crate) fn new(cluster: &Cluster, held: &Held, replies: Replies) -> Option<Self> {
        let (posting, mut pending) = (&held.posting, Self::blank(cluster, held, replies));
        let known = match posting.notice() {
            Notice::Proposal(proposal) if posting.signers().contains(&proposal.author) => {
                pending.take(cluster, proposal)?
            }
            Notice::Use(asked) if posting.signers().contains(&asked.requester) => {
                Some(pending.take_use(asked))
            }
            notice if notice.seeks_quorum() => held.confirmed.map(|_| Stage::Submitted),
            _ => return None,
        };
        pending.stage = pending.stage_by_count(known);
        Some(pending)
    }

    /// Takes a proposal's papers and signatures. Returns its stage if the count does not decide it.
    fn take(&mut self, cluster: &Cluster, proposal: &Proposal) -> Option<Option<Stage>> {
        let (papers, signers) = self.replies.gather(cluster, proposal);
        (self.authors, self.signers) = (vec![proposal.author], signers);
        self.submitted_by = self.replies.closed_by.filter(|_| self.signers.len() >= self.needed);
        let (papers, mut known) = decode(cluster, proposal.form, papers).ok()?;
        if let [hash] = papers.hashes(cluster)[..] {
            self.id = hash;
        }
        self.papers = papers;
        // Under a newer roster the signatures may be too few, and nobody can submit it anyway.
        let is_outdated = self.held.posting.posting().roster_version != cluster.roster().version;
        if self.submitted_by.is_some() || (is_outdated && self.replies.closed_by.is_some()) {
            // A roster's chain shows its fate, so it needs nobody's report.
            known = known.filter(|_| proposal.form == Form::Roster).or(Some(Stage::Submitted));
        }
        Some(known)
    }

    pub(super) fn stage_by_count(&self, known: Option<Stage>) -> Stage {
        let rejects = |key: &PublicKey| self.rejections.iter().any(|(by, _)| by == key);
        match known {
            Some(Stage::Submitted) => Stage::Submitted,
            _ if !self.authors.is_empty() && self.authors.iter().all(rejects) => Stage::Withdrawn,
            _ if self.eligible.iter().filter(|key| !rejects(key)).count() < self.needed => {
                Stage::Rejected
            }
            Some(stage) => stage,
            None if self.signers.len() >= self.needed => Stage::Ready,
            None => Stage::Open,
        }
    }
}

/// Decodes papers, and says what the roster chain alone shows about them.
fn decode(
    cluster: &Cluster,
    form: Form,
    mut papers: Vec<Signed>,
) -> Result<(Papers, Option<Stage>), Error> {
    let newest = cluster.roster().version;
    let outdated = |version: u32| {
        Stage::Stale(format!(
            "it was made under roster version {version}, and {newest} holds: make it again"
        ))
    };
    if form == Form::Orders {
        papers.iter().try_for_each(|paper| Order::from_bytes(&paper.body).map(drop))?;
        return Ok((Papers::Orders(papers.into_iter().map(SignedOrder).collect()), None));
    }
    let paper = papers
        .pop()
        .filter(|_| form != Form::Posting)
        .ok_or_else(|| Error::Invalid("it is empty".into()))?;
    if form == Form::Decree {
        let proposal = BackupProposal::new(SignedDecree(paper));
        let proposal = proposal.map_err(|error| Error::Invalid(error.to_string()))?;
        let decree = proposal.decree();
        let stage =
            (decree.roster_hash != cluster.roster_hash()).then(|| outdated(decree.roster_version));
        return Ok((Papers::Backup(Box::new(proposal)), stage));
    }
    let roster = Roster::from_bytes(&paper.body)?;
    let before = roster.version.saturating_sub(1);
    let mut chain: Vec<_> = cluster.chain().iter().take(before as usize).cloned().collect();
    let (last, stage) = match cluster.chain().get(before as usize) {
        // Its signers may have left with it.
        Some(held) if held.0.body == paper.body => (held.clone(), Some(Stage::Submitted)),
        _ if roster.previous == cluster.roster_hash() => (SignedRoster(paper), None),
        _ => (SignedRoster(paper), Some(outdated(before))),
    };
    chain.push(last);
    Ok((Papers::Roster(RosterChain(chain)), stage))
}
