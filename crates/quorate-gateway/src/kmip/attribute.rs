//! Attributes, which KMIP 1 identifies by a name and KMIP 2 by a tag.

use super::{
    error::{Error, Result},
    message::Version,
    tag::{self, Tag},
    ttlv::{Item, Value},
};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A value of an attribute. An object can have several with the same name.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Attribute {
    pub(super) name: Name,
    pub(super) value: Value,
}

/// The identity of an attribute in any version of the protocol.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub(super) enum Name {
    Standard(Tag),
    /// KMIP 1 writes these as `x-NAME`, and KMIP 2 gives them the vendor `x`.
    Custom {
        vendor: String,
        name: String,
    },
}

/// The rule under which a client may set an attribute.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Rule {
    /// A single value, given with Create or Register.
    Fixed,
    /// A single value, which can change.
    Single,
    /// Any number of values.
    Multiple,
}

impl Attribute {
    /// Parses the attributes of a Create, Register or Locate in the form of either version.
    pub(super) fn parse_all(payload: &Item) -> Result<Vec<Self>> {
        // KMIP 1 puts attributes into a template, except in Locate, where they are in the payload.
        let template = payload.optional(tag::TEMPLATE_ATTRIBUTE).unwrap_or(payload);
        if template.optional(tag::NAME).is_some() {
            return Err(Error::unsupported("a named template"));
        }
        // KMIP 2 collects them in an Attributes structure.
        let tagged = payload.all(tag::ATTRIBUTES).flat_map(Item::fields);
        template.all(tag::ATTRIBUTE).chain(tagged).map(Self::parse).collect()
    }

    pub(super) fn parse(item: &Item) -> Result<Self> {
        // In KMIP 2, a standard attribute is an item with its own tag.
        if item.tag != tag::ATTRIBUTE {
            return Ok(item.clone().into());
        }
        let value = item.required(tag::ATTRIBUTE_VALUE)?.value.clone();
        Ok(Self { name: Name::parse(item)?, value })
    }

    /// Encodes the attribute; `index` is its place among the values with its name.
    pub(super) fn to_item(&self, version: Version, index: usize) -> Item {
        let value = self.value.clone();
        let mut fields = match &self.name {
            name if !version.has_tagged_attributes() => {
                // A missing Attribute Index means zero.
                let index = (index > 0).then(|| tag::ATTRIBUTE_INDEX.count(index));
                [tag::ATTRIBUTE_NAME.text(name)].into_iter().chain(index).collect()
            }
            Name::Standard(tag) => return tag.with(value),
            Name::Custom { vendor, name } => vendor_fields(vendor, name),
        };
        fields.push(tag::ATTRIBUTE_VALUE.with(value));
        tag::ATTRIBUTE.structure(fields)
    }

    /// Checks that a client may set this attribute to a value of this type.
    ///
    /// Attributes that promise a protection, such as Extractable and Usage Limits, are refused:
    /// the server would not enforce them.
    pub(super) fn rule(&self) -> Result<Rule> {
        use Value::{DateTime, Enumeration, Integer, Structure, Text};
        // Custom attributes mean nothing to the server, so any value is accepted.
        let Name::Standard(name) = self.name else { return Ok(Rule::Multiple) };
        match (name, &self.value) {
            (tag::CRYPTOGRAPHIC_ALGORITHM, Enumeration(_))
            | (tag::CRYPTOGRAPHIC_LENGTH | tag::CRYPTOGRAPHIC_USAGE_MASK, Integer(_))
            | (tag::ORIGINAL_CREATION_DATE, DateTime(_))
            | (tag::OPERATION_POLICY_NAME, Text(_)) => Ok(Rule::Fixed),
            (tag::ACTIVATION_DATE | tag::DEACTIVATION_DATE, DateTime(_))
            | (tag::PROCESS_START_DATE | tag::PROTECT_STOP_DATE, DateTime(_))
            | (tag::COMMENT | tag::CONTACT_INFORMATION | tag::DESCRIPTION, Text(_)) => {
                Ok(Rule::Single)
            }
            (tag::NAME | tag::ALTERNATIVE_NAME | tag::LINK, Structure(_))
            | (
                tag::APPLICATION_SPECIFIC_INFORMATION | tag::CRYPTOGRAPHIC_PARAMETERS,
                Structure(_),
            )
            | (tag::OBJECT_GROUP, Text(_)) => Ok(Rule::Multiple),
            _ => Err(Error::invalid(format!("a client cannot set {name} to this value"))),
        }
    }

    pub(super) fn is(&self, tag: Tag) -> bool {
        self.name == Name::Standard(tag)
    }
}

impl From<Item> for Attribute {
    fn from(item: Item) -> Self {
        Self { name: Name::Standard(item.tag), value: item.value }
    }
}

impl Name {
    /// Parses an Attribute Name, an Attribute Reference, or the name in an Attribute.
    pub(super) fn parse(item: &Item) -> Result<Self> {
        let name = match &item.value {
            Value::Enumeration(code) => return Ok(Self::Standard(Tag(*code))),
            Value::Text(name) => name,
            _ => item.required(tag::ATTRIBUTE_NAME)?.to_text()?,
        };
        // KMIP 2 names the vendor in a field. KMIP 1 marks a client's attributes with `x-`.
        if let Some(vendor) = item.optional(tag::VENDOR_IDENTIFICATION) {
            return Ok(Self::Custom { vendor: vendor.to_text()?.into(), name: name.into() });
        }
        if let Some(name) = name.strip_prefix("x-") {
            return Ok(Self::Custom { vendor: "x".into(), name: name.into() });
        }
        let unknown = || Error::unsupported(format!("the attribute {name:?}"));
        Tag::from_name(name).map(Self::Standard).ok_or_else(unknown)
    }

    pub(super) fn to_item(&self, version: Version) -> Item {
        match self {
            // KMIP 1 names attributes by text, and KMIP 2 by reference.
            _ if !version.has_tagged_attributes() => tag::ATTRIBUTE_NAME.text(self),
            Self::Standard(name) => tag::ATTRIBUTE_REFERENCE.enumeration(name.0),
            Self::Custom { vendor, name } => {
                tag::ATTRIBUTE_REFERENCE.structure(vendor_fields(vendor, name))
            }
        }
    }

    /// Returns whether a version has the attribute. Clients reject responses with unknown ones.
    pub(super) fn exists_in(&self, version: Version) -> bool {
        match self {
            Self::Standard(tag::ALTERNATIVE_NAME | tag::ORIGINAL_CREATION_DATE) => {
                version >= Version(1, 2)
            }
            Self::Standard(tag::COMMENT | tag::DESCRIPTION) => version >= Version(1, 4),
            Self::Standard(tag::OPERATION_POLICY_NAME) => version < Version(2, 0),
            Self::Standard(_) => true,
            // KMIP 1 has no field for a vendor, only the prefix `x-`.
            Self::Custom { vendor, .. } => vendor == "x" || version >= Version(2, 0),
        }
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Standard(tag) => tag.fmt(f),
            Self::Custom { vendor, name } => write!(f, "{vendor}-{name}"),
        }
    }
}

fn vendor_fields(vendor: &str, name: &str) -> Vec<Item> {
    vec![tag::VENDOR_IDENTIFICATION.text(vendor), tag::ATTRIBUTE_NAME.text(name)]
}
