//! The mapping from method and path to an operation.

use super::tools::Algorithm;
use http::Method;

/// The target of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Route<'a> {
    Health,
    SealStatus,
    Leader,
    /// A login or a call about a token, with the path below `auth/`.
    Auth(&'a str),
    Protected(Protected<'a>),
}

/// A route that needs a token. Unknown paths need one too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protected<'a> {
    /// An operation with the key of this name.
    Key(KeyOperation, &'a str),
    ListKeys,
    /// An operation with the mount at this path. The engine's own routes leave the path empty.
    Mount(MountOperation, &'a str),
    /// Random bytes. The rest of the path can name a source and a length.
    Random(&'a str),
    Hash(Option<Algorithm>),
    /// A route of OpenBao that the gateway does not serve, with the reason.
    Refused(&'static str),
    WrongMethod,
    Unknown,
}

/// An operation with one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KeyOperation {
    Encrypt,
    Decrypt,
    Rewrap,
    DataKey { reveal: bool },
    Sign(Option<Algorithm>),
    Hmac(Option<Algorithm>),
    Verify(Option<Algorithm>),
    Read,
    ExportPublic(Versions),
    Create,
    Rotate,
    Configure,
    Trim,
    Delete,
    SoftDelete { restore: bool },
}

/// The versions that an export asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Versions {
    All,
    Latest,
    One(u32),
}

/// An operation with a mount or its settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MountOperation {
    List,
    Read,
    Enable,
    Disable,
    ReadTuning,
    Tune,
    KeysConfig { writes: bool },
    CacheConfig { writes: bool },
}

/// A method as OpenBao understands it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Verb {
    Read,
    List,
    Write,
    Delete,
    Other,
}

impl<'a> Route<'a> {
    /// Returns the route of a path that [`normalize`] has returned.
    pub(super) fn new(method: &Method, path: &'a str, query: Option<&str>, mount: &str) -> Self {
        let verb = Verb::new(method, query);
        let Some(path) = path.strip_prefix("v1/") else {
            return Self::Protected(Protected::Unknown);
        };
        // The arms that return early are the only routes without a token.
        Self::Protected(match (verb, path) {
            (Verb::Read, "sys/health") => return Self::Health,
            (Verb::Read, "sys/seal-status") => return Self::SealStatus,
            (Verb::Read, "sys/leader") => return Self::Leader,
            // `--mount` may be below `auth/` too.
            _ if path.starts_with("auth/")
                && !(mount.starts_with("auth/") && path.starts_with(mount)) =>
            {
                return Self::Auth(&path["auth/".len()..]);
            }
            _ => match path.strip_prefix(mount).and_then(|rest| rest.strip_prefix('/')) {
                Some(path) => engine_route(verb, path),
                None => outer_route(verb, path),
            },
        })
    }
}

impl Protected<'_> {
    /// Returns whether the route asks for a change of a key or a mount.
    pub(super) fn changes(self) -> bool {
        use {KeyOperation as Key, MountOperation as Mount};
        match self {
            Self::Key(Key::Create | Key::Rotate | Key::Configure | Key::Trim, _)
            | Self::Key(Key::Delete | Key::SoftDelete { .. }, _)
            | Self::Mount(Mount::Enable | Mount::Disable | Mount::Tune, _) => true,
            Self::Mount(Mount::KeysConfig { writes } | Mount::CacheConfig { writes }, _) => writes,
            _ => false,
        }
    }

    /// Returns the operation's name in metrics and logs.
    pub(super) fn label(self) -> &'static str {
        match self {
            Self::Key(KeyOperation::Encrypt, _) => "encrypt",
            Self::Key(KeyOperation::Decrypt, _) => "decrypt",
            Self::Key(KeyOperation::Rewrap, _) => "rewrap",
            Self::Key(KeyOperation::DataKey { .. }, _) => "datakey",
            Self::Key(KeyOperation::Sign(_), _) => "sign",
            Self::Key(KeyOperation::Hmac(_), _) => "hmac",
            Self::Key(KeyOperation::Verify(_), _) => "verify",
            Self::Key(KeyOperation::Read, _) => "read_key",
            Self::Key(KeyOperation::ExportPublic(_), _) => "export_public_key",
            Self::Key(KeyOperation::Create, _) => "create_key",
            Self::Key(KeyOperation::Rotate, _) => "rotate_key",
            Self::Key(KeyOperation::Configure, _) => "configure_key",
            Self::Key(KeyOperation::Trim, _) => "trim_key",
            Self::Key(KeyOperation::Delete, _) => "delete_key",
            Self::Key(KeyOperation::SoftDelete { restore: false }, _) => "soft_delete_key",
            Self::Key(KeyOperation::SoftDelete { restore: true }, _) => "restore_key",
            Self::Mount(MountOperation::Enable, _) => "enable_mount",
            Self::Mount(MountOperation::Disable, _) => "disable_mount",
            Self::Mount(..) if self.changes() => "configure_mount",
            Self::Mount(..) => "read_mount",
            Self::ListKeys => "list_keys",
            Self::Random(_) => "random",
            Self::Hash(_) => "hash",
            Self::Refused(_) | Self::WrongMethod | Self::Unknown => "other",
        }
    }
}

