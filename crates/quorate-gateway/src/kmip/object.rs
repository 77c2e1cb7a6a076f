//! A managed object and its life cycle (KMIP 1.4, section 3.22). Time is an argument.

use super::{
    attribute::{Attribute, Rule},
    error::{Error, Reason, Result},
    tag::{self, Tag},
    ttlv::{Blob, Item, Value},
};
use serde::{Deserialize, Serialize};

// Object Type.
pub(super) const SYMMETRIC_KEY: u32 = 2;
pub(super) const SECRET_DATA: u32 = 7;

/// Everything that the store keeps of an object.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Object {
    pub(super) id: String,
    /// The name in the certificate of the client that has made the object.
    pub(super) owner: String,
    /// The position in the order of creation, which the store assigns. Dates have only seconds.
    pub(super) sequence: u64,
    pub(super) object_type: u32,
    /// `None` once the object is destroyed.
    pub(super) material: Option<Material>,
    /// The state at the last change. Dates may have advanced it since.
    state: State,
    attributes: Vec<Attribute>,
}

/// The source of an object's secret.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Material {
    /// A quorum derives the secret from the identifier, with the Quorate key of this name.
    Derived(String),
    /// A quorum decrypts this ciphertext, which holds the registered structure in TTLV.
    Wrapped(Blob),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum State {
    PreActive = 1,
    Active = 2,
    Deactivated = 3,
    Compromised = 4,
    Destroyed = 5,
    DestroyedCompromised = 6,
}

/// A use of a key by the server, with its bit in the Cryptographic Usage Mask.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Usage {
    Encrypt = 4,
    Decrypt = 8,
}

impl Object {
    pub(super) fn new(
        id: String,
        owner: &str,
        object_type: u32,
        material: Material,
        now: i64,
    ) -> Self {
        let dates = [tag::INITIAL_DATE, tag::LAST_CHANGE_DATE].map(|name| name.date(now).into());
        Self {
            id,
            owner: owner.into(),
            sequence: 0,
            object_type,
            material: Some(material),
            state: State::PreActive,
            attributes: dates.into(),
        }
    }

    /// Adds the attributes of a Create or Register.
    pub(super) fn with_attributes(mut self, attributes: Vec<Attribute>) -> Result<Self> {
        for attribute in attributes {
            // Clients repeat the Key Block's algorithm and length as attributes.
            if !self.attributes.contains(&attribute) {
                self.push(attribute)?;
            }
        }
        Ok(self)
    }

    pub(super) fn state(&self, now: i64) -> State {
        let has_passed = |name| self.date(name).is_some_and(|date| date <= now);
        // No timer changes an object. Its dates take effect here, whenever the state is read.
        match self.state {
            State::PreActive if !has_passed(tag::ACTIVATION_DATE) => State::PreActive,
            State::PreActive | State::Active if has_passed(tag::DEACTIVATION_DATE) => {
                State::Deactivated
            }
            State::PreActive => State::Active,
            state => state,
        }
    }

    /// Returns all attributes, with those that the server computes.
    pub(super) fn attributes(&self, now: i64) -> Vec<Attribute> {
        let computed = [
            tag::UNIQUE_IDENTIFIER.text(&self.id),
            tag::OBJECT_TYPE.enumeration(self.object_type),
            tag::STATE.enumeration(self.state(now) as u32),
        ];
        computed.into_iter().map(Attribute::from).chain(self.attributes.clone()).collect()
    }

    /// Returns the names that the object occupies. A destroyed one has given them back.
    pub(super) fn names(&self) -> impl Iterator<Item = &Attribute> {
        self.attributes
            .iter()
            .filter(|attribute| self.material.is_some() && attribute.is(tag::NAME))
    }

    /// Checks that the object's state, dates and usage mask permit a use.
    pub(super) fn permit(&self, usage: Usage, now: i64) -> Result<()> {
        match (self.state(now), usage) {
            // A revoked key still opens what it has protected.
            (State::Active, _) | (State::Deactivated | State::Compromised, Usage::Decrypt) => {}
            (state, _) => return Err(wrong_state(state, "it must be active")),
        }
        let obstacle = match (usage, self.value(tag::CRYPTOGRAPHIC_USAGE_MASK)) {
            (_, Some(Value::Integer(mask))) if mask & usage as i32 == 0 => {
                tag::CRYPTOGRAPHIC_USAGE_MASK
            }
            (Usage::Encrypt, _) if self.date(tag::PROTECT_STOP_DATE).is_some_and(|at| at < now) => {
                tag::PROTECT_STOP_DATE
            }
            // A missing date is `None`, which sorts before every time and so forbids nothing.
            (Usage::Decrypt, _) if self.date(tag::PROCESS_START_DATE) > Some(now) => {
                tag::PROCESS_START_DATE
            }
            _ => return Ok(()),
        };
        Err(Error::new(Reason::PermissionDenied, format!("the {obstacle} forbids {usage:?}")))
    }

    /// Returns the first value of a stored attribute.
    pub(super) fn value(&self, name: Tag) -> Option<&Value> {
        Some(&self.attributes.iter().find(|attribute| attribute.is(name))?.value)
    }

    fn date(&self, name: Tag) -> Option<i64> {
        match *self.value(name)? {
            Value::DateTime(seconds) => Some(seconds),
            _ => None,
        }
    }

    pub(super) fn activate(&mut self, now: i64) -> Result<()> {
        match self.state(now) {
            State::PreActive => self.enter(State::Active, tag::ACTIVATION_DATE, now),
            state => return Err(wrong_state(state, "it cannot be activated")),
        }
        Ok(())
    }

