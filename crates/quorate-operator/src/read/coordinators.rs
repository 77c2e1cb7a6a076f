//! The search for unreachable coordinators. Other calls stop at the first one that answers, so they
//! would not notice a lost spare.

use crate::operator::Operator;
use quorate_rpc::Deadline;
use quorate_sdk::{
    CoordinatorTransport, Error,
    internal::{PROBE_TIMEOUT, is_silence},
    transport::Transport,
};
use quorate_types::{CoordinatorEntry, PartyName, Roster};
use tokio::task::JoinSet;

impl Operator {
    /// Returns the coordinators of the newest roster that answer neither at their addresses in the
    /// roster nor at those that this home configures.
    ///
    /// # Errors
    /// [`Error::Invalid`] for one that cannot be dialled at all.
    pub async fn silent_coordinators(&self) -> Result<Vec<PartyName>, Error> {
        let cluster = self.cluster();
        // Probe all at once, so that several lost coordinators cost only one timeout.
        let mut probes = JoinSet::new();
        for coordinator in &cluster.roster().coordinators {
            let name = coordinator.name.clone();
            let routes = self.routes_to(coordinator)?;
            probes.spawn(async move { (name, answers(routes).await) });
        }
        let mut silent = Vec::new();
        while let Some(answer) = probes.join_next().await {
            silent.extend(answer.ok().and_then(|(name, answers)| (!answers).then_some(name)));
        }
        // Probes finish in any order.
        silent.sort();
        Ok(silent)
    }

    /// Returns the transports that accept only this coordinator's key.
    pub(super) fn routes_to(
        &self,
        coordinator: &CoordinatorEntry,
    ) -> Result<Vec<CoordinatorTransport>, Error> {
        // With the full roster, any coordinator at a configured address would pass for this one.
        let alone =
            Roster { coordinators: vec![coordinator.clone()], ..self.cluster().roster().clone() };
        let lookout = self.client().inner().lookout();
        let mut routes = CoordinatorTransport::watched(self.identity(), &alone, &[], lookout)?;
        let configured = self.reader.parties().endpoints();
        if !configured.is_empty() {
            routes.extend(CoordinatorTransport::watched(
                self.identity(),
                &alone,
                configured,
                lookout,
            )?);
        }
        Ok(routes)
    }
}

/// Returns whether any of the transports gets a response. A refusal counts as one.
async fn answers(routes: Vec<CoordinatorTransport>) -> bool {
    let mut probes = JoinSet::new();
    for route in routes {
        probes.spawn(async move { route.rosters(Deadline::after(PROBE_TIMEOUT)).await });
    }
    while let Some(answer) = probes.join_next().await {
        if answer.is_ok_and(|answer| answer.map_or_else(|fault| !is_silence(fault.kind), |_| true))
        {
            // Dropping the set cancels the remaining probes.
            return true;
        }
    }
    false
}
