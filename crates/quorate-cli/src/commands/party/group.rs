//! `quorate group` and `quorate client issue`: the members and issuers of groups.

use crate::{
    context::{self, Context},
    error::Failure,
    io::output::Render,
    ordering::{Done, OrderOut, Revision, Unfinished, report_fate, revision::warn_of_unproven},
    render::{self, ordered::Ordered},
    time::{now, seconds},
};
use clap::{Args, Subcommand};
use futures_util::{StreamExt, stream};
use quorate_client::{
    Home, Operator,
    admin::internal::{find_client, sort_group},
    operator::AccessOrders,
};
use quorate_crypto::PublicKey;
use quorate_types::{
    Action, GroupMember, GroupName, Issuer, Membership, PartyName, Revised, SetGroup,
    SignedMembership,
    armor::{self, Title},
    ids::parse_public_key,
};
use serde_json::{Value, json};
use std::path::PathBuf;

/// The number of groups about which a list asks the nodes at a time.
const PARALLEL_GROUPS: usize = 16;

#[derive(Debug, Subcommand)]
pub(crate) enum Group {
    /// Add clients to a group, creating it if needed (order)
    Add(GroupAdd),
    /// Remove clients from a group (order)
    Remove(GroupRemove),
    /// Appoint an issuer, which admits clients to a group without further orders (order)
    ///
    /// Create the issuer's key with `quorate client keygen`, and admit clients with `quorate client
    /// issue`. A group may have several issuers, so that you can replace one without a gap.
    Issuer(GroupIssuer),
    /// List groups with their members and issuers
    List,
}

#[derive(Debug, Default, Args)]
pub(crate) struct GroupAdd {
    /// The group's name
    pub(crate) name: String,
    /// Clients, by name or public key
    #[arg(required = true)]
    pub(crate) client: Vec<String>,
    #[command(flatten)]
    pub(crate) order: OrderOut,
}

#[derive(Debug, Default, Args)]
pub(crate) struct GroupRemove {
    /// The group's name
    pub(crate) name: String,
    /// Clients, by name or public key
    #[arg(required = true)]
    pub(crate) client: Vec<String>,
    #[command(flatten)]
    pub(crate) order: OrderOut,
}

#[derive(Debug, Default, Args)]
pub(crate) struct GroupIssuer {
    /// The group's name
    pub(crate) name: String,
    /// The issuer's public key, as keygen prints it: NAME=KEY, or the key alone
    pub(crate) key: String,
    /// Maximum lifetime of the issuer's statements
    #[arg(long, value_name = "TIME", default_value = "1d", value_parser = seconds)]
    pub(crate) longest: u32,
    /// Remove the issuer; all its statements become invalid immediately
    #[arg(long, conflicts_with = "longest")]
    pub(crate) revoke: bool,
    #[command(flatten)]
    pub(crate) order: OrderOut,
}

/// Runs a subcommand of `quorate group`.
///
/// # Errors
/// Fails if a client or group is unknown, or an order is refused.
pub(crate) async fn run(cx: &Context, command: &Group) -> Result<GroupReport, Failure> {
    // These words name a file, so they must not change with the options' types.
    let words = match command {
        Group::Add(args) => format!("group add {} {:?}", args.name, args.client),
        Group::Remove(args) => format!("group remove {} {:?}", args.name, args.client),
        Group::Issuer(args) => format!("group issuer {} {} {}", args.name, args.key, args.revoke),
        Group::List => String::new(),
    };
    let unfinished = || Unfinished::new(cx, &words);
    match command {
        Group::List => list(cx).await,
        Group::Add(GroupAdd { name, client: clients, order }) => {
            let operator = cx.up_to_date().await?;
            let known = operator.known_clients().await?;
            let new = clients
                .iter()
                .map(|text| find_client(&known, text))
                .collect::<Result<Vec<_>, _>>()?;
            change(&operator, name, order, unfinished()?, |group, _| {
                // Adding an existing member replaces its entry instead of duplicating it.
                group.members.retain(|m| new.iter().all(|(_, key)| *key != m.client));
                group
                    .members
                    .extend(new.into_iter().map(|(name, client)| GroupMember { client, name }));
                Ok(())
            })
            .await
        }
        Group::Remove(GroupRemove { name, client: clients, order }) => {
            let operator = cx.up_to_date().await?;
            let report = change(&operator, name, order, unfinished()?, |group, served| {
                for text in clients {
                    // A member can be given by name or by public key.
                    let is_named =
                        |m: &GroupMember| m.name.as_str() == text || m.client.to_string() == *text;
                    group.members.retain(|m| !is_named(m));
                    // A mistyped name must not look like a successful removal.
                    if !served.iter().flat_map(|group| &group.members).any(is_named) {
                        return Err(Failure::usage(format!(
                            "{text} is no member of {} by an order; an issuer's statement about \
                             it expires by itself, or with `quorate client revoke`",
                            group.name
                        )));
                    }
                }
                Ok(())
            })
            .await?;
            eprintln!(
                "note: a client keeps its own grants, and those of its other groups: quorate client \
                 list"
            );
            Ok(report)
        }
        Group::Issuer(GroupIssuer { name, key, longest, revoke, order }) => {
            let operator = cx.up_to_date().await?;
            change(&operator, name, order, unfinished()?, |group, served| {
                let forked = |own| {
                    served.iter().find_map(|g| issuer(g, key).ok()).filter(|_| *revoke).ok_or(own)
                };
                let (issuer, key) = issuer(group, key).or_else(forked)?;
                // Also when adding: naming an issuer again replaces its name and its limit.
                group.issuers.retain(|i| i.key != key);
                // A mistyped key must not look like a successful revocation.
                if *revoke && served.iter().flat_map(|group| &group.issuers).all(|i| i.key != key) {
                    return Err(Failure::usage(format!("{key} is no issuer of {}", group.name)));
                }
                if !revoke {
                    group.issuers.push(Issuer { key, name: issuer, longest: *longest });
                }
                Ok(())
            })
            .await
        }
    }
}