impl Verb {
    pub(super) fn new(method: &Method, query: Option<&str>) -> Self {
        match method.as_str() {
            // This is OpenBao's alternative for clients that cannot send the method LIST.
            "GET" if matches!(parameter(query, "list"), Some("true" | "True" | "1")) => Self::List,
            "LIST" => Self::List,
            "GET" | "HEAD" => Self::Read,
            // OpenBao treats both alike: its Go client sends PUT, and most others send POST.
            "PUT" | "POST" => Self::Write,
            "DELETE" => Self::Delete,
            _ => Self::Other,
        }
    }
}

/// Routes a path below the mount.
fn engine_route(verb: Verb, path: &str) -> Protected<'_> {
    let (first, rest) = path.split_once('/').unwrap_or((path, ""));
    // Only sign, hmac and verify take an algorithm after the key's name.
    let (name, algorithm) = split_algorithm(rest);
    let route = match first {
        "keys" => return keys_route(verb, rest),
        "export" if rest.starts_with("public-key/") => {
            let (name, versions) = split_versions(&rest["public-key/".len()..]);
            let export = Protected::Key(KeyOperation::ExportPublic(versions), name);
            return if verb == Verb::Read { export } else { Protected::WrongMethod };
        }
        "export" | "byok-export" | "backup" | "restore" | "wrapping_key" => {
            return Protected::Refused(NOT_EXPORTABLE);
        }
        "derive-key" => return Protected::Refused("derive-key is not supported: nodes do no ECDH"),
        "config" | "cache-config" => {
            let writes = verb == Verb::Write;
            let operation = match path {
                "config/keys" => MountOperation::KeysConfig { writes },
                "cache-config" => MountOperation::CacheConfig { writes },
                _ => return Protected::Unknown,
            };
            if verb == Verb::Read {
                return Protected::Mount(operation, "");
            }
            Protected::Mount(operation, "")
        }
        "random" => Protected::Random(rest),
        "hash" => match Algorithm::from_name(rest) {
            None if !rest.is_empty() => Protected::Refused(Algorithm::UNSUPPORTED),
            algorithm => Protected::Hash(algorithm),
        },
        // All remaining routes need the name of a key.
        _ if rest.is_empty() => return Protected::Unknown,
        "encrypt" => Protected::Key(KeyOperation::Encrypt, rest),
        "decrypt" => Protected::Key(KeyOperation::Decrypt, rest),
        "rewrap" => Protected::Key(KeyOperation::Rewrap, rest),
        "datakey" => match rest.split_once('/') {
            Some((form @ ("plaintext" | "wrapped"), name)) => {
                Protected::Key(KeyOperation::DataKey { reveal: form == "plaintext" }, name)
            }
            _ => Protected::Refused("invalid path, must be 'plaintext' or 'wrapped'"),
        },
        "sign" => Protected::Key(KeyOperation::Sign(algorithm), name),
        "hmac" => Protected::Key(KeyOperation::Hmac(algorithm), name),
        "verify" => Protected::Key(KeyOperation::Verify(algorithm), name),
        _ => return Protected::Unknown,
    };
    // The method is checked last, so that an unknown path gets 404 and not 405.
    if verb == Verb::Write { route } else { Protected::WrongMethod }
}

