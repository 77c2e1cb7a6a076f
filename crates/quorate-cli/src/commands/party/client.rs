//! `quorate client add|revoke|list`.

use super::keygen::CLIENT_CARD;
use crate::{
    context::{self, Context},
    error::Failure,
    io::{
        output::{Render, table},
        prompt::confirmed,
        text_file,
    },
    ordering::{
        Done, OrderOut, Unfinished, carry_out, drafter, give, report_fate,
        revision::warn_of_unproven, sign, step,
    },
    render::{self, ordered::Ordered},
    timing::GRANTS_TIMEOUT,
};
use clap::Args;
use quorate_client::{
    Operator, PublicKey,
    operator::{AccessOrders, ClientEntry, NEVER},
};
use quorate_types::{
    ClientCard, PartyName, SetGroup,
    armor::{self, Title},
    history::Topic,
    ids::parse_public_key,
};
use serde_json::{Value, json};
use std::{collections::BTreeSet, io::IsTerminal, path::Path};
use tokio::time::timeout;

#[derive(Debug, Default, Args)]
pub(crate) struct ClientAdd {
    /// The client's enrolment file (a .card file, its text, or - for stdin); NAME=KEY, as keygen
    /// prints it; or a name
    #[arg(allow_hyphen_values = true)]
    pub(crate) name: String,
    /// After a name: the client's public key in 64 hexadecimal digits, or its enrolment file
    /// (.card)
    #[arg(allow_hyphen_values = true)]
    pub(crate) key: Option<String>,
    #[command(flatten)]
    pub(crate) order: OrderOut,
}

/// Registers a client with the cluster.
///
/// # Errors
/// Fails if the name or key is invalid, or the order is refused.
pub(crate) async fn add(cx: &Context, args: &ClientAdd) -> Result<Ordered<Done>, Failure> {
    let (name, client) = name_and_key(&args.name, args.key.as_deref())?;
    let out = &args.order;
    let operator = cx.operator()?;
    let order = drafter(&operator, out).add_client(name.clone(), client).await?;
    let fate = give(&operator, &order, out).await?;
    Ok(report_fate(fate, format!("client {name} is known; keys can be granted to it")))
}

fn name_and_key(first: &str, second: Option<&str>) -> Result<(PartyName, PublicKey), Failure> {
    // Options reach this place too, since a card's text begins with dashes.
    let is_option =
        |word: &&str| word.len() > 1 && word.starts_with('-') && !word.contains("-----");
    if let Some(option) = [Some(first), second].into_iter().flatten().find(is_option) {
        return Err(Failure::usage(format!("`quorate client add` has no option {option}")));
    }
    if let Some(second) = second {
        return Ok((PartyName::new(first).map_err(Failure::usage)?, stated_client(second)?.1));
    }
    if PartyName::new(first).is_ok() && !Path::new(first).exists() && hex_key(first).is_err() {
        let text =
            format!("give the public key too: quorate client add {first} KEY; or name a card");
        return Err(Failure::usage(text));
    }
    match stated_client(first)? {
        (Some(name), key) => Ok((name, key)),
        (None, key) => {
            Err(Failure::usage(format!("give a name too: quorate client add NAME {key}")))
        }
    }
}

/// Reads a card, `NAME=KEY` or a key: from the word itself, a file, a client's home, or stdin.
fn stated_client(word: &str) -> Result<(Option<PartyName>, PublicKey), Failure> {
    let path = Path::new(word);
    let is_text = word.contains("-----") || hex_key(word).is_ok();
    if !is_text && (word == "-" || path.exists() || word.contains('/')) {
        let path = if path.is_dir() { path.join(CLIENT_CARD) } else { path.to_owned() };
        return parse_client(&text_file::read(&path)?).map_err(|mut failure| {
            failure.message = format!("{}: {}", path.display(), failure.message);
            failure
        });
    }
    parse_client(word)
}

