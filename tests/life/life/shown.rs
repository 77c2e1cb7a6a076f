//! The invariant about signers: the changes that they are shown are those that then happen.
//!
//! This compares the listing with the model. The other checks compare the model with the nodes.

use super::Life;
use crate::{
    failure::{Result, ensure},
    model::{Forecast, Model},
    step::{
        Party, Scope,
        Setting::{self, *},
    },
    world::{list, text},
};
use serde_json::Value;
use std::collections::BTreeSet;

impl Life {
    pub(super) fn check_shown(&self, id: &str, plan: &Forecast) -> Result {
        let model = &self.model;
        if model.is_earlier_release || !model.waiting.is_empty() || model.recovery.is_some() {
            return Ok(());
        }
        let shown = self.read(&format!("order pending {id}"))?["diff"].take();
        let compare = |when, state: Model, is_due: fn(&&Value) -> bool| {
            let mut settings = model.settings();
            list(&shown).filter(is_due).for_each(|change| replay(change, &mut settings));
            let mut wrong = &settings ^ &state.settings();
            wrong.retain(|setting| {
                (matches!(setting, Client(_)) || !state.is_moot(*setting))
                    && !model.is_uncertain(*setting)
                    && !plan.holds_up(*setting)
            });
            ensure!(wrong.is_empty(), Shown, "{when}, {wrong:?} are not as shown: {shown}");
            Ok(())
        };
        if !plan.is_staged {
            let state = model.immediately(&plan.decisions);
            compare("immediately", state, |change| change["waits_seconds"] == 0)?;
        }
        compare("finally", model.finally(&plan.decisions), |_| true)
    }
}

fn replay(change: &Value, settings: &mut BTreeSet<Setting>) {
    for setting in Setting::all().into_iter().filter(|setting| concerns(change, *setting)) {
        let after = &change["after"];
        let is_on = match setting {
            Granted(_, to) if !after["claims"]["caller"].is_null() => {
                list(&after["claims"]["caller"]).any(|caller| caller.as_str() == to.caller())
            }
            Client(_) => change["change"] != "revokes",
            Disabled(_) => change["direction"] == "narrows",
            _ => !after.is_null(),
        };
        if is_on {
            settings.insert(setting);
        } else {
            settings.remove(&setting);
        }
    }
}

pub(super) fn concerns(change: &Value, setting: Setting) -> bool {
    let kind = match setting {
        Client(_) => "client",
        Backups => "backup",
        HybridRule => "hybrid",
        OwnerRule => "owner",
        RefreshRule => "refresh",
        Reader => "reader",
        Key(_) => "key",
        Approval(..) => "approvals",
        Member(Party::Issuer) => "issuer",
        Member(_) => "member",
        Granted(..) => "grant",
        Disabled(_) => "state",
        Schedule(_) => "rotation",
        Mandate => "mandate",
        CoolingOff(_) => "cooling_off",
    };
    let keys: Vec<&str> = list(&change["keys"]).map(text).collect();
    let has_subject = match setting {
        CoolingOff(None) => keys.is_empty(),
        Member(Party::Issuer) => true,
        // A plan's copy of a group's rule for one client is no setting.
        Approval(..) if !change["client_key"].is_null() => false,
        Approval(_, scope) => (change["group"] == "web") == (scope == Scope::Group),
        Granted(_, to) if to.party().is_none() => change["group"] == "web",
        _ => setting.party().is_none_or(|party| change["client"] == party.to_string()),
    };
    change["kind"] == kind
        && has_subject
        && setting.key().is_none_or(|name| keys.contains(&&*name.to_string()))
}
