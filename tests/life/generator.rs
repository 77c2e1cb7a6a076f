//! Chooses the next step among the possible ones.
//!
//! Each seed favours a few themes, and all but drops the others (swarm testing).
//! So features meet that an even choice among all steps would seldom bring together.

use crate::{
    model::Model,
    step::{
        Committee, Confirm, Decision, Grantee, Kind, Name, Nodes, Party, Scheme, Scope, Step,
        Target,
    },
};
use rand::{
    RngExt, SeedableRng,
    distr::weighted::WeightedIndex,
    rngs::StdRng,
    seq::{IndexedRandom, SliceRandom},
};
use std::collections::BTreeSet;

pub(crate) struct Generator {
    rng: StdRng,
    /// The weight of each theme.
    themes: [u32; THEMES],
    /// The kind of key that this life has besides keys that decrypt.
    scheme: Scheme,
    /// Halts stop most ceremonies, so only some lives have them.
    has_halts: bool,
    /// Operators apply a file instead of using the inbox, wherever a file can state the decision.
    has_plans: bool,
    /// These are seldom made again, so that their vetoes grow old.
    vetoed: Vec<Decision>,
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
}

impl Theme {
    pub(crate) const ALL: [Self; THEMES + 2] = {
        use Theme::*;
        [
            Versions, Moves, Exports, States, Grants, Groups, Freezes, CoolingOff, Approvals,
            Mandates, Backups, Nodes, Operators, Absences, Rescues, Halts, Plans,
        ]
    };
}

const THEMES: usize = Theme::Rescues as usize + 1;
const FAVOURED: u32 = 12;

impl Generator {
    pub(crate) fn new(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let themes = [(); THEMES].map(|()| if rng.random_bool(0.45) { FAVOURED } else { 1 });
        // The two kinds of RSA take turns, which keeps this period prime to those of halts and plans.
        let scheme = match Scheme::ALL[(seed % 9) as usize] {
            Scheme::Rsa if seed % 18 >= 9 => Scheme::RsaOaep,
            scheme => scheme,
        };
        Self {
            rng,
            themes,
            has_halts: seed % 4 == 3,
            has_plans: seed % 5 == 4,
            vetoed: Vec::new(),
            scheme,
        }
    }

    pub(crate) fn next(&mut self, model: &Model) -> Step {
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
            Decision::Create(_, scheme, _) | Decision::Import(_, scheme, _) => {
                [Scheme::Decrypt, self.scheme].contains(scheme)
            }
            // A deleted key keeps its name, and a life without keys shows little.
            Decision::Delete(_) => {
                model.keys.values().filter(|key| key.deletion.is_some()).count() < 2
            }
            _ => insists || !self.vetoed.contains(decision),
        };
        let mut decisions = decisions(kind, model);
        decisions.retain(|decision| self.has_halts || !decision.is_about_halt());
        // Dropped before the shuffle, these leave the steps of other seeds as they are.
        if self.scheme != Scheme::RsaOaep {
            decisions.retain(|d| !matches!(d, Decision::Create(_, Scheme::RsaOaep, _)));
        }
        decisions.shuffle(&mut self.rng);
        // Decisions meet more often if most are about one key, and a free name is soon taken again.
        if self.rng.random_bool(0.7) {
            decisions.sort_by_key(|decision| decision.key());
        }
        let planned = |step| match step {
            Step::Inbox(decision) if self.has_plans && model.is_possible(Step::Plan(decision)) => {
                Step::Plan(decision)
            }
            _ => step,
        };
        decisions.into_iter().filter(is_wanted).map(way).map(planned).collect()
    }

    /// A kind that is seldom possible weighs more.
    fn weight(&self, kind: Kind, model: &Model) -> u32 {
        use Kind::*;
        let (theme, weight) = match kind {
            Create => {
                return [60 * FAVOURED, 3 * FAVOURED, FAVOURED][model.living().count().min(2)];
            }
            Import | RequireHybrid => return FAVOURED / 3,
            AddClient | EndHybrid => return 4 * FAVOURED,
            NameOwner => return FAVOURED / 3,
            EndOwner => return 4 * FAVOURED,
            StartRefreshRule | NameReader => return u32::from(self.has_plans) * 6 * FAVOURED,
            EndRefreshRule | EndReader => return u32::from(self.has_plans) * 2 * FAVOURED,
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
        let confirms = [Confirm::AtOnce, Confirm::AtOnce, Confirm::AfterEnablingKeys];
        vec![
            (40 * theme(Theme::Absences), model.nodes.iter().map(Step::Stop).collect()),
            (50 * FAVOURED, model.nodes.iter().map(Step::Start).collect()),
            (8 * theme(Theme::Absences), vec![Step::RestartCoordinator]),
            (
                60 * FAVOURED * waiting,
                model.waiting.iter().map(|w| Step::Veto(w.decision)).collect(),
            ),
            (FAVOURED * (2 + 70 * waiting), vec![Step::Wait]),
            (22 * FAVOURED, vec![Step::Month]),
            (60 * FAVOURED, vec![Step::Fetch]),
            (90 * FAVOURED, confirms.map(Step::Restore).into()),
            (18 * theme(Theme::Rescues), confirms.map(Step::Rescue).into()),
            (u32::from(self.has_plans) * 400 * FAVOURED, vec![Step::Reapply]),
        ]
    }
}

