//! `quorate mandate`: lets a client or a group make its own keys under a prefix.

mod take_over;

use crate::{
    commands::running::{Running, boxed},
    context::{Context, Reader},
    error::{Failure, code},
    io::output::{Report, table},
    ordering::{
        OrderOut, admin,
        compose::tolerance,
        effect,
        posting::{self, Outcome},
    },
    render,
    time::now,
};
use clap::{Args, Subcommand};
use quorate_client::{
    Operator,
    admin::{AdminError, Nodes, Threshold, internal::find_client},
    board::{MandateStage, MandateStatus, NewMandate},
};
use quorate_types::{Grantee, GroupName, KeyName, Millis, Roster, Suite};
use serde_json::{Value, json};

#[derive(Debug, Subcommand)]
pub(crate) enum Mandate {
    /// Give a client or a group a mandate to create and manage keys under a prefix (order)
    ///
    /// The holder then runs `key create`, `rotate`, `describe`, `disable`, `enable`, `grant`,
    /// `ungrant`, `schedule-deletion` and `cancel-deletion` from its own home. A mandate replaces an
    /// earlier one for the same prefix. A new holder gets the keys with `mandate take-over`.
    Give(Box<Give>),
    /// End a mandate immediately; its keys and their grants stay (order)
    End {
        /// The mandate's prefix
        prefix: KeyName,
        #[command(flatten)]
        out: OrderOut,
    },
    /// Add your signature to a mandate whose signers are no longer a quorum
    Renew {
        /// The mandate's prefix
        prefix: KeyName,
    },
    /// As a mandate's new holder, grant yourself the keys that former holders made
    ///
    /// Each grant has the terms of the former holder's, which stays. A key whose grants operators
    /// have narrowed is listed and left to them. The command can be repeated.
    TakeOver {
        /// The mandate's prefix
        prefix: KeyName,
    },
    /// List mandates: all for an operator, a client's own otherwise
    List,
    /// Show all that a mandate allows
    Show {
        /// The mandate's prefix
        prefix: KeyName,
    },
}

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("holder").required(true).args(["client", "group"]))]
pub(crate) struct Give {
    /// The beginning of the keys' names; it ends with / - . or _
    prefix: KeyName,
    /// The client that holds the mandate, by name or public key
    #[arg(long, value_name = "NAME")]
    client: Option<String>,
    /// The group whose members hold it
    #[arg(long, value_name = "NAME")]
    group: Option<GroupName>,
    /// Maximum number of keys, not counting destroyed ones
    #[arg(long, value_name = "N")]
    quota: u32,
    /// Allow only this suite (repeat; default: all)
    #[arg(long)]
    suite: Vec<Suite>,
    /// A committee: node names or indices, separated by commas (repeat; default: all of the roster)
    #[arg(long, value_name = "LIST")]
    committee: Vec<String>,
    /// Number of nodes needed to use a key (default: the operator's setting)
    #[arg(long)]
    threshold: Option<u16>,
    /// Number of nodes that may be offline during each creation, and get their shares by a repair
    /// or the refresh rule
    #[arg(long, default_value_t = 0, value_name = "K")]
    allow_absent: u16,
    /// Let the holder grant its keys to this group, and to its named members
    #[arg(long, value_name = "GROUP")]
    grant_within: Option<GroupName>,
    /// Days until the mandate expires (default: no expiry)
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=36_500))]
    days: Option<u32>,
    /// Let the holder delete its keys with less than seven days' notice
    #[arg(long)]
    quick_deletion: bool,
    /// Make its wrap and decrypt keys hybrid (post-quantum) (default: as the mandate that it
    /// replaces)
    #[arg(long)]
    hybrid: bool,
    /// Do not make its keys hybrid; its holder then cannot rotate the hybrid keys that it has
    #[arg(long, conflicts_with = "hybrid")]
    no_hybrid: bool,
    /// Let one provider or jurisdiction hold enough shares to use a key. Development only
    #[arg(long)]
    danger_concentrated: bool,
    /// Accept that losing one jurisdiction may make the keys unavailable
    #[arg(long)]
    acknowledge_fragile: bool,
    #[command(flatten)]
    out: OrderOut,
}

impl Mandate {
    pub(crate) fn start<'a>(&'a self, cx: &'a Context) -> Running<'a> {
        match self {
            Self::Give(args) => boxed(give(cx, args)),
            Self::End { prefix, out } => boxed(async move {
                let operator = cx.up_to_date().await?;
                let notice = admin(&operator).mandate_end_notice(prefix).await?;
                posting::give(&operator, notice, out).await
            }),
            Self::Renew { prefix } => boxed(renew(cx, prefix)),
            Self::TakeOver { prefix } => boxed(take_over::run(cx, prefix)),
            Self::List => boxed(list(cx)),
            Self::Show { prefix } => boxed(show(cx, prefix)),
        }
    }
}

async fn give(cx: &Context, args: &Give) -> Result<Outcome, Failure> {
    let operator = cx.up_to_date().await?;
    let mut new = NewMandate::new(args.prefix.clone(), holder(&operator, args).await?, args.quota);
    let cluster = operator.cluster();
    if !args.committee.is_empty() {
        let committees = args.committee.iter().map(|list| nodes(cluster.roster(), list));
        new.committees = committees.collect::<Result<_, _>>()?;
    }
    let threshold = args.threshold.or(cx.home()?.config().threshold);
    new.threshold = threshold.map_or(Threshold::AsOtherKeys, Threshold::Exactly);
    new.tolerance =
        tolerance(args.allow_absent, args.danger_concentrated, args.acknowledge_fragile);
    if !args.suite.is_empty() {
        new.suites.clone_from(&args.suite);
    }
    new.grant_within.clone_from(&args.grant_within);
    new.until = args.days.map(|days| now().plus(u64::from(days) * Millis::DAY));
    new.quick_deletion = args.quick_deletion;
    new.hybrid = (args.hybrid || args.no_hybrid).then_some(args.hybrid);
    let notice = admin(&operator).mandate_notice(&new).await?;
    posting::give(&operator, notice, &args.out).await
}

