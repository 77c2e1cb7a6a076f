//! The orders that operators have signed about one subject, and what they mean by them.

use crate::{
    bits,
    fixtures::*,
    has,
    rosters::{FORMER, NEWEST, View},
    set_of,
};
use quorate_types::{
    authority::{Effect, Lineage, Link, lineage::prefix, meet::effect},
    *,
};

/// The content of an access value: the clients that it grants. Only `A` is granted from birth.
pub(crate) const A: u8 = 1;
pub(crate) const B: u8 = 2;
pub(crate) const C: u8 = 4;
/// The content of a state. A key is born enabled.
pub(crate) const ENABLED: u8 = 1;
pub(crate) const ALIAS: u8 = 2;
pub(crate) const DELETES: u8 = 4;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Kind {
    Access,
    State,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Signers {
    /// The first roster's operators, and the seal has the order.
    Sealed,
    /// The same, after their removal, with any date.
    Former,
    Newest,
}

/// An order to sign. Its parents are positions in the history, the predecessor first.
#[derive(Clone, Debug)]
pub(crate) struct Draft {
    pub(crate) revision: u64,
    pub(crate) parents: Vec<usize>,
    pub(crate) content: u8,
    pub(crate) signers: Signers,
    pub(crate) is_marked: bool,
}

pub(crate) fn draft(revision: u64, parents: &[usize], content: u8) -> Draft {
    let (parents, signers) = (parents.to_vec(), Signers::Newest);
    Draft { revision, parents, content, signers, is_marked: true }
}

impl Draft {
    pub(crate) fn by(self, signers: Signers) -> Self {
        Self { signers, ..self }
    }

    /// As a released command writes it.
    pub(crate) fn unmarked(self) -> Self {
        Self { is_marked: false, ..self }
    }
}

#[derive(Clone)]
pub(crate) struct Entry {
    pub(crate) draft: Draft,
    pub(crate) order: VerifiedOrder,
    pub(crate) link: Link,
    /// The orders from which this one descends, and itself.
    pub(crate) ancestors: u16,
}

#[derive(Clone)]
pub(crate) struct History {
    pub(crate) kind: Kind,
    /// Before and after the sealing roster.
    pub(crate) views: [View; 2],
    pub(crate) entries: Vec<Entry>,
}

impl History {
    /// Signs the drafts. Sealed ones come first.
    pub(crate) fn new(kind: Kind, drafts: &[Draft]) -> Self {
        let first = View::first();
        let mut history = Self { kind, views: [first.clone(), first], entries: Vec::new() };
        let sealed = drafts.iter().take_while(|draft| draft.signers == Signers::Sealed).count();
        drafts[..sealed].iter().for_each(|draft| history.push(draft.clone()));
        let entries = history.entries.iter().map(|entry| entry.link.hash).collect();
        history.views[1] = history.views[0].sealed(&entries, 0);
        drafts[sealed..].iter().for_each(|draft| history.push(draft.clone()));
        history
    }

    pub(crate) fn push(&mut self, draft: Draft) {
        let at = self.entries.len();
        let action = self.action(draft.revision, draft.content);
        let effects: Vec<Effect> =
            self.sides(&draft).map(|side| effect(&self.action(0, side), &action)).collect();
        let effect = Effect {
            gives: effects.iter().any(|effect| effect.gives),
            withdraws: effects.iter().any(|effect| effect.withdraws),
            cancels: effects.iter().any(|effect| effect.cancels),
        };
        let mut parents = draft.parents.iter().map(|parent| self.entries[*parent].link.hash);
        let predecessor = parents.next().unwrap_or_default();
        let lineage = Lineage { effect, merges: parents.map(|hash| prefix(&hash)).collect() };
        let nonce = if draft.is_marked { lineage.to_nonce([at as u8; 6]) } else { [at as u8; 32] };
        let is_newest = draft.signers == Signers::Newest;
        let cluster = &self.views[usize::from(is_newest)].cluster;
        let order = Order { nonce, predecessor, ..order(cluster, action) };
        let signed = sign_order(&order, if is_newest { NEWEST } else { FORMER });
        let verified = VerifiedOrder::verify(cluster, &signed).unwrap();
        let inherited = draft.parents.iter().fold(0, |all, p| all | self.entries[*p].ancestors);
        let link = Link { hash: verified.hash(), order };
        self.entries.push(Entry { draft, order: verified, link, ancestors: inherited | 1 << at });
    }

    pub(crate) fn all(&self) -> std::ops::Range<usize> {
        0..self.entries.len()
    }

    pub(crate) fn draft(&self, order: usize) -> &Draft {
        &self.entries[order].draft
    }

    /// Returns the content of an order, or the one before the first.
    pub(crate) fn content(&self, order: Option<usize>) -> u8 {
        let initial = if self.kind == Kind::Access { A } else { ENABLED };
        order.map_or(initial, |order| self.draft(order).content)
    }

    /// Returns whether `later` is `earlier` or replaces it, by what their signers saw.
    pub(crate) fn descends(&self, later: usize, earlier: usize) -> bool {
        let follows_all =
            |draft: &Draft| !draft.is_marked && draft.revision > self.draft(earlier).revision;
        bits(self.entries[later].ancestors).any(|at| at == earlier || follows_all(self.draft(at)))
    }

    /// Returns the uses that a content permits.
    pub(crate) fn uses(&self, content: u8) -> u8 {
        match self.kind {
            Kind::Access => content,
            Kind::State if content & DELETES != 0 => 0,
            Kind::State => content & ENABLED,
        }
    }

    /// Returns the uses that an order ends.
    pub(crate) fn withdrawn(&self, order: usize) -> u8 {
        let draft = self.draft(order);
        self.sides(draft).fold(0, |all, side| all | self.uses(side)) & !self.uses(draft.content)
    }

    pub(crate) fn deletes(&self, content: u8) -> bool {
        self.kind == Kind::State && content & DELETES != 0
    }

    pub(crate) fn cancels(&self, order: usize) -> bool {
        let draft = self.draft(order);
        !self.deletes(draft.content) && self.sides(draft).any(|side| self.deletes(side))
    }

    fn sides<'a>(&'a self, draft: &'a Draft) -> impl Iterator<Item = u8> + 'a {
        let initial = draft.parents.is_empty().then(|| self.content(None));
        draft.parents.iter().map(|parent| self.content(Some(*parent))).chain(initial)
    }

    pub(crate) fn action(&self, revision: u64, content: u8) -> Action {
        let name = create_key().name;
        if self.kind == Kind::Access {
            let mut access = SetAccess { name, revision, grants: Vec::new() };
            bits(content.into()).for_each(|at| access.put(KeyGrant::new(grantee(at))));
            return Action::SetAccess(access);
        }
        let mut state = SetKeyState { revision, ..SetKeyState::initial(name) };
        if content & ENABLED == 0 {
            state.disabled = Disabled::All;
        }
        state.aliases.extend((content & ALIAS != 0).then(|| "alias".parse().unwrap()));
        state.deletion = (content & DELETES != 0).then(|| NOW.plus(7 * Millis::DAY));
        Action::SetKeyState(state)
    }

    /// Returns the uses for which a node answers under this value.
    pub(crate) fn served(value: &Action) -> u8 {
        match value {
            Action::SetAccess(access) => {
                let is_granted = |at: &usize| access.grants.iter().any(|g| g.to == grantee(*at));
                set_of((0..3).filter(is_granted)) as u8
            }
            Action::SetKeyState(state) => {
                u8::from(!state.disabled.any() && state.deletion.is_none())
            }
            _ => unreachable!("a history is about access or state"),
        }
    }

    /// Finds one of the `stored` orders by the beginning of its hash.
    pub(crate) fn find(&self, stored: u16, start: &[u8]) -> Option<usize> {
        self.all().find(|at| has(stored, *at) && self.entries[*at].link.hash.0.starts_with(start))
    }
}

fn grantee(at: usize) -> Grantee {
    Grantee::Group(["a", "b", "c"][at].parse().unwrap())
}
