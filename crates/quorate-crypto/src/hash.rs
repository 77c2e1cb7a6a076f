//! The construction of all hash and signature inputs.
//!
//! `H(label, parts…)` is SHA-512 over the label and the parts, each after its length as a
//! big-endian `u64`. So different lists of parts, and different labels, never have the same input.
//! A hashed scalar is the 64 bytes reduced mod ℓ.

use curve25519_dalek::scalar::Scalar;
use sha2::{Digest, Sha512};
use zeroize::Zeroize;

/// The purpose of a hash or signature. All labels are in the table [`LABELS`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Label(&'static str);

impl Label {
    /// Returns the label as text.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        self.0
    }

    /// Returns the bytes that are hashed.
    #[must_use]
    pub const fn as_bytes(self) -> &'static [u8] {
        self.0.as_bytes()
    }
}

macro_rules! labels {
    ($($(#[$doc:meta])* $name:ident = $text:literal;)*) => {
        impl Label {
            $($(#[$doc])* pub const $name: Label = Label(concat!("quorate/v1/", $text));)*
        }

        /// The table of all labels. No other label exists.
        pub const LABELS: &[Label] = &[$(Label::$name),*];
    };
}

labels! {
    /// The second generator `B2` (hash to ristretto255).
    SECOND_GENERATOR = "group/second-generator.";
    /// Hash that stands for a point of P-256 or secp256k1 in a field of 32 bytes.
    CURVE_POINT = "curve/point.";
    /// TDH2: key that wraps the payload key, and key commitment.
    TDH2_DEM = "tdh2/dem.";
    /// TDH2: challenge of a ciphertext's proof.
    TDH2_PROOF = "tdh2/proof.";
    /// TDH2: weights of the batch check of ciphertexts.
    TDH2_WEIGHTS = "tdh2/weights.";
    /// TDH2: the hedged randomness of an encapsulation.
    TDH2_NONCE = "tdh2/nonce.";
    /// VOPRF: the input of a derivation, with its context. RFC 9497 defines the other labels.
    VOPRF_INPUT = "voprf/input.";
    /// VOPRF: the prover's nonce.
    VOPRF_NONCE = "voprf/nonce.";
    /// FROST: the randomness of a nonce, from fresh bytes and data unique to the nonce.
    FROST_NONCE = "frost/nonce.";
    /// ECDSA: hash of a signer's cluster, key and epoch.
    ECDSA_EPOCH = "ecdsa/epoch.";
    /// ECDSA: hash of an attempt's epoch, request, signers and task.
    ECDSA_ATTEMPT = "ecdsa/attempt.";
    /// ECDSA: key of the letters from one signer to another.
    ECDSA_LETTER = "ecdsa/letter.";
    /// ECDSA: seed of two signers' shares of zero.
    ECDSA_ZERO = "ecdsa/zero.";
    /// ECDSA: session identifier of one direction of a pair's set-up.
    ECDSA_PAIR = "ecdsa/pair.";
    /// ECDSA: hash of one offer, or of the two that set up a pair.
    ECDSA_OFFERS = "ecdsa/offers.";
    /// ECDSA: identifier of the direction from one node to another.
    ECDSA_ROUTE = "ecdsa/route.";
    /// ECDSA: the secrets behind an offer.
    ECDSA_HALF = "ecdsa/half.";
    /// ECDSA: the points that hide the choices of base transfers.
    ECDSA_BASE_MASK = "ecdsa/base-mask.";
    /// ECDSA: the outputs of base transfers.
    ECDSA_BASE_SEED = "ecdsa/base-seed.";
    /// ECDSA: a signer's secrets in one attempt.
    ECDSA_COINS = "ecdsa/coins.";
    /// ECDSA: identifier of two signers' link in an attempt, and of one multiplication on it.
    ECDSA_SESSION = "ecdsa/session.";
    /// ECDSA: challenge of an extension.
    ECDSA_EXTENSION = "ecdsa/extension.";
    /// ECDSA: response to that challenge.
    ECDSA_EXTENSION_CHECK = "ecdsa/extension-check.";
    /// ECDSA: domain of a multiplication's pads.
    ECDSA_PAD = "ecdsa/pad.";
    /// ECDSA: challenge of a multiplication.
    ECDSA_PRODUCT = "ecdsa/product.";
    /// ECDSA: response to that challenge.
    ECDSA_PRODUCT_CHECK = "ecdsa/product-check.";
    /// ECDSA: gadget of a multiplication.
    ECDSA_GADGET = "ecdsa/gadget.";
    /// ECDSA: commitment to a signer's nonce point.
    ECDSA_COMMIT = "ecdsa/commit.";
    /// ECDSA: hash of the joint nonce point.
    ECDSA_NONCE = "ecdsa/nonce.";
    /// RSA: the base of commitments, from the modulus.
    RSA_GENERATOR = "rsa/generator.";
    /// RSA: a dealer's fresh pieces.
    RSA_PIECES = "rsa/pieces.";
    /// RSA: the carrier's secret, from the private exponent.
    RSA_CARRIER = "rsa/carrier.";
    /// RSA: the prover's nonce.
    RSA_NONCE = "rsa/nonce.";
    /// RSA: challenge of a partial's proof.
    RSA_CHALLENGE = "rsa/challenge.";
    /// Wrap: the input of the hash to the group.
    WRAP_INPUT = "wrap/input.";
    /// Wrap: a nonce, from fresh bytes and the wrapped data.
    WRAP_NONCE = "wrap/nonce.";
    /// Wrap: one-time key, and key commitment.
    WRAP_DEM = "wrap/dem.";
    /// Wrap: one-time key and commitment of a hybrid key.
    WRAP_HYBRID = "wrap/hybrid.";
    /// Wrap: the tag of a hybrid key's data without a header.
    WRAP_TAG = "wrap/tag.";
    /// TDH2: wrapping key and commitment of a hybrid key.
    TDH2_HYBRID = "tdh2/hybrid.";
    /// TDH2: hash of the slots of a hybrid ciphertext.
    TDH2_SEATS = "tdh2/seats.";
    /// Subsets: a seat's contribution to a set's secret.
    SUBSET_CONTRIBUTION = "subset/contribution.";
    /// Subsets: commitment to a contribution.
    SUBSET_COMMIT = "subset/commit.";
    /// Subsets: commitment to a set's secret.
    SUBSET_SET = "subset/set.";
    /// Subsets: a set's key.
    SUBSET_KEY = "subset/key.";
    /// Subsets: a set's value for an input.
    SUBSET_VALUE = "subset/value.";
    /// Subsets: seed of a seat's ML-KEM key.
    SUBSET_SEAT = "subset/seat.";
    /// Subsets: the coefficients with which a sender shares its key among the seats.
    SUBSET_COEFFICIENT = "subset/coefficient.";
    /// Subsets: the coins of a sender's capsule.
    SUBSET_COINS = "subset/coins.";
    /// Subsets: the mask of a seat's share.
    SUBSET_MASK = "subset/mask.";
    /// Subsets: the coefficients with which a set's secret is split among custodians.
    SUBSET_DEPOSIT = "subset/deposit.";
    /// ML-KEM: the hedged coins of a box or a session.
    KEM_COINS = "kem/coins.";
    /// ML-KEM: the hedged seed of a one-time key pair.
    KEM_SEED = "kem/seed.";
    /// ML-KEM: key of a box.
    KEM_BOX = "kem/box.";
    /// ML-KEM: key of a session of answers.
    KEM_SESSION = "kem/session.";
    /// DLEQ: challenge of a partial's proof.
    DLEQ_CHALLENGE = "dleq/challenge.";
    /// DLEQ: the prover's nonce.
    DLEQ_NONCE = "dleq/nonce.";
    /// DLEQ: seed of the weights of a batch.
    DLEQ_SEED = "dleq/seed.";
    /// DLEQ: one weight of a batch.
    DLEQ_WEIGHT = "dleq/weight.";
    /// DLEQ: context of a joint proof, with the divisor of its partials.
    DLEQ_JOINT = "dleq/joint.";
    /// Dealing: the statement that all proofs and sealed values of a dealing bind.
    DEALING_STATEMENT = "dealing/statement.";
    /// Dealing: proof of knowledge of the constant term.
    DEALING_POK = "dealing/pok.";
    /// Dealing: proof of knowledge of the ephemeral secret.
    DEALING_EPHEMERAL = "dealing/ephemeral.";
    /// Schnorr: the prover's nonce.
    SCHNORR_NONCE = "schnorr/nonce.";
    /// Possession: hash of the context and the verifying keys.
    POSSESSION_STATEMENT = "possession/statement.";
    /// Possession: the prover's nonce.
    POSSESSION_NONCE = "possession/nonce.";
    /// Possession: challenge of a proof.
    POSSESSION_CHALLENGE = "possession/challenge.";
    /// Dealing: the ephemeral secret.
    DEALING_EPHEMERAL_SECRET = "dealing/ephemeral-secret.";
    /// The hedged randomness of a member's ceremony key and polynomial, and of its ECDSA attempts.
    DEALING_HEDGE = "dealing/hedge.";
    /// Dealing: the randomness in an owner's dealing of an imported key.
    DEALING_OWNER = "dealing/owner.";
    /// Dealing: binding and key of one value sealed to one receiver.
    DEALING_SEAL = "dealing/seal.";
    /// Dealing: the binding of a sealed secret in the annex.
    DEALING_ANNEX = "dealing/annex.";
    /// Dealing: hash that commits a dealer to its commitments.
    DEALING_COMMIT = "dealing/commit.";
    /// Dealing: hash that identifies a dealing.
    DEALING_HASH = "dealing/hash.";
    /// Dealing: context of a complaint's proof.
    DEALING_COMPLAINT = "dealing/complaint.";
    /// Dealing: the coefficients with which a share is dealt in a parcel.
    DEALING_SHARE = "dealing/share.";
    /// Hybrid seal: info string and exporter context of a channel.
    HYBRID_INFO = "hybrid/info.";
    /// Hybrid seal: the hedged randomness of an encapsulation.
    HYBRID_NONCE = "hybrid/nonce.";
    /// Hybrid seal: key of one sealed value.
    HYBRID_VALUE = "hybrid/value.";
    /// Hybrid seal: key of one sealed string of bytes.
    HYBRID_BYTES = "hybrid/bytes.";
    /// Backups: the coefficients with which an RSA key's piece is split among custodians.
    DEALING_INTEGER = "dealing/integer.";
    /// Backups: the hash of a part of an RSA key's piece.
    RECOVERY_NUMBER = "recovery/number.";
    /// A custodian's signing key, from the seed.
    CUSTODIAN_SIGN = "custodian/sign.";
    /// A custodian's opening key, from the seed.
    CUSTODIAN_OPEN = "custodian/open.";
    /// Hash of a format of backups and recoveries, which begins with its kind.
    RECOVERY_HASH = "recovery/hash.";
    /// Nonce of an order in a recovery, from the plan's seed.
    RECOVERY_NONCE = "recovery/nonce.";
    /// Context of a recovered epoch.
    RECOVERY_CONTEXT = "recovery/context.";
    /// Check of a frame in a volume, against accidental damage only.
    VOLUME_FRAME = "volume/frame.";
    /// Hash of a format of the board, which begins with its kind.
    BOARD_HASH = "board/hash.";
    /// Key files and sealed blobs under a passphrase.
    ENVELOPE = "envelope/key.";
    /// Check of a line of a key on paper, against typing errors.
    PAPER_CHECK = "paper/check.";
    /// TLS: P-256 key that signs a coordinator's certificates, from its identity.
    TLS_ROOT = "tls/root.";
    /// TLS: P-256 key that a coordinator proves to clients without Ed25519, from its identity.
    TLS_SERVER = "tls/server.";
    /// HPKE: info string of an answer session.
    ANSWER_INFO = "answer/info.";
    /// HPKE: exporter context of the key that seals answers.
    ANSWER_KEY = "answer/key.";
    /// HPKE: associated data of the answers to a bundle of requests.
    ANSWER_BUNDLE = "answer/bundle.";
    /// Hash of a capsule, which names a session under ML-KEM.
    ANSWER_SESSION = "answer/session.";
    /// HPKE: info string of a share that is sealed to the recipient of an exported key.
    EXPORT_INFO = "export/info.";
    /// Hash of a roster that is not the genesis roster.
    ROSTER_HASH = "roster/hash.";
    /// Seed of a key under which half of an operator's SSH signature travels.
    SSH_SLOT = "roster/ssh-slot.";
    /// Hash of an order.
    ORDER_HASH = "order/hash.";
    /// Hash of the summary or a page of a seal.
    SEAL_PART = "seal/part.";
    /// The entry of a seal for a key version in one committee.
    SEAL_LINEUP = "seal/lineup.";
    /// The nonce under which a dealer states its policy.
    POLICY_NONCE = "policy/nonce.";
    /// The name of a revoked client in a dealer's policy.
    POLICY_CLIENT = "policy/client.";
    /// The digest of the orders in one bucket, by which coordinators compare nodes.
    ORDER_BUCKET = "order/bucket.";
    /// Hash of a canary.
    CANARY_HASH = "canary/hash.";
    /// Hash of the records and orders that a node holds about a key.
    CUSTODY_DIGEST = "custody/digest.";
    /// Challenge that the issuer of a custody statement gives to the nodes.
    CUSTODY_CHALLENGE = "custody/challenge.";
    /// Hash of a request's head.
    REQUEST_HASH = "request/hash.";
    /// Hash of the requests that a joint proof covers.
    REQUEST_LIST = "request/list.";
    /// The hash by which a page refers to a query for uses.
    USE_QUERY = "use/query.";
    /// The identifier of an export among the uses of a key.
    EXPORT_USE = "use/export.";
    /// The checksum of a record in a client's journal.
    JOURNAL_RECORD = "journal/record.";
    /// Identifier of an attempt at a ceremony, which a dealer's commitment hash binds.
    ATTEMPT_HASH = "ceremony/attempt.";
    /// Hash of the bytes that a node signed in a step, for its audit log.
    STATEMENT_HASH = "ceremony/statement.";
    /// Nonce of a log's offer, from witnesses' challenges or from an earlier signature.
    COSIGN_NONCE = "cosign/nonce.";
    /// Tag by which a witness recognises its own challenge.
    COSIGN_CHALLENGE = "cosign/challenge.";
    /// Identifier of the sealed records of an attempt in a node's store.
    STORE_EPOCH = "store/epoch.";
    /// Hash of a ceremony context.
    CONTEXT_HASH = "ceremony/context.";
    /// Hash of the full list of prepare answers.
    PREPARE_LIST_HASH = "ceremony/prepare-list.";
    /// Hash of a bundle of dealings.
    BUNDLE_HASH = "ceremony/bundle.";
    /// Hash of a certificate.
    CERTIFICATE_HASH = "ceremony/certificate.";
    /// Context that a partial's proof binds.
    PARTIAL_CONTEXT = "partial/context.";

    /// Signature: a party's card for a roster, by that party.
    SIG_CARD = "sig/card.";
    /// Store: a physical record, as a leaf of the manifest's tree.
    STORE_LEAF = "store/leaf.";
    /// Store: a physical record's key, which chooses its bucket.
    STORE_PLACE = "store/place.";
    /// Store: a bucket of leaves.
    STORE_BUCKET = "store/bucket.";
    /// Store: an inner node of the manifest's tree.
    STORE_INNER = "store/inner.";
    /// Store: hash of a manifest.
    STORE_MANIFEST = "store/manifest.";
    /// Store: check of a small file or header, against accidental damage only.
    STORE_CHECK = "store/check.";
    /// Store: key that wraps the root key, from the KEK.
    STORE_WRAP = "store/wrap.";
    /// Store: associated data of the wrapped root key.
    STORE_ROOT_KEY = "store/root-key.";
    /// Store: associated data of an epoch's key.
    STORE_EPOCH_KEY = "store/epoch-key.";
    /// Store: associated data of the block of epochs' keys.
    STORE_EPOCHS = "store/epochs.";
    /// Store: associated data of a sealed record.
    STORE_SEALED = "store/sealed.";

    /// Signature: a roster, by operators.
    SIG_ROSTER = "sig/roster.";
    /// Signature: an order, by operators.
    SIG_ORDER = "sig/order.";
    /// Signature: a backup order or a recovery order, by operators.
    SIG_DECREE = "sig/decree.";
    /// Signature: a posting on the board, by operators or by the parties that it names.
    SIG_POSTING = "sig/posting.";
    /// Signature: a parcel, a disk's inventory, a berth, or a custodian's card or note, by its author.
    SIG_RECOVERY = "sig/recovery.";
    /// Signature: a request, by a client.
    SIG_REQUEST = "sig/request.";
    /// Signature: a share sealed to the recipient of an exported key, by its node.
    SIG_EXPORT = "sig/export.";
    /// Signature: a refusal, by a node.
    SIG_REFUSAL = "sig/refusal.";
    /// Signature: the detail of a refusal, by a node.
    SIG_REFUSAL_DETAIL = "sig/refusal-detail.";
    /// Signature: the promise that a log contains a request, by a node.
    SIG_LOG_RECEIPT = "sig/log-receipt.";
    /// Signature: a query for uses of keys, by its reader.
    SIG_USE_QUERY = "sig/use-query.";
    /// Signature: a page of uses, by a node.
    SIG_USE_PAGE = "sig/use-page.";
    /// Signature: the statement that a client is in a group, by an issuer.
    SIG_MEMBERSHIP = "sig/membership.";
    /// Signature: the appointment of a node's administrator, by operators.
    SIG_APPOINTMENT = "sig/appointment.";
    /// Signature: a declaration or its withdrawal, by a node's administrator.
    SIG_CANARY = "sig/canary.";
    /// Signature: an answer about canaries, shares or a key's custody, by a node.
    SIG_ATTESTATION = "sig/attestation.";
    /// Signature: a custody statement, by its issuer.
    SIG_CUSTODY = "sig/custody.";
    /// Signature: a pass for calls to a coordinator, by the client.
    SIG_PASS = "sig/pass.";
    /// Signature: an answer key, by a node.
    SIG_ANSWER_KEY = "sig/answer-key.";
    /// Signature: the first letter of an ECDSA attempt, by a node.
    SIG_ECDSA_HELLO = "sig/ecdsa-hello.";
    /// Signature: a secret that hedges a node's offers. It never leaves the node.
    SIG_ECDSA_HEDGE = "sig/ecdsa-hedge.";
    /// Signature: a prepare answer, by a receiver.
    SIG_PREPARE = "sig/prepare.";
    /// Signature: the ML-KEM key of an attempt, by a receiver.
    SIG_RECEIVING_KEY = "sig/receiving-key.";
    /// Signature: the ML-KEM key of a process, by its client.
    SIG_REPLY_KEY = "sig/reply-key.";
    /// Signature: a dealing, by its dealer.
    SIG_DEALING = "sig/dealing.";
    /// Signature: a complaint, by a receiver.
    SIG_COMPLAINT = "sig/complaint.";
    /// Signature: a receipt, by a receiver.
    SIG_RECEIPT = "sig/receipt.";
    /// Signature: an epoch is active, by a node.
    SIG_ACTIVE = "sig/active.";
    /// Signature: a lower epoch is erased, by a node.
    SIG_ERASED = "sig/erased.";
    /// Signature: all of a key is destroyed, by a node.
    SIG_DESTROYED = "sig/destroyed.";
    /// Signature: a store's manifest, by its node.
    SIG_MANIFEST = "sig/manifest.";
    /// Signature: a statement to a reader of an audit log, by the log's node.
    SIG_LOG_READ = "sig/log-read.";
    /// Signature: a checkpoint of a node's store, by the node.
    SIG_CHECKPOINT = "sig/checkpoint.";
    /// Signature: the checkpoints that a node has of a peer, by the node.
    SIG_WITNESS = "sig/witness.";
    /// Signature: the newest checkpoint of a log with a nonce, by the log's node.
    SIG_LOG_OFFER = "sig/log-offer.";
    /// Signature: what a node has seen of its peers' logs, by the node.
    SIG_TESTIMONY = "sig/testimony.";
    /// Signature: a report to a peer that asked, by the reporting node.
    SIG_REPORT = "sig/report.";
    /// Signature: a node's status, by the node.
    SIG_STATUS = "sig/status.";
}

/// Returns `H(label, parts…)`, 64 bytes.
#[must_use]
pub fn hash(label: Label, parts: &[&[u8]]) -> [u8; 64] {
    let mut h = Sha512::new();
    absorb(&mut h, label.as_bytes());
    for part in parts {
        absorb(&mut h, part);
    }
    h.finalize().into()
}

/// Returns the first 32 bytes of `H(label, parts…)`, the identifier of a public object.
#[must_use]
pub fn hash32(label: Label, parts: &[&[u8]]) -> [u8; 32] {
    let wide = hash(label, parts);
    let mut out = [0; 32];
    out.copy_from_slice(&wide[..32]);
    out
}

/// Returns `H(label, parts…)` reduced mod ℓ.
#[must_use]
pub fn hash_to_scalar(label: Label, parts: &[&[u8]]) -> Scalar {
    let mut wide = hash(label, parts);
    // Reducing 512 bits mod ℓ leaves no measurable bias. Biased nonces would leak the key.
    let scalar = Scalar::from_bytes_mod_order_wide(&wide);
    // The hash may be a secret, for example a nonce.
    wide.zeroize();
    scalar
}

fn absorb(h: &mut Sha512, part: &[u8]) {
    // Without the length, ("ab", "c") and ("a", "bc") would have the same hash.
    h.update((part.len() as u64).to_be_bytes());
    h.update(part);
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    #[test]
    fn labels_are_unique_prefixed_and_prefix_free() {
        let all: HashSet<_> = LABELS.iter().map(|l| l.as_str()).collect();
        assert_eq!(all.len(), LABELS.len());
        for a in LABELS {
            assert!(a.as_str().starts_with("quorate/v1/"));
            for b in LABELS {
                assert!(a == b || !b.as_str().starts_with(a.as_str()), "{a:?} starts {b:?}");
            }
        }
    }

    #[test]
    fn moving_a_byte_between_parts_changes_the_hash() {
        let l = Label::ORDER_HASH;
        assert_ne!(hash(l, &[b"a", b"bc"]), hash(l, &[b"ab", b"c"]));
        assert_ne!(hash(l, &[b"abc"]), hash(l, &[b"abc", b""]));
        assert_ne!(hash(l, &[b"abc"]), hash(Label::REQUEST_HASH, &[b"abc"]));
    }
}