type Way = fn(Decision) -> Step;

/// The ways of a decision, with their weights.
const WAYS: [(Way, u32); 5] = [
    (Step::Inbox, 6),
    (Step::File, 3),
    (Step::Holder, 20),
    (Step::Unsubmitted, 2),
    (Step::Withdrawn, 1),
];

/// Returns the themes whose central step a seed takes.
pub(crate) fn themes(seed: u64, steps: u64) -> BTreeSet<Theme> {
    let (mut generator, mut model) = (Generator::new(seed), Model::new());
    let steps = (0..steps).map(|_| {
        let step = generator.next(&model);
        model.foresee(step);
        step
    });
    steps.filter_map(theme).collect()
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
        Step::Plan(_) => Theme::Plans,
        _ => return None,
    })
}

/// Returns the step that a printed line names, if it is possible.
pub(crate) fn parse(line: &str, model: &Model) -> Option<Step> {
    let kinds = Kind::ALL.iter().filter(|kind| line.contains(&format!("({kind:?}")));
    let decisions = kinds.flat_map(|kind| decisions(*kind, model));
    let events = Generator::new(0).events(model).into_iter().flat_map(|(_, steps)| steps);
    let ways =
        |decision| WAYS.map(|(way, _)| way(decision)).into_iter().chain([Step::Plan(decision)]);
    let mut steps = decisions.flat_map(ways).chain(events);
    steps.find(|step| format!("{step:?}") == line).filter(|step| model.is_possible(*step))
}

