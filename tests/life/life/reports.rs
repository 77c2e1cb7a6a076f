//! The invariants about reports: every decision is in the feed, and the status agrees with the model.

use super::{Life, commands::has_conditions, machines::LOCAL_REASON, mistakes::check_refused};
use crate::{
    failure::{Result, ensure},
    model::Waiting,
    step::{
        Committee,
        Decision::{self, *},
        Grantee, Name, Nodes, Party,
    },
    world::{list, text, time::now},
};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The name of an event or of an order's operation, and the start of its ID if people have seen it.
pub(super) type Event = (&'static str, Option<String>);

impl Life {
    /// Returns a report. It may say that nodes are missing, or that something needs attention.
    pub(super) fn read(&self, line: &str) -> Result<Value> {
        Ok(self.world.quorate(&self.operator(), line).exits(&[0, 4, 6])?.json())
    }

    pub(super) fn expect(&mut self, decision: Decision, id: Option<String>, is_announced: bool) {
        // A set of orders has an ID of its own.
        let id = id.filter(|_| event(decision) != Some("reshare") && self.unreported.is_none());
        match self.model.is_dealt(decision).then_some("import-key").or(event(decision)) {
            _ if is_announced => self.expected.push(("order_waiting", None)),
            Some(name) => self.expected.push((name, id)),
            None => {}
        }
    }

    pub(super) fn expect_in_effect(&mut self, decision: Decision) {
        if !decision.is_posting() {
            self.expect(decision, Some(self.id_of(decision)), false);
        }
    }

    pub(super) fn await_feed(&mut self) -> Result {
        if self.expected.is_empty() {
            return Ok(());
        }
        if self.unreported.is_none() {
            return self.eventually(Self::check_feed);
        }
        let missing = self.check_feed().err();
        self.unreported.get_or_insert_default().extend(missing);
        self.expected.clear();
        Ok(())
    }

    pub(super) fn check_feed(&mut self) -> Result {
        let export =
            format!("quorate --home {} audit export --cursor feed.cursor", self.operator());
        for line in self.world.run(&export).exits(&[0, 6])?.stdout.lines() {
            let event: Value = serde_json::from_str(line).unwrap_or_default();
            let fitting = self.expected.iter().enumerate().filter(|(_, (name, id))| {
                (event["event"] == *name || event["operation"] == *name)
                    && id.as_ref().is_none_or(|id| text(&event["id"]).starts_with(id))
            });
            // An event that is expected by its ID must not pass for one of which only the kind is known.
            if let Some((found, _)) = fitting.min_by_key(|(_, (_, id))| id.is_none()) {
                self.expected.remove(found);
            } else if event["event"] == "set-group" || event["operation"] == "set-group" {
                self.early_groups.push(text(&event["id"]).into());
            }
        }
        let is_early = |id: &String| self.early_groups.iter().any(|early| early.starts_with(id));
        self.expected
            .retain(|(name, id)| *name != "set-group" || !id.as_ref().is_some_and(is_early));
        ensure!(self.expected.is_empty(), Feed, "the feed lacks {:?}", self.expected);
        Ok(())
    }

    /// Compares the keys, their states and their committees.
    pub(super) fn check_shares(&mut self) -> Result {
        let listed = self.read("key list")?;
        for name in Name::ALL {
            let entry = list(&listed).find(|entry| entry["name"] == name.to_string());
            let state = entry.map_or("absent", |entry| text(&entry["state"]));
            if let Some((key, entry)) = self.model.keys.get_mut(&name).zip(entry)
                && key.may_skip_numbers
                && let Some(new) =
                    key.versions.last_mut().filter(|v| !self.data.contains_key(&v.birth))
            {
                new.number = new.number.max(number(&entry["version"]) as u32);
            }
            let key = self.model.keys.get(&name);
            let right: &[&str] = match key {
                None if self.model.unborn.contains(&name) => &["absent", "pending"],
                None => &["absent"],
                // It takes a tombstone to list a key as destroyed. The last release lists a deletion as
                // pending again once a node has joined.
                Some(key)
                    if self.model.is_past(key.deletion)
                        && key.is_deletion_agreed
                        && key.deleters.and(self.model.running()).count() > 0
                        && !self.model.is_earlier_release =>
                {
                    &["destroyed", "absent"]
                }
                Some(key) if self.model.is_past(key.deletion) => {
                    &["pending-deletion", "destroyed", "absent"]
                }
                Some(key) if key.deletion.is_some() => &["pending-deletion"],
                Some(key) if key.is_disabled => &["disabled"],
                Some(_) => &["active"],
            };
            ensure!(right.contains(&state), Status, "{name} is {state}, not {}", right[0]);
            if let Some((key, entry)) = key.zip(entry).filter(|(key, _)| key.deletion.is_none()) {
                let shown =
                    (number(&entry["version"]), committee(entry), list(&entry["aliases"]).count());
                let right =
                    (key.newest().number as usize, key.newest().committee, key.has_alias.into());
                ensure!(
                    shown == right,
                    Status,
                    "version, committee and aliases of {name} are {shown:?}, not {right:?}"
                );
            }
        }
        self.check_gaps()
    }

    /// The status names a member that a version was born without, until that has its share.
    fn check_gaps(&self) -> Result {
        for (name, number, version) in self.model.living() {
            let is_kept = self.model.keys[&name].deletion.is_none();
            let Some(node) = version.absentee.filter(|_| is_kept) else { continue };
            let line = format!("quorate --home {} share status {name}", self.operator());
            // Earlier releases name the epoch in the heading.
            let shown = self.world.run(&line).stdout.replace(" is in epoch ", " is shared: ");
            // Each version has a paragraph of its own.
            let own = shown.split_once(&format!("{name} version {number} is shared: "));
            let own = own.and_then(|(_, rest)| rest.split(" is shared: ").next());
            ensure!(
                own.is_some_and(
                    |own| own.contains("missed the creation") != version.holders.has(node)
                ),
                Status,
                "{name} version {number} was born without node {node}: {shown}"
            );
        }
        Ok(())
    }

    pub(super) fn check_status(&mut self) -> Result {
        let (status, model) = (self.read("cluster status")?, &self.model);
        let nodes = |keep: fn(&&Value) -> bool| -> Nodes {
            list(&status["nodes"]).filter(keep).map(|node| number(&node["node"]) as u8).collect()
        };
        let shown = (nodes(|_| true), nodes(|node| node["state"] == "serving"));
        ensure!(
            shown == (model.nodes, model.running()),
            Status,
            "the nodes, and those that serve, are {shown:?}"
        );
        self.check_spares(&status)?;
        self.check_warnings(&status)?;
        if model.has_owner {
            let rule = &self.read("cluster owner")?["owner"];
            let nodes =
                |field: &str| -> Nodes { list(&rule[field]).map(|n| number(n) as u8).collect() };
            let expected = ((1..=3).collect(), model.running());
            ensure!(
                (nodes("own"), nodes("enforced_by")) == expected,
                Status,
                "the owner's rule is {rule}"
            );
        }
        let about = |subject: &'static str| {
            list(&status["findings"]).filter(move |f| f["about"] == subject).map(Value::to_string)
        };
        let (local, freezes): (Vec<String>, _) =
            about("freezes").partition(|f| f.contains(LOCAL_REASON));
        let frozen = model.keys.values().filter(|key| key.frozen_at.minus(model.away).count() > 0);
        ensure!(local.len() == frozen.count(), Status, "administrators' freezes are {local:?}");
        for target in model.freezes.keys() {
            ensure!(
                freezes.iter().any(|f| f.contains(&format!("{target:?}"))),
                Status,
                "no finding names the freeze of {target:?}"
            );
        }
        ensure!(freezes.len() == model.freezes.len(), Status, "the freezes are {freezes:?}");
        let waiting: String = about("cooling-off").collect();
        for Waiting { decision, .. } in model.waiting.iter().filter(|waiting| !waiting.is_contested)
        {
            // Many orders share a finding.
            let is_shown =
                waiting.contains(&self.id_of(*decision)[..8]) || waiting.contains("veto --all");
            ensure!(is_shown, Status, "no finding says that {decision:?} waits");
        }
        ensure!(
            !model.waiting.is_empty() || !waiting.contains("waits until"),
            Status,
            "nothing should wait: {waiting}"
        );
        let backups = text(&status["backups"]["state"]);
        ensure!(
            (backups == "on") == (model.backups.is_some() && !model.are_backups_paused()),
            Status,
            "backups are {backups}"
        );
        if model.backs_up_keys() && model.is_whole() && !model.is_earlier_release {
            let reported = &status["backups"]["reported"];
            let kept = model
                .living()
                .filter(|(name, _, v)| model.keys[name].deletion.or(v.deletion).is_none());
            ensure!(
                number(&reported["backed_up"]) >= kept.count(),
                Status,
                "the backup has {reported}"
            );
        }
        if model.is_quota_used() {
            let mandates = self.read("mandate list")?;
            let is_counted = mandates.to_string().contains(r#""used":1"#);
            ensure!(is_counted, Status, "no quota counts the holder's key: {mandates}");
        }
        ensure!(
            !model.is_mandate_paused() || about("mandates").count() > 0,
            Status,
            "no finding names the paused mandate"
        );
        Ok(())
    }

    /// Findings name the keys and versions that are to be deleted and the keys without a grant, and no others.
    fn check_warnings(&self, status: &Value) -> Result {
        let model = &self.model;
        if model.is_earlier_release || !model.is_whole() || !self.recoveries.is_empty() {
            return Ok(());
        }
        // The cluster's clock is some hours ahead of the model's, so a near date decides nothing.
        let is_ahead = |date: Option<u64>| {
            date.map_or(Some(false), |at| (model.now + 48 < at).then_some(true))
        };
        for (name, key) in &model.keys {
            let is_kept = key.deletion.is_none();
            let is_in_use = is_kept && !key.is_disabled;
            // A plan may or may not withdraw the grant of a revoked client.
            let is_known =
                model.revoked.is_empty() && model.waiting.is_empty() && *name != Name::Shop;
            let is_ungranted = match key.grants.is_empty() {
                true => Some(is_in_use),
                false => key.grants.contains(&Grantee::Ann).then_some(false),
            };
            for (code, is_due) in [
                ("deletion_scheduled", is_ahead(key.deletion)),
                (
                    "version_deletion_scheduled",
                    is_ahead(key.versions[0].deletion).filter(|_| is_kept),
                ),
                ("key_ungranted", is_ungranted.filter(|_| is_known)),
            ] {
                let mut found = list(&status["findings"]).filter(|finding| finding["code"] == code);
                let is_named =
                    found.any(|f| list(&f["fields"]["keys"]).any(|key| *key == name.to_string()));
                ensure!(
                    is_due.is_none_or(|is_due| is_due == is_named),
                    Status,
                    "that {code} names {name} is {is_named}"
                );
            }
        }
        Ok(())
    }

    /// A finding names each key of which some version has no spare share, or a member without one.
    fn check_spares(&self, status: &Value) -> Result {
        const SHORT: [&str; 3] = ["key_below_threshold", "key_read_only", "key_at_threshold"];
        let model = &self.model;
        for (name, key) in model.keys.iter().filter(|(_, key)| key.deletion.is_none()) {
            let is_named = |code: &str| {
                let mut found = list(&status["findings"]).filter(|finding| finding["code"] == code);
                found.any(|f| list(&f["fields"]["keys"]).any(|key| *key == name.to_string()))
            };
            let is_short = SHORT.into_iter().any(is_named);
            let mut has_spares = !key.scheme.is_hybrid() && key.demand.is_none();
            for version in &key.versions {
                let Committee { threshold, nodes } = version.committee;
                has_spares &=
                    version.deletion.is_none() && model.serving(*name, version).count() > threshold;
                if version.deletion.is_some() || model.is_earlier_release {
                    continue;
                }
                let unborn: Nodes = version.absentee.into_iter().collect();
                let present = nodes.minus(version.replaced).minus(unborn.minus(version.holders));
                ensure!(
                    is_short || present.minus(model.away).count() > threshold,
                    Status,
                    "no finding says that {name} version {} has no spare share",
                    version.number
                );
                ensure!(
                    is_short
                        || is_named("key_degraded")
                        || nodes.minus(model.away).is_within(present),
                    Status,
                    "no finding says that a member lacks {name} version {}",
                    version.number
                );
            }
            ensure!(
                !(is_short && has_spares),
                Status,
                "{name} has spare shares, and is called short"
            );
        }
        Ok(())
    }

    /// `who-owns` shows the committee and the group's grant of one key, which changes from step to step.
    /// `client list` shows its grant for `Ann`.
    pub(super) fn check_custody(&mut self) -> Result {
        let mut keys = self.model.keys.iter().filter(|(_, key)| key.deletion.is_none()).cycle();
        let Some((name, key)) = keys.nth(self.steps.len()) else { return Ok(()) };
        // It pins the newest records. In the planner's home, those would be a further source of a restore.
        let home = format!("operator-{}", self.model.operators[2]);
        let report = self.world.quorate(&home, &format!("who-owns {name}")).ok()?.json();
        let is_valid = |grant: &Value| grant["until"].as_u64().is_none_or(|end| now().0 < end);
        let has_group =
            list(&report["access"]["grants"]).any(|g| g["group"] == "web" && is_valid(g));
        ensure!(
            (committee(&report), has_group)
                == (key.newest().committee, key.grants.contains(&Grantee::Group)),
            Status,
            "the owners of {name} are {report}"
        );
        let clients = self.read("client list")?;
        let ann = list(&clients).find(|client| client["name"] == "client");
        let is_listed =
            ann.is_some_and(|ann| ann["grants"].to_string().contains(&name.to_string()));
        ensure!(
            is_listed || !key.grants.contains(&Grantee::Ann),
            Status,
            "the grant of {name} is not among {clients}"
        );
        Ok(())
    }

    /// A grant keeps its conditions, whatever else about it has changed.
    pub(super) fn check_conditions(&mut self) -> Result {
        for (name, key) in self.model.keys.iter().filter(|(_, key)| key.deletion.is_none()) {
            let is_granted = key.grants.iter().any(|to| has_conditions(key.scheme, *to));
            if is_granted && !self.model.revoked.contains(&Party::Gateway) {
                let access = self.read(&format!("key access {name}"))?;
                let is_kept = list(&access["grants"]).any(|grant| {
                    grant["context"][0]["name"] == "app"
                        && grant["per_day"] == 1_000_000
                        && grant["per_minute"] == 100_000
                        && grant["operations"][0] == "decrypt"
                });
                ensure!(is_kept, Terms, "a grant of {name} has lost a condition: {access}");
            }
        }
        Ok(())
    }

    /// Only a roster needs an operator once it has waited.
    pub(super) fn check_nothing_is_due(&mut self) -> Result {
        for order in list(&self.read("order waiting")?["orders"]) {
            let stage = text(&order["stage"]);
            // A new node needs the word of a threshold of peers for a wait that began before it joined.
            let lacks_peers = self.model.away.count() > 0 && list(&order["nodes"]).count() == 1;
            let is_open = (stage == "waits" && !lacks_peers)
                || (stage == "due" && order["needs_operator"] == false);
            ensure!(!is_open, Status, "{} is not carried out: it is at {stage}", order["title"]);
        }
        Ok(())
    }

    /// Of grants that waited together, each takes effect or is a finding. Either may win.
    pub(super) fn settle_contests(&mut self, contested: &[Waiting]) -> Result {
        for waiting in contested {
            let (Grant(name, to) | AddCaller(name, to)) = waiting.decision else {
                unreachable!("only grants are contested")
            };
            if to.party().is_some_and(|party| self.model.revoked.contains(&party)) {
                // This order grants nothing, but it overtakes its rivals, or one of them has won.
                self.model.key_mut(name).promised.clear();
                continue;
            }
            let id = self.id_of(waiting.decision);
            // The last release overlooks some grants that a swap of callers has cut.
            let is_swap = |w: &Waiting| matches!(w.decision, Grant(key, to) if key == name && to.caller().is_some());
            let is_overlooked =
                self.world.outdated.contains(&self.operator()) && contested.iter().any(is_swap);
            self.eventually(|life| {
                if life.granted(name)?.contains(&to) {
                    life.model.enact(AddCaller(name, to));
                    return Ok(());
                }
                // Nothing is left to order again of a caller whose gateway has lost its whole grant.
                let has_gateway =
                    life.model.keys[&name].grants.iter().any(|to| to.caller().is_some());
                let is_void = matches!(waiting.decision, AddCaller(..)) && !has_gateway;
                let findings = life.read("cluster status")?["findings"].to_string();
                ensure!(
                    is_void || is_overlooked || names_dropped(&findings, &id),
                    Status,
                    "{:?} is dropped without a finding",
                    waiting.decision
                );
                Ok(())
            })?;
        }
        Ok(())
    }

    /// A due schedule creates its version on the key's present committee. If something may keep it
    /// from that, and does, the status must say so, and operators end the schedule.
    pub(super) fn follow_schedule(&mut self, name: Name) -> Result {
        if self.model.awaits_members(name) {
            let members = self.model.keys[&name].newest().committee.nodes;
            self.start_for_retry(members.and(self.model.away))?;
        }
        // A coordinator learns of a schedule with one tick, and tries it with the next.
        [6, 6].into_iter().for_each(|seconds| self.world.pass(seconds));
        let (key, must_rotate) = (self.model.keys[&name].clone(), self.model.must_rotate(name));
        let has_rotated = |life: &mut Self| -> Result<bool> {
            let listed = life.read(&format!("key list --prefix {name}"))?;
            let has_rotated = number(&listed[0]["version"]) > key.newest().number as usize;
            ensure!(
                has_rotated || !must_rotate,
                Status,
                "the schedule of {name} creates no version"
            );
            let is_halted = life.model.halts(key.newest().committee.nodes);
            ensure!(
                !(has_rotated && is_halted),
                Breach,
                "the schedule of {name} deals to a suspect"
            );
            Ok(has_rotated)
        };
        if key.deletion.is_none() && !self.eventually(has_rotated)? {
            self.eventually(|life| {
                let findings = life.read("cluster status")?["findings"].take();
                // Findings leave disabled keys out, and name only the node that holds a schedule up.
                let is_overdue = list(&findings).any(|found| found["code"] == "schedule_overdue");
                let is_shown = findings.to_string().contains(&name.to_string())
                    || key.is_disabled && is_overdue
                    || key.has_former_schedule
                    || life.model.is_earlier_release;
                ensure!(is_shown, Status, "the schedule of {name} has not run: {findings}");
                Ok(())
            })?;
            let ran = self.order(&format!("key schedule-rotation {name} --end"))?;
            // A recovery may have left it out, or a plan may have ended it.
            if key.has_former_schedule && ran.stderr.contains("has no schedule of versions") {
                check_refused(&ran)?;
            } else {
                ran.exits(self.done(Seal))?;
            }
            self.model.has_ended_schedule = true;
        }
        if has_rotated(self)? {
            self.model.add_version(name, key.newest().committee);
        }
        self.model.key_mut(name).end_schedule();
        Ok(())
    }

    /// Returns the epoch of each version that is not to be deleted, by its birth.
    pub(super) fn epochs(&self) -> Result<BTreeMap<usize, u64>> {
        let (status, mut epochs) = (self.read("share status --all")?, BTreeMap::new());
        for (name, number, version) in self.model.living() {
            if self.model.keys[&name].deletion.or(version.deletion).is_none() {
                let epoch = list(&status["keys"])
                    .find(|v| v["key"] == name.to_string() && v["version"] == number)
                    .and_then(|shown| shown["epoch"].as_u64());
                ensure!(epoch.is_some(), Status, "{name} version {number} has no epoch");
                epochs.extend(epoch.map(|epoch| (version.birth, epoch)));
            }
        }
        Ok(epochs)
    }

    /// Under the cluster's rule, no share lasts a month, unless a member is missing or halted.
    pub(super) fn check_refreshed(&self, before: &BTreeMap<usize, u64>) -> Result {
        let now = self.epochs()?;
        for (name, number, version) in self.model.living() {
            let Some(epoch) = before.get(&version.birth) else { continue };
            let is_newer = now.get(&version.birth) > Some(epoch);
            match self.model.is_refreshed(name, version) {
                Some(true) => {
                    ensure!(is_newer, Status, "the rule leaves {name} version {number} as it is");
                }
                Some(false) => {
                    ensure!(!is_newer, Breach, "the rule deals {name} to a suspect");
                }
                None => {}
            }
        }
        Ok(())
    }

    pub(super) fn granted(&self, name: Name) -> Result<BTreeSet<Grantee>> {
        self.grantees(name, now().0)
    }

    /// Returns those whose grant is listed, and has not expired at a time.
    pub(super) fn grantees(&self, name: Name, at: u64) -> Result<BTreeSet<Grantee>> {
        let access = self.read(&format!("key access {name}"))?;
        let names = |grant: &Value, to: Grantee| match to.party() {
            Some(party) => {
                grant["client"] == party.to_string()
                    && to.caller().is_none_or(|caller| grant["claims"].to_string().contains(caller))
            }
            None => grant["group"] == "web",
        };
        let valid = list(&access["grants"])
            .filter(|grant| grant["until"].as_u64().is_none_or(|end| at < end));
        Ok(Grantee::ALL
            .into_iter()
            .filter(|to| valid.clone().any(|grant| names(grant, *to)))
            .collect())
    }
}

/// Returns the name under which the feed shows a decision in effect.
fn event(decision: Decision) -> Option<&'static str> {
    Some(match decision {
        Import(..) => "import-key",
        Create(..) | Rotate(_) => "create-key",
        ScheduleRotation(_) | StartRotation(_) => "rotate-key",
        EndRotation(_) => "end-rotation",
        Refresh(_) | ScheduleRefresh(_) | Move(..) | Drain(..) | Repair => "reshare",
        Export(_) => "export-key",
        CloseExport(_) => "close-export",
        Disable(_) | Enable(_) | Alias(_) | Delete(_) | CancelDeletion(_) | DeleteVersion(_)
        | Require(..) | EndDemand(_) => "set-key-state",
        AddClient(_) => "add-client",
        Revoke(_) => "revoke-client",
        Grant(..) | AddCaller(..) | Ungrant(..) => "set-access",
        Join(_) | Leave(_) => "set-group",
        Freeze(_) | FreezeAlone(_) => "freeze",
        Thaw(_) => "thaw",
        CoolOff(_) | EndCoolingOff(_) => "cooling_off",
        RequireApproval(..) | EndApproval(..) => "approvers",
        RequireHybrid | EndHybrid => "hybrid_rule",
        NameOwner | EndOwner => "owner_rule",
        StartRefreshRule | EndRefreshRule => "refresh_rule",
        NameReader | EndReader => "readers",
        GiveMandate(_) | EndMandate => "mandate",
        StartBackups | RenewBackups | StopBackups => "backup_order",
        AddNode(_) | RemoveNode(_) | ReplaceNode(_) | RenewNode(_) | ReplaceOperator(_) | Seal => {
            "roster"
        }
        // The one is a claim of a use, and the other a further signature on a known decision.
        ApproveUse(_) | RenewMandate => return None,
    })
}

/// The status names the first eight dropped orders, and counts the others.
pub(super) fn names_dropped(findings: &str, id: &str) -> bool {
    findings.contains(&id[..8]) || findings.contains("more_orders_dropped")
}

fn number(value: &Value) -> usize {
    value.as_u64().unwrap_or_default() as usize
}

pub(super) fn committee(entry: &Value) -> Committee {
    let nodes = list(&entry["committee"]).map(|node| number(node) as u8).collect();
    Committee { threshold: number(&entry["threshold"]), nodes }
}
