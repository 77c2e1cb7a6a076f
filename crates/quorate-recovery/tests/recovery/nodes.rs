//! Model nodes, which answer a conductor's calls honestly or with a lie.

use crate::world::*;
use quorate_crypto::{IdentityKey, SecretScalar, sharing::reconstruct};
use quorate_recovery::{Refusal, *};
use quorate_types::{authority::belief::Belief, *};
use std::collections::BTreeMap;

/// The limit of a call on the wire.
const CALL_BYTES: usize = 1 << 20;

#[derive(Clone, Copy)]
pub(crate) enum Lie {
    RejectsAll,
    /// Rejects exactly the values that are right.
    RejectsGood,
    ReportsUsed,
    Silent,
}

pub(crate) struct Nodes<'a> {
    recovery: &'a Recovery,
    nodes: Vec<Node<'a>>,
}

impl<'a> Nodes<'a> {
    pub(crate) fn new(ordered: &'a Ordered) -> Self {
        let recovery = &ordered.recovery;
        let node = |entry: &NodeEntry| Node {
            recovery,
            index: entry.index,
            identity: key_of(&entry.identity),
            lie: None,
            pending: BTreeMap::new(),
            records: BTreeMap::new(),
        };
        Self { recovery, nodes: recovery.cluster().roster().nodes.iter().map(node).collect() }
    }

    pub(crate) fn with_liar(mut self, node: u8, lie: Lie) -> Self {
        self.nodes[usize::from(node - 1)].lie = Some(lie);
        self
    }

    pub(crate) fn run(&mut self, parcels: &[Parcel], allow_absent: usize) -> Report {
        self.run_for(usize::MAX, parcels, allow_absent).0
    }

    /// Runs a conductor for some rounds, and also returns what the first node was asked and replied.
    pub(crate) fn run_for(
        &mut self,
        rounds: usize,
        parcels: &[Parcel],
        allow_absent: usize,
    ) -> (Report, Vec<(Call, Reply)>) {
        let pool = Pool::new(self.recovery, parcels);
        let mut conductor = Conductor::new(
            &pool,
            self.recovery.moves(),
            allow_absent,
            &IdentityKey::from_seed(&[9; 32]),
        );
        let mut transcript = Vec::new();
        for _ in 0..rounds {
            let calls = conductor.calls();
            if calls.is_empty() {
                break;
            }
            let answer =
                |node: &mut Node<'_>| Some((node.index, node.answer(calls.get(&node.index)?)));
            let replies: BTreeMap<_, _> = self.nodes.iter_mut().filter_map(answer).collect();
            if let Some(Ok(reply)) = replies.get(&index(1)) {
                transcript.push((calls[&index(1)].clone(), reply.clone()));
            }
            conductor.take(replies);
        }
        (conductor.into_report(), transcript)
    }

    /// Returns a node's share of the epoch whose record it has stored.
    pub(crate) fn share(&self, node: u8, id: &VersionId) -> Option<Share> {
        let node = self.nodes.iter().find(|known| known.index == index(node))?;
        let public = &node.records.get(id)?.certificate.public;
        let opened = node.pending.get(&(id.clone(), public.epoch.number))?;
        let (secret, pieces) = (opened.share.clone(), opened.pieces.as_ref().map(copy));
        Some(Share { public: opened.public.clone(), secret, pieces })
    }

    /// Asserts that a client believes the reported record, and that every honest node has a share of
    /// it, of which any `t` neighbours give the key. Returns the key.
    #[track_caller]
    pub(crate) fn key(&self, report: &Report, id: &VersionId) -> SecretScalar {
        let Ending::Recovered(record) = &report.endings[id] else { panic!("{report:?}") };
        let (cluster, plan) = (self.recovery.cluster(), self.recovery.plan());
        let (birth, epoch) = (plan.survey().versions()[id].birth(), record.verify_epoch(cluster));
        let (belief, epoch) = (Belief::new(cluster, plan.seal()), epoch.unwrap());
        assert!(belief.birth(birth) && birth.includes(&epoch) && belief.epoch(birth, &epoch));
        let honest = self.nodes.iter().filter(|node| node.lie.is_none());
        let share = |node: &Node<'_>| self.share(node.index.get() as u8, id).unwrap().secret;
        let shares: Vec<_> = honest.map(|node| (node.index, share(node))).collect();
        let commitments = epoch.public().decode_commitments().unwrap();
        let t = epoch.public().committee.threshold().as_usize();
        let keys = shares.windows(t).map(|shares| reconstruct(&commitments, shares).unwrap());
        keys.collect::<Vec<_>>().remove(0)
    }