    /// Applies the payload of a Revoke.
    pub(super) fn revoke(&mut self, payload: &Item, now: i64) -> Result<()> {
        let reason = payload.required(tag::REVOCATION_REASON)?;
        let code = reason.required(tag::REVOCATION_REASON_CODE)?.to_enumeration()?;
        let is_compromise = matches!(code, KEY_COMPROMISE | CA_COMPROMISE);
        match self.state(now) {
            State::PreActive | State::Active | State::Deactivated if is_compromise => {
                self.enter(State::Compromised, tag::COMPROMISE_DATE, now)
            }
            // A compromise can come to light after the key was destroyed.
            State::Destroyed if is_compromise => {
                self.enter(State::DestroyedCompromised, tag::COMPROMISE_DATE, now)
            }
            State::Active => self.enter(State::Deactivated, tag::DEACTIVATION_DATE, now),
            state => return Err(wrong_state(state, "it cannot be revoked for this reason")),
        }
        // A revocation must not fail for lack of room. So it is exempt from the limit on
        // attributes, and keeps only parts of a bounded size.
        let message = reason.optional(tag::REVOCATION_MESSAGE).and_then(shortened_message);
        let code = tag::REVOCATION_REASON_CODE.enumeration(code);
        self.set(tag::REVOCATION_REASON.structure([code].into_iter().chain(message)));
        if let Some(date) = payload.optional(tag::COMPROMISE_OCCURRENCE_DATE)
            && matches!(date.value, Value::DateTime(_) | Value::DateTimeExtended(_))
        {
            self.set(date.clone());
        }
        Ok(())
    }

    pub(super) fn destroy(&mut self, now: i64) -> Result<()> {
        let next = match self.state(now) {
            State::PreActive | State::Deactivated => State::Destroyed,
            State::Compromised => State::DestroyedCompromised,
            State::Active => return Err(wrong_state(State::Active, "revoke it first")),
            State::Destroyed | State::DestroyedCompromised => return Err(Error::no_object()),
        };
        self.enter(next, tag::DESTROY_DATE, now);
        // The record stays. Without it, `--recover` would bring a derived key back.
        self.material = None;
        Ok(())
    }

    /// Adds a value, and returns its index among those with its name.
    pub(super) fn add(&mut self, attribute: Attribute, now: i64) -> Result<usize> {
        self.begin_change(&attribute, now)?;
        self.push(attribute)
    }

    /// Replaces the value that equals `current`, or else the one at `index`.
    pub(super) fn modify(
        &mut self,
        new: Attribute,
        current: Option<&Attribute>,
        index: usize,
        now: i64,
    ) -> Result<()> {
        self.begin_change(&new, now)?;
        let mut values = self.attributes.iter_mut().filter(|old| old.name == new.name);
        // KMIP 2 selects the value by its content, KMIP 1 by its index.
        let old = match current {
            Some(current) => values.find(|old| *old == current),
            None => values.nth(index),
        };
        let old =
            old.ok_or_else(|| Error::invalid(format!("the object has no such {}", new.name)))?;
        *old = new;
        // If this fails, the store discards the changed copy.
        self.check_size()
    }

    fn begin_change(&mut self, attribute: &Attribute, now: i64) -> Result<()> {
        let state = self.state(now);
        // A date that has taken effect is history: moving it would bring an earlier state back.
        let is_history = (attribute.is(tag::ACTIVATION_DATE) && state != State::PreActive)
            || (attribute.is(tag::DEACTIVATION_DATE)
                && !matches!(state, State::PreActive | State::Active));
        if is_history || attribute.rule()? == Rule::Fixed {
            let message = format!("{} can no longer change", attribute.name);
            return Err(Error::new(Reason::PermissionDenied, message));
        }
        self.set(tag::LAST_CHANGE_DATE.date(now));
        Ok(())
    }

    fn push(&mut self, attribute: Attribute) -> Result<usize> {
        // An attribute's index counts the earlier values of the same name.
        let index = self.attributes.iter().filter(|other| other.name == attribute.name).count();
        if attribute.rule()? != Rule::Multiple && index > 0 {
            return Err(Error::invalid(format!("{} has a value already", attribute.name)));
        }
        self.attributes.push(attribute);
        self.check_size()?;
        Ok(index)
    }

    /// Limits what clients add. The server's own dates are exempt, so a full object can be destroyed.
    fn check_size(&self) -> Result<()> {
        let size = |attribute: &Attribute| {
            attribute.name.to_string().len() + attribute.value.encoded_len()
        };
        if self.attributes.iter().map(size).sum::<usize>() > MAX_ATTRIBUTES {
            return Err(Error::invalid(format!("attributes have at most {MAX_ATTRIBUTES} bytes")));
        }
        Ok(())
    }

    fn enter(&mut self, state: State, date: Tag, now: i64) {
        self.state = state;
        self.set(date.date(now));
        self.set(tag::LAST_CHANGE_DATE.date(now));
    }

    fn set(&mut self, item: Item) {
        self.attributes.retain(|attribute| !attribute.is(item.tag));
        self.attributes.push(item.into());
    }
}

fn shortened_message(message: &Item) -> Option<Item> {
    let text: String = message.to_text().ok()?.chars().take(MAX_REVOCATION_MESSAGE).collect();
    Some(message.tag.text(text))
}

fn wrong_state(state: State, consequence: &str) -> Error {
    Error::new(Reason::PermissionDenied, format!("the object is {state:?}: {consequence}"))
}

// Revocation Reason Code.
const KEY_COMPROMISE: u32 = 2;
const CA_COMPROMISE: u32 = 3;

/// Bytes of one object's attributes, all of which the server keeps in memory.
const MAX_ATTRIBUTES: usize = 8 * 1024;
/// Characters that are kept of a Revocation Message: room for a sentence and a ticket's address.
const MAX_REVOCATION_MESSAGE: usize = 256;
