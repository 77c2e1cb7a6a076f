//! The nodes' signed statements of what orders did, as offers and backups keep them.

use quorate_crypto::IdentityKey;
use quorate_types::{
    Attested, Cluster, CodecError, Format, Hash, NodeEntry, NodeIndex, Part, Reader, Writer,
    authority::{
        About, Acknowledgement, Holds, Query,
        query::{Committees, MAX_ORDERS},
    },
};

/// One node's acknowledgement with the hashes that it answers: those of orders, and of rules that
/// have to pass a cooling-off. It is the answer that a living node demands of its peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acknowledged {
    hashes: Vec<Hash>,
    answer: Attested<Acknowledgement>,
}

impl Acknowledged {
    /// Returns the query about at most [`MAX_ORDERS`] hashes. The answer is kept for years, so a
    /// fresh nonce would prove nothing.
    #[must_use]
    pub fn query(hashes: &[Hash]) -> Vec<u8> {
        Query { nonce: [0; 32], about: About::Orders(hashes.to_vec(), Committees::None) }.to_bytes()
    }

    /// Pairs the hashes of a query with a node's unverified answer; `None` if it does not fit them.
    #[must_use]
    pub fn from_answer(hashes: &[Hash], answer: &[u8]) -> Option<Self> {
        let answer = Attested::<Acknowledgement>::from_bytes(answer).ok()?;
        let fits = answer.body.holds.len() == hashes.len()
            && answer.body.committees.as_ref().is_none_or(Vec::is_empty);
        fits.then(|| Self { hashes: hashes.to_vec(), answer })
    }

    /// Signs what a stopped node holds, in pages.
    #[must_use]
    pub fn sign(
        cluster: &Cluster,
        node: NodeIndex,
        identity: &IdentityKey,
        held: &[(Hash, Holds)],
    ) -> Vec<Self> {
        let sign = |page: &[(Hash, Holds)]| {
            let (hashes, holds): (Vec<_>, Vec<_>) = page.iter().copied().unzip();
            let roster = cluster.roster_hash();
            let body =
                Acknowledgement { roster, has_seal: false, held: 0, holds, committees: None };
            let query = Self::query(&hashes);
            let answer = Attested::sign(node, &query, body, cluster.fingerprint(), identity);
            Self { hashes, answer }
        };
        held.chunks(MAX_ORDERS).map(sign).collect()
    }

    /// Returns the node that has signed, from whichever roster.
    #[must_use]
    pub fn signer<'a>(&self, cluster: &'a Cluster) -> Option<&'a NodeEntry> {
        let (node, query) = (self.answer.node, Self::query(&self.hashes));
        let rosters = (1..=cluster.roster().version).rev().filter_map(|at| cluster.roster_at(at));
        let mut rosters: Vec<_> = rosters.map(|(roster, _)| roster).collect();
        rosters.dedup_by_key(|roster| roster.node(node).map(|entry| entry.identity));
        let mut rosters = rosters.into_iter();
        rosters
            .find(|roster| self.answer.answers(&query, cluster.fingerprint(), roster))?
            .node(node)
    }

    /// Iterates over the hashes, each with how the node holds it.
    pub fn entries(&self) -> impl Iterator<Item = (Hash, Holds)> {
        self.hashes.iter().copied().zip(self.answer.body.holds.iter().copied())
    }
}

impl Part for Acknowledged {
    fn write(&self, w: &mut Writer) {
        w.list(&self.hashes);
        self.answer.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { hashes: r.list(MAX_ORDERS, "hashes")?, answer: Part::read(r)? })
    }
}

impl Format for Acknowledged {
    const KIND: &'static str = "QAKD";
}