/// Returns the decisions of a kind, possible or not.
fn decisions(kind: Kind, model: &Model) -> Vec<Decision> {
    use Decision::*;
    let (names, parties, committees) = (&Name::ALL, &Party::ALL, &committees(model));
    let nodes = &[1, 2, 3, 4, 5, 6, 7];
    let scopes = &[Scope::Everybody, Scope::Group];
    let halts = nodes.map(Target::Dealings);
    let targets =
        &[&[Target::All][..], &names.map(Target::Key), &parties.map(Target::Client), &halts]
            .concat();
    let rules = &[&[None][..], &names.map(Some)].concat();
    let shapes = |schemes| pairs(schemes, committees, |scheme, committee| (scheme, committee));
    match kind {
        Kind::Create => pairs(names, &shapes(&Scheme::ALL), |name, (s, c)| Create(name, s, c)),
        Kind::Import => {
            let schemes = &[Scheme::Decrypt, Scheme::Ed25519, Scheme::P256];
            pairs(&names[..3], &shapes(schemes), |name, (s, c)| Import(name, s, c))
        }
        Kind::Rotate => each(names, Rotate),
        Kind::ScheduleRotation => each(names, ScheduleRotation),
        Kind::Refresh => each(names, Refresh),
        Kind::ScheduleRefresh => each(names, ScheduleRefresh),
        Kind::Move => pairs(names, committees, Move),
        Kind::Drain => pairs(nodes, nodes, Drain),
        Kind::Repair => vec![Repair],
        Kind::Export => each(names, Export),
        Kind::CloseExport => each(names, CloseExport),
        Kind::Disable => each(names, Disable),
        Kind::Enable => each(names, Enable),
        Kind::Alias => each(names, Alias),
        Kind::Delete => each(names, Delete),
        Kind::CancelDeletion => each(names, CancelDeletion),
        Kind::DeleteVersion => each(names, DeleteVersion),
        Kind::AddClient => each(parties, AddClient),
        Kind::Revoke => each(parties, Revoke),
        Kind::Grant => pairs(names, &Grantee::ALL, Grant),
        Kind::AddCaller => pairs(names, &Grantee::ALL, AddCaller),
        Kind::Ungrant => pairs(names, &Grantee::ALL, Ungrant),
        Kind::Join => each(&[Party::Ann, Party::Eve, Party::Issuer], Join),
        Kind::Leave => each(parties, Leave),
        Kind::Freeze => each(targets, Freeze),
        Kind::FreezeAlone => each(targets, FreezeAlone),
        Kind::Thaw => each(targets, Thaw),
        Kind::CoolOff => each(rules, CoolOff),
        Kind::EndCoolingOff => each(rules, EndCoolingOff),
        Kind::RequireApproval => pairs(names, scopes, RequireApproval),
        Kind::EndApproval => pairs(names, scopes, EndApproval),
        Kind::ApproveUse => each(names, ApproveUse),
        Kind::RequireHybrid => vec![RequireHybrid],
        Kind::EndHybrid => vec![EndHybrid],
        Kind::NameOwner => vec![NameOwner],
        Kind::EndOwner => vec![EndOwner],
        Kind::StartRefreshRule => vec![StartRefreshRule],
        Kind::EndRefreshRule => vec![EndRefreshRule],
        Kind::NameReader => vec![NameReader],
        Kind::EndReader => vec![EndReader],
        Kind::GiveMandate => each(committees, GiveMandate),
        Kind::RenewMandate => vec![RenewMandate],
        Kind::EndMandate => vec![EndMandate],
        Kind::StartBackups => vec![StartBackups],
        Kind::RenewBackups => vec![RenewBackups],
        Kind::StopBackups => vec![StopBackups],
        Kind::AddNode => each(nodes, AddNode),
        Kind::RemoveNode => each(nodes, RemoveNode),
        Kind::ReplaceNode => each(nodes, ReplaceNode),
        Kind::RenewNode => each(nodes, RenewNode),
        Kind::ReplaceOperator => each(&[0, 1, 2], ReplaceOperator),
        Kind::Seal => vec![Seal],
    }
}

/// Returns committees of the first and of the last running nodes; 3 of 5 is the most frequent.
fn committees(model: &Model) -> Vec<Committee> {
    let running = model.running();
    let shapes = [(3, 5), (3, 5), (3, 5), (2, 5), (4, 5), (2, 4), (3, 4)];
    let mut committees = pairs(&shapes, &[false, true], |(threshold, size), from_end| {
        let skipped = if from_end { running.count().saturating_sub(size) } else { 0 };
        Committee { threshold, nodes: running.iter().skip(skipped).take(size).collect::<Nodes>() }
    });
    // A new key can do without one member.
    let all = Committee { threshold: 3, nodes: model.nodes.iter().take(5).collect() };
    committees.extend((all.nodes.minus(running).count() == 1).then_some(all));
    committees.retain(|committee| committee.threshold < committee.nodes.count());
    committees
}

fn each<A: Copy>(values: &[A], make: fn(A) -> Decision) -> Vec<Decision> {
    values.iter().copied().map(make).collect()
}

fn pairs<A: Copy, B: Copy, T>(first: &[A], second: &[B], make: impl Fn(A, B) -> T) -> Vec<T> {
    first.iter().flat_map(|a| second.iter().map(|b| make(*a, *b))).collect()
}
