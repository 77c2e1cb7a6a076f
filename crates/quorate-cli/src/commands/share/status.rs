//! `quorate share status KEY`: the shares that each node holds, and what to do about gaps.

use super::{
    reach::Reach,
    requirements::{self, Setting},
};
use crate::{
    commands::{
        check::{CheckLevel, attention_for},
        schedules::{
            coverage::Coverage,
            rotation::RotationStatus,
            rule::RefreshRule,
            times::{RefreshReports, Refreshes},
        },
    },
    context::Context,
    error::Failure,
    io::output::{Render, joined, table},
    render::{
        self,
        key_state::{reported_json, reported_lines},
        version_title,
    },
    timing::EPOCH_CHANGE,
};
use clap::Args;
use quorate_ceremony::SurveyAnswer;
use quorate_client::{
    Key, KeyState, Operator,
    admin::{Finding, Severity, hint},
    operator::ScheduleScope,
};
use quorate_control::viability::{Requirement, Viability};
use quorate_quorum::holders::Obstacles;
use quorate_types::{Cluster, Demands, EpochName, Format, KeyName, Member, NodeIndex, Roster};
use serde_json::{Value, json};
use std::sync::Arc;

#[derive(Debug, Default, Args)]
pub(crate) struct ShareInspect {
    #[command(flatten)]
    pub(crate) status: ShareStatus,
    /// Have every node reread its disk and prove that it holds its shares; no key is used
    #[arg(long)]
    pub(crate) prove: bool,
}

#[derive(Debug, Default, Args)]
pub(crate) struct ShareStatus {
    /// The key's name (default: all keys, or only those with problems if there are many)
    pub(crate) key: Option<String>,
    /// List all keys, however many there are
    #[arg(long, conflicts_with = "key")]
    pub(crate) all: bool,
    /// Maximum number of keys with problems to examine in detail
    #[arg(long, default_value_t = 100, value_name = "N", conflicts_with = "key",
        value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub(crate) limit: u32,
    /// Exit with code 6 if there is a problem of at least this severity
    #[arg(long, value_name = "SEVERITY", num_args = 0..=1, default_missing_value = "warning")]
    pub(crate) check: Option<CheckLevel>,
}

/// Reports all versions of one key in detail.
///
/// # Errors
/// Fails if nobody answers, or the key does not verify.
pub(crate) async fn run(
    cx: &Context,
    key: &str,
    args: &ShareStatus,
) -> Result<StatusReport, Failure> {
    let operator = cx.operator()?;
    let name = KeyName::new(key).map_err(Failure::usage)?;
    let (obstacles, versions, heads, state, ends, rule) = tokio::join!(
        Box::pin(hint::fetch_obstacles(&operator)),
        Box::pin(operator.versions_in_force(&name)),
        Box::pin(operator.heads(Some(&name))),
        Box::pin(operator.key_state(&name)),
        Box::pin(crate::commands::schedules::end_findings(&operator, ScheduleScope::Key(&name))),
        Box::pin(RefreshRule::read(&operator)),
    );
    let obstacles = obstacles?;
    let versions = versions?;
    let unreachable = render::unreachable::warn(operator.client(), &versions).await;
    let (heads, state) = (heads?, state?);
    let demands = state.state.demands();
    let nodes = Setting::read(&operator, &obstacles, demands.canaries).await;
    let admin = crate::ordering::admin(&operator);
    let (unfinished, versions) = tokio::join!(
        Box::pin(admin.unfinished_reshares(&versions, &heads)),
        Box::pin(Status::survey_versions(
            &operator,
            versions.clone(),
            &obstacles,
            (demands, &nodes)
        )),
    );
    let versions = versions?;
    let newest = versions.last().map(|status| status.key.version());
    let deletion = Some(state).filter(|s| s.state.deletion.is_some());
    let unfinished = match unfinished {
        _ if deletion.is_some() => Vec::new(),
        Ok(all) => all
            .iter()
            .map(|text| format!("UNFINISHED: {text}; `quorate doctor` names the remedy"))
            .collect(),
        Err(error) => vec![format!("could not check for unfinished reshares: {error}")],
    };
    let cluster = operator.cluster();
    let rotation = RotationStatus::from_heads(&heads, newest);
    let rotation = rotation.map(|rotation| rotation.under(&heads, cluster.roster()));
    let ends = ends?;
    Ok(StatusReport {
        cluster,
        versions,
        unreachable,
        unfinished,
        rotation,
        ends,
        rule,
        deletion,
        check: args.check,
    })
}

