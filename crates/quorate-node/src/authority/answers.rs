//! Signs the node's answers to questions about orders. They state only what is durable here.

use super::{Authority, admission, consent, inheritance, inventory};
use crate::{
    cooling,
    keys::Keys,
    local::Local,
    records::{self, Read, RecordError, tag, values, version_key},
};
use quorate_board::{Notice, Section};
use quorate_rpc::{Fault, v1::AskNodesResponse};
use quorate_store::{Store, Tree};
use quorate_types::{
    Cluster, Format, Hash, Revised,
    authority::{
        About, Acknowledgement, Holds, Query,
        query::{Committees, LIVE_CURSOR, MAX_BESIDE, ValueReport},
    },
};

/// Answers a canonical query. Blocks.
pub(crate) fn answer(authority: &Authority, question: &[u8]) -> Result<AskNodesResponse, Fault> {
    let query = Query::from_bytes(question).map_err(|e| Fault::invalid(e.to_string()))?;
    let (answer, attached) =
        sign(authority, question, &query).map_err(|e| e.fault(&authority.local))?;
    Ok(AskNodesResponse { answers: vec![answer], attached, failures: Vec::new() })
}

fn sign(authority: &Authority, question: &[u8], query: &Query) -> Read<(Vec<u8>, Vec<Vec<u8>>)> {
    let local = &*authority.local;
    let acknowledge = |orders: &[Hash], committees: &Committees| {
        let acknowledgement = acknowledgement(authority, orders, committees)?;
        Ok::<_, RecordError>(local.attest(question, acknowledgement).to_bytes())
    };
    Ok(match &query.about {
        About::Setup => {
            let setup = local.setup.get().copied().unwrap_or_default();
            (local.attest(question, setup).to_bytes(), Vec::new())
        }
        About::Policy(key) => {
            let policy = inheritance::policy(&authority.access, key, &query.nonce)?;
            (local.attest(question, policy).to_bytes(), Vec::new())
        }
        About::Orders(orders, committees) => (acknowledge(orders, committees)?, Vec::new()),
        About::Value(subject) => {
            let report = value_report(&authority.keys, subject)?;
            let named = [&[report.base], &report.narrowing[..]].concat();
            (local.attest(question, report).to_bytes(), stored_orders(&*local.store, &named)?)
        }
        About::Inventory(cursor) => {
            let is_first = matches!(cursor[..], [] | [LIVE_CURSOR]);
            let narrowed = if is_first { inventory::narrowed(&*local.store)? } else { Vec::new() };
            (local.attest(question, inventory::page(local, cursor)?).to_bytes(), narrowed)
        }
        About::Show(order) => {
            (acknowledge(&[*order], &Committees::None)?, stored_orders(&*local.store, &[*order])?)
        }
        About::ShowRecords(name, version) => {
            let mut records = Vec::new();
            for tag in [tag::BIRTH, tag::NEWEST, tag::HELD_BIRTH, tag::HELD_NEWEST] {
                let record = local.store.get(Tree::Records, &version_key(tag, name, *version))?;
                records.extend(record.map(|bytes| bytes.to_vec()));
            }
            (acknowledge(&[], &Committees::None)?, records)
        }
    })
}

fn acknowledgement(
    authority: &Authority,
    orders: &[Hash],
    asked: &Committees,
) -> Read<Acknowledgement> {
    let local = &*authority.local;
    let cluster = local.cluster();
    let seal = &authority.seal;
    // The committees are read last, so that none is missing to which the node dealt before it held
    // the orders.
    let holds = orders.iter().map(|order| match acknowledged(&*local.store, order)? {
        Holds::No if has_waited(local, &cluster, order) || is_thaw(local, order) => {
            Ok(Holds::Whole)
        }
        holds => Ok(holds),
    });
    let holds = holds.collect::<Read<_>>()?;
    Ok(Acknowledgement {
        roster: cluster.roster_hash(),
        has_seal: !seal.is_missing() && seal.get().nonce() == cluster.sealing_roster().nonce,
        held: records::count_held(&*local.store, &cluster)?,
        holds,
        committees: authority.keys.committees.get(local, asked, orders)?,
    })
}

/// Returns whether a hash names one of the node's rosters, or a posting whose cooling-off is over.
fn has_waited(local: &Local, cluster: &Cluster, hash: &Hash) -> bool {
    let is_named = |version| cluster.roster_at(version).is_some_and(|(_, own)| own == *hash);
    cooling::has_passed(local, hash) || (2..=cluster.roster().version).any(is_named)
}

/// Returns whether a hash names a confirmed thaw. A backup needs that proof once a signer has left.
fn is_thaw(local: &Local, hash: &Hash) -> bool {
    local.sheet(Section::Freezes).is_ok_and(|sheet| {
        let held = sheet.0.get(hash).filter(|held| held.confirmed.is_some());
        held.is_some_and(|held| matches!(held.posting.notice(), Notice::Thaw(_)))
    })
}

pub(crate) fn acknowledged(store: &dyn Store, order: &Hash) -> Read<Holds> {
    let holds = holds(store, order)?;
    let Some(signed) = records::order(store, order)? else { return Ok(holds) };
    let is_too_late = consent::contradicts(store, order, &records::parse_order(&signed)?)?;
    Ok(if is_too_late { Holds::No } else { holds })
}

/// Returns how this node holds an order.
pub(crate) fn holds(store: &dyn Store, order: &Hash) -> Read<Holds> {
    let Some(signed) = records::order(store, order)? else { return Ok(Holds::No) };
    if let Some((subject, _)) = records::parse_order(&signed)?.action.revises() {
        let value = values::read(store, &subject)?;
        let is_base = value.base.is_some_and(|base| base.hash == *order);
        if !is_base && value.narrowing.iter().any(|link| link.hash == *order) {
            return Ok(Holds::Withdrawals);
        }
    }
    Ok(if records::is_cut(store, order)? { Holds::No } else { Holds::Whole })
}

fn value_report(keys: &Keys, subject: &Revised) -> Read<ValueReport> {
    let value = values::read(&*keys.local.store, subject)?;
    let key = match subject {
        Revised::KeyState(name) | Revised::Access(name) => Some(name),
        Revised::Group(_) => None,
    };
    Ok(ValueReport {
        base: value.base.map(|base| base.hash).unwrap_or_default(),
        // One order ends only a few sides of a fork, so the rest can wait for the next report.
        narrowing: value.narrowing.iter().take(MAX_BESIDE).map(|link| link.hash).collect(),
        threshold: admission::threshold(keys, key)?.try_into().unwrap_or(u16::MAX),
    })
}

fn stored_orders(store: &dyn Store, hashes: &[Hash]) -> Read<Vec<Vec<u8>>> {
    let orders = hashes.iter().filter_map(|hash| records::order(store, hash).transpose());
    orders.map(|order| Ok(order?.to_bytes())).collect()
}
