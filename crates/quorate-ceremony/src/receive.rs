//! Step 3 at a node: compute the share from the bundle, or prove that a dealer cheated.

use crate::{
    Bundle, BundleFault, Fault, Plan, PrepareList,
    bundle::bundle_hash,
    current,
    layer::{self, Receiver, Unopened},
    member::{Done, Findings, Me},
    message::{Receipt, ReceiveAnswer, ReceiveRequest, SignedComplaint, SignedDealing},
    prepare_list::list_hash,
    state::{Attempt, Change, Dealt, Forgery, Receiving, SecretKind, VersionState},
};
use quorate_crypto::{
    SecretScalar, ShareIndex,
    dealing::{OpenError, VerifiedDealing, combine_share},
    layer::LayerSecret,
};
use quorate_types::{CeremonyStep, Format, Hash};
use rand_core::CryptoRng;

pub(crate) fn receive(
    me: &Me<'_>,
    state: &VersionState,
    request: &ReceiveRequest,
    findings: &Findings<'_>,
    rng: &mut impl CryptoRng,
) -> Result<Done, Fault> {
    let subject = &request.subject;
    current::above(state, subject.number)?;
    let prepared = state.attempt.as_ref().map(Attempt::prepared);
    // Dealers sealed to the ceremony key in this list, so it must be the one that we made.
    current::own_answer(me, subject, &request.answers, prepared)?;
    let Some(attempt) = &state.attempt else {
        return Err(Fault::TooEarly { missing: "prepare" });
    };
    // The request brings the parent's record, since a late member has already replaced it.
    let plan = current::plan(me, state, subject, request.parent.as_deref())?;
    // A node that leaves the committee may deal, but gets no share.
    if plan.committee().member(me.index).is_none() {
        return Err(Fault::NotMember);
    }
    let dealers = request.dealers();
    // The list is not verified yet. Its context is needed now to recognise a forged dealing or a
    // repeated request.
    let ctx = plan.context(list_hash(plan.fingerprint(), &request.answers, &dealers)).hash();
    own_dealing(me, &plan, &ctx, &request.bundle, attempt.dealt())?;
    let dealt = match attempt.dealt() {
        Some(dealt) => dealt.clone(),
        None if plan.terms().is_genesis() => return Err(Fault::TooEarly { missing: "deal" }),
        // In a reshare a member may receive without dealing. In an import no member deals.
        None => Dealt {
            prepared: attempt.prepared().clone(),
            answers: request.answers.clone(),
            dealers: dealers.clone(),
            dealing: None,
        },
    };
    // A node uses one list for each number: the one under which it first dealt or received.
    if dealt.answers == request.answers && dealt.dealers != dealers {
        return Err(BundleFault::Dealers.into());
    }
    if dealt.answers != request.answers {
        let equivocators = current::equivocators(&plan, &dealt.answers, &request.answers);
        return Err(Fault::NumberUsed { number: subject.number, equivocators });
    }
    // A stored answer is repeated before the checks below, which a newer order could fail.
    if let Some((step, answer)) = earlier_answer(me, &plan, &ctx, attempt, request)? {
        return Ok(Done::new(me, step, subject, Vec::new(), &answer));
    }

    // An erased attempt is still on record, but its ceremony key is gone.
    if !state.standing.is_live(subject.number) {
        return Err(Fault::Closed);
    }
    let list = PrepareList::verify(&plan, request.answers.clone(), dealers)?;
    if list.receivers().key(me.index).is_none() {
        return Err(Fault::NotReceiver); // its answer came too late for the list
    }
    // All public checks come before any value is opened. A complaint about an unverified dealing
    // could reveal a value that its dealer copied from an honest one.
    let bundle = Bundle::verify(&plan, &list, &request.bundle)?;
    may_receive(me, state, &plan, &bundle)?;

    // Open f_d(j) from each dealer d. A single bad value leaves the node without a share.
    let secret = state.secrets.ceremony_key.as_ref().ok_or(Fault::SecretMissing("ceremony key"))?;
    let mut values = Vec::with_capacity(bundle.dealings().len());
    for dealing in bundle.dealings() {
        match dealing.open(me.index, secret) {
            Ok(value) => values.push((dealing.dealer(), value)),
            // Only this node can see that its value is bad, so it has to prove it to the others.
            Err(OpenError::BadValue(_)) => {
                let complaint = complain(me, &plan, &ctx, dealing, secret, rng)?;
                return Ok(store_complaint(me, &dealt, request, complaint));
            }
            Err(OpenError::NotReceiver(_) | OpenError::WrongKey(_)) => {
                return Err(Fault::Alarm("a verified list does not have this node's key"));
            }
        }
    }
    let receiver = Receiver { index: me.index, ceremony_key: secret, findings };
    let layer = match layer::open(&plan, bundle.public(), bundle.dealings(), &receiver) {
        Ok(layer) => layer,
        Err(Unopened::Refused(fault)) => return Err(fault),
        Err(Unopened::Cheated(dealing)) => {
            let proof = complain(me, &plan, &ctx, dealing, secret, rng)?;
            return Ok(store_complaint(me, &dealt, request, proof));
        }
    };
    store_share(me, state, &plan, dealt, request, &bundle, &Opened { values, layer })
}

