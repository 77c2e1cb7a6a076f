//! The invariants about what bounds an access: a grant's context, a statement's end, and an export's.

use super::{Life, commands::has_conditions};
use crate::{
    failure::{Result, ensure},
    step::{Decision, Name, Step, Target, User},
};

/// The checks let some hours pass that the model does not count.
const UNCOUNTED: u64 = 48;

impl Life {
    /// A grant with a context opens no ciphertext without it.
    pub(super) fn check_contexts(&mut self) -> Result {
        for (name, key) in &self.model.keys {
            let Some(data) = self.data.get(&key.newest().birth) else { continue };
            for user in key.grants.iter().filter(|to| has_conditions(key.scheme, **to)) {
                let client = &self.applications[user].client;
                let opens = self.runtime.block_on(data.opens_without_context(client));
                ensure!(!opens, Breach, "{name} serves {user:?} without the grant's context");
            }
        }
        Ok(())
    }

    /// Nothing serves the machine with a statement that has expired.
    pub(super) fn check_expired_statement(&mut self) -> Result {
        for (name, key) in &self.model.keys {
            let was_served = self.model.refusal(User::Group, *name, key.newest()).is_none();
            let data = self.data.get_mut(&key.newest().birth).filter(|_| was_served);
            let Some(data) = data else { continue };
            let client = &self.applications[&User::Group].client;
            let result = self.runtime.block_on(data.open(client, key.scheme));
            ensure!(result.is_err(), Breach, "{name} serves a machine whose statement has expired");
        }
        Ok(())
    }

    /// The last recipient of each key gets it while the export is open, and neither before nor after.
    pub(super) fn check_exports(&mut self) -> Result {
        let model = &self.model;
        for (name, key) in &model.keys {
            let Some(at) = self.steps.iter().rposition(|step| exports(*step, *name)) else {
                continue;
            };
            let is_calm = model.is_whole()
                && model.freezes.is_empty()
                && key.approvals.is_empty()
                && !key.is_disabled;
            let is_frozen =
                [Target::All, Target::Key(*name)].iter().any(|t| model.freezes.contains_key(t));
            let export = key.export.filter(|_| !is_frozen && key.deletion.is_none());
            if export.is_some_and(|end| !is_calm || end < model.now + UNCOUNTED) {
                continue;
            }
            std::fs::remove_file(self.world.path("exported")).ok();
            let line = format!("key combine {name} --recipient-key recipient-{}", at + 1);
            let ran = self.world.quorate("approver", &format!("{line} --out exported"));
            if export.is_some() {
                ensure!(ran.code == 0, Served, "the recipient of {name} gets {ran:?}");
            } else {
                ensure!(
                    ran.code != 0,
                    Breach,
                    "{name} is exported while it is closed, frozen or deleted"
                );
            }
        }
        Ok(())
    }
}

fn exports(step: Step, name: Name) -> bool {
    match step {
        Step::Inbox(one) | Step::File(one) | Step::Disturbed(one, _) => {
            one == Decision::Export(name)
        }
        Step::Together(one, other) => [one, other].contains(&Decision::Export(name)),
        _ => false,
    }
}
