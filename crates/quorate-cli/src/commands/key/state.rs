//! `quorate key disable|enable|describe|require|schedule-deletion|cancel-deletion`.
//!
//! Each order contains the key's whole state, so every command reads it, edits it and orders the
//! next revision.

use crate::{
    context::Context,
    error::Failure,
    io::{
        output::{Render, joined, tell},
        prompt::confirmed,
    },
    ordering::{Fate, OrderOut, Revision, Unfinished, ordering},
    render::{
        self,
        key_state::{state_json, state_lines},
    },
    time::{now, seconds},
};
use clap::Args;
use quorate_client::{
    CarriedOut, Operator,
    admin::{
        AdminError,
        internal::{
            delete_versions, keep_versions, not_scheduled, refuse_pending_deletion, sort_state,
        },
    },
};
use quorate_recovery::is_hold_revision;
use quorate_types::{
    Action, Demands, Disabled, KeyName, KeyVersion, Millis, Revised, SetKeyState, Tag, TagName,
    TagValue, VerifiedOrder,
    key_state::DELETION_WAIT,
    version_deletion::{self, ranges},
};
use serde_json::{Value, json};
use std::collections::BTreeSet;

#[derive(Debug, Default, Args)]
pub(crate) struct KeyAble {
    /// The key's name
    pub(crate) name: String,
    /// Only this version (default: all, including future ones)
    #[arg(long, value_name = "N")]
    pub(crate) version: Option<u32>,
    #[command(flatten)]
    pub(crate) order: OrderOut,
}

/// Blocks every use of a key, or of one version.
///
/// # Errors
/// Fails if the order is refused.
pub(crate) async fn disable(cx: &Context, args: &KeyAble) -> Result<StateReport, Failure> {
    let key = KeyEditor::read(cx, &args.name).await?;
    let mut state = key.next();
    state.disabled = match (args.version, &state.disabled) {
        (None, _) => Disabled::All,
        // Listing the one version would enable all the others again.
        (Some(_), Disabled::All) => Disabled::All,
        (Some(version), Disabled::Versions(already)) => {
            let mut versions = already.clone();
            versions.push(key.version(version)?);
            Disabled::Versions(versions)
        }
    };
    key.order(state, &args.order).await
}

/// Undoes [`disable`] for a key, or for one version.
///
/// # Errors
/// Fails if the order is refused.
pub(crate) async fn enable(cx: &Context, args: &KeyAble) -> Result<StateReport, Failure> {
    let key = KeyEditor::read(cx, &args.name).await?;
    // Success would suggest that the key is saved.
    if let Some(at) = key.before.deletion {
        return Err(AdminError::PendingDeletion(key.before.name, at).into());
    }
    let mut state = key.next();
    state.disabled = match args.version {
        None => Disabled::Versions(Vec::new()),
        Some(version) => {
            let version = key.version(version)?;
            if state.version_deletions().contains_key(&version) {
                let name = &state.name;
                return Err(Failure::new(format!(
                    "version {version} of {name} is deleted; until it is destroyed, `quorate key \
                     cancel-deletion {name} --version {version}` keeps it"
                )));
            }
            // "All but one" has no encoding, so list the versions that stay disabled.
            let versions = (1..=key.newest.get()).filter_map(KeyVersion::new);
            let still = versions.filter(|v| *v != version && state.disabled.has(*v));
            Disabled::Versions(still.collect())
        }
    };
    key.order(state, &args.order).await
}

#[derive(Debug, Default, Args)]
#[command(group = clap::ArgGroup::new("what").required(true).multiple(true)
    .args(["description", "tag", "untag", "alias", "unalias"]))]
