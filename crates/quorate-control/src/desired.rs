//! The desired state: what a cluster's file asks for, with every name resolved.
//!
//! [`File::parse`] reads the text, [`Desired::resolve`] gives it its meaning in a cluster, and
//! `export` writes the file that states a snapshot.

mod export;
mod file;
mod grants;
mod key;
mod mandate;
mod names;
mod remark;
mod source;
mod subject;
mod writer;

pub use self::{
    export::export,
    file::{File, RISKS, SCHEMA, risks},
    remark::{Remark, RemarkKind},
    source::{Mistake, Source, Word},
    subject::Subject,
    writer::{Toml, list, quoted},
};
use crate::{
    snapshot::{RuleName, Snapshot},
    time,
};
use quorate_board::{approvals, owner};
use quorate_crypto::PublicKey;
use quorate_recovery::{BackupOrder, Coverage, Custodian, CustodianCard, Generation};
use quorate_types::{
    CreateKey, GroupMember, GroupName, Issuer, KeyName, Millis, PartyName, Revised, SetAccess,
    SetGroup, armor, ids::parse_public_key, mandate::Mandate,
};
use std::{collections::BTreeMap, ops::Range};
use toml::Spanned;

/// What a file asks for. Whatever it leaves out stays as it is.
#[derive(Clone, Debug, Default)]
pub struct Desired {
    /// Whether the file claims the whole cluster: all that it omits is drift, and is opposed in others' plans.
    pub is_authoritative: bool,
    /// Whether the file says that it has only a part of the cluster, so that a check ignores what it omits.
    pub is_partial: bool,
    pub clients: BTreeMap<PartyName, PublicKey>,
    pub revoked: Vec<PublicKey>,
    pub groups: BTreeMap<GroupName, SetGroup>,
    pub keys: BTreeMap<KeyName, Key>,
    /// `None` ends a mandate.
    pub mandates: BTreeMap<KeyName, Option<Mandate>>,
    /// The cooling-off times of keys and of the cluster, in milliseconds; 0 for none.
    pub waits: BTreeMap<Option<KeyName>, u64>,
    /// The short waits of quick rollbacks, likewise.
    pub rollbacks: BTreeMap<Option<KeyName>, u64>,
    /// The seconds between two refreshes; 0 for none.
    pub refresh: Option<u32>,
    pub is_hybrid: Option<bool>,
    pub owner: Option<owner::Rule>,
    pub readers: Option<Vec<GroupMember>>,
    /// An order without a generation stops the backups.
    pub backup: Option<BackupOrder>,
    /// Every subject that the file states, with its place in the text.
    pub places: BTreeMap<Subject, Range<usize>>,
    /// What the file states and no plan can change, and what it may not mean.
    pub remarks: Vec<Remark>,
}

/// What a file asks of one key.
#[derive(Clone, Debug)]
pub struct Key {
    /// Its first version, without grants, unless the key exists.
    pub creation: Option<CreateKey>,
    pub access: SetAccess,
    pub approvals: Vec<approvals::Rule>,
    /// The seconds between two versions.
    pub rotate_every: Option<u32>,
    pub is_disabled: Option<bool>,
}

struct Resolver<'a> {
    source: &'a Source,
    snapshot: &'a Snapshot,
    desired: Desired,
}

impl Desired {
    /// Resolves a file against a cluster, and returns the first mistake if it has one.
    pub fn resolve(source: &Source, snapshot: &Snapshot) -> Result<Self, Mistake> {
        let file = &source.content;
        // What is left out stays, so a file that a failed command has emptied would pass every check.
        if source.text.lines().all(|line| line.trim().is_empty() || line.trim().starts_with('#')) {
            let text =
                "the file states nothing; `quorate plan --export` writes one from the cluster";
            return Err(source.mistake(0..0, text));
        }
        source.check_cluster(snapshot.cluster.fingerprint())?;
        let desired = Self {
            is_authoritative: file.authoritative == Some(true),
            is_partial: file.authoritative == Some(false),
            ..Self::default()
        };
        let mut resolver = Resolver { source, snapshot, desired };
        // A mistyped default must show before the first key that needs it.
        file.defaults.purpose.iter().try_for_each(|word| resolver.purpose(word).map(drop))?;
        file.revoked.values().try_for_each(|key| resolver.add_revoked(key))?;
        resolver.add_clients()?;
        resolver.add_rules(&file.rules)?;
        resolver.add_owner(&file.rules)?;
        file.groups.iter().try_for_each(|(name, group)| resolver.add_group(name, group))?;
        file.keys.iter().try_for_each(|(name, key)| resolver.add_key(name, key))?;
        file.mandates.iter().try_for_each(|(prefix, terms)| resolver.add_mandate(prefix, terms))?;
        file.backup.iter().try_for_each(|backup| resolver.add_backup(backup))?;
        Ok(resolver.desired)
    }

