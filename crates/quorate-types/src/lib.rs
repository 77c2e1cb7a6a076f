//! The data types of Quorate: orders, rosters, keys, certificates, requests and answers.
//!
//! Everything that parties sign, hash, store or send has its type and its canonical encoding in
//! this crate. Input from the network or the disk is parsed into types that only have valid values,
//! and orders, rosters and certificates contain the code that verifies them. The crate is pure: it
//! has no clock, no I/O and no async code, and takes randomness as an argument.
//!
//! # Map
//!
//! * **Who belongs to the cluster:** [`roster`], its file [`roster_chain`], its forks
//!   [`roster_fork`], the first file of a new cluster [`cluster_bundle`], and the cards of
//!   newcomers [`operator_card`] and [`client_card`]
//! * **What operators order:** [`order`] and [`action`], with a module for each large action:
//!   [`reshare`], [`rotate`], [`import`], [`export`], [`key_state`], [`access`], [`group`],
//!   [`fork`]; [`terms`] has the common parameters of a new epoch, and [`coalition`] the check of
//!   its committee
//! * **How shares are made and proved:** [`dealing`], [`context`], [`certificate`]
//! * **How clients use keys:** [`request`], [`signing`], [`ecdsa`], [`ciphertext`], [`answer`],
//!   [`refusal_detail`], [`pass`]
//! * **What nodes record and report:** [`audit_entry`], [`checkpoint`], [`inquiry`]
//! * **Building blocks:** [`codec`], [`ids`], [`place`], [`suite`], [`rights`], [`committee`],
//!   [`signed`]; for files that people handle, [`armor`], [`keyfile`], [`paper`] and [`text`]
//!
//! # Glossary
//!
//! **Parties**
//!
//! * [*cluster*](Cluster): the nodes, coordinators and operators in a chain of rosters.
//! * [*node*](NodeEntry): a server that holds one share of each of its keys and answers requests
//!   with partials.
//! * [*coordinator*](CoordinatorEntry): a server that relays requests to nodes and conducts
//!   ceremonies; it holds no share.
//! * [*operator*](OperatorEntry): a person who administers the cluster by signing orders and
//!   rosters.
//! * [*client*](ClientCard): a program that uses the keys that operators have granted to it.
//! * [*roster*](Roster): the signed list of a cluster's nodes, coordinators and operators with
//!   their public keys; each version names the one before.
//! * [*fingerprint*](Fingerprint): the SHA-256 of a cluster's first roster, which all parties pin.
//!
//! **Orders**
//!
//! * [*order*](Order): an instruction to the nodes that `m` of the `k` operators have signed.
//! * [*chain*](ChainId): a sequence of orders about one key or about policy, in which each order
//!   names its predecessor.
//! * [*fork*](ResolveFork): two orders, or two rosters, with the same predecessor; operators decide
//!   which one is kept.
//! * [*acknowledgement*](authority::Acknowledgement): a node's signed statement of the orders and
//!   the roster that it holds; enough of them prove that an order is in effect.
//! * [*seal*](authority::Seal): the list of earlier orders and epochs that a roster keeps valid; the
//!   signatures of former operators and nodes count for nothing else.
//! * [*schedule*](Repeat): an order under which coordinators move the shares of a key, or create
//!   new versions of it, at intervals.
//! * [*grant*](KeyGrant): permission for a client or a group to use a key, possibly with
//!   conditions, limits and an end.
//! * [*group*](SetGroup): a set of clients that can get a grant together; operators or an issuer
//!   decide who belongs to it.
//!
//! **Keys**
//!
//! * [*key*](KeyName): a named secret with one purpose, which exists only as shares on nodes.
//! * [*version*](KeyVersion): a generation of key material under the name of a key; a rotation
//!   creates the next one.
//! * [*epoch*](EpochName): a generation of shares of one key version, identified by a number and
//!   the hash of its bundle of dealings; the public key stays the same in all epochs.
//! * [*committee*](Committee): the nodes that share a key version, with the threshold `t`: any `t`
//!   of them can use the key.
//! * [*ceremony*](CeremonyContext): the protocol by which nodes make the shares of a new epoch; a
//!   *genesis* creates a key without a dealer, an *import* takes over its owner's key, and a
//!   *reshare* moves the shares of an existing key.
//! * [*dealing*](SignedDealing): the shares that a dealer sends to all members, encrypted and
//!   verifiable; a *bundle* is all dealings of one attempt.
//! * [*receipt*](NodeSignature): a node's signature that it has stored its new share durably.
//! * [*certificate*](Certificate): the public values of an epoch with at least `q` receipts, which
//!   permits nodes to activate the epoch.
//! * [*record*](KeyRecord): the proof that an epoch is valid: its order, its certificate and `q`
//!   signatures of nodes that serve it; the record of the first epoch is the *birth certificate*,
//!   that of a later one the *retire certificate* of those before it.
//! * [*export*](ExportKey): the transfer of a key to a recipient outside the cluster, to whom nodes
//!   encrypt their shares.
//!
//! **Uses**
//!
//! * [*request*](RequestHead): an operation with a key that a client asks for and signs.
//! * [*partial*](Answer): the result that a node computes with its share; a client combines `t` of
//!   them.
//! * [*refusal*](Refusal): a node's signed decision against a request.
//! * [*context*](EncryptionContext): pairs of names and values that must be the same at encryption
//!   and decryption.
//! * [*claim*](Claims): a name and a value that a client states about its caller; nodes log it, and
//!   grants can require it.
//!
//! **Statements**
//!
//! * [*statement*](Membership): signed bytes in which a node, or an issuer of a group, states a
//!   fact for others to verify.
//! * [*canary*](Canary): the expiring declaration of a node's administrator that nothing compels
//!   them.
//! * [*checkpoint*](Checkpoint): a node's statement of how far its store has come, by which others
//!   detect a restored old disk image.
//! * [*witness*](Witness): a node that reports to a started peer the newest checkpoints that it has
//!   of the peer.
//! * [*quarantine*](Checkpoint): the state of a started node that refuses all uses until enough
//!   witnesses have confirmed its store.
//! * [*inquiry*](Inquiry): a node's question to its peers before it destroys a key.

