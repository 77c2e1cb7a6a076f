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
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Attribute {
    pub(super) name: Name,
    pub(super) value: Value,
    /// The Attribute Index, which stays when other values are deleted. Comparisons ignore it.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(super) index: usize,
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
    /// A single value, which cannot change once it is set.
    Fixed,
    /// A single value, which can change.
    Single,
    /// Any number of values.
    Multiple,
}

impl Attribute {
    /// Returns the texts by which a Name is found: a malformed one by the empty text.
    pub(super) fn name_values(&self) -> impl Iterator<Item = &str> {
        let fields = match &self.value {
            Value::Structure(fields) if self.is(tag::NAME) => &fields[..],
            _ => &[],
        };
        let values = fields.iter().filter(|field| field.tag == tag::NAME_VALUE);
        let mut texts = values.filter_map(|field| field.to_text().ok()).peekable();
        let is_malformed = self.is(tag::NAME) && texts.peek().is_none();
        texts.chain(is_malformed.then_some(""))
    }

    /// Parses the attributes of a Create, Register or Locate in the form of either version.
    pub(super) fn parse_all(payload: &Item) -> Result<Vec<Self>> {
        // KMIP 1 puts attributes into a template, except in Locate, where they are in the payload.
        let mut attributes = Self::parse_set(payload, [tag::TEMPLATE_ATTRIBUTE, tag::ATTRIBUTES])?;
        for item in payload.all(tag::ATTRIBUTE) {
            attributes.push(Self::parse(item)?);
        }
        Ok(attributes)
    }

    /// Parses the attributes in a template of KMIP 1, or in its counterpart of KMIP 2.
    pub(super) fn parse_set(payload: &Item, [template, tagged]: [Tag; 2]) -> Result<Vec<Self>> {
        if payload.all(template).any(|template| template.optional(tag::NAME).is_some()) {
            return Err(Error::unsupported("a named template", "send its attributes"));
        }
        payload.all(template).try_for_each(|template| template.only(&[tag::ATTRIBUTE]))?;
        let sets = payload.all(template).chain(payload.all(tagged));
        sets.flat_map(Item::fields).map(Self::parse).collect()
    }

    pub(super) fn parse(item: &Item) -> Result<Self> {
        // In KMIP 2, a standard attribute is an item with its own tag.
        if item.tag != tag::ATTRIBUTE {
            return Ok(item.clone().into());
        }
        let value = item.required(tag::ATTRIBUTE_VALUE)?.value.clone();
        let index = item.optional(tag::ATTRIBUTE_INDEX).map_or(Ok(0), Item::to_count)?;
        Ok(Self { name: Name::parse(item)?, value, index })
    }

    /// Returns the first value of a standard attribute as an item with its own tag.
    pub(super) fn find(attributes: &[Self], name: Tag) -> Option<Item> {
        Some(name.with(attributes.iter().find(|attribute| attribute.is(name))?.value.clone()))
    }

    /// Puts `defaults` before `own`, except the single values that `own` has too.
    pub(super) fn overlay(mut defaults: Vec<Self>, own: Vec<Self>) -> Vec<Self> {
        defaults.retain(|old| old.is_multiple() || own.iter().all(|new| new.name != old.name));
        defaults.extend(own);
        defaults
    }

    pub(super) fn to_item(&self, version: Version) -> Item {
        let value = self.value.clone();
        let mut fields = match &self.name {
            name if !version.has_tagged_attributes() => {
                // A missing Attribute Index means zero, but clients read it to select a value.
                let has_index = self.index > 0 || (self.is_multiple() && version > Version(1, 0));
                let index = has_index.then(|| tag::ATTRIBUTE_INDEX.count(self.index));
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
    /// Attributes that promise a protection that the server does not enforce, such as Usage Limits,
    /// are refused.
    pub(super) fn rule(&self) -> Result<Rule> {
        self.find_rule().ok_or_else(|| {
            Error::invalid(format!("a client cannot set {} to this value: leave it out", self.name))
        })
    }

    pub(super) fn is_multiple(&self) -> bool {
        self.find_rule() == Some(Rule::Multiple)
    }

    /// Returns whether an object can have this attribute.
    pub(super) fn is_kept(&self) -> bool {
        self.find_rule().is_some() || SET_BY_SERVER.into_iter().any(|name| self.is(name))
    }

    fn find_rule(&self) -> Option<Rule> {
        use Value::{Boolean, DateTime, Enumeration, Integer, Structure, Text};
        // Custom attributes mean nothing to the server, so any value is accepted.
        let Name::Standard(name) = self.name else { return Some(Rule::Multiple) };
        match (name, &self.value) {
            (tag::CRYPTOGRAPHIC_ALGORITHM | tag::CERTIFICATE_TYPE, Enumeration(_))
            | (tag::CRYPTOGRAPHIC_LENGTH | tag::CRYPTOGRAPHIC_USAGE_MASK, Integer(_))
            | (tag::CERTIFICATE_LENGTH, Integer(_))
            | (tag::CRYPTOGRAPHIC_DOMAIN_PARAMETERS, Structure(_))
            | (tag::SENSITIVE | tag::EXTRACTABLE, Boolean(_))
            | (tag::ORIGINAL_CREATION_DATE, DateTime(_)) => Some(Rule::Fixed),
            (tag::ACTIVATION_DATE | tag::DEACTIVATION_DATE, DateTime(_))
            | (tag::PROCESS_START_DATE | tag::PROTECT_STOP_DATE, DateTime(_))
            | (tag::COMMENT | tag::CONTACT_INFORMATION | tag::DESCRIPTION, Text(_))
            | (tag::OPERATION_POLICY_NAME, Text(_)) => Some(Rule::Single),
            (tag::NAME | tag::ALTERNATIVE_NAME | tag::LINK, Structure(_))
            | (
                tag::APPLICATION_SPECIFIC_INFORMATION | tag::CRYPTOGRAPHIC_PARAMETERS,
                Structure(_),
            )
            | (tag::OBJECT_GROUP, Text(_)) => Some(Rule::Multiple),
            _ => None,
        }
    }

    pub(super) fn is(&self, tag: Tag) -> bool {
        self.name == Name::Standard(tag)
    }
}

impl From<Item> for Attribute {
    fn from(item: Item) -> Self {
        Self { name: Name::Standard(item.tag), value: item.value, index: 0 }
    }
}

impl PartialEq for Attribute {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name && self.value == other.value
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
        let unknown = || {
            let name: String = name.chars().take(MAX_QUOTED_NAME).collect();
            Error::unsupported(
                format!("the attribute {name:?}"),
                "begin a name of your own with x-",
            )
        };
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
            Self::Standard(tag::CERTIFICATE_LENGTH) => version >= Version(1, 1),
            Self::Standard(tag::COMMENT | tag::DESCRIPTION | tag::SENSITIVE | tag::EXTRACTABLE) => {
                version >= Version(1, 4)
            }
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

fn is_zero(index: &usize) -> bool {
    *index == 0
}

/// The attributes that only the server sets.
const SET_BY_SERVER: [Tag; 9] = [
    tag::UNIQUE_IDENTIFIER,
    tag::OBJECT_TYPE,
    tag::STATE,
    tag::INITIAL_DATE,
    tag::LAST_CHANGE_DATE,
    tag::DESTROY_DATE,
    tag::COMPROMISE_DATE,
    tag::COMPROMISE_OCCURRENCE_DATE,
    tag::REVOCATION_REASON,
];
/// Characters of an unknown name that an error repeats.
const MAX_QUOTED_NAME: usize = 64;
