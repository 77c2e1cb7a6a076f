//! `quorate key grant|ungrant|access`: who may use a key, all versions of it.

use super::remaining;
use crate::{
    context::{Context, Reader},
    error::{Failure, code},
    io::{
        output::{Render, joined},
        prompt::confirmed,
    },
    ordering::{
        Fate, OrderOut, Revision, Unfinished, admin,
        inbox::add_clients,
        revision::{InEffect, in_effect, revocation_doubt},
    },
    render,
    time::{last_moment, now},
};
use clap::Args;
use quorate_client::{
    Client, Error, KeyAccess, Operator, PublicKey,
    admin::{NewGrant, internal::withdraw},
    operator::ClientEntry,
};
use quorate_types::{
    Action, Grantee, KeyName, Limits, Millis, Operation, Order, PartyName, Purpose, Required,
    Revised, SetAccess,
};
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    io::{IsTerminal, stderr, stdin},
};

#[derive(Debug, Default, Args)]
#[command(group = clap::ArgGroup::new("who").required(true).multiple(true).args(["client", "new_client", "group"]))]
pub(crate) struct GrantArgs {
    /// The key's name
    pub(crate) name: String,
    /// A client, by name or public key (repeat)
    #[arg(long, value_name = "NAME")]
    pub(crate) client: Vec<String>,
    /// Add this client and grant it the key, in one approval (repeat)
    #[arg(long, value_name = "NAME=KEY", conflicts_with = "order_out")]
    pub(crate) new_client: Vec<String>,
    /// A group of clients (repeat)
    #[arg(long, value_name = "NAME")]
    pub(crate) group: Vec<String>,
    /// Allow only these operations: decrypt, sign, derive, wrap, sign-digest (RSA: implied by sign)
    #[arg(long, value_delimiter = ',', value_name = "WORD")]
    pub(crate) operations: Vec<Operation>,
    /// Require this entry in the encryption context; NAME alone accepts any value (repeat)
    #[arg(long, value_name = "NAME[=VALUE]")]
    pub(crate) context: Vec<String>,
    /// Only requests in which the client states this about its caller; NAME alone takes any value
    /// (repeat; several values of one name are alternatives). Replaces the claims of an existing grant
    #[arg(long, value_name = "NAME[=VALUE]")]
    pub(crate) claim: Vec<String>,
    /// Accept this caller too, and keep all that an existing grant accepts (repeat)
    #[arg(long, value_name = "NAME=VALUE", conflicts_with_all = ["claim", "afresh"])]
    pub(crate) add_claim: Vec<String>,
    /// Maximum items per minute, counted by each node; for a group, of all members together
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) per_minute: Option<u32>,
    /// Maximum items per day (UTC), counted in the same way
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) per_day: Option<u32>,
    /// The grant's last day in UTC, such as 2027-12-31, or its exact end (default: that of an existing
    /// grant, else no expiry)
    #[arg(long, value_name = "DATE", conflicts_with = "days")]
    pub(crate) until: Option<String>,
    /// Days until the grant expires (default: as for --until)
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=36_500))]
    pub(crate) days: Option<u32>,
    /// Drop the conditions, limits and expiry of an existing grant
    #[arg(long)]
    pub(crate) afresh: bool,
    #[command(flatten)]
    pub(crate) order: OrderOut,
}

/// Grants a key. An existing grant keeps the conditions that are not named, so that a renewal never
/// widens it.
///
/// # Errors
/// Fails if a client or group is unknown, or the order is refused.
pub(crate) async fn grant(cx: &Context, args: &GrantArgs) -> Result<ChangeReport, Failure> {
    let operator = cx.up_to_date().await?;
    let grant = terms(args)?;
    let (admin, subject) = (admin(&operator), subject(&args.name)?);
    let (grantees, current) = tokio::join!(
        Box::pin(admin.grantees(&args.name, &grant)),
        Box::pin(operator.current(&subject))
    );
    let mut grantees = grantees?;
    check_terms(operator.client(), args).await?;
    let added = add_clients(&operator, &args.new_client, &args.order).await?;
    let new = added.clients.into_iter();
    grantees.extend(new.map(|(name, client)| Grantee::Client { client, name }));
    let unfinished = Unfinished::new(cx, &format!("grant {}", args.name))?;
    let next = Revision::new(&operator, current?, unfinished);
    let mut bypasses = Vec::new();
    let changed = change(&operator, next, &args.order, &added.orders, |access| {
        super::claims::warn_of_names(access, &grantees, &grant.added_claims);
        let before = access.clone();
        admin.put_grants(access, grantees.clone(), &grant)?;
        if args.confines() {
            bypasses = remaining::of_conditions(&before, access, &grantees);
        }
        Ok(())
    })
    .await;
    if bypasses.is_empty() {
        return changed;
    }
    let shown = Box::pin(operator.client().access(&args.name)).await;
    let how = format!("{} beyond these conditions", args.name);
    despite(changed, remaining::lines(&bypasses, &shown, &how))
}

