//! Step 2 at a node: deal, once.

use crate::{
    Fault, Plan, PrepareList,
    bundle::dealing_params,
    current, layer,
    member::{Done, Findings, Me},
    message::{DealRequest, SignedDealing},
    state::{Attempt, Change, Dealt, SecretKind, VersionState},
};
use quorate_crypto::{SecretScalar, dealing, sharing::Polynomial};
use quorate_types::{CeremonyStep, VerifiedEpoch};
use rand_core::CryptoRng;

pub(crate) fn deal(
    me: &Me<'_>,
    state: &VersionState,
    request: &DealRequest,
    findings: &Findings<'_>,
    rng: &mut impl CryptoRng,
) -> Result<Done, Fault> {
    let subject = &request.subject;
    current::above(state, subject.number)?;
    let prepared = state.attempt.as_ref().map(Attempt::prepared);
    // Look for a forgery first. If the node never prepared, a valid answer in its name proves that
    // its identity was copied.
    current::own_answer(me, subject, &request.answers, prepared)?;
    let Some(attempt) = &state.attempt else {
        return Err(Fault::TooEarly { missing: "prepare" });
    };
    // A node deals only its share of the current epoch, so that must be the parent.
    let plan = current::plan(me, state, subject, state.in_force())?;

    // A dealer only repeats its dealing. Under another list it would have to deal the same
    // polynomial again, to other ceremony keys.
    if let Some(dealt) = attempt.dealt() {
        if dealt.answers != request.answers || dealt.dealers != request.dealers {
            let equivocators = current::equivocators(&plan, &dealt.answers, &request.answers);
            return Err(Fault::NumberUsed { number: subject.number, equivocators });
        }
        let dealing = dealt.dealing.as_ref().ok_or(Fault::NotDealer)?;
        return Ok(Done::new(me, CeremonyStep::Deal, subject, Vec::new(), dealing));
    }
    // Another epoch or a newer order may have arrived since the prepare step.
    let parent = plan.parent().map(VerifiedEpoch::name);
    if !state.standing.descends(subject.number, parent) {
        return Err(Fault::Closed);
    }
    current::newest(me, state, &plan)?;
    // From this mark on, a newer order no longer erases the attempt's secrets.
    let mut history = state.standing.clone();
    if !history.deal(subject.number) {
        return Err(Fault::Closed);
    }
    // Without the members' signatures, a conductor could list ceremony keys of its own and read
    // every dealt value.
    let list = PrepareList::verify(&plan, request.answers.clone(), request.dealers.clone())?;
    if !list.dealers().contains(&me.index) {
        return Err(Fault::NotDealer);
    }

    // All checks have passed. Only now does the step touch a secret.
    // A generator that repeats itself must not give two lists the same polynomial or RSA pieces:
    // the receivers of both would add up. The context binds the list.
    let share = state.share_in_force.as_ref().map(SecretScalar::to_bytes).unwrap_or_default();
    let rng = &mut dealing::hedged(me.identity, &[list.ctx().as_bytes(), &share[..]], rng);
    let polynomial = polynomial(state, &plan, rng)?;
    let identity = me.identity.public();
    let params = dealing_params(&plan, &list, me.index, identity.as_bytes())
        .map_err(|_| Fault::Alarm("a verified list has no dealing"))?;
    let annex = layer::deal(me, &plan, &list, findings, rng)?;
    let dealing = dealing::deal_annexed(&params, &polynomial, annex.as_ref(), rng)
        .map_err(|_| Fault::Alarm("the stored polynomial does not deal"))?;
    let signed =
        SignedDealing::sign(plan.fingerprint(), list.ctx(), me.index, &dealing, me.identity);

    let dealt = Dealt {
        prepared: attempt.prepared().clone(),
        answers: request.answers.clone(),
        dealers: request.dealers.clone(),
        dealing: Some(signed.clone()),
    };
    // After a crash the stored dealing is sent again, so the polynomial can go. The ceremony key is
    // still needed to receive.
    let persist = vec![
        Change::Standing(Box::new(history)),
        Change::Attempt(subject.number, Box::new(Attempt::ExpectBundle(Box::new(dealt)))),
        Change::Drop(subject.number, SecretKind::Polynomial),
    ];
    Ok(Done::new(me, CeremonyStep::Deal, subject, persist, &signed))
}

/// Returns the polynomial to deal: in a genesis the committed one, in a reshare a fresh one whose
/// constant is the node's share. After a crash before the commit a reshare draws another, which is
/// safe because nobody has seen the first.
fn polynomial(
    state: &VersionState,
    plan: &Plan,
    rng: &mut impl CryptoRng,
) -> Result<Polynomial, Fault> {
    // This is the new committee's threshold, which is how a reshare changes it.
    let threshold = plan.committee().threshold();
    if plan.parent().is_some() {
        let share = state.share_in_force.as_ref().ok_or(Fault::SecretMissing("share"))?;
        return Polynomial::random(threshold, share, rng)
            .map_err(|_| Fault::Alarm("a share of zero cannot be dealt"));
    }
    let bytes = state.secrets.polynomial.as_ref().ok_or(Fault::SecretMissing("polynomial"))?;
    Polynomial::from_bytes_in(plan.group(), threshold, bytes)
        .map_err(|_| Fault::Alarm("the stored polynomial does not decode"))
}
