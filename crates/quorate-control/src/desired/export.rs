//! Writes the file that states a cluster as it is.

use super::{
    file::ANY_VALUE,
    grants::{eligible_approvers, with_key},
    key::{committees, demands},
    mandate::omits_nodes,
    names::Shape,
    writer::{Toml, list, name_of, quoted, sorted, span},
};
use crate::{
    findings::rules::rule_against,
    snapshot::{Key, Known, RuleName, Rules, Snapshot},
};
use quorate_board::approvals::{self, Approver};
use quorate_crypto::PublicKey;
use quorate_recovery::{BackupOrder, Coverage};
use quorate_types::{
    Disabled, Grantee, GroupMember, KeyGrant, KeyName, NodeIndex, PartyName, SetAccess, SetGroup,
    Suite, mandate::Mandate,
};
use std::collections::BTreeMap;

struct Exporter<'a> {
    snapshot: &'a Snapshot,
    rules: &'a Rules,
    approvers: Vec<Approver>,
    /// The commonest shape of a key, which `[defaults]` states.
    usual: Shape,
}

/// Returns the file that states a cluster once its waits are over, unless a part of it is unknown.
pub fn export(today: &Snapshot) -> Known<String> {
    if let Some((_, reason)) = today.unknown().next() {
        return Err(reason.clone());
    }
    let snapshot = &today.expected();
    let mut shapes = BTreeMap::<_, usize>::new();
    for (_, key) in snapshot.operators_keys() {
        let terms = &key.newest().terms;
        *shapes.entry(Shape::new(&terms.committee, terms.q)).or_default() += 1;
    }
    let usual = shapes.into_iter().max_by_key(|(_, count)| *count).map(|(shape, _)| shape);
    let clients = active_clients(snapshot);
    let exporter = Exporter {
        snapshot,
        rules: snapshot.rules.as_ref().map_err(Clone::clone)?,
        approvers: eligible_approvers(snapshot, &clients),
        usual: usual.unwrap_or_default(),
    };
    let mut file = Toml::new(snapshot.cluster.fingerprint());
    if let Some(Shape { threshold, absent }) = usual {
        file.table("defaults").set("threshold", threshold).set("allow_absent", absent);
    }
    exporter.rules(&mut file);
    // A file without this line would keep the rule, and read its mandates as hybrid.
    let ends_hybrid = !exporter.rules.is_hybrid && today.rules.as_ref().is_ok_and(|r| r.is_hybrid);
    file.set_if(ends_hybrid, "hybrid", false);
    file.table("clients");
    for (name, key) in &clients {
        file.client(name, key);
    }
    let groups = snapshot.groups.iter().flatten().filter_map(|name| snapshot.group(name));
    groups.for_each(|group| exporter.group(&mut file, group));
    snapshot.operators_keys().for_each(|(name, key)| exporter.key(&mut file, name, key));
    let mandates = snapshot.mandates.iter().flatten().map(|(_, held)| &held.mandate);
    // A mandate that has lost a node needs another committee. If a rule forbids that, its entry would
    // stop the whole file.
    let is_dead = |mandate: &Mandate| {
        let mut nodes = mandate.seats.iter().flat_map(|seat| seat.committee.indices());
        nodes.any(|index| snapshot.roster.node(index).is_none())
            && [today, snapshot].into_iter().any(|state| rule_against(state, mandate).is_some())
    };
    let mandates =
        mandates.filter(|mandate| !snapshot.is_void(&mandate.holder) && !is_dead(mandate));
    mandates.for_each(|mandate| exporter.mandate(&mut file, mandate));
    snapshot.backup.iter().flatten().for_each(|newest| backup(&mut file, &newest.order));
    Ok(file.0)
}

impl Snapshot {
    /// Returns the keys that a file can state: those that exist, and that no application has created.
    pub(crate) fn operators_keys(&self) -> impl Iterator<Item = (&KeyName, &Key)> {
        let keys = self.keys.iter().flatten();
        keys.filter(|(name, key)| key.exists() && !key.is_mandated && !self.is_deleted(name))
    }
}

/// Returns the clients that are not revoked, by name.
pub(super) fn active_clients(snapshot: &Snapshot) -> BTreeMap<PartyName, PublicKey> {
    let active = snapshot.clients.iter().flatten().filter(|(_, client)| client.revoked.is_none());
    active.filter_map(|(key, client)| Some((client.name.clone()?, *key))).collect()
}