    /// Runs a conductor to its end, and asserts that the keys of these epochs are back.
    #[track_caller]
    pub(crate) fn recover(&mut self, parcels: &[Parcel], absent: usize, keys: &[&Epoch]) -> Report {
        let report = self.run(parcels, absent);
        for epoch in keys {
            assert_eq!(self.key(&report, &epoch.id()).to_bytes(), epoch.secret.to_bytes());
        }
        report
    }
}

struct Node<'a> {
    recovery: &'a Recovery,
    index: NodeIndex,
    identity: IdentityKey,
    lie: Option<Lie>,
    /// The shares for which it gave a receipt, by epoch number.
    pending: BTreeMap<(VersionId, u64), Opened>,
    records: BTreeMap<VersionId, KeyRecord>,
}

impl Node<'_> {
    fn answer(&mut self, call: &Call) -> Result<Reply, String> {
        let bytes = call.to_bytes();
        assert!(bytes.len() <= CALL_BYTES, "a call has {} bytes", bytes.len());
        if matches!(self.lie, Some(Lie::Silent)) {
            return Err("it is down".into());
        }
        let outcomes = match Call::from_bytes(&bytes).unwrap() {
            Call::Receive(delivery) => self.receive(delivery.body()),
            Call::Activate(items) => items.iter().map(|item| self.activate(item)).collect(),
            Call::Retire(items) => items.into_iter().map(|item| self.retire(item)).collect(),
            other => panic!("no conductor sends {other:?}"),
        };
        Ok(Reply::from_bytes(&Reply::Items(outcomes).to_bytes()).unwrap())
    }

    fn receive(&mut self, delivery: &Delivery) -> Vec<Outcome> {
        let (recovery, key) = (self.recovery, receiving_key(&self.identity.public()));
        let open = delivery.open(self.index, &key);
        let outcome = |item: &Item| {
            let order = recovery.moves().iter().find(|order| order.hash() == item.order).unwrap();
            assert!(item.hold.0.starts_with(hold_of(order.order()).unwrap()));
            let birth = item.birth.verify(recovery.cluster()).unwrap();
            let id = (birth.public().key.clone(), birth.public().version);
            if let Some(record) = self.records.get(&id) {
                return Outcome::Recovered(Box::new(record.clone()));
            }
            let opened = open(item, order, &birth);
            let wrong = if let Err(Refusal::Wrong(at)) = &opened { at.clone() } else { Vec::new() };
            match (self.lie, opened) {
                (Some(Lie::ReportsUsed), _) => Outcome::Used,
                (Some(Lie::RejectsAll), _) => Outcome::Rejects((0..16).collect()),
                (Some(_), _) => {
                    Outcome::Rejects((0..16).filter(|at| !wrong.contains(at)).collect())
                }
                (None, Ok(opened)) => self.keep(id, opened),
                (None, Err(Refusal::Wrong(_))) => Outcome::Rejects(wrong),
                (None, Err(refusal)) => Outcome::Refused(refusal.to_string()),
            }
        };
        delivery.items.iter().map(outcome).collect()
    }

    fn keep(&mut self, id: VersionId, opened: Opened) -> Outcome {
        let public = opened.public.clone();
        match self.pending.entry((id, public.epoch.number)).or_insert(opened).public == public {
            true => Outcome::Signed(public.sign_receipt(self.index, &self.identity)),
            false => Outcome::Used,
        }
    }

    fn activate(&self, item: &Activation) -> Outcome {
        let order = VerifiedOrder::verify(self.recovery.cluster(), &item.order).unwrap();
        item.certificate.verify(&order).unwrap();
        let public = &item.certificate.public;
        match self.pending.get(&((public.key.clone(), public.version), public.epoch.number)) {
            Some(opened) if opened.public == *public => {
                Outcome::Signed(public.sign_active(self.index, &self.identity))
            }
            _ => Outcome::Refused("it has no share of this epoch".into()),
        }
    }

    fn retire(&mut self, item: Retirement) -> Outcome {
        let epoch = item.record.verify_epoch(self.recovery.cluster()).unwrap();
        assert!(item.birth.verify(self.recovery.cluster()).unwrap().includes(&epoch));
        self.records.insert((epoch.public().key.clone(), epoch.public().version), item.record);
        Outcome::Done
    }
}
