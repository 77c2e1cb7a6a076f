//! Generates a cluster and a file that have drifted apart, and plays the operators who apply the file.

use crate::{
    requests::{self, Request},
    world::{self, Rng},
};
use quorate_board::{
    Notice,
    cooling::{self, Stage},
    mandate::EndMandate,
};
use quorate_control::{
    decision::{Content, Decision, Step},
    desired::{Desired, File, Remark, Source, export},
    plan::{Plan, Progress, hindrance, needs, plan},
    snapshot::{Proposal, Snapshot},
};
use quorate_types::{Action, Disabled, Grantee, Hash, KeyVersion, Millis, SetKeyState};

pub(super) struct Scenario {
    /// The cluster as `apply` finds it.
    pub(super) observed: Snapshot,
    /// The cluster, once what contradicts the file is vetoed.
    pub(super) before: Snapshot,
    /// The cluster that the file's author has in mind.
    pub(super) target: Snapshot,
    pub(super) file: Source,
    pub(super) desired: Desired,
    pub(super) plan: Plan,
    /// The cluster once the file is applied, and all waits are over.
    pub(super) after: Snapshot,
    pub(super) requests: Vec<Request>,
}

impl Scenario {
    pub(super) fn new(rng: &mut Rng) -> Self {
        let mut before = world::snapshot(rng);
        // These would wait beside the file, which says nothing about them.
        before
            .waiting
            .as_mut()
            .unwrap()
            .retain(|order| order.decision.as_ref().is_some_and(can_be_stated));
        let is_handed_over = rng.chance(25);
        if is_handed_over {
            hand_over(rng, &mut before);
        }
        let mut target = before.clone();
        if rng.chance(50) {
            target.pass_waits();
        }
        target.waiting = Ok(Vec::new());
        if is_handed_over && rng.chance(60) {
            let third = next_mandate(rng, &mut target, None);
            target.enact(&third);
        }
        // The checkout is stale if the cluster has gone on since.
        edits(rng, &mut before, |action| action.revises().is_some());
        edits(rng, &mut target, |_| true);
        settle(&mut target, &before);
        before.now = before.now.max(target.now).plus(1000);
        let file = parse(&text(&target));
        let (desired, plan) = compare(&before, &file);
        let observed = before.clone();
        veto(&mut before, &plan);
        let mut submitted = applied(&before, &plan.steps());
        if !plan.postponed.is_empty() {
            let (_, rest) = compare(&submitted, &file);
            veto(&mut submitted, &rest);
        }
        let mut after = finished(&submitted, &Plan::default());
        if plan.items.iter().any(|item| item.withheld == Some(Progress::Deferred)) {
            after = finished(&after, &compare(&after, &file).1);
        }
        Self {
            observed,
            before,
            target,
            file,
            desired,
            plan,
            after,
            requests: requests::sample(rng),
        }
    }

    pub(super) fn warns_of_interruption(&self, request: &Request) -> bool {
        let client = self.before.client(&request.client).unwrap().name.clone().unwrap();
        self.plan.remarks.contains(&Remark::Interrupted { key: request.key.clone(), client })
    }

    pub(super) fn outline(&self) -> String {
        let items = self
            .plan
            .items
            .iter()
            .map(|i| format!("{:?} {} {:?}\n", i.phase, i.subject, i.withheld));
        format!(
            "{}from\n{}to\n{}",
            items.collect::<String>(),
            export(&self.before).unwrap(),
            self.file.text
        )
    }
}

/// Gives a mandate, and submits its successor under a cooling-off.
fn hand_over(rng: &mut Rng, cluster: &mut Snapshot) {
    let rule = Notice::Rule(cooling::Rule { key: None, wait: 2 * Millis::DAY });
    cluster.enact(&cluster.decide(Content::Notice(rule)));
    let holder = world::grantee(rng);
    let first = next_mandate(rng, cluster, Some(holder.clone()));
    cluster.enact(&first);
    let holder = rng.chance(40).then_some(holder);
    let successor = next_mandate(rng, cluster, holder);
    cluster.submit(&successor);
}

fn next_mandate(rng: &mut Rng, cluster: &mut Snapshot, holder: Option<Grantee>) -> Decision {
    cluster.now = cluster.now.plus(1000);
    let mut mandate = world::mandate(rng);
    (mandate.revision, mandate.holder) = (cluster.now.0, holder.unwrap_or(mandate.holder));
    cluster.decide(Content::Notice(Notice::Mandate(mandate)))
}

/// Makes some decisions that a file can state.
fn edits(rng: &mut Rng, cluster: &mut Snapshot, may_order: fn(&Action) -> bool) {
    for _ in 0..rng.below(10) {
        cluster.now = cluster.now.plus(1000);
        let decision = world::decision(rng, cluster);
        if can_be_stated(&decision) && decision.order().is_none_or(|order| may_order(&order.action))
        {
            cluster.enact(&decision);
        }
    }
}

fn can_be_stated(decision: &Decision) -> bool {
    match decision.order().map(|order| &order.action) {
        Some(Action::CreateKey(create)) => create.version == KeyVersion::FIRST,
        Some(Action::Reshare(_)) => false,
        _ => true,
    }
}

