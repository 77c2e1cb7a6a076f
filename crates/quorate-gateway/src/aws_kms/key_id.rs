//! The four forms of a `KeyId`: `NAME`, `alias/NAME`, and the ARN of either.

use super::error::KmsError;
use crate::base::FailureKind;

/// The part of an ARN before the resource: `arn:partition:kms:region:account`.
///
/// It selects nothing, since a cluster has one space of names. Answers repeat the caller's prefix,
/// because the AWS Encryption SDK compares the ARN of an answer with the one that it sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ArnPrefix(String);

impl ArnPrefix {
    /// Returns the prefix for a caller who sent no ARN.
    pub(super) fn for_region(region: &str) -> Self {
        Self(format!("arn:aws:kms:{region}:000000000000"))
    }

    pub(super) fn account(&self) -> &str {
        self.0.rsplit(':').next().unwrap_or_default()
    }

    pub(super) fn key(&self, name: &str) -> String {
        format!("{}:key/{name}", self.0)
    }

    pub(super) fn alias(&self, name: &str) -> String {
        format!("{}:alias/{name}", self.0)
    }
}

/// Splits a `KeyId` into its prefix, if it is an ARN, and the name or alias of a key.
pub(super) fn parse(id: &str) -> Result<(Option<ArnPrefix>, &str), KmsError> {
    if !(1..=2048).contains(&id.len()) {
        return Err(KmsError::invalid("KeyId must have 1 to 2048 characters"));
    }
    if !id.starts_with("arn:") {
        // The SDK looks up names and aliases alike, so the prefix is not needed.
        return Ok((None, id.strip_prefix("alias/").unwrap_or(id)));
    }
    if let Some((prefix, resource)) = id.rsplit_once(':')
        && let ["arn", _, "kms", _, _] = prefix.split(':').collect::<Vec<_>>()[..]
        && let Some(("key" | "alias", name)) = resource.split_once('/')
    {
        return Ok((Some(ArnPrefix(prefix.to_owned())), name));
    }
    let text = "an ARN must look like arn:aws:kms:REGION:ACCOUNT:key/NAME";
    Err(KmsError::named("InvalidArnException", FailureKind::Invalid, text))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{prelude::*, test_runner::RngSeed};

    #[test]
    fn arns_of_other_things_are_refused() {
        for id in ["", "arn:", "arn:aws:s3:r:1:key/a", "arn:aws:kms:r:key/a", "arn:aws:kms:r:1:a"] {
            assert!(parse(id).is_err(), "{id}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(7), ..ProptestConfig::default() })]

        #[test]
        fn an_accepted_arn_is_repeated_exactly(id in "arn:aws:kms(:[a1é/]{0,3}){1,3}:key/[a:/é]{0,3}") {
            if let Ok((prefix, name)) = parse(&id) {
                prop_assert_eq!(&prefix.unwrap().key(name), &id);
            }
        }
    }
}
