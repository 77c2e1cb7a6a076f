//! Chooses the next step among the possible ones.
//!
//! Each seed favours a few themes, and all but drops the others (swarm testing).
//! So features meet that an even choice among all steps would seldom bring together.

mod candidates;
mod concurrency;
mod edits;
mod openings;
mod probes;
mod procedures;
mod rotations;

use crate::{
    model::{HISTORY, Model},
    step::{
        Confirm, Course, Decision, Extra, Grantee, Kind, Name, Nodes, Party, Scheme, Setting, Step,
    },
};
use candidates::{courses, decisions};
use rand::{
    RngExt, SeedableRng,
    distr::weighted::WeightedIndex,
    rngs::StdRng,
    seq::{IndexedRandom, IteratorRandom, SliceRandom},
};
use rotations::Hindrance;
use std::collections::{BTreeSet, VecDeque};

pub(crate) struct Generator {
    rng: StdRng,
    /// The weight of each theme.
    themes: [u32; THEMES],
    /// The kind of key that this life has besides keys that decrypt.
    scheme: Scheme,
    /// Halts stop most ceremonies, so only some lives have them.
    has_halts: bool,
    /// Operators keep a file of the cluster, and give single commands beside it.
    has_plans: bool,
    /// Renewals and recoveries also come in stages, and a restore can cross rosters.
    has_stages: bool,
    /// Most steps concern clients and their access, and few a procedure.
    is_about_access: bool,
    /// What many orders for new shares meet, if the life is about those.
    hindrance: Option<Hindrance>,
    /// These are seldom made again, so that their vetoes grow old.
    vetoed: Vec<Decision>,
    /// What the life does once it has a key.
    wishes: Vec<openings::Wish>,
    /// Steps that belong to the last one.
    queued: VecDeque<Step>,
    /// The number of steps that are left. Edits run no command, and do not count.
    left: u64,
    /// A rolling upgrade begins when this many are left.
    upgrade_at: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Theme {
    Versions,
    Moves,
    Exports,
    States,
    Grants,
    Groups,
    Freezes,
    CoolingOff,
    Approvals,
    Mandates,
    Backups,
    Nodes,
    Operators,
    Absences,
    Rescues,
    // These have no weight: the seed's remainder turns them on.
    Halts,
    Plans,
    Outages,
    Crashes,
    // Every life has these.
    Mistakes,
    Doctor,
}

impl Theme {
    pub(crate) const ALL: [Self; THEMES + 6] = {
        use Theme::*;
        [
            Versions, Moves, Exports, States, Grants, Groups, Freezes, CoolingOff, Approvals,
            Mandates, Backups, Nodes, Operators, Absences, Rescues, Halts, Plans, Outages, Crashes,
            Mistakes, Doctor,
        ]
    };
}

const THEMES: usize = Theme::Rescues as usize + 1;
/// The first seed with stages. The lower ones, among them those of CI, take each procedure as one step.
pub(crate) const FIRST_STAGED: u64 = 1000;
const FAVOURED: u32 = 12;

impl Generator {
    pub(crate) fn new(seed: u64, steps: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut themes = [(); THEMES].map(|()| if rng.random_bool(0.45) { FAVOURED } else { 1 });
        let is_about_access = seed >= FIRST_STAGED && rng.random_bool(0.5);
        if is_about_access {
            themes[Theme::Grants as usize] = FAVOURED;
        }
        // The two kinds of RSA take turns, which keeps this period prime to those of halts and plans.
        let scheme = match Scheme::ALL[(seed % 9) as usize] {
            Scheme::Rsa if seed % 18 >= 9 => Scheme::RsaOaep,
            scheme => scheme,
        };
        let has_plans = seed % 5 >= 2;
        // These periods are prime to the others too.
        let extras = [
            (Extra::EarlierRelease, seed % 13 < 3),
            (Extra::SecondCoordinator, seed % 7 < 3),
            (Extra::Traffic, seed % 11 < 6),
            (Extra::Trials, seed % 17 < 8),
            // A file would have to state the dates.
            (Extra::ShortGrants, !has_plans),
            // A file has that member.
            (Extra::BareGroup, !has_plans),
        ];
        let extras = extras.into_iter().filter(|(_, has)| *has && seed >= FIRST_STAGED);
        let clients = [Party::Gateway, Party::Eve, Party::Issuer].map(Decision::AddClient);
        let clients = clients.into_iter().filter(|_| is_about_access).map(Step::Inbox);
        let share = if is_about_access { 0.6 } else { 0.25 };
        let hindrance = Hindrance::from_seed(seed);
        // Most openings make keys whose failed ceremonies the model cannot follow.
        let has_openings = seed >= FIRST_STAGED && hindrance.is_none();
        let wishes = if has_openings { openings::choose(&mut rng, share) } else { Vec::new() };
        Self {
            rng,
            wishes,
            is_about_access,
            hindrance,
            themes,
            has_halts: seed % 4 == 3,
            has_plans,
            has_stages: seed >= FIRST_STAGED,
            vetoed: Vec::new(),
            queued: extras.map(|(extra, _)| Step::With(extra)).chain(clients).collect(),
            left: steps,
            upgrade_at: steps * 3 / 4,
            scheme,
        }
    }

