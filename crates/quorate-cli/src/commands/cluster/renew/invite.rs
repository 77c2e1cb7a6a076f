//! `quorate cluster renew --invite`: the card of a node's next identity comes through a relay.

use crate::{
    commands::relay::{self, Meeting, flush},
    context::{Context, require_operator},
    error::Failure,
};
use quorate_board::sequel::is_code_of;
use quorate_client::Operator;
use quorate_rpc::room::topic;
use quorate_types::{
    Format, NodeCard,
    invitation::{Guest, Occasion, Site},
};

/// Returns the card, and the code with which the operator has confirmed it.
pub(super) async fn card(
    cx: &Context,
    operator: &Operator,
    index: u16,
) -> Result<(NodeCard, String), Failure> {
    require_operator(operator)?;
    let (home, cluster) = (cx.home()?, operator.cluster());
    let node = cluster.roster().nodes.iter().find(|node| node.index.get() == index);
    let guest = Guest::Node(Site::from(
        node.ok_or_else(|| Failure::usage(format!("the roster has no node {index}")))?,
    ));
    let (host, relay) = ((home.dir(), operator.identity()), relay::choose(cx, &home).await?);
    let mut meeting = Meeting::open(host, &relay, Occasion::Renewal, vec![guest.clone()], true)?;
    let (_, bytes) =
        meeting.collect(&meeting.guests(|_| true), topic::CARD, 1).await?.swap_remove(0);
    let card = NodeCard::from_bytes(&bytes).map_err(Failure::verification)?;
    let code = quorate_host::ask::code(&format!("Code of {guest}"), |typed| {
        is_code_of(typed, &card.entry.identity)
    });
    let code = code.map_err(Failure::verification)?;
    meeting.room.send(&topic::received(guest.name()), []);
    flush(&mut meeting.room).await?;
    meeting.end()?;
    Ok((card, code))
}