/// Routes a path outside the Transit engine.
fn outer_route(verb: Verb, path: &str) -> Protected<'_> {
    if verb == Verb::Write && path.starts_with("sys/auth/") {
        return Protected::Refused(
            "logins are enabled by the gateway's --approle-file and --logins-file, not by requests",
        );
    }
    if verb == Verb::Write && (path.starts_with("sys/policy/") || path.starts_with("sys/policies/"))
    {
        return Protected::Refused("there are no policies: grants and their claims decide");
    }
    if path == "sys/mounts" {
        let list = Protected::Mount(MountOperation::List, "");
        return if verb == Verb::Read { list } else { Protected::WrongMethod };
    }
    let Some(path) = path.strip_prefix("sys/mounts/") else { return Protected::Unknown };
    match (verb, path.strip_suffix("/tune")) {
        (Verb::Read, Some(path)) => Protected::Mount(MountOperation::ReadTuning, path),
        (Verb::Write, Some(path)) => Protected::Mount(MountOperation::Tune, path),
        (Verb::Read, None) => Protected::Mount(MountOperation::Read, path),
        (Verb::Write, None) => Protected::Mount(MountOperation::Enable, path),
        (Verb::Delete, None) => Protected::Mount(MountOperation::Disable, path),
        _ => Protected::WrongMethod,
    }
}

/// Routes a path below `keys/`.
fn keys_route(verb: Verb, path: &str) -> Protected<'_> {
    match verb {
        Verb::List if path.is_empty() => Protected::ListKeys,
        _ if path.is_empty() => Protected::WrongMethod,
        Verb::Read => Protected::Key(KeyOperation::Read, path),
        // Key names can contain slashes, so only a known last segment is an action.
        Verb::Write => match path.rsplit_once('/') {
            Some((name, "rotate")) => Protected::Key(KeyOperation::Rotate, name),
            Some((name, "config")) => Protected::Key(KeyOperation::Configure, name),
            Some((name, "trim")) => Protected::Key(KeyOperation::Trim, name),
            Some((name, "soft-delete-restore")) => {
                Protected::Key(KeyOperation::SoftDelete { restore: true }, name)
            }
            Some((_, "import" | "import_version")) => Protected::Refused(NOT_IMPORTABLE),
            Some((_, "csr" | "set-certificate")) => Protected::Refused(NO_CERTIFICATES),
            _ => Protected::Key(KeyOperation::Create, path),
        },
        Verb::Delete => match path.strip_suffix("/soft-delete") {
            Some(name) => Protected::Key(KeyOperation::SoftDelete { restore: false }, name),
            None => Protected::Key(KeyOperation::Delete, path),
        },
        Verb::List | Verb::Other => Protected::WrongMethod,
    }
}

/// Splits `NAME/ALGORITHM`. Any other last segment belongs to the name, which may contain slashes.
fn split_algorithm(path: &str) -> (&str, Option<Algorithm>) {
    match path.rsplit_once('/').map(|(name, last)| (name, Algorithm::from_name(last))) {
        Some((name, Some(algorithm))) => (name, Some(algorithm)),
        _ => (path, None),
    }
}

/// Splits `NAME/latest`, `NAME/N` or `NAME/vN`. Any other last segment belongs to the name.
fn split_versions(path: &str) -> (&str, Versions) {
    let split = path.rsplit_once('/').and_then(|(name, last)| match last {
        "latest" => Some((name, Versions::Latest)),
        _ => Some((name, Versions::One(last.strip_prefix('v').unwrap_or(last).parse().ok()?))),
    });
    split.unwrap_or((path, Versions::All))
}

/// Removes leading, trailing and doubled slashes, which clients produce when they join paths.
pub(super) fn normalize(path: &str) -> String {
    // No route depends on other escapes. The key/value engine decodes those of secrets' paths.
    let escapes = [("%2F", "/"), ("%2f", "/"), ("%40", "@"), ("%3A", ":"), ("%3a", ":")];
    let path = escapes.iter().fold(path.to_owned(), |path, (from, to)| path.replace(from, to));
    path.split('/').filter(|segment| !segment.is_empty()).collect::<Vec<_>>().join("/")
}

/// Returns the value of a query parameter, without decoding it.
pub(super) fn parameter<'a>(query: Option<&'a str>, name: &str) -> Option<&'a str> {
    query?.split('&').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
}

/// Returns the mount without outer slashes, or an error if no request could reach it.
pub(super) fn check_mount(mount: &str) -> Result<&str, &'static str> {
    let mount = mount.trim_matches('/');
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    if mount.split('/').all(|segment| !segment.is_empty() && segment.bytes().all(is_allowed)) {
        return Ok(mount);
    }
    Err("the mount must be a path of letters, digits and . _ -, such as transit")
}

/// Returns the mount that a normalized path would have: all before the first word of an engine's
/// route. Any other path is left to `home`, the mount of `--mount`.
pub(super) fn find_mount<'a>(path: &'a str, home: &'a str) -> &'a str {
    let path = path.strip_prefix("v1/").unwrap_or_default();
    let is_route = |at: &usize| {
        path[at + 1..].split('/').next().is_some_and(|word| ENGINE_WORDS.contains(&word))
    };
    let end = path.match_indices('/').map(|(at, _)| at).find(is_route);
    end.map(|at| &path[..at]).filter(|mount| check_new_mount(mount, home).is_ok()).unwrap_or(home)
}

