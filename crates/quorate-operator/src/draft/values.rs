//! The state of a key and the members of a group. An order states the whole value.

use super::{Admin, AdminError};
use crate::read::Current;
use quorate_types::{Action, GroupName, KeyName, Order, Revised, SetGroup, SetKeyState};

impl Admin<'_> {
    /// Drafts the order that changes a key's state: description, tags, aliases, demands, disabled
    /// versions, and the time of its deletion. `edit` gets the state that the nodes have signed.
    ///
    /// # Errors
    /// [`AdminError::PendingDeletion`] unless `edit` cancels or moves a scheduled deletion.
    pub async fn change_state(
        &self,
        key: &KeyName,
        edit: impl FnOnce(&mut SetKeyState),
    ) -> Result<Order, AdminError> {
        let (current, mut state) = self.read_state(key).await?;
        edit(&mut state);
        state.name = key.clone();
        self.draft_state(&current, state)
    }

    pub(super) async fn read_state(
        &self,
        key: &KeyName,
    ) -> Result<(Current, SetKeyState), AdminError> {
        let heads = self.operator.key_heads(key).await?;
        heads.key_order.ok_or_else(|| AdminError::NoKey(key.clone()))?;
        let current = self.operator.current(&Revised::KeyState(key.clone())).await?;
        let Action::SetKeyState(state) = current.value.clone() else {
            return Err(AdminError::invalid("the state of a key is another kind of value"));
        };
        Ok((current, state))
    }

    pub(super) fn draft_state(
        &self,
        current: &Current,
        mut state: SetKeyState,
    ) -> Result<Order, AdminError> {
        state.revision = current.next_revision();
        sort_state(&mut state);
        if let Action::SetKeyState(before) = &current.value {
            refuse_pending_deletion(before, &state)?;
        }
        Ok(self.operator.draft_change(current, Action::SetKeyState(state), self.life))
    }

    /// Drafts the order that changes a group's members and issuers, or creates the group. `edit` gets
    /// the group that the nodes have signed.
    ///
    /// # Errors
    /// [`AdminError::Call`].
    pub async fn change_group(
        &self,
        name: &GroupName,
        edit: impl FnOnce(&mut SetGroup),
    ) -> Result<Order, AdminError> {
        let current = self.operator.current(&Revised::Group(name.clone())).await?;
        let Action::SetGroup(mut group) = current.value.clone() else {
            return Err(AdminError::invalid("a group is another kind of value"));
        };
        edit(&mut group);
        (group.name, group.revision) = (name.clone(), current.next_revision());
        sort_group(&mut group);
        Ok(self.operator.draft_change(&current, Action::SetGroup(group), self.life))
    }
}

/// Sorts the lists of a state, as the canonical encoding requires. Deleted versions stay disabled.
pub fn sort_state(state: &mut SetKeyState) {
    state.disable_deleted_versions();
    state.tags.sort_by(|a, b| a.name.cmp(&b.name));
    state.aliases.sort();
    if let quorate_types::Disabled::Versions(versions) = &mut state.disabled {
        versions.sort();
        versions.dedup();
    }
}

/// Sorts the lists of a group, as the canonical encoding requires.
pub fn sort_group(group: &mut SetGroup) {
    group.members.sort_by_key(|member| member.client);
    group.issuers.sort_by_key(|issuer| issuer.key);
}

/// Refuses to keep the date of a deletion, since every order with one must give the full wait.
///
/// # Errors
/// [`AdminError::PendingDeletion`].
pub fn refuse_pending_deletion(
    before: &SetKeyState,
    after: &SetKeyState,
) -> Result<(), AdminError> {
    match before.deletion.filter(|_| after.deletion == before.deletion) {
        Some(at) => Err(AdminError::PendingDeletion(after.name.clone(), at)),
        None => Ok(()),
    }
}
