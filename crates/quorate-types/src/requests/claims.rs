//! Claims: names and values that a client states about its caller, such as the AWS principal for
//! which a gateway acts.
//!
//! Claims are part of the bytes that the client signs, so a coordinator can neither change nor
//! remove them, and each node's audit entry contains them. No ciphertext is bound to them. Nodes
//! cannot check that a claim is true: a condition on claims restricts the callers of an honest
//! client, not a thief of the client's identity.

use crate::{
    encoding::{
        codec::{CodecError, Format, Part, Reader, Writer, ascending},
        text::quoted,
    },
    requests::request::RequestHead,
};
use std::{collections::BTreeMap, fmt};

/// The most claims of a request, and the most that a grant requires.
pub const MAX_CLAIMS: usize = 16;
/// The longest name of a claim, in bytes.
pub const MAX_CLAIM_NAME: usize = 64;
/// The longest value of a claim, in bytes. An Amazon Resource Name can be this long.
pub const MAX_CLAIM_VALUE: usize = 2048;
/// The most bytes in all names and values of a request's claims. They fit into a head beside the
/// largest encryption context.
pub const MAX_CLAIM_BYTES: usize = 6 * 1024;
/// The most values that a grant accepts for one claim.
pub const MAX_ACCEPTED_VALUES: usize = 32;

/// The claim by which a gateway states whether a request to a wrap key is to `encrypt` or to `decrypt`.
/// Nodes get the same request for both, and cannot check it.
pub const WRAP_DIRECTION: &str = "wrap.direction";

/// The claims of a request.
///
/// ```
/// use quorate_types::Claims;
///
/// let claims = Claims::new().with("gateway", "billing")?.with("user", "Ada Lovelace")?;
/// assert_eq!(claims.to_string(), r#"gateway=billing, user="Ada Lovelace""#);
/// # Ok::<(), quorate_types::CodecError>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Claims(BTreeMap<String, String>);

impl Claims {
    /// Returns an empty set of claims.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Builds the claims from pairs of names and values.
    ///
    /// # Errors
    /// [`CodecError`] as for [`Claims::with`].
    pub fn from_pairs<N: Into<String>, V: Into<String>>(
        pairs: impl IntoIterator<Item = (N, V)>,
    ) -> Result<Self, CodecError> {
        pairs.into_iter().try_fold(Self::new(), |claims, (name, value)| claims.with(name, value))
    }

    /// Adds a claim. Its name consists of ASCII letters, digits and `._-:/`; its value is any text.
    ///
    /// # Errors
    /// [`CodecError`] for an invalid or repeated name, and past one of this module's limits.
    pub fn with(
        mut self,
        name: impl Into<String>,
        value: impl Into<String>,
    ) -> Result<Self, CodecError> {
        let name = name.into();
        let value = value.into();
        check_name(&name)?;
        check_limit(VALUE, value.len(), MAX_CLAIM_VALUE)?;
        // If a later claim replaced an earlier one, a caller's data could override the gateway's.
        if self.0.insert(name, value).is_some() {
            return Err(CodecError::invalid(NAME, "must not occur twice"));
        }
        check_limit("claims", self.0.len(), MAX_CLAIMS)?;
        // The limits on single claims alone would allow more bytes than a head can have.
        let size = self.0.iter().map(|(name, value)| name.len() + value.len()).sum();
        check_limit("bytes of all claims", size, MAX_CLAIM_BYTES)?;
        Ok(self)
    }

    /// Returns the pairs of names and values.
    #[must_use]
    pub fn pairs(&self) -> &BTreeMap<String, String> {
        &self.0
    }

    /// Returns whether there is no claim.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl fmt::Display for Claims {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pairs: Vec<_> = self.0.iter().map(|(name, value)| pair_text(name, value)).collect();
        f.write_str(&pairs.join(", "))
    }
}

impl Part for Claims {
    fn write(&self, w: &mut Writer) {
        w.u16(u16::try_from(self.0.len()).unwrap_or(u16::MAX));
        for (name, value) in &self.0 {
            w.bytes(name.as_bytes());
            w.bytes(value.as_bytes());
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let count = usize::from(r.u16("claims")?);
        // The count comes from the input, so it is bounded before it sizes the allocation.
        check_limit("claims", count, MAX_CLAIMS)?;
        let mut pairs = Vec::with_capacity(count);
        for _ in 0..count {
            pairs.push((r.text(MAX_CLAIM_NAME, NAME)?, r.text(MAX_CLAIM_VALUE, VALUE)?));
        }
        // The map would accept any sequence, and a request would have several encodings.
        ascending(&pairs, "claims", |(name, _)| *name)?;
        Self::from_pairs(pairs)
    }
}

/// A claim that a grant requires of each request, with the values that it accepts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RequiredClaim {
    name: String,
    values: Vec<String>,
}

impl RequiredClaim {
    /// Requires the claim to have one of these values.
    ///
    /// # Errors
    /// [`CodecError`] for a name or value that no claim can have, for more than
    /// [`MAX_ACCEPTED_VALUES`] values, and for none.
    pub fn new(name: &str, values: &[&str]) -> Result<Self, CodecError> {
        // An empty list encodes "any value", which a caller whose list has run empty does not mean.
        if values.is_empty() {
            let rule = "must not be empty: withdraw the grant to accept no caller, or use \
                        `RequiredClaim::any` to accept every value";
            return Err(CodecError::invalid(VALUES, rule));
        }
        Self::checked(name, values)
    }

