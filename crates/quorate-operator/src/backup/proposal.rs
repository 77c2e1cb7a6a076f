//! A backup order on its way from one signer to the next.

use super::{BackupError, Backups};
use quorate_recovery::{BackupOrder, Decree, DecreeError, Decreed, SignedDecree, identifier};
use quorate_types::{Cluster, Format, Hash, PartyName, armor};

/// A backup order with the signatures that it has so far. They are not verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal {
    signed: SignedDecree,
    decree: Decree,
    order: BackupOrder,
}

impl Proposal {
    /// Decodes a signed order.
    ///
    /// # Errors
    /// [`BackupError::Order`] if it is no backup order.
    pub fn new(signed: SignedDecree) -> Result<Self, BackupError> {
        let decree = Decree::from_bytes(&signed.0.body).map_err(DecreeError::from)?;
        let Decreed::Backup(order) = decree.decreed.clone() else {
            return Err(DecreeError::Rule("it is no backup order".into()).into());
        };
        Ok(Self { signed, decree, order })
    }

    /// Reads an order from its text, which may be a whole mail.
    ///
    /// # Errors
    /// [`BackupError::Order`].
    pub fn from_text(text: &str) -> Result<Self, BackupError> {
        Self::new(armor::read(BackupOrder::TITLE, text).map_err(DecreeError::from)?)
    }

    /// Returns the text that goes to the next signer.
    #[must_use]
    pub fn to_text(&self) -> String {
        armor::write(BackupOrder::TITLE, &self.signed)
    }

    /// Returns the signed bytes.
    #[must_use]
    pub fn signed(&self) -> &SignedDecree {
        &self.signed
    }

    /// Returns the order with its cluster, roster and times.
    #[must_use]
    pub fn decree(&self) -> &Decree {
        &self.decree
    }

    /// Returns what it orders.
    #[must_use]
    pub fn order(&self) -> &BackupOrder {
        &self.order
    }

    /// Returns its hash, which does not cover the signatures.
    #[must_use]
    pub fn hash(&self) -> Hash {
        identifier(&self.decree)
    }

    /// Returns the operators of the newest roster whose signatures are valid.
    #[must_use]
    pub fn signers(&self, cluster: &Cluster) -> Vec<PartyName> {
        signers(&self.signed, cluster)
    }
}

impl Backups<'_> {
    /// Adds this operator's signature. A signer other than the author calls [`Self::review`] first.
    ///
    /// # Errors
    /// Fails if this is no operator of the order's cluster, or the order breaks a rule.
    pub fn sign(&self, proposal: &mut Proposal) -> Result<(), BackupError> {
        let (cluster, identity) = (self.operator.cluster(), self.operator.identity());
        if !cluster.roster().is_operator(&identity.public()) {
            return Err(BackupError::Invalid("this key is no operator's of the cluster".into()));
        }
        if proposal.decree.fingerprint != *cluster.fingerprint() {
            return Err(DecreeError::Cluster(proposal.decree.fingerprint).into());
        }
        proposal.decree.check()?;
        Ok(self.operator.sign(&mut proposal.signed.0, quorate_crypto::hash::Label::SIG_DECREE)?)
    }
}

pub(super) fn signers(signed: &SignedDecree, cluster: &Cluster) -> Vec<PartyName> {
    let valid = signed.signers(cluster.fingerprint(), cluster.roster());
    let operators = cluster.roster().operators.iter();
    operators.filter(|o| valid.contains(&o.key)).map(|o| o.plain_name()).collect()
}
