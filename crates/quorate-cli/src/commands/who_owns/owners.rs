//! The part of a key's custody that needs no grant: its certificates, and the backup orders.

use super::own_nodes::Dependence;
use crate::{
    commands::key::{
        backups,
        copies::{Exports, imported_line, is_imported},
    },
    error::Failure,
    io::output::{Render, joined},
    render::{self, backups::Recovered, engine::FirstEngine},
};
use quorate_client::{
    Client, Key,
    admin::internal::{Backups, KeyBackups},
};
use quorate_types::{Cluster, SetKeyState};
use serde_json::{Value, json};
use std::sync::Arc;

pub(crate) struct Owners {
    cluster: Arc<Cluster>,
    key: Key,
    /// Older versions count too, because they still open their ciphertexts.
    versions: Vec<Key>,
    exports: Exports,
    backups: Backups,
    /// `None` without a rule that names the owner's nodes.
    dependence: Option<Dependence>,
}

impl Owners {
    pub(crate) async fn read(client: &Client, name: &str) -> Result<Self, Failure> {
        let key = client.key(name).await?;
        let cluster = client.cluster();
        let versions = client.versions(&key).await?;
        render::unreachable::warn(client, &versions).await;
        let (exports, backups, dependence) = tokio::join!(
            Exports::read(client, &versions),
            Box::pin(backups::read_signed(client)),
            Box::pin(Dependence::read(client, &versions)),
        );
        Ok(Self { cluster, key, versions, exports, backups: backups?, dependence })
    }

    pub(super) fn custodians(&self) -> KeyBackups<'_> {
        self.backups.about(self.key.name(), backups::least_threshold(&self.versions))
    }

    fn recovered(&self) -> Option<Recovered> {
        backups::recovery(&self.cluster, &self.versions)
    }

    /// Returns what a statement's evidence cannot show: the ways to use the key that leave no log.
    pub(super) fn unlogged_lines(&self) -> Vec<String> {
        let custodians = self.custodians();
        let mut lines = custodians.coalition_sentences();
        lines.extend(custodians.custodian_lines());
        lines.extend(custodians.unknown_line());
        lines.extend(self.recovered().as_ref().map(Recovered::sentence));
        lines
    }

    /// Returns what the pinned records say about hybrid versions.
    pub(super) fn hybrid_lines(&self) -> Vec<String> {
        let versions = || self.versions.iter().map(Key::public);
        let seats = render::hybrid::seat_sentences(&self.cluster, versions());
        render::hybrid::protection(versions()).into_iter().chain(seats).collect()
    }

    pub(super) fn first_engine(&self, state: Option<&SetKeyState>) -> Option<FirstEngine> {
        FirstEngine::new(&self.cluster, &self.key, state)
    }

    fn holders(&self) -> (Vec<String>, Value) {
        let custodians = self.custodians().coalition_sentences();
        render::ownership_in_brief(self.cluster.roster(), &self.key.public().committee, &custodians)
    }

    /// Returns the answer under the owner's rule for the console: the first line, the ways around, and
    /// the lines about the own nodes.
    pub(crate) fn answer_json(&self) -> Option<Value> {
        let (dependence, (headline, exceptions)) = (self.dependence.as_ref()?, self.answer());
        Some(json!({
            "headline": headline, "exceptions": exceptions,
            "nodes": dependence.node_lines(self.cluster.roster()),
        }))
    }

    /// Returns the first line, and the warnings that go directly below it.
    fn answer(&self) -> (String, Vec<String>) {
        let name = self.key.name();
        let custodians = self.custodians();
        let imported = self.versions.iter().filter(|version| is_imported(version));
        let mut outside = self.exports.lines();
        outside.extend(imported.map(|version| imported_line(&self.key, version)));
        let mut warnings = Vec::new();
        let headline = if let Some(dependence) = &self.dependence {
            let has_ways_around = !outside.is_empty() || !custodians.is_unrecoverable();
            warnings.extend(dependence.exceptions(name.as_str(), self.cluster.roster()));
            warnings.extend(custodians.headline());
            dependence.headline(name.as_str(), has_ways_around)
        } else if outside.is_empty() {
            custodians.headline().unwrap_or_else(|| format!("Nobody alone owns {name}."))
        } else {
            format!("Whoever has {name} outside of its nodes can use it alone, unseen:")
        };
        warnings.extend(outside.into_iter().rev());
        warnings.extend(custodians.unknown_line());
        warnings.extend(self.recovered().as_ref().map(Recovered::sentence));
        (headline, warnings)
    }
}

impl Render for Owners {
    fn text(&self) -> String {
        let (headline, warnings) = self.answer();
        let mut lines = vec![headline];
        // The exceptions to the rule are a list, which an empty line ends.
        if self.dependence.is_some() && !warnings.is_empty() {
            lines.extend(warnings.iter().map(|line| format!("  - {line}")).chain([String::new()]));
        } else {
            lines.extend(warnings);
        }
        lines.extend(self.dependence.iter().flat_map(|d| d.node_lines(self.cluster.roster())));
        lines.extend(self.holders().0);
        lines.extend(self.custodians().custodian_lines());
        lines.join("\n")
    }

    fn json(&self) -> Value {
        let copies = json!({
            "key": self.key.name().as_str(),
            "imported": self.versions.iter().any(is_imported),
            "exports": self.exports.json(),
            "owner": self.dependence.as_ref().map(|d| d.json(self.cluster.roster())),
            "backup": self.custodians().json(),
            "recovered": self.recovered().as_ref().map(Recovered::json),
        });
        joined([self.holders().1, copies])
    }
}
