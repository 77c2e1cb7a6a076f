//! Holds back the step that publishes a new key version, until the version is backed up.

use super::Ceremonies;
use crate::{backup::EarlyProbes, clock::monotonic};
use quorate_ceremony::{ActivateRequest, RetireRequest, Send, StepKind};
use quorate_rpc::{Deadline, Fault};
use quorate_types::{Format, Millis, VerifiedOrder};
use std::sync::Arc;

/// Watches the requests of one ceremony.
pub(super) struct BirthGate<'a> {
    ceremonies: &'a Ceremonies,
    /// Whether the order can create a version.
    creates: bool,
    /// The last activate or retire request that has passed. All members get the same.
    passed: Option<Arc<[u8]>>,
    /// The question about backups that runs beside the activate step.
    probes: Option<EarlyProbes>,
    /// The milliseconds for which requests were held back.
    held: u64,
}

impl<'a> BirthGate<'a> {
    pub(super) fn new(ceremonies: &'a Ceremonies, order: &VerifiedOrder) -> Self {
        Self { ceremonies, creates: order.reshare().is_none(), passed: None, probes: None, held: 0 }
    }

    /// Returns the conductor's time. It stands still during a backup, or members would count as slow.
    pub(super) fn now(&self) -> Millis {
        Millis(monotonic().0.saturating_sub(self.held))
    }

    /// Returns once a request may be sent.
    pub(super) async fn pass(&mut self, send: &Send, deadline: Deadline) -> Result<(), Fault> {
        let step = send.ticket.step;
        let is_new = self.creates && matches!(step, StepKind::Activate | StepKind::Retire);
        if !is_new || self.passed.as_ref() == Some(&send.request) {
            return Ok(());
        }
        self.passed = Some(Arc::clone(&send.request));
        if step == StepKind::Activate {
            self.probe(&send.request);
            return Ok(());
        }
        let begun = monotonic();
        let RetireRequest { record, .. } = RetireRequest::from_bytes(&send.request)
            .map_err(|error| Fault::invalid(error.to_string()))?;
        // An order may also refresh the versions that it creates.
        if record.certificate.public.parent.is_none() {
            let birth = record.verify(&self.ceremonies.nodes.cluster());
            let birth = birth.map_err(|error| Fault::invalid(error.to_string()))?;
            self.ceremonies.backups.admit_birth(birth, self.probes.take(), deadline).await?;
        }
        self.held += monotonic().0.saturating_sub(begun.0);
        Ok(())
    }

    /// Saves a birth the round in which its members say whether backups are ordered.
    fn probe(&mut self, activate: &[u8]) {
        // The births of a wave share that round instead.
        let is_alone = !self.ceremonies.nodes.postman.is_busy();
        let request = is_alone.then(|| ActivateRequest::from_bytes(activate).ok()).flatten();
        let birth = request.filter(|request| request.certificate.public.parent.is_none());
        self.probes = birth.map(|birth| self.ceremonies.backups.probe_early(&birth.certificate));
    }
}
