//! Orders: instructions to the nodes that `m` operators have signed.
//!
//! An operator's command makes an [`Order`], `m` of the `k` operators sign it ([`SignedOrder`]), a
//! coordinator carries it, and each node verifies it ([`VerifiedOrder`]) before acting on it. Nodes
//! accept instructions in no other form.

mod create;

use crate::{
    cluster::roster::{Cluster, Roster},
    committees::coalition::Ownership,
    encoding::codec::{CodecError, Format, Part, Reader, Writer},
    identity::signed::Signed,
    ids::{Fingerprint, Hash, KeyName, KeyVersion, Millis},
    orders::{
        export::ExportKey,
        import::ImportKey,
        mandate::{Mandated, Warrant, is_mandated},
        reshare::Reshare,
        terms::Terms,
    },
};
use quorate_crypto::{
    PublicKey, Verdicts,
    hash::{Label, hash32},
};
use thiserror::Error;

pub use crate::orders::action::Action;
pub use create::{CreateKey, Grant};

/// The first bytes of a nonce that states a lineage. The last one is the version of the layout.
pub(crate) const LINEAGE_MARKER: [u8; 5] = *b"QLIN\x01";

/// The largest number of clients in one order's grants.
pub const MAX_GRANTS: usize = 256;
/// The longest time, in milliseconds, within which nodes may apply an order for the first time.
pub const MAX_ORDER_LIFE: u64 = 30 * Millis::DAY;
/// The longest duration of a grant, in milliseconds.
pub const MAX_GRANT_LIFE: u64 = 3660 * Millis::DAY;
/// The duration of a grant, in milliseconds, unless the operator states another.
pub const DEFAULT_GRANT_LIFE: u64 = 90 * Millis::DAY;
/// The length of the range of epoch numbers that an order reserves.
pub const NUMBERS_PER_ORDER: u64 = 1024;
/// The time, in milliseconds, by which an order's issue time may be ahead of a node's clock.
pub const ORDER_CLOCK_SLACK: u64 = 5 * 60 * 1000;

/// The most versions of one key: a new one every week for almost twenty years.
pub const MAX_VERSIONS: u32 = 1024;

/// The reason in [`OrderError::Expired`] for an order that arrived too late.
pub const LIFE_OVER: &str = "it has expired";

/// The hashes of recently verified orders. Each step of a ceremony verifies up to three again.
static VALID_ORDERS: Verdicts<Hash> = Verdicts::new(2048);

/// The reason for which an order is refused.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum OrderError {
    /// The bytes are not a valid order.
    #[error(transparent)]
    Codec(#[from] CodecError),
    /// The order is for another cluster.
    #[error("the order is for cluster {got}, this is {expected}")]
    Cluster {
        /// The fingerprint of this cluster.
        expected: Fingerprint,
        /// The fingerprint in the order.
        got: Fingerprint,
    },
    /// The order was signed under a roster that is not known here.
    #[error("the order was signed under roster version {0}, which is not known here; fetch it")]
    Roster(u32),
    /// Too few operators signed the order.
    #[error("{got} of the {needed} operators that an order needs have signed it validly")]
    Signatures {
        /// The number `m` of signatures that the roster requires.
        needed: u16,
        /// The number of valid operators' signatures.
        got: usize,
    },
    /// The order has expired, or its issue time lies in the future.
    #[error("the order is not valid now ({0}); make a new one")]
    Expired(&'static str),
    /// The requested action breaks a rule.
    #[error("the order breaks a rule: {0}")]
    Rule(String),
}

/// A chain of orders. Each order names its predecessor in the chain, so all nodes apply them in one
/// sequence.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ChainId {
    /// The chain of cluster policy, which adds clients.
    Policy,
    /// The chain of one key: creation, import and reshares.
    Key(KeyName),
    /// The chain of the schedule that creates new versions of a key. It is separate from the key's
    /// own chain, so that orders in one never block orders in the other.
    Rotation(KeyName),
}

impl ChainId {
    /// Returns the key that the chain belongs to, if it belongs to a key.
    #[must_use]
    pub fn key(&self) -> Option<&KeyName> {
        match self {
            Self::Policy => None,
            Self::Key(name) | Self::Rotation(name) => Some(name),
        }
    }

