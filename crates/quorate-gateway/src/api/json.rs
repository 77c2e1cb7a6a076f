//! The JSON mapping of proto3. `build.rs` attaches these codecs to the generated fields.

use super::operations::wiped;
use crate::base::{Failure, json::UniquePairs};
use base64::{
    Engine,
    engine::general_purpose::{STANDARD, STANDARD_NO_PAD, URL_SAFE_NO_PAD},
};
use prost::bytes::Bytes;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use std::{collections::HashMap, marker::PhantomData};
use zeroize::Zeroizing;

/// Parses a request in UTF-8 or UTF-16. An empty body is the empty message.
pub(super) fn parse<T: de::DeserializeOwned>(body: &[u8]) -> Result<T, Failure> {
    let text = Zeroizing::new(quorate_sdk::text::decode(body).map_err(Failure::invalid)?);
    let text = if text.trim().is_empty() { "{}" } else { &text };
    // serde would fill the fields from an array too.
    if !text.trim_start().starts_with('{') {
        return Err(Failure::invalid("expected a JSON object"));
    }
    serde_json::from_str(text).map_err(|error| {
        let reason = describe(&error);
        // serde names an unknown or repeated field itself, but not one with a wrong value.
        let is_wrong_value = error.is_data() && reason.starts_with("expected ");
        match is_wrong_value.then(|| field_at(text, &error)).flatten() {
            Some(field) => Failure::invalid(format!("field `{field}`: {reason}")),
            None => Failure::invalid(reason),
        }
    })
}

/// Returns the request's last field that begins before an error.
fn field_at(text: &str, error: &serde_json::Error) -> Option<String> {
    let earlier_lines = text.split_inclusive('\n').take(error.line().saturating_sub(1));
    let end = earlier_lines.map(str::len).sum::<usize>() + error.column();
    let mut field = None;
    let mut before = serde_json::Deserializer::from_slice(text.as_bytes().get(..end)?);
    // This fails where the text is cut off, after it has seen the field's name.
    let _ = before.deserialize_map(LastField(&mut field));
    field
}

/// Records the names in an object, and copies none of its values.
struct LastField<'a>(&'a mut Option<String>);

impl<'de> de::Visitor<'de> for LastField<'_> {
    type Value = ();

    fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: de::MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some(name) = map.next_key()? {
            *self.0 = Some(name);
            map.next_value::<de::IgnoredAny>()?;
        }
        Ok(())
    }
}

/// Leaves out the value that serde quotes, which may be a plaintext in the wrong field.
fn describe(error: &serde_json::Error) -> String {
    let message = error.to_string();
    match message.rsplit_once(", expected ") {
        // serde writes "invalid type: VALUE, expected TYPE", or the same with "invalid value".
        Some((found, expected)) if found.starts_with("invalid ") => format!("expected {expected}"),
        _ if message.starts_with("missing field") => format!("{message}; {SEND_EMPTY}"),
        _ => message,
    }
}

/// Reads `null` as the field's default.
pub(super) fn nullable<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de> + Default,
{
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

/// Reads a map, in which no name occurs twice.
pub(super) fn map<'de, D: Deserializer<'de>>(
    input: D,
) -> Result<HashMap<String, String>, D::Error> {
    nullable(input).map(|UniquePairs(pairs)| pairs)
}

/// Reads a field that is a message. serde alone would fill it from an array too.
pub(super) fn object<'de, D, T>(deserializer: D) -> Result<Option<T>, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de>,
{
    deserializer.deserialize_any(Object(PhantomData))
}

/// A message in a list, where `null` has no meaning.
pub(super) struct ObjectOnly<T>(pub(super) T);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for ObjectOnly<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        object(deserializer)?.map(Self).ok_or_else(|| de::Error::custom("expected an object"))
    }
}

struct Object<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> de::Visitor<'de> for Object<T> {
    type Value = Option<T>;

    fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_unit<E: de::Error>(self) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_map<A: de::MapAccess<'de>>(self, map: A) -> Result<Self::Value, A::Error> {
        T::deserialize(de::value::MapAccessDeserializer::new(map)).map(Some)
    }
}

/// The codec of a `bytes` field.
pub(super) mod bytes {
    use super::{Base64, Bytes, Deserializer, Serialize, Serializer, nullable};

