//! The folder in which requests to create or rotate a key wait for operators.
//!
//! Nodes obey only orders that operators have signed. The gateway writes an unsigned order, which
//! has no effect until operators have read, signed and submitted it.

use super::reply::{Reply, timestamp};
use crate::base::{Failure, FailureKind, StartError};
use http::StatusCode;
use quorate_sdk::{
    Format, file,
    types::{
        Action, Order, Signed, SignedOrder,
        armor::{self, Title},
    },
};
use serde_json::json;
use std::{
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};
use tokio::sync::Mutex;

/// A folder with one file for each key version that callers have asked for.
pub(super) struct OrderFolder {
    path: Arc<Mutex<PathBuf>>,
    /// Whether a stored order is answered with 202.
    is_accepted: bool,
}

impl OrderFolder {
    pub(super) fn open(path: PathBuf, is_accepted: bool) -> Result<Self, StartError> {
        fs::create_dir_all(&path).map_err(|error| StartError::io(path.display(), &error))?;
        Ok(Self { path: Arc::new(Mutex::new(path)), is_accepted })
    }

    /// Stores an order durably, and returns a reply that names it.
    pub(super) async fn file(&self, order: Order) -> Result<Reply, Failure> {
        // The guard moves to the thread, which keeps writing if the caller disconnects.
        let folder = Arc::clone(&self.path).lock_owned().await;
        let task = tokio::task::spawn_blocking(move || store(&folder, order));
        let (name, order) = task.await.map_err(storage_failure)??;
        let reason = format!(
            "nothing has changed yet: operators must run `quorate order sign {name}` and \
             `quorate order submit {name}`"
        );
        let data = json!({ "order": name, "expire_time": timestamp(order.expires_at) });
        let reply = Reply::data(data).with("warnings", json!([reason]));
        if self.is_accepted {
            return Ok(reply.with_status(StatusCode::ACCEPTED));
        }
        // Clients take any status of the 200s for a key or a version that exists.
        Ok(reply.with("errors", json!([reason])).with_status(StatusCode::FORBIDDEN))
    }
}

/// Writes the order unless an equivalent one is waiting. Returns the file's name and content.
fn store(folder: &Path, order: Order) -> Result<(String, Order), Failure> {
    let Action::CreateKey(create) = &order.action else {
        return Err(storage_failure("it creates no key"));
    };
    // Key names cannot contain a plus sign, so two keys never share a file.
    let name = format!("{}.v{}.order", create.name.as_str().replace('/', "+"), create.version);
    let path = folder.join(&name);
    // Operators sign the file in place, so a repeated request must not replace it.
    if let Some(waiting) = read(&path).filter(|waiting| is_current(waiting, &order)) {
        return match &waiting.action {
            Action::CreateKey(other)
                if other.purpose == create.purpose && other.suite == create.suite =>
            {
                Ok((name, waiting))
            }
            _ => Err(Failure::invalid("an order for this key with another type is waiting")),
        };
    }
    if fs::read_dir(folder).map_err(storage_failure)?.count() >= MAX_FILES {
        let reason = format!("{MAX_FILES} orders are waiting: operators must remove some");
        return Err(Failure::new(FailureKind::Throttled, reason));
    }
    let text = armor::write(Title::ORDER, &SignedOrder(Signed::unsigned(order.to_bytes())));
    // An order holds no secret, and operators may read it as other users.
    file::replace(&path, text.as_bytes(), 0o644).map_err(storage_failure)?;
    tracing::info!(file = %path.display(), "an order waits for operators");
    Ok((name, order))
}

fn read(path: &Path) -> Option<Order> {
    // An unreadable file counts as missing, and is replaced.
    let text = file::read_text(path, MAX_FILE_SIZE).ok()?;
    let signed: SignedOrder = armor::read(Title::ORDER, &text).ok()?;
    Order::from_bytes(&signed.0.body).ok()
}

/// Returns whether nodes would still accept the waiting order in place of the new one.
fn is_current(waiting: &Order, new: &Order) -> bool {
    waiting.expires_at > new.issued_at
        && waiting.predecessor == new.predecessor
        && waiting.roster_hash == new.roster_hash
}

fn storage_failure(error: impl std::fmt::Display) -> Failure {
    Failure::new(FailureKind::Internal, format!("the order cannot be stored: {error}"))
}

/// The most files in the folder, so that a caller cannot fill the disk.
const MAX_FILES: usize = 1000;
/// The largest order file in bytes, far above an order with all grants and signatures.
const MAX_FILE_SIZE: u64 = 1 << 20;
