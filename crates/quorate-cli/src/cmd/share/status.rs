//! `quorate share status KEY`: the shares that each node holds, and what to do about gaps.

use crate::{
    args::Global,
    cmd::schedules::{Ended, Schedule, rotation::RotationStatus},
    failure::Failure,
    findings::{self, Finding, Severity, attention},
    output::{Report, count, table},
    render::{self, key_state::describe_state},
    session,
};
use quorate_ceremony::SurveyAnswer;
use quorate_client::{Key, Operator};
use quorate_types::{
    Cluster, EpochName, Format, KeyName, Member, NodeIndex, Roster, VerifiedOrder,
};
use serde_json::{Value, json};
use std::sync::Arc;

/// Reports all versions of one key in detail.
///
/// # Errors
/// Fails if nobody answers, or the key does not verify.
pub async fn run(global: &Global, key: &str) -> Result<Report, Failure> {
    run_checking(global, key, None).await
}

/// Like [`run`]; the report ends in a failure if a finding has at least the severity `check`.
///
/// # Errors
/// As [`run`].
pub async fn run_checking(
    global: &Global,
    key: &str,
    check: Option<Severity>,
) -> Result<Report, Failure> {
    let operator = session::operator(global)?;
    let versions = Status::survey(&operator, key).await?;
    let newest = versions.last().map(|status| status.key.version());
    let mut lines: Vec<String> = versions.iter().rev().flat_map(Status::lines).collect();
    let mut entries: Vec<Value> = versions.iter().map(Status::json).collect();
    // The newest version is the document; older ones are nested in it.
    let mut json = entries.pop().unwrap_or_default();
    json["older"] = json!(entries);
    let name = KeyName::new(key).map_err(Failure::usage)?;
    let heads = operator.heads(Some(&name)).await?;
    let mut found: Vec<Finding> = versions.iter().filter_map(Status::finding).collect();
    if let Some(rotation) = RotationStatus::from_heads(&heads, newest) {
        let rotation = rotation.under(&heads, operator.cluster().roster().version);
        found.extend(rotation.waits().then(|| {
            findings::about_keys(Severity::Warning, "its schedule of versions has ended".into())
        }));
        lines.extend(rotation.lines());
        json["schedule"] = rotation.json();
    }
    let current = operator.key_state(&name).await?;
    if current.state.deletion.is_some() {
        let (state_lines, state) = describe_state(&current, operator.cluster().roster());
        // A deletion explains missing shares, so it goes first.
        lines.splice(0..0, state_lines);
        json["state"] = state;
    }
    Ok(Report::new(lines.join("\n"), json).ending(attention(&found, check)))
}

/// The name of a key version in a list.
pub(super) fn title(key: &str, version: u32) -> String {
    match version {
        1 => key.to_owned(),
        version => format!("{key} version {version}"),
    }
}

/// A key version's verified epoch, with each node's unverified report of its shares.
pub(super) struct Status {
    key: Key,
    cluster: Arc<Cluster>,
    nodes: Vec<(NodeIndex, Reply)>,
    schedule: Option<Schedule>,
}

enum Reply {
    Answer(Box<SurveyAnswer>),
    Nothing(String),
}

impl Status {
    /// Surveys every existing version, in ascending order.
    pub(super) async fn survey(operator: &Operator, name: &str) -> Result<Vec<Self>, Failure> {
        let name = KeyName::new(name).map_err(Failure::usage)?;
        let versions = operator.versions_in_force(&name).await?;
        // The epoch's order has the schedule, but only the chain's head shows if it still runs.
        let scheduled = versions.iter().any(|k| k.epoch().terms().repeat.is_some());
        let head = if scheduled { operator.heads(Some(&name)).await?.key_order } else { None };
        let mut statuses = Vec::new();
        for key in versions {
            statuses.push(Self::survey_version(operator, key, head.as_ref()).await?);
        }
        // An older version's ended schedule is worth showing only if the newest version has none.
        if let Some((Self { schedule: Some(_), .. }, older)) = statuses.split_last_mut() {
            older.iter_mut().for_each(|status| status.schedule = None);
        }
        Ok(statuses)
    }

