//! The data types of Quorate: orders, rosters, keys, certificates, requests and answers.
//!
//! Everything that parties sign, hash, store or send has its type and its canonical encoding in
//! this crate. Input from the network or the disk is parsed into types that only have valid values,
//! and orders, rosters and certificates contain the code that verifies them. The crate is pure: it
//! has no clock, no I/O and no async code, and takes randomness as an argument.
//!
//! # Map
//!
//! Each line is a folder or a file of the sources, and uses only those before it.
//!
//! * **Encoding:** [`codec`]; for files that people handle, [`armor`] and [`text`]
//! * **Names, numbers and hashes:** [`ids`]
//! * **Identity:** [`signed`], [`keyfile`], [`paper`], [`pass`], [`client_card`]
//! * **Cluster:** [`roster`], its file [`roster_chain`], its forks [`roster_fork`], the card of a
//!   newcomer [`operator_card`], and nodes' signed answers [`attested`]
//! * **How far a node's store has come:** [`checkpoint`]
//! * **Requests:** [`suite`], [`scheme`], [`request`], [`claims`], [`legal`], [`signing`],
//!   [`ecdsa`], [`rsa_signing`], [`ciphertext`], [`answer`]
//! * **Committees:** [`committee`], its [`layer`], its choice [`placement`], and its checks
//!   [`coalition`], [`exposure`], [`owner`] and [`place`]
//! * **Orders:** [`order`] and [`action`], with a module for each large action: [`reshare`],
//!   [`rotate`], [`import`], [`export`], [`key_state`], [`version_deletion`],
//!   [`access`], [`group`], [`fork`]; their
//!   common parts [`terms`], [`rights`] and [`demands`]; the lists [`history`] and
//!   [`order_buckets`]; the first orders of a cluster [`cluster_bundle`]
//! * **Epochs:** [`dealing`], [`context`], [`certificate`]
//! * **Log:** [`audit_entry`], [`digests`], [`tally`], [`log_receipt`], [`log_statement`], [`uses`]
//! * **Statements:** [`canary`], [`custody`], [`share_proof`], [`inquiry`], [`refusal_detail`]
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
//! * [*layer*](Layer): a secret that a committee shares on top of an ordinary key, the *carrier*,
//!   which gives it epochs: the *pieces* of an RSA key, or the [*seats*](seating::Seating) of a
//!   hybrid key.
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

#[doc(hidden)]
pub mod authority;
pub mod checkpoint;
mod cluster;
mod committees;
mod encoding;
mod epochs;
mod identity;
pub mod ids;
mod log;
mod orders;
mod requests;
mod statements;

// The folders are private, so a module keeps its public path wherever its file is.
#[doc(hidden)]
pub use cluster::invitation;
pub use cluster::{attested, operator_card, roster, roster_chain, roster_fork};
pub use committees::{coalition, committee, exposure, layer, owner, place, placement, seating};
pub use encoding::{armor, codec, text};
#[doc(hidden)]
pub use epochs::absence;
/// Not a stable interface.
#[doc(hidden)]
pub use epochs::intent;
#[doc(hidden)]
pub use epochs::schedule;
#[doc(hidden)]
pub use epochs::sequel;
pub use epochs::{certificate, context, dealing};
pub use identity::{client_card, keyfile, paper, pass, signed};
pub use log::{audit_entry, digests, log_receipt, log_statement, tally, uses};
#[doc(hidden)]
pub use orders::mandate;
pub use orders::{
    access, action, cluster_bundle, demands, export, fork, group, history, import, key_state,
    order, order_buckets, reshare, rights, rotate, terms, version_deletion,
};
#[doc(hidden)]
pub use requests::bundle_answer;
pub use requests::{
    answer, ciphertext, claims, ecdsa, legal, reply_card, request, rsa_signing, scheme, signing,
    suite,
};
pub use statements::approval::Unapproved;
#[doc(hidden)]
pub use statements::refresh_report;
#[doc(hidden)]
pub use statements::renewal_report;
#[doc(hidden)]
pub use statements::share_age;
#[doc(hidden)]
pub use statements::share_repair;
pub use statements::{canary, custody, inquiry, refusal_detail, share_proof};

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
pub use layer::{Layer, LayerError};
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
pub use scheme::Scheme;
pub use signed::{NodeSignature, Signed, Signer};
pub use suite::{Operation, Purpose, Suite};
pub use terms::Terms;
pub use text::TextError;
