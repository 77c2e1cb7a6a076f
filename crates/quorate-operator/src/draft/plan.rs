//! The key versions whose committees the newest roster touches.

use super::{Admin, AdminError, committee::committee, hybrid::continued, shares::follow};
use quorate_sdk::{Client, Error};
use quorate_types::{Committee, KeyName, KeyVersion};
use tokio::task::JoinSet;

/// The moves that the newest roster makes necessary.
#[derive(Debug)]
#[non_exhaustive]
pub struct Plan {
    /// The number of keys that were examined.
    pub keys: usize,
    /// The versions that must move, sorted by key and version.
    pub moves: Vec<PlannedMove>,
}

/// A key version with a member that the roster has replaced or removed.
#[derive(Debug)]
#[non_exhaustive]
pub struct PlannedMove {
    /// The name of the key.
    pub key: KeyName,
    /// The version that must move.
    pub version: KeyVersion,
    /// The verified committee of the current epoch.
    pub before: Committee,
    /// The indices of the members after the move, [`AdminError::KeyLost`], or
    /// [`AdminError::CannotMove`].
    pub after: Result<Vec<u16>, AdminError>,
}

impl Admin<'_> {
    /// Finds the versions that [`Change::Follow`](super::Change::Follow) would move. `progress` gets
    /// the number of keys that have been read, and of all.
    ///
    /// # Errors
    /// [`AdminError::Call`] if the roster or a key cannot be read.
    pub async fn plan(
        &self,
        mut progress: impl FnMut(usize, usize) + Send,
    ) -> Result<Plan, AdminError> {
        // A stale roster would hide the very change to plan for, so a failure here is fatal.
        self.operator.client().refresh_roster().await?;
        let mut names = self.existing_keys().await?.into_iter();
        let mut plan = Plan { keys: names.len(), moves: Vec::new() };
        let mut under_way = JoinSet::new();
        for read in 1..=plan.keys {
            for name in names.by_ref().take(AT_ONCE - under_way.len()) {
                under_way.spawn(moves_of(self.operator.client().clone(), name));
            }
            let Some(joined) = under_way.join_next().await else { break };
            plan.moves.extend(joined.map_err(Error::internal)??);
            progress(read, plan.keys);
        }
        // The look-ups finish in any order.
        plan.moves.sort_by(|a, b| (a.key.as_str(), a.version).cmp(&(b.key.as_str(), b.version)));
        Ok(plan)
    }
}

async fn moves_of(client: Client, name: String) -> Result<Vec<PlannedMove>, AdminError> {
    let name = KeyName::new(name).map_err(AdminError::invalid)?;
    let versions = client.inner().versions_in_force(&name).await?;
    let cluster = client.cluster();
    let moves = versions.iter().filter_map(|key| {
        let before = &key.public().committee;
        let after = follow(cluster.roster(), before).transpose()?.and_then(|nodes| {
            if before.seating().is_some() {
                continued(
                    key,
                    committee(cluster.roster(), &nodes, before.threshold().get())?,
                    before,
                )?;
            }
            Ok(nodes)
        });
        Some(PlannedMove {
            key: name.clone(),
            version: key.version(),
            before: before.clone(),
            after,
        })
    });
    Ok(moves.collect())
}

/// The number of keys that are read concurrently.
const AT_ONCE: usize = 16;