fn parse_client(text: &str) -> Result<(Option<PartyName>, PublicKey), Failure> {
    if text.contains("-----BEGIN") {
        let card: ClientCard = armor::read(Title::CLIENT, text).map_err(Failure::verification)?;
        return Ok((Some(card.name), card.key));
    }
    // The output of `keygen` has advice in further lines. Another key there would be a second client.
    let mut lines = text.trim().lines();
    let first = lines.next().unwrap_or_default();
    let key = hex_key(first)?;
    if lines.any(|line| hex_key(line).is_ok_and(|other| other != key)) {
        return Err(Failure::usage("the text has several keys: add one client at a time"));
    }
    let name = first.split_once('=').map(|(name, _)| PartyName::new(name.trim()));
    Ok((name.transpose().map_err(Failure::usage)?, key))
}

/// Reads `KEY` or `NAME=KEY`.
fn hex_key(text: &str) -> Result<PublicKey, Failure> {
    let digits = text.rsplit_once('=').map_or(text, |(_, digits)| digits);
    parse_public_key(&digits.trim().to_ascii_lowercase()).map_err(Failure::usage)
}

#[derive(Debug, Default, Args)]
pub(crate) struct ClientRevoke {
    /// The client's name or public key
    pub(crate) client: String,
    /// Do not ask for confirmation
    #[arg(long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) order: OrderOut,
}

/// Revokes a client, after a confirmation on a terminal.
///
/// # Errors
/// Fails if the client is unknown, the user declines, or the order is refused.
pub(crate) async fn revoke(cx: &Context, args: &ClientRevoke) -> Result<Ordered<Done>, Failure> {
    let (client, out) = (args.client.as_str(), &args.order);
    let operator = cx.operator()?;
    let known = operator.known_clients().await?;
    let unfinished = Unfinished::new(cx, &format!("revoke {client}"))?;
    let done = format!("client {client} is revoked");
    // A revoked client's name may have been reused, and then means the active client.
    let named = known
        .iter()
        .find(|k| !k.revoked && k.name.as_ref().is_some_and(|n| n.as_str() == client))
        .map(|k| k.client);
    let key = match named {
        Some(key) => key,
        None if known.iter().any(|k| k.name.as_ref().is_some_and(|n| n.as_str() == client)) => {
            let owners =
                known.iter().filter(|k| k.name.as_ref().is_some_and(|n| n.as_str() == client));
            let topics: Vec<_> = owners.map(|owner| Topic::Client(owner.client)).collect();
            // The newest order about a revoked client is its revocation.
            step::complete_withdrawal(&operator, operator.history(&topics).await?.last()).await?;
            let failure = Failure::usage(format!("client {client} is already revoked"));
            unfinished.resume(&operator, failure).await?;
            return Ok(Ordered::Done(Done(done)));
        }
        // A client that an issuer admitted appears in no order, so only its key identifies it.
        None => parse_public_key(client).map_err(|_| Failure::usage(unknown(client)))?,
    };
    // Scripts revoke without `--yes`, so only a terminal gets the question.
    if !args.yes && std::io::stdin().is_terminal() {
        let keys = usable_keys(&operator, key).await;
        eprintln!(
            "{client} ({key}) may use {keys}. Revocation is permanent: its owner needs a new key then."
        );
        if !confirmed("Order this? [y/N] ")? {
            return Err(Failure::new("not ordered"));
        }
    }
    let order = drafter(&operator, out).revoke_client(key).await?;
    let signed = sign(&operator, &order)?;
    let fate = unfinished.note(&signed, carry_out(&operator, &order, &signed, out, None).await)?;
    Ok(report_fate(fate, done))
}

/// Names the keys that are granted to a client, if the grants of all keys can be read quickly.
async fn usable_keys(operator: &Operator, client: PublicKey) -> String {
    let Ok(Ok(clients)) = timeout(GRANTS_TIMEOUT, operator.clients()).await else {
        return "the keys that `quorate client list` shows".into();
    };
    let grants = clients.iter().filter(|c| c.client == client).flat_map(|c| &c.grants);
    // The list can name a key several times.
    let keys = Vec::from_iter(grants.map(|(key, _)| key.as_str()).collect::<BTreeSet<_>>());
    if keys.is_empty() { "no key".into() } else { keys.join(", ") }
}

