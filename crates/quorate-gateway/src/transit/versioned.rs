//! The text form of ciphertexts, signatures and HMACs: `vault:vVERSION:BASE64`.

use super::fields::{self, Bytes, Fields};
use crate::base::Failure;
use base64::{Engine, prelude::BASE64_STANDARD};
use quorate_sdk::KeyVersion;

/// Returns the text form of bytes that this version of a key has produced.
pub(super) fn format(engine: &impl Engine, version: KeyVersion, bytes: &[u8]) -> String {
    format!("vault:v{version}:{}", engine.encode(bytes))
}

/// Returns the version and the bytes of an item's `ciphertext`.
pub(super) fn ciphertext(item: Fields<'_>) -> Result<(KeyVersion, Bytes), Failure> {
    let text = item.text("ciphertext")?.filter(|text| !text.is_empty());
    let text = text.ok_or_else(|| Failure::invalid("missing ciphertext to decrypt"))?;
    parse(&BASE64_STANDARD, "ciphertext", text)
}

/// Splits the text form into version and bytes. Errors call the text `what`.
pub(super) fn parse(
    engine: &impl Engine,
    what: &str,
    text: &str,
) -> Result<(KeyVersion, Bytes), Failure> {
    let invalid = |reason| Failure::invalid(format!("invalid {what}: {reason}"));
    // The form is `vault:vVERSION:BASE64`.
    let rest = text.strip_prefix("vault:v").ok_or_else(|| invalid("no prefix"))?;
    let (version, encoded) =
        rest.split_once(':').ok_or_else(|| invalid("wrong number of fields"))?;
    let version = version.parse().ok().and_then(KeyVersion::new);
    let version = version.ok_or_else(|| invalid("version number could not be decoded"))?;
    let bytes =
        fields::decode(engine, encoded).ok_or_else(|| invalid("could not decode base64"))?;
    Ok((version, bytes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{prelude::*, test_runner::RngSeed};

    #[test]
    fn text_form_is_pinned() {
        let version = KeyVersion::new(12).unwrap();
        assert_eq!(format(&BASE64_STANDARD, version, b"\xfb\xff"), "vault:v12:+/8=");
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..Default::default() })]

        #[test]
        fn accepted_text_formats_to_itself(text in "vault:v(0|[1-9]{0,11}):(YWJj|YQ==|[:=é]){0,3}") {
            match parse(&BASE64_STANDARD, "x", &text) {
                Ok((version, bytes)) => prop_assert_eq!(format(&BASE64_STANDARD, version, &bytes), text),
                Err(failure) => prop_assert!(failure.message.starts_with("invalid x: ")),
            }
        }
    }
}