pub(crate) struct KeyDescribe {
    /// The key's name
    pub(crate) name: String,
    /// Free text of at most 1024 bytes; "" removes it
    #[arg(long, value_name = "TEXT")]
    pub(crate) description: Option<String>,
    /// Set a tag (repeat)
    #[arg(long, value_name = "NAME=VALUE")]
    pub(crate) tag: Vec<String>,
    /// Remove a tag (repeat)
    #[arg(long, value_name = "NAME")]
    pub(crate) untag: Vec<String>,
    /// Another name under which clients find the key (repeat)
    #[arg(long, value_name = "NAME")]
    pub(crate) alias: Vec<String>,
    /// Remove an alias (repeat)
    #[arg(long, value_name = "NAME")]
    pub(crate) unalias: Vec<String>,
    #[command(flatten)]
    pub(crate) order: OrderOut,
}

/// Changes a key's description, tags and aliases.
///
/// # Errors
/// Fails if a tag or alias is invalid, or the order is refused.
pub(crate) async fn describe(cx: &Context, args: &KeyDescribe) -> Result<StateReport, Failure> {
    let key = KeyEditor::read(cx, &args.name).await?;
    // An order replaces the whole state, so edit a copy of the current one.
    let mut state = key.next();
    apply_description(args, &mut state)?;
    key.order(state, &args.order).await
}

pub(super) fn apply_description(
    args: &KeyDescribe,
    state: &mut SetKeyState,
) -> Result<(), Failure> {
    let KeyDescribe { description, tag, untag, alias, unalias, .. } = args;
    if let Some(text) = description {
        state.description.clone_from(text);
    }
    for pair in tag {
        let (name, value) = pair
            .split_once('=')
            .ok_or_else(|| Failure::usage(format!("--tag is NAME=VALUE, got {pair}")))?;
        refuse_reserved(name)?;
        let name = TagName::new(name).map_err(Failure::usage)?;
        let value = TagValue::new(value).map_err(Failure::usage)?;
        // Setting a tag again replaces its value.
        state.tags.retain(|t| t.name != name);
        state.tags.push(Tag { name, value });
    }
    // Removals come after additions, so `--untag` wins if both name a tag.
    for name in untag {
        refuse_reserved(name)?;
        state.tags.retain(|t| t.name.as_str() != name);
    }
    for name in alias {
        let name = KeyName::new(name).map_err(Failure::usage)?;
        // Remove it first, so that an existing alias does not appear twice.
        state.aliases.retain(|a| *a != name);
        state.aliases.push(name);
    }
    for name in unalias {
        state.aliases.retain(|a| a.as_str() != name);
    }
    Ok(())
}

/// Refuses a demand that nodes of an older release would store and ignore.
async fn refuse_older_nodes(operator: &Operator) -> Result<(), Failure> {
    let log_alarms = operator.log_alarms().await?;
    let cluster = operator.cluster();
    if !log_alarms.outdated.is_empty() {
        return Err(Failure::new(format!(
            "an older release, which ignores demands, runs at the coordinator or at {}; upgrade first",
            render::nodes(cluster.roster(), &log_alarms.outdated)
        )));
    }
    // A silent node's release is unknown, and an outage must not block the order.
    if !log_alarms.silent.is_empty() {
        let silent =
            render::nodes(cluster.roster(), log_alarms.silent.iter().map(|(node, _)| node));
        tell(format!(
            "warning: no answer from {silent}; a node of an older release ignores demands"
        ));
    }
    Ok(())
}

fn refuse_reserved(tag: &str) -> Result<(), Failure> {
    // Demands are stored as tags, so `key describe` could otherwise lift one unnoticed.
    if Demands::reserves(tag) {
        let text = format!("the tag {tag} states a demand; change it with `quorate key require`");
        return Err(Failure::usage(text));
    }
    if tag == version_deletion::TAG {
        return Err(Failure::usage(format!(
            "the tag {tag} lists deleted versions; change it with `quorate key schedule-deletion` \
             or `cancel-deletion`"
        )));
    }
    Ok(())
}

