//! Resolves the words of a file: clients, groups, nodes and times.

use super::{Mistake, Resolver, Word};
use crate::time;
use quorate_types::{
    Committee, Grantee, GroupMember, GroupName, Member, Millis, NodeIndex, PartyName, mandate::Seat,
};

/// A committee's `threshold` and `allow_absent`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Shape {
    pub(super) threshold: u16,
    pub(super) absent: u16,
}

impl Shape {
    pub(super) fn new(committee: &Committee, q: u16) -> Self {
        let size = u16::try_from(committee.size()).unwrap_or(u16::MAX);
        Self { threshold: committee.threshold().get(), absent: size.saturating_sub(q) }
    }
}

impl Resolver<'_> {
    pub(super) fn grantee(
        &self,
        client: Option<&Word>,
        group: Option<&Word>,
    ) -> Result<Option<Grantee>, Mistake> {
        match (client, group) {
            (Some(_), Some(group)) => Err(self.source.mistake(group.span(), WHOM)),
            (Some(client), None) => self.client(client).map(Some),
            (None, group) => {
                group.map(|group| self.group_name(group).map(Grantee::Group)).transpose()
            }
        }
    }

    pub(super) fn client(&self, word: &Word) -> Result<Grantee, Mistake> {
        self.member(word).map(|GroupMember { client, name }| Grantee::Client { client, name })
    }

    pub(super) fn member(&self, word: &Word) -> Result<GroupMember, Mistake> {
        let direct = PartyName::new(word.get_ref())
            .ok()
            .and_then(|name| self.desired.clients.get_key_value(&name));
        let all =
            direct.into_iter().chain(&self.desired.clients).map(|entry| (entry.0.as_str(), entry));
        let (name, client) = self.source.choose(word, "entry in [clients] for", all)?;
        Ok(GroupMember { client: *client, name: name.clone() })
    }

    pub(super) fn members(&self, words: &[Word]) -> Result<Vec<GroupMember>, Mistake> {
        let mut members =
            words.iter().map(|word| self.member(word)).collect::<Result<Vec<_>, _>>()?;
        members.sort_by_key(|member| member.client);
        members.dedup();
        Ok(members)
    }

    pub(super) fn group_name(&self, word: &Word) -> Result<GroupName, Mistake> {
        let groups = self.source.content.groups.keys().map(|name| (name.get_ref(), ()));
        self.source.choose(word, "entry in [groups] for", groups)?;
        self.source.value(word, |name| GroupName::new(name))
    }

    pub(super) fn nodes(&self, words: &[Word]) -> Result<Vec<NodeIndex>, Mistake> {
        let all = || self.snapshot.roster.nodes.iter().map(|node| (node.name.as_str(), node.index));
        let nodes = words.iter().map(|word| self.source.choose(word, "node", all()));
        let mut nodes = nodes.collect::<Result<Vec<_>, _>>()?;
        nodes.sort();
        Ok(nodes)
    }

    /// Returns the committee of these nodes, or of all if there are none.
    pub(super) fn seat(
        &self,
        nodes: &[NodeIndex],
        shape: Shape,
        is_hybrid: bool,
    ) -> Result<Seat, String> {
        let all = self.snapshot.roster.nodes.iter();
        let chosen = all.filter(|node| nodes.is_empty() || nodes.contains(&node.index));
        let members: Vec<_> =
            chosen.map(|node| Member { index: node.index, identity: node.identity }).collect();
        if members.len() < nodes.len() {
            return Err("a node is named twice".into());
        }
        let mut committee = Committee::new(members, shape.threshold).map_err(|e| e.to_string())?;
        let (t, n) = (shape.threshold, committee.size());
        let most = Shape::new(&committee, committee.least_q()).absent;
        let Some(spare) = most.checked_sub(shape.absent) else {
            return Err(format!("with {t} of {n} nodes, `allow_absent` is at most {most}"));
        };
        let q = committee.least_q() + spare;
        if is_hybrid {
            let hybrid = committee.into_hybrid();
            committee = hybrid.map_err(|e| format!("{t} of {n} nodes cannot be hybrid: {e}"))?;
        }
        Ok(Seat { committee, q })
    }

    pub(super) fn seconds(&self, word: &Word) -> Result<u32, Mistake> {
        if word.get_ref() == "off" { Ok(0) } else { self.source.value(word, time::seconds) }
    }

    pub(super) fn end(&self, word: Option<&Word>) -> Result<Option<Millis>, Mistake> {
        let parse = |text: &str| {
            time::last_moment(text)
                .ok_or("expected a time such as 2027-01-31 or 2027-01-31T14:00:00Z")
        };
        word.map(|word| self.source.value(word, parse)).transpose()
    }
}

pub(super) const WHOM: &str = "name either a `client` or a `group`";
pub(super) const THRESHOLD: &str = "state a `threshold`, here or under [defaults]";
