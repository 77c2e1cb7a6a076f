//! `quorate freeze`: one operator stops a key, a client, everything, or the dealing to a node.

use crate::{
    commands::running::{Running, boxed},
    context::Context,
    error::Failure,
    io::output::{Render, table},
    ordering::{
        OrderOut,
        posting::{self, Outcome},
    },
    time::seconds,
    timing::FREEZE_LOOKUP,
};
use clap::{Args, Subcommand};
use quorate_client::{
    Error, Operator,
    board::{FreezeList, FreezeTarget, Frozen},
};
use quorate_crypto::PublicKey;
use quorate_types::{KeyName, Millis, ids::parse_public_key};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::timeout;

#[derive(Debug, Subcommand)]
pub(crate) enum Freeze {
    /// Stop every operation with a key
    Key {
        /// The key's name or alias
        name: KeyName,
        /// Freeze the name even if no key is known to have it
        #[arg(long)]
        unchecked: bool,
        #[command(flatten)]
        terms: Terms,
    },
    /// Stop every request of a client, its approvals, and the machines that it admits as an issuer
    Client {
        /// The client's name or public key
        client: String,
        #[command(flatten)]
        terms: Terms,
    },
    /// Stop every ceremony that would deal a share to a node's current identity; key operations
    /// continue
    ///
    /// Whoever has a copy of the node's disk can decrypt whatever is dealt to the node. Scheduled
    /// refreshes and repairs stop too. The halt also covers a next identity that the disk has now,
    /// but none that is made later.
    Dealings {
        /// The node's name or index
        #[arg(value_name = "NODE")]
        index: u16,
        /// Name the identity that the node had before its last identity rotation or replacement
        #[arg(long)]
        former: bool,
        #[command(flatten)]
        terms: Terms,
    },
    /// Stop every operation with every key
    All(Terms),
    /// List the freezes that nodes obey, also those of their administrators
    List,
    /// Lift freezes: your own immediately, any other with a quorum
    Lift(Lift),
}

#[derive(Debug, Args)]
pub(crate) struct Terms {
    /// The reason, which every refused client reads
    #[arg(long, value_name = "TEXT")]
    reason: String,
    /// The time after which it ends unless a quorum confirms it, at most 3d
    #[arg(long = "for", value_name = "TIME", default_value = "24h", value_parser = life)]
    life: u32,
}

fn life(text: &str) -> Result<u32, String> {
    match seconds(text)? {
        life @ 1..=LONGEST => Ok(life),
        _ => Err("one operator freezes for 1s to 3d; a quorum's approval makes it last".into()),
    }
}

/// The longest freeze that nodes take from one operator, in seconds.
const LONGEST: u32 = 3 * 86_400;

#[derive(Debug, Args)]
pub(crate) struct Lift {
    /// The freezes, as `freeze list` shows them
    #[arg(value_name = "ORDER", required_unless_present = "bar")]
    orders: Vec<String>,
    /// Invalidate every freeze that this operator signs alone, until the order's last day
    /// (--order-days)
    #[arg(long, value_name = "OPERATOR")]
    bar: Option<String>,
    #[command(flatten)]
    out: OrderOut,
}

impl Freeze {
    pub(crate) fn start<'a>(&'a self, cx: &'a Context) -> Running<'a> {
        match self {
            Self::Key { name, unchecked, terms } => boxed(key(cx, name, *unchecked, terms)),
            Self::Client { client: name, terms } => boxed(client(cx, name, terms)),
            Self::Dealings { index, former, terms } => boxed(dealings(cx, *index, *former, terms)),
            Self::All(terms) => {
                boxed(async move { freeze(&cx.operator()?, FreezeTarget::Everything, terms).await })
            }
            Self::List => boxed(async move { Ok(ListReport(cx.operator()?.freezes().await?)) }),
            Self::Lift(args) => boxed(lift(cx, args)),
        }
    }
}

async fn key(
    cx: &Context,
    name: &KeyName,
    is_unchecked: bool,
    terms: &Terms,
) -> Result<Outcome, Failure> {
    let operator = cx.operator()?;
    if let Some(known) = quick_name(&operator, name, is_unchecked).await? {
        return freeze(&operator, FreezeTarget::Key(known), terms).await;
    }
    // A failed look-up must not delay a freeze, but a mistyped name or an alias would stop nothing.
    let outcome = freeze(&operator, FreezeTarget::Key(name.clone()), terms).await?;
    match operator.client().key_record(name.as_str()).await {
        Ok(key) if key.name() == name => Ok(outcome),
        Ok(key) => freeze(&operator, FreezeTarget::Key(key.name().clone()), terms).await,
        Err(_) if is_unchecked => Ok(outcome),
        Err(error) => Ok(outcome.or_ending(Some(Failure::from(error).reworded(|why| {
            format!(
                "the name {name} is frozen, but if it is an alias or mistyped, nothing stops \
                 (--unchecked accepts that): {why}"
            )
        })))),
    }
}

