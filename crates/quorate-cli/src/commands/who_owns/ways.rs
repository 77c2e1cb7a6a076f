//! The five ways to a key, and the providers and jurisdictions that could take each.
//!
//! This is pure, and part of version 2 of the statement's format: a verifier computes it again.

mod search;
#[cfg(test)]
mod tests;
mod wording;

use self::search::Coalitions;
use super::sections;
use crate::render::{backups::Recovered, destruction::Destruction};
use quorate_types::{
    Cluster, Committee, Grantee, Holder, Jurisdiction, KeyCustody, Member, Millis, NodeEntry,
    PartyName, ProviderName, SetAccess,
    custody::stated::{Custodians, Declaration, Role, Stated, Subject},
};
use std::collections::{BTreeMap, BTreeSet};

/// All ways to one key.
pub(crate) struct Ways {
    /// In the order of [`Kind`].
    all: [Way; 5],
    /// Whether a version was imported or exported, so that somebody needs none of the ways.
    pub(super) is_copied: bool,
    /// Whether the disks from before a recovery may hold shares.
    is_recovered: bool,
    /// Whether one holder has ever had enough share slots of a post-quantum version.
    has_concentrated_seats: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Nodes,
    /// A share is reached through its machine or through a login, so this includes the nodes.
    Administrators,
    Operators,
    Custodians,
    Clients,
}

struct Way {
    kind: Kind,
    /// Each one is enough: a version's committee, a generation of custodians, a client.
    quorums: Vec<Quorum>,
    /// Whether there are certainly no further quorums.
    is_complete: bool,
    coalitions: Coalitions,
}

/// At most 64 parties, of whom `threshold` can use the key.
struct Quorum {
    threshold: usize,
    parties: Vec<Party>,
}

struct Party {
    name: String,
    /// Those who could compel the party, by a roster or an enrolment file.
    recorded: BTreeSet<Holder>,
    /// Those who could compel it, by a declaration.
    declared: BTreeSet<Holder>,
    /// Whether there may be others.
    is_unknown: bool,
}

/// Whether one provider or jurisdiction alone could take a way, from the worst answer to the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Verdict {
    Concentrated,
    /// It depends on what is unknown.
    Unknown,
    /// None could, whoever can compel the unknown parties.
    Spread,
    /// The way has no party.
    Closed,
}

impl Ways {
    /// `committees` are those of the key's versions, and `grantees` is `None` if they are unknown.
    pub(crate) fn new(
        cluster: &Cluster,
        committees: &[&Committee],
        grantees: Option<&[Subject]>,
        stated: &Stated,
    ) -> Self {
        let places = Places::new(cluster, stated);
        let mut distinct = BTreeSet::new();
        let mut committees = committees.to_vec();
        committees.retain(|committee| {
            let members = Vec::from_iter(committee.members().iter().map(|member| member.identity));
            distinct.insert((committee.threshold().get(), members))
        });
        let holding = |party: &dyn Fn(&Member) -> Party| {
            Vec::from_iter(committees.iter().map(|committee| Quorum {
                threshold: committee.threshold().as_usize(),
                parties: committee.members().iter().map(party).collect(),
            }))
        };
        let roster = cluster.roster();
        let operators =
            roster.operators.iter().map(|o| places.party(Role::Operator, &o.plain_name()));
        let operators = Quorum { threshold: roster.quorum.into(), parties: operators.collect() };
        let clients: BTreeSet<_> =
            grantees.into_iter().flatten().chain(stated.mandate_holders.iter().flatten()).collect();
        let clients = clients.into_iter().map(|client| Quorum {
            threshold: 1,
            parties: vec![places.party(client.role, &client.name)],
        });
        let custodians = stated.generations.iter().map(custodians).collect();
        let are_clients_known = grantees.is_some() && stated.mandate_holders.is_some();
        let all = [
            Way::new(Kind::Nodes, holding(&|member| places.node(member)), true),
            Way::new(Kind::Administrators, holding(&|member| places.administered(member)), true),
            Way::new(Kind::Operators, vec![operators], true),
            Way::new(Kind::Custodians, custodians, stated.are_custodians_known),
            Way::new(Kind::Clients, clients.collect(), are_clients_known),
        ];
        Self { all, is_copied: false, is_recovered: false, has_concentrated_seats: false }
    }

