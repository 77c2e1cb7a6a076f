//! Writes the file that states a cluster as it is.

use super::state::{Key, State};
use quorate_client::backup::{BackupOrder, Coverage, Custodian, CustodianCard};
use quorate_types::{Committee, Grantee, KeyGrant, KeyName, Suite, armor, mandate::Mandate};
use std::{collections::BTreeMap, fmt::Display};

/// The text of a file, table by table.
#[derive(Default)]
pub(crate) struct Toml(pub(crate) String);

pub(super) fn text(state: &State) -> String {
    let keys = || state.keys.iter().filter(|(_, key)| !key.is_an_applications && !key.is_deleted);
    let mut shapes = BTreeMap::<_, usize>::new();
    keys().for_each(|(_, key)| {
        *shapes.entry(shape(&key.create.committee, key.create.q)).or_default() += 1
    });
    let usual = shapes.into_iter().max_by_key(|(_, count)| *count).map(|(shape, _)| shape);
    let mut file = Toml::new(state.cluster.fingerprint());
    if let Some((threshold, absent)) = usual {
        file.table("defaults").set("threshold", threshold).set_if(
            absent > 0,
            "allow_absent",
            absent,
        );
    }
    rules(&mut file, state);
    file.table("clients");
    for (name, key) in
        state.clients.iter().map(|(key, name)| (name, key)).collect::<BTreeMap<_, _>>()
    {
        file.set(&name_of(name), quoted(key));
    }
    for (name, group) in &state.groups {
        let members = group.members.iter().filter_map(|member| state.clients.get(&member.client));
        file.table(&format!("groups.{}", name_of(name))).set("members", sorted(members));
        for issuer in &group.issuers {
            let terms = format!(
                "{{ key = {}, longest = {} }}",
                quoted(issuer.key),
                span(issuer.longest.into())
            );
            file.set(&format!("issuers.{}", name_of(&issuer.name)), terms);
        }
    }
    keys().for_each(|(name, known)| {
        key(&mut file, state, name, known, usual.map_or(0, |(threshold, _)| threshold))
    });
    state
        .mandates
        .values()
        .filter(|(m, _)| !state.is_void(&m.holder))
        .for_each(|(m, _)| mandate(&mut file, state, m));
    state.backup.iter().for_each(|(order, _)| backup(&mut file, order));
    file.0
}

fn rules(file: &mut Toml, state: &State) {
    let rules = &state.rules;
    file.table("rules").set("refresh_every", span(rules.refresh.unwrap_or(0).into()));
    file.set("cooling_off", span(rules.waits.own(None) / 1000)).set_if(
        rules.is_hybrid,
        "hybrid",
        true,
    );
    if let Some((own, least)) = &rules.own {
        file.set("own_nodes", list(own.iter().map(|index| state.node_name(*index))))
            .set("own_threshold", least);
    }
    file.set(
        "readers",
        sorted(rules.readers.iter().filter_map(|reader| state.clients.get(&reader.client))),
    );
}

fn key(file: &mut Toml, state: &State, name: &KeyName, key: &Key, usual: u16) {
    let (create, table) = (&key.create, format!("keys.{}", name_of(name)));
    let (scheme, committee, wait) =
        (create.scheme(), &create.committee, state.rules.waits.own(Some(name)));
    let has_left = committee.indices().any(|index| state.cluster.roster().node(index).is_none());
    file.table(&table).set("purpose", quoted(create.purpose));
    file.set_if(scheme.is_rsa() || create.suite != create.purpose.suite(), "suite", quoted(scheme));
    file.set_if(scheme.is_hybrid(), "hybrid", true);
    file.set_if(committee.threshold().get() != usual, "threshold", committee.threshold());
    file.set_if(
        committee.size() != state.cluster.roster().nodes.len() && !has_left,
        "nodes",
        list(state.node_names(committee)),
    );
    file.set_if(create.rights.exportable, "exportable", true).set_if(
        create.rights.quick_deletion,
        "quick_deletion",
        true,
    );
    if let Some((rotate, _)) = key.rotation.as_ref().filter(|(_, runs)| *runs) {
        file.set("rotate_every", span(rotate.every.into()));
    }
    file.set_if(wait > 0, "cooling_off", span(wait / 1000));
    let grants = key.access.grants.iter().filter(|grant| !state.is_void(&grant.to));
    let (plain, others): (Vec<_>, Vec<_>) =
        grants.partition(|grant| **grant == KeyGrant::new(grant.to.clone()));
    for (list, kind) in [("clients", "client"), ("groups", "group")] {
        let names: Vec<_> = plain
            .iter()
            .map(|g| whom(state, &g.to))
            .filter(|(own, _)| *own == kind)
            .map(|(_, n)| n)
            .collect();
        file.set_if(!names.is_empty(), list, sorted(names));
    }
    for KeyGrant { to, until, operations, required, limits, claims } in others {
        let (kind, name) = whom(state, to);
        file.table(&format!("[{table}.grants]")).set(kind, quoted(name));
        file.set_if(!operations.is_empty(), "operations", list(operations));
        file.set_if(until.is_some(), "until", quoted(until.unwrap_or_default()));
        let entries = required.iter().map(|r| {
            r.value.as_ref().map_or(r.name.clone(), |value| format!("{}={value}", r.name))
        });
        file.set_if(!required.is_empty(), "context", list(entries));
        for claim in claims {
            file.set(&format!("claims.{}", name_of(claim.name())), list(claim.values()));
        }
        for (name, limit) in [("per_minute", limits.per_minute), ("per_day", limits.per_day)] {
            file.set_if(limit.is_some(), name, limit.unwrap_or(0));
        }
    }
    for rule in state
        .rules
        .approvals
        .iter()
        .filter(|r| r.key == *name && !r.grantee.as_ref().is_some_and(|to| state.is_void(to)))
    {
        file.table(&format!("[{table}.approvals]"));
        if let Some((kind, name)) = rule.grantee.as_ref().map(|to| whom(state, to)) {
            file.set(kind, quoted(name));
        }
        file.set("approvers", list(rule.approvers.iter().map(|a| &a.name)))
            .set("needed", rule.needed);
    }
}

