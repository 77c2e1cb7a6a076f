//! The fuzzer's way to signatures and to the file of credentials.

use super::{credentials::Credentials, sigv4::Authorization};
use std::time::SystemTime;

/// Reads bytes as lines of headers, and as a file of credentials.
///
/// # Panics
/// If a signature verifies that was made without the secret.
pub fn sigv4(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let _ = Credentials::parse(&text);
    let headers = text.lines().filter_map(|line| line.split_once(": "));
    let request = headers.fold(http::Request::post("/"), |request, (name, value)| {
        request.header(name, value.as_bytes())
    });
    let Ok((head, ())) = request.body(()).map(http::Request::into_parts) else { return };
    if let Ok(authorization) = Authorization::parse(&head, "kms", SystemTime::UNIX_EPOCH) {
        assert!(authorization.verify("secret", bytes).is_err());
    }
}
