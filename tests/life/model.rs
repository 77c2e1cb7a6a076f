//! The reference model: which keys exist, where their shares are, who may use them, and what waits.
//! It follows the manual, and uses no code of the product.

mod circumstances;
mod concurrency;
mod decide;
mod events;
mod file;
mod late;
mod mistakes;
mod plans;
mod possible;
mod recovery;
mod remembered;
mod renewal;
mod rollback;
mod shares;
mod unfinished;
mod upgrade;
mod usability;

pub(crate) use file::{File, HISTORY, Terms};
pub(crate) use plans::{Forecast, STAGES};
pub(crate) use possible::OWN;
pub(crate) use recovery::Recovery;
pub(crate) use renewal::{CANARY, Obstacle, Renewal, Risk};

use crate::step::{
    Committee, Decision, Demand, Grantee, Host, Name, Node, Nodes, Party, Scheme, Scope, Target,
    User,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

/// Hours since the cluster was founded.
pub(crate) type Hours = u64;

pub(crate) const COOLING_OFF: Hours = 12;
pub(crate) const WAIT: Hours = COOLING_OFF + 1;
pub(crate) const MONTH: Hours = 40 * 24;
pub(crate) const WEEK: Hours = 7 * 24;
const LONE_FREEZE: Hours = 3 * 24;

/// An operator's number. No number returns.
pub(crate) type Operator = usize;

#[derive(Clone, Debug, Default)]
pub(crate) struct Model {
    pub(crate) now: Hours,
    pub(crate) nodes: Nodes,
    pub(crate) away: Nodes,
    pub(crate) has_second_coordinator: bool,
    /// The first coordinator is offline.
    pub(crate) is_coordinator_away: bool,
    pub(crate) has_traffic: bool,
    pub(crate) has_trials: bool,
    pub(crate) has_short_grants: bool,
    has_bare_group: bool,
    /// The machines that still have the last release.
    pub(crate) outdated: BTreeSet<Host>,
    /// The indices that were ever in the roster.
    indices: Nodes,
    /// The number of rosters that operators have submitted.
    pub(crate) rosters: usize,
    pub(crate) operators: [Operator; 3],
    pub(crate) keys: BTreeMap<Name, Key>,
    /// The number of key versions that were ever created.
    births: usize,
    pub(crate) clients: BTreeSet<Party>,
    pub(crate) revoked: BTreeSet<Party>,
    /// Who gets the group's grants.
    pub(crate) members: BTreeSet<Party>,
    /// Who is under the group's approval rules: also a member whose removal waits or was vetoed.
    bound: BTreeSet<Party>,
    pub(crate) freezes: BTreeMap<Target, Option<LoneFreeze>>,
    /// The nodes that have kept their identity since the last halt of dealings to them.
    suspects: Nodes,
    /// The nodes that have made no next identity since that halt.
    copied: Nodes,
    /// Those of them whose next identity no roster named at that halt. Only the node knows its age.
    unnamed: Nodes,
    /// The end of each node's canary. A withdrawal ends it immediately.
    canaries: BTreeMap<Node, Hours>,
    pub(crate) renewal: Option<Renewal>,
    pub(crate) recovery: Option<Recovery>,
    /// The names of the keys that a recovery has lost.
    pub(crate) lost: BTreeSet<Name>,
    /// The cluster before the last recovery, if that has lacked disks for a key.
    before_loss: Option<Rc<Model>>,
    pub(crate) cooling: BTreeSet<Option<Name>>,
    requires_hybrid: bool,
    /// The owner's rule is in force.
    pub(crate) has_owner: bool,
    /// The nodes that were offline during a wait that each has to count by itself: for the end of the
    /// owner's rule, or for a roster when too few peers can attest that it has passed.
    behind: Nodes,
    /// The offline nodes that have missed what they take only on the word of a threshold of peers.
    late: Nodes,
    pub(crate) has_refresh_rule: bool,
    /// `Eve` reads what operators read.
    pub(crate) has_reader: bool,
    /// The revisions of the cluster's file, the newest first.
    pub(crate) files: Vec<Rc<File>>,
    /// The keys that a signed plan could not create.
    pub(crate) unborn: BTreeSet<Name>,
    /// The renewed nodes that still keep their former identity.
    pub(crate) unerased: Nodes,
    /// The backup order names no key that exists.
    pub(crate) is_backup_mistyped: bool,
    /// An operator's programs know neither `authoritative` nor `disabled`, and report changes only as text.
    pub(crate) is_earlier_release: bool,
    /// The programs have no `--allow-absent-once`.
    pub(crate) lacks_single_allowance: bool,
    /// Operators have ended a schedule that had not run.
    pub(crate) has_ended_schedule: bool,
    pub(crate) mandate: Option<Mandate>,
    /// Operators have given a mandate, even one that waits or has ended.
    has_had_mandate: bool,
    /// Operators have set a cooling-off, even one that has ended.
    has_had_cooling: bool,
    /// A mandate that names the group is on the board: one in force, or one that waits or was vetoed.
    is_group_mandated: bool,
    /// Those who have joined by the group's newest order, if that has also removed somebody.
    pub(crate) swapped_in: BTreeSet<Party>,
    /// Some key has or had an approval rule.
    pub(crate) has_had_approvals: bool,
    /// The signers of the backup order in force.
    pub(crate) backups: Option<[Operator; 2]>,
    /// A recovery has paused the backup order for good, and nobody has replaced or ended it.
    pub(crate) has_spent_backup: bool,
    /// The cluster at the last copy of its backup. Nodes that have left since count as away.
    copy: Option<Box<Model>>,
    pub(crate) waiting: Vec<Waiting>,
    /// The signed files that nobody has submitted, as far as the model knows their fate.
    shelved: Vec<late::Shelved>,
    /// The subjects with a signed withdrawal that the nodes never got. A recovery may obey it.
    pub(crate) doubts: BTreeSet<Subject>,
    /// In a backup: the later decisions that have given access, and whether a roster has sealed each.
    /// A restore obeys a sealed one if the planner's home has the seal.
    pub(crate) later_gains: Vec<(Decision, bool)>,
    /// In a backup: the later restrictions that are in force, as their signers' homes have them.
    later_restrictions: BTreeMap<remembered::Restriction, Waiting>,
    /// In a backup: a restriction has begun or ended since.
    has_outdated_restrictions: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Key {
    pub(crate) scheme: Scheme,
    pub(crate) versions: Vec<Version>,
    pub(crate) grants: BTreeSet<Grantee>,
    /// Those whose grant has expired, and was not withdrawn.
    pub(crate) lapsed: BTreeSet<Grantee>,
    /// The grantees of announced orders, with their expiry. A veto may have missed a node.
    announced: BTreeMap<Grantee, Hours>,
    /// Those of them that no order in effect has followed.
    pub(crate) promised: BTreeSet<Grantee>,
    pub(crate) approvals: BTreeSet<Scope>,
    pub(crate) is_disabled: bool,
    pub(crate) demand: Option<Demand>,
    /// A move to other nodes has failed, and its versions and orders still name different nodes.
    is_split: bool,
    pub(crate) deletion: Option<Hours>,
    /// From the order of its deletion to the date, all members are online, and the roster is the same.
    pub(crate) is_deletion_agreed: bool,
    /// The nodes that still have the identity under which they got the order of its deletion.
    pub(crate) deleters: Nodes,
    /// Operators have signed the cancellation of its deletion, and not submitted it.
    is_cancellation_signed: bool,
    /// A recovery has saved it without one of its versions.
    has_lost_version: bool,
    pub(crate) has_alias: bool,
    is_exportable: bool,
    /// The end of an open export, until which no share moves.
    pub(crate) export: Option<Hours>,
    pub(crate) rotation: Option<Rotation>,
    /// It has a paused schedule, as after a recovery, which a renewal or a move may take along.
    pub(crate) has_former_schedule: bool,
    /// The time by which that schedule is due, unless it is yearly or has ended.
    former_due: Option<Hours>,
    /// A move may have started that schedule again.
    may_resume: bool,
    pub(crate) has_refreshes: bool,
    /// The node whose administrator has frozen it, if any.
    pub(crate) frozen_at: Nodes,
    /// Operators have submitted the moves that take it to the newest roster.
    is_move_ordered: bool,
    /// Operators have given orders about it, which outrank the holder's.
    is_overruled: bool,
    /// A recovery leaves out the numbers of versions that may have been lost.
    pub(crate) may_skip_numbers: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Version {
    /// Tells it from all other versions, also from one of the same name and number.
    pub(crate) birth: usize,
    pub(crate) number: u32,
    /// The latest time at which it can have been created.
    pub(crate) born: Hours,
    pub(crate) committee: Committee,
    /// The committee of a newer order, whose ceremony has failed.
    pub(crate) ordered: Option<Committee>,
    /// The number of absent members that its newest order allows.
    pub(crate) absences: usize,
    /// The number that a newer order than its backup allows, which a restore may know.
    pub(crate) later_absences: Option<usize>,
    /// Its epoch has a recovery's order, which allows the most absences. The refresh rule applies it again.
    pub(crate) has_recovery_order: bool,
    /// A halt has held up a refresh, which may later leave out a member that is offline.
    pub(crate) is_refresh_overdue: bool,
    /// Its epoch may be so old that the refresh rule can act at any time.
    may_be_due: bool,
    former: Vec<Committee>,
    /// Other committees that a restore may give it: one that is newer than the backup, or that of the
    /// backup if its threshold is higher.
    pub(crate) alternatives: Vec<Committee>,
    /// In a backup: the committees and absences of the later orders, of which a restore may know none.
    pub(crate) later: Vec<(Committee, usize)>,
    /// The members that are known to have a share of the newest epoch.
    pub(crate) holders: Nodes,
    /// The member that it was born without, for as long as the model knows whether that has a share.
    pub(crate) absentee: Option<Node>,
    /// Former members that were offline when a party left the roster. No node erases a share on the word
    /// of those who have left, so these may keep an outdated one.
    pub(crate) stragglers: Nodes,
    /// The members that were replaced since that epoch.
    pub(crate) replaced: Nodes,
    /// Those of them that were renewed, and keep their share beside the former identity.
    in_former_homes: Nodes,
    /// Nothing keeps the nodes from destroying it at its date.
    pub(crate) is_gone_when_due: bool,
    /// A recovery has left it out, so no node has its record.
    pub(crate) is_left_out: bool,
    /// The replaced members whose successors may have got nothing, since it was due to be destroyed.
    unrepaired: Nodes,
    /// The date that its deletion had before a recovery. Later plans go by that.
    pub(crate) first_due: Option<Hours>,
    pub(crate) deletion: Option<Hours>,
}

/// A schedule of versions.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rotation {
    /// A later decision may keep it from running.
    is_disturbed: bool,
    /// It names an identity that has left.
    is_stranded: bool,
    /// It is yearly. Any other schedule has one version, which is due within a month.
    pub(crate) is_yearly: bool,
    since: Hours,
    pub(crate) committee: Committee,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct LoneFreeze {
    pub(crate) author: Operator,
    until: Hours,
}

#[derive(Clone, Debug)]
pub(crate) struct Mandate {
    pub(crate) signers: BTreeSet<Operator>,
    committee: Committee,
    is_stranded: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Waiting {
    pub(crate) decision: Decision,
    pub(crate) signers: [Operator; 2],
    since: Hours,
    /// Another decision about its subject was made meanwhile. It takes effect, or is a finding.
    pub(crate) is_contested: bool,
    /// It is a mandate, and names an identity that has left meanwhile.
    is_stranded: bool,
    /// Its author's release keeps a version's allowed absences.
    keeps_absences: bool,
}

/// What a decision changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Subject {
    Shares(Name),
    State(Name),
    Grants(Name),
    Approvals(Name),
    Clients,
    Group,
    Freezes,
    CoolingOff,
    HybridRule,
    OwnerRule,
    RefreshRule,
    Readers,
    Mandate,
    Backups,
    Roster,
}

/// Why a user may not use a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    Deleted,
    Disabled,
    Revoked,
    NotGranted,
    Frozen,
    Unapproved,
    /// Too few members may meet the key's demand.
    Locked,
}

impl Model {
    /// Five nodes, three operators and one client.
    pub(crate) fn new() -> Self {
        let nodes = (1..=5).collect();
        let mut model = Self {
            nodes,
            indices: nodes,
            operators: [1, 2, 3],
            clients: [Party::Ann].into(),
            ..Self::default()
        };
        model.files.push(Rc::new(model.to_file()));
        model
    }

    pub(crate) fn refusal(&self, user: User, name: Name, version: &Version) -> Option<Refusal> {
        self.refusals(user, name, version).next()
    }

    pub(crate) fn refusals(
        &self,
        user: User,
        name: Name,
        version: &Version,
    ) -> impl Iterator<Item = Refusal> {
        let key = &self.keys[&name];
        // A machine is worth what its issuer is.
        let party = user.party().unwrap_or(Party::Issuer);
        let is_granted = (user != User::Group && key.grants.contains(&user))
            || (self.members.contains(&party) && key.grants.contains(&Grantee::Group));
        let is_bound = self.bound.contains(&party) || self.awaits(Decision::Join(party));
        let needs_approval =
            key.approvals.iter().any(|scope| *scope == Scope::Everybody || is_bound);
        let reasons = [
            (key.deletion.or(version.deletion).is_some(), Refusal::Deleted),
            (key.is_disabled, Refusal::Disabled),
            (self.revoked.contains(&party), Refusal::Revoked),
            (!is_granted, Refusal::NotGranted),
            (self.is_frozen(name, party), Refusal::Frozen),
            (needs_approval, Refusal::Unapproved),
            (self.may_be_locked(name, version), Refusal::Locked),
        ];
        reasons.into_iter().filter_map(|(applies, refusal)| applies.then_some(refusal))
    }

    fn is_frozen(&self, name: Name, party: Party) -> bool {
        let targets = [Target::All, Target::Key(name), Target::Client(party)];
        targets.iter().any(|target| self.freezes.contains_key(target))
    }

    /// Returns the nodes to which nobody deals.
    pub(crate) fn halted(&self) -> Nodes {
        let is_frozen = |node: &u8| self.freezes.contains_key(&Target::Dealings(*node));
        self.suspects.iter().filter(is_frozen).collect()
    }

    /// Returns whether a halt stops the ceremonies that would deal to these nodes.
    pub(crate) fn halts(&self, nodes: Nodes) -> bool {
        self.halted().iter().any(|node| nodes.has(node))
    }

    /// Returns whether a grant expires within forty days.
    pub(crate) fn is_short(&self, name: Name, to: Grantee) -> bool {
        self.has_short_grants && (to == Grantee::Eve || to == Grantee::Group && name != Name::Shop)
    }

    /// Returns the grants in force that expire.
    pub(crate) fn short_grants(&self) -> Vec<(Name, Grantee)> {
        let all = self.keys.iter().flat_map(|(name, key)| key.grants.iter().map(|to| (*name, *to)));
        all.filter(|(name, to)| self.is_short(*name, *to)).collect()
    }

    pub(crate) fn awaits(&self, decision: Decision) -> bool {
        self.waiting.iter().any(|waiting| waiting.decision == decision)
    }

    pub(crate) fn running(&self) -> Nodes {
        self.nodes.minus(self.away)
    }

    pub(crate) fn is_past(&self, date: Option<Hours>) -> bool {
        date.is_some_and(|date| date <= self.now)
    }

    /// Returns whether a version is due to be destroyed, by its own date or by that of its key.
    fn is_due(&self, key: &Key, version: &Version) -> bool {
        self.is_past(key.deletion) || self.is_past(version.deletion)
    }

    /// Returns the versions that are not due to be destroyed, with their keys and numbers.
    pub(crate) fn living(&self) -> impl Iterator<Item = (Name, u32, &Version)> {
        let keys = self.keys.iter().filter(|(_, key)| !self.is_past(key.deletion));
        keys.flat_map(|(name, key)| {
            key.versions.iter().map(|version| (*name, version.number, version))
        })
        .filter(|(.., version)| !self.is_past(version.deletion))
    }

    /// Returns whether every node runs, and has its shares.
    pub(crate) fn is_whole(&self) -> bool {
        self.most_missing() == 0
    }

    /// Returns the most nodes that the roster or one version is not known to have in service.
    pub(crate) fn most_missing(&self) -> usize {
        let gaps = self.living().map(|(name, _, v)| v.committee.nodes.minus(self.serving(name, v)));
        gaps.map(Nodes::count).fold(self.away.count(), usize::max)
    }

    /// Returns the members that are known to answer for a version.
    pub(crate) fn serving(&self, name: Name, version: &Version) -> Nodes {
        version.holders.minus(self.away).minus(self.keys[&name].frozen_at)
    }

    /// Returns whether the missing members could be a quorum, so that the others' refusal is an outage.
    pub(crate) fn may_be_served_elsewhere(&self, name: Name, version: &Version) -> bool {
        // Two offline nodes could hold a version that the others do not know.
        if version.is_left_out && self.away.count() > 1 {
            return true;
        }
        // A client that may not read the key still knows an earlier committee.
        version.former.iter().chain([&version.committee]).any(|committee| {
            let serving = self.serving(name, version).minus(version.unrepaired);
            committee.nodes.minus(serving).count() >= committee.threshold
        })
    }

    /// Returns whether the missing members and those that no full set of signers includes could be a
    /// quorum. Signers see that an approval is lacking only when they are asked together.
    pub(crate) fn may_leave_quorum_unasked(&self, name: Name, version: &Version) -> bool {
        let serving = self.serving(name, version).minus(version.unrepaired);
        version.former.iter().chain([&version.committee]).any(|committee| {
            let present = committee.nodes.and(serving).count();
            let asked = present - present % committee.threshold;
            committee.nodes.count() - asked >= committee.threshold
        })
    }

    /// Returns the keys with a version that this node has held, and that has left it or is destroyed.
    pub(crate) fn keys_gone_from(&self, node: Node) -> impl Iterator<Item = Name> {
        let is_gone = move |v: &Version| {
            v.replaced.has(node)
                || !v.committee.nodes.has(node) && v.former.iter().any(|c| c.nodes.has(node))
        };
        self.keys.iter().filter(move |(_, key)| key.versions.iter().any(is_gone)).map(|(n, _)| *n)
    }

    pub(crate) fn has_copy(&self) -> bool {
        self.copy.is_some()
    }

    /// Returns a member that has missed a creation, unless replaced nodes need their repair first.
    pub(crate) fn node_to_repair(&self) -> Option<Node> {
        let absentee = self.living().find_map(|(.., v)| v.absentee.filter(|n| !v.holders.has(*n)));
        absentee.filter(|_| self.living().all(|(.., v)| v.replaced.count() == 0))
    }

    /// Returns the versions to which a repair gives new shares.
    fn damaged(&self) -> impl Iterator<Item = (Name, u32, &Version)> {
        let node = self.node_to_repair();
        self.living().filter(move |(.., version)| version.is_damaged(node))
    }

    /// Returns the two operators who sign a decision. One who is about to leave signs nothing.
    pub(crate) fn signers(&self, decision: Option<Decision>) -> [Operator; 2] {
        let mut decisions = self.waiting.iter().map(|waiting| waiting.decision).chain(decision);
        let leaving = decisions.find_map(|decision| match decision {
            Decision::ReplaceOperator(seat) => Some(seat),
            _ => None,
        });
        [1, 2].map(|offset| self.operators[(leaving.unwrap_or(2) + offset) % 3])
    }

    fn is_quorum<'a>(&self, signers: impl IntoIterator<Item = &'a Operator>) -> bool {
        signers.into_iter().filter(|signer| self.operators.contains(signer)).count() >= 2
    }

    pub(crate) fn are_backups_paused(&self) -> bool {
        self.backups.is_some_and(|signers| !self.is_quorum(&signers))
    }

    pub(crate) fn backs_up_keys(&self) -> bool {
        self.backups.is_some() && !self.are_backups_paused() && !self.is_backup_mistyped
    }

    pub(crate) fn is_mandate_paused(&self) -> bool {
        self.mandate.as_ref().is_some_and(|m| m.is_stranded || !self.is_quorum(&m.signers))
    }

    /// Returns whether the holder's key counts against the quota of a mandate in force.
    pub(crate) fn is_quota_used(&self) -> bool {
        self.mandate.is_some()
            && !self.is_mandate_paused()
            && self.keys.get(&Name::Shop).is_some_and(|key| key.deletion.is_none())
    }

    pub(crate) fn key_mut(&mut self, name: Name) -> &mut Key {
        self.keys.get_mut(&name).expect("steps name keys that exist")
    }
}

impl Rotation {
    fn new(committee: Committee, since: Hours, is_yearly: bool) -> Self {
        Self { is_disturbed: false, is_stranded: false, is_yearly, since, committee }
    }
}

impl Version {
    /// Returns the absences that its order may allow.
    fn most_allowed(&self) -> usize {
        self.absences.max(self.later_absences.unwrap_or(0))
    }

    /// Returns the committee of its newest order, finished or not.
    fn terms(&self) -> Committee {
        self.ordered.unwrap_or(self.committee)
    }

    /// Returns the committee of a refresh or a repair, which gives up an unfinished move to other nodes.
    fn terms_in_place(&self) -> Committee {
        self.ordered.filter(|to| to.nodes == self.committee.nodes).unwrap_or(self.committee)
    }

    /// Returns the number of orders that have given it new shares.
    pub(crate) fn moves(&self) -> usize {
        self.former.len()
    }

    pub(crate) fn has_other_committee(&self) -> bool {
        self.former.first().is_some_and(|first| *first != self.committee)
    }

    fn is_damaged(&self, node_to_repair: Option<Node>) -> bool {
        // `share repair` refreshes all of the node's keys.
        self.replaced.count() > 0
            || node_to_repair.is_some_and(|node| self.committee.nodes.has(node))
    }
}

impl Key {
    pub(crate) fn newest(&self) -> &Version {
        self.versions.last().expect("a key has a version")
    }
}
