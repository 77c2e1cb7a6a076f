//! Births with members away, and their completion (`docs/protocol/ceremonies.md`).
//!
//! Conductors choose any list for any number, and deliver any message at any time. Every honest member
//! has prepared every genesis, so one that is away differs only in what reaches it. Liars stand on
//! every list and sign everything. Members hold, sign and erase by the crate's own rules.

use crate::{
    field::{bits, count, subsets},
    world::{Public, Rules, name},
};
use quorate_ceremony::{Activation, Receiving};
use quorate_types::EpochName;
use stateright::{Checker, Model, Property};
use std::hash::{Hash, Hasher};

/// A rule that is broken on purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mutant {
    Real,
    /// A member that is listed in a genesis need not deal.
    ListedNeedNotDeal,
    /// Dealers also seal a value for an absent member, to a key that it has not made for the attempt.
    BoxForTheAbsent,
    /// A member signs a second genesis active.
    SignsTwoKeys,
    /// Only members that have stored the birth themselves can join its completion.
    AbsentStaysBehind,
}

/// An order for `t` of the first `n` nodes, of which the first ones lie.
#[derive(Clone, Copy, Debug)]
struct Birth {
    n: usize,
    t: usize,
    q: usize,
    liars: u8,
    /// The numbers that conductors try for a genesis.
    numbers: u64,
    /// Whether they use the next one for a completion.
    completes: bool,
    mutant: Mutant,
    /// The only property to check, so that its first counterexample ends the search.
    only: Option<&'static str>,
}

#[derive(Clone, Debug, Default, PartialEq)]
struct Member {
    rules: Rules,
    /// By number, the epoch of the list under which it has dealt or received.
    lists: [Option<EpochName>; 5],
}

/// What honest members have signed about an epoch. Its name has its dealers and receivers.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Signed {
    public: Public,
    dealt: u8,
    receipts: u8,
    actives: u8,
}

#[derive(Clone, Debug, PartialEq)]
struct State {
    /// By bit. Those of liars stay as they are.
    members: Vec<Member>,
    /// By ascending name.
    epochs: Vec<Signed>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    Prepare { number: u64, birth: EpochName },
    Deal(Public),
    Receive(Public),
    Activate(Public),
    Retire(Public),
}

fn dealers(public: &Public) -> u8 {
    public.epoch.bundle.0[0]
}

fn receivers(public: &Public) -> u8 {
    public.epoch.bundle.0[1]
}

impl Hash for State {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let mut bytes = Vec::with_capacity(256);
        let write = |bytes: &mut Vec<u8>, epoch: Option<EpochName>| {
            bytes.push(epoch.map_or(0, |epoch| epoch.number as u8));
            bytes.extend(epoch.iter().flat_map(|epoch| &epoch.bundle.0[..5]));
        };
        for Member { rules, lists } in &self.members {
            for epoch in lists.iter().chain([&rules.in_force, &rules.active.map(|a| a.epoch)]) {
                write(&mut bytes, *epoch);
            }
            bytes.push(rules.live.len() as u8);
            for live in &rules.live {
                bytes.extend([live.number as u8, live.epoch.is_some().into(), live.active.into()]);
                write(&mut bytes, live.parent);
            }
        }
        for signed in &self.epochs {
            write(&mut bytes, Some(signed.public.epoch));
            bytes.extend([signed.dealt, signed.receipts, signed.actives]);
        }
        state.write(&bytes);
    }
}

impl State {
    fn find(&self, epoch: EpochName) -> Option<&Signed> {
        self.epochs.iter().find(|signed| signed.public.epoch == epoch)
    }

    fn signed(&mut self, public: Public) -> &mut Signed {
        let found = self.epochs.binary_search_by_key(&public.epoch, |signed| signed.public.epoch);
        let at = found.unwrap_or_else(|at| {
            self.epochs.insert(at, Signed { public, dealt: 0, receipts: 0, actives: 0 });
            at
        });
        &mut self.epochs[at]
    }
}