#[derive(Debug, Default, Args)]
#[command(group = clap::ArgGroup::new("what").required(true).multiple(true)
    .args(["cosignatures", "canaries", "no_canaries", "publish_ahead", "no_publish_ahead"])
    .args(["no_presignatures", "presignatures", "no_first_engine", "first_engine"]))]
pub(crate) struct KeyRequire {
    /// The key's name
    pub(crate) name: String,
    /// A node answers only after this many other nodes have cosigned its log entry; 0 lifts this
    #[arg(long, value_name = "W")]
    pub(crate) cosignatures: Option<u16>,
    /// A node answers only while its administrator's canary is valid
    #[arg(long, conflicts_with = "no_canaries")]
    pub(crate) canaries: bool,
    /// Stop requiring canaries
    #[arg(long)]
    pub(crate) no_canaries: bool,
    /// Each new version signs only after the next rotation, so that verifiers can learn it first
    #[arg(long, conflicts_with = "no_publish_ahead")]
    pub(crate) publish_ahead: bool,
    /// Let the newest version sign again, from now on
    #[arg(long)]
    pub(crate) no_publish_ahead: bool,
    /// Nodes fix each message before they draw its ECDSA nonce
    #[arg(long, conflicts_with = "presignatures")]
    pub(crate) no_presignatures: bool,
    /// Allow presignatures again
    #[arg(long)]
    pub(crate) presignatures: bool,
    /// Nodes refuse the weaker ECDSA engine of earlier releases; upgrade all of them first
    #[arg(long, conflicts_with = "first_engine")]
    pub(crate) no_first_engine: bool,
    /// Allow that engine again; a cluster with a roster seal still refuses it
    #[arg(long)]
    pub(crate) first_engine: bool,
    #[command(flatten)]
    pub(crate) order: OrderOut,
}

/// Changes the conditions under which nodes answer for a key.
///
/// # Errors
/// Fails if the cluster cannot meet a demand, or the order is refused.
pub(crate) async fn require(cx: &Context, args: &KeyRequire) -> Result<StateReport, Failure> {
    let key = KeyEditor::read(cx, &args.name).await?;
    let mut state = key.next();
    let mut demands = state.demands();
    if let Some(wanted) = args.cosignatures {
        let peers = key.operator.cluster().roster().nodes.len() - 1;
        if usize::from(wanted) > peers {
            return Err(Failure::usage(format!(
                "--cosignatures is at most {peers}, since only the other nodes cosign a node's log"
            )));
        }
        if usize::from(wanted) == peers {
            eprintln!("warning: {} will be unusable whenever a single node is away", args.name);
        }
        demands.cosignatures = wanted;
    }
    if args.canaries {
        crate::commands::canary::warn_of_missing(key.operator.client(), &args.name).await;
    }
    // Without either flag, the demand stays as it is.
    demands.canaries = args.canaries || (demands.canaries && !args.no_canaries);
    if args.no_publish_ahead {
        demands.publish_ahead = None;
    } else if args.publish_ahead && demands.publish_ahead.is_none() {
        demands.publish_ahead = Some(next_version(&key).await?);
    }
    if args.no_presignatures {
        require_ecdsa(&key, "--no-presignatures").await?;
    }
    if args.no_first_engine {
        require_ecdsa(&key, "--no-first-engine").await?;
    }
    if args.first_engine && key.operator.cluster().refuses_first_engine() {
        return Err(Failure::usage(
            "--first-engine has no effect: the cluster is sealed, so nodes go on refusing the first \
             engine. Upgrade the clients that need it",
        ));
    }
    demands.no_first_engine =
        args.no_first_engine || (demands.no_first_engine && !args.first_engine);
    demands.no_presignatures =
        args.no_presignatures || (demands.no_presignatures && !args.presignatures);
    // A node of an older release would store the demand as a tag, and not enforce it.
    if args.canaries || args.cosignatures.is_some_and(|wanted| wanted > 0) {
        self::refuse_older_nodes(&key.operator).await?;
    }
    state.set_demands(demands);
    key.order(state, &args.order).await
}

