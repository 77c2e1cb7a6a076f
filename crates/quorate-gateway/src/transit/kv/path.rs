//! A secret's path in a URL, and in the name of its record.

use crate::{base::Failure, transit::form};

/// Decodes the part of a URL's path below a mount.
pub(super) fn from_url(escaped: &str) -> Result<String, Failure> {
    // These two are special only in forms.
    let escaped = escaped.replace('+', "%2B").replace(';', "%3B");
    let path = form::unescape(escaped.as_bytes()).map(|path| path.to_string());
    path.ok_or_else(|| Failure::invalid("a path must be UTF-8, with each % escaped"))
}

/// Returns a path as part of a record's name. Stores depend on this mapping.
pub(super) fn encode(path: &str) -> Result<String, Failure> {
    let name = ESCAPES.iter().fold(path.to_owned(), |text, (from, to)| text.replace(from, to));
    if !(1..=MAX_PATH).contains(&name.len()) || name.contains(char::is_control) {
        return Err(Failure::invalid(format!(
            "a path has 1 to {MAX_PATH} bytes and no control characters; % + = count as three"
        )));
    }
    Ok(name)
}

/// Reverses [`encode`].
pub(super) fn decode(name: &str) -> String {
    ESCAPES.iter().rfold(name.to_owned(), |text, (to, from)| text.replace(from, to))
}

/// In a record's name, `=` ends the mount's identifier, and `+` stands for a slash.
const ESCAPES: [(&str, &str); 4] = [("%", "%25"), ("+", "%2B"), ("=", "%3D"), ("/", "+")];
/// Bytes of an encoded path. With a mount's prefix and a temporary file's suffix it fits a file's name.
const MAX_PATH: usize = 200;
