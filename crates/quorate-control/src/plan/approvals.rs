//! Plans the rules about approvals. New ones are added before any grant widens, and old ones end after
//! all grants have narrowed. In between, a request must meet both.

use super::{
    Intent, Phase, Planner,
    access::{GroupChanges, group},
    bridge::{Side, grantee},
};
use crate::{
    desired::{Desired, Key},
    snapshot::{RuleName, Snapshot},
};
use quorate_board::{Notice, approvals::Rule};
use quorate_types::{Grantee, Hash, KeyName, SetAccess, SetGroup};

impl Planner<'_> {
    pub(super) fn approvals_in_force(&self, key: &KeyName) -> Vec<Rule> {
        let rules = self.snapshot.approvals.iter().flatten().map(|rule| &rule.value);
        let acts = |rule: &&Rule| !rule.grantee.as_ref().is_some_and(|to| self.is_leaving(to));
        rules.filter(|rule| rule.key == *key).filter(acts).cloned().collect()
    }

    /// Returns a *guard* for each client that leaves or joins a group with a rule, and has another way to
    /// the key: a copy of the rule for that client, which holds until all else has changed.
    pub(super) fn guards(
        &mut self,
        rules: [&[Rule]; 2],
        [old, new]: [&SetAccess; 2],
        groups: &mut GroupChanges,
    ) -> Vec<Rule> {
        let (before, after) = (&groups.before, &groups.after);
        let sides = [Side { access: old, groups: before }, Side { access: new, groups: after }];
        let mut guards = Vec::new();
        for (rules, inside, outside) in [(rules[0], before, after), (rules[1], after, before)] {
            for (rule, name) in rules.iter().filter_map(|r| Some((r, group(r.grantee.as_ref()?)?)))
            {
                let Some((inside, outside)) = inside.get(name).zip(outside.get(name)) else {
                    continue;
                };
                for member in inside.members.iter().filter(|m| !outside.contains(&m.client)) {
                    let mut ways = sides.iter().flat_map(|side| side.ways(member.client));
                    if ways.any(|way| group(&way.to) != Some(name)) {
                        // Nodes refuse a rule for one client that needs this client's own approval.
                        let others =
                            rule.approvers.iter().filter(|a| a.key != member.client).count();
                        let grantee = (others >= rule.needed.into()).then(|| grantee(member));
                        guards.push(Rule { grantee, replaces: Vec::new(), ..rule.clone() });
                        groups.guarded.insert(name.clone());
                    }
                }
            }
        }
        self.has_guards |= !guards.is_empty();
        guards
    }

    /// Takes a key from the rules that it has to those of the file, by way of the guards.
    pub(super) fn approvals(&mut self, key: &Key, mut rules: Vec<Rule>, guards: Vec<Rule>) {
        let wanted = &key.approvals;
        let (mut missing, surplus) = (without(wanted, &rules), without(&rules, wanted));
        if let ([new], [old], []) = (&missing[..], &surplus[..], &guards[..])
            && implies(new, old)
        {
            return self.replace(Phase::Tighten, new.clone());
        }
        // A rule that demands no more than the one that it replaces can come with that one's end.
        let successor = |old: &Rule| wanted.iter().find(|rule| rule.has_subject_of(old));
        missing.retain(|new| {
            !surplus.iter().any(|old| implies(old, new) && successor(old) == Some(new))
        });
        let phase = if key.creation.is_some() { Phase::ProtectNew } else { Phase::Restrict };
        for rule in missing.into_iter().chain(guards) {
            if !rules.iter().any(|known| is_alike(known, &rule)) {
                self.notice(phase, Notice::ApprovalRule(rule.clone()));
                rules.push(rule);
            }
        }
        let mut surplus = without(&rules, wanted);
        while let Some(old) = surplus.pop() {
            surplus.retain(|other| !other.has_subject_of(&old));
            let next = successor(&old).cloned();
            self.replace(
                Phase::Relax,
                next.unwrap_or(Rule { needed: 0, approvers: Vec::new(), ..old }),
            );
        }
    }

    fn replace(&mut self, phase: Phase, rule: Rule) {
        let subject = RuleName::Approvals(rule.key.clone()).into();
        self.intents.push((phase, subject, Intent::Replacement(rule)));
    }
}

/// Returns the rules in force that `rule` replaces: its like, and those that the file does not state.
pub(super) fn replaced_by(rule: &Rule, state: &Snapshot, desired: &Desired) -> Vec<Hash> {
    let wanted = desired.keys.get(&rule.key).map_or(&[][..], |key| &key.approvals);
    let goes = |old: &Rule| is_alike(old, rule) || !wanted.iter().any(|new| is_alike(old, new));
    let known = state.approvals.iter().flatten().filter(|old| old.value.has_subject_of(rule));
    known.filter(|old| goes(&old.value)).map(|old| old.stamp.order).collect()
}

pub(super) fn differ(a: &[Rule], b: &[Rule]) -> bool {
    !without(a, b).is_empty() || !without(b, a).is_empty()
}

fn without(rules: &[Rule], others: &[Rule]) -> Vec<Rule> {
    rules.iter().filter(|rule| !others.iter().any(|other| is_alike(rule, other))).cloned().collect()
}

fn is_alike(a: &Rule, b: &Rule) -> bool {
    implies(a, b) && implies(b, a)
}

/// Returns whether all approvals that meet `strict` also meet `lax`.
fn implies(strict: &Rule, lax: &Rule) -> bool {
    strict.has_subject_of(lax)
        && strict.needed >= lax.needed
        && strict.approvers.iter().all(|own| lax.approvers.iter().any(|other| other.key == own.key))
}

/// Leaves the clients that a plan revokes in a group whose members need approvals. If a revocation
/// failed, its client would otherwise be rid of those.
pub(super) fn keep_supervised(group: &mut SetGroup, snapshot: &Snapshot, desired: &Desired) {
    let grantee = Some(Grantee::Group(group.name.clone()));
    if snapshot.approvals.iter().flatten().any(|rule| rule.value.grantee == grantee) {
        let members = snapshot.group(&group.name).into_iter().flat_map(|old| &old.members);
        let leaving = members
            .filter(|m| desired.revoked.contains(&m.client) && !snapshot.is_revoked(&m.client));
        group.members.extend(leaving.cloned());
        group.members.sort_by_key(|member| member.client);
    }
}
