//! `quorate drill lose`: the keys that survive the loss of jurisdictions, providers or nodes.

use super::{DrillScope, demands, short_table, subset::Subset, trial::Trial};
use crate::{
    context::Context,
    error::Failure,
    io::output::{Progress, Render, Report, count},
    render,
};
use clap::Args;
use quorate_client::{
    Client, CoordinatorTransport, Error, GrantStatus, KeySummary, NodesTransport, Operator,
    admin::hint::{self, Hint, VersionHint},
};
use quorate_crypto::{seats::Layout, subsets::agreement};
use quorate_quorum::holders::Holders;
use quorate_types::{
    EncryptionContext, Jurisdiction, KeyVersion, NodeEntry, NodeIndex, ProviderName, Purpose,
    Roster, Scheme,
};
use serde_json::{Value, json};
use std::{collections::BTreeSet, sync::Arc, time::Duration};

#[derive(Debug, Clone, Args)]
#[non_exhaustive]
pub struct DrillLose {
    /// A country code, a provider, or a node's name or index; several are lost together
    #[arg(required = true, value_name = "JURISDICTION|PROVIDER|NODE")]
    pub lost: Vec<String>,
    #[command(flatten)]
    pub scope: DrillScope,
}

pub(super) async fn run(cx: &Context, args: &DrillLose) -> Result<Report, Failure> {
    let scope = &args.scope;
    let context = scope.request_context("lose")?;
    let operator = cx.up_to_date().await?;
    let cluster = operator.cluster();
    let roster = cluster.roster();
    let mut lost = BTreeSet::new();
    for text in &args.lost {
        lost.extend(select(roster, text)?);
    }
    // Nodes that cannot serve today count as lost too.
    let obstacles = hint::fetch_obstacles(&operator).await?;
    let is_up = |node: &NodeIndex| obstacles.get(node.get().into()).is_none();
    let left = roster.nodes.iter().map(|node| node.index).filter(|node| !lost.contains(node));
    let left: Vec<_> = left.filter(is_up).collect();
    let mut keys = operator.keys().await?;
    keys.retain(|key| scope.includes(&key.name) && key.is_expected(&obstacles));
    if let Some(name) = scope.missing(|name| keys.iter().any(|key| key.name == name)) {
        return Err(Failure::new(format!("this identity sees no key {name:?}")));
    }
    // First judge every version by the nodes' reports, which costs no use of a key.
    let mut outlooks = Vec::new();
    for key in &keys {
        outlooks.extend(
            key.versions(&obstacles).into_iter().map(|version| Outlook::new(key, version, &left)),
        );
    }
    for outlook in &mut outlooks {
        if outlook.is_hybrid(operator.client()).await {
            outlook.judge_as_hybrid(left.len());
        }
        let Outlook { key, threshold, holders, .. } = &*outlook;
        let obstacle = if outlook.spare() < 0 {
            Some("too few nodes to ask")
        } else {
            let holders: Vec<u32> = holders.serving().collect();
            demands::unmet(operator.client(), key, *threshold, &holders, &left).await?
        };
        outlook.trial = obstacle.map_or(Trial::OVER_LIMIT, Trial::Hopeless);
    }
    // Worst first, so that `--tries` is spent on the keys with the smallest margin.
    outlooks.sort_by_key(|outlook| (outlook.works(), outlook.spare()));
    let survivor = client_of(cx, &operator, &left)?;
    let mut progress = Progress::new();
    // A hopeless request would stand at fewer than `t` nodes, which is the alarm for a hidden use.
    for outlook in outlooks.iter_mut().filter(|outlook| outlook.works()).take(scope.tries) {
        progress.show(&format!("trying {} …", outlook.name()));
        let trial = outlook.try_out(operator.client(), &survivor, &context).await;
        outlook.trial = trial.unwrap_or_else(Trial::from);
    }
    Ok(Loss { roster, lost, outlooks, scope }.report())
}

/// Finds the nodes that an argument names. An ambiguous argument selects all its matches.
fn select(roster: &Roster, text: &str) -> Result<Vec<NodeIndex>, Failure> {
    let text = text.trim();
    // The same text is tried as a country, a provider, a node's name and an index.
    let country = Jurisdiction::new(text.to_ascii_uppercase()).ok().map(|code| code.country());
    let firm = ProviderName::new(text).ok().map(|provider| provider.firm());
    let matches = |node: &&NodeEntry| {
        node.name.as_str() == text
            || node.index.to_string() == text
            || Some(node.provider.firm()) == firm
            // A state reaches machines on its soil, and those of its companies abroad.
            || node.jurisdictions().iter().any(|code| Some(code.country()) == country)
    };
    let nodes: Vec<_> = roster.nodes.iter().filter(matches).map(|node| node.index).collect();
    if nodes.is_empty() {
        let known: Vec<_> = roster.nodes.iter().map(|n| render::node(roster, n.index)).collect();
        return Err(Failure::usage(format!(
            "{text:?} is no jurisdiction, provider or node of the roster, which has {}",
            known.join(", ")
        )));
    }
    Ok(nodes)
}

