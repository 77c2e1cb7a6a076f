//! The combination of partials, which the client does locally.

use super::{
    Binding, Ciphertext, Divisor,
    divisor::{small_integer, vartime_small_sum},
    seal::wrapping_cipher,
};
use crate::{
    SecretBytes, ShareIndex, Threshold,
    group::{PointBytes, decode_point},
    sharing::lagrange_at_zero,
};
use aes_gcm::aead::AeadInOut;
use curve25519_dalek::{ristretto::RistrettoPoint, scalar::Scalar, traits::VartimeMultiscalarMul};
use subtle::ConstantTimeEq;
use zeroize::{Zeroize, Zeroizing};

/// The reason for which a ciphertext does not open.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// A node's answer is not a group element.
    #[error(
        "the partial of node {index} is not a canonical point: leave the node out, ask another"
    )]
    Partial {
        /// The node at fault.
        index: ShareIndex,
    },
    /// A partial is wrong, or the ciphertext is for another key or context.
    #[error(
        "the partials do not open this ciphertext: ask again with proofs, and leave out nodes whose \
         proof fails (if all proofs hold, key, context or ciphertext is not the one sealed)"
    )]
    Commitment,
    /// The commitment is valid, but the payload key does not unwrap. The sender made it so, or the
    /// header was changed.
    #[error("the payload key does not unwrap: the header was changed, or the sender sealed junk")]
    Wrapped,
    /// The caller's fault: not exactly `t` partials, or two of one node.
    #[error("exactly {expected} partials of distinct nodes are combined, got {got} distinct")]
    Count {
        /// The threshold of the key.
        expected: u16,
        /// The number of distinct nodes, or of partials for an item.
        got: usize,
    },
}

/// The Lagrange coefficients for a set of `t` nodes. One combiner serves a whole batch.
#[derive(Clone, Debug)]
pub struct Combiner {
    nodes: Vec<ShareIndex>,
    /// The values `λ_i / 2`. The sum is doubled while it is encoded, so that a batch shares one
    /// inversion.
    half_lambdas: Vec<Scalar>,
    /// The same values as integers, if all are small.
    small: Option<Vec<i128>>,
}

impl Combiner {
    /// Returns a combiner for exactly `threshold` distinct nodes.
    ///
    /// # Errors
    /// [`OpenError::Count`] for another number, and for a repeated node.
    pub fn new(threshold: Threshold, nodes: &[ShareIndex]) -> Result<Self, OpenError> {
        let mut distinct = nodes.to_vec();
        distinct.sort_unstable();
        distinct.dedup();
        let count = OpenError::Count { expected: threshold.get(), got: distinct.len() };
        if distinct.len() != threshold.as_usize() {
            return Err(count);
        }
        // This also refuses a node that occurs twice.
        let lambdas = lagrange_at_zero(nodes).map_err(|_| count)?;
        // The batch encoding doubles each point, so the coefficients are halved in advance.
        let half_lambdas = lambdas.iter().map(Scalar::div_by_2).collect();
        Ok(Self { nodes: nodes.to_vec(), half_lambdas, small: None })
    }

    /// Adapts the combiner to partials that each node has divided by its [`Divisor`].
    #[must_use]
    pub fn divided(mut self, divisor: impl Fn(ShareIndex) -> Divisor) -> Self {
        for (node, weight) in self.nodes.iter().zip(&mut self.half_lambdas) {
            // λ_i·U_i = (Δ_i·λ_i)·V_i, so the nodes need not use the same divisor.
            *weight *= Scalar::from(divisor(*node).get());
        }
        // A single large weight gives `None`, and with it the general multiplication.
        self.small = self.half_lambdas.iter().map(small_integer).collect();
        self
    }

    /// Opens a ciphertext. `partials` are in the sequence of the combiner's nodes.
    ///
    /// # Security
    /// The partials need no verification. A wrong one, or partials of two epochs, give
    /// [`OpenError::Commitment`] and never a wrong payload key.
    ///
    /// # Errors
    /// [`OpenError`]. Each variant is for a different party at fault.
    pub fn open(
        &self,
        binding: &Binding<'_>,
        label: &[u8],
        header: &[u8],
        ciphertext: &Ciphertext,
        partials: &[PointBytes],
    ) -> Result<SecretBytes<32>, OpenError> {
        // r·Y = Σ λ_i·U_i
        let half = self.half_shared(partials)?;
        let mut shared = RistrettoPoint::double_and_compress_batch([&*half]);
        let opened = unwrap(binding, label, header, ciphertext, &shared[0].0);
        // Anyone who has r·Y can open this ciphertext without a quorum.
        shared.zeroize();
        opened
    }

