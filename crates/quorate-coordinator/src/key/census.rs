//! Counts the key versions that too few nodes serve, for the metrics.

use super::{KeyDirectory, list::is_created};
use crate::{metrics::Metrics, nodes::summaries::Summaries, timing};
use quorate_host::rest;
use quorate_quorum::holders::{Holders, Obstacle, Obstacles};
use quorate_rpc::{
    Deadline, Fault,
    v1::{KeySummary, ListKeysRequest},
};
use std::{sync::Arc, time::Duration};
use tokio::time::Instant;

/// The numbers of key versions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Census {
    versions: i64,
    out_of_reach: i64,
    without_spare: i64,
}

/// Repeats the census for as long as the coordinator serves metrics.
pub(crate) async fn run(directory: Arc<KeyDirectory>, metrics: Metrics) {
    let mut last = Census::default();
    loop {
        let begun = Instant::now();
        let mut pause = timing::CENSUS_INTERVAL;
        let obstacles = read_obstacles(&directory).await;
        let summaries = read_summaries(&directory).await;
        let mut counted = None;
        match take(&directory, &obstacles).await {
            Ok(census) => {
                last = census;
                counted = summaries.filter(|_| census.is_calm());
                pause = pause.max(begun.elapsed() * timing::CENSUS_REST_FACTOR);
            }
            // No node answers, so no key is in reach.
            Err(_) => last = Census { out_of_reach: last.versions, without_spare: 0, ..last },
        }
        metrics.census(last.out_of_reach, last.without_spare);
        let due = Instant::now() + last.rest();
        tokio::time::sleep(pause.min(timing::CENSUS_LONGEST_PAUSE)).await;
        while read_obstacles(&directory).await == obstacles
            && (Instant::now() < due || is_unchanged(&directory, counted.as_ref()).await)
        {
            tokio::time::sleep(timing::CENSUS_INTERVAL).await;
        }
    }
}

async fn read_summaries(directory: &KeyDirectory) -> Option<Summaries> {
    directory.nodes.summaries(Deadline::after(timing::LOOKUP_TIMEOUT)).await
}

async fn is_unchanged(directory: &KeyDirectory, counted: Option<&Summaries>) -> bool {
    counted.is_some() && Summaries::are_unchanged(read_summaries(directory).await.as_ref(), counted)
}

async fn read_obstacles(directory: &KeyDirectory) -> Obstacles {
    let nodes = directory.nodes.health(Deadline::after(timing::LOOKUP_TIMEOUT)).await;
    let obstacles = nodes.iter().filter_map(|n| {
        Some((n.node, Obstacle::from_status(n.reachable, &n.state, &n.quarantine, &n.detail)?))
    });
    obstacles.collect()
}

async fn take(directory: &KeyDirectory, obstacles: &Obstacles) -> Result<Census, Fault> {
    let mut census = Census::default();
    let mut after = String::new();
    loop {
        let request = ListKeysRequest { after, page_size: PAGE };
        let page = directory.list_keys(request, Deadline::after(timing::REQUEST_TIMEOUT)).await?;
        page.keys.iter().for_each(|key| census.add(key, obstacles));
        if page.next.is_empty() {
            return Ok(census);
        }
        after = page.next;
    }
}

impl Census {
    /// Returns whether the count raises no alert. Any other is repeated soon, since it may have met
    /// a restart.
    fn is_calm(&self) -> bool {
        self.out_of_reach == 0 && self.without_spare == 0
    }

    /// Returns how long the count stays valid while no node goes or returns.
    fn rest(&self) -> Duration {
        let versions = usize::try_from(self.versions).ok().filter(|_| self.is_calm());
        rest::after(versions.unwrap_or(0), Duration::ZERO)
    }

    fn add(&mut self, key: &KeySummary, obstacles: &Obstacles) {
        let newest = Holders::from_list(key.threshold, &key.committee, &key.serving, obstacles);
        if key.lifecycle == "destroyed" || !(is_created(key) || newest.is_unheard()) {
            return;
        }
        // Nodes of release 0.1.0 report no committee for older versions.
        let older = (key.older.iter().filter(|v| !v.committee.is_empty()))
            .map(|v| Holders::from_list(v.threshold, &v.committee, &v.serving, obstacles));
        for holders in older.chain([newest]) {
            self.versions += 1;
            self.out_of_reach += i64::from(holders.spare() < 0);
            self.without_spare += i64::from(holders.spare() == 0);
        }
    }
}

/// The keys on a page, which is as many as a node sends.
const PAGE: u32 = 1000;
