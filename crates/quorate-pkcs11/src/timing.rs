//! The module's time limits.

use std::time::Duration;

/// The default limit for one call to the gateway. The gateway may try for a minute while signers
/// pair up, and only its response explains a failure.
pub(crate) const CALL: Duration = Duration::from_secs(75);
/// How long a call waits for a gateway that has gone away. A restart takes less.
pub(crate) const RESTART: Duration = Duration::from_secs(3);
/// The pause between two attempts to connect.
pub(crate) const RECONNECT: Duration = Duration::from_millis(100);
/// How long searches reuse a list of keys. Applications search many times to load one key.
pub(crate) const LISTING: Duration = Duration::from_secs(5);
