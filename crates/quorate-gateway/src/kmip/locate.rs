//! The criteria of a Locate (KMIP 1.4, section 4.9).

use super::{
    attribute::Attribute,
    error::{Error, Result},
    object::Object,
    tag,
    ttlv::{Item, Value},
};

/// A filter for objects, with the requested page of results.
pub(super) struct Search {
    criteria: Vec<Attribute>,
    storage_mask: usize,
    pub(super) offset: usize,
    pub(super) limit: usize,
}

impl Search {
    pub(super) fn parse(payload: &Item) -> Result<Self> {
        // Clients in C send zero for a field that they have not set.
        let number = |name, default| -> Result<usize> {
            let number = payload.optional(name).map(Item::to_count).transpose()?;
            Ok(number.filter(|number| *number > 0).unwrap_or(default))
        };
        let criteria = Attribute::parse_all(payload)?;
        // An empty result would tell the client that it has no such object.
        if let Some(criterion) = criteria.iter().find(|criterion| !criterion.is_kept()) {
            let feature = format!("a Locate by {}", criterion.name);
            return Err(Error::unsupported(feature, "the server keeps no such value"));
        }
        Ok(Self {
            criteria,
            storage_mask: number(tag::STORAGE_STATUS_MASK, ONLINE)?,
            offset: number(tag::OFFSET_ITEMS, 0)?,
            limit: number(tag::MAXIMUM_ITEMS, usize::MAX)?,
        })
    }

    /// Returns a Name Value that every match has.
    pub(super) fn name(&self) -> Option<&str> {
        self.criteria.iter().flat_map(Attribute::name_values).find(|name| !name.is_empty())
    }

    pub(super) fn matches(&self, object: &Object, now: i64) -> bool {
        // Storage Status Mask has a bit for each status. A destroyed object has no material.
        let storage = if object.material.is_some() { ONLINE } else { DESTROYED };
        let attributes = object.attributes(now);
        let is_met = |criterion| attributes.iter().any(|actual| self.meets(actual, criterion));
        self.storage_mask & storage != 0 && self.criteria.iter().all(is_met)
    }

    fn meets(&self, actual: &Attribute, criterion: &Attribute) -> bool {
        match (&actual.value, &criterion.value) {
            _ if actual.name != criterion.name => false,
            (Value::Integer(mask), Value::Integer(bits))
                if actual.is(tag::CRYPTOGRAPHIC_USAGE_MASK) =>
            {
                // The object must permit all requested uses, and may permit more.
                mask & bits == *bits
            }
            // A criterion may leave fields of a structure out.
            (Value::Structure(fields), Value::Structure(wanted)) => {
                wanted.iter().all(|field| fields.contains(field))
            }
            // Two dates with one name are the ends of a range.
            (Value::DateTime(date), Value::DateTime(_)) => {
                let mut ends = self.criteria.iter().filter_map(|end| match end.value {
                    Value::DateTime(seconds) if end.name == criterion.name => Some(seconds),
                    _ => None,
                });
                ends.clone().any(|end| end <= *date) && ends.any(|end| end >= *date)
            }
            (actual, wanted) => actual == wanted,
        }
    }
}

// Bits of the Storage Status Mask.
const ONLINE: usize = 1;
const DESTROYED: usize = 4;
