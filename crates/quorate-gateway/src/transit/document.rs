//! JSON that keeps each number as it was written. `serde_json::Value` rounds numbers to 64 bits, and
//! the feature that prevents this would change how every other crate reads JSON.

use super::fields::{self, Bytes, SecretJson};
use crate::base::Failure;
use serde_json::{Deserializer, Value};
use std::collections::BTreeMap;
use zeroize::Zeroizing;

/// A JSON value, whose strings and numbers are wiped on drop.
#[derive(Clone)]
pub(super) enum Document {
    Null,
    /// The JSON text of a string, a number or a boolean.
    Scalar(Bytes),
    Array(Vec<Self>),
    /// The members, by the JSON text of their names.
    Object(BTreeMap<Vec<u8>, Self>),
}

impl Document {
    pub(super) fn parse(json: &[u8]) -> Result<Self, Failure> {
        // This checks the syntax, and bounds the size and every recursion here.
        fields::parse(json)?;
        Ok(Self::read(&mut fields::trim(json)).unwrap_or(Self::Null))
    }

    pub(super) fn from_value(value: &Value) -> Self {
        Self::read(&mut to_json(value).as_slice()).unwrap_or(Self::Null)
    }

    /// Takes the next value from valid JSON. At a closing bracket it takes that, and returns `None`.
    fn read(rest: &mut &[u8]) -> Option<Self> {
        let start = rest.iter().position(|byte| !b" \t\r\n,:".contains(byte))?;
        let json = &rest[start..];
        *rest = &json[1..];
        Some(match json[0] {
            b']' | b'}' => return None,
            b'[' => Self::Array(std::iter::from_fn(|| Self::read(rest)).collect()),
            b'{' => {
                let member = || Some((Self::read(rest)?.to_bytes().to_vec(), Self::read(rest)?));
                Self::Object(std::iter::from_fn(member).collect())
            }
            _ => {
                let mut values = Deserializer::from_slice(json).into_iter();
                let value = SecretJson(values.next()?.ok()?);
                *rest = &json[values.byte_offset()..];
                match &value.0 {
                    Value::Null => Self::Null,
                    Value::Number(_) => Self::Scalar(json[..values.byte_offset()].to_vec().into()),
                    // Each string gets one spelling, so that equal names meet.
                    other => Self::Scalar(to_json(other)),
                }
            }
        })
    }

    pub(super) fn get(&self, name: &str) -> Option<&Self> {
        let Self::Object(members) = self else { return None };
        members.get(to_json(&name.into()).as_slice())
    }

    /// Sets a member of an object.
    pub(super) fn with(mut self, name: &str, value: Self) -> Self {
        if let Self::Object(members) = &mut self {
            members.insert(to_json(&name.into()).to_vec(), value);
        }
        self
    }

    pub(super) fn is_object(&self) -> bool {
        matches!(self, Self::Object(_))
    }

    /// Applies a JSON merge patch (RFC 7386).
    pub(super) fn merge(self, patch: &Self) -> Self {
        let Self::Object(changes) = patch else { return patch.clone() };
        let mut members = if let Self::Object(members) = self { members } else { BTreeMap::new() };
        for (name, change) in changes {
            let old = members.remove(name).unwrap_or(Self::Null);
            if !matches!(change, Self::Null) {
                members.insert(name.clone(), old.merge(change));
            }
        }
        Self::Object(members)
    }

    pub(super) fn to_bytes(&self) -> Bytes {
        // `concat` and `join` allocate once, and so leave no unwiped copy.
        let concat = |parts: &[&[u8]]| Zeroizing::new(parts.concat());
        let enclose = |open: &[u8], items: Vec<Bytes>, close: &[u8]| {
            let items: Vec<&[u8]> = items.iter().map(|item| item.as_slice()).collect();
            concat(&[open, Zeroizing::new(items.join(&b',')).as_slice(), close])
        };
        match self {
            Self::Null => b"null".to_vec().into(),
            Self::Scalar(json) => json.clone(),
            Self::Array(items) => enclose(b"[", items.iter().map(Self::to_bytes).collect(), b"]"),
            Self::Object(members) => {
                let members = members.iter().map(|(name, value)| {
                    concat(&[name.as_slice(), b":", value.to_bytes().as_slice()])
                });
                enclose(b"{", members.collect(), b"}")
            }
        }
    }
}

fn to_json(value: &Value) -> Bytes {
    value.to_string().into_bytes().into()
}
