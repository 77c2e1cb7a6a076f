//! The file in which an export or a watch keeps its position.

use super::filter::AuditFilter;
use crate::{error::Failure, io::text_file::lock_cursor};
use base64::{Engine, engine::general_purpose::STANDARD};
use quorate_client::{
    Client,
    audit::{Outcome, UseCursor},
    file,
    ordering::feed::{Feed, FeedCursor},
};
use quorate_types::{Format, Operation};
use serde_json::{Value, json};
use std::{
    fs::File,
    path::{Path, PathBuf},
};

/// A cursor file, locked for this process.
pub(super) struct CursorFile {
    path: PathBuf,
    /// The cluster and the filter. Under others, the position would skip uses silently.
    scope: Value,
    pub(super) stored: Option<UseCursor>,
    /// The stored place in the orders. A cursor of an earlier release has none.
    pub(super) orders: Option<FeedCursor>,
    _lock: File,
}

impl CursorFile {
    pub(super) fn open(
        path: &Path,
        client: &Client,
        filter: &AuditFilter,
    ) -> Result<Self, Failure> {
        let scope = json!({
            "cluster": client.cluster().fingerprint().to_string(),
            "key": filter.key.as_ref().map(|key| key.as_str()), "client": filter.client,
            "operation": filter.operation.map(Operation::as_str),
            "outcome": filter.outcome.map(Outcome::as_str),
            "legal": filter.legal, "flagged": filter.flagged,
        });
        // Lock before reading, or two processes would deliver the same uses.
        let lock = lock_cursor(path)?;
        // `exists` would take an I/O error for a missing file, and the position would be lost.
        let exists = path.try_exists().map_err(|e| Failure::io(path.display(), &e))?;
        let stored = exists.then(|| read(path, &scope)).transpose()?;
        let (stored, orders) = stored.unzip();
        Ok(Self { path: path.to_owned(), scope, stored, orders: orders.flatten(), _lock: lock })
    }

    /// Replaces the position durably. A crash leaves the old one or the new one.
    pub(super) fn store(
        &mut self,
        cursor: UseCursor,
        orders: Option<&Feed>,
    ) -> Result<(), Failure> {
        let orders = orders.map(Feed::cursor).or(self.orders.as_ref()).cloned();
        // An unchanged position is not written again, so idle polling costs no flush.
        if self.stored.as_ref() != Some(&cursor) || self.orders != orders {
            let uses = STANDARD.encode(cursor.to_bytes());
            let document = json!({ "scope": self.scope, "cursor": uses, "orders": orders });
            file::replace_output(&self.path, format!("{document:#}\n").as_bytes(), 0o600)
                .map_err(Failure::new)?;
            self.stored = Some(cursor);
            self.orders = orders;
        }
        Ok(())
    }
}

fn read(path: &Path, scope: &Value) -> Result<(UseCursor, Option<FeedCursor>), Failure> {
    let text = file::read_text(path, MAX_BYTES).map_err(Failure::new)?;
    let path = path.display();
    let invalid = |cause: String| Failure::new(format!("{path} is no cursor: {cause}"));
    // The file is JSON, with the position in base64 under `cursor`, and its `scope`.
    let document: Value = serde_json::from_str(&text).map_err(|e| invalid(e.to_string()))?;
    let bytes = STANDARD
        .decode(document["cursor"].as_str().unwrap_or_default())
        .map_err(|e| invalid(e.to_string()))?;
    let cursor = UseCursor::from_bytes(&bytes).map_err(|e| invalid(e.to_string()))?;
    // Under another filter, this position would skip uses that were never delivered.
    if document["scope"] != *scope {
        return Err(Failure::usage(format!(
            "the cursor {path} is for another cluster or filter: {}",
            document["scope"]
        )));
    }
    let orders = serde_json::from_value(document["orders"].clone()).map_err(|error| {
        Failure::new(format!("the cursor's place in the orders is invalid: {error}"))
    })?;
    Ok((cursor, orders))
}

/// The largest file: two full lists of uses in Base64 take 6.4 MB, and the decisions about as much.
const MAX_BYTES: u64 = 16 << 20;
