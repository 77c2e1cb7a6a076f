//! Homes that are created before their cluster exists. Such a home waits for the cluster's bundle,
//! and lists the founders: the operators who must have signed that bundle.
//!
//! Opening such a home completes it as soon as the bundle is in it.

use crate::disk::{
    file,
    home::{Home, HomeError, Role},
};
use quorate_crypto::PublicKey;
use quorate_types::{Cluster, ClusterBundle, armor, cluster_bundle};
use std::path::Path;

/// The name of the file with an operator's public card.
pub const OPERATOR_CARD: &str = "operator.card";

/// Records the founders in a folder with an identity key, which then waits for their bundle.
///
/// # Errors
/// [`HomeError::File`].
pub fn name_founders(dir: &Path, founders: &[PublicKey]) -> Result<(), HomeError> {
    let text = cluster_bundle::founders_text(founders);
    Ok(file::replace(&dir.join(cluster_bundle::FOUNDERS), text.as_bytes(), 0o644)?)
}

/// Precedes the founders' threshold at the end of a first roster's nonce.
const SETTINGS: [u8; 6] = *b"QHOME1";

/// Makes the nonce of a first roster state the default threshold of all operators' homes, also of
/// later ones. Not a stable interface.
#[doc(hidden)]
#[must_use]
pub fn with_settings(mut nonce: [u8; 32], threshold: u16) -> [u8; 32] {
    nonce[24..30].copy_from_slice(&SETTINGS);
    nonce[30..].copy_from_slice(&threshold.to_be_bytes());
    nonce
}

/// Returns the default threshold that the founders have signed for a new home.
pub(super) fn threshold(role: Role, cluster: &Cluster) -> Option<u16> {
    let (genesis, _) = cluster.roster_at(1)?;
    let [rest @ .., high, low] = genesis.nonce;
    let is_stated = role == Role::Operator && rest.ends_with(&SETTINGS);
    // The threshold was chosen for that many nodes, and may be too low for more.
    let fits = genesis.nodes.len() == cluster.roster().nodes.len();
    (is_stated && fits).then_some(u16::from_be_bytes([high, low]))
}

/// Completes a home from the bundle in it.
pub(crate) fn complete(dir: &Path) -> Result<Home, HomeError> {
    let named = dir.join(cluster_bundle::FOUNDERS);
    let path = dir.join(cluster_bundle::FILE);
    let Some(founders) = file::read(&named, armor::MAX_TEXT as u64)? else {
        return Err(HomeError::Absent(dir.to_owned()));
    };
    let founders = cluster_bundle::parse_founders(&founders)
        .map_err(|error| HomeError::Config { path: named, error: error.to_string() })?;
    let Some(text) = file::read(&path, armor::MAX_TEXT as u64)? else {
        let hint = "this home waits for it: the operators who found the cluster make and sign it";
        return Err(HomeError::Missing { path, hint });
    };
    // No fingerprint is pinned yet, so the founders' signatures are the only source of trust.
    let cluster = match ClusterBundle::from_text(&text) {
        Ok(bundle) => bundle.cluster(&founders),
        Err(error) => return Err(HomeError::Format { path, error }),
    };
    let cluster = cluster.map_err(|error| HomeError::Roster { path, error })?;
    // The role grants nothing. Nodes decide by the roster who is an operator.
    let role = if dir.join(OPERATOR_CARD).exists() { Role::Operator } else { Role::Client };
    Home::complete(dir, role, &cluster, None)
}