/// Opens the home as a client whose requests reach only these nodes. The uses are real, so they
/// belong in the home's journal.
fn client_of(cx: &Context, operator: &Operator, nodes: &[NodeIndex]) -> Result<Client, Failure> {
    let home = cx.home()?;
    let identity = operator.identity();
    let cluster = (*operator.cluster()).clone();
    let mut builder = Client::builder().home(home.dir()).identity(identity.clone());
    // Use the home's usual route, with each transport restricted to `nodes`.
    if cx.direct {
        let direct = NodesTransport::new(identity, cluster.roster())?;
        builder = builder.transport(Subset::new(Arc::new(direct), nodes));
    } else {
        let endpoints = match cx.coordinator_endpoint(&home)? {
            Some(endpoint) => vec![endpoint],
            None => home.coordinators().map_err(Error::from)?,
        };
        for coordinator in CoordinatorTransport::all(identity, cluster.roster(), &endpoints)? {
            builder = builder.transport(Subset::new(Arc::new(coordinator), nodes));
        }
    }
    Ok(cx.with_journal(builder).cluster(cluster).build()?)
}

/// A key version after the loss.
struct Outlook<'a> {
    key: &'a KeySummary,
    version: u32,
    threshold: u32,
    members: usize,
    /// For a hybrid version that wraps, the nodes that must agree on new data.
    wrap_needs: Option<usize>,
    holders: Holders,
    /// Whether the remaining nodes can form a committee with a node to spare; for a hybrid version,
    /// one of the same size.
    has_room: bool,
    trial: Trial,
}

impl<'a> Outlook<'a> {
    fn new(key: &'a KeySummary, hint: VersionHint<'_>, left: &[NodeIndex]) -> Self {
        let is_lost = |node| left.iter().all(|index| u32::from(index.get()) != node);
        Self {
            key,
            version: hint.version,
            threshold: hint.threshold,
            members: hint.committee.len(),
            wrap_needs: None,
            holders: hint.holders.without(is_lost),
            has_room: left.len() > hint.threshold as usize,
            trial: Trial::OVER_LIMIT,
        }
    }

    /// The list has only the newest version's scheme. An older one is read if it loses a member.
    async fn is_hybrid(&self, reader: &Client) -> bool {
        if self.version == self.key.version {
            return self.key.suite.parse().is_ok_and(Scheme::is_hybrid);
        }
        let matters = self.key.purpose.parse().is_ok_and(Purpose::can_be_hybrid)
            && self.holders.serving().count() < self.members;
        let Some(version) = KeyVersion::new(self.version).filter(|_| matters) else { return false };
        let key = reader.version_record(&self.key.name, version).await;
        key.is_ok_and(|key| key.public().scheme().is_hybrid())
    }

    fn judge_as_hybrid(&mut self, nodes_left: usize) {
        let layout = Layout::new(self.threshold as usize, self.members).ok();
        let wraps = self.key.purpose.parse().is_ok_and(|purpose: Purpose| purpose == Purpose::Wrap);
        self.wrap_needs = layout.filter(|_| wraps).map(agreement);
        self.has_room = nodes_left >= self.members;
    }

    /// Returns false for a hybrid version whose remaining nodes cannot wrap new data.
    fn wraps(&self) -> bool {
        self.wrap_needs.is_none_or(|needed| self.holders.serving().count() >= needed)
    }

    /// The name is a coordinator's text, and must not control the terminal.
    fn name(&self) -> String {
        self.key.name.escape_debug().to_string()
    }

    fn spare(&self) -> i64 {
        self.holders.spare()
    }

    async fn try_out(
        &self,
        reader: &Client,
        survivor: &Client,
        context: &EncryptionContext,
    ) -> Result<Trial, Error> {
        if !self.wraps() {
            return Ok(Trial::ONLY_UNWRAPS);
        }
        let version = KeyVersion::new(self.version);
        let version = version.ok_or_else(|| Error::Invalid("the list has a version 0".into()))?;
        let key = reader.version_record(&self.key.name, version).await?;
        if key.public().purpose == Purpose::Sign && self.version < self.key.version {
            return Ok(Trial::Skipped("only the newest version signs"));
        }
        // Only operators see keys that were never granted to them. Nodes decide about the others.
        if reader.cluster().roster().is_operator(&reader.identity())
            && reader.standing(&key, Duration::ZERO).await? == GrantStatus::None
        {
            return Ok(Trial::Skipped("this identity has no grant"));
        }
        Ok(Trial::run(survivor, &key, context).await)
    }