pub(crate) struct StatusReport {
    cluster: Arc<Cluster>,
    /// The versions, the newest last.
    versions: Vec<Status>,
    /// The older versions that only silent nodes can hold.
    unreachable: Vec<u32>,
    /// The lines about reshares that were ordered, and have made no epoch.
    unfinished: Vec<String>,
    rotation: Option<RotationStatus>,
    /// The schedules that run out.
    ends: Vec<Finding>,
    rule: Option<RefreshRule>,
    /// The key's state, if its deletion is ordered.
    deletion: Option<KeyState>,
    check: Option<CheckLevel>,
}

impl Render for StatusReport {
    fn text(&self) -> String {
        // A deletion explains missing shares, so it goes first.
        let committees = || self.versions.iter().map(|status| &status.key.public().committee);
        let deletion =
            self.deletion.iter().flat_map(|s| reported_lines(s, &self.cluster, committees()));
        let versions = self.versions.iter().rev().flat_map(Status::lines);
        let rotation = self.rotation.iter().flat_map(RotationStatus::lines);
        let ends = self.ends.iter().map(Finding::line);
        let keys = self.versions.iter().map(|status| &status.key);
        let rule = self.rule.filter(|_| self.deletion.is_none());
        let rule = rule.map(|rule| rule.line(keys, self.cluster.roster()));
        deletion
            .chain(versions)
            .chain(self.unfinished.iter().cloned())
            .chain(rule)
            .chain(rotation)
            .chain(ends)
            .collect::<Vec<_>>()
            .join("\n")
    }

    fn json(&self) -> Value {
        // The newest version is the document; older ones are nested in it.
        let Some((newest, older)) = self.versions.split_last() else {
            return json!({ "older": [] });
        };
        // At the top level, a schedule of versions takes the place of the refresh schedule.
        let rotation = self.rotation.as_ref().map(RotationStatus::json);
        joined([
            newest.json_with(rotation.unwrap_or_else(|| newest.coverage.schedule_json())),
            json!({ "schedule_ends": self.ends.iter().map(Finding::json).collect::<Value>() }),
            json!({ "unreachable_versions": self.unreachable }),
            json!({ "older": older.iter().map(Status::json).collect::<Value>() }),
            self.deletion.as_ref().map(|state| json!({ "state": reported_json(state) })).into(),
        ])
    }

    fn ends(&self) -> Option<Failure> {
        let versions = self.versions.iter().filter_map(Status::severity);
        let versions = versions.chain(self.unreachable.iter().map(|_| Severity::Critical));
        let waits = self.rotation.as_ref().is_some_and(RotationStatus::waits);
        let ends = self.ends.iter().map(|end| end.severity);
        attention_for(versions.chain(waits.then_some(Severity::Warning)).chain(ends), self.check)
    }
}

/// A key version's verified epoch, with each node's unverified report of its shares.
pub(super) struct Status {
    key: Key,
    cluster: Arc<Cluster>,
    nodes: Vec<(NodeIndex, Reply)>,
    obstacles: Obstacles,
    reach: Reach,
    viability: Viability,
    coverage: Coverage,
    refreshes: Refreshes,
    /// Only the newest version wraps.
    is_newest: bool,
}

/// What a key demands, and the nodes that can meet it.
type Needs<'a> = (Demands, &'a Setting);

enum Reply {
    Answer(Box<SurveyAnswer>),
    Nothing(String),
}

impl Reply {
    /// Returns whether the node is past an epoch, or about to enter it.
    fn is_changing(&self, epoch: EpochName) -> bool {
        let Self::Answer(answer) = self else { return false };
        let own = answer.in_force().map_or(0, |record| record.certificate.public.epoch.number);
        own > epoch.number
            || (own < epoch.number && answer.live.iter().any(|l| l.epoch == Some(epoch)))
    }
}

impl Status {
    /// Surveys every existing version, in ascending order.
    pub(super) async fn survey(
        operator: &Operator,
        name: &str,
        obstacles: &Obstacles,
        setting: Needs<'_>,
    ) -> Result<Vec<Self>, Failure> {
        let name = KeyName::new(name).map_err(Failure::usage)?;
        Self::survey_versions(
            operator,
            operator.versions_in_force(&name).await?,
            obstacles,
            setting,
        )
        .await
    }