/// What a node has opened and checked.
struct Opened {
    values: Vec<(ShareIndex, SecretScalar)>,
    layer: Option<LayerSecret>,
}

/// Checks that the bundle is under the newest known order and follows from the current epoch.
/// [`crate::EpochHistory::receiving`] has the exceptions.
fn may_receive(
    me: &Me<'_>,
    state: &VersionState,
    plan: &Plan,
    bundle: &Bundle,
) -> Result<(), Fault> {
    let in_force = state.in_force().map(|record| &record.certificate.public);
    match state.standing.receiving(bundle.public(), in_force) {
        Receiving::Always => Ok(()),
        Receiving::UnderNewestOrder => current::newest(me, state, plan),
        Receiving::Never => Err(Fault::Closed),
    }
}

/// Returns the node's earlier answer for this number, if any. Refuses a different bundle.
fn earlier_answer(
    me: &Me<'_>,
    plan: &Plan,
    ctx: &Hash,
    attempt: &Attempt,
    request: &ReceiveRequest,
) -> Result<Option<(CeremonyStep, ReceiveAnswer)>, Fault> {
    let used = Fault::NumberUsed { number: plan.number(), equivocators: Vec::new() };
    match attempt {
        Attempt::ExpectPrepareList(_) | Attempt::ExpectBundle(_) => Ok(None),
        Attempt::ExpectCertificate(_, receipt) | Attempt::Active(_, receipt, _) => {
            // A second receipt could let two bundles with one number both be certified.
            if receipt.public.epoch.bundle != bundle_hash(ctx, &request.bundle) {
                return Err(used);
            }
            Ok(Some((CeremonyStep::Receive, ReceiveAnswer::Receipt(receipt.clone()))))
        }
        Attempt::Complained(_, complaint) => {
            // The complaint signs the hash of the accused dealing, which identifies it.
            let accused = request.bundle.iter().find(|d| d.dealer == complaint.dealer);
            let is_same_dealing = accused.is_some_and(|d| {
                let hash = d.hash(ctx);
                let identity = me.identity.public();
                complaint.verifies(plan.fingerprint(), ctx, &hash, &identity)
            });
            if !is_same_dealing {
                return Err(used);
            }
            Ok(Some((CeremonyStep::Complain, ReceiveAnswer::Complaint(complaint.clone()))))
        }
    }
}