    /// Returns the second chain of the same key: the schedule's for the key's own, and vice versa.
    #[must_use]
    pub fn beside(&self) -> Option<Self> {
        match self {
            Self::Policy => None,
            Self::Key(name) => Some(Self::Rotation(name.clone())),
            Self::Rotation(name) => Some(Self::Key(name.clone())),
        }
    }
}

impl Part for ChainId {
    fn write(&self, w: &mut Writer) {
        match self {
            // Codes are part of signed bytes: a code never changes its meaning.
            Self::Policy => w.u8(1),
            Self::Key(name) => {
                w.u8(2);
                name.write(w);
            }
            Self::Rotation(name) => {
                w.u8(3);
                name.write(w);
            }
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        match r.u8("order chain")? {
            1 => Ok(Self::Policy),
            2 => Ok(Self::Key(Part::read(r)?)),
            3 => Ok(Self::Rotation(Part::read(r)?)),
            other => Err(CodecError::invalid("order chain", format!("{other} is not known here"))),
        }
    }
}

/// An instruction to the nodes that states every parameter exactly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Order {
    /// The fingerprint of the cluster that the order is for.
    pub fingerprint: Fingerprint,
    /// The version of the roster whose operators sign the order.
    pub roster_version: u32,
    /// The hash of that roster.
    pub roster_hash: Hash,
    /// The issue time, by the operators' clock.
    pub issued_at: Millis,
    /// The time after which no node applies the order for the first time.
    pub expires_at: Millis,
    /// Random bytes that give two orders with the same content different hashes.
    pub nonce: [u8; 32],
    /// The hash of the previous order in the chain, or zeros in the first order of a chain. An
    /// order outside the chains names the newest order that its signers saw.
    pub predecessor: Hash,
    /// The action that the nodes take.
    pub action: Action,
}

impl Order {
    /// Returns the chain that the order belongs to, or `None` for an action outside the chains.
    #[must_use]
    pub fn chain(&self) -> Option<ChainId> {
        match &self.action {
            Action::CreateKey(create) | Action::ImportKey(ImportKey { create, .. }) => {
                Some(ChainId::Key(create.name.clone()))
            }
            Action::Reshare(reshare) => Some(ChainId::Key(reshare.name.clone())),
            Action::RotateKey(rotate) => Some(ChainId::Rotation(rotate.name().clone())),
            // Each client is a subject of its own. Only released commands chain these orders.
            Action::AddClient { .. } => (!self.is_marked()).then_some(ChainId::Policy),
            // A revision, or the newest order that the signers saw, gives these their sequence.
            Action::RevokeClient { .. }
            | Action::SetKeyState(_)
            | Action::SetAccess(_)
            | Action::SetGroup(_)
            | Action::ExportKey(_)
            | Action::ResolveFork(_) => None,
        }
    }

    /// Returns whether the nonce states a lineage.
    pub(crate) fn is_marked(&self) -> bool {
        self.nonce.starts_with(&LINEAGE_MARKER)
    }
}

impl Part for Order {
    fn write(&self, w: &mut Writer) {
        self.fingerprint.write(w);
        w.u32(self.roster_version);
        self.roster_hash.write(w);
        self.issued_at.write(w);
        self.expires_at.write(w);
        w.raw(&self.nonce);
        self.predecessor.write(w);
        self.action.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self {
            fingerprint: Part::read(r)?,
            roster_version: r.u32("roster version")?,
            roster_hash: Part::read(r)?,
            issued_at: Part::read(r)?,
            expires_at: Part::read(r)?,
            nonce: r.array("order nonce")?,
            predecessor: Part::read(r)?,
            action: Part::read(r)?,
        })
    }
}

impl Format for Order {
    const KIND: &'static str = "QORD";

    /// Also parses the body of a holder's order, and drops its warrant. So an order's hash must come
    /// from the signed body, and not from encoding the result again.
    fn from_bytes(bytes: &[u8]) -> Result<Self, CodecError> {
        if is_mandated(bytes) {
            return Mandated::from_bytes(bytes).map(|mandated| mandated.order);
        }
        let mut r = Reader::new(bytes);
        let order = Self::read_from(&mut r)?;
        r.finish()?;
        Ok(order)
    }
}

/// An order's bytes with operators' signatures. Nothing is verified yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedOrder(pub Signed);

impl Part for SignedOrder {
    fn write(&self, w: &mut Writer) {
        self.0.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Signed::read(r).map(Self)
    }
}

impl Format for SignedOrder {
    const KIND: &'static str = "QSOR";
}