    async fn survey_version(
        operator: &Operator,
        key: Key,
        head: Option<&VerifiedOrder>,
    ) -> Result<Self, Failure> {
        let cluster = operator.cluster();
        let nodes = operator.survey(key.name(), key.version()).await?;
        let nodes = nodes.into_iter().map(|(node, answer)| (node, parse_reply(answer))).collect();
        let schedule = Schedule::from_order(key.epoch().order(), head, cluster.roster());
        Ok(Self { key, cluster, nodes, schedule })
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

    /// Counts the members that report serving the current epoch.
    fn serving(&self) -> usize {
        self.nodes
            .iter()
            .filter(|(node, reply)| match reply {
                Reply::Answer(a) => {
                    self.member(*node).is_some()
                        // Shares of two epochs do not combine, so a lagging node adds nothing.
                        && a.in_force().map(|r| r.certificate.public.epoch) == Some(self.epoch())
                        && a.serves()
                }
                Reply::Nothing(_) => false,
            })
            .count()
    }

    /// Counts the members that do not serve but may hold a share: they are silent, or await the
    /// certificate.
    fn may_come_back(&self) -> usize {
        self.nodes
            .iter()
            .filter(|(node, reply)| match reply {
                Reply::Answer(a) => {
                    let serves = a.in_force().map(|r| r.certificate.public.epoch)
                        == Some(self.epoch())
                        && a.serves();
                    let holds = a.live.iter().any(|l| l.epoch == Some(self.epoch()));
                    self.member(*node).is_some() && holds && !serves
                }
                // Silence proves no loss, and an outage must not be reported as a lost key.
                Reply::Nothing(_) => self.member(*node).is_some(),
            })
            .count()
    }

    fn threshold(&self) -> usize {
        self.key.public().committee.threshold().as_usize()
    }

    /// The number of nodes that may still fail; negative if the key is out of reach.
    pub(super) fn spare(&self) -> i64 {
        let count = |n: usize| i64::try_from(n).unwrap_or(i64::MAX);
        count(self.serving()) - count(self.threshold())
    }

    /// Returns whether fewer than `t` shares can exist, judging by the answers and the roster.
    pub(super) fn is_lost(&self) -> bool {
        self.serving() + self.may_come_back() < self.threshold()
    }

    /// Returns whether every member serves it.
    pub(super) fn is_whole(&self) -> bool {
        self.serving() >= self.key.public().committee.size()
    }

    /// The finding for this version, if it needs attention.
    fn finding(&self) -> Option<Finding> {
        let severity = if self.spare() < 0 { Severity::Critical } else { Severity::Warning };
        let title = title(self.key.name().as_str(), self.key.version().get());
        self.needs_attention().then(|| findings::about_keys(severity, title))
    }

    /// Returns whether there is anything to be done.
    pub(super) fn needs_attention(&self) -> bool {
        !self.is_whole()
            || self.schedule_ended().is_some()
            || self.nodes.iter().any(|(n, reply)| self.note(*n, reply).is_some())
    }

    /// The schedule, if a roster change ended it as a side effect.
    fn schedule_ended(&self) -> Option<&Schedule> {
        self.schedule.as_ref().filter(|s| matches!(s.ended, Some(Ended::Roster(_))))
    }

    /// A node's problems with this version, and their remedies.
    fn note(&self, node: NodeIndex, reply: &Reply) -> Option<String> {
        let committee = &self.key.public().committee;
        let member = self.member(node).is_some();
        // Checked before the reply, which comes from the replacement and not from the member.
        if committee.member(node).is_some() && !member {
            let text = "is another node than the one that held the share: `quorate cluster apply`";
            return Some(text.into());
        }
        let answer = match reply {
            Reply::Answer(answer) => answer,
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
        if member && epoch != Some(self.epoch()) {
            let behind = epoch.map_or("none".into(), |e| e.number.to_string());
            notes.push(format!("is at epoch {behind}: `quorate share repair {node}`"));
        } else if member && !answer.serves() {
            notes.push(format!("holds no share: `quorate share repair {node}`"));
        }
        if !old.is_empty() {
            notes.push(format!("has not erased epoch {old:?}"));
        }
        if !pending.is_empty() {
            let active = answer.live.iter().any(|l| l.number > self.epoch().number && l.active);
            let verb = if active { "serves also" } else { "waits in" };
            notes.push(format!("{verb} epoch {pending:?}; the next refresh settles it"));
        }
        (!notes.is_empty()).then(|| notes.join("; "))
    }

    fn lines(&self) -> Vec<String> {
        let public = self.key.public();
        let serve = count(self.serving(), "serves", "serve");
        let mut lines = vec![
            format!(
                "{} version {} is in epoch {}: {} of {} nodes use it",
                public.key,
                public.version,
                public.epoch.number,
                public.committee.threshold(),
                public.committee.size()
            ),
            match self.spare() {
                // A lost key cannot come back. One that is out of reach only waits for nodes.
                _ if self.is_lost() => self.lost(),
                spare if spare < 0 => format!(
                    "{serve} it: OUT OF REACH until {} back",
                    count(-spare, "more is", "more are")
                ),
                spare => format!("{serve} it: {spare} more may be lost"),
            },
        ];
        lines.extend(self.schedule.as_ref().map(Schedule::line));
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
        rows.extend(self.left().map(|node| vec![node_cell(node), LEFT.into()]));
        lines.push(table(&rows));
        lines
    }

    /// Explains why the cluster cannot recover the key.
    fn lost(&self) -> String {
        let t = self.threshold();
        // The best case, in which every node that might still have a share returns.
        let left = self.serving() + self.may_come_back();
        format!(
            "{} it: KEY LOST: {t} shares of this epoch are needed, and {} left: every \
             other member has been replaced, has left, or says that it holds none. No share can be \
             made from fewer; only a lost node's disk helps, with its identity and the key that \
             seals both",
            count(self.serving(), "serves", "serve"),
            count(left, "is", "are")
        )
    }

    pub(super) fn row(&self) -> Vec<String> {
        let public = self.key.public();
        let noted: Vec<String> = self
            .nodes
            .iter()
            .filter_map(|(node, reply)| Some(format!("node {node} {}", self.note(*node, reply)?)))
            .chain(self.left().map(|node| format!("node {node} {LEFT}")))
            .chain(self.schedule_ended().map(Schedule::line))
            .collect();
        // A row has room for one note, so the others are only counted.
        let note = match &noted[..] {
            _ if self.is_lost() => "KEY LOST: see `quorate share status KEY`".into(),
            [] => String::new(),
            [one] => one.clone(),
            [first, rest @ ..] => format!("{first}; and {} more", rest.len()),
        };
        // The columns are KEY, EPOCH, SERVE, SPARE and NOTE.
        vec![
            title(public.key.as_str(), public.version.get()),
            public.epoch.number.to_string(),
            format!("{} of {}", self.serving(), public.committee.size()),
            spare_cell(self.spare()),
            note,
        ]
    }

    pub(super) fn json(&self) -> Value {
        let public = self.key.public();
        json!({
            "key": public.key.as_str(),
            "version": public.version.get(),
            "epoch": public.epoch.number,
            "threshold": public.committee.threshold().get(),
            "committee": public.committee.indices().map(NodeIndex::get).collect::<Vec<_>>(),
            "serving": self.serving(),
            "spare": self.spare(),
            "lost": self.is_lost(),
            "schedule": self.schedule.as_ref().map(Schedule::json),
            "left": self.left().map(NodeIndex::get).collect::<Vec<_>>(),
            "nodes": self.nodes.iter().map(|(node, reply)| match reply {
                Reply::Answer(a) => json!({
                    "node": node.get(),
                    "epoch": a.in_force().map(|r| r.certificate.public.epoch.number),
                    "serves": a.serves(),
                    "held": a.live.iter().filter(|l| l.epoch.is_some()).map(|l| l.number)
                        .collect::<Vec<_>>(),
                    "note": self.note(*node, reply),
                }),
                Reply::Nothing(reason) => json!({ "node": node.get(), "unreachable": reason }),
            }).collect::<Vec<_>>(),
        })
    }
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

const LEFT: &str = "has left the roster: `quorate cluster apply`";

/// The SPARE column: how many more nodes may fail, or how many are missing.
pub(crate) fn spare_cell(spare: i64) -> String {
    if spare < 0 { format!("lacks {}", -spare) } else { spare.to_string() }
}
