//! The inbox: orders that await signatures, and the operators' replies.
//!
//! Nothing here has authority. The signatures are those that a file would carry, and nodes check
//! them when the order is submitted.

use crate::{
    notice::{Kind, Notice, Remark, Section, unknown},
    posting::{Posting, VerifiedPosting},
    sheet::Sheet,
};
use quorate_crypto::{PublicKey, hash::Label};
use quorate_types::{
    Cluster, CodecError, Hash, Part, Reader, Signed, Writer,
    signed::{MAX_SIGNATURES, Signer},
};
use std::collections::BTreeMap;

/// The most orders in a proposal. Three signatures on each fit into one reply.
pub const MAX_PAPERS: usize = 200;

/// The format of what a proposal has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Form {
    /// One order, or a set that is approved together.
    Orders,
    /// The next roster.
    Roster,
    /// A decree.
    Decree,
    /// A rule or a mandate, as a part of a plan.
    Posting,
}

impl Form {
    /// Returns the label under which operators sign it.
    #[must_use]
    pub fn label(self) -> Label {
        match self {
            Self::Orders => Label::SIG_ORDER,
            Self::Roster => Label::SIG_ROSTER,
            Self::Decree => Label::SIG_DECREE,
            Self::Posting => Label::SIG_POSTING,
        }
    }
}

/// Asks the other operators for their signatures.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal {
    /// The operator who proposes it, and who alone can withdraw it.
    pub author: PublicKey,
    /// The format of the papers.
    pub form: Form,
    /// The bytes to sign, with the author's signatures.
    pub papers: Vec<Signed>,
}

impl Kind for Proposal {
    const SECTION: Section = Section::Inbox;

    fn lasts(&self) -> bool {
        false
    }

    fn check(&self, _: &Posting) -> Result<(), String> {
        let most = if matches!(self.form, Form::Orders | Form::Posting) { MAX_PAPERS } else { 1 };
        match self.papers.len() {
            count if (1..=most).contains(&count) => Ok(()),
            count => Err(format!("it has {count} parts, and 1 to {most} fit")),
        }
    }
}

impl Part for Proposal {
    fn write(&self, w: &mut Writer) {
        self.author.write(w);
        w.u8(match self.form {
            Form::Orders => 1,
            Form::Roster => 2,
            Form::Decree => 3,
            Form::Posting => 4,
        });
        w.list(&self.papers);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let author = Part::read(r)?;
        let form = match r.u8("form of a proposal")? {
            1 => Form::Orders,
            2 => Form::Roster,
            3 => Form::Decree,
            4 => Form::Posting,
            other => return Err(unknown("form of a proposal", other)),
        };
        Ok(Self { author, form, papers: r.list(MAX_PAPERS, "proposed orders")? })
    }
}

/// An operator's reply to a proposal, or to another posting that seeks a quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    /// The hash of that posting.
    pub to: Hash,
    /// What the operator says.
    pub verdict: Verdict,
}

/// What an operator says about a pending order.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Verdict {
    /// The operator's signatures on each paper.
    Approves(Vec<Signatures>),
    /// The operator will not sign, or takes an approval back.
    Rejects(Remark),
    /// The operator has submitted it with success.
    Closes,
}

/// One operator's entries among the signatures of a paper.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signatures(pub Vec<Signer>);

impl Part for Signatures {
    fn write(&self, w: &mut Writer) {
        w.list(&self.0);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        r.list(MAX_SIGNATURES, "signatures").map(Self)
    }
}

impl Kind for Response {
    const SECTION: Section = Section::Inbox;

    fn lasts(&self) -> bool {
        false
    }
}

