//! Writes the model's file as `cluster.toml`. JSON's strings, numbers and lists are TOML's too.

use super::{
    Life,
    commands::{CUSTODIANS, has_conditions},
};
use crate::{
    failure::Result,
    model::{COOLING_OFF, File, Terms},
    step::{Grantee, Name, Nodes, Party, Scheme, Scope, Setting::*},
};
use quorate_client::Home;
use serde_json::{Value, json};
use std::{fmt::Display, fs};

#[derive(Default)]
struct Toml(String);

impl Life {
    pub(super) fn write_file(&self, path: &str, file: &File) -> Result {
        let mut toml = Toml::default();
        toml.state(
            "authoritative",
            (!self.model.is_earlier_release).then_some(file.is_authoritative),
        );
        self.write_rules(&mut toml, file);
        self.write_clients(&mut toml, file);
        file.keys.keys().for_each(|name| self.write_key(&mut toml, file, *name));
        self.write_mandate(&mut toml, file);
        self.write_backup(&mut toml, file)?;
        self.world.note(&format!("{path}:\n{}", toml.0));
        Ok(fs::write(self.world.path(path), toml.0)?)
    }

    fn write_rules(&self, toml: &mut Toml, file: &File) {
        let span = |is_on, span: &str| json!(if is_on { span } else { "off" });
        let own = |is_on| self.node_names((1..=3).filter(|_| is_on).collect());
        let wait = format!("{COOLING_OFF}h");
        toml.table("rules")
            .state("refresh_every", file.wants(RefreshRule).map(|is_on| span(is_on, "30d")))
            .state("cooling_off", file.wants(CoolingOff(None)).map(|is_on| span(is_on, &wait)))
            .state("hybrid", file.wants(HybridRule))
            .state("own_nodes", file.wants(OwnerRule).map(own))
            .state("own_threshold", file.has(OwnerRule).then_some(4))
            .state("readers", file.wants(Reader).map(|is_on| names(is_on.then_some(Party::Eve))));
    }

    fn write_clients(&self, toml: &mut Toml, file: &File) {
        let key = |name: &str| {
            let home = Home::open(self.world.path(name)).expect("each client has a home");
            json!(home.identity(None).expect("it has no passphrase").public().to_string())
        };
        for (table, is_on) in [("revoked", false), ("clients", true)] {
            toml.table(table);
            for party in Party::ALL.into_iter().filter(|p| file.wants(Client(*p)) == Some(is_on)) {
                toml.set(&party.to_string(), key(&party.to_string()));
            }
        }
        toml.set("approver", key("approver"));
        let members = [Party::Ann, Party::Eve].into_iter().filter(|p| file.has(Member(*p)));
        let issuer = || format!("{{ key = {}, longest = \"1d\" }}", key("issuer"));
        toml.table("groups.web")
            .set("members", names(members.map(|p| p.to_string()).chain(["approver".into()])))
            .state("issuers.issuer", file.has(Member(Party::Issuer)).then(issuer));
    }

