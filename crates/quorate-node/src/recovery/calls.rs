//! Answers the calls about backups and recoveries.

use super::{back, steps};
use crate::{
    authority::seals,
    core::Core,
    orders::recovered,
    papers::{self, Vouchers},
};
use quorate_recovery::{Authored, Call, Finish, Outcome, Register, Reply};
use quorate_rpc::{Fault, FaultKind};
use quorate_types::{Format, Hash};

/// Answers a call of an admitted caller. Whatever the reply states is durable. Blocks.
pub(crate) fn call(core: &Core, call: Call) -> Result<Reply, Fault> {
    match call {
        Call::Read(_) => Ok(Reply::Register(core.local.attest(&call.to_bytes(), register(core)?))),
        Call::Fetch(hashes) => {
            let papers = core.papers.get(&core.local)?.papers.to_list().into_iter();
            let wanted = papers.filter(|(hash, _)| hashes.contains(hash));
            Ok(Reply::Papers(wanted.map(|(_, paper)| paper).collect()))
        }
        Call::Keep { paper, nonce, vouchers } => {
            let vouchers = Vouchers { nonce, registers: &vouchers };
            papers::keep(&core.papers, &core.authority, &core.log, paper, &vouchers)?;
            Ok(Reply::Done)
        }
        Call::Back(generation, shares) => back::deal(core, &generation, &shares),
        // Without the seal a move would begin its key's chain, and shut out the orders before it.
        Call::Orders(_) if core.authority.seal.is_missing() => {
            Err(Fault::new(FaultKind::Quarantined, seals::MISSING))
        }
        Call::Orders(orders) => {
            let outcome = |result: Result<(), Fault>| match result {
                Ok(()) => Outcome::Done,
                Err(fault) => Outcome::Refused(fault.message),
            };
            let results = recovered::submit_all(&core.orders, &orders);
            Ok(Reply::Items(results.into_iter().map(outcome).collect()))
        }
        Call::Receive(delivery) if core.local.cluster().roster().is_operator(delivery.author()) => {
            steps::receive(core, delivery.body()).map(Reply::Items)
        }
        Call::Receive(_) => {
            Err(Fault::denied("only an operator of the newest roster delivers shares"))
        }
        Call::Activate(epochs) => steps::activate(core, epochs).map(Reply::Items),
        Call::Retire(epochs) => steps::retire(core, epochs).map(Reply::Items),
        Call::Finish(statement) => finish(core, &statement).map(|()| Reply::Done),
        _ => Err(Fault::invalid("this node does not know that call")),
    }
}

fn register(core: &Core) -> Result<Register, Fault> {
    let kept = core.papers.get(&core.local)?;
    let mut papers: Vec<Hash> = kept.papers.to_list().into_iter().map(|(hash, _)| hash).collect();
    papers.sort_unstable();
    // An old disk image may have missed the order that ends backups, and must not vouch.
    let obeys = kept.obeyed().ok().filter(|_| core.quarantine.behind().is_none());
    Ok(Register {
        roster: kept.cluster.roster_hash(),
        papers,
        obeys: obeys.map(|(hash, _)| hash),
        is_receiving: core.receiving.is_present(),
    })
}

fn finish(core: &Core, statement: &Authored<Finish>) -> Result<(), Fault> {
    let cluster = core.local.cluster();
    if !cluster.roster().is_operator(statement.author()) {
        return Err(Fault::denied("only an operator of the newest roster finishes a recovery"));
    }
    let joined = cluster.joined_at(&core.local.me.identity).and_then(|at| cluster.roster_at(at));
    let Finish { fingerprint, roster } = statement.body();
    if fingerprint != cluster.fingerprint() || joined.map(|(_, hash)| hash) != Some(*roster) {
        let text = "this node did not join with the roster of that recovery";
        return Err(Fault::new(FaultKind::FailedPrecondition, text));
    }
    core.receiving.erase().map_err(|error| {
        // The error names a path on this machine, which is not for the caller.
        tracing::error!(%error, "the receiving key was not erased");
        let text =
            "the node cannot erase receiving.key in its home; its administrator must remove it";
        Fault::new(FaultKind::FailedPrecondition, text)
    })
}