impl GrantArgs {
    fn confines(&self) -> bool {
        !(self.operations.is_empty() && self.context.is_empty() && self.claim.is_empty())
            || self.per_minute.or(self.per_day).or(self.days).is_some()
            || self.until.is_some()
    }
}

/// Keeps a restriction from counting as a success while a group lets the client around it.
fn despite(
    changed: Result<ChangeReport, Failure>,
    remains: Vec<String>,
) -> Result<ChangeReport, Failure> {
    match changed {
        _ if remains.is_empty() => changed,
        // The exit code of these says already that the command is not done.
        Err(_) | Ok(ChangeReport::Ordered { written: Some(_), .. }) => {
            remains.iter().for_each(|line| eprintln!("warning: {line}"));
            changed
        }
        Ok(change) => Ok(ChangeReport::Bypassed { change: Box::new(change), remains }),
    }
}

/// Objects to the conditions that this key's purpose or suite makes void.
pub(super) async fn check_terms(client: &Client, args: &GrantArgs) -> Result<(), Failure> {
    if args.context.is_empty() && args.operations.is_empty() {
        return Ok(());
    }
    let (name, key) = (&args.name, client.key_record(&args.name).await?);
    let (purpose, suite) = (key.public().purpose, key.public().scheme());
    let signs_digests = key.ecdsa_public_key().is_some() || key.public().rsa_public_key().is_some();
    let is_void = |operation: &&Operation| {
        !purpose.allows(**operation) || (**operation == Operation::SignDigest && !signs_digests)
    };
    if let Some(operation) = args.operations.iter().find(is_void) {
        let rule = format!("--operations {operation} does not fit {name}, a key of {suite}");
        return Err(Failure::usage(rule));
    }
    let reach = match purpose {
        _ if args.context.is_empty() => return Ok(()),
        Purpose::Derive => "derive the secrets of every other context",
        Purpose::Sign => "have any message signed",
        Purpose::Decrypt if suite.is_rsa_oaep() => "open every ciphertext of the key",
        _ => return Ok(()),
    };
    let objection = format!(
        "--context does not confine a client of {name}: by stating this context, it can {reach}. \
         To separate clients, give each a key of its own"
    );
    eprintln!("warning: {objection}");
    // Scripts use such grants for clients that they trust, such as a gateway, and get no question.
    let asks = purpose == Purpose::Derive && stdin().is_terminal() && stderr().is_terminal();
    if asks && !confirmed("Grant it all the same? [y/N] ")? {
        return Err(Failure::usage("--context is refused for a key that derives"));
    }
    Ok(())
}

pub(super) fn terms(args: &GrantArgs) -> Result<NewGrant, Failure> {
    let mut grant = NewGrant::default();
    grant.clients.clone_from(&args.client);
    grant.groups.clone_from(&args.group);
    grant.until = end(args)?;
    grant.operations = Some(args.operations.clone()).filter(|stated| !stated.is_empty());
    grant.context = args.context.iter().map(|text| entry(text)).collect::<Result<_, _>>()?;
    grant.claims = super::claims::required_claims(&args.claim)?;
    // A forgotten value would accept every caller.
    if args.add_claim.iter().any(|claim| !claim.contains('=')) {
        return Err(Failure::usage("--add-claim takes NAME=VALUE"));
    }
    grant.added_claims = super::claims::required_claims(&args.add_claim)?;
    grant.limits = Limits { per_minute: args.per_minute, per_day: args.per_day };
    grant.afresh = args.afresh;
    Ok(grant)
}

#[derive(Debug, Default, Args)]
#[command(group = clap::ArgGroup::new("whom").required(true).multiple(true).args(["client", "group"]))]
pub(crate) struct KeyUngrant {
    /// The key's name
    pub(crate) name: String,
    /// A client, by name or public key (repeat)
    #[arg(long, value_name = "NAME")]
    pub(crate) client: Vec<String>,
    /// A group of clients (repeat)
    #[arg(long, value_name = "NAME")]
    pub(crate) group: Vec<String>,
    #[command(flatten)]
    pub(crate) order: OrderOut,
}

