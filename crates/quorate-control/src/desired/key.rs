//! Resolves the entry of a key.

use super::{
    Key, Mistake, Remark, Resolver, Subject, Word, file,
    names::{Shape, THRESHOLD},
};
use crate::{
    diff::can_be_met,
    snapshot::{RuleName, Snapshot},
};
use quorate_types::{
    Action, Committee, CreateKey, KeyName, KeyVersion, Purpose, Revised, Rights, Scheme,
    mandate::Seat,
};
use std::collections::BTreeSet;

/// A key's entry, with the kind of key that it names.
struct Entry<'a> {
    word: &'a Word,
    name: &'a KeyName,
    stated: &'a file::Key,
    purpose: Purpose,
    scheme: Option<Scheme>,
    is_hybrid: Option<bool>,
}

impl Resolver<'_> {
    pub(super) fn add_key(&mut self, word: &Word, stated: &file::Key) -> Result<(), Mistake> {
        let name = self.source.value(word, |name| KeyName::new(name))?;
        self.place(Subject::Key(name.clone()), word);
        let existing = self.snapshot.key(&name).filter(|key| key.exists());
        if existing.is_some_and(|key| key.is_mandated) {
            let text = format!("an application has made {name}, so the file leaves it alone");
            return Err(self.source.mistake(word.span(), text));
        }
        if self.snapshot.is_deleted(&name) {
            self.desired.remarks.push(Remark::Deleted(name));
            return Ok(());
        }
        if existing.is_none() && self.snapshot.lost.contains(&name) {
            self.desired.remarks.push(Remark::Lost(name));
            return Ok(());
        }
        if existing.is_none()
            && let Some(owner) = self.owner_of_alias(&name)
        {
            let text = format!("{name} is an alias of key {owner}: write [keys.\"{owner}\"]");
            return Err(self.source.mistake(word.span(), text));
        }
        let terms = existing.map(|key| &key.newest().terms);
        let entry = self.entry(word, &name, stated, terms)?;
        let seconds = |word: Option<&Word>| word.map_or(Ok(0), |word| self.seconds(word));
        let approvals = stated.approvals.iter().map(|rule| self.approval(&name, rule.get_ref()));
        let mut key = Key {
            creation: None,
            access: self.access(&name, entry.purpose, stated)?,
            approvals: approvals.collect::<Result<_, _>>()?,
            rotate_every: Some(seconds(stated.rotate_every.as_ref())?).filter(|every| *every > 0),
            is_disabled: stated.disabled,
        };
        let wait = u64::from(seconds(stated.cooling_off.as_ref())?) * 1000;
        let short = stated.quick_rollback.as_ref().map(|word| self.short_wait(word, wait));
        let short = short.transpose()?.unwrap_or(0);
        match terms {
            Some(terms) => self.compare_terms(&entry, terms)?,
            None => key.creation = Some(self.creation(&entry)?),
        }
        self.compare_defaults(&entry);
        self.compare_demands(&entry);
        self.warn_of_access(&entry, &key);
        self.place(Revised::Access(name.clone()), word);
        self.place(Revised::KeyState(name.clone()), word);
        self.place(Subject::Rotation(name.clone()), word);
        self.place(RuleName::Approvals(name.clone()), word);
        self.place(RuleName::Wait(Some(name.clone())), word);
        self.desired.waits.insert(Some(name.clone()), wait);
        self.place(RuleName::Rollback(Some(name.clone())), word);
        self.desired.rollbacks.insert(Some(name.clone()), short);
        self.desired.keys.insert(name, key);
        Ok(())
    }

    fn entry<'e>(
        &self,
        word: &'e Word,
        name: &'e KeyName,
        stated: &'e file::Key,
        existing: Option<&CreateKey>,
    ) -> Result<Entry<'e>, Mistake> {
        let scheme = stated.suite.as_ref().map(|suite| self.source.value(suite, str::parse));
        let scheme: Option<Scheme> = scheme.transpose()?;
        let purpose = match (&stated.purpose, existing) {
            (Some(word), _) => self.purpose(word)?,
            // `[defaults]` is about new keys, so a change there contradicts no existing key.
            (None, Some(terms)) => terms.purpose,
            (None, None) => self.purpose_of_new_key(word, scheme)?,
        };
        let scheme = scheme.map(|scheme| scheme.for_purpose(purpose));
        let is_hybrid = stated.hybrid.or(scheme.is_some_and(Scheme::is_hybrid).then_some(true));
        Ok(Entry { word, name, stated, purpose, scheme, is_hybrid })
    }

    pub(super) fn purpose(&self, word: &Word) -> Result<Purpose, Mistake> {
        let purposes = Purpose::ALL.iter().map(|purpose| (purpose.as_str(), *purpose));
        self.source.choose(word, "purpose", purposes)
    }

    /// Returns the purpose of a new key whose entry states none: that of `[defaults]`, unless the
    /// entry's suite is for another.
    fn purpose_of_new_key(&self, entry: &Word, scheme: Option<Scheme>) -> Result<Purpose, Mistake> {
        let usual = self.source.content.defaults.purpose.as_ref();
        match (usual.map(|word| self.purpose(word)).transpose()?, scheme) {
            (Some(usual), None) => Ok(usual),
            (Some(usual), Some(Scheme::Suite(suite))) if suite.allows(usual) => Ok(usual),
            (_, Some(scheme)) => Ok(scheme.purpose()),
            (None, None) => {
                let text = format!(
                    "{} is a new key, so it needs a `purpose`, here or under [defaults], or a \
                     `suite`. It keeps that choice permanently. {}",
                    entry.get_ref(),
                    Purpose::ADVICE
                );
                Err(self.source.mistake(entry.span(), text))
            }
        }
    }

    /// Reports the settings of an existing key that differ, and that no plan changes.
    fn compare_terms(&mut self, entry: &Entry<'_>, actual: &CreateKey) -> Result<(), Mistake> {
        let (name, stated) = (entry.name, entry.stated);
        let (purpose, scheme, committee) = (actual.purpose, actual.scheme(), &actual.committee);
        if purpose != entry.purpose || entry.scheme.is_some_and(|stated| !fits(stated, scheme)) {
            let text = format!("{name} has purpose = \"{purpose}\" ({scheme}), for good");
            return Err(self.source.mistake(entry.word.span(), text));
        }
        let absent = Shape::new(committee, actual.q).absent;
        let nodes = stated.nodes.as_ref().map(|words| self.nodes(words)).transpose()?;
        let remarks = &mut self.desired.remarks;
        let differs = |committee: &&Committee| {
            stated.threshold.is_some_and(|stated| stated != committee.threshold().get())
                || nodes
                    .as_ref()
                    .is_some_and(|nodes| !committee.indices().eq(nodes.iter().copied()))
        };
        if let Some(committee) = committees(self.snapshot, name).into_iter().find(differs) {
            let threshold = committee.threshold().get();
            let nodes = committee.indices().map(|index| self.snapshot.node_name(index)).collect();
            let names = stated.nodes.as_deref().unwrap_or_default();
            let names = names.iter().map(|word| word.get_ref().clone());
            let (actual, stated) = ((threshold, nodes), (stated.threshold, names.collect()));
            remarks.push(Remark::Committee { key: name.clone(), actual, stated });
        }
        // Fewer nodes, as after a drain, leave less room for absences than the default may need.
        let most = Shape::new(committee, committee.least_q()).absent;
        let default = self.source.content.defaults.allow_absent.map(|usual| usual.min(most));
        let is_default = stated.allow_absent.is_none();
        if let Some(stated) = stated.allow_absent.or(default).filter(|stated| *stated != absent) {
            let key = name.clone();
            remarks.push(Remark::Absences { key, actual: absent, stated, is_default });
        }
        if entry.is_hybrid.is_some_and(|stated| stated != scheme.is_hybrid())
            || entry.scheme.is_some_and(|stated| stated.is_rsa() && stated != scheme)
        {
            remarks.push(Remark::Scheme(name.clone(), scheme));
        }
        for (right, stated, actual) in [
            ("exportable", stated.exportable, actual.rights.exportable),
            ("quick_deletion", stated.quick_deletion, actual.rights.quick_deletion),
        ] {
            remarks.extend(match stated {
                Some(stated) => (stated != actual).then(|| Remark::Rights(name.clone())),
                None => actual.then(|| Remark::UnlistedRight(name.clone(), right)),
            });
        }
        Ok(())
    }

    /// Reports a key whose entry leaves its threshold or nodes to `[defaults]`, and that has others.
    fn compare_defaults(&mut self, entry: &Entry<'_>) {
        let (key, defaults) = (entry.name, &self.source.content.defaults);
        let all = committees(self.snapshot, key);
        let thresholds: BTreeSet<u16> = all.iter().map(|own| own.threshold().get()).collect();
        if let (None, Some(usual)) = (entry.stated.threshold, defaults.threshold)
            && let Some(&actual) = thresholds.iter().find(|actual| **actual != usual)
        {
            let (key, is_drift) = (key.clone(), actual < usual && thresholds.len() == 1);
            self.desired.remarks.push(Remark::UnlistedThreshold { key, actual, is_drift });
        }
        if let (None, Some(usual)) = (&entry.stated.nodes, defaults.nodes.as_deref()) {
            let nodes = all.iter().copied().flat_map(Committee::indices);
            let mut names = nodes.map(|index| self.snapshot.node_name(index));
            let other = names.find(|name| usual.iter().all(|word| word.get_ref() != name));
            self.desired.remarks.extend(other.map(|node| Remark::UnlistedNode(key.clone(), node)));
        }
    }

    fn compare_demands(&mut self, entry: &Entry<'_>) {
        let (key, actual) = (entry.name.clone(), demands(self.snapshot, entry.name));
        let stated = entry.stated.requires.as_ref();
        if !stated.into_iter().flatten().collect::<BTreeSet<_>>().into_iter().eq(&actual) {
            self.desired.remarks.push(Remark::Demands { key, actual, is_stated: stated.is_some() });
        }
    }

    fn creation(&self, entry: &Entry<'_>) -> Result<CreateKey, Mistake> {
        let Entry { name, stated, purpose, scheme, .. } = *entry;
        let defaults = &self.source.content.defaults;
        let mistake = |text: String| self.source.mistake(entry.word.span(), text);
        if scheme.is_some_and(Scheme::is_rsa) {
            return Err(mistake(format!(
                "one machine deals an RSA key: first run quorate key create {name} --suite …"
            )));
        }
        let nodes =
            self.nodes(stated.nodes.as_deref().or(defaults.nodes.as_deref()).unwrap_or_default())?;
        let threshold = stated.threshold.or(defaults.threshold);
        let shape = Shape {
            threshold: threshold.ok_or_else(|| mistake(THRESHOLD.into()))?,
            absent: stated.allow_absent.or(defaults.allow_absent).unwrap_or(0),
        };
        let is_hybrid =
            entry.is_hybrid.unwrap_or(self.requires_hybrid() && purpose.can_be_hybrid());
        let Seat { committee, q } = self.seat(&nodes, shape, is_hybrid).map_err(mistake)?;
        let owner = match &self.desired.owner {
            Some(rule) => rule.nodes(&self.snapshot.cluster),
            None => self.snapshot.rules.as_ref().ok().and_then(|rules| rules.owner.clone()),
        };
        Ok(CreateKey {
            name: name.clone(),
            version: KeyVersion::FIRST,
            suite: scheme.map_or(purpose.suite(), Scheme::suite),
            purpose,
            q,
            first_number: 1,
            grants: Vec::new(),
            danger_concentrated: defaults.danger_concentrated,
            // Under the owner's rule, a key depends on the owner's site by design.
            acknowledge_fragile: defaults.acknowledge_fragile
                || owner.is_some_and(|own| own.is_site_fragile(&self.snapshot.roster, &committee)),
            committee,
            rights: Rights {
                exportable: stated.exportable.unwrap_or(false),
                quick_deletion: stated.quick_deletion.unwrap_or(false),
            },
        })
    }

    fn owner_of_alias(&self, alias: &KeyName) -> Option<&KeyName> {
        self.snapshot.settings.values().find_map(|setting| match &setting.served {
            Action::SetKeyState(state) if state.deletion.is_none() => {
                state.aliases.contains(alias).then_some(&state.name)
            }
            _ => None,
        })
    }

    fn warn_of_access(&mut self, entry: &Entry<'_>, key: &Key) {
        for grant in &key.access.grants {
            let (key, to) = (entry.name.clone(), grant.to.clone());
            if let Some(until) = grant.until.filter(|until| *until < self.snapshot.now) {
                self.desired.remarks.push(Remark::Expired { key, to, until });
            } else if !can_be_met(grant) {
                self.desired.remarks.push(Remark::Unsatisfiable { key, to });
            }
        }
        for approver in key.approvals.iter().flat_map(|rule| &rule.approvers) {
            if !self.snapshot.roster.is_operator(&approver.key)
                && !self.desired.clients.values().any(|client| *client == approver.key)
            {
                let (key, approver) = (entry.name.clone(), approver.name.clone());
                self.desired.remarks.push(Remark::FormerApprover { key, approver });
            }
        }
    }
}