    fn write_key(&self, toml: &mut Toml, file: &File, name: Name) {
        let Terms { scheme, committee, allows_absence } = file.keys[&name];
        let (field, kind) = suite(scheme);
        let granted = || Grantee::ALL.into_iter().filter(|to| file.has(Granted(name, *to)));
        let clients = granted().filter(|to| to.caller().is_none()).filter_map(Grantee::party);
        let is_new = !self.model.keys.contains_key(&name);
        let wait = json!(format!("{COOLING_OFF}h"));
        toml.table(&format!("keys.{name}"))
            .set(field, json!(kind))
            .set("hybrid", scheme.is_hybrid())
            .set("exportable", scheme == Scheme::Decrypt)
            .set("threshold", committee.threshold)
            .set("nodes", self.node_names(committee.nodes))
            .state("allow_absent", (allows_absence && is_new).then_some(1))
            .state("disabled", file.wants(Disabled(name)))
            .state("rotate_every", file.has(Schedule(name)).then_some(json!("366d")))
            .state("cooling_off", file.has(CoolingOff(Some(name))).then_some(wait))
            .set("clients", names(clients))
            .set("groups", names(file.has(Granted(name, Grantee::Group)).then_some("web")));
        if granted().any(|to| to.caller().is_some()) {
            let has_conditions = has_conditions(scheme, Grantee::Billing);
            toml.table(&format!("[keys.{name}.grants]"))
                .set("client", json!("gateway"))
                .state("context", has_conditions.then(|| names(["app"])))
                .state("operations", has_conditions.then(|| names(["decrypt"])))
                .state("per_minute", has_conditions.then_some(100_000))
                .state("per_day", has_conditions.then_some(1_000_000))
                .set("claims.caller", names(granted().filter_map(Grantee::caller)));
        }
        for scope in [Scope::Everybody, Scope::Group] {
            if file.has(Approval(name, scope)) {
                toml.table(&format!("[keys.{name}.approvals]"))
                    .state("group", (scope == Scope::Group).then_some(json!("web")))
                    .set("approvers", names(["approver"]));
            }
        }
    }

    fn write_mandate(&self, toml: &mut Toml, file: &File) {
        let Some(is_on) = file.wants(Mandate) else { return };
        toml.table("mandates.\"shop/\"").set("quota", if is_on { 20 } else { 0 });
        if let Some(committee) = file.mandate.filter(|_| is_on) {
            toml.set("client", json!("client"))
                .set("grant_within", json!("web"))
                .set("hybrid", false)
                .set("threshold", committee.threshold)
                .set("committees", json!([self.node_names(committee.nodes)]))
                .set("allow_absent", committee.mandated_absences());
        }
    }

    fn write_backup(&self, toml: &mut Toml, file: &File) -> Result {
        let Some(is_on) = file.wants(Backups) else { return Ok(()) };
        if !is_on {
            toml.table("backup").set("off", true);
            return Ok(());
        }
        let is_new = !self.model.expected().has(Backups);
        let folder = if is_new { self.file("seeds") } else { format!("seeds-{}", self.generation) };
        if !self.world.path(&folder).exists() {
            self.make_seeds()?;
        }
        toml.table("backup").set("threshold", 2).table("backup.custodians");
        for name in CUSTODIANS {
            let card = fs::read_to_string(self.world.path(&format!("{folder}/{name}.card")))?;
            toml.set(name, json!(card));
        }
        Ok(())
    }

    fn node_names(&self, nodes: Nodes) -> Value {
        let home = Home::open(self.world.path(&self.operator())).expect("an operator has a home");
        let all = home.cluster().roster().nodes.iter();
        names(all.filter(|node| nodes.has(node.index.get() as u8)).map(|node| &node.name))
    }
}

impl Toml {
    fn table(&mut self, name: &str) -> &mut Self {
        self.0 += &format!("[{name}]\n");
        self
    }

    fn set(&mut self, name: &str, value: impl Display) -> &mut Self {
        self.state(name, Some(value))
    }

    fn state(&mut self, name: &str, value: Option<impl Display>) -> &mut Self {
        self.0.extend(value.map(|value| format!("{name} = {value}\n")));
        self
    }
}

fn names(names: impl IntoIterator<Item = impl Display>) -> Value {
    names.into_iter().map(|name| name.to_string()).collect()
}

fn suite(scheme: Scheme) -> (&'static str, &'static str) {
    match scheme {
        Scheme::Decrypt | Scheme::Hybrid => ("purpose", "decrypt"),
        Scheme::Wrap | Scheme::HybridWrap => ("purpose", "wrap"),
        Scheme::Derive => ("purpose", "derive"),
        Scheme::Ed25519 => ("purpose", "sign"),
        Scheme::P256 => ("suite", "ecdsa-p256"),
        Scheme::Secp256k1 => ("suite", "ecdsa-secp256k1"),
        Scheme::Rsa => ("suite", "rsa-2048"),
        Scheme::RsaOaep => ("suite", "rsa-oaep-2048"),
    }
}
