//! The cards of a founding, which an operator confirms by their codes.

use super::description::Description;
use crate::{
    commands::relay::{self, Awaited, failed},
    error::Failure,
};
use quorate_client::backup::CustodianCard;
use quorate_crypto::PublicKey;
use quorate_rpc::room::{Letters, Room, topic};
use quorate_types::{
    CoordinatorCard, Format, NodeCard, OperatorCard, OperatorEntry,
    invitation::{Guest, Site, code},
};

/// The cards that an operator has confirmed.
#[derive(Default)]
pub(super) struct Cards {
    /// The key of each party of the description.
    pub(super) keys: Vec<PublicKey>,
    pub(super) operators: Vec<OperatorEntry>,
    pub(super) custodians: Vec<CustodianCard>,
}

/// Waits for all cards, and has the operator type the code of each.
pub(super) async fn confirm(
    room: &mut Room,
    description: &Description,
    me: &Guest,
    own: Vec<u8>,
) -> Result<Cards, Failure> {
    let others: Vec<&Guest> = description.parties.iter().filter(|party| *party != me).collect();
    let mut awaited = Awaited::default();
    let all_there = |letters: &Letters| {
        let sent = letters.iter().filter(|((_, own), _)| own == topic::CARD);
        let cards: Vec<(Guest, Vec<u8>)> = sent
            .filter_map(|(_, card)| Some((Cards::default().add(card)?, card.clone())))
            .collect();
        let missing: Vec<_> = others
            .iter()
            .copied()
            .filter(|party| cards.iter().all(|(of, _)| of != *party))
            .collect();
        missing.is_empty().then_some(cards).or_else(|| {
            awaited.show(&missing);
            None
        })
    };
    let arrived = room.wait(&|own| own == topic::CARD, all_there).await.map_err(failed)?;
    eprintln!(
        "All cards are here. Type each code as its owner reads it to you, in person or by phone."
    );
    let mut cards = Cards::default();
    for party in &description.parties {
        let theirs: Vec<&Vec<u8>> =
            arrived.iter().filter(|(of, _)| of == party).map(|(_, card)| card).collect();
        let codes: Vec<String> = theirs.iter().map(|card| code(card)).collect();
        cards.add(if party == me { &own } else { theirs[relay::confirm(party, &codes)?] });
    }
    if !description.parties.contains(me) {
        return Err(Failure::verification(format!("the description lacks {me}")));
    }
    Ok(cards)
}

impl Cards {
    /// Adds a card, and returns the party that it describes.
    fn add(&mut self, bytes: &[u8]) -> Option<Guest> {
        let (party, key) = if let Ok(NodeCard { entry, .. }) = NodeCard::from_bytes(bytes) {
            (Guest::Node(Site::from(&entry)), entry.identity)
        } else if let Ok(CoordinatorCard { entry, .. }) = CoordinatorCard::from_bytes(bytes) {
            (Guest::Coordinator(entry.name, entry.endpoint), entry.tls_key)
        } else if let Ok(OperatorCard { entry, .. }) = OperatorCard::from_bytes(bytes) {
            self.operators.push(entry.clone());
            (Guest::Operator(entry.plain_name()), entry.key)
        } else {
            let card = CustodianCard::from_bytes(bytes).ok()?;
            self.custodians.push(card.clone());
            (
                Guest::Custodian(card.body().name.clone(), card.body().jurisdiction.clone()),
                *card.author(),
            )
        };
        self.keys.push(key);
        Some(party)
    }
}
