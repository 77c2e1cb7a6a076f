//! Seals the rosters that change operators or nodes, and compares a seal with what the nodes report.

use super::{NextRoster, RosterChangeError};
use crate::{
    draft::{Notice, SealDraft, sealing::EarlierReleases},
    operator::Operator,
    read::findings::node_names,
};
use quorate_recovery::is_lost_name;
use quorate_sdk::Error;
use quorate_types::{Hash, KeyName, Roster, VerifiedOrder, authority::seal::changes_signers};
use std::collections::BTreeSet;

/// What a roster's seal decides, or why it has none. Without a seal, former operators and nodes can
/// still sign for the past.
#[derive(Debug)]
#[non_exhaustive]
pub enum SealState {
    /// The roster changes no operator and no node.
    NotNeeded,
    /// The roster has this seal, and the nodes have stored it.
    Drafted(SealDraft),
    /// No seal: the operator accepts unproven effects.
    Skipped,
    /// No seal: drafting it failed.
    Failed(RosterChangeError),
    /// No seal: another operator wrote the roster without one.
    Absent,
    /// Another operator's seal, compared with the nodes' reports.
    #[non_exhaustive]
    Compared {
        /// The seal that this operator would draft now, with the other's adoptions.
        own: SealDraft,
        /// The number of entries that the nodes do not report.
        unconfirmed: usize,
        /// The orders given since that the seal would void; at most 32.
        late: Vec<VerifiedOrder>,
    },
    /// Another operator's seal, which could not be compared.
    Unchecked(Error),
}

impl SealState {
    /// Returns the warning that the roster's signer should get.
    pub(crate) fn notice(&self) -> Option<Notice> {
        let unsealed = |reason| Some(Notice::Unsealed { reason });
        match self {
            Self::NotNeeded | Self::Drafted(_) => None,
            Self::Skipped => unsealed("this operator accepts unproven effects".into()),
            Self::Failed(error) => unsealed(error.to_string()),
            Self::Absent => unsealed("it was written without one".into()),
            Self::Compared { unconfirmed, late, .. } => (*unconfirmed > 0 || !late.is_empty())
                .then_some(Notice::SealDiffers { unconfirmed: *unconfirmed, late: late.len() }),
            Self::Unchecked(error) => Some(Notice::SealUnchecked { reason: error.to_string() }),
        }
    }
}

/// What an operator has decided about a seal.
#[derive(Clone, Debug, Default)]
pub(super) struct Exceptions {
    adopted: Vec<String>,
    excepted: Vec<String>,
    freed: BTreeSet<KeyName>,
    earlier: EarlierReleases,
}

impl NextRoster {
    /// Seals the roster whatever it changes. The draft fails if that is not possible.
    pub fn seal(&mut self) {
        self.explicit_seal.get_or_insert_default();
    }

    /// Seals, and keeps an order or an epoch that too few nodes report, or that a seal has put aside.
    ///
    /// # Errors
    /// [`RosterChangeError::Invalid`] unless `hash` has its first 8 to 64 digits.
    pub fn seal_adopting(&mut self, hash: &str) -> Result<(), RosterChangeError> {
        let prefix = hash_prefix(hash).map_err(RosterChangeError::invalid)?;
        self.explicit_seal.get_or_insert_default().adopted.push(prefix);
        Ok(())
    }

    /// Seals although fewer than its threshold of this key's nodes answer.
    pub fn seal_excepting(&mut self, key: &str) {
        self.explicit_seal.get_or_insert_default().excepted.push(key.to_owned());
    }

    /// Seals, and lets any new key take the name of one that a recovery has lost.
    pub fn seal_freeing(&mut self, name: KeyName) {
        self.explicit_seal.get_or_insert_default().freed.insert(name);
    }

    /// Seals although a node or a coordinator states an earlier release. A node that really runs one
    /// ignores the seal, and makes no ECDSA signature with the others any more.
    pub fn seal_despite_earlier(&mut self) {
        self.explicit_seal.get_or_insert_default().earlier = EarlierReleases::Ignored;
    }
}

/// Parses the start of a hash. A shorter one could adopt what its author has never seen.
pub fn hash_prefix(text: &str) -> Result<String, &'static str> {
    let is_hash = (8..=64).contains(&text.len()) && text.bytes().all(|b| b.is_ascii_hexdigit());
    is_hash.then(|| text.to_ascii_lowercase()).ok_or("a hash has 8 to 64 hexadecimal digits")
}

