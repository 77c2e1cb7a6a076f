//! The URI paths of the four operations.

use crate::base::StartError;

/// An operation, with the `externalKeyId` of its path.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Route {
    Health,
    Metadata(String),
    Encrypt(String),
    Decrypt(String),
}

impl Route {
    /// Returns the label for metrics and logs.
    pub(super) fn operation(&self) -> &'static str {
        match self {
            Self::Health => "health",
            Self::Metadata(_) => "metadata",
            Self::Encrypt(_) => "encrypt",
            Self::Decrypt(_) => "decrypt",
        }
    }
}

/// The `XksProxyUriPath`: an optional prefix, then `/kms/xks/v1`.
pub(super) struct UriPath(String);

impl UriPath {
    pub(super) fn new(prefix: Option<&str>) -> Result<Self, StartError> {
        let segments = prefix.unwrap_or_default().split('/').filter(|segment| !segment.is_empty());
        let mut path: String = segments.flat_map(|segment| ["/", segment]).collect();
        // The AWS console shows the whole path, so people also paste that.
        if !path.ends_with(API) {
            path.push_str(API);
        }
        if !is_valid(&path, b"/-_") {
            let longest = MAX_LENGTH - API.len();
            let rule = format!("a path prefix has at most {longest} letters, digits and /-_");
            return Err(StartError::config(rule));
        }
        Ok(Self(path))
    }

    pub(super) fn as_str(&self) -> &str {
        &self.0
    }

    pub(super) fn route(&self, path: &str) -> Option<Route> {
        let rest = path.strip_prefix(&self.0)?;
        if rest == "/health" {
            return Some(Route::Health);
        }
        let (key, operation) = rest.strip_prefix("/keys/")?.split_once('/')?;
        // An `externalKeyId` has no slash, so a key with one in its name cannot serve XKS.
        let key = is_valid(key, b".-_").then(|| key.to_owned())?;
        match operation {
            "metadata" => Some(Route::Metadata(key)),
            "encrypt" => Some(Route::Encrypt(key)),
            "decrypt" => Some(Route::Decrypt(key)),
            _ => None,
        }
    }
}

fn is_valid(text: &str, punctuation: &[u8]) -> bool {
    (1..=MAX_LENGTH).contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || punctuation.contains(&byte))
}

const API: &str = "/kms/xks/v1";
/// The specification's limit for the path and for the id of a key, in characters.
const MAX_LENGTH: usize = 128;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings_of_a_prefix_are_equivalent() {
        for prefix in ["eu/a", "/eu/a/", "/eu/a/kms/xks/v1"] {
            assert_eq!(UriPath::new(Some(prefix)).unwrap().as_str(), "/eu/a/kms/xks/v1");
        }
        assert!(UriPath::new(Some("a.b")).is_err());
        assert!(UriPath::new(Some(&"a".repeat(117))).is_err());
    }

    #[test]
    fn only_exact_paths_have_a_route() {
        let route = |rest| UriPath::new(None).unwrap().route(&format!("{API}{rest}"));
        assert_eq!(route("/keys/a.b/decrypt"), Some(Route::Decrypt("a.b".into())));
        for rest in
            ["", "0/health", "/health/", "/keys//encrypt", "/keys/%61/encrypt", "/keys/a/sign"]
        {
            assert_eq!(route(rest), None, "{rest}");
        }
    }
}