pub mod access;
pub mod action;
pub mod answer;
pub mod armor;
pub mod attested;
pub mod audit_entry;
#[doc(hidden)]
pub mod authority;
pub mod canary;
pub mod certificate;
pub mod checkpoint;
pub mod ciphertext;
pub mod claims;
pub mod client_card;
pub mod cluster_bundle;
pub mod coalition;
pub mod codec;
pub mod committee;
pub mod context;
pub mod custody;
pub mod dealing;
pub mod demands;
pub mod ecdsa;
pub mod export;
pub mod exposure;
pub mod fork;
pub mod group;
pub mod history;
pub mod ids;
pub mod import;
pub mod inquiry;
pub mod key_state;
pub mod keyfile;
pub mod legal;
pub mod log_receipt;
pub mod log_statement;
pub mod operator_card;
pub mod order;
pub mod order_buckets;
pub mod paper;
pub mod pass;
pub mod place;
pub mod placement;
pub mod refusal_detail;
pub mod request;
pub mod reshare;
pub mod rights;
pub mod roster;
pub mod roster_chain;
pub mod roster_fork;
pub mod rotate;
#[doc(hidden)]
pub mod schedule;
#[doc(hidden)]
pub mod share_age;
pub mod share_proof;
pub mod signed;
pub mod signing;
pub mod suite;
pub mod tally;
pub mod terms;
pub mod text;
pub mod uses;

pub use access::{Grantee, KeyGrant, Limits, Required, SetAccess};
pub use action::Revised;
pub use answer::{Answer, AnswerKeyCard, Refusal, RefusalReason, SealedAnswer, SignedRefusal};
pub use attested::Attested;
pub use audit_entry::{AuditEntry, CeremonyStep, Decision, Event};
pub use canary::{Appointment, Canaries, Canary, CanaryError, CanaryState, VerifiedCanary};
pub use certificate::{
    Certificate, CertificateError, EpochPublic, KeyRecord, VerifiedEpoch, VerifiedKey,
};
pub use checkpoint::{
    BootId, Checkpoint, Extent, Seen, Sighting, SignedCheckpoint, SignedWitness, Split, Witness,
};
pub use ciphertext::{CiphertextHead, CiphertextHeader};
pub use claims::{Claims, HeadWithClaims, RequiredClaim};
pub use client_card::ClientCard;
pub use cluster_bundle::ClusterBundle;
pub use coalition::{Holder, Holding, Ownership};
pub use codec::{CodecError, Format, Part, Reader, Writer};
pub use committee::{Committee, CommitteeError, Member};
pub use context::{CeremonyContext, Parent, PartialContext};
pub use custody::{CustodyError, CustodyStatement, KeyCustody, VerifiedStatement};
pub use dealing::{AttemptId, DealRequest, PrepareAnswer, SignedDealing, Subject};
pub use demands::Demands;
pub use export::{ExportKey, ExportStep, SealedShare, ShareScope};
pub use exposure::Exposure;
pub use fork::ResolveFork;
pub use group::{GroupMember, Issuer, Membership, SetGroup, SignedMembership};
pub use ids::{
    Endpoint, EpochName, Fingerprint, GroupName, Hash, Jurisdiction, KeyName, KeyVersion, Millis,
    NameError, NodeIndex, PartyName, ProviderName, TagName, TagValue,
};
pub use import::ImportKey;
pub use inquiry::{DueKey, Inquiry, KeyReport, PeerReport, SignedPeerReport};
pub use key_state::{Destroyed, DestroyedReceipt, Disabled, SetKeyState, StateRank, Tag};
pub use keyfile::KeyFileError;
pub use legal::LegalProcess;
pub use log_receipt::{JournalAnswer, JournalRecord, LogReceipt};
pub use operator_card::OperatorCard;
pub use order::{Action, ChainId, CreateKey, Grant, Order, OrderError, SignedOrder, VerifiedOrder};
pub use pass::{Pass, PassError};
pub use refusal_detail::{RefusalDetail, SignedRefusalDetail, Why, Window};
pub use request::{EncryptionContext, RequestHead, RequestId};
pub use reshare::{Repeat, Reshare};
pub use rights::Rights;
pub use roster::{
    Cluster, CoordinatorCard, CoordinatorEntry, NodeCard, NodeEntry, OperatorEntry, Roster,
    RosterError, SignedRoster,
};
pub use roster_chain::RosterChain;
pub use roster_fork::Fork;
pub use rotate::RotateKey;
pub use signed::{NodeSignature, Signed, Signer};
pub use suite::{Operation, Purpose, Suite};
pub use terms::Terms;
pub use text::TextError;