impl Birth {
    fn new(t: usize, n: usize, q: usize, liars: usize) -> Self {
        let liars = (1 << liars) - 1;
        Self { n, t, q, liars, numbers: 1, completes: false, mutant: Mutant::Real, only: None }
    }

    fn all(&self) -> u8 {
        (1 << self.n) - 1
    }

    fn honest(&self) -> impl Iterator<Item = usize> + use<> {
        bits(self.all() & !self.liars)
    }

    fn has_quorum(&self, signers: u8) -> bool {
        count(signers | self.liars) >= self.q
    }

    /// Returns the epochs that have a birth or retire certificate.
    fn recorded<'a>(&'a self, state: &'a State) -> impl Iterator<Item = Public> + 'a {
        let has_record = |s: &&Signed| self.has_quorum(s.receipts) && self.has_quorum(s.actives);
        state.epochs.iter().filter(has_record).map(|signed| signed.public)
    }

    fn births<'a>(&'a self, state: &'a State) -> impl Iterator<Item = Public> + 'a {
        self.recorded(state).filter(|public| public.parent.is_none())
    }

    /// Returns the epochs of all lists that members accept for an attempt. The model of reshares has
    /// the completions that leave a member out.
    fn lists(&self, number: u64, birth: Option<EpochName>) -> Vec<Public> {
        let public = |dealers, receivers| Public {
            epoch: name(number, birth, dealers, receivers),
            parent: birth,
        };
        let sets = subsets(self.all()).filter(|set| set & self.liars == self.liars);
        if birth.is_some() {
            return sets.filter(|d| count(*d) == self.t).map(|d| public(d, self.all())).collect();
        }
        let dealers = |listed| match self.mutant {
            Mutant::ListedNeedNotDeal => self.liars,
            _ => listed,
        };
        sets.filter(|set| count(*set) >= self.q).map(|set| public(dealers(set), set)).collect()
    }

    /// Performs a step at an honest member. Returns `None` if it refuses.
    fn perform(&self, state: &mut State, bit: usize, step: Step) -> Option<()> {
        let in_force = state.members[bit].rules.in_force;
        let in_force = in_force.and_then(|epoch| state.find(epoch)).map(|signed| signed.public);
        match step {
            Step::Prepare { number, birth } => {
                let Member { rules, lists } = &mut state.members[bit];
                if self.mutant != Mutant::AbsentStaysBehind {
                    rules.put_in_force(birth, true);
                }
                let is_new = !rules.is_live(number) && lists[number as usize].is_none();
                (is_new && rules.descends(number, Some(birth))).then_some(())?;
                rules.prepare(number, Some(birth), false)?;
            }
            Step::Deal(public) => {
                let (Member { rules, lists }, number) =
                    (&mut state.members[bit], public.epoch.number);
                let may_deal = dealers(&public) >> bit & 1 == 1
                    && lists[number as usize].is_none()
                    && rules.descends(number, public.parent)
                    && public.parent.is_none_or(|birth| rules.holds_active(birth));
                (may_deal && rules.deal(number)).then_some(())?;
                lists[number as usize] = Some(public.epoch);
                state.signed(public).dealt |= 1 << bit;
            }
            Step::Receive(public) => {
                let dealt = state.find(public.epoch).map_or(0, |signed| signed.dealt);
                let Member { rules, lists } = &mut state.members[bit];
                let list = &mut lists[public.epoch.number as usize];
                let may_receive = dealers(&public) & !(dealt | self.liars) == 0
                    && receivers(&public) >> bit & 1 == 1
                    && list.is_none_or(|list| list == public.epoch)
                    && rules.receiving(&public, in_force.as_ref()) != Receiving::Never;
                (may_receive && rules.receive(public.epoch)).then_some(())?;
                *list = Some(public.epoch);
                state.signed(public).receipts |= 1 << bit;
            }
            Step::Activate(public) => {
                let receipts = state.find(public.epoch)?.receipts;
                let receipt = (receipts >> bit & 1 == 1).then_some(public);
                let rules = &mut state.members[bit].rules;
                let signs = match rules.activation(&public, in_force.as_ref(), receipt.as_ref()) {
                    Activation::Active => true,
                    Activation::Other => self.mutant == Mutant::SignsTwoKeys && receipt.is_some(),
                    Activation::Again | Activation::Past | Activation::Noted => false,
                };
                (signs && self.has_quorum(receipts)).then_some(())?;
                rules.active = rules.active.or(public.parent.is_none().then_some(public));
                rules.activate(public.epoch.number);
                state.signed(public).actives |= 1 << bit;
            }
            Step::Retire(public) => {
                let holds = state.find(public.epoch)?.receipts >> bit & 1 == 1;
                let rules = &mut state.members[bit].rules;
                for epoch in public.parent.into_iter().chain([public.epoch]) {
                    rules.put_in_force(epoch, true);
                }
                rules.retire(public.epoch, holds);
            }
        }
        Some(())
    }

