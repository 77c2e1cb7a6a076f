//! Reads recent requests for the replay of a restriction: the newest first, and within a time limit.

use crate::{operator::Operator, timing::REPLAY_LIMIT};
use futures_util::future::join_all;
use quorate_control::replay::{Replay, Search};
use quorate_host::sync;
use quorate_sdk::audit::{Outcome, UseFilter};
use quorate_types::{Millis, uses::MAX_PAGE};
use std::sync::Mutex;
use tokio::time::timeout;

/// The uses on the first page, which is small so that a busy machine shows some.
const FIRST_PAGE: usize = 100;

impl Operator {
    /// Returns a replay with the requests that this home may see. It cannot fail, but says what it
    /// lacks. Not a stable interface.
    #[doc(hidden)]
    pub async fn replay(&self, replay: Replay) -> Replay {
        let (searches, shared) = (replay.searches(), Mutex::new(replay));
        join_all(searches.iter().map(|search| async {
            let mut reached = None;
            let read = Box::pin(self.replay_search(search, &shared, &mut reached));
            if timeout(REPLAY_LIMIT, read).await.is_err() {
                let mut replay = sync::lock(&shared);
                replay.sampled_since = replay.sampled_since.max(reached);
                replay
                    .gaps
                    .extend(reached.is_none().then(|| "the logs did not answer in time".into()));
            }
        }))
        .await;
        shared.into_inner().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    /// Pages backwards. All requests from `reached` on are in the replay.
    async fn replay_search(
        &self,
        search: &Search,
        replay: &Mutex<Replay>,
        reached: &mut Option<Millis>,
    ) {
        let since = Some(sync::lock(replay).since());
        let mut filter = UseFilter::default();
        (filter.since, filter.outcome) = (since, Some(Outcome::Granted));
        match search {
            Search::All => {}
            Search::Key(key) => filter.key = Some(key.clone()),
            Search::Client(client) => filter.client = Some(*client),
        }
        let mut size = FIRST_PAGE;
        loop {
            let page = self.client().last_uses(&filter, size).await;
            let mut replay = sync::lock(replay);
            let mut page = match page {
                Ok(page) => page,
                Err(error) => {
                    replay.gaps.insert(format!("the logs cannot be read: {error}"));
                    return;
                }
            };
            replay.gaps.extend(
                page.unread.iter().map(|log| format!("the log of {} was not read", log.node)),
            );
            replay.gaps.extend(page.departed.map(|logs| logs.to_string()));
            let oldest = page.uses.last().filter(|_| page.uses.len() == size).map(|used| used.at);
            // A page can end within a millisecond, which the next one then has whole.
            let next = oldest.map(|at| if page.uses[0].at > at { at.plus(1) } else { at });
            page.uses.retain(|used| next.is_none_or(|next| used.at >= next));
            for request in page.uses.iter().filter_map(|used| used.request.as_ref()) {
                replay.add(search, request);
            }
            if next.is_none() {
                return;
            }
            (*reached, filter.until, size) = (next, next, MAX_PAGE);
        }
    }
}