impl Exporter<'_> {
    fn rules(&self, file: &mut Toml) {
        let rules = self.rules;
        file.table("rules");
        // "off" is a decision, which the file must not take for operators who have made none.
        for (rule, setting, seconds, usual) in [
            (RuleName::Refresh, "refresh_every", rules.refresh.unwrap_or(0).into(), "30d"),
            (RuleName::Wait(None), "cooling_off", rules.waits.own(None) / 1000, "48h"),
        ] {
            if seconds > 0 || self.snapshot.decided.contains_key(&rule) {
                file.set(setting, span(seconds));
            } else {
                file.set(&format!("# {setting}"), quoted(usual));
            }
        }
        self.rollback(file, None);
        file.set_if(rules.is_hybrid, "hybrid", true);
        if let Some(owner) = &rules.owner {
            file.set("own_nodes", self.nodes(owner.own(&self.snapshot.roster)));
            file.set("own_threshold", owner.threshold());
        }
        file.set("readers", self.members(&rules.readers));
    }

    /// A file cannot state a quick rollback that shortens nothing.
    fn rollback(&self, file: &mut Toml, key: Option<&KeyName>) {
        let short = self.rules.rollbacks.own(key);
        let shortens = (1..self.rules.waits.own(key)).contains(&short);
        file.set_if(shortens, "quick_rollback", span(short / 1000));
    }

    fn group(&self, file: &mut Toml, group: &SetGroup) {
        file.table(&format!("groups.{}", name_of(&group.name)));
        file.set("members", self.members(&group.members));
        for issuer in &group.issuers {
            let (key, longest) = (quoted(issuer.key), span(issuer.longest.into()));
            let terms = format!("{{ key = {key}, longest = {longest} }}");
            file.set(&format!("issuers.{}", name_of(&issuer.name)), terms);
        }
    }

    fn key(&self, file: &mut Toml, name: &KeyName, key: &Key) {
        let (snapshot, terms) = (self.snapshot, &key.newest().terms);
        let (table, scheme) = (format!("keys.{}", name_of(name)), terms.scheme());
        let Shape { threshold, absent } = Shape::new(&terms.committee, terms.q);
        // A stated threshold or list of nodes must hold for every version.
        let all = committees(snapshot, name);
        let has_one_threshold = all.iter().all(|other| other.threshold().get() == threshold);
        let is_subset = all.iter().all(|other| other.indices().eq(terms.committee.indices()))
            && terms.committee.size() != snapshot.roster.nodes.len()
            && terms.committee.indices().all(|index| snapshot.roster.node(index).is_some());
        file.table(&table).set("purpose", quoted(terms.purpose));
        file.set_if(
            scheme.is_rsa() || terms.suite != terms.purpose.suite(),
            "suite",
            quoted(scheme),
        );
        file.set_if(scheme.is_hybrid(), "hybrid", true);
        file.set_if(has_one_threshold && threshold != self.usual.threshold, "threshold", threshold);
        file.set_if(is_subset, "nodes", self.nodes(terms.committee.indices()));
        file.set_if(absent != self.usual.absent, "allow_absent", absent);
        file.set_if(terms.rights.exportable, "exportable", true);
        file.set_if(terms.rights.quick_deletion, "quick_deletion", true);
        let is_disabled = snapshot.state(name).is_some_and(|state| state.disabled == Disabled::All);
        file.set_if(is_disabled, "disabled", true);
        let demands = demands(snapshot, name);
        file.set_if(!demands.is_empty(), "requires", list(&demands));
        if let Some(rotation) = snapshot.running_rotation(key) {
            file.set("rotate_every", span(rotation.schedule.every.into()));
        }
        let wait = self.rules.waits.own(Some(name));
        file.set_if(wait > 0, "cooling_off", span(wait / 1000));
        self.rollback(file, Some(name));
        if let Some(access) = snapshot.access(name) {
            self.grants(file, &table, access);
        }
        for rule in snapshot.approvals.iter().flatten().map(|rule| &rule.value) {
            if rule.key == *name && !rule.grantee.as_ref().is_some_and(|to| snapshot.is_void(to)) {
                self.approval(file.table(&format!("[{table}.approvals]")), rule);
            }
        }
    }

    fn grants(&self, file: &mut Toml, table: &str, access: &SetAccess) {
        let grants = access.grants.iter().filter(|grant| !self.snapshot.is_void(&grant.to));
        let (plain, others): (Vec<_>, Vec<_>) =
            grants.partition(|grant| **grant == KeyGrant::new(grant.to.clone()));
        let (groups, clients): (Vec<_>, Vec<_>) =
            plain.iter().map(|grant| &grant.to).partition(|to| matches!(to, Grantee::Group(_)));
        for (setting, grantees) in [("clients", clients), ("groups", groups)] {
            let names = grantees.iter().map(|to| self.grantee(to).1);
            file.set_if(!grantees.is_empty(), setting, sorted(names));
        }
        for KeyGrant { to, until, operations, required, limits, claims } in others {
            let (kind, name) = self.grantee(to);
            file.table(&format!("[{table}.grants]")).set(kind, quoted(name));
            file.set_if(!operations.is_empty(), "operations", list(operations));
            file.set_if(until.is_some(), "until", quoted(until.unwrap_or_default()));
            let entries = required.iter().map(|r| {
                r.value.as_ref().map_or(r.name.clone(), |value| format!("{}={value}", r.name))
            });
            file.set_if(!required.is_empty(), "context", list(entries));
            for claim in claims {
                let values = if claim.values().is_empty() {
                    quoted(ANY_VALUE)
                } else {
                    list(claim.values())
                };
                file.set(&format!("claims.{}", name_of(claim.name())), values);
            }
            for (name, limit) in [("per_minute", limits.per_minute), ("per_day", limits.per_day)] {
                file.set_if(limit.is_some(), name, limit.unwrap_or(0));
            }
        }
    }

    fn approval(&self, file: &mut Toml, rule: &approvals::Rule) {
        if let Some((kind, name)) = rule.grantee.as_ref().map(|to| self.grantee(to)) {
            file.set(kind, quoted(name));
        }
        let names = rule.approvers.iter().map(|approver| {
            let meant = self.approvers.iter().find(|other| other.name == approver.name);
            if meant == Some(approver) { approver.name.to_string() } else { with_key(approver) }
        });
        file.set("approvers", list(names)).set("needed", rule.needed);
    }

    fn mandate(&self, file: &mut Toml, mandate: &Mandate) {
        let ((kind, name), first) = (self.grantee(&mandate.holder), &mandate.seats[0]);
        let Shape { threshold, absent } = Shape::new(&first.committee, first.q);
        file.table(&format!("mandates.{}", name_of(&mandate.prefix)));
        file.set(kind, quoted(name)).set("quota", mandate.quota);
        file.set_if(mandate.suites.len() < Suite::ALL.len(), "suites", list(&mandate.suites));
        file.set("threshold", threshold).set("allow_absent", absent);
        if omits_nodes(self.snapshot, mandate) {
            let lists = mandate.seats.iter().map(|seat| self.nodes(seat.committee.indices()));
            file.set("committees", format!("[{}]", lists.collect::<Vec<_>>().join(", ")));
        }
        if let Some(group) = &mandate.grant_within {
            file.set("grant_within", quoted(group));
        }
        file.set_if(mandate.until.is_some(), "until", quoted(mandate.until.unwrap_or_default()));
        let is_hybrid = first.committee.seating().is_some();
        file.set_if(is_hybrid != self.rules.is_hybrid, "hybrid", is_hybrid);
        file.set_if(mandate.quick_deletion, "quick_deletion", true);
        file.set_if(mandate.danger_concentrated, "danger_concentrated", true);
        file.set_if(mandate.acknowledge_fragile, "acknowledge_fragile", true);
    }

    /// Returns the setting that names a grantee, and its value.
    fn grantee(&self, to: &Grantee) -> (&'static str, String) {
        match to {
            Grantee::Client { client, name } => ("client", self.client(client, name)),
            Grantee::Group(name) => ("group", name.to_string()),
        }
    }

    fn members(&self, members: &[GroupMember]) -> String {
        let active = members.iter().filter(|member| !self.snapshot.is_revoked(&member.client));
        sorted(active.map(|member| self.client(&member.client, &member.name)))
    }

    /// Returns a client's registered name, since an order may have another.
    fn client(&self, client: &PublicKey, ordered: &PartyName) -> String {
        self.snapshot.client(client).and_then(|c| c.name.as_ref()).unwrap_or(ordered).to_string()
    }

    fn nodes(&self, nodes: impl IntoIterator<Item = NodeIndex>) -> String {
        list(nodes.into_iter().map(|index| self.snapshot.node_name(index)))
    }
}

fn backup(file: &mut Toml, order: &BackupOrder) {
    let Some(generation) = &order.generation else { return };
    file.table("backup").set("threshold", generation.threshold());
    file.set_if(order.coverage != Coverage::all(), "keys", list(order.coverage.patterns()));
    file.set_if(order.danger_concentrated, "danger_concentrated", true);
    file.set_if(order.acknowledge_fragile, "acknowledge_fragile", true);
    file.custodians(generation.custodians());
}
