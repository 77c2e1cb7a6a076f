//! The encryption contexts that keep doors apart when they share a client and a key.
//!
//! A door with a format of its own binds a label to its secrets. A door whose callers choose the
//! whole context refuses these labels.

use super::{Failure, FailureKind};
use quorate_sdk::EncryptionContext;

/// A value of the pair `protocol`. Stored ciphertexts depend on it, so it must never change.
#[derive(Clone, Copy)]
pub(crate) struct Protocol(&'static str);

impl Protocol {
    pub(crate) const KUBERNETES: Self = Self("kubernetes-kms-v2");
    pub(crate) const OPENTOFU: Self = Self("opentofu");
    pub(crate) const TRANSIT: Self = Self("transit");
    pub(crate) const XKS: Self = Self("aws-xks");
    /// `age-plugin-quorate` binds this one.
    const AGE: Self = Self("age");
    const ALL: [Self; 5] = [Self::AGE, Self::KUBERNETES, Self::OPENTOFU, Self::TRANSIT, Self::XKS];

    /// Returns the context that consists of the label alone.
    pub(crate) fn context(self) -> EncryptionContext {
        EncryptionContext::from_pairs([(PROTOCOL, self.0)]).expect("is within the limits")
    }

    /// Returns the context of the label and further pairs.
    pub(crate) fn context_with(
        self,
        pairs: Vec<(&str, impl Into<String>)>,
    ) -> Result<EncryptionContext, Failure> {
        let pairs = pairs.into_iter().map(|(name, value)| (name, value.into()));
        Ok(EncryptionContext::from_pairs(pairs.chain([(PROTOCOL, self.0.to_owned())]))?)
    }
}

/// Returns the context that a caller has chosen, unless it has the label of another door.
pub(crate) fn caller_context(
    pairs: impl IntoIterator<Item = (String, String)>,
) -> Result<EncryptionContext, Failure> {
    let context = EncryptionContext::from_pairs(pairs)?;
    if let Some((name, value)) = context.pairs().iter().find(|(name, value)| is_label(name, value))
    {
        let message = format!("the context {name}={value} is reserved for another door");
        return Err(Failure::new(FailureKind::Denied, message));
    }
    Ok(context)
}

fn is_label(name: &str, value: &str) -> bool {
    match name {
        // Applications may use this common name themselves, so only our values are reserved.
        PROTOCOL => Protocol::ALL.iter().any(|protocol| protocol.0 == value),
        "clevis.id" | "kmip.id" | "transit.hmac" => true,
        // Later doors take their labels from here. Reserving them only then would strand data.
        _ => name.starts_with("quorate."),
    }
}

const PROTOCOL: &str = "protocol";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_labels_of_doors_are_reserved() {
        let is_free =
            |name: &str, value: &str| caller_context([(name.into(), value.into())]).is_ok();
        for protocol in ["age", "aws-xks", "kubernetes-kms-v2", "opentofu", "transit"] {
            assert!(!is_free("protocol", protocol) && is_free("app", protocol));
        }
        for name in ["clevis.id", "kmip.id", "transit.hmac", "quorate.door"] {
            assert!(!is_free(name, "a"));
        }
        assert!(is_free("protocol", "https"));
        assert!(Protocol::OPENTOFU.context_with(vec![("protocol", "age")]).is_err());
    }
}
