//! Warns that a list of versions is incomplete.

use quorate_client::{Client, Key, admin::Notice};

/// Names and returns the versions that a list lacks because nodes are silent.
pub(crate) async fn warn(client: &Client, listed: &[Key]) -> Vec<u32> {
    let versions = Box::pin(client.unreachable_versions(listed)).await;
    for version in &versions {
        eprintln!("warning: {}", Notice::VersionUnreachable(listed[0].name().clone(), *version));
    }
    versions.into_iter().map(|version| version.get()).collect()
}