/// Withdraws the grants of clients and groups.
///
/// # Errors
/// Fails for a client or group that has no grant, and when the order is refused.
pub(crate) async fn ungrant(cx: &Context, args: &KeyUngrant) -> Result<ChangeReport, Failure> {
    let operator = cx.up_to_date().await?;
    let command = format!("ungrant {} {:?} {:?}", args.name, args.client, args.group);
    let subject = subject(&args.name)?;
    let (shown, next) = tokio::join!(
        Box::pin(operator.client().access(&args.name)),
        Box::pin(Revision::read(&operator, &subject, Unfinished::new(cx, &command)?))
    );
    let next = next?;
    let forks = next.current.served_by_forks();
    let mut bypasses = Vec::new();
    let changed = change(&operator, next, &args.order, &[], |access| {
        let withdrawn = withdraw(access, &forks, &args.client, &args.group);
        // Also after a failure, since a repeated command finds the grant gone.
        bypasses = remaining::of_withdrawal(access, &args.client);
        Ok(withdrawn?)
    })
    .await;
    despite(changed, remaining::lines(&bypasses, &shown, &args.name))
}

#[derive(Debug, Default, Args)]
pub(crate) struct ShowAccess {
    /// The key's name
    pub(crate) name: String,
}

/// Lists the grants of a key, with the members of its groups.
///
/// # Errors
/// Fails if the grants do not verify, or nobody answers.
pub(crate) async fn show(cx: &Context, args: &ShowAccess) -> Result<AccessReport, Failure> {
    let reader = cx.reader()?;
    let (current, checked) = read(&reader, &args.name).await?;
    Ok(AccessReport { current, checked })
}

pub(crate) struct AccessReport {
    current: KeyAccess,
    checked: Checked,
}

impl Render for AccessReport {
    fn text(&self) -> String {
        let KeyAccess { access, order, groups } = &self.current;
        let source = match order {
            Some(order) => format!("revision {}, order {}", access.revision, order.short()),
            None => "by the order that made its newest version".into(),
        };
        let mut lines = vec![format!("{}: who may use it ({source})", access.name)];
        lines.extend(render::access::grants(access, now()));
        lines.extend(self.checked.lines());
        for group in groups {
            lines.push(format!("group {}:", group.name));
            lines.extend(render::access::group_lines(group));
        }
        lines.join("\n")
    }

    fn json(&self) -> Value {
        let KeyAccess { access, order, groups } = &self.current;
        let source = json!({
            // Null means that the key has no access order yet.
            "order": order.map(|order| order.to_string()),
            "proven": self.checked.is_signed && self.checked.doubts.is_empty(),
            "groups": groups.iter().map(render::access::group_json).collect::<Value>(),
        });
        joined([render::access::json_of(access), source])
    }
}

/// What the nodes' signed reports add to a key's grants.
pub(super) struct Checked {
    is_signed: bool,
    /// The reasons why the grants may not be in effect.
    doubts: Vec<String>,
    /// The named clients whose revocation is proven.
    revoked: Vec<(PublicKey, PartyName)>,
}

impl Checked {
    pub(super) fn lines(&self) -> Vec<String> {
        let doubts = self.doubts.iter().map(|line| format!("  UNPROVEN      {line}"));
        let revoked = self.revoked.iter().map(|(client, name)| {
            format!("  REVOKED       client {name}: its grant has no effect (key {client})")
        });
        doubts.chain(revoked).collect()
    }
}

/// Reads a key's grants and groups: as the nodes sign them, if the reader may ask those.
pub(super) async fn read(reader: &Reader, name: &str) -> Result<(KeyAccess, Checked), Error> {
    let signed = async {
        let Ok(name) = KeyName::new(name) else { return InEffect::default() };
        in_effect(reader, &Revised::Access(name)).await
    };
    let clients = async { reader.operator.as_ref()?.known_clients().await.ok() };
    let (current, effect, clients) =
        tokio::join!(Box::pin(reader.client.access(name)), Box::pin(signed), Box::pin(clients));
    let mut current = current?;
    let checked = check(reader, &mut current, effect, &clients.unwrap_or_default()).await;
    Ok((current, checked))
}

async fn check(
    reader: &Reader,
    current: &mut KeyAccess,
    effect: InEffect,
    clients: &[ClientEntry],
) -> Checked {
    let is_signed = effect.value.is_some();
    if let Some((Action::SetAccess(access), order)) = effect.value {
        (current.access, current.order) = (access, order);
    }
    let mut doubts = effect.lines;
    for group in current.groups.iter_mut().filter(|_| is_signed) {
        let effect = in_effect(reader, &Revised::Group(group.name.clone())).await;
        doubts.extend(effect.lines.iter().map(|line| format!("group {}: {line}", group.name)));
        if let Some((Action::SetGroup(signed), _)) = effect.value {
            *group = signed;
        }
    }
    let mut proven = Vec::new();
    if let Some(operator) = &reader.operator {
        for (client, name) in revoked(clients, current) {
            match revocation_doubt(operator, client).await {
                Some(doubt) => doubts.push(format!("the revocation of {name}: {doubt}")),
                None => proven.push((client, name)),
            }
        }
    }
    Checked { is_signed, doubts, revoked: proven }
}