/// Resolves a key's name or alias, for a signer who reads the result before freezing.
pub(crate) async fn key_target(
    operator: &Operator,
    name: &KeyName,
    is_unchecked: bool,
) -> Result<FreezeTarget, Failure> {
    let name = quick_name(operator, name, is_unchecked).await?.unwrap_or_else(|| {
        eprintln!("warning: {name} could not be looked up; if it is an alias, nothing stops");
        name.clone()
    });
    Ok(FreezeTarget::Key(name))
}

/// Returns the name of the key with this name or alias, or `None` if the look-up fails or is slow.
async fn quick_name(
    operator: &Operator,
    name: &KeyName,
    is_unchecked: bool,
) -> Result<Option<KeyName>, Failure> {
    match timeout(FREEZE_LOOKUP, operator.client().key_record(name.as_str())).await {
        Ok(Ok(key)) => Ok(Some(key.name().clone())),
        Ok(Err(error @ Error::UnknownKey { .. })) if !is_unchecked => {
            let message = format!("{error}; --unchecked freezes the name anyway");
            Err(Failure::usage(message).diagnosed(error.diagnostic()))
        }
        _ => Ok(None),
    }
}

async fn client(cx: &Context, name: &str, terms: &Terms) -> Result<Outcome, Failure> {
    let operator = cx.operator()?;
    freeze(&operator, client_target(&operator, name).await?, terms).await
}

/// Resolves a client's name or public key.
pub(crate) async fn client_target(
    operator: &Operator,
    name: &str,
) -> Result<FreezeTarget, Failure> {
    let key = match parse_public_key(name) {
        Ok(key) => key,
        Err(_) => {
            let clients = operator.added_clients().await?;
            let named = clients.iter().rev().find(|(known, _)| known.as_str() == name);
            let unknown =
                "no client has that name: see quorate client list, or give its public key";
            named.ok_or_else(|| Failure::usage(unknown))?.1
        }
    };
    Ok(FreezeTarget::Client(key))
}

async fn dealings(
    cx: &Context,
    index: u16,
    is_former: bool,
    terms: &Terms,
) -> Result<Outcome, Failure> {
    let operator = cx.operator()?;
    // The home's roster may name a former identity, but a failed look-up must not delay a freeze.
    if !matches!(timeout(FREEZE_LOOKUP, operator.client().refresh_roster()).await, Ok(Ok(()))) {
        eprintln!("warning: no newer roster could be looked up; this home's names the identity");
    }
    let cluster = operator.cluster();
    // The node's identities, the newest first, each with the time of the first roster that has it.
    let mut identities: Vec<(PublicKey, Millis)> = Vec::new();
    for (roster, _) in (1..=cluster.roster().version).rev().filter_map(|at| cluster.roster_at(at)) {
        for node in roster.nodes.iter().filter(|node| node.index.get() == index) {
            identities.pop_if(|(later, _)| *later == node.identity);
            identities.push((node.identity, roster.written_at));
        }
    }
    let unknown = || Failure::usage("no roster has such an identity");
    let (identity, since) = *identities.get(usize::from(is_former)).ok_or_else(unknown)?;
    if !is_former && identities.len() > 1 {
        eprintln!("note: this identity is listed since {since}; for an earlier copy, add --former");
    }
    let note = if is_former {
        "a copy from after quorate-node renew has the present identity too: halt that as well"
    } else {
        "the halt also covers a next identity that is on this disk now: veto a renewal that names \
         it, and have another made with quorate-node renew --fresh"
    };
    if !crate::context::author::is_wrong_home() {
        eprintln!("note: {note}");
    }
    freeze(&operator, FreezeTarget::Dealings(identity), terms).await
}

async fn freeze(
    operator: &Operator,
    target: FreezeTarget,
    terms: &Terms,
) -> Result<Outcome, Failure> {
    sign(operator, target, &terms.reason, Duration::from_secs(terms.life.into())).await
}

/// Signs and posts a freeze, and checks that nodes obey it.
pub(crate) async fn sign(
    operator: &Operator,
    target: FreezeTarget,
    reason: &str,
    life: Duration,
) -> Result<Outcome, Failure> {
    let posted = operator.freeze(target, reason, life).await?;
    let hash = posted.posting.hash();
    // Nodes also hold the freezes of a barred operator, without obeying them.
    if let Ok(Ok(list)) = timeout(FREEZE_LOOKUP, operator.freezes()).await
        && posted.holders.keys().any(|node| list.silent.iter().all(|m| m.node.index != *node))
        && !list.freezes.iter().any(|freeze| freeze.order == Some(hash))
    {
        let text = "no node obeys the freeze: a quorum has barred you from freezing alone, so ask \
                    another operator";
        return Err(Failure::with_code(3, text));
    }
    Outcome::from_posted(operator, posted).await
}