    /// Returns the ways to the versions of a custody, with the grants of `access` at `now`. The nodes
    /// of a version count until `destructions` prove that they have destroyed it.
    pub(crate) fn from_custody(
        custody: &KeyCustody,
        access: &SetAccess,
        now: Millis,
        stated: &Stated,
        destructions: &[Destruction],
    ) -> Self {
        let versions = || custody.versions.iter().map(|(birth, epoch)| (birth, epoch));
        let committees = (versions().rev().map(|(_, epoch)| epoch.public()))
            .filter(|v| !destructions.iter().any(|d| d.is_proven && d.version == v.version))
            .map(|version| &version.committee);
        let grantees = grantees(custody, access, now);
        let Self { mut all, .. } =
            Self::new(&custody.cluster, &Vec::from_iter(committees), Some(&grantees), stated);
        // A newer order may have granted the key to others.
        all[Kind::Clients as usize].is_complete &= custody.confirmed_at().is_some();
        Self {
            all,
            is_copied: !sections::copies(custody).is_empty(),
            is_recovered: Recovered::find(&custody.cluster, versions()).is_some(),
            has_concentrated_seats: sections::has_concentrated_seats(custody),
        }
    }

    /// Returns whether one provider or jurisdiction alone is known to reach the key.
    ///
    /// A granted client does not count, since using the key alone is what its grant is for.
    pub(crate) fn is_concentrated(&self) -> bool {
        self.shared().iter().any(|way| way.verdict() == Verdict::Concentrated)
    }

    /// Returns the ways that are meant to need several parties.
    fn shared(&self) -> &[Way] {
        &self.all[..Kind::Clients as usize]
    }

    fn way(&self, kind: Kind) -> &Way {
        &self.all[kind as usize]
    }

    /// Returns the minimal coalitions that could take any way.
    fn coalitions(&self) -> Coalitions {
        Coalitions::merge(self.all.iter().map(|way| way.coalitions.clone()))
    }
}

impl Way {
    fn new(kind: Kind, quorums: Vec<Quorum>, is_complete: bool) -> Self {
        Self { kind, coalitions: Coalitions::search(&quorums), quorums, is_complete }
    }

    /// Returns those who are known to reach a quorum alone.
    fn alone(&self) -> BTreeSet<&Holder> {
        let alone = self.quorums.iter().flat_map(|quorum| {
            let holdings = quorum.holdings().into_iter();
            holdings.filter(|(_, parties)| quorum.is_reached(*parties)).map(|(holder, _)| holder)
        });
        alone.collect()
    }

    /// Judges the worst case, in which one holder can also compel every unknown party. So the
    /// verdict never gains an assurance by knowing less.
    fn verdict(&self) -> Verdict {
        let may_be_reached = |quorum: &Quorum| {
            let unknown = (0..).zip(&quorum.parties).filter(|(_, party)| party.is_unknown);
            let unknown = unknown.fold(0, |parties, (at, _)| parties | 1 << at);
            let mut holdings = quorum.holdings().into_values().chain([0]);
            holdings.any(|parties| quorum.is_reached(parties | unknown))
        };
        if !self.alone().is_empty() {
            Verdict::Concentrated
        } else if !self.is_complete || self.quorums.iter().any(may_be_reached) {
            Verdict::Unknown
        } else if self.quorums.is_empty() {
            Verdict::Closed
        } else {
            Verdict::Spread
        }
    }

    fn parties(&self) -> impl Iterator<Item = &Party> {
        self.quorums.iter().flat_map(|quorum| &quorum.parties)
    }

    /// Returns the names of the parties whom unknown others could compel.
    fn unknown(&self) -> BTreeSet<&str> {
        self.parties().filter(|party| party.is_unknown).map(|party| party.name.as_str()).collect()
    }
}

impl Quorum {
    /// Returns each holder with a bit for each party that it could compel.
    fn holdings(&self) -> BTreeMap<&Holder, u64> {
        let mut holdings = BTreeMap::new();
        for (at, party) in self.parties.iter().enumerate() {
            for holder in party.recorded.iter().chain(&party.declared) {
                *holdings.entry(holder).or_default() |= 1 << at;
            }
        }
        holdings
    }

    fn is_reached(&self, parties: u64) -> bool {
        parties.count_ones() as usize >= self.threshold
    }
}

/// Looks up who could compel a party.
struct Places<'a> {
    cluster: &'a Cluster,
    declarations: BTreeMap<&'a Subject, &'a Declaration>,
    /// One spelling for each company.
    firms: BTreeMap<String, &'a ProviderName>,
}