    async fn survey_versions(
        operator: &Operator,
        versions: Vec<Key>,
        obstacles: &Obstacles,
        setting: Needs<'_>,
    ) -> Result<Vec<Self>, Failure> {
        let Some(name) = versions.first().map(Key::name) else { return Ok(Vec::new()) };
        let (coverage, reports) = tokio::join!(
            Box::pin(Coverage::of_versions(operator, &versions)),
            Box::pin(RefreshReports::read(operator, name)),
        );
        let mut statuses = Vec::new();
        for (key, coverage) in versions.into_iter().zip(coverage?) {
            statuses.push(
                Self::survey_version(operator, key, coverage, &reports, obstacles, setting).await?,
            );
        }
        if let Some(newest) = statuses.last_mut() {
            newest.is_newest = true;
        }
        Ok(statuses)
    }

    async fn survey_version(
        operator: &Operator,
        mut key: Key,
        coverage: Coverage,
        reports: &RefreshReports,
        obstacles: &Obstacles,
        (demands, surroundings): Needs<'_>,
    ) -> Result<Self, Failure> {
        let cluster = operator.cluster();
        let mut nodes = replies(operator, &key).await?;
        // A refresh may end between the two readings, which would make every member look absent.
        for _ in 0..REREADINGS {
            if !nodes.iter().any(|(_, reply)| reply.is_changing(key.public().epoch)) {
                break;
            }
            tokio::time::sleep(EPOCH_CHANGE).await;
            key = operator.version_in_force(key.name(), key.version()).await.unwrap_or(key);
            nodes = replies(operator, &key).await?;
        }
        let answers = nodes.iter().filter_map(|(node, reply)| match reply {
            Reply::Answer(answer) => Some((*node, &**answer)),
            Reply::Nothing(_) => None,
        });
        let reach = Reach::new(operator.client(), &key, &answers.collect(), obstacles);
        let viability = requirements::viability(&key, &reach.holders, demands, surroundings);
        let obstacles = obstacles.clone();
        let refreshes = reports.of(&key, cluster.roster());
        Ok(Self {
            key,
            cluster,
            nodes,
            obstacles,
            reach,
            viability,
            coverage,
            refreshes,
            is_newest: false,
        })
    }

    fn roster(&self) -> &Roster {
        self.cluster.roster()
    }

    fn epoch(&self) -> EpochName {
        self.key.public().epoch
    }

    /// The member with this index, unless another identity has taken its place since.
    fn member(&self, node: NodeIndex) -> Option<&Member> {
        let member = self.key.public().committee.member(node)?;
        self.cluster.names(node, &member.identity).then_some(member)
    }