/// Gives a roster its seal if it needs one, and stores that at the nodes.
pub(super) async fn attach(
    operator: &Operator,
    edited: &mut NextRoster,
) -> Result<SealState, RosterChangeError> {
    let cluster = operator.cluster();
    let (before, next) = (cluster.roster(), &mut edited.roster);
    let explicit = edited.explicit_seal.as_ref();
    match (explicit, operator.accepts_unproven()) {
        (Some(_), true) => return Err(RosterChangeError::SealWithoutProof),
        (None, _) if !changes_signers(before, next) => return Ok(SealState::NotNeeded),
        (None, true) => return Ok(SealState::Skipped),
        _ => {}
    }
    let removes_operator = before.operators.iter().any(|o| !next.keeps(o));
    let removes_node = before.nodes.iter().any(|n| next.node_by_identity(&n.identity).is_none());
    let loses_keys = edited.accept_lost_keys && removes_node;
    // Also with an explicit seal: a node that leaves with it could not act on its adoptions.
    if !loses_keys {
        refuse_undecided(operator, next).await?;
    }
    let error = match drafted(operator, next, explicit, loses_keys).await {
        Ok(draft) => {
            operator.store_seal(&draft).await?;
            next.nonce = draft.nonce();
            return Ok(SealState::Drafted(draft));
        }
        Err(error) => error,
    };
    if explicit.is_some() {
        return Err(error);
    }
    // A roster that only adds voids nobody. For others, a coordinator must not be able to prevent the
    // seal by withholding answers.
    let is_needed = removes_operator || removes_node && !loses_keys;
    if is_needed && !edited.accept_unsealed {
        return Err(RosterChangeError::Unsealable(Box::new(error)));
    }
    Ok(SealState::Failed(error))
}

/// Refuses to retire a node while something that was put aside may be genuine. It does not travel with
/// shares, so a key version or a revocation would be lost with its holders.
async fn refuse_undecided(operator: &Operator, next: &Roster) -> Result<(), RosterChangeError> {
    let cluster = operator.cluster();
    let roster = cluster.roster();
    let leaving = roster.nodes.iter().filter(|n| next.node_by_identity(&n.identity).is_none());
    let leaving: Vec<_> = leaving.map(|node| node.index).collect();
    if leaving.is_empty() {
        return Ok(());
    }
    // Without answers the seal cannot be drafted either, and that failure says more.
    let standings = operator.standings().await.unwrap_or_default();
    let holders: Vec<_> = standings.iter().filter(|(_, s)| s.held > 0).map(|(n, _)| *n).collect();
    if 2 * holders.len() <= roster.nodes.len() && !holders.iter().any(|n| leaving.contains(n)) {
        return Ok(());
    }
    Err(RosterChangeError::Undecided(node_names(roster, &holders)))
}

async fn drafted(
    operator: &Operator,
    next: &Roster,
    explicit: Option<&Exceptions>,
    loses_keys: bool,
) -> Result<SealDraft, RosterChangeError> {
    let adopted = explicit.map_or(&[][..], |seal| &seal.adopted);
    let is_named = |hash: &Hash, named: &String| hash.to_string().starts_with(named);
    let adopts = |hash: &Hash| adopted.iter().any(|a| is_named(hash, a));
    let earlier = explicit.map(|seal| seal.earlier).unwrap_or_default();
    let mut draft = operator.draft_seal_with(next, &adopts, earlier).await?;
    for name in explicit.into_iter().flat_map(|seal| &seal.freed) {
        draft.free_name(name).map_err(RosterChangeError::Invalid)?;
    }
    // A mistyped hash must not look like an adoption.
    let is_found = |named: &&String| draft.entries().any(|hash| is_named(hash, named));
    if let Some(named) = adopted.iter().find(|named| !is_found(named)) {
        return Err(RosterChangeError::Invalid(format!(
            "no node reports an order or an epoch {named}"
        )));
    }
    let excepted = explicit.map_or(&[][..], |seal| &seal.excepted);
    let short = draft.short_keys.iter().find(|key| !excepted.contains(&key.to_string())).cloned();
    match short.filter(|_| !loses_keys) {
        Some(key) => Err(RosterChangeError::ShortKey(key)),
        None => Ok(draft),
    }
}

/// Compares the seal of a roster that somebody else has written with what the nodes report now.
pub(crate) async fn review(operator: &Operator, next: &Roster) -> SealState {
    let cluster = operator.cluster();
    if !cluster.seals(next) {
        let is_needed = changes_signers(cluster.roster(), next);
        return if is_needed { SealState::Absent } else { SealState::NotNeeded };
    }
    compare(operator, next).await.unwrap_or_else(SealState::Unchecked)
}

