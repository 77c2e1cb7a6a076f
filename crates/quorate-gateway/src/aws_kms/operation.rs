//! The operations that `X-Amz-Target` can name: those that are served, and why others are not.

use super::error::KmsError;
use crate::base::FailureKind;
use http::{Method, request::Parts};

macro_rules! operations {
    ($($name:ident),* $(,)?) => {
        /// An operation that the gateway serves, by its name at AWS.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(super) enum Operation { $($name),* }

        impl Operation {
            const ALL: &[Self] = &[$(Self::$name),*];

            pub(super) fn name(self) -> &'static str {
                match self { $(Self::$name => stringify!($name)),* }
            }
        }
    };
}

operations! {
    Encrypt, Decrypt, ReEncrypt, GenerateDataKey, GenerateDataKeyWithoutPlaintext, GenerateRandom,
    Sign, Verify, GetPublicKey, DescribeKey, ListKeys, ListAliases, ListResourceTags,
}

impl Operation {
    pub(super) fn from_head(head: &Parts) -> Result<Self, KmsError> {
        let name = target(head).ok_or_else(|| {
            let text = "expected POST with the header X-Amz-Target: TrentService.OPERATION";
            KmsError::named("UnknownOperationException", FailureKind::Invalid, text)
        })?;
        let operation = Self::ALL.iter().copied().find(|operation| operation.name() == name);
        operation.ok_or_else(|| KmsError::unsupported(name, advice(name)))
    }
}

fn target(head: &Parts) -> Option<&str> {
    let name = head.headers.get("x-amz-target")?.to_str().ok()?.strip_prefix("TrentService.")?;
    // The error for an unsupported operation quotes the name, so only a short word passes.
    let is_word = (1..=64).contains(&name.len()) && name.bytes().all(|b| b.is_ascii_alphabetic());
    (head.method == Method::POST && is_word).then_some(name)
}

/// Returns the reason for which an operation is not served, or its replacement.
fn advice(operation: &str) -> &'static str {
    let mentions = |word| operation.contains(word);
    match operation {
        "CreateKey" => "operators create keys, with `quorate key create`",
        "EnableKey"
        | "DisableKey"
        | "ScheduleKeyDeletion"
        | "CancelKeyDeletion"
        | "CreateAlias"
        | "UpdateAlias"
        | "DeleteAlias"
        | "TagResource"
        | "UntagResource"
        | "UpdateKeyDescription" => "operators change keys; see `quorate key --help`",
        "GenerateMac" | "VerifyMac" => "nodes cannot compute an HMAC from shares of its key",
        // Word stems cover whole families, such as RotateKeyOnDemand and EnableKeyRotation.
        _ if mentions("Rotat") => "operators rotate keys, with `quorate key rotate`",
        _ if mentions("Import") => "operators import keys, with `quorate key import`",
        _ if mentions("Grant") || mentions("Polic") => {
            "operators grant keys; see `quorate key grant` and `quorate key access`"
        }
        _ => "Quorate has nothing that corresponds to it",
    }
}
