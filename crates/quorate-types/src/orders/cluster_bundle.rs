//! The bundle of a new cluster: a public file with the first roster and the first orders, the same
//! for every machine.
//!
//! It is text with armored parts, and is accepted wherever a roster file is. The roster is the last
//! part, so a file that is still being copied either has no complete roster, or already has every
//! order.
//!
//! The operators' signatures alone prove nothing to a party that does not know the cluster, because
//! anybody can invent operators and sign with their keys. So each party knows some of the operators
//! beforehand, the *founders*, and accepts a bundle only if all of them have signed its first
//! roster.

use crate::{
    cluster::{
        roster::{Cluster, OperatorEntry, RosterError},
        roster_chain::RosterChain,
    },
    encoding::{
        armor::{self, Title},
        codec::CodecError,
    },
    ids::{NameError, parse_public_key},
    orders::order::SignedOrder,
};
use quorate_crypto::{PublicKey, hash::Label};

/// The file name under which homes look for the bundle.
pub const FILE: &str = "cluster.bundle";
/// The file in a home that lists the founders' public keys, one on each line ([`founders_text`]).
pub const FOUNDERS: &str = "founders";

/// The most orders that a bundle can have.
const MAX_ORDERS: usize = 1024;

/// The first roster and orders, which the parties of a new cluster need.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterBundle {
    /// The chain of rosters.
    pub rosters: RosterChain,
    /// The first orders, in the sequence in which nodes apply them.
    pub orders: Vec<SignedOrder>,
}

impl ClusterBundle {
    /// Returns the bundle as text, the content of [`FILE`].
    #[must_use]
    pub fn to_text(&self) -> String {
        // The roster comes last, so that a file that is cut short never parses.
        let mut text = String::from(ABOUT);
        text.extend(self.orders.iter().map(|order| armor::write(Title::ORDER, order)));
        text.push_str(&self.rosters.to_text());
        text
    }

    /// Reads a bundle. The file of a roster is a bundle without orders.
    ///
    /// # Errors
    /// [`CodecError`]; also for an incomplete file.
    pub fn from_text(text: &str) -> Result<Self, CodecError> {
        let rosters = RosterChain::from_text(text)?;
        // The roster is last in the text. With it complete, no order is missing.
        let parts = armor::parts(text).filter(|part| part.title == Title::ORDER.0);
        let orders: Vec<SignedOrder> =
            parts.map(|part| armor::read(Title::ORDER, part.text)).collect::<Result<_, _>>()?;
        if orders.len() > MAX_ORDERS {
            return Err(CodecError::invalid(
                "bundle",
                format!("has more than {MAX_ORDERS} orders"),
            ));
        }
        Ok(Self { rosters, orders })
    }

    /// Verifies the first roster: a quorum of its operators must have signed it, including all
    /// founders.
    ///
    /// # Errors
    /// [`RosterError`]. [`RosterError::Rule`] names the founder whose signature is missing.
    pub fn cluster(&self, founders: &[PublicKey]) -> Result<Cluster, RosterError> {
        let cluster = Cluster::from_genesis(&self.rosters.0)?;
        // Anyone can make a consistent roster. Without a founder, any cluster would pass.
        if founders.is_empty() {
            return Err(RosterError::Rule(
                "no founder is named here: name operators whose signatures prove the cluster"
                    .into(),
            ));
        }
        let genesis = cluster.genesis();
        let signers = founders_of(&cluster);
        // Being listed is not enough: anybody can put a founder's public key into a roster.
        if let Some(founder) = founders.iter().find(|founder| !signers.contains(founder)) {
            let operator = genesis.operators.iter().find(|operator| operator.key == *founder);
            return Err(RosterError::Rule(match operator.map(OperatorEntry::plain_name) {
                Some(name) => {
                    format!("{name}, a founder, has not signed it yet: quorate cluster sign")
                }
                None => {
                    format!("the founder {founder} is not its operator: this is another cluster")
                }
            }));
        }
        // The founders can be fewer than a quorum, so their signatures do not suffice.
        let needed = genesis.quorum;
        if signers.len() < usize::from(needed) {
            return Err(RosterError::Rule(format!(
                "{} of {needed} operators have signed it: quorate cluster sign",
                signers.len()
            )));
        }
        Ok(cluster)
    }
}

/// Returns the operators who have signed the cluster's first roster.
#[must_use]
pub fn founders_of(cluster: &Cluster) -> Vec<PublicKey> {
    let roster = cluster.genesis();
    // The chain is never empty. Only its first roster's own operators count as signers.
    roster.operator_signers(&cluster.chain()[0].0, Label::SIG_ROSTER, cluster.fingerprint())
}

/// Parses a founder from a command line: `NAME=KEY`, as `quorate operator keygen` prints it, or the
/// key alone.
///
/// # Errors
/// [`NameError`] for text that does not end in a public key.
pub fn parse_founder(text: &str) -> Result<PublicKey, NameError> {
    let text = text.trim();
    // The name is only for people; the key identifies the founder.
    parse_public_key(text.rsplit_once('=').map_or(text, |(_, key)| key))
}

/// Returns the content of the file [`FOUNDERS`].
#[must_use]
pub fn founders_text(founders: &[PublicKey]) -> String {
    let mut text =
        format!("# This home accepts {FILE} once all of these operators have signed it.\n");
    founders.iter().for_each(|founder| text.push_str(&format!("{founder}\n")));
    text
}

/// Parses the content of the file [`FOUNDERS`].
///
/// # Errors
/// [`NameError`] for a line that is neither a founder's nor a comment.
pub fn parse_founders(text: &str) -> Result<Vec<PublicKey>, NameError> {
    let lines = text.lines().map(str::trim);
    lines.filter(|line| !line.is_empty() && !line.starts_with('#')).map(parse_founder).collect()
}

/// The explanation at the beginning of each bundle.
const ABOUT: &str = "\
The bundle of a Quorate cluster: its first orders and its roster. It is public, and the same for all parties.
Put it as cluster.bundle into the home of each node, coordinator, operator and client.

";