/// An order that `m` operators of its roster have signed, or the holder of their mandate, and whose
/// parameters obey the rules.
///
/// The code that applies an order also checks that it is fresh ([`Self::check_fresh`]) and next in
/// its chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedOrder {
    order: Order,
    hash: Hash,
    signed: SignedOrder,
}

impl VerifiedOrder {
    /// Verifies the signatures and the rules, but not the time: an expired order still proves that
    /// operators ordered the key that was made under it.
    ///
    /// # Errors
    /// [`OrderError`].
    pub fn verify(cluster: &Cluster, signed: &SignedOrder) -> Result<Self, OrderError> {
        // The order names the roster of its signers, so it is parsed before it can be verified.
        let order = Order::from_bytes(&signed.0.body)?;
        // The signatures cover the fingerprint too. This check only gives the clearer error.
        if order.fingerprint != *cluster.fingerprint() {
            return Err(OrderError::Cluster {
                expected: *cluster.fingerprint(),
                got: order.fingerprint,
            });
        }
        // Operators of the roster that the order names count, not those of the newest roster.
        let roster = match cluster.roster_at(order.roster_version) {
            // After a fork two rosters have the same version, so the hash must match too.
            Some((roster, hash)) if hash == order.roster_hash => roster,
            _ => return Err(OrderError::Roster(order.roster_version)),
        };
        // The order's bytes name cluster and roster by their hashes, so they decide all the rest.
        let hash = VALID_ORDERS.check(&[&signed.to_bytes()], || {
            match Warrant::from_order(signed) {
                Some(warrant) => warrant.verify(&order, &signed.0, roster)?,
                None => check_quorum(signed, roster, cluster.fingerprint())?,
            }
            // Even a quorum of operators cannot order unsafe parameters, such as too small a `q`.
            check_signed(&order, roster)?;
            // The hash omits the signatures, so an order keeps its name when more operators sign it.
            Ok::<_, OrderError>(order_hash(cluster.fingerprint(), &signed.0.body))
        })?;
        Ok(Self { order, hash, signed: signed.clone() })
    }

    /// Refuses an order that has expired or was issued in the future, by the clock time `now`.
    ///
    /// # Errors
    /// [`OrderError::Expired`].
    pub fn check_fresh(&self, now: Millis) -> Result<(), OrderError> {
        // Without this limit someone could hold an order back and submit it when it no longer fits.
        if now > self.order.expires_at {
            return Err(OrderError::Expired(LIFE_OVER));
        }
        // Postdating would extend an order's life beyond its limit.
        if self.order.issued_at > now.plus(ORDER_CLOCK_SLACK) {
            return Err(OrderError::Expired("it was issued in the future: check the clocks"));
        }
        Ok(())
    }

    /// Returns whether enough operators of `roster` have signed the order, or its mandate. The order
    /// may name another roster.
    #[must_use]
    pub fn is_signed_under(&self, roster: &Roster) -> bool {
        // Callers pass the newest roster to learn whether today's operators support the order.
        match self.warrant() {
            Some(warrant) => warrant.is_given_by(roster, &self.order.fingerprint),
            None => check_quorum(&self.signed, roster, &self.order.fingerprint).is_ok(),
        }
    }

    /// Returns whether the holder of a mandate has signed the order, and no operator. Such an order
    /// counts only once nodes have taken it, since they alone know whether its mandate is in force.
    #[must_use]
    pub fn is_mandated(&self) -> bool {
        is_mandated(&self.signed.0.body)
    }

    /// Returns the mandate and the signer of a holder's order. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn warrant(&self) -> Option<Warrant> {
        Warrant::from_order(&self.signed)
    }

    /// Returns the parsed order.
    #[must_use]
    pub fn order(&self) -> &Order {
        &self.order
    }

    /// Returns the hash that identifies the order in chains and transcripts.
    #[must_use]
    pub fn hash(&self) -> Hash {
        self.hash
    }

    /// Returns the signed bytes as they were received.
    #[must_use]
    pub fn signed(&self) -> &SignedOrder {
        &self.signed
    }

    /// Returns the key that the order creates or imports, if it does either.
    #[must_use]
    pub fn create_key(&self) -> Option<&CreateKey> {
        self.order.action.create_key()
    }

    /// Returns the export that the order opens or closes, if it does either.
    #[must_use]
    pub fn export(&self) -> Option<&ExportKey> {
        match &self.order.action {
            Action::ExportKey(export) => Some(export),
            _ => None,
        }
    }

    /// Returns the import that the order starts, if it starts one.
    #[must_use]
    pub fn import(&self) -> Option<&ImportKey> {
        match &self.order.action {
            Action::ImportKey(import) => Some(import),
            _ => None,
        }
    }

    /// Returns the move of shares that the order asks for, if it asks for one.
    #[must_use]
    pub fn reshare(&self) -> Option<&Reshare> {
        match &self.order.action {
            Action::Reshare(reshare) => Some(reshare),
            _ => None,
        }
    }
}

