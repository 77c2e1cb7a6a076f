//! Tries a description with made-up keys, so that no mistake shows after people have read out their codes.

use super::Description;
use quorate_client::admin::internal;
use quorate_crypto::{IdentityKey, MAX_COMMITTEE};
use quorate_recovery::MAX_CUSTODIANS;
use quorate_types::{
    Cluster, Endpoint, Format, Millis, OperatorEntry, Ownership, Signed, SignedRoster,
    invitation::Guest, owner::OwnNodes,
};
use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr},
};

impl Description {
    /// Returns what `doctor` will object to, and the description does not accept.
    pub(crate) fn open_risks(&self) -> impl Iterator<Item = String> {
        let operators = self.parties.iter().filter(|p| matches!(p, Guest::Operator(_))).count();
        let risks = [
            ("backup", "no custodians", self.seed_countries().is_empty()),
            ("operators", "no operator to spare", operators == usize::from(self.quorum)),
            (
                "spare-nodes",
                "no node to spare",
                self.committee.len() == usize::from(self.threshold),
            ),
        ];
        let open = risks.into_iter().filter(|(risk, _, exists)| {
            *exists && self.accept.keys().all(|accepted| accepted.get_ref() != risk)
        });
        open.map(|(risk, lack, _)| {
            format!("a cluster with {lack} fails `quorate doctor`, unless [accept] has {risk} = \"REASON\"")
        })
    }

    /// Applies the rules for rosters, new keys and backups, and finds the terms of a new key.
    pub(super) fn check(&mut self) -> Result<(), String> {
        let cluster = self.trial_cluster()?;
        let roster = cluster.roster();
        let own = self.has_own_nodes().then(|| self.owner_rule(&cluster)).transpose()?;
        // The owner's rule also keeps the own nodes from using a key alone.
        let surplus =
            self.own_nodes.get(usize::from(self.threshold).saturating_sub(1)..).unwrap_or_default();
        let members = roster.nodes.iter().filter(|node| !surplus.contains(&node.name.to_string()));
        let (nodes, names): (Vec<_>, _) =
            members.take(MAX_COMMITTEE).map(|node| (node.index.get(), node.name.clone())).unzip();
        self.committee = names;
        let committee = internal::committee(roster, &nodes, self.threshold)
            .map_err(|error| error.to_string())?;
        self.allow_absent = internal::receipts(&committee, 1).is_ok().into();
        let owners = Ownership::from_roster(roster, &committee);
        if let Some(holding) =
            owners.concentrated().next().filter(|_| !self.defaults.danger_concentrated)
        {
            return Err(format!(
                "{} alone would hold {} shares, which are the key; danger_concentrated = true under [defaults] waives this",
                holding.holder,
                holding.nodes.len()
            ));
        }
        let is_excused = self.defaults.acknowledge_fragile
            || own.is_some_and(|own| own.is_site_fragile(roster, &committee));
        if let Some(holding) = owners.fragile().next().filter(|_| !is_excused) {
            return Err(format!(
                "without {} too few nodes would be left: add nodes elsewhere; acknowledge_fragile = true under [defaults] waives this",
                holding.holder
            ));
        }
        self.check_custodians()
    }

    fn trial_cluster(&self) -> Result<Cluster, String> {
        let keys: Vec<_> =
            self.parties.iter().map(|_| IdentityKey::generate(&mut rand::rng()).public()).collect();
        let operators =
            self.parties.iter().zip(&keys).filter(|(party, _)| matches!(party, Guest::Operator(_)));
        let operators =
            operators.map(|(party, key)| OperatorEntry { name: party.name().clone(), key: *key });
        let roster = self.roster(&keys, operators.collect(), Millis(0));
        roster.check().map_err(|error| error.to_string())?;
        let mut seen = BTreeSet::new();
        let nodes = roster.nodes.iter().map(|node| &node.endpoint);
        let mut endpoints = nodes.chain(roster.coordinators.iter().map(|entry| &entry.endpoint));
        if let Some(twin) = endpoints.find(|at| !seen.insert(at.as_str().to_lowercase())) {
            return Err(format!("the endpoint {twin} occurs twice"));
        }
        // Decoding applies the limits on the number of parties.
        let unsigned = SignedRoster(Signed::unsigned(roster.to_bytes()));
        Cluster::from_genesis(&[unsigned]).map_err(|error| error.to_string())
    }

    fn owner_rule(&self, cluster: &Cluster) -> Result<OwnNodes, String> {
        let roster = cluster.roster();
        let own =
            roster.nodes.iter().filter(|node| self.own_nodes.contains(&node.name.to_string()));
        let own: Vec<_> = own.map(|node| node.identity).collect();
        if roster.nodes.len() - own.len() >= self.threshold.into() {
            return Err(
                "the other nodes reach the threshold without your own: name more, or raise it"
                    .into(),
            );
        }
        if own.len() == roster.nodes.len() {
            return Err(
                "the owner's rule needs a node that is not your own: leave out own_nodes".into()
            );
        }
        let rule = OwnNodes::new(cluster, &own, self.threshold);
        rule.check_roster(roster).map_err(|error| error.to_string())?;
        Ok(rule)
    }

    fn check_custodians(&self) -> Result<(), String> {
        let (places, needed) = (self.seed_countries(), usize::from(self.custodians_needed));
        let count = places.len();
        if count > MAX_CUSTODIANS {
            return Err(format!("a backup has at most {MAX_CUSTODIANS} custodians, got {count}"));
        }
        if (count > 0 || needed > 1) && !(2..=count).contains(&needed) {
            return Err(format!(
                "custodians_needed is from 2 to the number of custodians, got {needed} of {count}"
            ));
        }
        let most =
            places.iter().map(|place| places.iter().filter(|other| *other == place).count()).max();
        let waiver = match most {
            Some(most) if most >= needed && !self.backup.danger_concentrated => {
                "danger_concentrated"
            }
            Some(most) if count - most < needed && !self.backup.acknowledge_fragile => {
                "acknowledge_fragile"
            }
            _ => return Ok(()),
        };
        Err(format!(
            "{needed} custodians restore the keys: no jurisdiction may have so many, and so many must be left \
             without any one; {waiver} = true under [backup] waives this"
        ))
    }
}

/// Parses an address that other machines can dial.
pub(super) fn endpoint(text: &str) -> Result<Endpoint, String> {
    let endpoint = Endpoint::new(text).map_err(|error| error.to_string())?;
    let is_machine = match endpoint.host().parse::<IpAddr>().map(|ip| ip.to_canonical()) {
        Ok(ip) => !ip.is_unspecified() && !ip.is_multicast() && ip != Ipv4Addr::BROADCAST,
        // No DNS name consists of numbers.
        Err(_) => endpoint.host().contains(char::is_alphabetic),
    };
    let rule = "an endpoint is the name or address at which others reach one machine";
    is_machine.then_some(endpoint).ok_or_else(|| rule.into())
}
