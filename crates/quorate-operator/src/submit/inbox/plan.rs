//! Plans in the inbox: many papers of any kind under one ID.

use crate::{
    backup::Proposal as BackupProposal,
    submit::{Papers, Pending, Stage},
};
use quorate_board::{
    Held, Notice, Sheet, SignedPosting, VerifiedPosting,
    inbox::{Form, MAX_PAPERS, Proposal, Replies},
    plan::{self, MAX_PARTS, PlanPart},
};
use quorate_crypto::PublicKey;
use quorate_recovery::SignedDecree;
use quorate_sdk::Error;
use quorate_types::{Cluster, Format, Hash, Order, Signed, SignedOrder, signed::MAX_BODY};
use std::{collections::BTreeMap, sync::Arc};

/// One step of a plan. Not a stable interface.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct PlanStep {
    /// Orders, of which those about different keys are submitted side by side; or one other paper.
    pub papers: Papers,
    /// Whether it begins only once all earlier steps are in effect, and none cools off.
    pub awaits_effect: bool,
}

/// The bytes of a posting that are left for papers.
const ROOM: usize = MAX_BODY - 512;

/// Divides a signed plan into postings.
pub(super) fn split(steps: &[PlanStep], author: PublicKey) -> Result<Vec<PlanPart>, Error> {
    let mut parts: Vec<PlanPart> = Vec::new();
    for (step, PlanStep { papers, awaits_effect }) in (0..).zip(steps) {
        let (form, papers) = match papers {
            Papers::Orders(orders) => (Form::Orders, orders.iter().map(|o| o.0.clone()).collect()),
            Papers::Backup(order) => (Form::Decree, vec![order.signed().0.clone()]),
            Papers::Posting(posting) => (Form::Posting, vec![posting.signed().0.clone()]),
            Papers::Roster(_) | Papers::Plan(_) => {
                return Err(invalid("a plan has no roster and no plan"));
            }
        };
        let mut room = 0;
        for paper in papers {
            let size = SignedOrder(paper.clone()).to_bytes().len();
            if size > room || parts.last().is_some_and(|p| p.proposal.papers.len() == MAX_PAPERS) {
                let position = u16::try_from(parts.len()).unwrap_or(u16::MAX);
                let proposal = Proposal { author, form, papers: Vec::new() };
                let (plan, awaits_effect) = (Hash::default(), *awaits_effect);
                parts.push(PlanPart { plan, position, step, awaits_effect, proposal });
                room = ROOM;
            }
            room = room.saturating_sub(size);
            parts.last_mut().expect("a part was begun").proposal.papers.push(paper);
        }
    }
    if parts.is_empty() || parts.len() > MAX_PARTS {
        let count = parts.len();
        return Err(invalid(&format!(
            "it needs {count} postings, and a plan has 1 to {MAX_PARTS}"
        )));
    }
    let id = plan::id(&parts);
    parts.iter_mut().for_each(|part| part.plan = id);
    Ok(parts)
}

impl Pending {
    /// Returns the plans of which the inbox has every part.
    pub(crate) fn plans(
        cluster: &Cluster,
        inbox: &Sheet,
        replies: &mut BTreeMap<Hash, Replies>,
    ) -> Vec<Self> {
        let mut plans = BTreeMap::<_, BTreeMap<u16, (Held, Replies)>>::new();
        for (hash, held) in &inbox.0 {
            if let Some(part) =
                part(held).filter(|p| held.posting.signers().contains(&p.proposal.author))
            {
                let own = (held.clone(), replies.remove(hash).unwrap_or_default());
                plans
                    .entry((part.plan, part.proposal.author))
                    .or_default()
                    .insert(part.position, own);
            }
        }
        let whole = plans
            .into_values()
            .map(|parts| Self::from_parts(cluster, parts.into_values().collect()));
        whole.flatten().collect()
    }

    /// Returns `None` unless the parts are those that their ID names. The first has the rejections.
    pub(super) fn from_parts(cluster: &Cluster, parts: Vec<(Held, Replies)>) -> Option<Self> {
        let stated: Vec<&PlanPart> =
            parts.iter().map(|(held, _)| part(held)).collect::<Option<_>>()?;
        let ((held, replies), id) = (parts.first()?, plan::id(stated.iter().copied()));
        if id != stated[0].plan {
            return None;
        }
        let mut pending = Self::blank(cluster, held, replies.clone());
        (pending.id, pending.authors) = (id, vec![stated[0].proposal.author]);
        pending.signers.clone_from(&pending.eligible);
        let (mut steps, mut last) = (Vec::<PlanStep>::new(), None);
        for (part, (_, replies)) in stated.iter().zip(&parts) {
            let (papers, signers) = replies.gather(cluster, &part.proposal);
            pending.signers.retain(|key| signers.contains(key));
            let goes_on = last.replace(part.step) == Some(part.step);
            for papers in decode(cluster, part.proposal.form, papers)? {
                match (steps.last_mut().map(|step| &mut step.papers), papers) {
                    (Some(Papers::Orders(all)), Papers::Orders(more)) if goes_on => {
                        all.extend(more)
                    }
                    (_, papers) => {
                        steps.push(PlanStep { papers, awaits_effect: part.awaits_effect })
                    }
                }
            }
        }
        pending.submitted_by =
            replies.closed_by.filter(|_| pending.signers.len() >= pending.needed);
        let (then, now) = (held.posting.posting().roster_version, cluster.roster().version);
        let known = match pending.submitted_by {
            Some(_) => Some(Stage::Submitted),
            None if then == now => None,
            None if replies.closed_by.is_some() => Some(Stage::Submitted),
            None => Some(Stage::Stale(format!(
                "it was made under roster version {then}: quorate apply makes it again"
            ))),
        };
        (pending.stage, pending.papers, pending.parts) =
            (pending.stage_by_count(known), Papers::Plan(steps), parts);
        Some(pending)
    }
}

pub(super) fn part(held: &Held) -> Option<&PlanPart> {
    match held.posting.notice() {
        Notice::Plan(part) => Some(part),
        _ => None,
    }
}

fn decode(cluster: &Cluster, form: Form, papers: Vec<Signed>) -> Option<Vec<Papers>> {
    if form == Form::Orders {
        papers.iter().try_for_each(|paper| Order::from_bytes(&paper.body).map(drop)).ok()?;
        return Some(vec![Papers::Orders(papers.into_iter().map(SignedOrder).collect())]);
    }
    let one = |paper| match form {
        Form::Decree => {
            Some(Papers::Backup(Box::new(BackupProposal::new(SignedDecree(paper)).ok()?)))
        }
        Form::Posting => Some(Papers::Posting(Arc::new(
            VerifiedPosting::verify(cluster, &SignedPosting(paper)).ok()?,
        ))),
        _ => None,
    };
    papers.into_iter().map(one).collect()
}

fn invalid(why: &str) -> Error {
    Error::Invalid(why.into())
}