    /// Lets the life begin with this release, whatever its seed. Returns whether that changes it.
    pub(crate) fn skip_upgrade(&mut self) -> bool {
        self.skip_if(|step| step == Step::With(Extra::EarlierRelease))
    }

    /// Returns whether it has dropped the next queued step.
    fn skip_if(&mut self, is_skipped: impl Fn(Step) -> bool) -> bool {
        self.queued.front().copied().is_some_and(is_skipped) && self.queued.pop_front().is_some()
    }

    pub(crate) fn next(&mut self, model: &Model) -> Option<Step> {
        if self.left == 0 {
            return None;
        }
        if !model.outdated.is_empty() && self.left <= self.upgrade_at && self.rng.random_bool(0.55)
        {
            let upgrades = model.outdated.iter().map(|host| Step::Upgrade(*host));
            let upgrade = upgrades.filter(|step| model.is_possible(*step)).choose(&mut self.rng);
            if upgrade.is_some() {
                return upgrade;
            }
        }
        // The last step may have added this client too, or ended otherwise than foreseen.
        let may_lapse = |step| matches!(step, Step::Inbox(_) | Step::Fetch | Step::Restore(_));
        while self.skip_if(|step| may_lapse(step) && !model.is_possible(step)) {}
        if self.queued.is_empty() && self.has_stages {
            let step = self
                .open(model)
                .or_else(|| self.work_on_shares(model))
                .or_else(|| self.work_on_procedure(model));
            self.queued = step.into_iter().collect();
        }
        let has_file = self.has_plans
            && model.recovery.is_none()
            && model.outdated.is_empty()
            && !model.is_delicate();
        if self.queued.is_empty() && has_file && self.rng.random_bool(0.25) {
            self.queued = self.work_on_file(model).into();
        }
        if self.queued.is_empty() && self.has_stages && self.rng.random_bool(0.15) {
            self.queued = self.probe(model).into_iter().collect();
        }
        let step = self.queued.pop_front().unwrap_or_else(|| self.draw(model));
        let step = if self.has_stages { self.complicate(step, model) } else { step };
        self.left -= u64::from(!step.is_edit() && !matches!(step, Step::With(_)));
        // Operators seldom choose the holder's key by chance.
        if self.has_stages
            && self.queued.is_empty()
            && matches!(step, Step::Holder(Decision::Create(..) | Decision::Rotate(_)))
            && self.rng.random_bool(0.3)
        {
            let deletes = self.rng.random_bool(0.4);
            let order: fn(Name) -> Decision =
                if deletes { Decision::Delete } else { Decision::Disable };
            self.queued.push_back(Step::Inbox(order(Name::Shop)));
        }
        // Operators copy the backup once it has a new rule, and now and then they need that copy.
        if self.has_stages && self.queued.is_empty() && is_rule(step) && self.rng.random_bool(0.4) {
            let mut later = model.clone();
            later.simulate(step);
            if later.is_possible(Step::Fetch) {
                later.fetch();
                let restore = Step::Restore(Confirm::AtOnce);
                let restores = later.is_possible(restore) && self.rng.random_bool(0.4);
                self.queued.extend([Step::Fetch].into_iter().chain(restores.then_some(restore)));
            }
        }
        // After a large change, people ask whether all is well.
        let is_large = match step {
            Step::Inbox(decision) => decision.is_roster() || decision == Decision::StartBackups,
            _ => matches!(step, Step::MistypeBackups | Step::Rescue(_) | Step::Restore(_)),
        };
        if is_large && model.outdated.is_empty() && self.rng.random_bool(0.5) {
            self.queued.push_back(Step::Doctor);
        }
        Some(step)
    }

