//! The stages of an ECDSA request that follow its decision: the checks between its rounds, and its end.

use super::{Reply, Requests, reply_with};
use crate::{
    access::{Denial, freezes},
    keys::ecdsa::{self, Exchange},
    quarantine,
    records::ClientStatus,
};
use quorate_rpc::Fault;
use quorate_types::{NodeIndex, RefusalReason};

/// Ends an exchange, finished or not, and returns its only reply. `late` is the signer that the
/// carrier has waited for.
pub(crate) fn conclude(
    requests: &Requests,
    exchange: &Exchange,
    late: NodeIndex,
) -> Result<Reply, Fault> {
    let request = &exchange.request;
    let ended = ecdsa::end(&requests.keys, exchange, late)?;
    // Seconds have passed since the decision, and operators may have acted meanwhile.
    quarantine::check(&requests.quarantine, ended.threshold())?;
    let epoch = ended.epoch();
    let stopped = stopped(requests, exchange)?;
    let allowed = ended.check_usable().and_then(|()| stopped.map_or(Ok(()), Err));
    reply_with(requests, request, epoch, allowed.and_then(|()| ended.into_words(&requests.keys)))
}

/// Drops the attempts of an exchange that a freeze or a revocation has overtaken, so that no further
/// letter depends on the share. [`conclude`] then gives the reason. Precedes each round, and blocks.
pub(crate) fn abort_if_stopped(requests: &Requests, exchange: &Exchange) {
    if !matches!(stopped(requests, exchange), Ok(None)) {
        exchange.abort();
    }
}

/// Returns the refusal that a freeze or a revocation now gives the request.
fn stopped(requests: &Requests, exchange: &Exchange) -> Result<Option<Denial>, Fault> {
    let (access, head) = (&requests.access, &exchange.request.head);
    let mut parties = std::iter::once(head.client).chain(exchange.issuer);
    if parties.any(|party| access.clients.status(&party) == Some(ClientStatus::Revoked)) {
        return Ok(Some(RefusalReason::UnknownClient.into()));
    }
    match (freezes::denial(access, &head.key, &head.client)?, &exchange.issuer) {
        (None, Some(issuer)) => Ok(freezes::of_issuer(access, issuer)?.map(freezes::refusal)),
        (denial, _) => Ok(denial),
    }
}