async fn require_ecdsa(key: &KeyEditor, option: &str) -> Result<(), Failure> {
    let name = &key.before.name;
    let versions = key.operator.versions_in_force(name).await?;
    if versions.iter().any(|version| version.public().suite.curve().is_some()) {
        return Ok(());
    }
    Err(Failure::usage(format!("{option} is for ECDSA keys, and {name} is none")))
}

/// Returns the version after a signing key's newest, which must go on signing.
async fn next_version(key: &KeyEditor) -> Result<KeyVersion, Failure> {
    let name = &key.before.name;
    let versions = key.operator.versions_in_force(name).await?;
    let newest = versions.last().filter(|newest| newest.verifying_key().is_ok());
    newest.and_then(|newest| KeyVersion::new(newest.version().get() + 1)).ok_or_else(|| {
        Failure::usage(format!("--publish-ahead is for keys that sign, and {name} does not"))
    })
}

#[derive(Debug, Default, Args)]
pub(crate) struct KeyDelete {
    /// The key's name
    pub(crate) name: String,
    /// Only these older versions (repeat, or separate by commas; default: the whole key)
    #[arg(long, value_name = "N", value_delimiter = ',')]
    pub(crate) version: Vec<u32>,
    /// Days until its shares are destroyed
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u32).range(7..=30))]
    pub(crate) days: u32,
    /// A shorter period, such as 30m or 2d, for a key created with --quick-deletion
    #[arg(long, value_name = "TIME", value_parser = seconds, conflicts_with = "days")]
    pub(crate) after: Option<u32>,
    /// Do not ask for confirmation
    #[arg(long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) order: OrderOut,
}

/// Blocks a key or some versions, and sets the time of the deletion.
///
/// # Errors
/// Fails if the user declines, or the order is refused.
pub(crate) async fn schedule_deletion(
    cx: &Context,
    args: &KeyDelete,
) -> Result<StateReport, Failure> {
    let key = KeyEditor::read(cx, &args.name).await?;
    let (mut state, versions) = (key.next(), numbers(&args.version)?);
    let ordering = ordering(&key.operator);
    let warn = |warning: &String| tell(format_args!("warning: {warning}"));
    if !versions.is_empty() {
        // A mistyped number is refused before the question.
        delete_versions(&key.operator, &mut state.clone(), &versions, args.wait()).await?;
        ordering.sender_warning(&state.name).await.iter().for_each(warn);
    }
    // Printed even with `--yes`, so that a script's log records what remains.
    let warnings = ordering.deletion_warnings(std::slice::from_ref(&key.before.name)).await;
    warnings.iter().for_each(warn);
    let unless = if warnings.is_empty() { "" } else { ", except from a backup" };
    let wait = confirm_deletion(args, unless)?;
    if versions.is_empty() {
        // Nodes count the shortest wait from the order's time, which is read a moment later.
        let margin = if wait == *DELETION_WAIT.start() { 5000 } else { 0 };
        state.deletion = Some(now().plus(wait + margin));
    } else {
        delete_versions(&key.operator, &mut state, &versions, wait).await?;
    }
    // The order stays valid for the whole waiting period, so that absent nodes can still accept it.
    let days = wait.div_ceil(Millis::DAY).clamp(args.order.order_days, 30);
    let out = OrderOut { order_out: args.order.order_out.clone(), order_days: days };
    key.order(state, &out).await
}

/// Returns the versions that options name, ascending.
fn numbers(versions: &[u32]) -> Result<Vec<KeyVersion>, Failure> {
    let versions: Option<BTreeSet<_>> = versions.iter().map(|v| KeyVersion::new(*v)).collect();
    versions.map(Vec::from_iter).ok_or_else(|| Failure::usage("versions begin at 1"))
}

