//! A cluster with faults: what it reports, what commands do to it, and whether it really works.

use crate::world::{self, NOW, Rng};
use quorate_control::{
    decision::Content,
    snapshot::{Key, Snapshot, Version, health::*},
};
use quorate_recovery::{BackupOrder, Coverage, Pause};
use quorate_types::{
    Action, Disabled, Grantee, Hash, KeyGrant, KeyName, Millis, SetAccess, SetKeyState,
    authority::query::Setup,
};

#[derive(Clone)]
pub(super) struct Reality {
    pub(super) orders: Snapshot,
    pub(super) faults: Vec<Fault>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    Offline(u32),
    /// Node 2, which is in every committee, lacks its share of the first version.
    LostShare(KeyName),
    Forked(KeyName),
    /// The backup lacks a version, which the coordinator may not even have counted.
    Unsaved {
        is_counted: bool,
    },
    StaleBackup,
    Frozen,
    RotationOver(KeyName),
}

impl Reality {
    /// Returns a cluster with one granted key and a backup.
    pub(super) fn healthy() -> Self {
        let mut reality = Self { orders: world::founded(), faults: Vec::new() };
        let committee = world::committee(&[1, 2, 3, 4, 5], 3);
        reality.order(Action::CreateKey(world::creation(world::key_name(0), committee)));
        reality.run(&["key", "grant", "k0", "--client", "NAME"]);
        world::cases(1, |rng| reality.start_backups(rng));
        reality.run(&["backup", "cover", "--key", "*"]);
        reality.orders.now = NOW;
        reality
    }

    pub(super) fn generate(rng: &mut Rng) -> Self {
        let mut reality = Self { orders: world::snapshot(rng), faults: Vec::new() };
        reality.orders.pass_waits();
        reality.orders.silent.clear();
        if reality.orders.backup == Ok(None) && rng.chance(95) {
            reality.start_backups(rng);
        }
        let names: Vec<KeyName> = reality.keys().map(|(name, _)| name.clone()).collect();
        let faults = [
            Fault::Offline(1 + rng.below(5) as u32),
            Fault::LostShare(rng.pick(&names).clone()),
            Fault::Forked(rng.pick(&names).clone()),
            Fault::Unsaved { is_counted: rng.chance(50) },
            Fault::StaleBackup,
            Fault::Frozen,
            Fault::RotationOver(rng.pick(&names).clone()),
        ];
        reality.faults = faults.into_iter().filter(|_| rng.chance(5)).collect();
        for held in reality.orders.mandates.as_mut().unwrap().values_mut() {
            match rng.below(8) {
                0 => held.used = held.mandate.quota,
                1 => held.used = held.mandate.quota - 1,
                2 => held.signers.truncate(1),
                3 => held.mandate.until = Some(Millis(NOW.0 - 1)),
                _ => {}
            }
        }
        if let (Ok(Some(backup)), true) = (&mut reality.orders.backup, rng.chance(5)) {
            backup.pause = Some(Pause::Operators);
        }
        reality
    }

    fn start_backups(&mut self, rng: &mut Rng) {
        let mut orders = std::iter::repeat_with(|| world::backup(rng));
        let order = orders.find(|order| order.generation.is_some()).unwrap();
        self.orders.enact(&self.orders.decide(Content::Backup(order)));
    }

    pub(super) fn order(&mut self, action: Action) {
        self.orders.enact(&self.orders.draft(action));
    }