    /// Returns whether a remark names something that the file omits, and that makes a check fail.
    #[must_use]
    pub fn must_list(&self, remark: &Remark) -> bool {
        match (self.is_authoritative, self.is_partial) {
            (true, _) => remark.kind() == RemarkKind::Unlisted,
            (_, true) => false,
            _ => remark.is_unlisted_access(),
        }
    }

    /// Returns whether the file decides a subject.
    #[must_use]
    pub fn states(&self, subject: &Subject) -> bool {
        self.places.contains_key(subject)
    }
}

impl Resolver<'_> {
    fn add_revoked(&mut self, word: &Word) -> Result<(), Mistake> {
        let client = self.source.value(word, parse_public_key)?;
        if self.snapshot.clients.as_ref().is_ok_and(|known| !known.contains_key(&client)) {
            return Err(self.source.mistake(word.span(), "no client has this key"));
        }
        if !self.desired.revoked.contains(&client) {
            self.desired.revoked.push(client);
        }
        self.place(Subject::Client(client), word);
        Ok(())
    }

    fn add_clients(&mut self) -> Result<(), Mistake> {
        let (source, snapshot) = (self.source, self.snapshot);
        let mut taken = export::active_clients(snapshot);
        taken.retain(|_, key| !self.desired.revoked.contains(key));
        let mut seen = BTreeMap::new();
        for (word, key) in &source.content.clients {
            let name = source.value(word, |name| PartyName::new(name))?;
            let key = source.value(key, parse_public_key)?;
            let twin =
                seen.insert(key, name.clone()).or_else(|| snapshot.client(&key)?.name.clone());
            let mistake = if self.desired.revoked.contains(&key) || snapshot.is_revoked(&key) {
                format!(
                    "the key of {name} is revoked for good: move this line to [revoked], and make a new key"
                )
            } else if let Some(other) = twin.filter(|other| *other != name) {
                format!("this is the key of client {other}")
            } else if let Some(other) = taken.get(&name).filter(|other| **other != key) {
                format!(
                    "another key is called {name}; to replace it, add under [revoked]: {name} = \"{other}\""
                )
            } else {
                self.desired.clients.insert(name, key);
                self.place(Subject::Client(key), word);
                continue;
            };
            return Err(source.mistake(word.span(), mistake));
        }
        Ok(())
    }

    fn add_rules(&mut self, rules: &file::Rules) -> Result<(), Mistake> {
        if let Some(word) = &rules.refresh_every {
            self.desired.refresh = Some(self.seconds(word)?);
            self.place(RuleName::Refresh, word);
        }
        if let Some(word) = &rules.cooling_off {
            self.desired.waits.insert(None, u64::from(self.seconds(word)?) * 1000);
            self.place(RuleName::Wait(None), word);
        }
        if let Some(word) = &rules.quick_rollback {
            let stated = self.desired.waits.get(&None).copied();
            let in_force = self.snapshot.rules.as_ref().map(|rules| rules.waits.own(None));
            let short = self.short_wait(word, stated.or(in_force.ok()).unwrap_or(u64::MAX))?;
            self.desired.rollbacks.insert(None, short);
            self.place(RuleName::Rollback(None), word);
        }
        if let Some(names) = &rules.readers {
            self.desired.readers = Some(self.members(names.get_ref())?);
            self.place(RuleName::Readers, names);
        }
        self.desired.is_hybrid = rules.hybrid;
        self.desired.places.extend(rules.hybrid.map(|_| (RuleName::Hybrid.into(), 0..0)));
        Ok(())
    }

    /// Reads the wait of a quick rollback, which would do nothing unless it is below its cooling-off.
    fn short_wait(&self, word: &Word, cooling_off: u64) -> Result<u64, Mistake> {
        let short = u64::from(self.seconds(word)?) * 1000;
        let text = "quick_rollback must be shorter than the cooling_off in the same table";
        let is_useful = short == 0 || short < cooling_off;
        is_useful.then_some(short).ok_or_else(|| self.source.mistake(word.span(), text))
    }

    fn add_owner(&mut self, rules: &file::Rules) -> Result<(), Mistake> {
        let roster = &self.snapshot.roster;
        let in_force = self.snapshot.rules.as_ref().ok().and_then(|rules| rules.owner.as_ref());
        let (nodes, at) = match (&rules.own_nodes, &rules.own_threshold, in_force) {
            (Some(names), ..) => (self.nodes(names.get_ref())?, names.span()),
            (None, Some(threshold), Some(rule)) => (rule.own(roster), threshold.span()),
            (None, threshold, _) => {
                self.desired.remarks.extend(threshold.as_ref().map(|_| Remark::NoOwnNodes));
                return Ok(());
            }
        };
        let threshold = rules.own_threshold.as_ref().map(|stated| *stated.get_ref());
        let identities = nodes.iter().filter_map(|index| Some(roster.node(*index)?.identity));
        self.desired.owner = Some(match threshold.or(self.source.content.defaults.threshold) {
            _ if nodes.is_empty() => owner::Rule::default(),
            Some(threshold) => owner::Rule::new(identities.collect(), threshold),
            None => return Err(self.source.mistake(at, "the rule needs an `own_threshold`")),
        });
        self.desired.places.insert(RuleName::Owner.into(), at);
        Ok(())
    }

    fn add_group(&mut self, word: &Word, stated: &file::Group) -> Result<(), Mistake> {
        let name = self.source.value(word, |name| GroupName::new(name))?;
        let mut group = SetGroup::initial(name.clone());
        group.members = self.members(&stated.members)?;
        for (name, issuer) in &stated.issuers {
            group.issuers.push(Issuer {
                key: self.source.value(&issuer.key, parse_public_key)?,
                name: self.source.value(name, |name| PartyName::new(name))?,
                longest: self.seconds(&issuer.longest)?,
            });
        }
        group.issuers.sort_by_key(|issuer| issuer.key);
        self.place(Revised::Group(name.clone()), word);
        self.desired.groups.insert(name, group);
        Ok(())
    }

    fn add_backup(&mut self, placed: &Spanned<file::Backup>) -> Result<(), Mistake> {
        let (source, stated) = (self.source, placed.get_ref());
        let patterns = stated.keys.iter().flatten().map(|word| source.value(word, str::parse));
        let coverage = match stated.keys {
            _ if stated.off => Coverage::default(),
            Some(_) => Coverage::new(patterns.collect::<Result<_, _>>()?)
                .map_err(|error| source.mistake(placed.span(), error))?,
            None => Coverage::all(),
        };
        self.desired.backup = Some(BackupOrder {
            revision: 0,
            generation: if stated.off { None } else { Some(self.generation(placed)?) },
            coverage,
            danger_concentrated: stated.danger_concentrated,
            acknowledge_fragile: stated.acknowledge_fragile,
        });
        self.place(Subject::Backup, placed);
        Ok(())
    }

    /// Returns the generation in force if the file names its custodians, or else the next one.
    fn generation(&mut self, placed: &Spanned<file::Backup>) -> Result<Generation, Mistake> {
        let (source, stated) = (self.source, placed.get_ref());
        let cards = stated.custodians.iter().map(|(name, text)| {
            let card: CustodianCard =
                source.value(text, |text| armor::read(Custodian::TITLE, text))?;
            let owner = card.body().name.clone();
            let other = || source.mistake(name.span(), format!("this is the card of {owner}"));
            (owner.as_str() == name.get_ref()).then_some(card).ok_or_else(other)
        });
        let cards = cards.collect::<Result<_, _>>()?;
        let incomplete =
            || source.mistake(placed.span(), "a backup needs a `threshold` and custodians");
        let threshold = stated.threshold.ok_or_else(incomplete)?;
        let lasts =
            stated.lasts.as_ref().map(|word| source.value(word, time::seconds)).transpose()?;
        let lasts = lasts.map(|seconds| u64::from(seconds) * 1000);
        let backup = self.snapshot.backup.iter().flatten().next();
        let current = backup.and_then(|b| Some((b.order.generation.as_ref()?, b.stamp.at)));
        let number = current.map_or(1, |(current, _)| current.number().saturating_add(1));
        let ends_at = self.snapshot.now.plus(lasts.unwrap_or(SEED_LIFE));
        let next = Generation::new(number, threshold, cards, ends_at)
            .map_err(|error| source.mistake(placed.span(), error))?;
        let Some((current, ordered_at)) = current.filter(|(c, _)| has_same_custodians(c, &next))
        else {
            return Ok(next);
        };
        let ends_at = current.ends_at();
        if let Some(end) = lasts.map(|lasts| ordered_at.plus(lasts))
            && end.0.abs_diff(ends_at.0) > Millis::DAY / 2
        {
            // A renewed order is later than its seeds, so an earlier end proves no difference.
            self.desired.remarks.push(Remark::SeedLife { ends_at, is_longer: ends_at > end });
        }
        Ok(current.clone())
    }

    fn place<T>(&mut self, subject: impl Into<Subject>, value: &Spanned<T>) {
        self.desired.places.insert(subject.into(), value.span());
    }

    /// Returns whether new versions must be hybrid once the file is applied.
    fn requires_hybrid(&self) -> bool {
        let in_force = self.snapshot.rules.as_ref().is_ok_and(|rules| rules.is_hybrid);
        self.desired.is_hybrid.unwrap_or(in_force)
    }
}

/// Returns whether two generations have the same seeds and threshold.
pub(crate) fn has_same_custodians(a: &Generation, b: &Generation) -> bool {
    let [own, other] = [a, b].map(|one| one.custodians().iter().map(CustodianCard::author));
    a.threshold() == b.threshold() && own.eq(other)
}

/// Returns whether two ends are the same to the second, which is what an exported file states.
pub(crate) fn is_same_time(a: Option<Millis>, b: Option<Millis>) -> bool {
    a.map(|at| at.0 / 1000) == b.map(|at| at.0 / 1000)
}

/// The milliseconds after which custodians' seeds are due to be replaced, unless the file says otherwise.
const SEED_LIFE: u64 = 365 * Millis::DAY;