fn mandate(file: &mut Toml, state: &State, mandate: &Mandate) {
    let ((kind, name), first) = (whom(state, &mandate.holder), &mandate.seats[0]);
    let (threshold, absent) = shape(&first.committee, first.q);
    file.table(&format!("mandates.{}", name_of(&mandate.prefix)))
        .set(kind, quoted(name))
        .set("quota", mandate.quota);
    file.set_if(mandate.suites.len() < Suite::ALL.len(), "suites", list(&mandate.suites));
    file.set("threshold", threshold).set("allow_absent", absent);
    let committees: Vec<_> =
        mandate.seats.iter().map(|seat| list(state.node_names(&seat.committee))).collect();
    let is_everybody =
        committees.len() == 1 && first.committee.size() == state.cluster.roster().nodes.len();
    file.set_if(!is_everybody, "committees", format!("[{}]", committees.join(", ")));
    if let Some(group) = &mandate.grant_within {
        file.set("grant_within", quoted(group));
    }
    file.set_if(mandate.until.is_some(), "until", quoted(mandate.until.unwrap_or_default()));
    let is_hybrid = first.committee.seating().is_some();
    file.set_if(is_hybrid != state.rules.is_hybrid, "hybrid", is_hybrid).set_if(
        mandate.quick_deletion,
        "quick_deletion",
        true,
    );
    file.set_if(mandate.danger_concentrated, "danger_concentrated", true);
    file.set_if(mandate.acknowledge_fragile, "acknowledge_fragile", true);
}

fn backup(file: &mut Toml, order: &BackupOrder) {
    let Some(generation) = &order.generation else { return };
    file.table("backup").set("threshold", generation.threshold());
    file.set_if(order.coverage != Coverage::all(), "keys", list(order.coverage.patterns()));
    file.set_if(order.danger_concentrated, "danger_concentrated", true);
    file.set_if(order.acknowledge_fragile, "acknowledge_fragile", true)
        .custodians(generation.custodians());
}

impl Toml {
    pub(crate) fn new(fingerprint: &quorate_types::Fingerprint) -> Self {
        Self(format!(
            "# `quorate plan` compares this file with the cluster. It has no secret.\ncluster = \"{fingerprint}\"\n"
        ))
    }

    pub(crate) fn table(&mut self, name: &str) -> &mut Self {
        self.0 += &format!("\n[{name}]\n");
        self
    }

    pub(crate) fn set(&mut self, name: &str, value: impl Display) -> &mut Self {
        self.0 += &format!("{name} = {value}\n");
        self
    }

    pub(crate) fn set_if(&mut self, is_stated: bool, name: &str, value: impl Display) -> &mut Self {
        if is_stated { self.set(name, value) } else { self }
    }

    pub(crate) fn custodians(&mut self, cards: &[CustodianCard]) {
        self.table("backup.custodians");
        for card in cards {
            self.set(
                &name_of(&card.body().name),
                format!("{0}\n{1}{0}", "'".repeat(3), armor::write(Custodian::TITLE, card)),
            );
        }
    }
}

/// Returns the threshold, and the nodes that may be absent.
fn shape(committee: &Committee, q: u16) -> (u16, usize) {
    (committee.threshold().get(), committee.size() - usize::from(q))
}

fn whom(state: &State, to: &Grantee) -> (&'static str, String) {
    match to {
        Grantee::Client { client, name } => {
            ("client", state.clients.get(client).unwrap_or(name).to_string())
        }
        Grantee::Group(name) => ("group", name.to_string()),
    }
}

fn span(seconds: u64) -> String {
    let text = crate::render::span(seconds.try_into().unwrap_or(u32::MAX)).replace(' ', "");
    quoted(if seconds == 0 { "off" } else { &text })
}

fn quoted(value: impl Display) -> String {
    // JSON's strings are TOML's basic ones, which never span lines.
    serde_json::Value::from(value.to_string()).to_string().replace('\u{7f}', "\\u007f")
}

fn name_of(name: impl Display) -> String {
    let name = name.to_string();
    if name.bytes().all(|c| c.is_ascii_alphanumeric() || b"-_".contains(&c)) {
        name
    } else {
        quoted(name)
    }
}

pub(crate) fn list<T: Display>(values: impl IntoIterator<Item = T>) -> String {
    format!("[{}]", values.into_iter().map(quoted).collect::<Vec<_>>().join(", "))
}

fn sorted<T: Display>(values: impl IntoIterator<Item = T>) -> String {
    list(
        values
            .into_iter()
            .map(|value| value.to_string())
            .collect::<std::collections::BTreeSet<_>>(),
    )
}
