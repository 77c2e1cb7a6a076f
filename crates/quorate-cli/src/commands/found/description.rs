//! The founder's description of a new cluster, and the cluster's first file.

mod check;

use crate::{commands::cluster::init::first_file, error::Failure};
use quorate_client::{backup::CustodianCard, founding::with_settings};
use quorate_control::desired::{Source, Toml, Word, list, quoted};
use quorate_crypto::{
    MAX_COMMITTEE, PublicKey,
    hash::{Label, hash32},
};
use quorate_types::{
    CoordinatorEntry, Fingerprint, Hash, Jurisdiction, Millis, NodeEntry, NodeIndex, OperatorEntry,
    PartyName, ProviderName, Roster,
    authority::seal::founding_nonce,
    invitation::{Guest, Site},
};
use serde::Deserialize;
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

pub(super) const EXAMPLE: &str = include_str!("example.toml");

/// Precedes a description whose roster states the homes' settings. An earlier release would build another
/// roster, and instead shows this line as a mistake before anybody reads a code.
const PREAMBLE: &str =
    "release = 'the founder has a later one: upgrade quorate, and repeat this command'\n";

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
    #[serde(default)]
    defaults: Waivers,
    #[serde(default)]
    backup: Waivers,
    #[serde(default)]
    accept: BTreeMap<Word, Word>,
}

/// The risks that the nodes or the custodians may have, as in the same tables of the cluster's file.
#[derive(Clone, Copy, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Waivers {
    danger_concentrated: bool,
    acknowledge_fragile: bool,
}

impl Waivers {
    fn names(self) -> impl Iterator<Item = &'static str> {
        let concentrated = self.danger_concentrated.then_some("danger_concentrated");
        concentrated.into_iter().chain(self.acknowledge_fragile.then_some("acknowledge_fragile"))
    }

    fn write(self, file: &mut Toml) -> &mut Toml {
        self.names().fold(file, |file, name| file.set(name, true))
    }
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
#[derive(Clone)]
pub(super) struct Description {
    text: String,
    /// Everybody, the founder first.
    pub(super) parties: Vec<Guest>,
    pub(super) threshold: u16,
    /// Whether the roster states the homes' settings. It does not if an operator has release 0.1.2.
    pub(super) states_settings: bool,
    name: PartyName,
    quorum: u16,
    own_nodes: Vec<String>,
    custodians_needed: u16,
    /// The nodes of a new key.
    committee: Vec<PartyName>,
    allow_absent: u16,
    defaults: Waivers,
    backup: Waivers,
    accept: BTreeMap<Word, Word>,
}