impl KeyDelete {
    /// The waiting period in milliseconds. `--after` takes precedence over `--days`.
    fn wait(&self) -> u64 {
        match self.after {
            Some(seconds) => u64::from(seconds) * 1000,
            None => u64::from(self.days) * Millis::DAY,
        }
    }
}

/// Asks unless `--yes` is given, and returns the waiting period.
pub(super) fn confirm_deletion(args: &KeyDelete, unless: &str) -> Result<u64, Failure> {
    let wait = args.wait();
    if !args.yes {
        let (subject, scope) = match ranges(&numbers(&args.version)?) {
            all if all.is_empty() => (args.name.clone(), "all versions"),
            some => (format!("version {some} of {}", args.name), "it"),
        };
        eprintln!(
            "From now on {subject} refuses every use, and in {} every node destroys its shares of \
             {scope}.\nWhat was encrypted under it can then never be decrypted by anybody{unless}.",
            render::span(u32::try_from(wait / 1000).unwrap_or(u32::MAX)),
        );
        if !confirmed("Order this? [y/N] ")? {
            return Err(Failure::new("not ordered"));
        }
    }
    Ok(wait)
}

#[derive(Debug, Default, Args)]
pub(crate) struct KeyNamed {
    /// The key's name
    pub(crate) name: String,
    /// The deletion of these versions, which stay disabled (repeat, or separate by commas)
    #[arg(long, value_name = "N", value_delimiter = ',')]
    pub(crate) version: Vec<u32>,
    #[command(flatten)]
    pub(crate) order: OrderOut,
}

/// Undoes [`schedule_deletion`] during the waiting period.
///
/// # Errors
/// Fails if the order is refused.
pub(crate) async fn cancel_deletion(cx: &Context, args: &KeyNamed) -> Result<StateReport, Failure> {
    if !args.version.is_empty() {
        return cancel_for_versions(cx, args).await;
    }
    let key = KeyEditor::read_for(cx, &args.name, "cancel-deletion").await?;
    // During a fork, some nodes may still hold a deletion that this value does not show.
    if key.before.deletion.is_none() && !key.revision.current.is_forked() {
        let hint = match key.before.version_deletions().is_empty() {
            true => "",
            false => " as a whole; name a version with --version",
        };
        let failure = Failure::usage(format!("{} is not scheduled for deletion{hint}", args.name));
        key.revision.resume(&key.operator, failure).await?;
        return Ok(StateReport::Cancelled(key.before));
    }
    let mut state = key.next();
    state.deletion = None;
    key.order(state, &args.order).await
}

async fn cancel_for_versions(cx: &Context, args: &KeyNamed) -> Result<StateReport, Failure> {
    let versions = numbers(&args.version)?;
    let command = format!("cancel-deletion --version {}", ranges(&versions));
    let key = KeyEditor::read_for(cx, &args.name, &command).await?;
    let mut state = key.next();
    let is_listed = keep_versions(&key.operator, &mut state, &versions).await?;
    if !is_listed && !key.revision.current.is_forked() {
        let failure = Failure::usage(not_scheduled(&state.name, &versions));
        key.revision.resume(&key.operator, failure).await?;
        return Ok(StateReport::Unchanged(key.before));
    }
    let report = key.order(state, &args.order).await?;
    if matches!(report, StateReport::Changed { .. }) {
        tell(format!(
            "the deletion is cancelled; version {} stays disabled until `quorate key enable {} \
             --version N`",
            ranges(&versions),
            args.name
        ));
    }
    Ok(report)
}

/// A key's current state, with the data needed to order the next one.
struct KeyEditor {
    operator: Operator,
    before: SetKeyState,
    revision: Revision,
    /// The highest version that is ordered, even if it does not exist yet.
    newest: KeyVersion,
}

impl KeyEditor {
    async fn read(cx: &Context, name: &str) -> Result<Self, Failure> {
        Self::read_for(cx, name, "state").await
    }

