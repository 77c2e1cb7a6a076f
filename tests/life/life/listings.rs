//! The invariants about what operators look up: who has access, who has had it, and what still waits.

use super::Life;
use crate::{
    failure::{Result, ensure},
    model::{COOLING_OFF, WAIT},
    step::{Decision, Grantee, Party, User},
    world::{list, text, time::now},
};
use quorate_client::Claims;

const HOUR: u64 = 3600;

impl Life {
    /// The lists of clients, of the group's members and of one key's grants are the model's.
    pub(super) fn check_listings(&mut self) -> Result {
        let model = &self.model;
        if model.is_earlier_release || !model.waiting.is_empty() {
            return Ok(());
        }
        let (clients, members) = (self.read("client list")?, self.members()?);
        for party in Party::ALL {
            let identity = self.identities.get(&party.to_string());
            let is_revoked = list(&clients).any(|client| {
                client["revoked"] == true
                    && identity.is_some_and(|own| own.ends_with(text(&client["key"])))
            });
            let is_member = members.contains(&party);
            let is_right = is_revoked == model.revoked.contains(&party)
                && (is_revoked || is_member == model.members.contains(&party));
            ensure!(is_right, Status, "{party} is listed with {clients} and {members:?}");
        }
        self.check_waits()?;
        let mut keys = model.keys.iter().filter(|(_, key)| key.deletion.is_none()).cycle();
        let Some((name, key)) = keys.nth(self.steps.len()) else { return Ok(()) };
        // A plan may or may not withdraw the grant of a revoked client.
        let counts = |to: &Grantee| to.party().is_none_or(|party| !model.revoked.contains(&party));
        let wrong = &self.granted(*name)? ^ &key.grants;
        ensure!(!wrong.iter().any(counts), Status, "the grants of {name} differ in {wrong:?}");
        Ok(())
    }

    /// The nodes enforce a cooling-off for the cluster and for the keys that have one, and for no others.
    fn check_waits(&self) -> Result {
        let (model, shown) = (&self.model, self.read("cooling-off show")?);
        let kept = model.keys.iter().filter(|(_, key)| key.deletion.is_none());
        for name in kept.map(|(name, _)| Some(*name)).chain([None]) {
            let key = name.map(|name| name.to_string());
            let is_shown = list(&shown["rules"])
                .any(|rule| rule["key"].as_str() == key.as_deref() && rule["seconds"] != 0);
            let is_right = is_shown == model.cooling.contains(&name);
            ensure!(is_right, Status, "for {name:?}, the nodes have the waits {shown}");
        }
        Ok(())
    }

    /// The audit log shows a fresh use of one key, with its client, version and a threshold of nodes.
    pub(super) fn check_use_is_logged(&mut self) -> Result {
        let model = &self.model;
        let serving = model.keys.iter().filter(|(name, key)| {
            model.refusal(User::Ann, **name, key.newest()).is_none()
                && self
                    .data
                    .get(&key.newest().birth)
                    .is_some_and(|d| d.bytes.is_some() || key.scheme.signs())
        });
        let chosen = Vec::from_iter(serving).into_iter().cycle().nth(self.steps.len());
        let Some((name, key)) = chosen.filter(|_| !model.is_earlier_release) else { return Ok(()) };
        let (version, mark) = (key.newest(), rand::random::<u64>().to_string());
        let claims = Claims::from_pairs([("mark", mark.as_str())]).expect("a valid claim");
        let client = self.applications[&User::Ann].client.with_claims(claims);
        let data = self.data.get_mut(&version.birth).expect("it has data");
        let result = self.runtime.block_on(data.open(&client, key.scheme));
        ensure!(matches!(result, Ok(true)), Data, "with a claim, {name} gives {result:?}");

        // The planner's home must learn nothing by it that a restore would have as a further source.
        let home = format!("operator-{}", model.operators[2]);
        let query = format!("audit query --key {name} --claim mark={mark} --since 10m");
        let found = self.world.quorate(&home, &query).exits(&[0, 4, 6])?.json();
        let is_logged = list(&found["uses"]).any(|used| {
            used["outcome"] == "granted"
                && used["operation"] != "sign-commit"
                && used["version"] == version.number
                && used["client"] == client.identity().to_string()
                && used["granted_at"].as_u64() >= Some(version.committee.threshold as u64)
        });
        ensure!(is_logged, History, "a use of {name} is logged as {found}");
        Ok(())
    }

    /// Lets time pass until an hour before the first wait can end, when all must still wait.
    /// Returns the whole hours that have passed.
    pub(super) fn check_nothing_is_early(&mut self) -> Result<u64> {
        let waited = (now().0 - self.calm_at.0).div_ceil(1000 * HOUR);
        let hours = (COOLING_OFF - 1).saturating_sub(waited);
        if self.model.waiting.is_empty() || self.model.is_down() || hours == 0 {
            return Ok(0);
        }
        self.pass(hours)?;
        self.world.pass(31);
        let orders = self.read("order waiting")?;
        // A change of the group stops waiting once the grant or key that made it a gain has ended.
        let mut later = self.model.clone();
        later.now += WAIT;
        let is_freed =
            |d| matches!(d, Decision::Join(_) | Decision::Leave(_)) && !later.must_wait(d);
        for waiting in
            self.model.waiting.iter().filter(|w| !w.is_contested && !is_freed(w.decision))
        {
            let id = self.id_of(waiting.decision);
            let mut own = list(&orders["orders"]).filter(|o| text(&o["order"]).starts_with(&id));
            let waits = own.any(|order| order["stage"] == "waits");
            ensure!(waits, Breach, "{:?} does not wait its time: {orders}", waiting.decision);
        }
        Ok(hours)
    }
}
