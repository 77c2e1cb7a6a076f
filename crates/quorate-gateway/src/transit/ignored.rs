//! The warning about fields that a route does not read. Like OpenBao, the gateway serves the request.

use super::{
    fields::Fields,
    mounts, oaep,
    route::{KeyOperation, MountOperation, Protected},
};
use std::collections::BTreeSet;

/// Returns the warning for a request, if it has such fields. Only RSA keys read a padding.
pub(super) fn warning(
    route: Protected<'_>,
    fields: Fields<'_>,
    may_be_rsa: bool,
) -> Option<String> {
    let (of_request, of_item) = known(route)?;
    let is_mount =
        matches!(route, Protected::Mount(MountOperation::Enable | MountOperation::Tune, _));
    let has = |list: &str, name: &str| list.split(' ').any(|known| known == name);
    let items = fields.batch_input().ok().flatten().filter(|_| !of_item.is_empty());
    let mut names = BTreeSet::new();
    // Beside `batch_input`, the request's own item is not read.
    names.extend(fields.names().filter(|name| {
        let is_read = has(of_request, name) || (items.is_none() && has(of_item, name));
        !is_read && *name != "name" && !(is_mount && mounts::UNSUPPORTED_OPTIONS.contains(name))
    }));
    for item in items.iter().flatten() {
        names.extend(item.names().filter(|name| !has(of_item, name) && *name != "reference"));
    }
    names.retain(|name| !(may_be_rsa && oaep::PADDING_OPTIONS.contains(name)));
    describe(&names)
}

/// Returns the warning for these fields, if there are any.
pub(super) fn describe(names: &BTreeSet<&str>) -> Option<String> {
    let shown = names.iter().take(MAX_NAMES).map(|name| {
        name.chars().take(MAX_LENGTH).flat_map(char::escape_default).collect::<String>()
    });
    let shown = shown.collect::<Vec<_>>().join(" ");
    (!names.is_empty())
        .then(|| format!("Endpoint ignored these unrecognized parameters: [{shown}]"))
}

/// Returns the fields of a route's request and of each item, which it honours or refuses.
fn known(route: Protected<'_>) -> Option<(&'static str, &'static str)> {
    use {KeyOperation as Key, MountOperation as Mount};
    Some(match route {
        Protected::Key(Key::Encrypt, _) => (
            "batch_input key_version partial_failure_response_code type convergent_encryption",
            "plaintext context associated_data key_version",
        ),
        Protected::Key(Key::Decrypt, _) => {
            ("batch_input partial_failure_response_code", "ciphertext context associated_data")
        }
        Protected::Key(Key::Rewrap, _) => {
            ("batch_input key_version", "ciphertext context associated_data key_version")
        }
        Protected::Key(Key::DataKey { .. }, _) => ("bits context associated_data key_version", ""),
        // The last two are options of RSA, which clients send with other types of key too.
        Protected::Key(Key::Sign(_), _) => (
            "batch_input key_version hash_algorithm algorithm prehashed marshaling_algorithm \
             signature_algorithm salt_length",
            "input key_version",
        ),
        Protected::Key(Key::Verify(_), _) => (
            "batch_input hash_algorithm algorithm prehashed marshaling_algorithm \
             signature_algorithm salt_length",
            "input signature hmac",
        ),
        Protected::Key(Key::Hmac(_), _) => {
            ("batch_input key_version algorithm hash_algorithm", "input key_version")
        }
        Protected::Key(Key::Create, _) => (
            "type derived convergent_encryption auto_rotate_period key_size exportable \
             allow_plaintext_backup external_key_ref managed_key_name managed_key_id",
            "",
        ),
        Protected::Key(Key::Rotate, _) => ("external_key_ref managed_key_name managed_key_id", ""),
        Protected::Key(Key::Configure, _) => (
            "min_decryption_version min_encryption_version deletion_allowed auto_rotate_period \
             exportable allow_plaintext_backup",
            "",
        ),
        Protected::Key(Key::Trim, _) => ("min_available_version", ""),
        Protected::Key(..) => ("", ""),
        Protected::Random(_) => ("bytes format source", ""),
        Protected::Hash(_) => ("input algorithm hash_algorithm format", ""),
        Protected::Mount(Mount::Enable | Mount::Tune, _) => {
            ("type config description default_lease_ttl max_lease_ttl listing_visibility", "")
        }
        Protected::Mount(Mount::KeysConfig { .. }, _) => ("disable_upsert", ""),
        Protected::Mount(Mount::CacheConfig { .. }, _) => ("size", ""),
        _ => return None,
    })
}

/// The most names in a warning, and the most characters of each.
const MAX_NAMES: usize = 32;
const MAX_LENGTH: usize = 64;