/// Applies `edit` to a group, creating it if needed, and orders the result as its next revision.
/// `edit` also gets the group as it is now, on each side of a fork.
async fn change(
    operator: &Operator,
    name: &str,
    out: &OrderOut,
    unfinished: Unfinished,
    edit: impl FnOnce(&mut SetGroup, &[SetGroup]) -> Result<(), Failure>,
) -> Result<GroupReport, Failure> {
    let name = GroupName::new(name).map_err(Failure::usage)?;
    let next = Revision::read(operator, &Revised::Group(name.clone()), unfinished).await?;
    let Action::SetGroup(before) = &next.current.value else {
        return Err(Failure::new("a group is another kind of value"));
    };
    // The order states the whole group, so it starts from the current members and issuers.
    let mut group = SetGroup { revision: next.current.next_revision(), ..before.clone() };
    let mut served = vec![before.clone()];
    served.extend(next.current.served_by_forks().into_iter().filter_map(|fork| match fork {
        Action::SetGroup(fork) => Some(fork),
        _ => None,
    }));
    if let Err(failure) = edit(&mut group, &served) {
        next.resume(operator, failure).await?;
        let text = format!("the change to group {name} is in effect");
        return Ok(GroupReport::Changed(Ordered::Done(Done(text))));
    }
    sort_group(&mut group);
    let fate = next.order(operator, Action::SetGroup(group.clone()), out).await?;
    let mut lines = vec![format!("group {}, revision {}", group.name, group.revision)];
    lines.extend(render::access::group_lines(&group));
    Ok(GroupReport::Changed(report_fate(fate, lines.join("\n"))))
}

async fn list(cx: &Context) -> Result<GroupReport, Failure> {
    let operator = cx.operator()?;
    let orders = AccessOrders::about_groups(&operator).await?;
    warn_of_unproven(&operator, &orders.0).await;
    let groups = Vec::from_iter(orders.groups().into_iter().map(|g| as_in_effect(&operator, g)));
    Ok(GroupReport::Listed(stream::iter(groups).buffered(PARALLEL_GROUPS).collect().await))
}

/// Returns a group without those whom a waiting or vetoed order has removed, if the nodes tell.
async fn as_in_effect(operator: &Operator, ordered: SetGroup) -> SetGroup {
    let is_operator = operator.cluster().roster().is_operator(&operator.identity().public());
    if !is_operator || operator.accepts_unproven() {
        return ordered;
    }
    let current = Box::pin(operator.current(&Revised::Group(ordered.name.clone()))).await;
    match current.map(|current| current.value) {
        Ok(Action::SetGroup(group)) if group.revision >= ordered.revision => {
            SetGroup { revision: ordered.revision, ..group }
        }
        Ok(_) => ordered,
        Err(error) => {
            eprintln!(
                "warning: group {} may list members who have lost access: {error}",
                ordered.name
            );
            ordered
        }
    }
}

pub(crate) enum GroupReport {
    Changed(Ordered<Done>),
    Listed(Vec<SetGroup>),
}

impl Render for GroupReport {
    fn text(&self) -> String {
        let groups = match self {
            Self::Changed(ordered) => return ordered.text(),
            Self::Listed(groups) => groups,
        };
        let mut lines = Vec::new();
        for group in groups {
            lines.push(format!("{} (revision {})", group.name, group.revision));
            lines.extend(render::access::group_lines(group));
        }
        if groups.is_empty() {
            lines.push("no groups: `quorate group add NAME CLIENT` makes one".into());
        }
        lines.join("\n")
    }

