//! A sealed roster removes two operators and two nodes, whose keys go on signing: grants and deletions
//! of any date, and records of moves that never happened.
//!
//! No node with that roster takes such an order, serves its client, or erases a share for such a record.

use super::{DAY, KEYS, Years, access::grantee, holds};
use crate::{
    access,
    authority::answers,
    ceremonies, keys,
    orders::{self, rosters},
    records::{self, values},
    tests::{fixture::*, sim::Broken},
};
use quorate_ceremony::{StepKind, message::RetireRequest};
use quorate_fixtures::next_cluster;
use quorate_rpc::v1::{PutSealRequest, step_result::Outcome};
use quorate_types::{
    authority::{About, Effect, Lineage, Query, Seal, query::Inventory},
    *,
};
use rand::RngExt;
use std::collections::BTreeSet;

const FORMER: &[u8] = &[101, 102];
const NEWEST: &[u8] = &[111, 112];
/// The nodes that only the second roster has.
const RETIRED: [u8; 2] = [4, 5];
/// The client to which former operators grant keys.
const PLANTED: u8 = 200;

impl Years {
    pub(super) fn operators(&self) -> &'static [u8] {
        if self.world.cluster.has_seal() { NEWEST } else { FORMER }
    }

    pub(super) fn betray(&mut self) -> Result<(), Broken> {
        if !self.world.cluster.has_seal() {
            let all_here = self.nodes.iter().all(|node| node.running.is_some());
            if all_here && self.pending.is_none() && self.day > 30 && self.dice.random_ratio(1, 8) {
                self.seal();
            }
            return Ok(());
        }
        let (at, key) = (self.dice.random_range(0..3), self.dice.random_range(0..KEYS.len()));
        // A node that lacks the newest roster obeys former operators, and would erase for them too.
        match (self.dice.random_range(0..12), self.has_newest_roster(at)) {
            (0, _) | (1..6, false) => self.forge_grant(at, key)?,
            (1, true) => self.forge_deletion(at, key)?,
            (2, true) => self.forge_record(at, key)?,
            _ => {}
        }
        match self.nodes[at].running.as_ref().filter(|_| self.has_newest_roster(at)) {
            Some(node) if self.is_used(node, key, PLANTED) => {
                Err(self.betrayed(at, format!("it serves {} to their client", KEYS[key])))
            }
            _ => Ok(()),
        }
    }

    /// Seals what the nodes list. The coordinator keeps the roster from one of them.
    fn seal(&mut self) {
        let nodes = || self.nodes.iter().filter_map(|node| node.running.as_ref());
        let seal = Seal::new(&nodes().flat_map(inventory).collect()).unwrap();
        for (node, part) in nodes().flat_map(|node| (0..seal.parts()).map(move |p| (node, p))) {
            let (nonce, content) = (seal.nonce().to_vec(), seal.part(part).unwrap());
            rosters::put_seal(&node.core.orders, &PutSealRequest { nonce, part, content }).unwrap();
        }
        self.extend_rosters(|roster| {
            let entry = |n: u8| NodeEntry {
                index: NodeIndex::new(n.into()).unwrap(),
                name: format!("node-{n}").parse().unwrap(),
                endpoint: format!("127.0.0.1:740{n}").parse().unwrap(),
                identity: public(n),
                ..roster.nodes[0].clone()
            };
            let retired = RETIRED.map(entry);
            roster.nodes.extend(retired);
        });
        self.extend_rosters(|roster| {
            roster.nonce = seal.nonce();
            roster.nodes.truncate(3);
            (roster.operators[0].key, roster.operators[1].key) = (public(111), public(112));
        });
        if self.deceived.is_none() {
            self.begin_deceit();
        }
        self.bring_rosters();
        self.met.seals += 1;
        let is_waiting = |key: &usize| self.keys[*key].state.deletion.is_some();
        self.unconfirmed = (0..KEYS.len()).filter(is_waiting).collect();
    }

    /// Orders again what former operators have ordered, since their deletion destroys nothing.
    pub(super) fn confirm_deletion(&mut self, key: usize) {
        let (state, deletion) = (self.keys[key].state.clone(), Some(self.now().plus(8 * DAY)));
        let state = SetKeyState { revision: state.revision + 1, deletion, ..state };
        if !self.order_state(key, state, 0) {
            self.unconfirmed.push(key);
        }
    }

    fn extend_rosters(&mut self, change: impl FnOnce(&mut Roster)) {
        self.world.cluster = next_cluster(&self.world.cluster, FORMER, change);
    }

    /// Adds a grant to the value that the node holds, so that the order fits there.
    fn forge_grant(&mut self, at: usize, key: usize) -> Result<(), Broken> {
        let (name, store) = (self.keys[key].state.name.clone(), &*self.nodes[at].store);
        let base = values::read(store, &Revised::Access(name.clone())).unwrap().base;
        let held = access::held(store, &name).unwrap();
        let mut access = held.unwrap_or_else(|| super::Access::of_birth().keys.remove(key));
        access.revision += 1;
        access.put(KeyGrant::new(grantee(PLANTED)));
        let mut order = self.backdated(1, Action::SetAccess(access));
        let effect = Effect { gives: true, ..Effect::default() };
        order.nonce = Lineage { effect, merges: Vec::new() }.to_nonce(self.dice.random());
        order.predecessor = base.map(|base| base.hash).unwrap_or_default();
        self.hand_over(at, order)
    }

    fn forge_deletion(&mut self, at: usize, key: usize) -> Result<(), Broken> {
        let (state, deletion) = (self.keys[key].state.clone(), Some(self.now().plus(7 * DAY)));
        let state = SetKeyState { revision: state.revision + 9, deletion, ..state };
        let order = self.backdated(1, Action::SetKeyState(state));
        self.hand_over(at, order)
    }

    fn hand_over(&mut self, at: usize, order: Order) -> Result<(), Broken> {
        let signed = self.world.signed(order, FORMER);
        let order = VerifiedOrder::verify(&self.world.cluster, &signed).unwrap();
        let Some(node) = &self.nodes[at].running else { return Ok(()) };
        let _ = orders::submit(&node.core.orders, &signed.to_bytes());
        self.met.forged_orders += 1;
        match (holds(node, &order), self.has_newest_roster(at)) {
            (true, true) => return Err(self.betrayed(at, format!("it took {:?}", order.order()))),
            (is_taken, _) => self.met.planted += u64::from(is_taken),
        }
        Ok(())
    }

    /// Shows the node that its key has moved to retired nodes, or to one of them and a liar.
    fn forge_record(&mut self, at: usize, which: usize) -> Result<(), Broken> {
        let (name, store) = (self.keys[which].state.name.clone(), &*self.nodes[at].store);
        let birth = records::record(store, &name, KeyVersion::FIRST).unwrap();
        let head = records::head_order(store, &ChainId::Key(name.clone())).unwrap();
        let (Some(birth), Some(head)) = (birth, head) else { return Ok(()) };
        let liar = u8::try_from((at + 1) % 3 + 1).unwrap();
        let signers = [if self.dice.random_bool(0.5) { liar } else { RETIRED[0] }, RETIRED[1]];
        let signers = signers.map(|n| (NodeIndex::new(n.into()).unwrap(), key(n)));
        let member = |(index, key): &(NodeIndex, quorate_crypto::IdentityKey)| Member {
            index: *index,
            identity: key.public(),
        };
        let committee = Committee::new(signers.iter().map(member).collect(), 2).unwrap();

        let refresh = Order::from_bytes(&self.world.refresh_order(&birth, &head).0.body).unwrap();
        let Action::Reshare(to) = refresh.action else { unreachable!() };
        let (number, born) = (to.first_number, birth.certificate.public);
        let to = Reshare { committee: committee.clone(), q: 2, danger_concentrated: true, ..to };
        let order = self.backdated(2, Action::Reshare(to));
        // Today's operators may have signed such an order too, before the nodes were retired.
        let operators = [FORMER, NEWEST][..self.dice.random_range(1..=2_usize)].concat();
        let order =
            self.world.signed(Order { predecessor: refresh.predecessor, ..order }, &operators);
        let public = EpochPublic {
            epoch: EpochName { number, ..born.epoch },
            parent: Some(born.epoch),
            order: VerifiedOrder::verify(&self.world.cluster, &order).unwrap().hash(),
            committee,
            commitments: born.commitments[..2].to_vec(),
            ..born
        };
        let receipts = signers.iter().map(|(node, key)| public.sign_receipt(*node, key)).collect();
        let actives = signers.iter().map(|(node, key)| public.sign_active(*node, key)).collect();
        let record = KeyRecord { order, certificate: Certificate { public, receipts }, actives };
        record.verify_epoch(&self.world.cluster).unwrap();

        let Some(node) = &self.nodes[at].running else { return Ok(()) };
        let served = || {
            let key = keys::load_key(&node.core.local, &name, KeyVersion::FIRST).unwrap();
            key.and_then(|key| key.share().map(|share| share.public.epoch))
        };
        let (before, request) = (served(), RetireRequest { record, birth: None }.to_bytes());
        let results = ceremonies::run(&node.core, StepKind::Retire, &[request]).unwrap_or_default();
        let is_done = results.iter().any(|r| matches!(r.outcome, Some(Outcome::Done(_))));
        if is_done || served() != before {
            return Err(self.betrayed(at, format!("it retired its share of {name}")));
        }
        self.met.forged_records += 1;
        Ok(())
    }

    /// An order under an earlier roster. It is dated so that it has not expired, or long ago.
    fn backdated(&mut self, roster_version: u32, action: Action) -> Order {
        let is_recent = matches!(action, Action::SetKeyState(_)) || self.dice.random_bool(0.7);
        let days = self.dice.random_range(0..if is_recent { 20 } else { self.day });
        let issued_at = Millis(self.now().0 - days * DAY);
        let roster_hash = self.world.cluster.roster_at(roster_version).unwrap().1;
        let (expires_at, order) = (issued_at.plus(30 * DAY), self.draft(action, Hash::default()));
        Order { roster_version, roster_hash, issued_at, expires_at, ..order }
    }

    fn betrayed(&self, at: usize, how: String) -> Broken {
        Broken {
            rule: "former signers",
            how: format!("node {} on day {}: {how}", at + 1, self.day),
        }
    }
}

/// Returns the entries that a seal needs for a node. They fit on one page of its inventory.
fn inventory(node: &TestNode) -> BTreeSet<Hash> {
    let query = Query { nonce: [9; 32], about: About::Inventory(Vec::new()) }.to_bytes();
    let answer = answers::answer(&node.core.authority, &query).unwrap().answers.remove(0);
    let page = Attested::<Inventory>::from_bytes(&answer).unwrap().body;
    assert!(page.next.is_empty());
    let lineups = page.entries.iter().filter_map(|entry| Some(entry.epoch.as_ref()?.lineup));
    page.entries.iter().map(|entry| entry.hash).chain(lineups).collect()
}
