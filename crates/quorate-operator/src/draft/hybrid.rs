//! The committees of hybrid versions (`docs/protocol/hybrid.md`).

use super::{Admin, AdminError, Notice, chain::Chain};
use crate::timing::RULE_LOOKUP;
use quorate_sdk::{Key, internal::seated};
use quorate_types::{
    Committee, CreateKey, KeyName, Layer, LayerError, Purpose, seating::MAX_MOVED_HOLDERS,
};

impl Admin<'_> {
    /// Decides whether new versions are hybrid: as `wanted`, or else if their predecessor is or a
    /// rule requires it. If the rule cannot be read, the nodes still enforce it.
    pub(crate) async fn settle_hybrid(
        &self,
        name: &KeyName,
        purpose: Purpose,
        wanted: Option<bool>,
        was_hybrid: bool,
    ) -> Result<bool, AdminError> {
        let may_matter = !wanted.unwrap_or(was_hybrid) && purpose.can_be_hybrid();
        let is_required = may_matter && self.is_hybrid_required().await;
        self.settle_hybrid_under(is_required, name, purpose, wanted, was_hybrid)
    }

    pub(super) async fn is_hybrid_required(&self) -> bool {
        let rule = tokio::time::timeout(RULE_LOOKUP, Box::pin(self.operator.hybrid_rule())).await;
        matches!(rule, Ok(Ok(rule)) if rule.is_in_force())
    }

    /// Does [`Self::settle_hybrid`] with a rule that has been read.
    pub(super) fn settle_hybrid_under(
        &self,
        is_required: bool,
        name: &KeyName,
        purpose: Purpose,
        wanted: Option<bool>,
        was_hybrid: bool,
    ) -> Result<bool, AdminError> {
        let is_hybrid = wanted.unwrap_or(was_hybrid);
        if is_hybrid || !purpose.can_be_hybrid() {
            return Ok(is_hybrid);
        }
        if !is_required {
            return Ok(false);
        }
        if wanted.is_some() {
            return Err(AdminError::invalid(
                "operators require hybrid keys; `quorate cluster hybrid --end` ends that rule",
            ));
        }
        self.notice(Notice::HybridByRule(name.clone()));
        Ok(true)
    }

    /// Returns the committee that a version's next one continues. For a hybrid version its seating
    /// includes those of moves that never finished, since they have handed out seats too.
    pub(super) async fn committee_so_far(
        &self,
        key: &Key,
        chain: &mut Chain,
    ) -> Result<Committee, AdminError> {
        let (public, order) = (key.public(), key.epoch().order());
        let committee = public.committee.clone();
        let Some(mut seating) = committee.seating().cloned() else { return Ok(committee) };
        // The present order has continued the earlier ones, whose signers may have left since.
        let orders = self.history_of(&public.key, chain).await?.iter();
        let orders = orders.filter(|o| o.order().roster_version >= order.order().roster_version);
        for to in orders.filter_map(|o| o.reshare()).filter(|to| public.is_moved_by(to)) {
            let stated = to.committee.seating().filter(|_| to.version == public.version);
            // The two sides of a fork can conflict. Nodes that took part then refuse what they must.
            if let Some(Ok(both)) = stated.map(|stated| seating.union(stated)) {
                seating = both;
            }
        }
        committee.with_layer(Some(Layer::Hybrid(seating))).map_err(|error| stuck(key, error))
    }
}

/// Gives the next committee of a version its layer. Nodes refuse a move that drops or changes that.
pub(super) fn continued(
    key: &Key,
    next: Committee,
    so_far: &Committee,
) -> Result<Committee, AdminError> {
    let Some(before) = so_far.seating() else {
        return next.continuing(so_far).map_err(AdminError::invalid);
    };
    let has_vacancy = next.size() < so_far.size() && next.threshold() == so_far.threshold();
    let next = next.continuing(so_far).map_err(|error| match error {
        LayerError::Reshaped { .. } if has_vacancy => {
            let name = key.name();
            let reason = format!(
                "name a node for each seat that falls vacant, with `quorate share reshare {name} \
                 --committee NODES` or `share drain --to`. Otherwise: {error}"
            );
            stuck(key, reason + &rotation(key))
        }
        LayerError::Reshaped { .. } | LayerError::SameSeat(..) | LayerError::SecondSeat(_) => {
            stuck(key, error.to_string() + &rotation(key))
        }
        error => stuck(key, error),
    })?;
    let holders = next.seating().map_or(0, |seating| seating.holders().len());
    if holders > MAX_MOVED_HOLDERS.max(before.holders().len()) {
        let reason = format!(
            "{MAX_MOVED_HOLDERS} nodes have held a seat of this hybrid version; rotate the key onto \
             the nodes that you want, re-encrypt the data, and destroy the old version"
        );
        return Err(stuck(key, reason + &rotation(key)));
    }
    Ok(next)
}

/// Names the command for the advice to rotate.
fn rotation(key: &Key) -> String {
    format!(" (`quorate key rotate {} --threshold T --committee NODES`)", key.name())
}

fn stuck(key: &Key, reason: impl ToString) -> AdminError {
    let reason = reason.to_string();
    AdminError::CannotMove { key: key.name().clone(), version: key.version(), reason }
}

/// Gives a committee the seating of a new hybrid version.
///
/// # Errors
/// [`AdminError::HybridSize`].
pub fn hybrid_committee(committee: Committee) -> Result<Committee, AdminError> {
    Ok(seated(committee)?)
}

/// Refuses to import a hybrid version, whose second secret only the nodes can make.
pub(super) fn refuse_import(create: &CreateKey) -> Result<(), AdminError> {
    if !create.scheme().is_hybrid() {
        return Ok(());
    }
    Err(AdminError::invalid(
        "a hybrid version cannot be imported: import the key as it is, under a new name and while \
         no rule requires hybrid keys, and then run `quorate key rotate NAME --hybrid` (an RSA key \
         stays as it is)",
    ))
}