impl<'a> Places<'a> {
    fn new(cluster: &'a Cluster, stated: &'a Stated) -> Self {
        let rosters = (1..=cluster.roster().version).filter_map(|at| cluster.roster_at(at));
        let providers = rosters.flat_map(|(roster, _)| &roster.nodes).map(|node| &node.provider);
        let hosts = stated.declarations.iter().flat_map(|d| d.hosts.iter().flatten());
        Self {
            cluster,
            declarations: stated.declarations.iter().map(|d| (&d.subject, d)).collect(),
            // The last spelling wins, which is that of the newest roster.
            firms: hosts.chain(providers).map(|name| (name.firm(), name)).collect(),
        }
    }

    fn provider(&self, name: &ProviderName) -> Holder {
        Holder::Provider(self.firms.get(&name.firm()).copied().unwrap_or(name).clone())
    }

    /// A member that has left the roster still counts, since its disk may have the share.
    fn node(&self, member: &Member) -> Party {
        let entry = self.cluster.entry_of(&member.identity);
        let holders = |node: &NodeEntry| {
            [self.provider(&node.provider), country(&node.location), country(&node.home)]
        };
        let name = match entry {
            Some(node) if self.is_current(member) => node.name.to_string(),
            Some(node) => format!("former {}", node.name),
            None => format!("node {}", member.index),
        };
        let recorded = entry.into_iter().flat_map(holders).collect();
        Party { name, recorded, declared: BTreeSet::new(), is_unknown: entry.is_none() }
    }

    /// A successor may have a former node's name, so no declaration is about a former node.
    fn administered(&self, member: &Member) -> Party {
        let node = self.node(member);
        match self.cluster.entry_of(&member.identity).filter(|_| self.is_current(member)) {
            Some(entry) => {
                Party { recorded: node.recorded, ..self.party(Role::Administrator, &entry.name) }
            }
            None => Party { is_unknown: true, ..node },
        }
    }

    fn is_current(&self, member: &Member) -> bool {
        self.cluster.names(member.index, &member.identity)
    }

    fn party(&self, role: Role, name: &PartyName) -> Party {
        let declaration = self.declarations.get(&Subject { role, name: name.clone() });
        let jurisdictions = declaration.and_then(|d| d.jurisdictions.as_ref());
        let hosts = declaration.and_then(|d| d.hosts.as_ref());
        let mut declared: BTreeSet<_> = jurisdictions.into_iter().flatten().map(country).collect();
        for host in hosts.into_iter().flatten() {
            declared.insert(self.provider(host));
            // The roster knows the home country of a host that also runs a node.
            let nodes = self.cluster.roster().nodes.iter();
            declared.extend(
                nodes.filter(|n| n.provider.firm() == host.firm()).map(|n| country(&n.home)),
            );
        }
        Party {
            name: if role == Role::Group { format!("group {name}") } else { name.to_string() },
            recorded: BTreeSet::new(),
            declared,
            is_unknown: jurisdictions.is_none() || hosts.is_none(),
        }
    }
}

fn custodians(generation: &Custodians) -> Quorum {
    let parties = generation.members.iter().map(|custodian| Party {
        name: custodian.name.to_string(),
        recorded: [country(&custodian.jurisdiction)].into(),
        declared: BTreeSet::new(),
        is_unknown: false,
    });
    Quorum { threshold: generation.threshold.into(), parties: parties.collect() }
}

fn country(code: &Jurisdiction) -> Holder {
    Holder::Jurisdiction(code.country())
}

/// Returns the clients and groups whose grants have neither ended nor been revoked.
pub(super) fn grantees(custody: &KeyCustody, access: &SetAccess, now: Millis) -> Vec<Subject> {
    let mut grants = access.grants.clone();
    // Until the first access order, each version has the grants of its own creation.
    if custody.access_order().access().is_none() {
        grants.extend(custody.versions.iter().flat_map(|(birth, _)| {
            SetAccess::of_birth(birth.create(), birth.order().order().issued_at).grants
        }));
    }
    grants.retain(|grant| {
        grant.until.is_none_or(|end| end >= now)
            && !matches!(&grant.to, Grantee::Client { client, .. } if custody.is_revoked(client))
    });
    grants.iter().map(|grant| subject(&grant.to)).collect()
}

pub(super) fn subject(grantee: &Grantee) -> Subject {
    match grantee {
        Grantee::Client { name, .. } => Subject { role: Role::Client, name: name.clone() },
        Grantee::Group(name) => Subject {
            role: Role::Group,
            name: PartyName::new(name.as_str())
                .expect("groups and parties have one rule for names"),
        },
    }
}
