//! Holds an order against the nodes' own statements: before it is signed or submitted, and after.

use crate::{
    failure::{Failure, code},
    render,
};
use quorate_client::{Error, Operator};
use quorate_types::{
    Action, Format, Order, VerifiedOrder,
    authority::{lineage::is_marked, meet::effect, proof::stated_effect},
    order::order_hash,
};

const OVERDUE: &str = ". Nodes at which a deletion of this key was due obey a cancellation, but never \
    acknowledge it: `quorate share status KEY --prove` then shows whether the key has survived";

/// Returns why an order no longer fits what it builds on, unless nodes hold it already.
pub(crate) async fn objection(
    operator: &Operator,
    order: &Order,
) -> Result<Option<String>, Failure> {
    if operator.accepts_unproven() || !is_marked(order) {
        return Ok(None);
    }
    let objection = match (&order.action, order.action.revises()) {
        (_, Some((subject, _))) => operator.current(&subject).await?.objection(order),
        // Orders about clients do not collide, so two of them could give one name to two keys.
        (Action::AddClient { name, client }, _) => {
            let known = operator.added_clients().await?;
            let is_taken = known.iter().any(|(other, key)| other == name && key != client);
            is_taken.then(|| format!("another client is called {name} by now"))
        }
        _ => None,
    };
    let Some(objection) = objection else { return Ok(None) };
    let hash = order_hash(&order.fingerprint, &order.to_bytes());
    let holders = operator.acknowledgements(&[hash]).await?;
    Ok(holders.values().all(|nodes| nodes.is_empty()).then_some(objection))
}

/// Refuses to submit an order that is stale, or whose effect nobody could prove afterwards.
pub(crate) async fn admit(operator: &Operator, order: &VerifiedOrder) -> Result<(), Failure> {
    // The record of a ceremony is its proof, also from an earlier release.
    let is_operator = operator.cluster().roster().is_operator(&operator.identity().public());
    if order.terms().is_some() || operator.accepts_unproven() || !is_operator {
        return Ok(());
    }
    if !is_marked(order.order()) {
        return Ok(operator.acknowledgements(&[order.hash()]).await.map(drop)?);
    }
    // Exit code 4 would say that the order acts at some nodes.
    let unasked = |failure: Failure| match failure.code {
        code::NO_QUORUM => Failure::new(format!("nothing is submitted: {}", failure.message)),
        _ => failure,
    };
    match objection(operator, order.order()).await.map_err(unasked)? {
        Some(objection) => Err(Failure::new(format!("nothing is submitted: {objection}"))),
        None => Ok(()),
    }
}

/// Succeeds if enough nodes sign that an order is in effect.
pub(crate) async fn confirm(operator: &Operator, order: &VerifiedOrder) -> Result<(), Failure> {
    // Anybody may submit a signed order, but nodes answer only operators about it.
    let is_operator = operator.cluster().roster().is_operator(&operator.identity().public());
    if operator.accepts_unproven() || !is_operator {
        eprintln!("warning: that the order took effect is the coordinator's word, and not proven");
        return Ok(());
    }
    let hash = order.hash().short();
    let proof = operator.prove(order).await.map_err(|error| {
        let text = format!("order {hash} is submitted, and its effect is not proven: {error}");
        Failure::with_code(code::NO_QUORUM, text)
    })?;
    let Some(shortfall) = proof.shortfall else { return Ok(()) };
    let holders = match render::nodes(operator.cluster().roster(), &proof.acknowledged) {
        nodes if nodes.is_empty() => "no node".to_owned(),
        nodes => nodes,
    };
    // `--node` asks for no more than one node. Only a withdrawal would be a false success there.
    let effect = stated_effect(order.order());
    let takes_away = is_marked(order.order()) || order.order().action.revises().is_none();
    let takes_away = takes_away && (effect.withdraws || effect.cancels);
    if operator.is_single_node() && !takes_away && !proof.acknowledged.is_empty() {
        eprintln!("warning: order {hash} holds at {holders} only; a coordinator spreads it");
        return Ok(());
    }
    let overdue = match effect.cancels && is_marked(order.order()) {
        true => OVERDUE,
        false => "",
    };
    let message = format!(
        "order {hash} is NOT in effect for certain: it holds at {holders}, and {}. Run the same \
         command again when they are back{overdue}",
        acknowledged(&shortfall)
    );
    Err(Failure { message, ..shortfall.into() })
}

/// Fails for an order that nodes hold, if a later one has gone the other way since.
pub(crate) async fn still_stands(
    operator: &Operator,
    order: &VerifiedOrder,
) -> Result<(), Failure> {
    let is_operator = operator.cluster().roster().is_operator(&operator.identity().public());
    let subject = order.order().action.revises().filter(|_| is_operator);
    let Some((subject, revision)) = subject.filter(|_| !operator.accepts_unproven()) else {
        return Ok(());
    };
    let current = operator.current(&subject).await?;
    let is_later =
        |base: &VerifiedOrder| base.order().action.revises().is_some_and(|(_, r)| r > revision);
    let Some(later) = current.base.filter(is_later) else { return Ok(()) };
    let (own, since) =
        (stated_effect(order.order()), effect(&order.order().action, &current.value));
    if own.withdraws && (since.gives || since.cancels)
        || (own.gives || own.cancels) && since.withdraws
    {
        return Err(Failure::new(format!(
            "order {} was carried out before, and order {} has replaced it: nothing is changed now. \
             To have its effect again, make a new order",
            order.hash().short(),
            later.hash().short()
        )));
    }
    Ok(())
}

/// Completes the order that has already taken away what a command names, in case it lacks its proof.
pub(crate) async fn complete_withdrawal(
    operator: &Operator,
    order: Option<&VerifiedOrder>,
) -> Result<(), Failure> {
    let stated = |order: &VerifiedOrder| stated_effect(order.order());
    match order.filter(|order| stated(order).withdraws || stated(order).cancels) {
        Some(order) if !operator.accepts_unproven() => complete(operator, order).await,
        _ => Ok(()),
    }
}

/// Describes too few acknowledgements.
pub(crate) fn acknowledged(shortfall: &Error) -> String {
    let Error::NoQuorum { missing, needed, got } = shortfall else { return shortfall.to_string() };
    let missing: Vec<String> = missing.iter().map(ToString::to_string).collect();
    format!("{got} of the {needed} nodes needed acknowledge it; missing: {}", missing.join(", "))
}

/// Like [`confirm`], and submits the order again if too few nodes hold it.
pub(crate) async fn complete(operator: &Operator, order: &VerifiedOrder) -> Result<(), Failure> {
    if !operator.accepts_unproven() && operator.prove(order).await?.shortfall.is_some() {
        // An order that has expired spreads by itself. The proof decides in either case.
        let _ = operator.submit(order.signed(), |_| {}).await;
    }
    confirm(operator, order).await
}
