//! Judges keys and orders by the newest seal, of which a client fetches and pins the parts that it needs.

use crate::{client::Inner, error::Error, key::Key, network::transport::Transport};
use quorate_host::sync;
use quorate_rpc::{Deadline, v1::SealRequest};
use quorate_types::{
    Hash, VerifiedOrder,
    authority::{
        Seal,
        belief::{self, Belief},
    },
};
use std::sync::MutexGuard;

/// The most parts of a seal that are fetched ahead of need, so that pins work in an outage: 256 KiB,
/// or about two thousand keys.
const SMALL_SEAL: u32 = 9;

/// A client's judgement of a key or an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Believed,
    /// It rests on former operators or nodes, and the seal does not have it.
    Void,
    /// A part of the seal is missing. A party that withholds it must not make anything look void.
    Unknown,
}

/// Something that a client judges.
#[derive(Clone, Copy)]
pub(crate) enum Judged<'a> {
    Order(&'a VerifiedOrder),
    /// An order from before a recovery, which binds the new nodes only if the seal has it.
    Carried(&'a VerifiedOrder),
    Birth(&'a Key),
    /// The birth and the newest epoch.
    Key(&'a Key),
    /// An entry of the seal itself.
    Entry(Hash),
}

impl Judged<'_> {
    pub(crate) fn birth(key: &Key) -> Judged<'_> {
        Judged::Birth(key)
    }

    pub(crate) fn key(key: &Key) -> Judged<'_> {
        Judged::Key(key)
    }

    fn is_believed(self, belief: Belief<'_>) -> bool {
        match self {
            Self::Order(order) => belief.order(order),
            Self::Carried(order) => belief.is_sealed(&order.hash()),
            Self::Entry(entry) => belief.is_sealed(&entry),
            Self::Birth(key) => belief.birth(key.verified()),
            Self::Key(key) => {
                belief.birth(key.verified()) && belief.epoch(key.verified(), key.epoch())
            }
        }
    }

    fn entries(self) -> Vec<Hash> {
        let (order, mut entries) = match self {
            Self::Entry(entry) => return vec![entry],
            Self::Order(order) | Self::Carried(order) => (order, vec![order.hash()]),
            Self::Birth(key) => {
                (key.verified().order(), belief::entries(key.verified().epoch()).to_vec())
            }
            Self::Key(key) => (
                key.verified().order(),
                [key.verified().epoch(), key.epoch()].map(belief::entries).concat(),
            ),
        };
        entries.extend(order.warrant().map(|warrant| warrant.posting_hash()));
        entries
    }
}

impl Inner {
    /// Judges by the parts of the seal that are in memory or pinned.
    pub(crate) fn judge(&self, judged: Judged<'_>) -> Verdict {
        let cluster = self.cluster();
        if judged.is_believed(Belief::new(&cluster, &self.newest_seal())) {
            return Verdict::Believed;
        }
        let missing = self.missing_part(&judged.entries());
        match (judged.is_believed(Belief::new(&cluster, &self.newest_seal())), missing) {
            (true, _) => Verdict::Believed,
            (false, None) => Verdict::Void,
            (false, Some(_)) => Verdict::Unknown,
        }
    }

    /// Returns whether something is believed, and fetches the parts of the seal that decide it.
    pub(crate) async fn believes(
        &self,
        transport: &dyn Transport,
        judged: Judged<'_>,
    ) -> Result<bool, Error> {
        while self.judge(judged) == Verdict::Unknown
            && let Some(part) = self.missing_part(&judged.entries())
        {
            self.fetch_part(transport, part).await?;
        }
        Ok(self.judge(judged) == Verdict::Believed)
    }

    /// Judges what a party has shown. A newer seal may have adopted what the known one lacks.
    pub(crate) async fn believes_shown(
        &self,
        transport: &dyn Transport,
        judged: Judged<'_>,
    ) -> Result<bool, Error> {
        if self.believes(transport, judged).await? {
            return Ok(true);
        }
        self.refresh_roster_from(transport).await?;
        self.believes(transport, judged).await
    }

    /// Returns whether an order is believed. Any route may supply the seal.
    pub async fn believes_order(&self, order: &VerifiedOrder) -> Result<bool, Error> {
        self.believes_by_any(Judged::Order(order)).await
    }

    pub(super) async fn believes_by_any(&self, judged: Judged<'_>) -> Result<bool, Error> {
        match self.judge(judged) {
            Verdict::Unknown => {
                let ask = |route: crate::network::routes::Route| async move {
                    self.believes(route.transport(), judged).await
                };
                self.ask_routes(ask).await
            }
            verdict => Ok(verdict == Verdict::Believed),
        }
    }

    /// Fetches all of a small seal. A failure is harmless, since each part is fetched when needed.
    pub(crate) async fn prefetch_seal(&self, transport: &dyn Transport) {
        let next = || {
            let seal = self.newest_seal();
            seal.missing().filter(|_| seal.parts() <= SMALL_SEAL)
        };
        while let Some(part) = next() {
            if let Err(error) = self.fetch_part(transport, part).await {
                return tracing::debug!(target: "quorate_client::trust::belief", %error, "the newest seal cannot be fetched");
            }
        }
    }

    async fn fetch_part(&self, transport: &dyn Transport, part: u32) -> Result<(), Error> {
        let party = transport.party();
        let known = self.newest_seal().without_pages();
        let request = SealRequest { nonce: known.nonce().to_vec(), part };
        let read = transport.seal_part(request, known.clone(), Deadline::after(self.timeout)).await;
        let bytes = read.map_err(|fault| Error::party(&party, fault))?;
        let mut seal = self.newest_seal();
        // A newer roster may have come meanwhile, and the caller asks for its seal next.
        if seal.nonce() == known.nonce() {
            let false_part = |error| Error::coordinator(&party, format!("sent {error}"));
            seal.add(part, &bytes).map_err(false_part)?;
            self.pins.put_seal_part(&seal.nonce(), part, bytes)?;
        }
        Ok(())
    }

    /// Loads the pinned parts that decide these entries, and returns the first that has no pin.
    fn missing_part(&self, entries: &[Hash]) -> Option<u32> {
        let mut seal = self.newest_seal();
        while let Some(part) = entries.iter().find_map(|entry| seal.missing_for(entry)) {
            // The roster vouches for a part, so a damaged pin is simply fetched again.
            let pinned = self.pins.seal_part(&seal.nonce(), part).ok().flatten();
            if pinned.is_none_or(|bytes| seal.add(part, &bytes).is_err()) {
                return Some(part);
            }
        }
        None
    }

    fn newest_seal(&self) -> MutexGuard<'_, Seal> {
        let mut seal = sync::lock(&self.trusted.seal);
        let cluster = self.cluster();
        if seal.nonce() != cluster.sealing_roster().nonce {
            *seal = cluster.seal();
        }
        seal
    }
}

/// Blames a party for showing what only former operators or nodes vouch for.
pub(crate) fn void(party: &str, what: impl std::fmt::Display) -> Error {
    let offence = format!(
        "sent {what}, which rests on operators or nodes that have left the roster, and which the \
         roster's seal does not have; if it is genuine, operators adopt it: `quorate cluster seal`"
    );
    Error::coordinator(party, offence)
}