    fn holders(&self, state: &State, epoch: EpochName) -> usize {
        self.honest().filter(|bit| state.members[*bit].rules.holds_active(epoch)).count()
    }

    /// Returns whether the liars can compute the secret of a certified epoch.
    fn is_known(&self, state: &State, public: &Public) -> bool {
        let readable = |public: &Public| match self.mutant {
            Mutant::BoxForTheAbsent => self.liars | (self.all() & !receivers(public)),
            _ => self.liars & receivers(public),
        };
        // `t` values of each polynomial give its constant, and fewer say nothing about it.
        let is_open = count(readable(public)) >= self.t;
        match public.parent.and_then(|birth| state.find(birth)) {
            None => is_open || dealers(public) & !self.liars == 0,
            Some(birth) => is_open || self.is_known(state, &birth.public),
        }
    }

    /// Returns whether a completion under a fresh number gives every member its share, once all take part.
    fn can_complete(&self, state: &State) -> bool {
        let Some(birth) = self.births(state).next() else { return true };
        if self.recorded(state).any(|public| public.parent.is_some()) {
            return true;
        }
        let (number, mut state) = (self.numbers + 2, state.clone());
        let everywhere = |state: &mut State, step| {
            self.honest().for_each(|bit| _ = self.perform(state, bit, step));
        };
        everywhere(&mut state, Step::Prepare { number, birth: birth.epoch });
        let is_holder = |bit: usize| state.members[bit].rules.holds_active(birth.epoch);
        let mut lists = self.lists(number, Some(birth.epoch)).into_iter();
        let Some(list) = lists.find(|list| bits(dealers(list) & !self.liars).all(is_holder)) else {
            return false;
        };
        for step in [Step::Deal, Step::Receive, Step::Activate, Step::Retire] {
            everywhere(&mut state, step(list));
        }
        self.honest().all(|bit| {
            let rules = &state.members[bit].rules;
            rules.holds_active(list.epoch) && rules.live.len() == 1
        })
    }
}

impl Model for Birth {
    type State = State;
    type Action = (usize, Step);