async fn compare(operator: &Operator, next: &Roster) -> Result<SealState, Error> {
    let sealed = operator.sealed_entries(next.nonce).await?;
    let mut own = redraft(operator, next, &sealed).await?;
    own.freed_names = own.entries().filter(|e| is_lost_name(e) && !sealed.contains(e)).count();
    let known: BTreeSet<&Hash> = own.entries().collect();
    let previous = operator.cluster().sealing_roster().nonce;
    let previous = operator.sealed_entries(previous).await.unwrap_or_default();
    // Orders and epochs that newer ones have replaced since are still held by the nodes.
    let extra: Vec<Hash> =
        sealed.iter().filter(|h| !known.contains(h) && !previous.contains(h)).copied().collect();
    let held = operator.acknowledgements(&extra).await?;
    let unconfirmed = held.values().filter(|nodes| nodes.len() < 2).count();
    let late = late_orders(operator, next, &sealed, &own).await?;
    Ok(SealState::Compared { own, unconfirmed, late })
}

/// Drafts a written seal again. A node that states an earlier release must not spoil the comparison.
async fn redraft(
    operator: &Operator,
    next: &Roster,
    sealed: &BTreeSet<Hash>,
) -> Result<SealDraft, Error> {
    operator.draft_seal_with(next, &|hash| sealed.contains(hash), EarlierReleases::Ignored).await
}

/// Refuses to submit a roster that would void orders which have taken effect since it was written.
pub(crate) async fn refuse_outdated(
    operator: &Operator,
    next: &Roster,
) -> Result<(), RosterChangeError> {
    let cluster = operator.cluster();
    if !cluster.seals(next) || next.version <= cluster.roster().version {
        return Ok(());
    }
    let late = async {
        let sealed = operator.sealed_entries(next.nonce).await?;
        let own = redraft(operator, next, &sealed).await?;
        let late = late_orders(operator, next, &sealed, &own).await?;
        Ok::<_, Error>((late, own.short_keys))
    };
    let (late, unseen) = match late.await {
        Ok((late, short)) => {
            (late, short.first().map(|key| format!("too few nodes of key {key} answer")))
        }
        Err(error) => (Vec::new(), Some(error.to_string())),
    };
    let before = cluster.roster();
    let can_void = next.quorum > before.quorum || before.operators.iter().any(|o| !next.keeps(o));
    if let Some(why) = unseen.filter(|_| can_void && late.is_empty()) {
        return Err(RosterChangeError::LateOrdersUnknown(why));
    }
    if late.is_empty() { Ok(()) } else { Err(RosterChangeError::LateOrders(late)) }
}

/// Fetches the orders that a seal drafted now has, and that the roster's own would void.
async fn late_orders(
    operator: &Operator,
    next: &Roster,
    sealed: &BTreeSet<Hash>,
    own: &SealDraft,
) -> Result<Vec<VerifiedOrder>, Error> {
    let previous = operator.cluster().sealing_roster().nonce;
    let previous = operator.sealed_entries(previous).await.unwrap_or_default();
    let new = own.entries().filter(|hash| !sealed.contains(hash) && !previous.contains(hash));
    // Nodes acknowledge orders only, and scheduled refreshes can have added many epochs.
    let held = operator.acknowledgements(&new.copied().collect::<Vec<_>>()).await?;
    let mut late = Vec::new();
    for (hash, _) in held.iter().filter(|(_, nodes)| !nodes.is_empty()) {
        let order = operator.shown_order(hash).await?.filter(|order| !order.is_signed_under(next));
        let is_covered = |order: &VerifiedOrder| {
            order.warrant().is_some_and(|warrant| sealed.contains(&warrant.posting_hash()))
        };
        late.extend(order.filter(|order| !is_covered(order)));
        if late.len() == MAX_LATE {
            break;
        }
    }
    Ok(late)
}

/// Refuses to submit a roster whose seal the nodes have lost: each would refuse all uses.
pub(crate) async fn require_stored(
    operator: &Operator,
    next: &Roster,
) -> Result<(), RosterChangeError> {
    let cluster = operator.cluster();
    if !cluster.seals(next) || next.version <= cluster.roster().version {
        return Ok(());
    }
    operator.sealed_entries(next.nonce).await.map(drop).map_err(RosterChangeError::SealLost)
}

/// The most late orders that are fetched.
const MAX_LATE: usize = 32;
