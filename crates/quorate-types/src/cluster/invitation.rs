//! Invitations, and the codes by which people confirm what has come through a relay
//! (`docs/protocol/relay.md`). Not a stable interface.

mod pasted;

pub use self::pasted::join_arguments;
use crate::{
    encoding::codec::{CodecError, Format, Part, Reader, Writer},
    ids::{Endpoint, Jurisdiction, Millis, NodeIndex, PartyName, ProviderName},
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use quorate_crypto::{
    IdentityKey, PublicKey,
    hash::{Label, hash32},
};
use std::fmt;

/// The most bytes that a relay holds for one meeting.
pub const MAX_RELAYED: usize = 256 << 20;

/// Lets one party leave its card at a relay. It admits nobody: only a confirmed [`code`] does.
#[derive(Clone)]
pub struct Invitation {
    /// The coordinator that carries the letters.
    pub relay: Endpoint,
    /// The operator who has invited.
    pub host: PublicKey,
    /// The end of the invitation.
    pub until: Millis,
    /// What the parties meet for.
    pub occasion: Occasion,
    /// Who is invited.
    pub guest: Guest,
    /// The seed of the key by which relay and host know the guest's letters.
    seed: [u8; 32],
}

/// What the parties meet for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Occasion {
    /// A new cluster.
    Founding,
    /// A node's next identity.
    Renewal,
    /// New nodes for the keys of lost ones.
    Recovery,
    /// A new machine in the place of a lost node.
    Replacement,
}

/// An invited party, as the host describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Guest {
    /// A node.
    Node(Site),
    /// A coordinator, with the address that others dial.
    Coordinator(PartyName, Endpoint),
    /// An operator.
    Operator(PartyName),
    /// A custodian, with the place of the seed.
    Custodian(PartyName, Jurisdiction),
}

/// A node's entry in the roster, without its identity.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the fields are those of `NodeEntry`")]
pub struct Site {
    pub index: NodeIndex,
    pub name: PartyName,
    pub endpoint: Endpoint,
    pub provider: ProviderName,
    pub home: Jurisdiction,
    pub location: Jurisdiction,
}

impl Invitation {
    /// Derives an invitation from the host's secret, so that a repeated command prints the same.
    #[must_use]
    pub fn new(
        secret: &[u8; 32],
        (relay, host, until): (Endpoint, PublicKey, Millis),
        occasion: Occasion,
        guest: Guest,
    ) -> Self {
        let open = Self { relay, host, until, occasion, guest, seed: [0; 32] };
        Self { seed: hash32(Label::BOARD_HASH, &[b"QINS", secret, &open.to_bytes()]), ..open }
    }

    /// Returns the key under which the guest calls the relay.
    #[must_use]
    pub fn key(&self) -> IdentityKey {
        IdentityKey::from_seed(&self.seed)
    }

    /// Returns one word that survives mail, chat and a shell.
    #[must_use]
    pub fn to_text(&self) -> String {
        let bytes = self.to_bytes();
        format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode([&bytes[..], &check(&bytes)].concat()))
    }

    /// Reads an invitation, also one that a mail or chat program has wrapped, quoted or decorated.
    ///
    /// # Errors
    /// Fails if the text is no whole invitation, or the invitation has expired at `now`.
    pub fn from_text(text: &str, now: Millis) -> Result<Self, String> {
        let invitation = pasted::find(text)?;
        if now > invitation.until {
            let until = invitation.until;
            return Err(format!(
                "the invitation expired at {until}: ask for another, or check the clock"
            ));
        }
        Ok(invitation)
    }
}

impl Guest {
    /// Returns the party's name.
    #[must_use]
    pub fn name(&self) -> &PartyName {
        match self {
            Self::Node(Site { name, .. })
            | Self::Coordinator(name, _)
            | Self::Operator(name)
            | Self::Custodian(name, _) => name,
        }
    }

    /// Returns the program that takes this party's invitation.
    #[must_use]
    pub fn program(&self) -> &'static str {
        match self {
            Self::Node(_) => "quorate-node",
            Self::Coordinator(..) => "quorate-coordinator",
            Self::Operator(_) | Self::Custodian(..) => "quorate",
        }
    }

    /// Says that another program has to take this party's invitation.
    #[must_use]
    pub fn elsewhere(&self) -> String {
        format!("this invitation is for {self}, who runs: {} join INVITATION", self.program())
    }
}

impl From<&crate::NodeEntry> for Site {
    fn from(entry: &crate::NodeEntry) -> Self {
        let crate::NodeEntry { index, name, endpoint, provider, home, location, .. } =
            entry.clone();
        Self { index, name, endpoint, provider, home, location }
    }
}

impl fmt::Display for Guest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(Site { name, endpoint, provider, home, location, .. }) => {
                write!(f, "node {name} at {endpoint}, run by {provider} ({home}) in {location}")
            }
            Self::Coordinator(name, endpoint) => write!(f, "coordinator {name} at {endpoint}"),
            Self::Operator(name) => write!(f, "operator {name}"),
            Self::Custodian(name, place) => write!(f, "custodian {name} in {place}"),
        }
    }
}

impl fmt::Debug for Invitation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Invitation").field("guest", &self.guest).finish_non_exhaustive()
    }
}

