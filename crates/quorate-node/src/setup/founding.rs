//! Lets a node start before its cluster exists. The node waits for the cluster's bundle, which must
//! be signed by the *founders*: the operators that its administrator named.

mod invited;

#[doc(hidden)]
pub use invited::expect_roster;

use super::{
    config::Config,
    enrol::{self, EnrolError, MAX_ROSTER},
    home::{self, HomeError},
    kek::{self, Membership},
};
use crate::timing::BUNDLE_POLL_INTERVAL;
use quorate_crypto::{IdentityKey, PublicKey};
use quorate_types::{ClusterBundle, cluster_bundle};
use std::path::Path;

/// Lets the node of a new home wait for the bundle that these operators sign.
///
/// # Errors
/// [`HomeError`]; also for a home that names founders already.
pub fn name_founders(home: &Path, founders: &[PublicKey]) -> Result<(), HomeError> {
    let text = cluster_bundle::founders_text(founders);
    home::write_new(&home.join(cluster_bundle::FOUNDERS), text.as_bytes(), 0o644)
}

/// In a new home that names founders, waits for a bundle or a roster file that they have signed. The
/// configuration then names that file as its roster.
///
/// If the file is damaged, lacks a founder's signature or belongs to another cluster, the node logs
/// the reason and keeps waiting for a correct one.
pub(crate) async fn wait_for_cluster(home: &Path, config: &mut Config) -> Result<(), EnrolError> {
    Box::pin(invited::wait_for_roster(home, config)).await?;
    let named = home.join(cluster_bundle::FOUNDERS);
    if !named.exists() {
        return Ok(());
    }
    // A node that joins later gets a roster file, which is newer than the bundle.
    let (roster, bundle) = (config.roster.clone(), home.join(cluster_bundle::FILE));
    let newest = || if roster.exists() { roster.clone() } else { bundle.clone() };
    config.roster = newest();
    // After the first start the pin verifies the roster, and the founders no longer matter.
    if enrol::pin(home)?.is_some() {
        return Ok(());
    }
    let kek = kek::unlock(&config.kek, &config.identity)?;
    let (identity, membership) = kek::open(&config.identity, &kek)?;
    // A read-only home has no pin, and its store binds the cluster instead.
    if membership != Membership::New {
        return Ok(());
    }
    let founders = cluster_bundle::parse_founders(&home::read_text(&named, MAX_ROSTER)?)
        .map_err(|error| EnrolError::Pin { path: named, error })?;

    let mut logged = None;
    while let Err(reason) = check(home, config, &founders, &identity, membership) {
        // The wait can take days, so log only when the reason changes.
        if logged.as_ref() != Some(&reason) {
            tracing::info!("waiting for the cluster's bundle: {reason}");
            logged = Some(reason);
        }
        tokio::time::sleep(BUNDLE_POLL_INTERVAL).await;
        config.roster = newest();
    }
    Ok(())
}

/// Checks that the founders have signed the bundle, and that its roster names this node.
fn check(
    home: &Path,
    config: &Config,
    founders: &[PublicKey],
    identity: &IdentityKey,
    membership: Membership,
) -> Result<(), String> {
    let text = home::read_text(&config.roster, MAX_ROSTER).map_err(|e| e.to_string())?;
    let signed = ClusterBundle::from_text(&text).map_err(|e| e.to_string())?.cluster(founders);
    signed.map_err(|error| format!("{}: {error}", config.roster.display()))?;
    enrol::find_place(config, home, identity, membership).map(drop).map_err(|e| e.to_string())
}
