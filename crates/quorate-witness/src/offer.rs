//! A node's offer of its newest checkpoint, and its comparison with an earlier checkpoint.

use crate::{
    NodeLog, SignedHead,
    head::{MAX_PROOF, read_tree, write_tree},
};
use quorate_audit::{TreeHash, TreeHead, verify_consistency};
use quorate_crypto::{
    IdentityKey, Signature,
    hash::{Label, hash32},
};
use quorate_types::{CodecError, Format, NodeIndex, Part, Reader, Writer};

/// A value that the signer could not predict, which makes its statement fresh.
pub type Nonce = [u8; 32];

/// The most links of an offer: one for each witness, with room for an auditor's own.
pub const MAX_LINKS: usize = 256;

/// Returns one nonce that is fresh for every witness whose challenge is in the list.
#[must_use]
pub fn joint_nonce(challenges: &[Nonce]) -> Nonce {
    hash32(Label::COSIGN_NONCE, &[b"challenges", challenges.as_flattened()])
}

/// A node's statement that a checkpoint was its newest after it had received a nonce.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Offer {
    /// The node whose log this is.
    pub node: NodeIndex,
    /// The nonce of the request.
    pub nonce: Nonce,
    /// The newest checkpoint.
    pub head: SignedHead,
    signature: Signature,
    /// Earlier states of the tree. They prove themselves, so the signature does not cover them.
    pub links: Vec<Link>,
}

/// An earlier state of an offered tree, with the consistency proof of RFC 6962.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Link {
    /// The earlier size, and the root at that size.
    pub tree: TreeHead,
    /// The proof that the offered tree begins with this one.
    pub proof: Vec<TreeHash>,
}

/// The relation of an offer to a known checkpoint of the same log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The offered log begins with all known entries.
    Extends,
    /// The offered log has other entries in the place of known ones.
    Forked,
    /// The offer was made later, and has fewer entries.
    Rewound,
    /// The offer may be an old one, or lacks a valid link. A carrier can cause both.
    Undecided,
}

impl Offer {
    /// Signs an offer without links. The caller must read `tree` after it has received the nonce.
    #[must_use]
    pub fn sign(log: &NodeLog, tree: TreeHead, nonce: Nonce, identity: &IdentityKey) -> Self {
        let head = SignedHead::sign(log, tree, identity);
        // Anyone can replay a checkpoint. This second signature ties it to the nonce.
        let body = body(log.node, &nonce, &head);
        let signature = identity.sign(Label::SIG_LOG_OFFER, log.cluster.as_bytes(), &body);
        Self { node: log.node, nonce, head, signature, links: Vec::new() }
    }

    /// Returns whether the node of `log` has signed the offer and its checkpoint.
    #[must_use]
    pub fn is_signed(&self, log: &NodeLog) -> bool {
        // The links are not signed: they are proofs, which the receiver checks by hashing.
        let body = body(self.node, &self.nonce, &self.head);
        let cluster = log.cluster.as_bytes();
        self.node == log.node
            && log.identity.verify(Label::SIG_LOG_OFFER, cluster, &body, &self.signature).is_ok()
            && self.head.is_signed(log)
    }

    /// Compares the offer with a known checkpoint. The caller verifies the signatures of both.
    #[must_use]
    pub fn compare(&self, known: &SignedHead) -> Verdict {
        // A shorter log may just be an old offer. Only this nonce proves that it came later.
        if self.head.tree.size < known.tree.size && self.nonce == known.later_nonce() {
            return Verdict::Rewound;
        }
        match self.tree_at(known.tree.size) {
            Some(tree) if tree == known.tree => Verdict::Extends,
            // The node has signed two logs that have different roots at this size.
            Some(_) => Verdict::Forked,
            None => Verdict::Undecided,
        }
    }

    /// Returns the offered tree as it was at `size`, if the offer proves that.
    #[must_use]
    pub fn tree_at(&self, size: u64) -> Option<TreeHead> {
        if size == 0 {
            return Some(TreeHead::empty());
        }
        if size == self.head.tree.size {
            return Some(self.head.tree);
        }
        let link = self.link(size)?;
        // A carrier can forge a link, so one that fails is no evidence against the node.
        verify_consistency(&link.tree, &self.head.tree, &link.proof).is_ok().then_some(link.tree)
    }

    /// Returns the unverified link from `size`.
    #[must_use]
    pub fn link(&self, size: u64) -> Option<&Link> {
        self.links.iter().find(|link| link.tree.size == size)
    }

    /// Returns a copy with only the link that a witness of this size needs.
    #[must_use]
    pub fn for_size(&self, size: u64) -> Self {
        Self { links: self.link(size).into_iter().cloned().collect(), ..*self }
    }
}

fn body(node: NodeIndex, nonce: &Nonce, head: &SignedHead) -> Vec<u8> {
    let mut w = Writer::new();
    node.write(&mut w);
    nonce.write(&mut w);
    head.write(&mut w);
    w.finish()
}

impl Part for Offer {
    fn write(&self, w: &mut Writer) {
        w.raw(&body(self.node, &self.nonce, &self.head));
        self.signature.write(w);
        w.list(&self.links);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            node: Part::read(r)?,
            nonce: Part::read(r)?,
            head: Part::read(r)?,
            signature: Part::read(r)?,
            links: r.list(MAX_LINKS, "links")?,
        })
    }
}

impl Format for Offer {
    const KIND: &'static str = "QWOF";
}

impl Part for Link {
    fn write(&self, w: &mut Writer) {
        write_tree(w, &self.tree);
        w.list(&self.proof);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { tree: read_tree(r)?, proof: r.list(MAX_PROOF, "consistency proof")? })
    }
}