    /// Requires the claim, with any value.
    ///
    /// # Errors
    /// [`CodecError`] for a name that no claim can have.
    pub fn any(name: &str) -> Result<Self, CodecError> {
        Self::checked(name, &[])
    }

    fn checked(name: &str, values: &[&str]) -> Result<Self, CodecError> {
        check_name(name)?;
        let mut values: Vec<String> = values.iter().map(ToString::to_string).collect();
        // The decoder accepts only strictly ascending values.
        values.sort();
        values.dedup();
        check_limit(VALUES, values.len(), MAX_ACCEPTED_VALUES)?;
        values.iter().try_for_each(|value| check_limit(VALUE, value.len(), MAX_CLAIM_VALUE))?;
        Ok(Self { name: name.to_owned(), values })
    }

    /// Returns the name of the claim.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the accepted values, ascending. The list is empty if any value is accepted.
    #[must_use]
    pub fn values(&self) -> &[String] {
        &self.values
    }

    /// Returns whether a request's claims meet the requirement.
    #[must_use]
    pub fn is_in(&self, claims: &Claims) -> bool {
        let stated = claims.0.get(&self.name);
        // Values are compared exactly. No character is a wildcard.
        stated.is_some_and(|value| self.values.is_empty() || self.values.contains(value))
    }
}

impl fmt::Display for RequiredClaim {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.values.is_empty() {
            return f.write_str(&self.name);
        }
        let pairs: Vec<_> = self.values.iter().map(|value| pair_text(&self.name, value)).collect();
        f.write_str(&pairs.join(" or "))
    }
}

impl Part for RequiredClaim {
    fn write(&self, w: &mut Writer) {
        w.bytes(self.name.as_bytes());
        w.u16(u16::try_from(self.values.len()).unwrap_or(u16::MAX));
        self.values.iter().for_each(|value| w.bytes(value.as_bytes()));
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let name = r.text(MAX_CLAIM_NAME, NAME)?;
        let count = usize::from(r.u16(VALUES)?);
        check_limit(VALUES, count, MAX_ACCEPTED_VALUES)?;
        let values = (0..count).map(|_| r.text(MAX_CLAIM_VALUE, VALUE));
        let values = values.collect::<Result<Vec<_>, _>>()?;
        // `checked` would sort the values, and so hide a second encoding.
        ascending(&values, VALUES, |value| *value)?;
        Self::checked(name, &values)
    }
}

/// The head of a request with its claims: all that a client signs.
///
/// Without claims the bytes are those of the [`RequestHead`], version 1 of the format. With claims
/// they are version 2, which a node that cannot log claims refuses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeadWithClaims {
    /// The head of the request.
    pub head: RequestHead,
    /// The client's statements about its caller.
    pub claims: Claims,
}

impl Part for HeadWithClaims {
    fn write(&self, w: &mut Writer) {
        // The head comes first, so that the client's key is at the same position in both versions.
        self.head.write(w);
        self.claims.write(w);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { head: Part::read(r)?, claims: Part::read(r)? })
    }
}

impl Format for HeadWithClaims {
    const KIND: &'static str = RequestHead::KIND;
    const VERSION: u16 = 2;

    fn to_bytes(&self) -> Vec<u8> {
        // Nodes that know no claims can still serve every request that has none.
        if self.claims.is_empty() {
            return self.head.to_bytes();
        }
        let mut w = Writer::new();
        w.raw(Self::KIND.as_bytes());
        w.u16(Self::VERSION);
        self.write(&mut w);
        w.finish()
    }

    fn read_from(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        if r.array::<4>("format kind")? != Self::KIND.as_bytes() {
            return Err(CodecError::Kind { expected: Self::KIND });
        }
        match r.u16("format version")? {
            // Version 1 is the bare head. Version 2 adds the claims.
            RequestHead::VERSION => Ok(Self { head: Part::read(r)?, claims: Claims::new() }),
            Self::VERSION => {
                let request = Self::read(r)?;
                // Each request has one encoding, and that of a request without claims is version 1.
                if request.claims.is_empty() {
                    return Err(CodecError::invalid("claims", "version 2 needs at least one"));
                }
                Ok(request)
            }
            got => Err(CodecError::Version { kind: Self::KIND, known: Self::VERSION, got }),
        }
    }
}

/// Formats `name=value`. A value comes from a stranger, so it is quoted and escaped if it could
/// look like another claim or another line of a log, or could control a terminal.
fn pair_text(name: &str, value: &str) -> String {
    format!("{name}={}", quoted(value))
}

fn check_name(name: &str) -> Result<(), CodecError> {
    check_limit(NAME, name.len(), MAX_CLAIM_NAME)?;
    // Names are printed unquoted, so they must not contain `=`, `,` or control characters.
    if name.is_empty() || !name.chars().all(is_name_char) {
        return Err(CodecError::invalid(NAME, "must consist of ASCII letters, digits and ._-:/"));
    }
    Ok(())
}

fn is_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || "._-:/".contains(c)
}

fn check_limit(what: &'static str, got: usize, max: usize) -> Result<(), CodecError> {
    if got > max {
        return Err(CodecError::TooLong { what, max, got });
    }
    Ok(())
}

// The names of fields in errors.
const NAME: &str = "name of a claim";
const VALUE: &str = "bytes in the value of a claim";
const VALUES: &str = "accepted values of a claim";