    /// A request overrules the count, which rests on the nodes' own reports.
    fn works(&self) -> bool {
        match self.trial {
            Trial::Worked(_) => true,
            Trial::NoQuorum { .. } | Trial::Failed(_) | Trial::Hopeless(_) => false,
            // Neither shows anything about the shares, so the count decides.
            Trial::Refused(_) | Trial::Skipped(_) => self.spare() >= 0,
        }
    }

    /// A reshare needs `t` dealers, and none of the key's demands on a use.
    fn is_movable(&self) -> bool {
        self.spare() >= 0
    }

    fn row(&self) -> Vec<String> {
        let works = match self.spare() {
            _ if !self.works() => "NO".to_owned(),
            _ if !self.wraps() => "UNWRAPS ONLY".to_owned(),
            0 => "yes, no spare".to_owned(),
            spare => format!("yes, {spare} spare"),
        };
        let movable = match (self.is_movable(), self.has_room) {
            (false, _) => "NO",
            (true, false) => "yes, add nodes",
            (true, true) => "yes",
        };
        let mut left = format!("{}, needs {}", self.holders.serving().count(), self.threshold);
        left.extend(self.wrap_needs.map(|needed| format!(" ({needed} to wrap)")));
        // The columns are KEY, VERSION, NODES LEFT, WORKS, CAN MOVE and REQUEST.
        vec![self.name(), self.version.to_string(), left, works, movable.into(), self.trial.text()]
    }

    fn json(&self) -> Value {
        json!({
            "key": self.key.name, "version": self.version, "threshold": self.threshold,
            "left": self.holders.serving().collect::<Value>(),
            "spare": self.spare(), "works": self.works(),
            "wrap_needs": self.wrap_needs, "unwraps_only": self.works() && !self.wraps(),
            "movable": self.is_movable(), "needs_new_nodes": !self.has_room,
            "request": self.trial.json(),
        })
    }
}

struct Loss<'a> {
    roster: &'a Roster,
    lost: BTreeSet<NodeIndex>,
    /// Each version is out of reach, proven by a request, or only reported to work.
    outlooks: Vec<Outlook<'a>>,
    scope: &'a DrillScope,
}

impl Loss<'_> {
    fn out_of_reach(&self) -> usize {
        self.outlooks.iter().filter(|outlook| !outlook.works()).count()
    }

    /// Counts the keys whose old data would open, and that could take no new data.
    fn unwrap_only(&self) -> usize {
        let newest = self.outlooks.iter().filter(|outlook| outlook.version == outlook.key.version);
        newest.filter(|outlook| outlook.works() && !outlook.wraps()).count()
    }

    fn proven(&self) -> usize {
        self.outlooks.iter().filter(|outlook| matches!(outlook.trial, Trial::Worked(_))).count()
    }

    fn verdict(&self) -> String {
        let total = count(self.outlooks.len(), "key version", "key versions");
        let reach = match self.out_of_reach() {
            0 => format!("None of {total} would be out of reach"),
            some => format!("{some} of {total} would be OUT OF REACH"),
        };
        match self.unwrap_only() {
            0 => reach,
            some => format!("{reach}; {} would STOP WRAPPING", count(some, "key", "keys")),
        }
    }
}

impl Render for Loss<'_> {
    fn text(&self) -> String {
        let names: Vec<_> = self.lost.iter().map(|node| render::node(self.roster, *node)).collect();
        let mut parts = vec![format!("Without {}:", names.join(", "))];
        if !self.outlooks.is_empty() {
            let head = ["KEY", "VERSION", "NODES LEFT", "WORKS", "CAN MOVE", "REQUEST"];
            parts.push(short_table(&head, self.outlooks.iter().map(Outlook::row)));
        }
        let (verdict, proven) = (self.verdict(), self.proven());
        let counted = self.outlooks.len() - self.out_of_reach() - proven;
        parts.push(format!(
            "{verdict}.\nShown to work by a request: {proven}; by the nodes' reports alone: \
             {counted}. No node was stopped."
        ));
        parts.join("\n\n")
    }

    fn json(&self) -> Value {
        json!({
            "lost": self.lost.iter().map(|node| node.get()).collect::<Vec<_>>(),
            "keys": self.outlooks.iter().map(Outlook::json).collect::<Vec<_>>(),
            "out_of_reach": self.out_of_reach(), "proven": self.proven(),
            "unwrap_only": self.unwrap_only(),
        })
    }

    fn ends(&self) -> Option<Failure> {
        self.scope.attention(self.out_of_reach() + self.unwrap_only(), &self.verdict())
    }
}