/// Returns the committees of a key's versions, newest first, and that of its schedule.
pub(super) fn committees<'a>(snapshot: &'a Snapshot, name: &KeyName) -> Vec<&'a Committee> {
    let Some(key) = snapshot.key(name) else { return Vec::new() };
    let versions = snapshot.kept_versions(key).rev();
    let scheduled = snapshot.running_rotation(key).map(|rotation| &rotation.schedule.create);
    versions.map(|version| &version.terms).chain(scheduled).map(|terms| &terms.committee).collect()
}

/// Returns what a key demands of each use, as the words of `requires` in alphabetical order.
pub(super) fn demands(snapshot: &Snapshot, name: &KeyName) -> Vec<String> {
    let demands = snapshot.state(name).map(|state| state.demands()).unwrap_or_default();
    let words = [
        demands.canaries.then(|| "canaries".to_owned()),
        (demands.cosignatures > 0).then(|| format!("cosignatures={}", demands.cosignatures)),
        demands.no_presignatures.then(|| "no-presignatures".to_owned()),
    ];
    words.into_iter().flatten().collect()
}

/// Returns whether two schemes can be versions of one key. An RSA key that decrypts has the suite and
/// the purpose of its base key.
fn fits(stated: Scheme, actual: Scheme) -> bool {
    stated.suite() == actual.suite() && stated.is_rsa_oaep() == actual.is_rsa_oaep()
}
