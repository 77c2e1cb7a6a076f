//! Distinguished names in DER, with any attributes and string types (RFC 5280, §4.1.2.4).

use super::elements;
use der::asn1::ObjectIdentifier;

/// A kind of attribute that a subject can state.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Kind {
    pub(super) word: &'static str,
    pub(super) id: ObjectIdentifier,
    /// The string type of its values.
    pub(super) tag: u8,
    pub(super) repeats: bool,
}

/// An attribute's identifier and its text.
type Attribute = (Vec<u8>, String);

/// Returns whether verifiers take two names for the same.
pub(super) fn is_same(a: &[u8], b: &[u8]) -> bool {
    a == b || folded(a).is_some_and(|a| Some(a) == folded(b))
}

/// Returns whether a name begins with the attributes of `base`.
pub(super) fn begins_with(name: &[u8], base: &[u8]) -> bool {
    folded(name).zip(folded(base)).is_some_and(|(name, base)| name.starts_with(&base))
}

/// Returns a name as `--subject` takes it. Bytes that could mislead a terminal are escaped.
pub(super) fn to_text(name: &[u8]) -> String {
    let attribute = |(id, value): &Attribute| {
        let known = KINDS.iter().find(|kind| kind.id.as_bytes() == &id[..]);
        let word = known.map(|kind| kind.word.to_owned()).or_else(|| {
            ObjectIdentifier::from_bytes(id).ok().map(|identifier| identifier.to_string())
        });
        let value: String = value.chars().map(escaped).collect();
        format!("{}={value}", word.as_deref().unwrap_or("?"))
    };
    let set = |set: &Vec<Attribute>| set.iter().map(attribute).collect::<Vec<_>>().join("+");
    sets(name).unwrap_or_default().iter().map(set).collect::<Vec<_>>().join(",")
}

fn escaped(character: char) -> String {
    match character {
        ',' | '+' | '\\' => format!("\\{character}"),
        ' '..='~' => character.to_string(),
        _ if character.is_alphanumeric() => character.to_string(),
        _ => character.to_string().bytes().map(|byte| format!("\\{byte:02X}")).collect(),
    }
}

/// Lists attributes as verifiers compare them: without regard to string type, case and spacing.
fn folded(name: &[u8]) -> Option<Vec<Vec<Attribute>>> {
    let mut sets = sets(name)?;
    for set in &mut sets {
        for (_, text) in set.iter_mut() {
            *text =
                text.split_ascii_whitespace().collect::<Vec<_>>().join(" ").to_ascii_lowercase();
        }
        set.sort();
    }
    Some(sets)
}

fn sets(name: &[u8]) -> Option<Vec<Vec<Attribute>>> {
    let set = |set| elements::children(set)?.into_iter().map(attribute).collect::<Option<Vec<_>>>();
    elements::children(name)?.into_iter().map(set).collect()
}

fn attribute(der: &[u8]) -> Option<Attribute> {
    let [id, value] = elements::children(der)?[..] else { return None };
    let bytes = elements::content(value)?;
    let width = match *value.first()? {
        UTF8 => 0,
        // BMPString and UniversalString. Verifiers read the other types as Latin-1.
        0x1e => 2,
        0x1c => 4,
        _ => 1,
    };
    let character = |bytes: &[u8]| {
        let number = bytes.iter().fold(0, |number, byte| (number << 8) | u32::from(*byte));
        char::from_u32(number).unwrap_or(char::REPLACEMENT_CHARACTER)
    };
    let text = match width {
        0 => String::from_utf8_lossy(bytes).into_owned(),
        _ => bytes.chunks(width).map(character).collect(),
    };
    Some((elements::content(id)?.to_vec(), text))
}

const fn kind(word: &'static str, id: &str, tag: u8, repeats: bool) -> Kind {
    Kind { word, id: ObjectIdentifier::new_unwrap(id), tag, repeats }
}

pub(super) static KINDS: [Kind; 10] = [
    kind("CN", "2.5.4.3", UTF8, false),
    kind("C", "2.5.4.6", PRINTABLE, false),
    kind("ST", "2.5.4.8", UTF8, false),
    kind("L", "2.5.4.7", UTF8, false),
    kind("O", "2.5.4.10", UTF8, false),
    kind("OU", "2.5.4.11", UTF8, true),
    kind("DC", "0.9.2342.19200300.100.1.25", IA5, true),
    kind("UID", "0.9.2342.19200300.100.1.1", UTF8, false),
    kind("serialNumber", "2.5.4.5", PRINTABLE, false),
    kind("emailAddress", "1.2.840.113549.1.9.1", IA5, false),
];
pub(super) const UTF8: u8 = 0x0c;
pub(super) const PRINTABLE: u8 = 0x13;
pub(super) const IA5: u8 = 0x16;