    fn init_states(&self) -> Vec<State> {
        let mut member = Member::default();
        (1..=self.numbers).for_each(|number| _ = member.rules.prepare(number, None, false));
        vec![State { members: vec![member; self.n], epochs: Vec::new() }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Self::Action>) {
        let mut steps: Vec<Step> = self.recorded(state).map(Step::Retire).collect();
        let mut lists: Vec<Public> = (1..=self.numbers).flat_map(|n| self.lists(n, None)).collect();
        // A conductor can drop a receipt, so any birth may pass for one with a gap.
        for birth in self.births(state).filter(|_| self.completes) {
            steps.push(Step::Prepare { number: self.numbers + 1, birth: birth.epoch });
            lists.extend(self.lists(self.numbers + 1, Some(birth.epoch)));
        }
        for list in lists {
            steps.push(Step::Deal(list));
            let signed = state.find(list.epoch);
            let is_dealt = dealers(&list) & !(signed.map_or(0, |s| s.dealt) | self.liars) == 0;
            steps.extend(is_dealt.then_some(Step::Receive(list)));
            steps.extend(
                signed.filter(|s| self.has_quorum(s.receipts)).map(|_| Step::Activate(list)),
            );
        }
        for bit in self.honest() {
            let is_bound =
                |list: &Public| state.members[bit].lists[list.epoch.number as usize].is_some();
            let open =
                steps.iter().filter(|step| !matches!(step, Step::Deal(list) if is_bound(list)));
            actions.extend(open.map(|step| (bit, *step)));
        }
    }

    fn next_state(&self, state: &State, (bit, step): Self::Action) -> Option<State> {
        let mut next = state.clone();
        self.perform(&mut next, bit, step)?;
        (next != *state).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let mut all = vec![
            Property::always("born once", |model: &Self, state| model.births(state).count() <= 1),
            Property::always("secret", |model: &Self, state: &State| {
                let mut certified = state.epochs.iter().filter(|s| model.has_quorum(s.receipts));
                !certified.any(|signed| model.is_known(state, &signed.public))
            }),
            Property::sometimes("born without a member", |model: &Self, state| {
                model.births(state).any(|birth| receivers(&birth) != model.all())
            }),
        ];
        if count(self.liars) <= self.q - self.t || self.only.is_some() {
            all.push(Property::always("held", |model: &Self, state| {
                let is_held = |public: Public| model.holders(state, public.epoch) >= model.t;
                model.births(state).next().is_none() || model.recorded(state).any(is_held)
            }));
        }
        if self.completes {
            all.push(Property::always("can be completed", Self::can_complete));
        }
        all.retain(|property| self.only.is_none_or(|name| name == property.name));
        all
    }
}

fn holds(what: &str, model: Birth) {
    let checker = model.checker().spawn_bfs().join();
    println!("{what}: {} states", checker.unique_state_count());
    checker.assert_properties();
}

/// Returns the length of a shortest path to a state that lacks the property.
fn broken(property: &'static str, model: Birth) -> usize {
    let checker = Birth { only: Some(property), ..model }.checker().spawn_bfs().join();
    let path = checker.discovery(property).unwrap_or_else(|| panic!("{model:?} keeps it"));
    path.into_actions().len()
}

#[test]
fn no_version_is_born_twice_or_known() {
    holds("3 of 5, q = 4, two liars, two numbers", Birth { numbers: 2, ..Birth::new(3, 5, 4, 2) });
}

#[test]
fn absent_members_can_always_be_given_shares() {
    holds("2 of 4, q = 3, a liar", Birth { completes: true, ..Birth::new(2, 4, 3, 1) });
}

#[test]
fn four_receipts_bear_one_false_one() {
    holds("3 of 5, q = 4, a liar", Birth::new(3, 5, 4, 1));
    assert_eq!(broken("held", Birth::new(3, 5, 4, 2)), 6);
}

#[test]
fn every_broken_rule_of_a_birth_is_found() {
    let with = |mutant| Birth { mutant, ..Birth::new(3, 5, 4, 2) };
    let found = [
        broken("secret", with(Mutant::ListedNeedNotDeal)),
        broken("secret", with(Mutant::BoxForTheAbsent)),
        broken("born once", Birth { numbers: 2, ..with(Mutant::SignsTwoKeys) }),
        // `q` is below ⌈(n + t)/2⌉.
        broken("born once", Birth::new(3, 5, 3, 2)),
        broken("can be completed", Birth { completes: true, ..with(Mutant::AbsentStaysBehind) }),
    ];
    assert_eq!(found, [2, 4, 12, 6, 6]);
}