/// Returns the revoked clients that a key's grants or groups name.
fn revoked(clients: &[ClientEntry], current: &KeyAccess) -> Vec<(PublicKey, PartyName)> {
    let granted = current.access.grants.iter().filter_map(|grant| match &grant.to {
        Grantee::Client { client, name } => Some((*client, name.clone())),
        Grantee::Group(_) => None,
    });
    let members = current.groups.iter().flat_map(|group| &group.members);
    let mut named: BTreeMap<_, _> =
        members.map(|member| (member.client, member.name.clone())).chain(granted).collect();
    // Match by public key, since a new client may have taken the revoked one's name.
    named.retain(|key, _| clients.iter().any(|c| c.revoked && c.client == *key));
    named.into_iter().collect()
}

fn subject(name: &str) -> Result<Revised, Failure> {
    Ok(Revised::Access(KeyName::new(name).map_err(Failure::usage)?))
}

/// Applies `edit` to a key's grants, and orders the result as their next revision.
async fn change(
    operator: &Operator,
    next: Revision,
    out: &OrderOut,
    earlier: &[Order],
    edit: impl FnOnce(&mut SetAccess) -> Result<(), Failure>,
) -> Result<ChangeReport, Failure> {
    let (before, mut access) = admin(operator).next_access(&next.current).await?;
    if let Err(failure) = edit(&mut access) {
        next.resume(operator, failure).await?;
        return Ok(ChangeReport::Continued(before.clone()));
    }
    // Repeating a command succeeds without adding an order.
    if access.grants == before.grants && !next.current.is_forked() {
        next.confirm(operator).await?;
        if let Some(file) = &out.order_out {
            eprintln!("no order was written to {}", file.display());
        }
        return Ok(ChangeReport::Unchanged(before.clone()));
    }
    let written =
        match next.order_after(operator, earlier, Action::SetAccess(access.clone()), out).await? {
            Fate::Written(text) => Some(text),
            Fate::Done(_) => None,
        };
    Ok(ChangeReport::Ordered { before: before.clone(), after: access, written })
}

pub(crate) enum ChangeReport {
    /// An earlier run has given the order, which is proven now.
    Continued(SetAccess),
    Unchanged(SetAccess),
    /// `written` describes the order's file, if it was not submitted.
    Ordered {
        before: SetAccess,
        after: SetAccess,
        written: Option<String>,
    },
    /// The change is in effect, and groups give back what it takes.
    Bypassed {
        change: Box<Self>,
        remains: Vec<String>,
    },
}

impl Render for ChangeReport {
    fn text(&self) -> String {
        match self {
            Self::Bypassed { change, .. } => change.text(),
            Self::Continued(access) => {
                format!("the change to the grants of {} is in effect", access.name)
            }
            Self::Unchanged(access) => format!("the grants of {} are unchanged", access.name),
            Self::Ordered { before, after, written } => {
                let first = written.clone().unwrap_or_else(|| {
                    format!("{}: who may use it, revision {}", after.name, after.revision)
                });
                // An order shows only the resulting grants, so append what changes.
                format!("{first}\n{}", render::access::changes(before, after, now()).join("\n"))
            }
        }
    }

    fn json(&self) -> Value {
        match self {
            Self::Bypassed { change, .. } => change.json(),
            Self::Continued(access) | Self::Unchanged(access) => {
                json!({ "done": true, "revision": access.revision })
            }
            Self::Ordered { written: Some(_), .. } => json!({ "done": false }),
            Self::Ordered { after, .. } => {
                joined([json!({ "done": true }), render::access::json_of(after)])
            }
        }
    }

    fn ends(&self) -> Option<Failure> {
        let Self::Bypassed { remains, .. } = self else { return None };
        let text = format!("the grants are as ordered, but {}", remains.join("; "));
        Some(Failure::with_code(code::ATTENTION, text))
    }
}

fn end(args: &GrantArgs) -> Result<Option<Millis>, Failure> {
    let until = match (&args.until, args.days) {
        (Some(text), _) => last_moment(text).ok_or_else(|| {
            Failure::usage(format!(
                "--until takes a date such as 2027-12-31, or a time, got {text}"
            ))
        })?,
        (None, Some(days)) => now().plus(u64::from(days) * Millis::DAY),
        (None, None) => return Ok(None),
    };
    if until <= now() {
        return Err(Failure::usage(format!("the grant would have ended {}", render::time(until))));
    }
    Ok(Some(until))
}

fn entry(text: &str) -> Result<Required, Failure> {
    let (name, value) = match text.split_once('=') {
        Some((name, value)) => (name, Some(value.to_owned())),
        // A name alone requires the entry to be present, with any value.
        None => (text, None),
    };
    if name.is_empty() {
        return Err(Failure::usage(format!("--context takes NAME or NAME=VALUE, got {text}")));
    }
    Ok(Required { name: name.to_owned(), value })
}