    /// Members whose index is no longer in the roster.
    fn left(&self) -> impl Iterator<Item = NodeIndex> + '_ {
        let roster = self.roster();
        self.key.public().committee.indices().filter(|i| roster.node(*i).is_none())
    }

    /// The note about a member that has left.
    const fn departure(&self) -> &'static str {
        if self.viability.is_stranded {
            "has left the roster, and its seat needs another node"
        } else {
            LEFT
        }
    }

    fn serving(&self) -> usize {
        self.reach.holders.serving().count()
    }

    /// The number of nodes that may still fail; negative if the key is out of reach.
    pub(super) fn spare(&self) -> i64 {
        self.viability.spare
    }

    /// The same for wrapping, if that needs more nodes than the threshold.
    fn wrap_spare(&self) -> Option<i64> {
        self.viability.spare_to_wrap.filter(|_| self.is_newest && self.spare() >= 0)
    }

    /// Returns whether every member serves it.
    pub(super) fn is_whole(&self) -> bool {
        self.reach.holders.missing().next().is_none()
    }

    /// The severity of this version's problem, if it has one.
    fn severity(&self) -> Option<Severity> {
        let severity = if self.spare() < 0 { Severity::Critical } else { Severity::Warning };
        self.needs_attention().then_some(severity)
    }

    pub(super) fn title(&self) -> String {
        version_title(self.key.name().as_str(), self.key.version().get())
    }

    /// Returns whether there is anything to be done.
    pub(super) fn needs_attention(&self) -> bool {
        !self.is_whole()
            || self.spare() < 0
            || self.coverage.problem().is_some()
            || self.nodes.iter().any(|(n, reply)| self.note(*n, reply).is_some())
    }

    /// A node's problems with this version, and their remedies.
    fn note(&self, node: NodeIndex, reply: &Reply) -> Option<String> {
        let committee = &self.key.public().committee;
        let member = self.member(node).is_some();
        // Checked before the reply, which comes from the replacement and not from the member.
        if committee.member(node).is_some() && !member {
            return Some(format!(
                "is another node than the one that held the share: `quorate cluster replace {node}`; \
                 in a renewal, `quorate cluster renew`; for the keys alone, `quorate cluster apply`"
            ));
        }
        let is_awaited = quorate_types::absence::awaited(self.key.epoch()).contains(&node);
        let answer = match reply {
            Reply::Answer(answer) => answer,
            Reply::Nothing(reason) if member && is_awaited => {
                return Some(format!("{AWAITS}; {reason}"));
            }
            Reply::Nothing(reason) if member => return Some(reason.clone()),
            // The key does not depend on a silent node outside its committee.
            Reply::Nothing(_) => return None,
        };
        let epoch = answer.in_force().map(|r| r.certificate.public.epoch);
        // An attempt without an epoch name never received a share, so it has none to erase.
        let old: Vec<u64> = answer
            .live
            .iter()
            .filter(|l| l.epoch.is_some() && l.number < self.epoch().number)
            .map(|l| l.number)
            .collect();
        // Higher numbers belong to ceremonies that are under way or have stalled.
        let pending: Vec<u64> = answer
            .live
            .iter()
            .filter(|l| l.number > self.epoch().number)
            .map(|l| l.number)
            .collect();
        let mut notes = Vec::new();
        let behind = epoch.map_or("none".into(), |e| e.number.to_string());
        // No repair helps in the first two cases.
        if member && let Some(obstacle) = self.obstacles.get(node.get().into()) {
            notes.push(format!("{}: `quorate cluster status`", obstacle.as_str()));
        } else if self.reach.pin_advice().is_some() {
            return member.then(|| format!("is at epoch {behind}, not the pinned one"));
        } else if member && is_awaited && !answer.serves() {
            notes.push(format!(
                "{AWAITS}; otherwise, or if that lasts: `quorate share repair {node}`"
            ));
        } else if member && epoch != Some(self.epoch()) {
            notes.push(format!("is at epoch {behind}: `quorate share repair {node}`"));
        } else if member && !answer.serves() {
            notes.push(format!("holds no share: `quorate share repair {node}`"));
        }
        if !old.is_empty() {
            notes.push(format!("has not erased epoch {old:?}"));
        }
        if !pending.is_empty() {
            let active = answer.live.iter().any(|l| l.number > self.epoch().number && l.active);
            let verb = if active { "serves also" } else { "has prepared" };
            notes.push(format!("{verb} epoch {pending:?} of an unfinished ceremony"));
        }
        (!notes.is_empty()).then(|| notes.join("; "))
    }

    fn lines(&self) -> Vec<String> {
        let public = self.key.public();
        let mut lines = vec![format!(
            "{} version {} is shared: {} of {} nodes use it",
            public.key,
            public.version,
            public.committee.threshold(),
            public.committee.size()
        )];
        let verdict = requirements::verdict(&self.viability);
        if self.viability.limit == Requirement::Shares || self.reach.holders.spare() < 0 {
            lines.push(self.reach.line());
            lines.extend(verdict);
        } else {
            let serving = crate::io::output::count(self.serving(), "holds", "hold");
            lines.extend(verdict.map(|verdict| format!("{serving} a share; {verdict}")));
        }
        lines.extend(requirements::ceremonies(&self.viability, &public.committee).map(Into::into));
        lines.extend(self.wrap_spare().map(|spare| {
            let verdict = match spare {
                ..0 => "TOO FEW SERVE, so it can be read, but no longer written".into(),
                0 => "it has none to spare".into(),
                _ => format!("{spare} more may be lost"),
            };
            format!("wrapping needs {} nodes: {verdict}", self.key.wrap_quorum())
        }));
        lines.extend(self.coverage.line());
        lines.push(self.refreshes.line());
        // The indent belongs to the table's first column.
        let node_cell = |node| format!("  {}", render::node(self.roster(), node));
        let mut rows = Vec::new();
        for (node, reply) in &self.nodes {
            let member = self.member(*node).is_some();
            let note = self.note(*node, reply);
            let state = match (&note, member, reply) {
                (Some(note), _, _) => note.clone(),
                (None, true, _) => "serves it".into(),
                (None, false, Reply::Answer(_)) => "not in the committee".into(),
                // A silent node outside the committee does not affect this key.
                (None, false, Reply::Nothing(_)) => continue,
            };
            rows.push(vec![node_cell(*node), state]);
        }
        rows.extend(self.left().map(|node| vec![node_cell(node), self.departure().into()]));
        lines.push(table(&rows));
        lines
    }

    pub(super) fn row(&self) -> Vec<String> {
        let public = self.key.public();
        // The first note is the one that is shown, so it must be about a member that does not serve.
        let mut nodes: Vec<_> = self.nodes.iter().collect();
        nodes.sort_by_key(|(node, _)| {
            self.reach.holders.serving().any(|n| n == u32::from(node.get()))
        });
        let notes = nodes
            .into_iter()
            .filter_map(|(node, reply)| Some(format!("node {node} {}", self.note(*node, reply)?)));
        let noted: Vec<String> = requirements::verdict(&self.viability)
            .into_iter()
            .chain(notes)
            .chain(self.left().map(|node| format!("node {node} {}", self.departure())))
            .chain(self.coverage.problem())
            .collect();
        // A row has room for one note, so the others are only counted.
        let note = match &noted[..] {
            _ if self.reach.is_lost() => "KEY LOST: see `quorate share status KEY`".into(),
            _ if self.reach.pin_advice().is_some() => {
                "this home's pin is ahead of the nodes: see `quorate share status KEY`".into()
            }
            [] => String::new(),
            [one] => one.clone(),
            [first, rest @ ..] => format!("{first}; and {} more to note", rest.len()),
        };
        let [last, next] = self.refreshes.cells();
        // The columns are KEY, SERVE, SPARE, NOTE, REFRESHED and NEXT.
        vec![
            self.title(),
            format!("{} of {}", self.serving(), public.committee.size()),
            spare_cell(self.spare()) + &wrap_cell(self.wrap_spare()),
            note,
            last,
            next,
        ]
    }

    pub(super) fn json(&self) -> Value {
        self.json_with(self.coverage.schedule_json())
    }

    fn json_with(&self, schedule: Value) -> Value {
        let public = self.key.public();
        let shares = json!({
            "key": public.key.as_str(),
            "version": public.version.get(),
            "epoch": public.epoch.number,
            "threshold": public.committee.threshold().get(),
            "committee": public.committee.indices().map(NodeIndex::get).collect::<Vec<_>>(),
            "serving": self.serving(),
            "spare": self.spare(),
            "spare_to_wrap": self.wrap_spare(),
            "lost": self.reach.is_lost(),
            "pin": self.reach.pin_advice(),
            "schedule": schedule,
            "refresh": self.refreshes.json(),
            "uncovered": self.coverage.is_left_out,
            "left": self.left().map(NodeIndex::get).collect::<Vec<_>>(),
            "nodes": self.nodes.iter().map(|(node, reply)| match reply {
                Reply::Answer(a) => json!({
                    "node": node.get(),
                    "epoch": a.in_force().map(|r| r.certificate.public.epoch.number),
                    "serves": a.serves() && self.obstacles.get(node.get().into()).is_none(),
                    "held": a.live.iter().filter(|l| l.epoch.is_some()).map(|l| l.number)
                        .collect::<Vec<_>>(),
                    "note": self.note(*node, reply),
                }),
                Reply::Nothing(reason) => json!({ "node": node.get(), "unreachable": reason }),
            }).collect::<Vec<_>>(),
        });
        joined([shares, requirements::json(&self.viability)])
    }
}

