//! A canary names an identity, so it ends with a renewal, and keys that demand it lose that node.

use super::SHOWN;
use crate::{
    error::{Failure, code},
    time::now,
};
use quorate_client::Operator;
use quorate_types::{CanaryState, NodeEntry, VerifiedCanary};

/// Refuses a renewal that would hide a canary's bad news, or stop a key that demands canaries. Returns
/// the warning for a signer.
pub(super) async fn check(
    operator: &Operator,
    node: &NodeEntry,
    accepts_no_spare: bool,
) -> Result<Option<String>, Failure> {
    let (known, name) = (operator.client().canaries().await?, &node.name);
    let Some(appointment) = known.get(node.index).map(VerifiedCanary::appointment) else {
        return Ok(None);
    };
    let state = known.state(node.index, now());
    if matches!(state, CanaryState::Lapsed | CanaryState::Withdrawn) {
        let text = format!(
            "the canary of {name} is {}, which a renewal would hide. If its machine is in doubt, use \
             quorate cluster replace; otherwise see quorate canary list",
            state.as_str()
        );
        return Err(Failure::with_code(code::REFUSED, text));
    }
    let others = known.iter().map(|canary| canary.appointment().node);
    let others = others.filter(|other| *other != node.index && known.state(*other, now()).holds());
    let others: Vec<u32> = others.map(|other| other.get().into()).collect();
    let mut endangered = Vec::new();
    for key in operator.keys().await? {
        let left = key.committee.iter().filter(|member| others.contains(member)).count();
        if left < key.threshold as usize + usize::from(!accepts_no_spare)
            && key.committee.contains(&node.index.get().into())
            && !key.is_destroyed()
            && endangered.len() < SHOWN
            && operator.client().key_state(&key.name).await?.state.demands().canaries
        {
            endangered.push(key.name.clone());
        }
    }
    if !endangered.is_empty() {
        let text = format!(
            "the canary of {name} would end, and too few others hold for keys that demand them: {}. \
             First have the missing ones of quorate canary list appointed and signed",
            endangered.join(", ")
        );
        return Err(Failure::with_code(code::REFUSED, text));
    }
    Ok(Some(format!(
        "warning: the canary of {name} ends with its identity, and so does a withdrawal that was signed \
         in advance; afterwards run: quorate canary appoint {name} {}={}",
        appointment.name, appointment.administrator
    )))
}

/// Returns the nodes that lack an administrator since their renewal, in a cluster that has canaries.
pub(super) async fn unappointed(operator: &Operator) -> Vec<NodeEntry> {
    let cluster = operator.cluster();
    let departed = cluster.departed();
    // This is only advice, which `cluster status` repeats.
    let Ok(known) = operator.client().canaries().await else { return Vec::new() };
    let lacks = |node: &&NodeEntry| {
        known.iter().next().is_some()
            && known.get(node.index).is_none()
            && departed.iter().any(|old| old.index == node.index)
    };
    cluster.roster().nodes.iter().filter(lacks).cloned().collect()
}
