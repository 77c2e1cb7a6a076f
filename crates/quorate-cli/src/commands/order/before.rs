//! Looks up the state that an order would change, for the operator who reviews it.

use crate::{
    render::{Before, history::Explanation, past::Past},
    timing::EXPLANATION_TIMEOUT,
};
use quorate_client::{Home, Operator};
use quorate_types::{
    Action, Committee, EpochPublic, Hash, KeyVersion, Layer, Order, Reshare, Terms,
};
use tokio::time::timeout;

/// Returns whether an order says too little alone: a revocation has no name, and a key's state or a
/// group is stated whole.
pub(super) fn needs_past(order: &Order) -> bool {
    match order.action {
        Action::RevokeClient { .. } | Action::SetKeyState(_) | Action::SetGroup(_) => true,
        Action::CreateKey(_)
        | Action::AddClient { .. }
        | Action::Reshare(_)
        | Action::ImportKey(_)
        | Action::ExportKey(_)
        | Action::RotateKey(_)
        | Action::ResolveFork(_)
        | Action::SetAccess(_) => false,
    }
}

/// Finds what such an order changes, or the reason why that is unknown. `None` for other orders.
pub(super) async fn changes(
    operator: Option<&Operator>,
    order: &Order,
) -> Option<Result<Explanation, String>> {
    if !needs_past(order) {
        return None;
    }
    let Some(operator) = operator else {
        let why = "the cluster was not asked; `quorate order sign` asks before it signs";
        return Some(Err(why.into()));
    };
    Some(match timeout(EXPLANATION_TIMEOUT, Past::fetch(operator, &[order])).await {
        Ok(Ok(past)) => Ok(Explanation::new(order, &past, &operator.cluster())),
        Ok(Err(error)) => Err(format!("the earlier orders are unavailable ({error})")),
        Err(_) => Err("the earlier orders did not arrive in time".into()),
    })
}

/// The key's state as nodes prove it, or else as this home last saw it. `None` for other orders
/// than reshares, unless they end a key's being hybrid.
pub(super) async fn read(
    operator: &Operator,
    home: &Home,
    order: &Order,
    hash: &Hash,
) -> Option<Before> {
    let Action::Reshare(to) = &order.action else {
        let terms = Terms::stated(&order.action)?;
        let is_end = matches!(&order.action, Action::RotateKey(rotate) if rotate.times == 0);
        let is_plain = terms.purpose.can_be_hybrid() && !terms.scheme().is_hybrid();
        if is_end || !is_plain || terms.version == KeyVersion::FIRST {
            return None;
        }
        let newest = operator.key_in_force(order.action.key()?).await.ok()?;
        let ends_hybrid = newest.scheme().is_hybrid() && newest.version() < terms.version;
        return ends_hybrid.then(|| Before::new(&newest, hash));
    };
    Some(match operator.version_in_force(&to.name, to.version).await {
        // Comparing committees would mislead if the order is about other key material.
        Ok(key) if is_another_key(key.public(), to) => another_key(key.public()),
        Ok(key) => Before::new(&key, hash),
        Err(error) => seen_last(home, to, hash, &error.to_string()),
    })
}

fn is_another_key(own: &EpochPublic, to: &Reshare) -> bool {
    let rsa = |committee: &Committee| committee.layer().and_then(Layer::rsa_public_key);
    *own.public_key() != to.public_key
        || own.scheme() != to.scheme()
        || rsa(&own.committee) != rsa(&to.committee)
}

fn another_key(own: &EpochPublic) -> Before {
    let own = crate::render::stated_key(&own.committee, own.public_key());
    Before::Unknown(format!("IT NAMES ANOTHER PUBLIC KEY than the key's, {own}"))
}

/// The key's state according to the home's pins. `why` is the reason that no node confirmed it.
pub(super) fn seen_last(home: &Home, to: &Reshare, hash: &Hash, why: &str) -> Before {
    let Ok(Some(pin)) = home.pin(&to.name, to.version) else {
        return Before::Unknown(why.to_owned());
    };
    // A key whose shares never moved has only its first record.
    let newest = pin.newest.as_ref().unwrap_or(&pin.record);
    // The pin is only a file, so it is verified again before an operator relies on it.
    let Ok(epoch) = newest.verify_epoch(home.cluster()) else {
        return Before::Unknown(format!("{why}; what this home has seen last does not verify"));
    };
    if is_another_key(epoch.public(), to) {
        return another_key(epoch.public());
    }
    let number = epoch.public().epoch.number;
    if epoch.order().hash() == *hash {
        return Before::CarriedOut { epoch: number };
    }
    Before::InForce {
        epoch: number,
        committee: epoch.public().committee.clone(),
        repeat: quorate_types::schedule::refresh(epoch.order().order(), to.version),
        seen_last: Some(why.to_owned()),
    }
}
