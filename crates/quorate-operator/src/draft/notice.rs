//! Facts that an operator should learn, and that do not end a call.

use quorate_types::{Hash, KeyName, KeyVersion, Millis, NodeIndex, PartyName};
use std::fmt;

/// A choice that a draft has made, or a consequence that its options do not show.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Notice {
    /// The threshold comes from a coordinator's unverified list of keys.
    ThresholdOfOtherKeys(u16),
    /// A placement leaves out these nodes, which are reported not to serve.
    NotServing(Vec<PartyName>),
    /// A placement has chosen these nodes.
    Placed(Vec<PartyName>),
    /// The order replaces the one of this time, whose ceremony did not finish.
    ReplacesUnfinished(KeyName, Millis),
    /// A list leaves out this key, whose first ceremony did not finish.
    NeverCreated(String),
    /// A list leaves out this version, which only nodes that do not answer can hold.
    VersionUnreachable(KeyName, KeyVersion),
    /// A new version omits this client's grant, which ended at this time.
    GrantLeftOut(PartyName, Millis),
    /// A key's first access order covers all versions, and omits a client that had only an older one.
    AccessLost {
        /// The client that loses its access.
        client: PartyName,
        /// The name of the key.
        key: KeyName,
        /// The version that the client could use.
        version: KeyVersion,
    },
    /// A rule of the cluster makes this key, or the keys under this prefix, hybrid.
    HybridByRule(KeyName),
    /// The key becomes hybrid, and its schedule of versions is not. Nodes create no more under it.
    ScheduleNotHybrid(KeyName),
    /// A roster leaves these hybrid keys enough nodes to unwrap, and too few to wrap.
    StopsWrapping(Vec<String>),
    /// A move completes an unfinished order, or allows fewer absences. The text has the terms.
    TermsChange(String),
    /// A roster retires nodes that serve, and keeps some that do not.
    #[non_exhaustive]
    RetiresServing {
        /// The nodes that serve and leave.
        retired: Vec<PartyName>,
        /// The nodes that do not serve and stay.
        kept: Vec<PartyName>,
    },
    /// A roster changes operators or nodes without a seal, so former ones can sign for the past.
    #[non_exhaustive]
    Unsealed {
        /// The reason, for people.
        reason: String,
    },
    /// Another operator's seal could not be compared with the nodes' reports.
    #[non_exhaustive]
    SealUnchecked {
        /// The reason, for people.
        reason: String,
    },
    /// Another operator's seal differs from the nodes' reports.
    #[non_exhaustive]
    SealDiffers {
        /// The number of its entries that the nodes do not report.
        unconfirmed: usize,
        /// The number of orders given since that it would void; at most 32.
        late: usize,
    },
    /// The effect of a roster is a coordinator's word, since the operator accepts that.
    #[non_exhaustive]
    RosterUnproven {
        /// The version of the roster.
        version: u32,
    },
    /// The order that a resolution discards is unknown, so nothing shows that it forks the chain.
    UncheckedOrder(Hash),
    /// The coordinator blames a node for this offence in a ceremony.
    Blamed(NodeIndex, String),
    /// The effect of an order is a coordinator's word, since the nodes were not asked.
    Unproven,
    /// An order that was submitted to one node has not spread yet.
    #[non_exhaustive]
    HeldOnlyAt {
        /// The order.
        order: Hash,
        /// The nodes that hold it.
        nodes: Vec<PartyName>,
    },
    /// A submitted order could not be taken off the inbox's list.
    #[non_exhaustive]
    StillListed {
        /// The reason, for people.
        reason: String,
    },
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ThresholdOfOtherKeys(t) => {
                write!(f, "threshold {t}, as this cluster's keys have")
            }
            Self::NotServing(nodes) => write!(f, "not serving, and left out: {}", list(nodes)),
            Self::Placed(nodes) => write!(f, "placed on {}", list(nodes)),
            Self::ReplacesUnfinished(key, at) => write!(
                f,
                "{key} was ordered before, at {at}, and is not created yet: this order replaces that one"
            ),
            Self::VersionUnreachable(key, version) => {
                write!(
                    f,
                    "version {version} of {key} is left out: nodes that do not answer may hold it"
                )
            }
            Self::NeverCreated(key) => {
                write!(f, "{key} was ordered and never created, and is passed over")
            }
            Self::GrantLeftOut(client, end) => {
                write!(f, "the grant of {client} ended {end}: it is left out")
            }
            Self::AccessLost { client, key, version } => write!(
                f,
                "{client} may use version {version} of {key} only, and no version from now on"
            ),
            Self::HybridByRule(key) => write!(f, "{key} must be hybrid, by a rule of the cluster"),
            Self::ScheduleNotHybrid(key) => write!(
                f,
                "the schedule of versions of {key} is not hybrid, so nodes refuse it from this \
                 version on"
            ),
            Self::TermsChange(text) => f.write_str(text),
            Self::StopsWrapping(keys) => write!(
                f,
                "too few nodes stay to wrap new data under {}, until every seat is filled again",
                crate::read::findings::short_list(
                    &keys.iter().map(String::as_str).collect::<Vec<_>>()
                )
            ),
            Self::RetiresServing { retired, kept } => write!(
                f,
                "this retires {}, in service now, and keeps {}, out of service. Check that you named \
                 the right node",
                list(retired),
                list(kept)
            ),
            Self::Unsealed { reason } => write!(
                f,
                "the roster has no seal, so former operators and nodes can still sign for the past: \
                 {reason}"
            ),
            Self::SealUnchecked { reason } => {
                write!(f, "the roster's seal is not checked: {reason}")
            }
            Self::SealDiffers { unconfirmed, late } => write!(
                f,
                "the roster's seal differs from the nodes' reports (unconfirmed entries: \
                 {unconfirmed}, later orders that it voids: {late})"
            ),
            Self::RosterUnproven { version } => write!(
                f,
                "that roster version {version} took effect is the coordinator's word, and not proven"
            ),
            Self::UncheckedOrder(hash) => {
                write!(f, "order {hash} is not known here, and not checked")
            }
            Self::Blamed(node, offence) => write!(
                f,
                "the coordinator says that node {node} broke the ceremony's rules: {offence}"
            ),
            Self::HeldOnlyAt { order, nodes } => {
                let (order, nodes) = (order.short(), list(nodes));
                write!(f, "order {order} holds at {nodes} only; a coordinator spreads it")
            }
            Self::StillListed { reason } => {
                write!(f, "the order is submitted, and still listed as pending: {reason}")
            }
            Self::Unproven => {
                f.write_str("that the order took effect is the coordinator's word, and not proven")
            }
        }
    }
}

pub(super) fn log(notice: &Notice) {
    tracing::warn!(target: "quorate_client::admin::notice", %notice, "an operator should know");
}

fn list(nodes: &[PartyName]) -> String {
    nodes.iter().map(PartyName::as_str).collect::<Vec<_>>().join(", ")
}