/// Returns the code of a card or a fingerprint: 120 bits of its hash, in Crockford's base 32.
///
/// A relay that wants to swap a card must find a second one with the same code. Even one who chooses
/// both needs 2⁶⁰ steps, so no commitment has to come first.
#[must_use]
pub fn code(bytes: &[u8]) -> String {
    let hash = hash32(Label::BOARD_HASH, &[b"QCOD", bytes]);
    let bits = hash[..15].iter().fold(0, |bits, byte| bits << 8 | u128::from(*byte));
    let digits: Vec<char> =
        (0..24).rev().map(|at| char::from(DIGITS[(bits >> (5 * at)) as usize & 31])).collect();
    digits.chunks(4).map(String::from_iter).collect::<Vec<_>>().join("-")
}

/// Returns whether a person has typed this code, in any case and grouping.
#[must_use]
pub fn is_code(typed: &str, code: &str) -> bool {
    let digits = |text: &str| -> String {
        let letters = text.chars().filter(|c| c.is_alphanumeric());
        letters.collect::<String>().to_ascii_uppercase().replace('O', "0").replace(['I', 'L'], "1")
    };
    digits(typed) == digits(code)
}

fn check(bytes: &[u8]) -> [u8; 3] {
    let [a, b, c, ..] = hash32(Label::BOARD_HASH, &[b"QINC", bytes]);
    [a, b, c]
}

impl Part for Invitation {
    fn write(&self, w: &mut Writer) {
        self.relay.write(w);
        self.host.write(w);
        self.until.write(w);
        crate::Hash(self.seed).write(w);
        w.u8(match self.occasion {
            Occasion::Founding => 1,
            Occasion::Renewal => 2,
            Occasion::Recovery => 3,
            Occasion::Replacement => 4,
        });
        self.guest.name().write(w);
        match &self.guest {
            Guest::Node(site) => {
                w.u8(1);
                site.index.write(w);
                site.endpoint.write(w);
                site.provider.write(w);
                site.home.write(w);
                site.location.write(w);
            }
            Guest::Coordinator(_, endpoint) => {
                w.u8(2);
                endpoint.write(w);
            }
            Guest::Operator(_) => w.u8(3),
            Guest::Custodian(_, place) => {
                w.u8(4);
                place.write(w);
            }
        }
    }

    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let unknown = |what, tag| CodecError::invalid(what, format!("{tag} is not known here"));
        let (relay, host, until) = (Part::read(r)?, Part::read(r)?, Part::read(r)?);
        let crate::Hash(seed) = Part::read(r)?;
        let occasion = match r.u8("occasion")? {
            1 => Occasion::Founding,
            2 => Occasion::Renewal,
            3 => Occasion::Recovery,
            4 => Occasion::Replacement,
            other => return Err(unknown("occasion", other)),
        };
        let name = Part::read(r)?;
        let guest = match r.u8("guest")? {
            1 => Guest::Node(Site {
                name,
                index: Part::read(r)?,
                endpoint: Part::read(r)?,
                provider: Part::read(r)?,
                home: Part::read(r)?,
                location: Part::read(r)?,
            }),
            2 => Guest::Coordinator(name, Part::read(r)?),
            3 => Guest::Operator(name),
            4 => Guest::Custodian(name, Part::read(r)?),
            other => return Err(unknown("guest", other)),
        };
        Ok(Self { relay, host, until, occasion, guest, seed })
    }
}

impl Format for Invitation {
    const KIND: &'static str = "QINV";
}

const PREFIX: &str = "qinv_";
const DIGITS: &[u8; 32] = b"0123456789ABCDEFGHJKMNPQRSTVWXYZ";

#[cfg(test)]
mod tests {
    use super::*;

    fn invitation(name: &str) -> Invitation {
        let host = IdentityKey::from_seed(&[1; 32]).public();
        let terms = (Endpoint::new("relay.example.org:7500").unwrap(), host, Millis(1000));
        let guest = Guest::Operator(PartyName::new(name).unwrap());
        Invitation::new(&[2; 32], terms, Occasion::Founding, guest)
    }

    #[test]
    fn an_invitation_survives_mail_and_expires() {
        let text = invitation("bob").to_text();
        let wrapped = format!(" {}\r\n  {}\n", &text[..70], &text[70..]);
        let read = Invitation::from_text(&wrapped, Millis(1000)).unwrap();
        assert_eq!(read.key().public(), invitation("bob").key().public());
        assert_ne!(read.key().public(), invitation("carol").key().public());
        assert!(Invitation::from_text(&text, Millis(1001)).unwrap_err().contains("expired"));
        for end in 0..text.len() {
            assert!(Invitation::from_text(&text[..end], Millis(0)).is_err(), "{end}");
        }
    }

    #[test]
    fn a_code_is_read_as_people_type_it() {
        let shown = code(b"card");
        assert_eq!(shown.len(), 29);
        let typed =
            shown.to_lowercase().replace('-', " \u{2013} ").replace('0', "o").replace('1', "l");
        assert!(is_code(&typed, &shown));
        assert!(!is_code(&shown[..28], &shown) && !is_code("", &shown));
        assert!(!is_code(&code(b"card "), &shown));
    }
}