/// Removes from the target what no file can ask for.
fn settle(target: &mut Snapshot, before: &Snapshot) {
    let (mut actions, mut has_new_keys) = (Vec::new(), false);
    for name in target.keys.as_ref().unwrap().keys() {
        has_new_keys |= before.key(name).is_none();
        actions.push(Action::SetAccess(target.access(name).unwrap().clone()));
        let is_enabled = |state: &&SetKeyState| state.disabled != Disabled::All;
        if target.state(name).filter(is_enabled).is_some() {
            let state = before.state(name).filter(is_enabled).cloned();
            actions.push(Action::SetKeyState(state.unwrap_or(SetKeyState::initial(name.clone()))));
        }
    }
    actions.into_iter().for_each(|action| target.enact(&target.draft(action)));
    let mandate =
        target.mandates.as_ref().unwrap().values().next().map(|held| held.mandate.clone());
    // The generated keys and mandates are not hybrid.
    target.rules.as_mut().unwrap().is_hybrid &= !has_new_keys && mandate.is_none();
    if let Some(mandate) = mandate.filter(|mandate| target.is_void(&mandate.holder)) {
        let end = EndMandate { prefix: mandate.prefix, revision: mandate.revision };
        target.enact(&target.decide(Content::Notice(Notice::EndMandate(end))));
    }
}

/// Exports a cluster, and spells out what an export leaves to omission.
fn text(target: &Snapshot) -> String {
    // The file is not authoritative, so that a plan leaves alone what others propose beside it.
    let exported = export(target)
        .unwrap()
        .replace("authoritative = true", "")
        .replace("# refresh_every = \"30d\"", "refresh_every = \"off\"")
        .replace("# cooling_off = \"48h\"", "cooling_off = \"off\"");
    let mut tables: Vec<String> = exported.split("\n\n").map(Into::into).collect();
    let all_nodes = r#"[["node-1", "node-2", "node-3", "node-4", "node-5"]]"#;
    for (title, name, value) in [
        ("[keys.", "disabled", "false"),
        ("[rules]", "hybrid", "false"),
        ("[mandates.", "committees", all_nodes),
    ] {
        for table in tables.iter_mut().filter(|t| t.starts_with(title) && !t.contains(name)) {
            *table += &format!("\n{name} = {value}");
        }
    }
    for (title, end) in [("[mandates.\"app/\"]", "quota = 0"), ("[backup]", "off = true")] {
        if !tables.iter().any(|table| table.starts_with(title)) {
            tables.push(format!("{title}\n{end}"));
        }
    }
    tables.push("[revoked]".into());
    let revoked = (0..world::CLIENTS).map(world::client).filter(|c| target.is_revoked(&c.client));
    tables.extend(revoked.map(|revoked| format!("{} = \"{}\"", revoked.name, revoked.client)));
    tables.join("\n")
}

pub(super) fn parse(text: &str) -> Source {
    File::parse("cluster.toml".as_ref(), text.into()).unwrap()
}

pub(super) fn compare(cluster: &Snapshot, file: &Source) -> (Desired, Plan) {
    let desired = Desired::resolve(file, cluster).unwrap();
    let mut plan = plan(cluster, &desired).unwrap();
    plan.compare_inbox(cluster, &desired);
    (desired, plan)
}

pub(super) fn veto(cluster: &mut Snapshot, plan: &Plan) {
    for waiting in cluster.waiting.as_mut().unwrap() {
        if plan.unwanted.iter().any(|(order, _)| *order == waiting.order) {
            waiting.stage = Stage::Vetoed;
        }
    }
}

pub(super) fn finished(cluster: &Snapshot, plan: &Plan) -> Snapshot {
    let mut after = applied(cluster, &plan.steps());
    after.pass_waits();
    Snapshot { now: after.now.plus(1000), ..after }
}

pub(super) fn applied(cluster: &Snapshot, steps: &[Step]) -> Snapshot {
    let mut state = cluster.clone();
    decisions(steps).for_each(|decision| state.enact(decision));
    state
}

/// Delivers steps as the SDK does, and shows `watch` each state. `fate` says whether a decision fails,
/// and whether its cooling-off, if it has one, ends before the next decision.
pub(super) fn run(
    cluster: &Snapshot,
    steps: &[Step],
    mut fate: impl FnMut(&Decision) -> Progress,
    watch: impl Fn(&Snapshot),
) -> Snapshot {
    let (mut state, mut progress) = (cluster.clone(), Vec::new());
    for (decision, needs) in decisions(steps).zip(needs(steps)) {
        let mut own = hindrance(&needs, &progress).unwrap_or_else(|| fate(decision));
        if own <= Progress::Waiting {
            let waits = state.submit(decision) > 0;
            watch(&state);
            if waits && own == Progress::InEffect {
                state.enact(decision);
                watch(&state);
            }
            own = if waits { own } else { Progress::InEffect };
        }
        progress.push(own);
    }
    Snapshot { now: state.now.plus(1000), ..state }
}

pub(super) fn decisions(steps: &[Step]) -> impl Iterator<Item = &Decision> {
    steps.iter().flat_map(|step| &step.decisions)
}

pub(super) fn proposal(steps: Vec<Step>, is_signed: bool) -> Proposal {
    Proposal { id: Hash([1; 32]), steps, is_plan: true, is_signed, authors: Vec::new() }
}
