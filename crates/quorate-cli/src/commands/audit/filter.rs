//! Turns the options of a command into the SDK's filter.

use crate::{
    commands::order::history::identities,
    context::Context,
    error::Failure,
    io::output::{Output, tell},
    render::period,
    time::{moment, now},
};
use clap::Args;
use quorate_client::{
    Client, Operator, PublicKey,
    audit::{Coverage, Outcome, Use, UseFilter},
};
use quorate_types::{KeyName, Millis, Operation, uses::MAX_CLOCK_WINDOW};

#[derive(Debug, Clone, Args)]
#[non_exhaustive]
pub struct AuditFilter {
    /// Only operations with this key (name or alias)
    #[arg(long, value_name = "NAME")]
    pub key: Option<KeyName>,
    /// Only requests of this client; a name selects all its identities
    #[arg(long, value_name = "NAME|PUBLIC_KEY")]
    pub client: Option<String>,
    /// Only this operation: decrypt (which includes wrap), derive, wrap, sign, sign-commit or sign-digest
    #[arg(long)]
    pub operation: Option<Operation>,
    /// Only requests that a node granted, or that all refused
    #[arg(long, value_name = "granted|refused", value_parser = outcome)]
    pub outcome: Option<Outcome>,
    /// Only requests that state a legal process
    #[arg(long)]
    pub legal: bool,
    /// Only requests that fewer nodes have logged than the key needs; an operator's watch adds
    /// freezes, waiting orders, vetoes, rules, backup orders and rosters
    #[arg(long)]
    pub flagged: bool,
    /// Start: 2027-01-31, 2027-01-31T14:00:00+01:00, or an age such as 24h; UTC by default
    #[arg(long, value_name = "TIME", value_parser = moment)]
    pub since: Option<Millis>,
}

fn outcome(text: &str) -> Result<Outcome, &'static str> {
    let known = [Outcome::Granted, Outcome::Refused];
    known.into_iter().find(|outcome| outcome.as_str() == text).ok_or("expected granted or refused")
}

/// Opens the home, and returns its client with the filter.
pub(super) async fn open(
    cx: &Context,
    args: &AuditFilter,
    until: Option<Millis>,
) -> Result<(Client, UseFilter), Failure> {
    let mut filter = conditions(args, until)?;
    let Some(name) = client_name(args) else { return Ok((cx.client()?, filter)) };
    // Names are in the orders, of which a client sees those about its keys.
    let operator = cx.operator()?;
    filter.clients = identities(&operator, name).await?;
    Ok((operator.client().clone(), filter))
}

/// Returns `--client` unless it is a public key.
pub(super) fn client_name(args: &AuditFilter) -> Option<&str> {
    args.client.as_deref().filter(|text| public_key(text).is_none())
}

/// Adds the identities that `--client NAME` has got since the last look-up, and returns whether there
/// are any. A position is safe to store only if a look-up after the reading finds none.
pub(super) async fn learn_identities(
    client: &Client,
    args: &AuditFilter,
    filter: &mut UseFilter,
) -> Result<bool, Failure> {
    let Some(name) = client_name(args) else { return Ok(false) };
    let known = filter.clients.len();
    filter.clients.extend(identities(&Operator::from_client(client)?, name).await?);
    Ok(filter.clients.len() > known)
}

/// Says which period a search covers. Scripts that read JSON get the line only if they set a bound.
pub(super) fn tell_period(cx: &Context, filter: &UseFilter) {
    if cx.output == Output::Text || filter.since.or(filter.until).is_some() {
        tell(period(filter.since, filter.until));
    }
}

/// Says how `--since` and `--until` were understood, if the search has either.
pub(super) fn tell_bounds(since: Option<Millis>, until: Option<Millis>) {
    if since.or(until).is_some() {
        tell(period(since, until));
    }
}

fn conditions(args: &AuditFilter, until: Option<Millis>) -> Result<UseFilter, Failure> {
    if args.since.zip(until).is_some_and(|(since, until)| since >= until) {
        return Err(Failure::usage(
            "--until must be after --since; a date means the start of that day",
        ));
    }
    // No log has such uses, and an empty result would read as an all-clear.
    if let Some(since) = args.since.filter(|since| *since > now().plus(MAX_CLOCK_WINDOW)) {
        return Err(Failure::usage(format!(
            "--since {since} is in the future; a time without an offset is in UTC"
        )));
    }
    let mut filter = UseFilter::default();
    filter.key.clone_from(&args.key);
    filter.operation = args.operation;
    filter.with_wraps = args.operation == Some(Operation::Decrypt);
    filter.outcome = args.outcome;
    filter.legal = args.legal;
    filter.since = args.since;
    filter.until = until;
    // `--client` is a public key, or else a name that has to be looked up.
    filter.client = args.client.as_deref().and_then(public_key);
    Ok(filter)
}

/// Applies the one condition that the SDK's filter lacks.
pub(super) fn keeps(args: &AuditFilter, used: &Use) -> bool {
    !args.flagged || used.coverage == Coverage::BelowThreshold
}

fn public_key(text: &str) -> Option<PublicKey> {
    PublicKey::from_bytes(hex::decode(text).ok()?.try_into().ok()?).ok()
}
