//! The founder's description of a new cluster, and the cluster's first file.

use crate::error::Failure;
use quorate_client::{admin::internal, backup::CustodianCard};
use quorate_control::desired::{Source, Toml, Word, list};
use quorate_crypto::{IdentityKey, MAX_COMMITTEE, PublicKey};
use quorate_types::{
    CoordinatorEntry, Endpoint, Fingerprint, Hash, Jurisdiction, Millis, NodeEntry, NodeIndex,
    OperatorEntry, Ownership, PartyName, ProviderName, Roster,
    invitation::{Guest, Site},
};
use serde::Deserialize;
use std::path::Path;

pub(super) const EXAMPLE: &str = include_str!("example.toml");

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Written {
    name: Word,
    operators: Vec<Word>,
    quorum: Option<u16>,
    threshold: Option<u16>,
    #[serde(default)]
    own_nodes: Vec<Word>,
    node: Vec<Node>,
    coordinator: Vec<Coordinator>,
    #[serde(default)]
    custodian: Vec<Custodian>,
    custodians_needed: Option<u16>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Node {
    name: Word,
    endpoint: Word,
    provider: Word,
    home_jurisdiction: Word,
    location: Word,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Coordinator {
    name: Word,
    endpoint: Word,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Custodian {
    name: Word,
    jurisdiction: Word,
}

/// A description that has passed all checks that need no key.
pub(super) struct Description {
    pub(super) text: String,
    /// Everybody, the founder first.
    pub(super) parties: Vec<Guest>,
    pub(super) threshold: u16,
    name: PartyName,
    quorum: u16,
    own_nodes: Vec<String>,
    custodians_needed: u16,
    allow_absent: u16,
}

impl Description {
    pub(super) fn parse(path: &Path, text: String) -> Result<Self, Failure> {
        let source = Source::<Written>::parse(path, text)?;
        let (written, majority) =
            (&source.content, |of: usize| u16::try_from(of / 2 + 1).unwrap_or(u16::MAX));
        let own = written.own_nodes.iter().map(|own| {
            source.choose(
                own,
                "node",
                written.node.iter().map(|node| (node.name.get_ref(), node.name.get_ref().clone())),
            )
        });
        let own_nodes = own.collect::<Result<Vec<_>, _>>()?;
        let outside =
            u16::try_from(written.node.len().saturating_sub(own_nodes.len())).unwrap_or(0);
        let usual = majority(written.node.len().min(MAX_COMMITTEE));
        let mut description = Self {
            parties: parties(&source)?,
            name: source.value(&written.name, |name| PartyName::new(name))?,
            quorum: written.quorum.unwrap_or(majority(written.operators.len())),
            threshold: written.threshold.unwrap_or(if own_nodes.is_empty() {
                usual
            } else {
                usual.max(outside + 1)
            }),
            custodians_needed: written
                .custodians_needed
                .unwrap_or(majority(written.custodian.len())),
            own_nodes,
            allow_absent: 0,
            text: source.text.clone(),
        };
        description.check().map_err(|why| Failure::usage(format!("{}: {why}", path.display())))?;
        Ok(description)
    }

    /// Tries the cluster with made-up keys, so that no mistake shows after people have read out their codes.
    fn check(&mut self) -> Result<(), String> {
        let keys: Vec<_> =
            self.parties.iter().map(|_| IdentityKey::generate(&mut rand::rng()).public()).collect();
        let operators =
            self.parties.iter().zip(&keys).filter(|(party, _)| matches!(party, Guest::Operator(_)));
        let operators =
            operators.map(|(party, key)| OperatorEntry { name: party.name().clone(), key: *key });
        let roster = self.roster(&keys, operators.collect(), [0; 32], Millis(0));
        roster.check().map_err(|error| error.to_string())?;
        let nodes: Vec<u16> =
            roster.nodes.iter().take(MAX_COMMITTEE).map(|node| node.index.get()).collect();
        let committee = internal::committee(&roster, &nodes, self.threshold)
            .map_err(|error| error.to_string())?;
        self.allow_absent = internal::receipts(&committee, 1).is_ok().into();
        let owners = Ownership::from_roster(&roster, &committee);
        if let Some(holding) = owners.concentrated().next() {
            return Err(format!(
                "{} alone would hold {} shares, which are the key",
                holding.holder,
                holding.nodes.len()
            ));
        }
        if let Some(holding) = owners.fragile().next().filter(|_| self.own_nodes.is_empty()) {
            return Err(format!(
                "without {} too few nodes would be left: add nodes elsewhere",
                holding.holder
            ));
        }
        if !self.own_nodes.is_empty()
            && roster.nodes.len() - self.own_nodes.len() >= self.threshold.into()
        {
            return Err(
                "the other nodes reach the threshold without your own: name more, or raise it"
                    .into(),
            );
        }
        let places = self.parties.iter().filter_map(|party| {
            if let Guest::Custodian(_, place) = party { Some(place) } else { None }
        });
        let (places, needed): (Vec<_>, _) = (places.collect(), usize::from(self.custodians_needed));
        let most =
            places.iter().map(|place| places.iter().filter(|other| *other == place).count()).max();
        match most {
            Some(most) if most >= needed || places.len() - most < needed => Err(format!(
                "{needed} custodians restore the keys: no jurisdiction may have so many, and so many must be left without any one"
            )),
            _ => Ok(()),
        }
    }

    /// Returns the first roster. `keys` has one for each party.
    pub(super) fn roster(
        &self,
        keys: &[PublicKey],
        operators: Vec<OperatorEntry>,
        nonce: [u8; 32],
        written_at: Millis,
    ) -> Roster {
        let (mut nodes, mut coordinators) = (Vec::new(), Vec::new());
        for (party, key) in self.parties.iter().cloned().zip(keys.iter().copied()) {
            match party {
                Guest::Node(Site { index, name, endpoint, provider, home, location }) => {
                    nodes.push(NodeEntry {
                        index,
                        name,
                        endpoint,
                        provider,
                        location,
                        home,
                        identity: key,
                    });
                }
                Guest::Coordinator(name, endpoint) => {
                    coordinators.push(CoordinatorEntry { name, endpoint, tls_key: key })
                }
                Guest::Operator(_) | Guest::Custodian(..) => {}
            }
        }
        let (cluster, previous, quorum) = (self.name.clone(), Hash::default(), self.quorum);
        Roster {
            cluster,
            version: 1,
            previous,
            nonce,
            written_at,
            nodes,
            coordinators,
            operators,
            quorum,
        }
    }

    /// Returns the file with which the cluster becomes safe.
    pub(super) fn first_file(
        &self,
        fingerprint: &Fingerprint,
        custodians: &[CustodianCard],
    ) -> String {
        let mut file = Toml::new(fingerprint);
        file.set("authoritative", "true   # `plan --check` also fails on what this file omits");
        file.table("defaults")
            .set("threshold", self.threshold)
            .set("allow_absent", self.allow_absent);
        file.table("rules").set("refresh_every", "\"30d\"").set("cooling_off", "\"48h\"");
        match self.own_nodes.is_empty() {
            true => file.set(
                "# own_nodes",
                "[]   # nodes that you run yourself: then no key can be used without one",
            ),
            false => file.set("own_nodes", list(&self.own_nodes)),
        };
        file.table("clients").set("# shop", "\"KEY\"   # as `quorate client keygen` prints it");
        file.0 += "\n# [keys.invoices]\n# purpose = \"decrypt\"\n# clients = [\"shop\"]\n";
        if !custodians.is_empty() {
            file.table("backup").set("threshold", self.custodians_needed).custodians(custodians);
        }
        file.0
    }

    /// Returns the lines for what a roster does not state.
    pub(super) fn settings(&self, custodians: usize) -> Vec<String> {
        let (needed, own) = (self.custodians_needed, self.own_nodes.join(", "));
        let mut lines = vec![format!("  a key needs {} nodes", self.threshold)];
        lines.extend(self.has_own_nodes().then(|| format!("  the owner's own nodes are {own}")));
        lines
            .extend((custodians > 0).then(|| {
                format!("  any {needed} of {custodians} custodians can restore the keys")
            }));
        lines
    }

    pub(super) fn has_own_nodes(&self) -> bool {
        !self.own_nodes.is_empty()
    }
}

fn parties(source: &Source<Written>) -> Result<Vec<Guest>, Failure> {
    let (written, mut seen) = (&source.content, std::collections::BTreeSet::new());
    let mut name = |word: &Word| match seen.insert(word.get_ref().clone()) {
        true => source.value(word, |name| PartyName::new(name)),
        false => Err(source.mistake(word.span(), "two parties have this name")),
    };
    let endpoint = |word| source.value(word, |text| Endpoint::new(text));
    let mut parties = written
        .operators
        .iter()
        .map(|word| name(word).map(Guest::Operator))
        .collect::<Result<Vec<_>, _>>()?;
    for coordinator in &written.coordinator {
        parties
            .push(Guest::Coordinator(name(&coordinator.name)?, endpoint(&coordinator.endpoint)?));
    }
    for (index, node) in (1..=u16::MAX).zip(&written.node) {
        parties.push(Guest::Node(Site {
            index: NodeIndex::new(index).map_err(Failure::usage)?,
            name: name(&node.name)?,
            endpoint: endpoint(&node.endpoint)?,
            provider: source.value(&node.provider, |text| ProviderName::new(text))?,
            home: source.value(&node.home_jurisdiction, Jurisdiction::assigned)?,
            location: source.value(&node.location, Jurisdiction::assigned)?,
        }));
    }
    for custodian in &written.custodian {
        parties.push(Guest::Custodian(
            name(&custodian.name)?,
            source.value(&custodian.jurisdiction, Jurisdiction::assigned)?,
        ));
    }
    Ok(parties)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unsafe_description_is_refused_before_any_invitation() {
        let parse = |text: String| {
            Description::parse(Path::new("f"), text).map_err(|failure| failure.to_string())
        };
        let example = parse(EXAMPLE.into()).unwrap();
        assert_eq!(
            (example.parties.len(), example.threshold, example.quorum, example.allow_absent),
            (13, 3, 2, 1)
        );
        let refusal = |text| parse(text).err().unwrap();
        assert!(
            refusal(EXAMPLE.replace("\"NO\"", "\"DE\"").replace("\"CA\"", "\"DE\""))
                .contains("alone")
        );
        assert!(refusal(EXAMPLE.replace("\"node-2\"", "\"node-1\"")).contains("two parties"));
        assert!(refusal(EXAMPLE.replace("\"IS\"", "\"NZ\"")).contains("custodians"));
    }
}