    /// Reads the state for a command that can be continued under this name.
    async fn read_for(cx: &Context, name: &str, command: &str) -> Result<Self, Failure> {
        let unfinished = Unfinished::new(cx, &format!("{command} {name}"))?;
        let operator = cx.up_to_date().await?;
        let name = KeyName::new(name).map_err(Failure::usage)?;
        let heads = operator.key_heads(&name).await?;
        let newest = heads.key_order.as_ref().and_then(VerifiedOrder::terms).map(|t| t.newest);
        let newest = newest.ok_or_else(|| AdminError::NoKey(name.clone()))?;
        // Scheduled versions have no order in the key's main chain.
        let scheduled = heads.rotation_order.as_ref().and_then(VerifiedOrder::rotation);
        let last = scheduled.and_then(|rotate| KeyVersion::new(rotate.last()));
        let newest = last.map_or(newest, |last| last.max(newest));
        let revision = Revision::read(&operator, &Revised::KeyState(name), unfinished).await?;
        let Action::SetKeyState(before) = revision.current.value.clone() else {
            return Err(Failure::new("the state of a key is another kind of value"));
        };
        Ok(Self { operator, before, revision, newest })
    }

    /// A copy of the current state with the next revision.
    fn next(&self) -> SetKeyState {
        SetKeyState { revision: self.revision.current.next_revision(), ..self.before.clone() }
    }

    fn version(&self, version: u32) -> Result<KeyVersion, Failure> {
        let version = KeyVersion::new(version).filter(|v| *v <= self.newest);
        version.ok_or_else(|| {
            Failure::usage(format!("{} has versions 1 to {}", self.before.name, self.newest))
        })
    }

    async fn order(self, mut state: SetKeyState, out: &OrderOut) -> Result<StateReport, Failure> {
        sort_state(&mut state);
        let before = &self.before;
        // Repeating a command succeeds without adding an order.
        let is_same = SetKeyState { revision: before.revision, ..state.clone() } == *before;
        // A recovery has disabled the key without asking, and only an order makes that a decision.
        if is_same && !is_hold_revision(before.revision) && !self.revision.current.is_forked() {
            self.revision.confirm(&self.operator).await?;
            return Ok(StateReport::Unchanged(before.clone()));
        }
        refuse_pending_deletion(before, &state)?;
        let action = Action::SetKeyState(state.clone());
        match self.revision.order(&self.operator, action, out).await? {
            Fate::Written(text) => Ok(StateReport::Written(text)),
            Fate::Done(CarriedOut::Applied) => {
                let cancels = before.deletion.is_some() && state.deletion.is_none();
                Ok(StateReport::Changed { state, cancels })
            }
            Fate::Done(_) => Err(Failure::new("the order was applied, with an unexpected result")),
        }
    }
}

pub(crate) enum StateReport {
    /// The description of an order for other operators.
    Written(String),
    Unchanged(SetKeyState),
    /// An earlier run has cancelled the deletion, which is proven now.
    Cancelled(SetKeyState),
    Changed {
        state: SetKeyState,
        cancels: bool,
    },
}

impl Render for StateReport {
    fn text(&self) -> String {
        match self {
            Self::Written(text) => text.clone(),
            Self::Unchanged(state) => format!("{} is already in this state", state.name),
            Self::Cancelled(state) => format!("{}: its deletion is cancelled", state.name),
            Self::Changed { state, cancels } => {
                let mut lines = vec![format!("{}: revision {}", state.name, state.revision)];
                lines.extend(cancels.then(|| "its deletion is cancelled".into()));
                lines.extend(state_lines(state));
                lines.join("\n")
            }
        }
    }

    fn json(&self) -> Value {
        match self {
            Self::Written(_) => json!({ "done": false }),
            Self::Unchanged(state) | Self::Cancelled(state) => {
                json!({ "done": true, "revision": state.revision })
            }
            Self::Changed { state, .. } => joined([json!({ "done": true }), state_json(state)]),
        }
    }
}
