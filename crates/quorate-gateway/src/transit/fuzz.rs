//! The fuzzer's way to Transit's routes, fields and text forms.

use super::{
    document::Document,
    fields::{self, Fields},
    form,
    route::{self, Route},
    versioned,
};
use base64::prelude::BASE64_STANDARD;
use http::Method;

/// Reads bytes as a path below the mount, a line feed and a body.
///
/// # Panics
/// If the path needs no token, or a secret or a ciphertext does not survive its own text form.
pub fn transit(bytes: &[u8]) {
    let (target, body) = bytes.split_at(bytes.iter().position(|byte| *byte == b'\n').unwrap_or(0));
    let target = String::from_utf8_lossy(target);
    let (path, query) = target.split_once('?').unwrap_or((&target, ""));
    let path = route::normalize(&format!("/v1/transit/{path}"));
    // No path below the mount may reach a route that needs no token.
    for method in [Method::GET, Method::PUT, Method::DELETE] {
        assert!(matches!(Route::new(&method, &path, Some(query), "transit"), Route::Protected(_)));
    }
    if let (Ok(json), Ok(document)) = (fields::parse(body), Document::parse(body)) {
        assert!(
            serde_json::from_slice(&document.to_bytes())
                .is_ok_and(|read: serde_json::Value| read == json.0)
        );
    }
    let Ok(json) = fields::parse(body).or_else(|_| form::parse(body)) else { return };
    let Ok(fields) = Fields::new(&json.0) else { return };
    // The results do not matter here, only that nothing panics.
    let _ = (fields.bytes("context"), fields.number("key_version"), fields.is_set("derived"));
    let parse = |text: &str| versioned::parse(&BASE64_STANDARD, "ciphertext", text).ok();
    if let Some((version, bytes)) = fields.text("ciphertext").ok().flatten().and_then(parse) {
        let text = versioned::format(&BASE64_STANDARD, version, &bytes);
        assert_eq!(parse(&text), Some((version, bytes)));
    }
}