/// Refuses a path at which [`find_mount`] would not find a mount.
pub(super) fn check_new_mount(path: &str, home: &str) -> Result<(), &'static str> {
    let is_below = |inner: &str, outer: &str| {
        inner.strip_prefix(outer).is_some_and(|rest| rest.starts_with('/'))
    };
    if path == home {
        return Ok(());
    }
    check_mount(path)?;
    if path.len() > MAX_MOUNT || path.split('/').any(|word| word.starts_with('.')) {
        return Err("a mount's path has at most 64 characters, and no part begins with a dot");
    }
    let mut words = path.split('/');
    if words.next().is_some_and(|first| RESERVED_MOUNTS.contains(&first))
        || words.any(|word| ENGINE_WORDS.contains(&word))
        || is_below(path, home)
        || is_below(home, path)
    {
        return Err("this path is reserved, or overlaps the routes of another mount");
    }
    Ok(())
}

/// The first words of the routes in [`engine_route`].
const ENGINE_WORDS: [&str; 18] = [
    "keys",
    "encrypt",
    "decrypt",
    "rewrap",
    "datakey",
    "sign",
    "hmac",
    "verify",
    "random",
    "hash",
    "config",
    "cache-config",
    "export",
    "byok-export",
    "backup",
    "restore",
    "wrapping_key",
    "derive-key",
];
pub(super) const RESERVED_MOUNTS: [&str; 5] = ["sys", "auth", "kv", "cubbyhole", "identity"];
/// The bytes of a mount's path, which is part of its keys' names.
pub(super) const MAX_MOUNT: usize = 64;
const NOT_EXPORTABLE: &str =
    "private key material is not exportable: it exists only as shares on the nodes";
const NOT_IMPORTABLE: &str = "only operators can import a key, with `quorate key import`";
const NO_CERTIFICATES: &str = "csr and set-certificate are not supported: use `quorate csr`";

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{prelude::*, test_runner::RngSeed};

    #[test]
    fn key_names_may_contain_slashes() {
        for (path, operation) in [
            ("/v1/eu/kms/encrypt/team/a", KeyOperation::Encrypt),
            ("/v1/eu/kms//decrypt/team%2Fa/", KeyOperation::Decrypt),
            ("/v1/eu/kms/hmac/team/a", KeyOperation::Hmac(None)),
            ("/v1/eu/kms/hmac/team/a/sha2-512", KeyOperation::Hmac(Some(Algorithm::Sha512))),
            ("/v1/eu/kms/keys/team/a", KeyOperation::Create),
            ("/v1/eu/kms/keys/team/a/rotate", KeyOperation::Rotate),
        ] {
            let expected = Route::Protected(Protected::Key(operation, "team/a"));
            assert_eq!(Route::new(&Method::PUT, &normalize(path), None, "eu/kms"), expected);
        }
    }

    #[test]
    fn unreachable_mounts_are_refused() {
        assert_eq!(check_mount("/eu/kms/"), Ok("eu/kms"));
        assert!(["", "/", "a//b", "a b", "grün"].iter().all(|mount| check_mount(mount).is_err()));
    }

    #[test]
    fn mount_ends_before_the_first_route() {
        for (path, mount) in [
            ("v1/team/eu/encrypt/keys", "team/eu"),
            ("v1/keys/keys/a", "keys"),
            ("v1/transit/a/keys/b", "transit"),
            ("v1/transit2/random", "transit2"),
            ("v1/kv/keys/a", "transit"),
            ("v1/sys/mounts/a/keys", "transit"),
        ] {
            assert_eq!(find_mount(path, "transit"), mount);
        }
        for path in ["sys", "auth/a", "a/keys", "transit/a", "a/../b", "a b"] {
            assert!(check_new_mount(path, "transit").is_err(), "{path}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..Default::default() })]

        #[test]
        fn paths_below_the_mount_need_a_token(
            rest in r"(/|%2f|\.\.|keys|datakey|hash|sys/health|auth/approle/login|\PC){0,8}",
        ) {
            let path = normalize(&format!("/v1/transit/{rest}"));
            for method in [Method::GET, Method::PUT] {
                let route = Route::new(&method, &path, Some(&rest), "transit");
                prop_assert!(matches!(route, Route::Protected(_)));
            }
        }
    }
}
