//! Sans-IO ceremonies that change shares: the node's steps and the conductor's.
//!
//! This crate has no clock, no I/O and no async; time and randomness are arguments.
//!
//! A ceremony has five steps: *prepare*, *deal*, *receive*, *activate* and *retire*
//! (`docs/protocol/ceremonies.md`). In each step, a node gets one request and gives one answer.
//! There are three kinds of ceremony:
//!
//! * A *genesis* creates a key without a dealer.
//! * An *import* takes over an existing key. Its owner deals once, with `quorate-operator`.
//! * A *reshare* moves a key's shares to a new epoch: for a refresh, other members, another
//!   threshold or a repair. It begins with a *survey* of the epochs that the nodes hold.
//!
//! A node's driver parses a [`Request`], loads the [`VersionState`] of its [`Subject`], calls
//! [`perform`] and carries out the [`Step`] in order: persist, audit, send. It must lock the key
//! from loading to persisting.
//!
//! A coordinator's driver polls a [`Conductor`] for requests and passes it the answers. The
//! conductor needs no durable state: nodes answer a repeated request with the same bytes, so a new
//! conductor can collect everything that the old one had.

pub mod attempt;
pub mod bundle;
pub mod chain;
pub mod conductor;
pub mod fault;
pub mod message;
pub mod prepare_list;
pub mod state;
pub mod step;

mod activate;
mod current;
mod deal;
mod layer;
mod member;
mod prepare;
mod receive;
mod recover;
mod retire;
mod survey;
mod timing;

pub use attempt::{Plan, may_follow};
pub use bundle::{Bundle, BundleFault, DealingLie};
pub use chain::{ChainFault, Follow};
pub use conductor::{
    Blame, Conductor, Culprit, FailReason, Failure, Outcome, Pace, Progress, Send, Ticket,
};
pub use fault::{Advice, Fault, Whose};
#[doc(hidden)]
pub use layer::{join_share, receiving::receiving_seed, split_share};
pub use message::{
    ActivateAnswer, ActivateRequest, Certified, DealRequest, Descent, PrepareAnswer, PrepareReply,
    PrepareRequest, Receipt, ReceiveAnswer, ReceiveRequest, RetireAnswer, RetireRequest,
    SignedComplaint, SignedDealing, SurveyAnswer, SurveyRequest,
};
pub use prepare_list::{ListFault, PrepareList};
pub use quorate_types::AttemptId;
#[doc(hidden)]
pub use recover::{Move, recover};
#[doc(hidden)]
pub use state::Standing;
pub use state::{
    Activation, Attempt, Change, Changes, Dealt, End, EpochHistory, Forgery, Frozen, Live, Named,
    Proof, Receiving, SecretKind, Secrets, VersionState,
};
#[doc(hidden)]
pub use step::{Findings, Repair, perform_repairing};
pub use step::{Me, Request, Step, StepKind, Subject, perform};
