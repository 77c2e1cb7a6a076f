//! The JSON fields of a request, read as leniently as OpenBao reads them.
//!
//! Errors name a field and never quote its value, which may be a plaintext.

use crate::base::{Failure, FailureKind};
use base64::{
    Engine, alphabet,
    engine::{GeneralPurpose, general_purpose::PAD},
};
use serde_json::Value;
use zeroize::{Zeroize, Zeroizing};

/// Bytes that are wiped on drop.
pub(super) type Bytes = Zeroizing<Vec<u8>>;

/// A JSON document whose strings are wiped on drop.
pub(super) struct SecretJson(pub(super) Value);

impl Drop for SecretJson {
    fn drop(&mut self) {
        wipe(&mut self.0);
    }
}

fn wipe(value: &mut Value) {
    // serde_json parses at most 128 levels, which bounds this recursion.
    match value {
        Value::String(text) => text.zeroize(),
        Value::Array(items) => items.iter_mut().for_each(wipe),
        Value::Object(fields) => fields.values_mut().for_each(wipe),
        _ => {}
    }
}

/// Parses JSON, whatever its content type, which many clients omit or get wrong.
pub(super) fn parse(body: &[u8]) -> Result<SecretJson, Failure> {
    let body = trim(body);
    if body.is_empty() {
        return Ok(SecretJson(Value::Null));
    }
    // A parsed value can take a hundred times its text. Base64 has none of these characters.
    if body.iter().filter(|byte| matches!(byte, b',' | b'[' | b'{')).count() > MAX_VALUES {
        let reason = format!("a request has at most {MAX_VALUES} JSON values");
        return Err(Failure::new(FailureKind::TooLarge, reason));
    }
    serde_json::from_slice(body)
        .map(SecretJson)
        .map_err(|error| Failure::invalid(format!("failed to decode JSON input (UTF-8): {error}")))
}

/// Removes white space, and the byte-order mark that `curl --data @FILE` takes from an editor.
pub(super) fn trim(body: &[u8]) -> &[u8] {
    body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body).trim_ascii()
}

/// The fields of a request, or of one item of a batch. A null counts as a missing field.
#[derive(Clone, Copy)]
pub(super) struct Fields<'a>(&'a Value);

impl<'a> Fields<'a> {
    pub(super) fn new(value: &'a Value) -> Result<Self, Failure> {
        match value {
            Value::Object(_) | Value::Null => Ok(Self(value)),
            _ => Err(Failure::invalid("failed to decode JSON input: expected an object")),
        }
    }

    pub(super) fn value(self, name: &str) -> &'a Value {
        &self.0[name]
    }

    pub(super) fn text(self, name: &str) -> Result<Option<&'a str>, Failure> {
        match &self.0[name] {
            Value::Null => Ok(None),
            Value::String(text) => Ok(Some(text)),
            _ => Err(Failure::invalid(format!("{name} must be a string"))),
        }
    }

    /// Returns a field that holds a word or a number, as text.
    pub(super) fn word(self, name: &str) -> Result<Option<String>, Failure> {
        match &self.0[name] {
            Value::Number(number) => Ok(Some(number.to_string())),
            _ => Ok(self.text(name)?.map(str::to_ascii_lowercase)),
        }
    }

    /// Returns the bytes of a field in base64.
    pub(super) fn bytes(self, name: &str) -> Result<Option<Bytes>, Failure> {
        let illegal = || Failure::invalid(format!("illegal base64 data in {name}"));
        self.text(name)?.map(|text| decode(&GO_BASE64, text).ok_or_else(illegal)).transpose()
    }

    pub(super) fn number(self, name: &str) -> Result<Option<u32>, Failure> {
        let number = match &self.0[name] {
            Value::Null => return Ok(None),
            // `bao write` sends every value as a string.
            Value::String(text) => text.parse().ok(),
            value => value.as_u64().and_then(|number| number.try_into().ok()),
        };
        let illegal = || Failure::invalid(format!("{name} must be a whole number below 2^32"));
        number.map(Some).ok_or_else(illegal)
    }

    /// Returns whether a field has any value but false, zero or empty.
    pub(super) fn is_set(self, name: &str) -> bool {
        match &self.0[name] {
            Value::Array(items) => !items.is_empty(),
            Value::Object(fields) => !fields.is_empty(),
            _ => self.flag(name).unwrap_or(true),
        }
    }

    pub(super) fn has(self, name: &str) -> bool {
        !self.0[name].is_null()
    }

    /// Returns the names of the fields that are not null.
    pub(super) fn names(self) -> impl Iterator<Item = &'a str> {
        let fields = self.0.as_object().into_iter().flatten();
        fields.filter(|(_, value)| !value.is_null()).map(|(name, _)| name.as_str())
    }

    /// Returns the fields of a nested object. A missing one has none.
    pub(super) fn object(self, name: &str) -> Result<Self, Failure> {
        Self::new(&self.0[name]).map_err(|_| Failure::invalid(format!("{name} must be an object")))
    }

    /// Returns a duration in seconds: a number, or text such as `90m`, `1h30m` or `30d`.
    pub(super) fn seconds(self, name: &str) -> Result<Option<u32>, Failure> {
        let illegal = || Failure::invalid(format!("{name} must be a duration, such as 24h"));
        self.number(name).or_else(|_| {
            self.0[name].as_str().and_then(parse_duration).map(Some).ok_or_else(illegal)
        })
    }

    /// Returns a boolean, which is false if the field is missing.
    pub(super) fn flag(self, name: &str) -> Result<bool, Failure> {
        let illegal = || Failure::invalid(format!("{name} must be true or false"));
        match &self.0[name] {
            Value::Null => Ok(false),
            Value::Bool(flag) => Ok(*flag),
            // `bao write` sends every value as a string. These are the spellings that Go parses.
            Value::String(text) => match text.as_str() {
                "" | "0" | "f" | "F" | "false" | "False" | "FALSE" => Ok(false),
                "1" | "t" | "T" | "true" | "True" | "TRUE" => Ok(true),
                _ => Err(illegal()),
            },
            value => value.as_u64().filter(|bit| *bit <= 1).map(|bit| bit == 1).ok_or_else(illegal),
        }
    }

    /// Returns the items of `batch_input`, if the request has that field.
    pub(super) fn batch_input(self) -> Result<Option<Vec<Self>>, Failure> {
        match &self.0["batch_input"] {
            // Indexing gives `Null` for a missing field too.
            Value::Null => Ok(None),
            Value::Array(items) if items.is_empty() => {
                Err(Failure::invalid("missing batch input to process"))
            }
            Value::Array(items) if items.len() > MAX_BATCH => Err(Failure::new(
                FailureKind::TooLarge,
                format!("a batch has at most {MAX_BATCH} items, got {}", items.len()),
            )),
            Value::Array(items) => items.iter().map(Self::new).collect::<Result<_, _>>().map(Some),
            _ => Err(Failure::invalid("batch_input must be a list")),
        }
    }
}