impl Description {
    pub(super) fn parse(path: &Path, text: String) -> Result<Self, Failure> {
        let source = Source::<Written>::parse(path, text)?;
        let (written, majority) =
            (&source.content, |of: usize| u16::try_from(of / 2 + 1).unwrap_or(u16::MAX));
        source.check_risks(&written.accept)?;
        let mut named = BTreeSet::new();
        let own = written.own_nodes.iter().map(|own| {
            if !named.insert(own.get_ref()) {
                return Err(source.mistake(own.span(), "an own node is named twice"));
            }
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
            states_settings: true,
            own_nodes,
            committee: Vec::new(),
            allow_absent: 0,
            defaults: written.defaults,
            backup: written.backup,
            accept: written.accept.clone(),
            text: source.text.clone(),
        };
        description.check().map_err(|why| Failure::usage(format!("{}: {why}", path.display())))?;
        Ok(description)
    }

    /// Returns the letter in which the founder sends the description.
    pub(super) fn letter(&self) -> String {
        format!("{}{}", if self.states_settings { PREAMBLE } else { "" }, self.text)
    }

    /// Returns the description from which this operator's release 0.1.2 builds the same roster; `None`
    /// if that release could not show all of it. The nonce covers the operator's name.
    pub(super) fn for_earlier_release(&self, operator: &Guest) -> Option<Self> {
        let waivers = self.defaults.names().chain(self.backup.names()).count() + self.accept.len();
        let text = earlier_line(operator) + &self.text;
        (waivers == 0).then(|| Self { text, states_settings: false, ..self.clone() })
    }

    /// Returns whether the founder has taken this operator's program for release 0.1.2.
    pub(super) fn is_for_earlier_release(&self, operator: &Guest) -> bool {
        self.text.starts_with(&earlier_line(operator))
    }

    /// Reads that letter. If a relay removes the preamble, the founder's roster has another nonce.
    pub(super) fn from_letter(letter: &str) -> Result<Self, Failure> {
        let text = letter.strip_prefix(PREAMBLE);
        let read =
            Self::parse(Path::new("the founder's description"), text.unwrap_or(letter).into())?;
        Ok(Self { states_settings: text.is_some(), ..read })
    }

    /// Returns the first roster's nonce, by which its signatures cover the whole description.
    pub(super) fn nonce(&self) -> [u8; 32] {
        let hash = hash32(Label::BOARD_HASH, &[b"QFND", self.text.as_bytes()]);
        let nonce = founding_nonce(hash);
        if self.states_settings { with_settings(nonce, self.threshold) } else { nonce }
    }

    /// Returns the first roster. `keys` has one for each party.
    pub(super) fn roster(
        &self,
        keys: &[PublicKey],
        operators: Vec<OperatorEntry>,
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
            nonce: self.nonce(),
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
        file.table("defaults")
            .set("threshold", self.threshold)
            .set("allow_absent", self.allow_absent);
        let nodes = self.parties.iter().filter(|party| matches!(party, Guest::Node(_))).count();
        self.defaults.write(&mut file).set_if(
            self.committee.len() < nodes,
            "nodes",
            list(&self.committee),
        );
        first_file::add_rules(&mut file);
        match self.own_nodes.is_empty() {
            true => file.set(
                "# own_nodes",
                "[]   # nodes that you run yourself: then no key can be used without one",
            ),
            false => file.set("own_nodes", list(&self.own_nodes)),
        };
        file.table("clients").set("# shop", "\"KEY\"   # as `quorate client keygen` prints it");
        file.0 += "\n# [keys.invoices]\n# purpose = \"wrap\"\n# clients = [\"shop\"]\n";
        if !custodians.is_empty() {
            file.table("backup").set("threshold", self.custodians_needed);
            self.backup.write(&mut file).custodians(custodians);
        }
        if !self.accept.is_empty() {
            file.table("accept");
        }
        for (risk, reason) in &self.accept {
            file.set(risk.get_ref(), quoted(reason.get_ref()));
        }
        file.0
    }

    /// Returns the lines for what a roster does not state.
    pub(super) fn settings(&self) -> Vec<String> {
        let custodians = self.seed_countries().len();
        let (needed, own) = (self.custodians_needed, self.own_nodes.join(", "));
        let mut lines = vec![format!("  a key needs {} nodes", self.threshold)];
        lines.extend(self.has_own_nodes().then(|| format!("  the owner's own nodes are {own}")));
        lines
            .extend((custodians > 0).then(|| {
                format!("  any {needed} of {custodians} custodians can restore the keys")
            }));
        for (holders, waivers) in [("nodes", self.defaults), ("custodians", self.backup)] {
            lines.extend(waivers.names().map(|name| format!("  WAIVED for the {holders}: {name}")));
        }
        for (risk, reason) in &self.accept {
            lines.push(format!("  ACCEPTED risk {}: {:?}", risk.get_ref(), reason.get_ref()));
        }
        let unstated = "  an operator has release 0.1.2, so later homes get no default threshold";
        lines.extend((!self.states_settings).then(|| unstated.into()));
        lines
    }

    fn seed_countries(&self) -> Vec<Jurisdiction> {
        let country = |party: &Guest| {
            if let Guest::Custodian(_, place) = party { Some(place.country()) } else { None }
        };
        self.parties.iter().filter_map(country).collect()
    }

    pub(super) fn has_own_nodes(&self) -> bool {
        !self.own_nodes.is_empty()
    }
}

fn earlier_line(operator: &Guest) -> String {
    format!("# {} has release 0.1.2\n", operator.name())
}

fn parties(source: &Source<Written>) -> Result<Vec<Guest>, Failure> {
    let (written, mut seen) = (&source.content, BTreeSet::new());
    let mut name = |word: &Word| match seen.insert(word.get_ref().clone()) {
        true => source.value(word, |name| PartyName::new(name)),
        false => Err(source.mistake(word.span(), "two parties have this name")),
    };
    let endpoint = |word| source.value(word, check::endpoint);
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
    fn each_release_of_a_founder_has_its_nonce() {
        let own = Description::parse(Path::new("example"), EXAMPLE.into()).unwrap();
        assert_eq!(Description::from_letter(&own.letter()).unwrap().nonce(), own.nonce());
        let earlier = founding_nonce(hash32(Label::BOARD_HASH, &[b"QFND", EXAMPLE.as_bytes()]));
        assert_eq!(Description::from_letter(EXAMPLE).unwrap().nonce(), earlier);
        // An earlier release parses the whole letter.
        let refusal = Description::parse(Path::new("letter"), own.letter()).err().unwrap();
        assert!(refusal.message.contains(PREAMBLE.trim()), "{refusal}");
    }
}