async fn holder(operator: &Operator, args: &Give) -> Result<Grantee, Failure> {
    let known = operator.groups().await?;
    // A mistyped group would gain the mandate once somebody creates it.
    let mut named = args.group.iter().chain(&args.grant_within);
    if let Some(name) = named.find(|name| known.iter().all(|group| group.name != **name)) {
        return Err(AdminError::UnknownGroup(name.clone()).into());
    }
    if let Some(group) = &args.group {
        return Ok(Grantee::Group(group.clone()));
    }
    let text = args.client.as_deref().unwrap_or_default();
    let (name, client) = find_client(&operator.known_clients().await?, text)?;
    Ok(Grantee::Client { client, name })
}

fn nodes(roster: &Roster, list: &str) -> Result<Nodes, Failure> {
    let index = |word: &str| {
        let named = roster.nodes.iter().find(|node| node.name.as_str() == word);
        let index = word.parse().ok().or(named.map(|node| node.index.get()));
        index.ok_or_else(|| Failure::usage(format!("the roster has no node {word:?}")))
    };
    list.split(',').map(index).collect::<Result<_, _>>().map(Nodes::Indices)
}

async fn renew(cx: &Context, prefix: &KeyName) -> Result<Outcome, Failure> {
    let operator = cx.up_to_date().await?;
    let posted = admin(&operator).renew_mandate(prefix).await?;
    if posted.posting.operators().len() < operator.cluster().roster().quorum.into() {
        effect::note(code::PENDING, "the mandate is not in effect until more operators renew it");
    }
    Outcome::from_posted(&operator, posted).await
}

async fn list(cx: &Context) -> Result<Report, Failure> {
    let listed = mandates(&cx.reader()?).await?;
    let mut rows = vec![["PREFIX", "HOLDER", "KEYS", "ORDER", "STATE"].map(String::from).to_vec()];
    rows.extend(listed.iter().map(|status| {
        vec![
            status.prefix.to_string(),
            status.holder.to_string(),
            format!("{} of {}", status.used, status.quota),
            status.order.short(),
            stage(status.stage).into(),
        ]
    }));
    let text = if listed.is_empty() { "no mandates".into() } else { table(&rows) };
    Ok(Report::new(text, json!({ "mandates": listed.iter().map(json_of).collect::<Value>() })))
}

async fn show(cx: &Context, prefix: &KeyName) -> Result<Report, Failure> {
    let reader = cx.reader()?;
    let mut listed = mandates(&reader).await?;
    listed.retain(|status| status.prefix == *prefix);
    if listed.is_empty() {
        return Err(Failure::usage(format!("no mandate for {prefix}: see quorate mandate list")));
    }
    let mut lines = Vec::new();
    for status in &listed {
        lines.extend(render::postings::lines(&status.posting, &reader.client.cluster()));
        lines.push(format!("  {}, with {} keys", stage(status.stage), status.used));
        lines.extend(status.finding().map(|found| format!("  next: {}", found.mend)));
    }
    let mandates: Value = listed.iter().map(json_of).collect();
    Ok(Report::new(lines.join("\n"), json!({ "mandates": mandates })))
}

/// Only operators learn of revocations, and the nodes tell a revoked client nothing.
async fn mandates(reader: &Reader) -> Result<Vec<MandateStatus>, Failure> {
    Ok(match &reader.operator {
        Some(operator) => operator.mandates().await?,
        None => reader.client.mandates().await?,
    })
}

fn stage(stage: MandateStage) -> &'static str {
    match stage {
        MandateStage::Proposed => "proposed",
        MandateStage::Waiting => "waiting",
        MandateStage::InForce => "in force",
        MandateStage::Unsigned => "unsigned",
        MandateStage::Stranded => "stranded",
        MandateStage::Expired => "expired",
        MandateStage::HolderRevoked => "holder revoked",
        _ => "unknown",
    }
}

fn json_of(status: &MandateStatus) -> Value {
    let committees = status.committees.iter().map(|committee| {
        let nodes: Vec<u16> = committee.indices().map(|node| node.get()).collect();
        json!({ "nodes": nodes, "threshold": committee.threshold().get() })
    });
    let holder = match &status.holder {
        Grantee::Client { client, name } => {
            json!({ "client": client.to_string(), "name": name.as_str() })
        }
        Grantee::Group(name) => json!({ "group": name.as_str() }),
    };
    json!({
        "prefix": status.prefix.as_str(),
        "order": status.order.to_string(),
        "state": stage(status.stage),
        "holder": holder,
        "quota": status.quota,
        "used": status.used,
        "suites": status.suites.iter().map(ToString::to_string).collect::<Vec<_>>(),
        "committees": committees.collect::<Value>(),
        "grant_within": status.grant_within.as_ref().map(GroupName::as_str),
        "until": status.until.map(|until| until.0),
        "hybrid": status.committees.iter().all(|committee| committee.seating().is_some()),
        "quick_deletion": status.quick_deletion,
    })
}