    fn has_scheme_of(&self, decision: Decision) -> bool {
        match decision {
            Decision::Create(_, scheme, _) | Decision::Import(_, scheme, _) => {
                [Scheme::Decrypt, self.scheme].contains(&scheme)
                    || scheme.is_hybrid() && self.hindrance == Some(Hindrance::HybridKey)
            }
            _ => true,
        }
    }

    fn draw(&mut self, model: &Model) -> Step {
        let events = self.events(model);
        let shares: u32 = WAYS.iter().map(|(_, share)| share).sum();
        let weights = Kind::ALL.iter().map(|kind| shares * self.weight(*kind, model));
        let choices = WeightedIndex::new(weights.chain(events.iter().map(|(weight, _)| *weight)))
            .expect("some weights are positive");
        loop {
            let choice = self.rng.sample(&choices);
            let steps = match Kind::ALL.get(choice) {
                Some(kind) => self.steps(*kind, model),
                None => {
                    let mut steps = events[choice - Kind::ALL.len()].1.clone();
                    steps.shuffle(&mut self.rng);
                    steps
                }
            };

            if let Some(step) = steps.into_iter().find(|step| model.is_possible(*step)) {
                if let Step::Veto(decision) = step {
                    self.vetoed.push(decision);
                }
                return step;
            }
        }
    }

    /// Chooses a way, and returns the decisions of a kind on it, the preferred one first.
    fn steps(&mut self, kind: Kind, model: &Model) -> Vec<Step> {
        let (way, _) =
            WAYS.choose_weighted(&mut self.rng, |(_, share)| *share).expect("weights are positive");
        let insists = self.rng.random_bool(0.1);
        let is_wanted = |decision: &Decision| match decision {
            // A deleted key keeps its name, and a life without keys shows little.
            Decision::Delete(_) => {
                model.keys.values().filter(|key| key.deletion.is_some()).count() < 2
            }
            _ => insists || !self.vetoed.contains(decision),
        };
        let mut decisions = decisions(kind, model);
        decisions.retain(|decision| self.has_halts || !decision.is_about_halt());
        decisions.retain(|decision| self.has_scheme_of(*decision));
        decisions.shuffle(&mut self.rng);
        // Decisions meet more often if most are about one key, and a free name is soon taken again.
        if self.rng.random_bool(0.7) {
            let first = self.has_stages.then_some(Name::A);
            decisions.sort_by_key(|decision| decision.key().or(first));
        }
        let steps = decisions.into_iter().filter(is_wanted).map(way);
        steps.filter(|step| self.has_plans || !matches!(step, Step::Plan(_))).collect()
    }

    /// A kind that is seldom possible weighs more.
    fn weight(&self, kind: Kind, model: &Model) -> u32 {
        use Kind::*;
        let has_other_grantee =
            model.keys.values().flat_map(|key| &key.grants).any(|to| *to > Grantee::Ann);
        let (theme, weight) = match kind {
            // These three are dull unless they meet what an earlier step has prepared.
            Create
                if self.has_stages
                    && model.mandate.is_some()
                    && !model.keys.contains_key(&Name::Shop) =>
            {
                return 40 * FAVOURED;
            }
            Thaw if self.has_stages && model.away.count() > 0 => return 40 * FAVOURED,
            Revoke if self.has_stages && has_other_grantee => return 6 * FAVOURED,
            // A freeze is dull unless it stops something that only an older cluster has.
            Freeze
                if self.has_stages
                    && model.freezes.is_empty()
                    && model.keys.values().any(|key| key.versions.len() > 1) =>
            {
                return 8 * FAVOURED;
            }
            // What holds for a key must hold for its older versions too.
            Rotate if self.has_stages && model.keys.values().all(|key| key.versions.len() == 1) => {
                return 12 * FAVOURED;
            }
            // A new version follows a key that has moved.
            Rotate
                if self.has_stages
                    && model.keys.values().any(|key| key.newest().has_other_committee()) =>
            {
                return 24 * FAVOURED;
            }
            ScheduleRotation if self.has_stages && model.away.count() > 0 => return 6 * FAVOURED,
            Create => {
                return [60 * FAVOURED, 3 * FAVOURED, FAVOURED][model.living().count().min(2)];
            }
            Import | RequireHybrid => return FAVOURED / 3,
            AddClient | EndHybrid => return 4 * FAVOURED,
            NameOwner => return FAVOURED / 3,
            EndOwner => return 4 * FAVOURED,
            StartRefreshRule | NameReader => return u32::from(self.has_plans) * 6 * FAVOURED,
            EndRefreshRule | EndReader | StartRotation | EndRotation => {
                return u32::from(self.has_plans) * 2 * FAVOURED;
            }
            Require => return u32::from(self.has_stages) * FAVOURED / 3,
            EndDemand => return u32::from(self.has_stages) * 6 * FAVOURED,
            Repair => return 6 * FAVOURED,
            RenewMandate | RenewBackups | CloseExport => return 16 * FAVOURED,
            Thaw | Enable => return 3 * FAVOURED,
            Rotate | ScheduleRotation | DeleteVersion => (Theme::Versions, 3),
            Refresh | ScheduleRefresh => (Theme::Moves, 1),
            Move | Drain => (Theme::Moves, 4),
            Export => (Theme::Exports, 2),
            Alias => (Theme::Exports, 1),
            Delete => (Theme::States, 3),
            Disable | CancelDeletion => (Theme::States, 2),
            Grant | AddCaller => (Theme::Grants, 9),
            Ungrant => (Theme::Grants, 2),
            Revoke => (Theme::Grants, 1),
            Join | Leave => (Theme::Groups, 5),
            Freeze | FreezeAlone => (Theme::Freezes, 3),
            CoolOff if model.cooling.is_empty() => (Theme::CoolingOff, 12),
            CoolOff | EndCoolingOff => (Theme::CoolingOff, 1),
            RequireApproval | EndApproval | ApproveUse => (Theme::Approvals, 4),
            GiveMandate => (Theme::Mandates, 8),
            EndMandate => (Theme::Mandates, 2),
            StartBackups => (Theme::Backups, 8),
            StopBackups => (Theme::Backups, 1),
            ReplaceNode => (Theme::Nodes, 4),
            RenewNode => (Theme::Nodes, 8),
            AddNode | RemoveNode => (Theme::Nodes, 2),
            ReplaceOperator => (Theme::Operators, 4),
            Seal => (Theme::Operators, 1),
        };
        self.themes[theme as usize] * weight
    }

