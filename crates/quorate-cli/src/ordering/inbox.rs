//! Sets of orders, which go to the inbox as one proposal.

use super::{Fate, Handed, OrderOut, drafter, hand_on_orders, result, sign, unexpected};
use crate::{
    error::{Failure, code},
    render,
};
use quorate_client::{Operator, PublicKey, ordering::Receipt};
use quorate_types::{Order, PartyName, SignedOrder, ids::parse_public_key};

/// Returns whether a command's orders go to the inbox.
pub(crate) fn is_needed(operator: &Operator, out: &OrderOut) -> bool {
    out.order_out.is_none() && operator.cluster().roster().quorum > 1
}

/// Proposes signed orders as one set.
pub(crate) async fn propose_orders(
    operator: &Operator,
    orders: Vec<SignedOrder>,
    out: &OrderOut,
    instead: &str,
) -> Result<String, Failure> {
    match hand_on_orders(operator, orders, out, instead).await? {
        Handed::Left(next) => Ok(next),
        Handed::Submitted(taken) => Err(taken.failure.unwrap_or_else(unexpected)),
    }
}

/// Gives an order after those that it needs and before one that needs it, and returns its fate. With
/// any of those, `out` names no file.
pub(crate) async fn give_between(
    operator: &Operator,
    earlier: &[Order],
    order: &Order,
    later: Option<&Order>,
    out: &OrderOut,
) -> Result<Fate, Failure> {
    let all = || earlier.iter().chain([order]).chain(later);
    // All are checked before the first takes effect.
    let signed: Vec<_> = all().map(|order| sign(operator, order)).collect::<Result<_, _>>()?;
    let instead = match (earlier, later) {
        ([], None) => "--order-out FILE",
        (_, None) => "`quorate client add` and this command, each with --order-out FILE",
        _ => "`key create --suite` and `key require`, each with --order-out FILE",
    };
    let taken = match hand_on_orders(operator, signed, out, instead).await? {
        Handed::Submitted(taken) => *taken,
        Handed::Left(next) => {
            let cluster = operator.cluster();
            let lines = all().flat_map(|order| render::order_after(order, &cluster, None).0);
            return Ok(Fate::Written(lines.chain([next]).collect::<Vec<_>>().join("\n")));
        }
    };
    let is_ordered = matches!(&taken.receipt, Receipt::Orders(done) if done.len() > earlier.len());
    match taken.whole() {
        Err(failure) if later.is_some() && is_ordered && failure.code != code::WAITING => {
            Err(failure.reworded(|why| {
                format!(
                    "the key is ordered, but its demand is not in effect: {why}; `quorate key \
                     require` orders it again"
                )
            }))
        }
        receipt => result(receipt?, earlier.len()).map(Fate::Done),
    }
}

/// The clients that a command adds before it grants them a key.
pub(crate) struct NewClients {
    pub(crate) clients: Vec<(PartyName, PublicKey)>,
    pub(crate) orders: Vec<Order>,
}

/// Drafts the orders for the values of `--new-client`.
pub(crate) async fn add_clients(
    operator: &Operator,
    values: &[String],
    out: &OrderOut,
) -> Result<NewClients, Failure> {
    let mut new = NewClients { clients: Vec::new(), orders: Vec::new() };
    for value in values {
        let expected = || {
            Failure::usage(
                "--new-client is NAME=KEY, as `client keygen` prints it; `client add` takes a card",
            )
        };
        let (name, key) = value.split_once('=').ok_or_else(expected)?;
        let name = PartyName::new(name).map_err(Failure::usage)?;
        let key = parse_public_key(key).map_err(Failure::usage)?;
        if new.clients.iter().any(|other| other.0 == name || other.1 == key) {
            return Err(Failure::usage(format!(
                "--new-client has the name or key of {name} twice"
            )));
        }
        new.orders.push(drafter(operator, out).add_client(name.clone(), key).await?);
        new.clients.push((name, key));
    }
    Ok(new)
}