    /// Names something that does not work. It shares no code with the rules.
    pub(super) fn defect(&self) -> Option<&'static str> {
        let orders = &self.orders;
        let exists = |client| orders.client(client).is_none_or(|known| known.revoked.is_none());
        let can_call = |to: &Grantee| match to {
            Grantee::Client { client, .. } => {
                orders.client(client).is_none_or(|c| c.revoked.is_none())
            }
            Grantee::Group(name) => orders.group(name).is_some_and(|group| {
                !group.issuers.is_empty() || group.members.iter().any(|m| exists(&m.client))
            }),
        };
        let is_hybrid = orders.rules.as_ref().unwrap().is_hybrid;
        // A key that was retired on purpose needs neither users nor new versions.
        let is_retired = |name: &KeyName| orders.state(name).unwrap().disabled == Disabled::All;
        for (name, key) in self.keys().filter(|(name, _)| !is_retired(name)) {
            let has_user = orders.access(name).unwrap().grants.iter().any(|grant| {
                let fits = |value| grant.required.iter().flat_map(|r| &r.value).all(|v| v == value);
                can_call(&grant.to) && world::VALUES.into_iter().any(fits)
            });
            if !has_user {
                return Some("a key that nobody can use");
            }
            if is_hybrid && key.rotation.iter().any(|rotation| rotation.schedule.times > 0) {
                return Some("a rotation that nodes refuse");
            }
        }
        for held in orders.mandates.as_ref().unwrap().values() {
            let terms = &held.mandate;
            let is_valid = held.signers.len() >= 2 && terms.until.is_none_or(|end| end >= NOW);
            if is_hybrid || !is_valid || held.used == terms.quota || !can_call(&terms.holder) {
                return Some("a mandate under which no key can be created");
            }
        }
        let is_harmless = |f: &Fault| matches!(f, Fault::RotationOver(name) if is_retired(name));
        let fault = (!self.faults.iter().all(is_harmless)).then_some("a fault");
        fault.or((!self.can_restore()).then_some("a key that cannot be restored"))
    }

    pub(super) fn can_restore(&self) -> bool {
        let Ok(Some(backup)) = &self.orders.backup else { return false };
        backup.order.generation.is_some()
            && backup.pause.is_none()
            && self.keys().all(|(name, _)| backup.order.coverage.includes(name))
            && !self.faults.iter().any(|f| matches!(f, Fault::Unsaved { .. } | Fault::StaleBackup))
    }

    /// Carries out a command with all signatures. Returns false if it is unknown here, or fails.
    pub(super) fn run(&mut self, words: &[&str]) -> bool {
        let is_blocked =
            self.faults.iter().any(|f| matches!(f, Fault::Offline(_) | Fault::Forked(_)));
        let mandates = self.orders.mandates.as_mut().unwrap();
        let name = |word: &str| word.parse::<KeyName>().unwrap();
        match *words {
            [_, _, "KEY", ..] => return false,
            ["share", "repair", "node-2"] if !is_blocked => {
                self.end(|f| matches!(f, Fault::LostShare(_)))
            }
            ["order", "resolve", kept, refused]
                if [kept, refused] == SIDES.map(|h| h.to_string()) =>
            {
                self.end(|f| matches!(f, Fault::Forked(_)));
            }
            ["freeze", "lift", id] if SIDES[0].to_string().starts_with(id) => {
                self.end(|f| *f == Fault::Frozen)
            }
            ["backup", "status", "--wait"] => self.end(|f| *f == Fault::StaleBackup),
            ["key", "schedule-rotation", key, "--end"] => {
                self.end(|f| *f == Fault::RotationOver(name(key)));
                self.orders.keys.as_mut().unwrap().get_mut(&name(key)).unwrap().rotation = None;
            }
            ["key", "disable", key] => {
                let state =
                    SetKeyState { disabled: Disabled::All, ..SetKeyState::initial(name(key)) };
                self.order(Action::SetKeyState(state));
            }
            ["key", "grant", key, "--client", "NAME"] => {
                let new = world::client(world::CLIENTS);
                let grants =
                    vec![KeyGrant::new(Grantee::Client { client: new.client, name: new.name })];
                self.order(Action::SetAccess(SetAccess { name: name(key), revision: 0, grants }));
            }
            ["mandate", "renew", prefix] => {
                let operators = self.orders.roster.operators.iter().map(|operator| operator.key);
                mandates.get_mut(&name(prefix)).unwrap().signers = operators.collect();
            }
            ["mandate", "end", prefix] => drop(mandates.remove(&name(prefix))),
            ["backup", "cover"] => self.change_backup(|_| ()),
            ["backup", "stop"] => self.change_backup(|order| order.generation = None),
            ["backup", "cover", "--key", pattern] => self.change_backup(|order| {
                order.coverage = Coverage::new(vec![pattern.parse().unwrap()]).unwrap();
            }),
            _ => return false,
        }
        true
    }

    fn end(&mut self, is_meant: impl Fn(&Fault) -> bool) {
        self.faults.retain(|fault| !is_meant(fault));
    }

    fn change_backup(&mut self, change: impl FnOnce(&mut BackupOrder)) {
        let mut order = self.orders.backup.clone().unwrap().unwrap().order;
        order.revision += 1;
        change(&mut order);
        self.orders.enact(&self.orders.decide(Content::Backup(order)));
    }

    /// Returns what an operator would observe.
    pub(super) fn observe(&self) -> Snapshot {
        let node = |index| {
            let outage = self.faults.contains(&Fault::Offline(index)).then_some(Outage::Offline);
            Node { index, name: format!("node-{index}"), outage, ..Node::default() }
        };
        let (mut forks, mut freezes, mut ends) = (Vec::new(), Vec::new(), Vec::new());
        for fault in self.faults.iter().cloned() {
            match fault {
                Fault::Forked(key) => {
                    forks.push(Fork { node: world::node(5), key: Some(key), orders: SIDES })
                }
                Fault::Frozen => {
                    freezes.push(ActiveFreeze { order: Some(SIDES[0]), ..ActiveFreeze::default() })
                }
                Fault::RotationOver(key) => {
                    ends.push(ScheduleEnd { key, is_rotation: true, is_over: true })
                }
                _ => {}
            }
        }
        let setup = Setup { has_key_in_home: false, has_archive: true };
        let health = Health {
            nodes: Ok((1..=5).map(node).collect()),
            coordinator_roster: Ok(1),
            silent_coordinators: Ok(Vec::new()),
            canaries: Ok(Vec::new()),
            keys: Ok(self.keys().map(|(name, key)| self.listed(name, key)).collect()),
            further_keys: Ok(()),
            backup_store: Ok(()),
            forks: Ok(forks),
            standings: Ok([].into()),
            oldest_share: Ok(None),
            renewals: Ok(Renewals::default()),
            logs: Ok(Vec::new()),
            cooling: Ok(Cooling::default()),
            freezes: Ok(freezes),
            inbox: Ok(Vec::new()),
            dropped: Ok(Vec::new()),
            unenforced: Ok(Vec::new()),
            schedule_gaps: Ok(Vec::new()),
            schedule_ends: Ok(ends),
            unrefreshable: Ok(Vec::new()),
            misplaced: Ok(Vec::new()),
            backups: Ok(BackupHealth { store: self.store(), ..BackupHealth::default() }),
            setups: Ok((1..=5).map(|index| (world::node(index), setup)).collect()),
            earlier_clients: Ok(EarlierClients::default()),
        };
        Snapshot { health, ..self.orders.clone() }
    }

    fn listed(&self, name: &KeyName, key: &Key) -> KeyHealth {
        let shares = |Version { terms, .. }: &Version| {
            let version = terms.version.get();
            let is_lost = version == 1 && self.faults.contains(&Fault::LostShare(name.clone()));
            let fails = |node: &u32| {
                self.faults.contains(&Fault::Offline(*node)) || (is_lost && *node == 2)
            };
            let (missing, serving) =
                terms.committee.indices().map(|n| u32::from(n.get())).partition(fails);
            Shares { version, threshold: terms.committee.threshold().as_usize(), serving, missing }
        };
        KeyHealth {
            name: name.to_string(),
            versions: key.versions.values().map(shares).collect(),
            is_ungranted: self.orders.access(name).unwrap().grants.is_empty(),
            ..KeyHealth::default()
        }
    }

    fn store(&self) -> Option<BackupStore> {
        let coverage = &self.orders.backup.as_ref().unwrap().as_ref()?.order.coverage;
        let covered = self.keys().filter(|(name, _)| coverage.includes(name));
        let covered: u64 = covered.map(|(_, key)| key.versions.len() as u64).sum();
        let has = |fault| u64::from(self.faults.contains(&fault));
        let covered = covered - has(Fault::Unsaved { is_counted: false });
        Some(BackupStore {
            covered,
            backed_up: covered - has(Fault::Unsaved { is_counted: true }),
            complete_at: Some(Millis(NOW.0 - has(Fault::StaleBackup) * 9 * Millis::DAY)),
            ..BackupStore::default()
        })
    }

    fn keys(&self) -> impl Iterator<Item = (&KeyName, &Key)> {
        self.orders.keys.as_ref().unwrap().iter()
    }
}

const SIDES: [Hash; 2] = [Hash([1; 32]), Hash([2; 32])];