/// Continues the cell of spare nodes.
pub(super) fn wrap_cell(spare: Option<i64>) -> String {
    match spare {
        None => String::new(),
        Some(..0) => ", TOO FEW TO WRAP".into(),
        Some(spare) => format!(", {spare} to wrap"),
    }
}

async fn replies(operator: &Operator, key: &Key) -> Result<Vec<(NodeIndex, Reply)>, Failure> {
    let answers = operator.survey(key.name(), key.version()).await?;
    Ok(answers.into_iter().map(|(node, answer)| (node, parse_reply(answer))).collect())
}

fn parse_reply(answer: Result<Vec<u8>, String>) -> Reply {
    match answer {
        Ok(bytes) => match SurveyAnswer::from_bytes(&bytes) {
            Ok(answer) => Reply::Answer(Box::new(answer)),
            Err(error) => Reply::Nothing(format!("sent a bad answer: {error}")),
        },
        Err(reason) => Reply::Nothing(reason),
    }
}

/// How often a version is surveyed again while its epoch changes.
const REREADINGS: usize = 4;
const AWAITS: &str =
    "missed the creation, and gets its share once all members answer, if the refresh rule is on";
const LEFT: &str = "has left the roster: `quorate cluster apply`";

/// The SPARE column: how many more nodes may fail, or how many are missing.
pub(crate) fn spare_cell(spare: i64) -> String {
    if spare < 0 { format!("lacks {}", -spare) } else { spare.to_string() }
}