fn unknown(client: &str) -> String {
    format!(
        "no order names a client {client}: see `quorate client list`. A machine that an issuer let in is \
         revoked by its public key, which appears in `quorate audit tail`"
    )
}

/// The public key of this home, as `keygen` printed it.
///
/// # Errors
/// Fails if the home or its identity cannot be opened.
pub(crate) fn id(cx: &Context) -> Result<IdReport, Failure> {
    Ok(IdReport(context::identity(&cx.home()?)?.public()))
}

pub(crate) struct IdReport(PublicKey);

impl Render for IdReport {
    fn text(&self) -> String {
        self.0.to_string()
    }

    fn json(&self) -> Value {
        json!({ "key": self.0.to_string() })
    }
}

#[derive(Debug, Default, Args)]
pub(crate) struct ClientList {
    /// Leave out the grants, which take long to read with many keys
    #[arg(long)]
    pub(crate) brief: bool,
}

/// Lists the registered clients with their grants.
///
/// # Errors
/// Fails if no party answers.
pub(crate) async fn list(cx: &Context, args: &ClientList) -> Result<ListReport, Failure> {
    let operator = cx.operator()?;
    let is_brief = args.brief;
    let orders = match is_brief {
        true => AccessOrders::about_clients(&operator).await?,
        false => AccessOrders::all(&operator).await?,
    };
    warn_of_unproven(&operator, &orders.0).await;
    Ok(ListReport { clients: orders.clients(), groups: orders.groups(), is_brief })
}

pub(crate) struct ListReport {
    clients: Vec<ClientEntry>,
    groups: Vec<SetGroup>,
    /// Whether the grants were not read. An empty column or list would claim that there are none.
    is_brief: bool,
}

impl ListReport {
    fn groups_of(&self, client: &PublicKey) -> Vec<&str> {
        self.groups.iter().filter(|group| group.contains(client)).map(|g| g.name.as_str()).collect()
    }
}

impl Render for ListReport {
    fn text(&self) -> String {
        let mut rows = vec![["NAME", "KEY", "STATE", "MAY USE"].map(String::from).to_vec()];
        rows.extend(self.clients.iter().map(|c| {
            // Each grant reads `payroll`, or `payroll until TIME` if it expires.
            let mut grants: Vec<String> = c
                .grants
                .iter()
                .map(|(key, until)| match *until {
                    NEVER => key.to_string(),
                    until => format!("{key} until {}", render::time(until)),
                })
                .chain(
                    self.groups_of(&c.client)
                        .iter()
                        .map(|group| format!("the keys of group {group}")),
                )
                .collect();
            // Each version's order repeats the grant.
            let mut seen = BTreeSet::new();
            grants.retain(|grant| seen.insert(grant.clone()));
            vec![
                c.name.as_ref().map_or("-".into(), ToString::to_string),
                c.client.to_string(),
                if c.revoked { "revoked" } else { "active" }.into(),
                // Operators need the former grants to equip the client's replacement.
                if c.revoked && !grants.is_empty() {
                    format!("formerly {}", grants.join("; "))
                } else {
                    grants.join("; ")
                },
            ]
        }));
        if self.is_brief {
            rows.iter_mut().for_each(|row| row.truncate(3));
        }
        table(&rows)
    }

    fn json(&self) -> Value {
        let entry = |c: &ClientEntry| {
            let grants = (c.grants.iter())
                .map(|(key, until)| json!({ "key": key.as_str(), "expires_at": until.0 }));
            json!({
                "name": c.name.as_ref().map(|n| n.as_str()),
                "key": c.client.to_string(),
                "revoked": c.revoked,
                "groups": (!self.is_brief).then(|| self.groups_of(&c.client)),
                "grants": (!self.is_brief).then(|| grants.collect::<Value>()),
            })
        };
        self.clients.iter().map(entry).collect()
    }
}