async fn lift(cx: &Context, args: &Lift) -> Result<Outcome, Failure> {
    let operator = cx.operator()?;
    let list = operator.freezes().await?;
    let freezes = args.orders.iter().map(|id| find(&list, id)).collect::<Result<Vec<_>, _>>()?;
    let bars = args.bar.as_deref().map(|name| operator_key(&operator, name)).transpose()?;
    freezes.iter().for_each(|freeze| eprintln!("to be lifted: {}", freeze.line()));
    for other in list.freezes.iter().filter(|other| !freezes.iter().any(|f| f.order == other.order))
    {
        if freezes.iter().any(|f| f.target == other.target)
            || other.target == FreezeTarget::Everything
        {
            eprintln!("warning: this freeze stays: {}", labelled(other));
        }
    }
    let notice = Operator::thaw_notice(&freezes, bars);
    // A freeze that its author takes back would act again if this expired first.
    let days = if notice.lasts() { args.out.order_days } else { args.out.order_days.max(4) };
    let out = OrderOut { order_out: args.out.order_out.clone(), order_days: days };
    posting::give(&operator, notice, &out).await
}

fn find<'a>(list: &'a FreezeList, id: &str) -> Result<&'a Frozen, Failure> {
    let id = id.to_lowercase();
    let is_named = |f: &&Frozen| f.order.is_some_and(|order| order.to_string().starts_with(&id));
    let mut named = list.freezes.iter().filter(is_named).filter(|_| id.len() >= 4);
    match (named.next(), named.next()) {
        (Some(freeze), None) => Ok(freeze),
        _ if list.freezes.is_empty() => Err(Failure::usage("nothing is frozen")),
        _ => {
            let all: Vec<_> = list.freezes.iter().map(labelled).collect();
            Err(Failure::usage(format!("name a freeze by its order:\n  {}", all.join("\n  "))))
        }
    }
}

/// Describes a freeze, after what lifts it.
fn labelled(freeze: &Frozen) -> String {
    let end =
        if freeze.is_by_recovery() { "quorate recovery confirm" } else { "quorate-node thaw" };
    let label = freeze.order.map_or(format!("({end})"), |order| order.short());
    format!("{label}  {}", freeze.line())
}

fn operator_key(operator: &Operator, name: &str) -> Result<PublicKey, Failure> {
    let cluster = operator.cluster();
    let named = cluster.roster().operators.iter().find(|o| o.plain_name().as_str() == name);
    let unknown = || Failure::usage("no operator has that name: see quorate cluster show");
    named.map(|operator| operator.key).ok_or_else(unknown)
}

struct ListReport(FreezeList);

impl Render for ListReport {
    fn text(&self) -> String {
        let row = |freeze: &Frozen| {
            vec![
                freeze.order.map_or("-".into(), |order| order.short()),
                freeze.what.clone(),
                freeze.by.join(", "),
                freeze.until.map_or("no end".into(), |until| until.to_string()),
                freeze.nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(","),
                freeze.reason.clone(),
            ]
        };
        let mut rows =
            vec![["ORDER", "WHAT", "BY", "UNTIL", "NODES", "REASON"].map(String::from).to_vec()];
        rows.extend(self.0.freezes.iter().map(row));
        let first = if rows.len() > 1 { table(&rows) } else { "nothing is frozen".into() };
        let silent =
            self.0.silent.iter().map(|m| format!("{} did not answer: {}", m.node, m.reason));
        [first].into_iter().chain(silent).collect::<Vec<_>>().join("\n")
    }

    fn json(&self) -> Value {
        let freeze = |freeze: &Frozen| {
            let (key, client) = match &freeze.target {
                FreezeTarget::Key(name) => (Some(name.to_string()), None),
                FreezeTarget::Client(key) => (None, Some(key.to_string())),
                _ => (None, None),
            };
            let mut json = json!({
                "order": freeze.order.map(|order| order.to_string()), "key": key, "client": client,
                "by": freeze.by, "reason": freeze.reason, "since": freeze.since.0,
                "until": freeze.until.map(|until| until.0),
                "nodes": freeze.nodes.iter().map(|node| node.get()).collect::<Vec<_>>(),
            });
            if let FreezeTarget::Dealings(identity) = &freeze.target {
                json["identity"] = identity.to_string().into();
            }
            json
        };
        // Among `freezes`, an entry without key and client stops everything.
        let (dealings, uses): (Vec<&Frozen>, Vec<&Frozen>) =
            self.0.freezes.iter().partition(|f| matches!(f.target, FreezeTarget::Dealings(_)));
        json!({
            "freezes": uses.into_iter().map(freeze).collect::<Vec<_>>(),
            "dealings": dealings.into_iter().map(freeze).collect::<Vec<_>>(),
            "silent": self.0.silent.iter().map(|m| m.node.index.get()).collect::<Vec<_>>(),
        })
    }
}
