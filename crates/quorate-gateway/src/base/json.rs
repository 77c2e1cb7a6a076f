//! JSON bodies, with bytes as Base64.

use crate::base::Failure;
use base64::{Engine, display::Base64Display, engine::general_purpose::STANDARD};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::{collections::HashMap, ops::Deref};
use zeroize::Zeroizing;

/// Parses a body. The error never quotes it, since it may contain a plaintext.
pub(crate) fn parse<T: de::DeserializeOwned>(body: &[u8]) -> Result<T, Failure> {
    // Serde would also fill a struct from an array, by position.
    if !body.trim_ascii_start().starts_with(b"{") {
        return Err(Failure::invalid("the body must be a JSON object"));
    }
    serde_json::from_slice(body).map_err(|error| {
        let mut reason = error.to_string();
        // Other errors about the data can quote a value, and are reduced to their position.
        let harmless = ["missing field", "duplicate field", NOT_BASE64, REPEATED_NAME];
        if error.is_data() && !harmless.iter().any(|start| reason.starts_with(start)) {
            reason = format!("wrong type at line {} column {}", error.line(), error.column());
        }
        Failure::invalid(format!("the body is not valid: {reason}"))
    })
}

/// Bytes in a body. They are wiped on drop.
#[derive(Default)]
pub(crate) struct Blob(pub(crate) Zeroizing<Vec<u8>>);

impl Blob {
    pub(crate) fn new(bytes: impl Into<Vec<u8>>) -> Self {
        Self(Zeroizing::new(bytes.into()))
    }
}

impl Deref for Blob {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

impl Serialize for Blob {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&Base64Display::new(self, &STANDARD))
    }
}

impl<'de> Deserialize<'de> for Blob {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = Zeroizing::new(String::deserialize(deserializer)?);
        // Decode into the blob, so that a partial result is wiped as well.
        let mut blob = Self::default();
        STANDARD.decode_vec(&*text, &mut blob.0).map_err(|_| de::Error::custom(NOT_BASE64))?;
        Ok(blob)
    }
}

/// An object of strings, such as a context. A plain map would drop all but one value of a name.
#[derive(Clone, Default)]
pub(crate) struct UniquePairs(pub(crate) HashMap<String, String>);

impl<'de> Deserialize<'de> for UniquePairs {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(PairsVisitor)
    }
}

struct PairsVisitor;

impl<'de> de::Visitor<'de> for PairsVisitor {
    type Value = UniquePairs;

    fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("a map")
    }

    fn visit_map<A: de::MapAccess<'de>>(self, mut map: A) -> Result<UniquePairs, A::Error> {
        let mut pairs = HashMap::new();
        while let Some((name, value)) = map.next_entry()? {
            if pairs.insert(name, value).is_some() {
                return Err(de::Error::custom(REPEATED_NAME));
            }
        }
        Ok(UniquePairs(pairs))
    }
}

const NOT_BASE64: &str = "a value is not Base64";
const REPEATED_NAME: &str = "expected each name only once";

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn errors_do_not_quote_the_body() {
        for body in [r#"{"pin": 4711}"#, r#"{"pin": "4711!"}"#, r#""4711""#, r#"{"pin": "4711"#] {
            let failure = parse::<BTreeMap<String, Blob>>(body.as_bytes()).err().unwrap();
            assert!(!failure.message.contains("4711"), "{failure}");
        }
    }

    #[test]
    fn repeated_names_are_refused() {
        let failure = parse::<UniquePairs>(br#"{"row": "1", "\u0072ow": "2"}"#).err().unwrap();
        assert!(failure.message.contains(REPEATED_NAME), "{failure}");
    }

    /// Some JSON libraries escape `/` and `=`.
    #[test]
    fn escaped_base64_is_decoded() {
        let fields: BTreeMap<String, Blob> = parse(br#"{"a": "\/w\u003d="}"#).unwrap();
        assert_eq!(*fields["a"], [0xff]);
    }
}
