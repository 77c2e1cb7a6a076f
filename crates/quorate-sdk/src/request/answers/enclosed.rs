//! The opening of a node's answers to a bundle, which have one seal.

use super::{AnswerOpener, CLOSED, CROSSED, Discarded, INNER_CLOSED, is_valid};
use quorate_crypto::kem;
use quorate_host::sync;
use quorate_types::{
    Committee, Fingerprint, Format, Hash, Millis, NodeIndex,
    bundle_answer::{BundleAnswer, SealedBundle},
};
use std::{collections::BTreeMap, sync::Arc};
use zeroize::Zeroizing;

/// A session under ML-KEM for each node, with its name. A node omits a capsule that the client names.
pub(crate) type Named = BTreeMap<NodeIndex, ([u8; 32], Arc<kem::OpeningSession>)>;

/// The cluster, committee and time that the answers must match, and the sessions that the bundle named.
pub(crate) struct ExpectedBundle<'a> {
    pub(crate) fingerprint: &'a Fingerprint,
    pub(crate) committee: &'a Committee,
    pub(crate) now: Millis,
    pub(crate) named: &'a Named,
    pub(crate) requests: &'a [Hash],
}

impl AnswerOpener {
    /// Returns the sessions to name in a bundle for this committee.
    pub(crate) fn named_sessions(&self, committee: &Committee) -> Named {
        let named = sync::lock(&self.named_sessions);
        committee.indices().filter_map(|node| Some((node, named.get(&node)?.clone()))).collect()
    }

    /// Verifies and opens the seal that is labelled with `node`. Also returns whether its answer key is
    /// valid by the client's clock. If not, the answer only shows which requests the node has seen.
    pub(crate) fn open_bundle(
        &self,
        node: NodeIndex,
        bytes: &[u8],
        expected: &ExpectedBundle<'_>,
    ) -> Result<(BundleAnswer, bool), Discarded> {
        let SealedBundle { key, encapsulated, counter, capsule, inner_counter, sealed } =
            SealedBundle::from_bytes(bytes).map_err(|_| "is no answer")?;
        if key.node != node {
            return Err(CROSSED.into());
        }
        let named = expected.named.get(&node);
        let name = capsule.as_deref().map(kem::session_name).or(named.map(|(name, _)| *name));
        let name = name.ok_or(INNER_CLOSED)?;
        let session =
            self.session(&key, &encapsulated, expected.fingerprint, expected.committee)?;
        // The outer seal covers the inner session, so a coordinator cannot make the client keep another.
        let aad = SealedBundle::associated_data(node, &name, inner_counter);
        let inner = Zeroizing::new(session.open(counter, &aad, &sealed).map_err(|_| CLOSED)?);
        let session = match &capsule {
            Some(capsule) => self.inner_session(capsule),
            None => named.map(|(_, session)| Arc::clone(session)),
        };
        let session = session.ok_or(INNER_CLOSED)?;
        let plain = session.open(inner_counter, &inner).ok_or(INNER_CLOSED)?;
        let answer = BundleAnswer::from_bytes(&plain).map_err(|_| "holds no partials")?;
        let mut answers = answer.0.iter().flat_map(|group| &group.answers);
        // A replayed seal may be of a session that has ended.
        if capsule.is_some() && answers.any(|answer| expected.requests.contains(&answer.request)) {
            sync::lock(&self.named_sessions).insert(node, (name, session));
        }
        Ok((answer, is_valid(&key, expected.now)))
    }
}