    fn json(&self) -> Value {
        match self {
            Self::Changed(ordered) => ordered.json(),
            Self::Listed(groups) => groups.iter().map(render::access::group_json).collect(),
        }
    }
}

#[derive(Debug, Default, Args)]
pub(crate) struct Issue {
    /// The group's name
    #[arg(long)]
    pub(crate) group: String,
    /// The client's public key, as keygen prints it: NAME=KEY, or the key alone
    #[arg(long, value_name = "KEY")]
    pub(crate) client: String,
    /// The client's name, for people and logs (default: the one before KEY)
    #[arg(long)]
    pub(crate) name: Option<String>,
    /// Lifetime of the statement, up to the limit that operators set for the issuer
    #[arg(long = "for", value_name = "TIME", default_value = "1d", value_parser = seconds)]
    pub(crate) life: u32,
    /// Store the statement in this client home (default: print it)
    #[arg(long, value_name = "DIR")]
    pub(crate) into: Option<PathBuf>,
}

/// Runs `quorate client issue`: signs a statement that a client belongs to a group.
///
/// # Errors
/// Fails if a name or key is invalid, or the statement cannot be stored.
pub(crate) fn issue(cx: &Context, args: &Issue) -> Result<IssueReport, Failure> {
    let home = cx.home()?;
    let issuer = context::identity(&home)?;
    let (name, client) = party(&args.client, args.name.as_deref())?;
    let issued_at = now();
    let membership = Membership {
        group: GroupName::new(&args.group).map_err(Failure::usage)?,
        client,
        name,
        issued_at,
        until: issued_at.plus(u64::from(args.life) * 1000),
    };
    // No node is asked. Nodes check the issuer when the client presents the statement.
    let statement = SignedMembership::sign(membership, home.cluster().fingerprint(), &issuer);
    // Without `--into`, print the statement for the issuer to pass on.
    let Some(dir) = &args.into else {
        return Ok(IssueReport { statement, is_stored: false });
    };
    let into = Home::open(dir).map_err(|e| Failure::from(quorate_client::Error::from(e)))?;
    // Catches a mixed-up directory. A sealed identity cannot be checked without its passphrase.
    if let Ok(own) = into.identity(None)
        && own.public() != client
    {
        let text = format!("{} is the home of {}, not of {client}", dir.display(), own.public());
        return Err(Failure::usage(text));
    }
    into.keep_membership(&statement).map_err(Failure::new)?;
    Ok(IssueReport { statement, is_stored: true })
}

pub(crate) struct IssueReport {
    statement: SignedMembership,
    /// Whether the client's home has the statement.
    is_stored: bool,
}

impl Render for IssueReport {
    fn text(&self) -> String {
        if !self.is_stored {
            return armor::write(Title::MEMBERSHIP, &self.statement).trim_end().to_owned();
        }
        let Membership { name, group, until, .. } = &self.statement.membership;
        let until = render::time(*until);
        format!(
            "{name} is in group {group} until {until}, if that group has this issuer (not checked)"
        )
    }

    fn json(&self) -> Value {
        let Membership { name, group, until, client, .. } = &self.statement.membership;
        json!({
            "group": group.as_str(), "client": client.to_string(), "name": name.as_str(),
            "until": until.0, "statement": armor::write(Title::MEMBERSHIP, &self.statement),
        })
    }
}

/// Finds the group's only issuer of this name, or else parses a key.
fn issuer(group: &SetGroup, text: &str) -> Result<(PartyName, PublicKey), Failure> {
    let named: Vec<_> = group.issuers.iter().filter(|i| i.name.as_str() == text).collect();
    match named[..] {
        [issuer] => Ok((issuer.name.clone(), issuer.key)),
        _ => party(text, None),
    }
}

/// Parses `NAME=KEY` or a bare key. An explicit `name` takes precedence.
fn party(text: &str, name: Option<&str>) -> Result<(PartyName, PublicKey), Failure> {
    let (pasted_name, hex) = match text.rsplit_once('=') {
        Some((pasted_name, hex)) => (Some(pasted_name), hex),
        None => (None, text),
    };
    let key = parse_public_key(hex).map_err(Failure::usage)?;
    // Names only label logs, so the start of the key will do as a default.
    let short = key.to_string()[..8].to_owned();
    let name = name.or(pasted_name).unwrap_or(&short);
    Ok((PartyName::new(name).map_err(Failure::usage)?, key))
}