pub(super) fn parse_duration(text: &str) -> Option<u32> {
    let mut seconds = 0.0_f64;
    for part in text.split_inclusive(['d', 'h', 'm', 's']) {
        let (number, unit) = part.split_at_checked(part.len() - 1)?;
        let (_, factor) = UNITS.iter().find(|(name, _)| *name == unit)?;
        if !number.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.') {
            return None;
        }
        seconds += number.parse::<f64>().ok()? * factor;
    }
    // Rounding down could give zero, which turns a setting off.
    u32::try_from(seconds.ceil() as u64).ok()
}

/// Decodes base64 and skips line breaks, as Go does: the command `base64` wraps its output.
pub(super) fn decode(engine: &impl Engine, text: &str) -> Option<Bytes> {
    // The full capacity avoids a reallocation, which would leave an unwiped copy.
    let mut joined = Zeroizing::new(String::with_capacity(text.len()));
    joined.extend(text.split(['\r', '\n']));
    let mut bytes = Bytes::default();
    engine.decode_vec(joined.as_bytes(), &mut bytes).ok()?;
    Some(bytes)
}

/// Go's standard decoder, which ignores the spare bits of the last character.
const GO_BASE64: GeneralPurpose =
    GeneralPurpose::new(&alphabet::STANDARD, PAD.with_decode_allow_trailing_bits(true));
const UNITS: [(&str, f64); 4] = [("d", 86_400.0), ("h", 3600.0), ("m", 60.0), ("s", 1.0)];
/// The most items of a batch. In the worst case each of them takes a request to the quorum.
const MAX_BATCH: usize = 10_000;
/// The most JSON values of a request: a full batch in which each item has every field.
pub(super) const MAX_VALUES: usize = 12 * MAX_BATCH;

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{prelude::*, test_runner::RngSeed};

    #[test]
    fn output_of_command_line_tools_is_accepted() {
        let body =
            parse(b"\xef\xbb\xbf{\"input\": \"YW\\r\\nJj\\n\", \"bits\": \"128\"}\r\n").unwrap();
        let fields = Fields::new(&body.0).unwrap();
        assert_eq!(**fields.bytes("input").unwrap().unwrap(), *b"abc");
        assert_eq!(fields.number("bits").unwrap(), Some(128));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..Default::default() })]

        #[test]
        fn errors_never_quote_a_value(value in r#"("hunter2"|hunter2|[\[\]{},:"\\]|-1|1e99){1,3}"#) {
            let failures = match parse(format!(r#"{{"a": {value}}}"#).as_bytes()) {
                Ok(body) => vec![Fields(&body.0).bytes("a").err(), Fields(&body.0).number("a").err()],
                Err(failure) => vec![Some(failure)],
            };
            prop_assert!(failures.iter().any(Option::is_some));
            prop_assert!(failures.iter().flatten().all(|failure| !failure.message.contains("hunter")));
        }
    }

    #[test]
    fn durations_are_read_as_go_writes_them() {
        let texts = ["0s", "720h0m0s", "1.5h", "30d", "1ms", "-1h", "h", "1é", "99999d"];
        let seconds = [Some(0), Some(2_592_000), Some(5400), Some(2_592_000)];
        assert_eq!(texts.map(parse_duration)[..4], seconds);
        assert_eq!(texts.map(parse_duration)[4..], [None; 5]);
    }

    #[test]
    fn values_are_counted_before_parsing() {
        let list = |length| format!("[{}]", vec!["0"; length].join(","));
        assert!(parse(list(MAX_VALUES).as_bytes()).is_ok());
        assert_eq!(
            parse(list(MAX_VALUES + 1).as_bytes()).err().unwrap().kind,
            FailureKind::TooLarge
        );
    }
}
