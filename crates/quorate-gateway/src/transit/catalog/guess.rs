//! Asks all questions about a name at once, for the usual case that it was created only once.
//!
//! Each name depends on the answer before it: mount, generation, key. A guess only decides what is
//! asked early. The search reads the same answers as without it, and asks for what was not guessed.

use super::{Catalog, Known, Mount, Source};
use crate::base::Failure;
use futures_util::future::{join, join_all, maybe_done, try_join};
use quorate_host::sync;
use quorate_sdk::{Key, types::SetKeyState};
use std::future::pending;

/// States that a look-up has already fetched, by the keys' own names.
pub(super) type Fetched = Vec<(String, Result<SetKeyState, Failure>)>;

/// What a search for a name, or its creation, begins with.
pub(in crate::transit) struct Site {
    pub(in crate::transit) mount: Mount,
    pub(super) fetched: Fetched,
}

/// A mount, and the caller's key of a name in it, unless that is absent or deleted.
pub(super) enum Found {
    Mount(Mount, Option<Box<(Key, SetKeyState)>>),
    /// The mount cannot be read.
    Nothing(Failure),
}

impl Catalog {
    /// Looks up a caller's key at the cluster, and has the backend keep it with its state.
    pub(super) async fn callers_key(&self, path: &str, name: &str) -> Result<Found, Failure> {
        let names = self.likely_names(path, name);
        let client = self.backend.client();
        let mut early_key =
            Box::pin(maybe_done(async { client.key_record(names.first()?).await.ok() }));
        let search = async {
            let Site { mount, fetched } = self.site(path, name).await?;
            Ok((self.newest_generation(&mount, name, &fetched).await, mount))
        };
        // Only a right guess is awaited, since the look-up of a missing key takes several rounds.
        let searched = tokio::select! {
            searched = search => searched,
            never = async { early_key.as_mut().await; pending().await } => never,
        };
        let (newest, mount) = match searched {
            Ok(searched) => searched,
            Err(failure) => return Ok(Found::Nothing(failure)),
        };
        let Some((_, state)) = newest?.filter(|(_, state)| state.deletion.is_none()) else {
            return Ok(Found::Mount(mount, None));
        };
        let own_name = state.name.to_string();
        if names.first() == Some(&own_name) {
            early_key.as_mut().await;
        }
        let early = early_key.as_mut().take_output().flatten();
        // A look-up that nobody polls could keep a lock of the client from the next one.
        drop(early_key);
        let key = match early.filter(|key| *key.name() == state.name) {
            Some(key) => key,
            None => self.backend.fresh_key(&own_name).await?,
        };
        let key = self.backend.keep(key, state.clone());
        Ok(Found::Mount(mount, Some(Box::new((key, state)))))
    }

    /// Reads a mount at the cluster, and the states that a name in it probably has.
    pub(in crate::transit) async fn site(&self, path: &str, name: &str) -> Result<Site, Failure> {
        let names = self.likely_names(path, name);
        let states = join_all(names.iter().map(|name| self.backend.fresh_state(name)));
        let (mount, states) = join(self.mount(path, Source::Cluster), states).await;
        Ok(Site { mount: mount?, fetched: names.into_iter().zip(states).collect() })
    }

    /// Returns the site of a name that no key has ever had. Only all nodes can deny an operators' key, so
    /// that question goes out at once, and is dropped if a caller's key turns up.
    pub(in crate::transit) async fn vacancy(&self, path: &str, name: &str) -> Option<Site> {
        let callers = async {
            let site = self.site(path, name).await.map_err(drop)?;
            let newest = self.newest_generation(&site.mount, name, &site.fetched).await;
            matches!(newest, Ok(None)).then_some(site).ok_or(())
        };
        let operators = async {
            let is_free = path != self.home
                || matches!(self.operators_key(name, Source::Cluster).await, Ok(None));
            is_free.then_some(()).ok_or(())
        };
        try_join(callers, operators).await.ok().map(|(site, ())| site)
    }

    fn likely_names(&self, path: &str, name: &str) -> Vec<String> {
        let likely = Mount::new(path, true, self.likely_generation(path));
        // The first generation is the newest if the second has no state.
        [1, 2].into_iter().filter_map(|at| self.key_name(&likely, name, at).ok()).collect()
    }

    /// Returns the generation that a mount had when one of its keys was last found.
    fn likely_generation(&self, path: &str) -> u32 {
        let known = sync::lock(&self.known);
        let generations = known.get(path).into_iter().flatten().map(|(_, known)| match known {
            Known::Managed { mount_generation, .. } => *mount_generation,
            Known::Operators => 1,
        });
        generations.max().unwrap_or(1)
    }
}
