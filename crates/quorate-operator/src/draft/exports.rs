//! Takes a key out of the cluster in an emergency: the orders, and the recipient's reconstruction.

use super::{Admin, AdminError};
use crate::export::{CombineFailure, Combined, LeftOut, combine_any, liars};
use quorate_crypto::RecipientKey;
use quorate_sdk::{Key, NodeRef, internal::node_index};
use quorate_types::{
    Action, ExportKey, ExportStep, Hash, KeyName, KeyVersion, NodeIndex, Order, VerifiedOrder,
};

/// The options of an export.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct NewExport {
    /// The public half of the [`RecipientKey`] to which nodes seal their shares.
    pub recipient: [u8; 32],
    /// The version; `None` for the newest.
    pub version: Option<KeyVersion>,
    /// Confirms that the export opens at once, with no period for objections. It is required.
    pub danger_no_cooling_off: bool,
}

impl NewExport {
    /// Returns the options that export the newest version to a recipient.
    #[must_use]
    pub fn new(recipient: [u8; 32]) -> Self {
        Self { recipient, version: None, danger_no_cooling_off: false }
    }
}

/// An attempt to reconstruct an exported key. It names bad shares even if enough good ones remain.
#[derive(Debug)]
#[non_exhaustive]
pub struct Reconstruction {
    /// The exported version, against whose commitments each share was checked.
    pub key: Key,
    /// The secret, or the reason why the shares do not give it.
    pub result: Result<Combined, CombineFailure>,
    /// The shares that were not used.
    pub left_out: Vec<LeftOut>,
    /// The nodes that have signed a wrong share.
    pub liars: Vec<NodeRef>,
    /// The nodes that sent no share, according to the coordinator.
    pub silent: Vec<SilentNode>,
}

/// A node that sent no share of an export.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SilentNode {
    /// The index of the node.
    pub node: NodeIndex,
    /// The reported reason.
    pub reason: String,
}

impl Admin<'_> {
    /// Drafts the order that lets a recipient fetch the shares of a key version.
    ///
    /// # Errors
    /// [`AdminError::NotExportable`], [`AdminError::Call`].
    pub async fn export_key(&self, name: &KeyName, new: &NewExport) -> Result<Order, AdminError> {
        let client = self.operator.client();
        let key = match new.version {
            Some(version) => client.version_record(name.as_str(), version).await?,
            None => client.key_record(name.as_str()).await?,
        };
        // Nodes enforce this too. Checking here spares operators signing a useless order.
        if !key.ordered().rights.exportable {
            return Err(AdminError::NotExportable(name.clone()));
        }
        let NewExport { recipient, danger_no_cooling_off, .. } = *new;
        if !danger_no_cooling_off && self.operator.cooling_off().await?.wait(Some(name)).is_zero() {
            return Err(AdminError::invalid(format!(
                "key {name} has no cooling-off time, so the order must set danger_no_cooling_off; \
                 `quorate cooling-off set` gives it one"
            )));
        }
        let step = ExportStep::Open { recipient, danger_no_cooling_off };
        self.export_order(ExportKey { name: name.clone(), version: key.version(), step }).await
    }

    /// Drafts the order that closes the export which `order` opened. Without a version, it finds the
    /// one that this order exports.
    ///
    /// # Errors
    /// [`AdminError::Call`].
    pub async fn close_export(
        &self,
        name: &KeyName,
        order: Hash,
        version: Option<KeyVersion>,
    ) -> Result<Order, AdminError> {
        let version = match version {
            Some(version) => version,
            None => self.exported_version(name, order).await?,
        };
        let step = ExportStep::Close { order };
        self.export_order(ExportKey { name: name.clone(), version, step }).await
    }

    /// Finds the newest order that exports the newest version of a key to this recipient.
    ///
    /// # Errors
    /// [`AdminError::Call`].
    pub async fn find_export(
        &self,
        name: &str,
        recipient: &[u8; 32],
    ) -> Result<Option<VerifiedOrder>, AdminError> {
        let client = self.operator.client();
        let mut orders = client.exports(&client.key_record(name).await?).await?.into_iter();
        Ok(orders.rfind(|order| order.export().and_then(ExportKey::recipient) == Some(recipient)))
    }

    /// Fetches the sealed shares of an open export, and combines them.
    ///
    /// # Errors
    /// [`AdminError::Invalid`] if the order is about no export; [`AdminError::Call`].
    pub async fn reconstruct(
        &self,
        order: &VerifiedOrder,
        recipient: &RecipientKey,
    ) -> Result<Reconstruction, AdminError> {
        let export = order.export().ok_or_else(|| AdminError::invalid(CombineFailure::Action))?;
        let key = self.operator.version_in_force(&export.name, export.version).await?;
        let sealed = self.operator.sealed_shares(order.signed()).await?;
        let result = combine_any(order, key.epoch(), &sealed.shares, recipient);
        let left_out = match &result {
            Ok(Combined { left_out, .. }) | Err(CombineFailure::TooFew { left_out, .. }) => {
                left_out.clone()
            }
            Err(_) => Vec::new(),
        };
        let liars = liars(&self.operator.cluster(), &left_out);
        let silent = (sealed.failures.into_iter())
            .filter_map(|(node, reason)| Some(SilentNode { node: node_index(node)?, reason }))
            .collect();
        Ok(Reconstruction { key, result, left_out, liars, silent })
    }

    /// Both steps of an export are orders in the key's own chain.
    async fn export_order(&self, export: ExportKey) -> Result<Order, AdminError> {
        let heads = self.operator.heads(Some(&export.name)).await?;
        Ok(self.order(Action::ExportKey(export), heads.key))
    }

    /// Finds the version that an order exports, which after a rotation is not the newest.
    async fn exported_version(
        &self,
        name: &KeyName,
        order: Hash,
    ) -> Result<KeyVersion, AdminError> {
        let client = self.operator.client();
        let newest = client.key_record(name.as_str()).await?;
        for key in client.versions(&newest).await? {
            if client.exports(&key).await?.iter().any(|export| export.hash() == order) {
                return Ok(key.version());
            }
        }
        Ok(newest.version())
    }
}