/// Checks the dealing in this node's name, as [`current::own_answer`] checks its prepare answer.
fn own_dealing(
    me: &Me<'_>,
    plan: &Plan,
    ctx: &Hash,
    bundle: &[SignedDealing],
    dealt: Option<&Dealt>,
) -> Result<(), Fault> {
    let Some(dealing) = bundle.iter().find(|d| d.dealer == me.index) else {
        return Ok(()); // `Bundle::verify` refuses the bundle if this node had to deal
    };
    if dealt.is_some_and(|d| d.dealing.as_ref() == Some(dealing)) {
        return Ok(());
    }
    if dealing.verifies(plan.fingerprint(), ctx, &me.identity.public()) {
        return Err(current::impersonated(Forgery::Dealing, dealing));
    }
    Err(Fault::NotMine { what: "dealing" })
}

/// Reveals the Diffie–Hellman point of this one bad value, never the ceremony key: that
/// would open every honest dealer's value too.
fn complain(
    me: &Me<'_>,
    plan: &Plan,
    ctx: &Hash,
    dealing: &VerifiedDealing,
    secret: &SecretScalar,
    rng: &mut impl CryptoRng,
) -> Result<SignedComplaint, Fault> {
    let complaint = dealing
        .complain_annexed(me.index, secret, |s| layer::is_valid(plan, dealing, me.index, s), rng)
        .map_err(|_| Fault::Alarm("a bad value cannot be complained about"))?;
    let hash = Hash(*dealing.hash());
    let dealer = dealing.dealer();
    Ok(SignedComplaint::sign(plan.fingerprint(), ctx, dealer, &hash, &complaint, me.identity))
}

/// Stores a complaint. After a crash the node sends the same one again, and never another.
fn store_complaint(
    me: &Me<'_>,
    dealt: &Dealt,
    request: &ReceiveRequest,
    complaint: SignedComplaint,
) -> Done {
    let complaint = Box::new(complaint);
    let attempt = Attempt::Complained(Box::new(dealt.clone()), complaint.clone());
    let persist = vec![Change::Attempt(request.subject.number, Box::new(attempt))];
    let answer = ReceiveAnswer::Complaint(complaint);
    Done::new(me, CeremonyStep::Complain, &request.subject, persist, &answer)
}

/// Stores the share and signs a receipt. After a crash the share is still pending, and the node
/// sends the receipt again.
fn store_share(
    me: &Me<'_>,
    state: &VersionState,
    plan: &Plan,
    dealt: Dealt,
    request: &ReceiveRequest,
    bundle: &Bundle,
    Opened { values, layer }: &Opened,
) -> Result<Done, Fault> {
    // s'_j = Σ w_d·f_d(j), with the same weights as the bundle's commitments
    let share = combine_share(values, plan.weights())
        .map_err(|_| Fault::Alarm("verified dealings do not combine"))?;
    // The receipt promises a usable share, so check the sum as well as its parts.
    if !bundle.commitments().verify_share(me.index, &share) {
        return Err(Fault::Alarm("verified values combine to a wrong share"));
    }
    let public = bundle.public().clone();
    let signature = public.sign_receipt(me.index, me.identity);
    let receipt = Box::new(Receipt { public, signature });

    let number = request.subject.number;
    let attempt = Attempt::ExpectCertificate(Box::new(dealt), receipt.clone());
    let mut history = state.standing.clone();
    if !history.receive(receipt.public.epoch) {
        return Err(Fault::Closed);
    }
    // One commit holds share and receipt, so no crash leaves a promise without its share.
    let persist = vec![
        Change::Standing(Box::new(history)),
        Change::Attempt(number, Box::new(attempt)),
        // Members that miss this step can fetch the bundle from here.
        Change::Bundle(number, request.to_bytes()),
        Change::Seal(number, SecretKind::Share, layer::join_share(&share, layer.as_ref())),
    ];
    let answer = ReceiveAnswer::Receipt(receipt);
    Ok(Done::new(me, CeremonyStep::Receive, &request.subject, persist, &answer))
}