    /// Returns the steps that are no decisions, in weighted sets.
    fn events(&self, model: &Model) -> Vec<(u32, Vec<Step>)> {
        let theme = |theme: Theme| self.themes[theme as usize];
        let waiting = model.waiting.len() as u32;
        let refreshes_several =
            model.has_refresh_rule && model.keys.values().any(|key| key.versions.len() > 1);
        let has_date = !model.short_grants().is_empty()
            || !model.due_schedules().is_empty()
            || refreshes_several;
        let is_short_of_one =
            self.has_stages && (model.away.count() == 1 || !model.due_schedules().is_empty());
        let confirms = [Confirm::AtOnce, Confirm::AtOnce, Confirm::AfterEnablingKeys];
        let restores = confirms.into_iter().filter(|_| self.has_stages || !model.has_old_copy());
        let withdrawals =
            [Kind::Ungrant, Kind::Leave].into_iter().flat_map(|k| decisions(k, model));
        vec![
            (
                40 * if is_short_of_one { 2 * FAVOURED } else { theme(Theme::Absences) },
                model.nodes.iter().map(Step::Stop).collect(),
            ),
            (50 * FAVOURED, model.nodes.iter().map(Step::Start).collect()),
            (8 * theme(Theme::Absences), vec![Step::RestartCoordinator]),
            (
                60 * FAVOURED * waiting,
                model.waiting.iter().map(|w| Step::Veto(w.decision)).collect(),
            ),
            (FAVOURED * (2 + 70 * waiting), vec![Step::Wait]),
            (if self.has_stages && has_date { 100 } else { 22 } * FAVOURED, vec![Step::Month]),
            (60 * FAVOURED, vec![Step::Fetch]),
            (90 * FAVOURED, restores.map(Step::Restore).collect()),
            (18 * theme(Theme::Rescues), confirms.map(Step::Rescue).into()),
            ((if model.danger().is_some() { 70 } else { 30 }) * FAVOURED, vec![Step::Doctor]),
            (u32::from(self.has_plans) * 15 * FAVOURED, vec![Step::Check]),
            (8 * FAVOURED, vec![Step::MistypeBackups]),
            (100 * FAVOURED, model.nodes.iter().map(Step::Erase).collect()),
            (
                u32::from(self.has_stages) * 120 * FAVOURED,
                withdrawals.map(Step::Rollback).collect(),
            ),
            (
                u32::from(model.has_second_coordinator) * 60 * FAVOURED,
                vec![Step::StopCoordinator, Step::StartCoordinator],
            ),
            (u32::from(self.has_stages) * 60 * FAVOURED, model.shelved().map(Step::Late).collect()),
            (u32::from(self.has_stages) * 300 * FAVOURED, vec![Step::Overdue]),
            (u32::from(self.has_stages) * 40 * FAVOURED, vec![Step::RestartNodes]),
        ]
    }
}

fn is_rule(step: Step) -> bool {
    let (Step::Inbox(decision) | Step::File(decision)) = step else { return false };
    matches!(
        decision.kind(),
        Kind::CoolOff | Kind::RequireApproval | Kind::Freeze | Kind::RequireHybrid
    )
}

type Way = fn(Decision) -> Step;

/// The ways of a decision, with their weights.
const WAYS: [(Way, u32); 9] = [
    (Step::Inbox, 6),
    (Step::File, 3),
    (Step::Holder, 20),
    (Step::Unsubmitted, 2),
    (Step::Withdrawn, 1),
    (Step::Plan, 2),
    (Step::Forbidden, 2),
    (Step::Overreach, 2),
    (Step::Alone, 1),
];

/// Returns the themes whose central step a seed takes.
pub(crate) fn themes(seed: u64, steps: u64) -> BTreeSet<Theme> {
    foresee(Model::new(), seed, steps).filter_map(|(step, _)| theme(step)).collect()
}

/// Generates a life without a cluster. Each step comes with the model before it.
pub(crate) fn foresee(
    mut model: Model,
    seed: u64,
    steps: u64,
) -> impl Iterator<Item = (Step, Model)> {
    let mut generator = Generator::new(seed, steps);
    std::iter::from_fn(move || {
        let (step, before) = (generator.next(&model)?, model.clone());
        model.simulate(step);
        Some((step, before))
    })
}

fn theme(step: Step) -> Option<Theme> {
    use Decision::*;
    Some(match step {
        Step::Inbox(decision) | Step::File(decision) => match decision {
            _ if decision.is_about_halt() => Theme::Halts,
            Rotate(_) => Theme::Versions,
            Move(..) | Drain(..) => Theme::Moves,
            Export(_) => Theme::Exports,
            Disable(_) | Delete(_) => Theme::States,
            Grant(..) => Theme::Grants,
            Join(_) => Theme::Groups,
            Freeze(_) | FreezeAlone(_) => Theme::Freezes,
            RequireApproval(..) => Theme::Approvals,
            ReplaceNode(_) | RenewNode(_) => Theme::Nodes,
            ReplaceOperator(_) => Theme::Operators,
            _ => return None,
        },
        Step::Veto(_) => Theme::CoolingOff,
        Step::Holder(_) => Theme::Mandates,
        Step::Restore(_) => Theme::Backups,
        Step::Stop(_) => Theme::Absences,
        Step::Rescue(_) => Theme::Rescues,
        Step::Apply(Course::Outage(_)) => Theme::Outages,
        Step::Apply(Course::Crash(_)) => Theme::Crashes,
        Step::Apply(_) => Theme::Plans,
        Step::Forbidden(_) => Theme::Mistakes,
        Step::Doctor => Theme::Doctor,
        _ => return None,
    })
}

/// Returns the step that a printed line names, if it is possible.
pub(crate) fn parse(line: &str, model: &Model) -> Option<Step> {
    let kinds = Kind::ALL.iter().filter(|kind| line.contains(&format!("{kind:?}")));
    let mut online = model.clone();
    online.away = Nodes::default();
    let decisions =
        kinds.flat_map(|kind| [decisions(*kind, model), decisions(*kind, &online)].concat());
    let decisions = Vec::from_iter(decisions.filter(|named| line.contains(&format!("{named:?}"))));
    let events =
        Generator::new(FIRST_STAGED, 0).events(model).into_iter().flat_map(|(_, steps)| steps);
    let ways =
        |decision| WAYS.map(|(way, _)| way(decision)).into_iter().chain([Step::Edit(decision)]);
    let mut steps = decisions
        .iter()
        .copied()
        .flat_map(ways)
        .chain(concurrency::all(&decisions, model))
        .chain(Extra::ALL.map(Step::With))
        .chain(model.outdated.iter().map(|host| Step::Upgrade(*host)))
        .chain(events)
        .chain(procedures::all(model))
        .chain(std::iter::once_with(|| rotations::all(model)).flatten())
        .chain([Step::Rewrite, Step::ExportFile, Step::MakeAuthoritative])
        .chain(Setting::all().into_iter().map(Step::Omit))
        .chain((1..=HISTORY).map(Step::Revert))
        .chain(courses(model).into_iter().map(Step::Apply));
    steps.find(|step| format!("{step:?}") == line).filter(|step| model.is_possible(*step))
}
