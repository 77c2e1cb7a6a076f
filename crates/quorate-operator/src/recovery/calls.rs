//! The calls to single nodes about backups and recoveries (`docs/protocol/recovery.md`).

use crate::operator::Operator;
use quorate_quorum::recovery::{Registers, parse};
use quorate_recovery::{Call, Papers, Reply};
use quorate_rpc::{Deadline, Fault, v1::RecoveryRequest};
use quorate_sdk::{Error, internal::CALL_TIMEOUT};
use quorate_types::{Format, NodeIndex};

impl Operator {
    /// Asks every node for its register, and reads the backup orders, recovery orders and custodians'
    /// notes. The caller decides whether enough nodes have answered.
    ///
    /// # Errors
    /// Fails if the newest roster cannot be fetched.
    pub async fn registers(&self) -> Result<Registers, Error> {
        self.client()
            .inner()
            .ask_roster_once()
            .await
            .or_else(|e| e.is_denied().then_some(()).ok_or(e))?;
        let call = |node, call| async move { self.call_node(node, &call).await };
        Ok(Registers::read(&self.cluster(), Papers::default(), rand::random(), call).await)
    }

    /// Returns whether this operator uses no coordinator.
    pub(crate) fn is_direct(&self) -> bool {
        self.reader.parties().is_direct()
    }

    /// Returns whether this operator calls the roster's coordinators.
    pub(crate) fn asks_coordinators(&self) -> bool {
        self.reader.parties().coordinators_asked(self.cluster().roster()).is_some()
    }

    /// Makes one call to one node, through each coordinator in turn. The fault is unsigned.
    pub(crate) async fn call_node(&self, node: NodeIndex, call: &Call) -> Result<Reply, Fault> {
        let call = call.to_bytes();
        if self.is_direct() {
            let pool = self.own_pool().map_err(|error| Fault::invalid(error.to_string()))?;
            return parse(&pool.call_node(node, call, Deadline::after(CALL_TIMEOUT)).await?);
        }
        let mut failure = None;
        let links = self.reader.links();
        for (position, party) in links.detour.in_turn(&links.orders) {
            let request = RecoveryRequest { node: node.get().into(), call: call.clone() };
            match party.call_node(request, Deadline::after(CALL_TIMEOUT)).await {
                Ok(reply) => {
                    links.detour.note_success(position);
                    return parse(&reply);
                }
                Err(fault) => failure = failure.or(Some(fault)),
            }
        }
        Err(failure.unwrap_or_else(|| Fault::unavailable("no coordinator is known")))
    }
}
