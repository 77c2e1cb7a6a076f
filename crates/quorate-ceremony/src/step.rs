//! The node's side: one request in, one ordered [`Step`] out.

pub use crate::member::{Findings, Me, Repair};
use crate::{
    Fault, activate, deal,
    layer::receiving::Keyed,
    member::Done,
    message::{
        ActivateRequest, DealRequest, PrepareRequest, ReceiveRequest, RetireRequest, SurveyRequest,
    },
    prepare, receive, retire,
    state::{Change, Changes, VersionState},
    survey,
};
pub use quorate_types::Subject;
use quorate_types::{Action, EpochPublic, Event, Format, Millis, Order, Terms};
use rand_core::CryptoRng;

/// The five steps of a ceremony, and the survey before a reshare.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum StepKind {
    /// Report the epochs that the node holds.
    Survey,
    /// Make a ceremony key.
    Prepare,
    /// Send encrypted values to all receivers.
    Deal,
    /// Compute the share from the bundle.
    Receive,
    /// Begin to serve the epoch.
    Activate,
    /// Store the epoch's record and erase superseded shares.
    Retire,
}

impl StepKind {
    /// Returns the step's name for messages.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Survey => "survey",
            Self::Prepare => "prepare",
            Self::Deal => "deal",
            Self::Receive => "receive",
            Self::Activate => "activate",
            Self::Retire => "retire",
        }
    }
}

impl std::fmt::Display for StepKind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.as_str())
    }
}

/// A parsed request of any step.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant, reason = "only one exists at a time, for one step")]
pub enum Request {
    /// Asks for the node's epochs, before a reshare.
    Survey(SurveyRequest),
    /// Step 1: delivers the order.
    Prepare(PrepareRequest),
    /// Step 2: delivers the prepare answers.
    Deal(DealRequest),
    /// Step 3: delivers the bundle.
    Receive(ReceiveRequest),
    /// Step 4: delivers the certificate.
    Activate(ActivateRequest),
    /// Step 5: delivers the record.
    Retire(RetireRequest),
}

impl Request {
    /// Parses the canonical bytes of a step's request, and returns it with its subject.
    ///
    /// # Errors
    /// [`Fault::Malformed`]; [`Fault::WrongAction`] for an order that makes no epoch.
    pub fn parse(step: StepKind, bytes: &[u8]) -> Result<(Subject, Self), Fault> {
        let request = match step {
            StepKind::Survey => Self::Survey(Format::from_bytes(bytes)?),
            StepKind::Prepare => Self::Prepare(Format::from_bytes(bytes)?),
            StepKind::Deal => Self::Deal(Keyed::open(bytes)?.0),
            StepKind::Receive => Self::Receive(Format::from_bytes(bytes)?),
            StepKind::Activate => Self::Activate(Format::from_bytes(bytes)?),
            StepKind::Retire => Self::Retire(Format::from_bytes(bytes)?),
        };
        Ok((request.subject()?, request))
    }

    /// Returns the key, version and epoch number that the request names. Verifies nothing.
    ///
    /// # Errors
    /// [`Fault::Malformed`], [`Fault::WrongAction`].
    pub fn subject(&self) -> Result<Subject, Fault> {
        match self {
            Self::Prepare(r) => {
                // The subject only selects the state to load. The step verifies the order.
                let order = Order::from_bytes(&r.order.0.body)?;
                let terms = match (r.scheduled, &r.descent) {
                    (Some(version), _) => Terms::of_version(&order.action, version),
                    (None, Some(descent)) if matches!(order.action, Action::RotateKey(_)) => {
                        Terms::of_version(&order.action, descent.birth.certificate.public.version)
                    }
                    (None, _) => Terms::from_action(&order.action),
                };
                let terms = terms.ok_or(Fault::WrongAction)?;
                let key = terms.name.clone();
                let version = terms.version;
                Ok(Subject { key, version, number: r.number })
            }
            Self::Survey(r) => {
                // A survey belongs to no attempt. Its number names the bundle that it asks for.
                Ok(Subject { key: r.key.clone(), version: r.version, number: r.bundle })
            }
            Self::Deal(r) => Ok(r.subject.clone()),
            Self::Receive(r) => Ok(r.subject.clone()),
            Self::Activate(r) => Ok(epoch_subject(&r.certificate.public)),
            Self::Retire(r) => Ok(epoch_subject(&r.record.certificate.public)),
        }
    }
}

fn epoch_subject(public: &EpochPublic) -> Subject {
    Subject { key: public.key.clone(), version: public.version, number: public.epoch.number }
}

/// The effects of a step, which the driver must carry out in the order of the fields. A crash
/// between two of them loses nothing, because the same request gives the same answer again.
pub struct Step {
    /// The changes to make durable first.
    pub persist: Changes,
    /// The events to append durably to the audit log next.
    pub audit: Vec<Event>,
    /// The answer's canonical bytes, or the fault, to send last.
    pub send: Result<Vec<u8>, Fault>,
}

/// Performs one step on the state of the request's subject.
///
/// A fault leaves the state untouched, except for [`Fault::Impersonated`], which freezes the key.
/// No input causes a panic.
pub fn perform(
    me: &Me<'_>,
    subject: &Subject,
    state: &VersionState,
    request: &Request,
    now: Millis,
    rng: &mut impl CryptoRng,
) -> Step {
    perform_repairing(me, subject, state, request, Findings::default(), now, rng)
}

/// Performs one step like [`perform`], with the driver's findings. A key with a layer needs them.
///
/// Not a stable interface.
#[doc(hidden)]
pub fn perform_repairing(
    me: &Me<'_>,
    subject: &Subject,
    state: &VersionState,
    request: &Request,
    findings: Findings<'_>,
    now: Millis,
    rng: &mut impl CryptoRng,
) -> Step {
    let result = match (&state.frozen, request) {
        // A survey signs and changes nothing, so a frozen key can still be inspected.
        (_, Request::Survey(r)) => survey::survey(state, r),
        // Somebody else holds this identity, so the node's signatures promise nothing any more.
        (Some(_), _) => Err(Fault::Frozen),
        (None, Request::Prepare(r)) => prepare::prepare(me, subject, state, r, &findings, now, rng),
        (None, Request::Deal(r)) => deal::deal(me, state, r, &findings, rng),
        (None, Request::Receive(r)) => receive::receive(me, state, r, &findings, rng),
        (None, Request::Activate(r)) => activate::activate(me, subject, state, r),
        (None, Request::Retire(r)) => retire::retire(me, subject, state, r, now),
    };
    let (list, audit, send) = match result {
        Ok(Done { persist, audit, send }) => (persist, audit, Ok(send)),
        Err(Fault::Impersonated(frozen)) => {
            // The freeze is stored although the step fails, so that a restart does not lift it.
            let freeze = vec![Change::Freeze(frozen.clone())];
            (freeze, Vec::new(), Err(Fault::Impersonated(frozen)))
        }
        // Steps only return changes and apply none, so a fault needs no rollback.
        Err(fault) => (Vec::new(), Vec::new(), Err(fault)),
    };
    let persist = Changes { key: subject.key.clone(), version: subject.version, list };
    Step { persist, audit, send }
}