    pub(crate) fn serialize<S: Serializer>(bytes: &Bytes, out: S) -> Result<S::Ok, S::Error> {
        Base64(bytes.clone()).serialize(out)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(input: D) -> Result<Bytes, D::Error> {
        nullable(input).map(|Base64(bytes)| bytes)
    }
}

/// The codec of the data that a call encrypts or signs. `null` may be a value that was lost.
pub(super) mod payload {
    pub(crate) use super::bytes::serialize;
    use super::{Bytes, Deserializer, SEND_EMPTY, de, optional_bytes};

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(input: D) -> Result<Bytes, D::Error> {
        optional_bytes::deserialize(input)?
            .ok_or_else(|| de::Error::custom(format!("expected base64, not null; {SEND_EMPTY}")))
    }
}

/// The codec of an `optional bytes` field.
pub(super) mod optional_bytes {
    use super::{Base64, Bytes, Deserialize, Deserializer, Serialize, Serializer};

    #[allow(clippy::ref_option, reason = "serde passes a reference to the field")]
    pub(crate) fn serialize<S: Serializer>(
        bytes: &Option<Bytes>,
        out: S,
    ) -> Result<S::Ok, S::Error> {
        bytes.clone().map(Base64).serialize(out)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
        input: D,
    ) -> Result<Option<Bytes>, D::Error> {
        Ok(Option::deserialize(input)?.map(|Base64(bytes)| bytes))
    }
}

/// The codec of a `repeated bytes` field.
pub(super) mod bytes_list {
    use super::{Base64, Bytes, Deserializer, Serializer, nullable};

    pub(crate) fn serialize<S: Serializer>(list: &[Bytes], out: S) -> Result<S::Ok, S::Error> {
        out.collect_seq(list.iter().cloned().map(Base64))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<Bytes>, D::Error> {
        let list: Vec<Base64> = nullable(input)?;
        Ok(list.into_iter().map(|Base64(bytes)| bytes).collect())
    }
}

/// Bytes that are written in standard base64, and read in either alphabet with optional padding.
#[derive(Default)]
struct Base64(Bytes);

impl Serialize for Base64 {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&Zeroizing::new(STANDARD.encode(&self.0)))
    }
}

impl<'de> Deserialize<'de> for Base64 {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut text = Zeroizing::new(String::deserialize(deserializer)?);
        // The program `base64` breaks its output into lines.
        text.retain(|character| !matches!(character, '\r' | '\n'));
        let engine = if text.contains(['-', '_']) { &URL_SAFE_NO_PAD } else { &STANDARD_NO_PAD };
        let bytes = engine.decode(text.trim_end_matches('='));
        bytes.map(|bytes| Self(wiped(bytes))).map_err(|_| de::Error::custom("expected base64"))
    }
}

const SEND_EMPTY: &str = "send \"\" if you mean no bytes";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::proto::{EncryptBatchRequest, WrapRequest};

    #[test]
    fn all_spellings_give_the_same_request() {
        for text in [
            r#"{"associatedData": "+/8=", "plaintext": ""}"#,
            r#"{"associated_data": "-_8", "context": null, "plaintext": ""}"#,
            "\u{feff}{\"plaintext\": \"\", \"associatedData\": \"+/\\n8=\\n\"}\r\n",
        ] {
            let request: WrapRequest = parse(text.as_bytes()).unwrap();
            assert_eq!(request.associated_data[..], [0xfb, 0xff]);
        }
    }

    #[test]
    fn errors_name_the_cause_and_no_value() {
        for (text, expected) in [
            (
                r#"{"plaintexts": "secret, expected secret"}"#,
                "field `plaintexts`: expected a sequence",
            ),
            (r#"{"plaintexts": ["secret!"]}"#, "field `plaintexts`: expected base64"),
            (
                "{\"context\": {},\n\"plaintexts\": [\"!\"],\"key\": \"a\"}",
                "field `plaintexts`: expected",
            ),
            (r#"{"plaintext": "secret"}"#, "unknown field `plaintext`"),
            (r#"["secret"]"#, "expected a JSON object"),
        ] {
            let message = parse::<EncryptBatchRequest>(text.as_bytes()).err().unwrap().message;
            assert!(message.contains(expected) && !message.contains("secret"), "{message}");
        }
    }

    #[test]
    fn errors_name_the_item_of_a_page() {
        let page = br#"{"items": [{"plaintext": ""}, {"context": "secret"}]}"#;
        let message = parse::<crate::api::items::EncryptEachRequest>(page).err().unwrap().message;
        assert!(message.starts_with("field `items`: expected a map in items[1] at"), "{message}");
    }
}