fn check_quorum(
    signed: &SignedOrder,
    roster: &Roster,
    fingerprint: &Fingerprint,
) -> Result<(), OrderError> {
    // `Signed` has one entry for each key, so this counts distinct operators.
    let valid = roster.operator_signers(&signed.0, Label::SIG_ORDER, fingerprint).len();
    if valid < usize::from(roster.quorum) {
        return Err(OrderError::Signatures { needed: roster.quorum, got: valid });
    }
    Ok(())
}

/// Checks an order against the roster before operators make or sign it.
///
/// For a new key the check compares companies and countries: two spellings of one company count as
/// one holder. Nodes compare the exact names ([`VerifiedOrder::verify`]), so that keys made before
/// the stricter check keep working.
///
/// # Errors
/// [`OrderError::Rule`].
pub fn check_rules(order: &Order, roster: &Roster) -> Result<(), OrderError> {
    check_signed(order, roster)?;
    let (Action::CreateKey(create) | Action::ImportKey(ImportKey { create, .. })) = &order.action
    else {
        return Ok(());
    };
    // Later versions may keep the committee of a key that was made before the stricter check.
    match Terms::stated(&order.action) {
        Some(terms) if create.version == KeyVersion::FIRST => {
            terms.check_owners(&Ownership::from_roster(roster, &create.committee))
        }
        _ => Ok(()),
    }
}

/// Checks the rules for every signed order, new or stored. A stricter rule in this function would
/// invalidate stored orders that prove existing keys.
fn check_signed(order: &Order, roster: &Roster) -> Result<(), OrderError> {
    // An order that was signed and not submitted must not take effect much later.
    if order.expires_at <= order.issued_at
        || order.expires_at > order.issued_at.plus(MAX_ORDER_LIFE)
    {
        return broken_rule("an order expires after it is issued, and at most 30 days later");
    }
    // Creation, import, reshare and rotation share the rules for a committee.
    if let Some(terms) = Terms::stated(&order.action) {
        terms.check(roster)?;
    }
    // No wildcard arm: a new action does not compile until it states its rules.
    match &order.action {
        Action::CreateKey(create) => create.check(order.issued_at),
        Action::Reshare(reshare) => reshare.check(order.issued_at),
        Action::ImportKey(import) => import.check(order.issued_at, roster),
        Action::ExportKey(export) => export.check(&order.predecessor),
        Action::RotateKey(rotate) => rotate.check(order.issued_at),
        // A node, coordinator or operator as a client would give one key two roles.
        Action::AddClient { client, .. } if is_party(roster, client) => {
            broken_rule("this key belongs to a party of the roster")
        }
        Action::SetKeyState(state) => state.check(order.issued_at),
        Action::SetAccess(access) => access.check(),
        Action::SetGroup(group) => group.check(),
        Action::ResolveFork(fork) => fork.check(&order.predecessor),
        Action::AddClient { .. } | Action::RevokeClient { .. } => Ok(()),
    }
}

/// Returns the hash that identifies an order in this cluster. `body` is the order's canonical
/// bytes.
#[must_use]
pub fn order_hash(fingerprint: &Fingerprint, body: &[u8]) -> Hash {
    Hash(hash32(Label::ORDER_HASH, &[fingerprint.as_bytes(), body]))
}

/// Fails with [`OrderError::Rule`].
pub(crate) fn broken_rule<T>(rule: impl Into<String>) -> Result<T, OrderError> {
    Err(OrderError::Rule(rule.into()))
}

/// Returns whether a key belongs to a node, an operator or a coordinator of the roster.
fn is_party(roster: &Roster, key: &PublicKey) -> bool {
    roster.node_by_identity(key).is_some() || roster.is_operator(key) || roster.is_coordinator(key)
}
