//! The table of objects, and searches in it. Only a search refreshes the table.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Instant, SystemTime},
};

use cryptoki_sys::*;

use crate::{
    certificate::{self, Certificate},
    failure::{Failure, Result},
    gateway::{self, Key},
    object::Object,
    settings::Settings,
    timing, token,
};

type Entry = (CK_OBJECT_HANDLE, Arc<Object>);

#[derive(Clone, Default)]
pub(crate) struct Objects {
    /// All objects whose handles an application may hold, including those of rotated keys.
    known: BTreeMap<CK_OBJECT_HANDLE, Arc<Object>>,
    /// The objects that a search finds.
    listed: Arc<[Entry]>,
    refreshed: Option<Instant>,
}

impl Objects {
    pub(crate) fn get(&self, handle: CK_OBJECT_HANDLE) -> Option<Arc<Object>> {
        self.known.get(&handle).cloned()
    }

    fn replace(&mut self, mut entries: Vec<Entry>) {
        if self.known.len().saturating_add(entries.len()) > MAX_KNOWN {
            self.known.clear();
        }
        let mut seen = BTreeSet::new();
        entries.retain(|(handle, object)| {
            // Even if two hashes collide, a handle keeps its first object.
            let first = self.known.entry(*handle).or_insert_with(|| Arc::clone(object));
            first == object && seen.insert(*handle)
        });
        self.listed = entries.into();
    }
}

/// Returns the object behind a handle.
pub(crate) fn object(session: CK_SESSION_HANDLE, handle: CK_OBJECT_HANDLE) -> Result<Arc<Object>> {
    token::with(|token| {
        // Objects belong to the token, but the session must be valid all the same.
        token.session(session)?;
        token.objects.get(handle).ok_or(CKR_OBJECT_HANDLE_INVALID.into())
    })
}

/// Begins a search for the objects that have all attributes of the template.
pub(crate) fn begin(
    session: CK_SESSION_HANDLE,
    template: &[(CK_ATTRIBUTE_TYPE, &[u8])],
) -> Result<()> {
    // A session has at most one search at a time.
    if token::with(|token| Ok(token.session(session)?.search.is_some()))? {
        return Err(CKR_OPERATION_ACTIVE.into());
    }
    refresh()?;
    let listed = token::with(|token| Ok(Arc::clone(&token.objects.listed)))?;
    // An empty template matches every object.
    let matching = listed.iter().filter(|(_, object)| {
        template.iter().all(|(kind, value)| object.attribute(*kind).as_deref() == Ok(value))
    });
    let handles: Vec<_> = matching.map(|(handle, _)| *handle).collect();
    // The result is fixed now, and `C_FindObjects` hands it out in portions.
    token::with(|token| {
        token.session(session)?.search = Some(handles.into_iter());
        Ok(())
    })
}

/// Returns at most `limit` further results.
pub(crate) fn next(session: CK_SESSION_HANDLE, limit: usize) -> Result<Vec<CK_OBJECT_HANDLE>> {
    token::with(|token| {
        let results = token.session(session)?.search.as_mut();
        Ok(results.ok_or(CKR_OPERATION_NOT_INITIALIZED)?.take(limit).collect())
    })
}

pub(crate) fn end(session: CK_SESSION_HANDLE) -> Result<()> {
    let search = token::with(|token| Ok(token.session(session)?.search.take()))?;
    search.map(drop).ok_or(CKR_OPERATION_NOT_INITIALIZED.into())
}

fn refresh() -> Result<()> {
    let refreshed = token::with(|token| Ok(token.objects.refreshed))?;
    if refreshed.is_some_and(|time| time.elapsed() < timing::LISTING) {
        return Ok(());
    }
    let settings = token::settings().ok_or(CKR_CRYPTOKI_NOT_INITIALIZED)?;
    // Ask the gateway outside `token::with`, so that other threads are not held up.
    let entries = match load(&settings) {
        Ok(entries) => Some(entries),
        Err(failure) if refreshed.is_none() => return Err(failure),
        // A server's worker that misses its key during an outage may never search again.
        Err(failure) => {
            failure.log("the earlier list of keys stays in use");
            None
        }
    };
    token::with(|token| {
        if let Some(entries) = entries {
            token.objects.replace(entries);
        }
        // Also after a failure, so that not every search waits for an absent gateway.
        token.objects.refreshed = Some(Instant::now());
        Ok(())
    })
}

fn load(settings: &Settings) -> Result<Vec<Entry>> {
    let keys = gateway::keys(settings)?;
    let chains = settings.certificates.as_deref().map(certificate::read_folder).unwrap_or_default();
    let objects = assemble(&keys, &chains, &certificate::time_text(SystemTime::now()));
    if objects.len() > MAX_LISTED {
        let reason = format!("a token has at most {MAX_LISTED} objects; use the setting `keys`");
        return Err(Failure::new(CKR_DEVICE_MEMORY, reason));
    }
    Ok(objects.into_iter().map(|object| (object.handle(), Arc::new(object))).collect())
}

/// Makes the objects of the keys, and of the chains that begin with one of them.
fn assemble(keys: &[Key], chains: &[Vec<Certificate>], now: &str) -> Vec<Object> {
    let mut objects = Vec::new();
    let mut leaves = Vec::new();
    let mut issuers = Vec::new();
    for key in keys {
        objects.extend([Object::PrivateKey(key.clone()), Object::PublicKey(key.clone())]);
        // Java refuses a key with two certificates, so a renewed one hides its predecessor,
        // but only once it is valid.
        let chains = chains.iter().filter_map(|chain| chain.split_first());
        let own = chains.filter(|(leaf, _)| leaf.spki == key.spki);
        if let Some((leaf, rest)) =
            own.max_by_key(|(leaf, _)| (leaf.is_valid_at(now), &leaf.not_after))
        {
            objects.push(Object::Certificate(key.clone(), leaf.clone()));
            leaves.push(leaf);
            issuers.extend(rest);
        }
    }
    // An authority's own key may be on this token too.
    issuers.retain(|issuer| !leaves.contains(issuer));
    objects.extend(issuers.into_iter().cloned().map(Object::Issuer));
    objects
}

/// Objects that searches can find: two or three for each key, and the issuers.
const MAX_LISTED: usize = 16_384;
/// Objects with a valid handle. Above this limit, those that are no longer listed lose theirs.
const MAX_KNOWN: usize = 65_536;