impl Part for Response {
    fn write(&self, w: &mut Writer) {
        self.to.write(w);
        match &self.verdict {
            Verdict::Approves(signatures) => {
                w.u8(1);
                w.list(signatures);
            }
            Verdict::Rejects(reason) => {
                w.u8(2);
                reason.write(w);
            }
            Verdict::Closes => w.u8(3),
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let to = Part::read(r)?;
        let verdict = match r.u8("verdict")? {
            1 => Verdict::Approves(r.list(MAX_PAPERS, "approved orders")?),
            2 => Verdict::Rejects(Part::read(r)?),
            3 => Verdict::Closes,
            other => return Err(unknown("verdict", other)),
        };
        Ok(Self { to, verdict })
    }
}

/// The replies of today's operators to one posting.
#[derive(Clone, Debug, Default)]
pub struct Replies {
    /// Each operator's newest approval or rejection. Of two with one time, the rejection counts.
    newest: BTreeMap<PublicKey, ((u64, bool), Verdict)>,
    /// An operator who reports the submission.
    pub closed_by: Option<PublicKey>,
}

impl Replies {
    /// Sorts the replies of the inbox by the posting that they answer.
    #[must_use]
    pub fn index(inbox: &Sheet) -> BTreeMap<Hash, Self> {
        let mut index = BTreeMap::<Hash, Self>::new();
        for held in inbox.0.values() {
            if let Notice::Response(response) = held.posting.notice() {
                index.entry(response.to).or_default().add(&held.posting);
            }
        }
        index
    }

    /// Counts a reply to this posting.
    pub fn add(&mut self, reply: &VerifiedPosting) {
        let Notice::Response(Response { verdict, .. }) = reply.notice() else { return };
        let rank = (reply.posting().issued_at.0, matches!(verdict, Verdict::Rejects(_)));
        for operator in reply.operators() {
            if *verdict == Verdict::Closes {
                self.closed_by.get_or_insert(*operator);
            } else if self.newest.get(operator).is_none_or(|(known, _)| *known < rank) {
                self.newest.insert(*operator, (rank, verdict.clone()));
            }
        }
    }

    /// Returns the time of an operator's newest approval or rejection, in milliseconds.
    #[must_use]
    pub fn last_of(&self, operator: &PublicKey) -> Option<u64> {
        self.newest.get(operator).map(|((at, _), _)| *at)
    }

    /// Returns the operators whose last word is a rejection, with their reasons.
    pub fn rejections(&self) -> impl Iterator<Item = (PublicKey, &Remark)> {
        self.newest.iter().filter_map(|(operator, (_, verdict))| match verdict {
            Verdict::Rejects(reason) => Some((*operator, reason)),
            _ => None,
        })
    }

    /// Returns the papers with the signatures that count, and the operators who gave them. An operator
    /// counts with valid signatures on every paper, so nobody approves a part of a set.
    #[must_use]
    pub fn gather(&self, cluster: &Cluster, proposal: &Proposal) -> (Vec<Signed>, Vec<PublicKey>) {
        let (roster, label) = (cluster.roster(), proposal.form.label());
        let bodies = proposal.papers.iter().map(|paper| Signed::unsigned(paper.body.clone()));
        let (mut papers, mut signers): (Vec<Signed>, _) = (bodies.collect(), Vec::new());
        for operator in &roster.operators {
            let given: Vec<&[Signer]> = match self.newest.get(&operator.key) {
                Some((_, Verdict::Approves(all))) => all.iter().map(|own| &own.0[..]).collect(),
                None if operator.key == proposal.author => {
                    proposal.papers.iter().map(Signed::signers).collect()
                }
                _ => continue,
            };
            // Each is checked alone, so that no reply can replace another operator's signature.
            let valid = papers.iter().zip(&given).map(|(paper, given)| {
                let mut alone = Signed::unsigned(paper.body.clone());
                given.iter().for_each(|entry| alone.add(*entry));
                let valid = roster.operator_signers(&alone, label, cluster.fingerprint());
                valid.contains(&operator.key).then(|| operator.entries_in(&alone))
            });
            let valid: Option<Vec<_>> = valid.collect();
            let Some(valid) = valid.filter(|valid| valid.len() == papers.len()) else { continue };
            for (paper, entries) in papers.iter_mut().zip(valid) {
                entries.into_iter().for_each(|entry| paper.add(entry));
            }
            signers.push(operator.key);
        }
        (papers, signers)
    }
}
