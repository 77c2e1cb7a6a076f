//! Mistaken orders. One that must be refused leaves the model as it is, so later checks find any effect.

use super::{Life, orders::WAITS};
use crate::{
    failure::{Result, ensure},
    step::{Decision, Name, Step},
    world::Ran,
};

impl Life {
    pub(super) fn order_forbidden(&self, decision: Decision) -> Result {
        let [first, second] = self.homes(None);
        let proposed = self.world.quorate(&first, &self.command(decision)?);
        let Ok(id) = proposed.order() else { return check_refused(&proposed) };
        check_refused(&self.approve(&second, &id))?;
        let rejected = self.world.quorate(&first, &format!("order reject {id} --reason refused"));
        rejected.exits(self.done(Decision::Seal)).map(drop)
    }

    pub(super) fn mistype_backups(&mut self) -> Result {
        self.order(&format!("{} --key kye-a", self.command(Decision::StartBackups)?))?.ok()?;
        self.generation = self.steps.len();
        self.model.foresee(Step::MistypeBackups);
        Ok(())
    }

    pub(super) fn overreach(&self, decision: Decision) -> Result {
        check_refused(&self.world.quorate("client", &self.holders_command(decision)?))
    }

    /// The holder cannot undo what operators have just ordered about its key's state, nor act under
    /// their freeze.
    pub(super) fn check_precedence(&self, ordered: Decision) -> Result {
        let model = &self.model;
        if model.mandate.is_none() || model.is_earlier_release || !model.outdated.is_empty() {
            return Ok(());
        }
        match ordered {
            Decision::Disable(Name::Shop) => self.overreach(Decision::Enable(Name::Shop)),
            Decision::Delete(Name::Shop) => self.overreach(Decision::CancelDeletion(Name::Shop)),
            Decision::Freeze(_) | Decision::FreezeAlone(_) => {
                let orders = [Decision::Disable(Name::Shop), Decision::Rotate(Name::Shop)];
                let mut barred =
                    orders.into_iter().filter(|d| model.is_possible(Step::Overreach(*d)));
                barred.try_for_each(|order| self.overreach(order))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn submit_alone(&self, decision: Decision) -> Result {
        let ([author, _], file) = (self.homes(None), self.file("order"));
        let line = format!("{} --order-out {file}", self.command(decision)?);
        self.world.quorate(&author, &line).stays_open(&[0])?;
        check_refused(&self.world.quorate(&author, &format!("order submit {file}")))
    }
}

pub(super) fn check_refused(ran: &Ran) -> Result {
    // A panic or a signal is no refusal.
    ensure!((1..WAITS).contains(&ran.code), Command, "this is not refused: {ran:?}");
    Ok(())
}