    /// Opens many ciphertexts under one label. Each has its own partials in the sequence of the
    /// combiner's nodes. The results are in the sequence of the items.
    #[must_use]
    pub fn open_batch(
        &self,
        binding: &Binding<'_>,
        label: &[u8],
        items: &[(&[u8], &Ciphertext, &[PointBytes])],
    ) -> Vec<Result<SecretBytes<32>, OpenError>> {
        let partials: Vec<&[PointBytes]> = items.iter().map(|(_, _, partials)| *partials).collect();
        let mut opened = Vec::with_capacity(items.len());
        // Combine the partials of all items at once. A bad item fails only its own result.
        for (shared, (header, ciphertext, _)) in self.shared_batch(&partials).iter().zip(items) {
            let shared = shared.as_ref().map_err(|e| *e);
            opened.push(shared.and_then(|s| unwrap(binding, label, header, ciphertext, s)));
        }
        opened
    }

    /// Returns `Σ λ_i·U_i` for each item, encoded. All share one field inversion.
    pub(crate) fn shared_batch(
        &self,
        items: &[&[PointBytes]],
    ) -> Vec<Result<Zeroizing<PointBytes>, OpenError>> {
        let halves: Vec<_> = items.iter().map(|partials| self.half_shared(partials)).collect();
        // An item with a malformed partial is left out, and does not fail the others.
        let good = halves.iter().filter_map(|half| half.as_deref().ok());
        let shared = Zeroizing::new(RistrettoPoint::double_and_compress_batch(good));
        // Put the encodings back at their items' positions, between the errors.
        let mut shared = shared.iter();
        halves
            .into_iter()
            .map(|half| {
                half?;
                let point = shared.next().expect("one encoding for each good half");
                Ok(Zeroizing::new(point.0))
            })
            .collect()
    }

    /// Returns `½ Σ λ_i·U_i`. The time depends only on `λ` and `i`, which are public. The field
    /// arithmetic on the points takes constant time.
    fn half_shared(&self, partials: &[PointBytes]) -> Result<Zeroizing<RistrettoPoint>, OpenError> {
        // Partials are matched to nodes by position, and `zip` would hide a surplus.
        if partials.len() != self.nodes.len() {
            let expected = u16::try_from(self.nodes.len()).expect("as many as a threshold, a u16");
            return Err(OpenError::Count { expected, got: partials.len() });
        }
        // Together the partials give r·Y, so they are wiped like a key.
        let mut points = Zeroizing::new(Vec::with_capacity(partials.len()));
        for (index, partial) in self.nodes.iter().zip(partials) {
            // Only this fault is visible in a single partial, and names its node.
            let point = decode_point(partial);
            points.push(point.map_err(|_| OpenError::Partial { index: *index })?);
        }
        let half = match &self.small {
            // At most 64 doublings, where full scalars need about 252.
            Some(weights) => vartime_small_sum(weights, &points),
            None => RistrettoPoint::vartime_multiscalar_mul(&self.half_lambdas, points.iter()),
        };
        Ok(Zeroizing::new(half))
    }
}

/// Opens a single ciphertext with exactly `threshold` partials of distinct nodes. For several
/// ciphertexts, a [`Combiner`] is faster.
///
/// # Errors
/// [`OpenError`] as for [`Combiner::new`] and [`Combiner::open`].
pub fn decapsulate(
    binding: &Binding<'_>,
    label: &[u8],
    header: &[u8],
    ciphertext: &Ciphertext,
    threshold: Threshold,
    partials: &[(ShareIndex, PointBytes)],
) -> Result<SecretBytes<32>, OpenError> {
    let (nodes, points): (Vec<_>, Vec<_>) = partials.iter().copied().unzip();
    Combiner::new(threshold, &nodes)?.open(binding, label, header, ciphertext, &points)
}

/// Compares the commitment in constant time, then decrypts the payload key.
fn unwrap(
    binding: &Binding<'_>,
    label: &[u8],
    header: &[u8],
    ciphertext: &Ciphertext,
    shared: &PointBytes,
) -> Result<SecretBytes<32>, OpenError> {
    // wrap ‖ commitment = H(tdh2/dem, …, U, r·Y, label)
    let dem = binding.dem(&ciphertext.u, shared, label);
    // AES-GCM alone could open under two keys, so a lying node could select the plaintext.
    if !bool::from(dem[32..].ct_eq(&ciphertext.commitment)) {
        return Err(OpenError::Commitment);
    }
    let (body, tag) = ciphertext.wrapped.split_at(32);
    let mut key: Zeroizing<[u8; 32]> = Zeroizing::new(std::array::from_fn(|i| body[i]));
    let tag: [u8; 16] = std::array::from_fn(|i| tag[i]);
    // The commitment matched, so a failure from here on is the sender's fault and no node's.
    wrapping_cipher(&dem)
        .decrypt_inout_detached(&[0; 12].into(), header, key.as_mut_slice().into(), &tag.into())
        .map_err(|_| OpenError::Wrapped)?;
    Ok(SecretBytes::new(*key))
}
