//! Asks peers whether due deletions are still valid.
//!
//! A node may have missed the cancellation of a deletion, or its clock may be wrong. So it
//! publishes an inquiry with its progress statement. A coordinator or operator carries the inquiry
//! to the peers and returns their signed reports. [`agreed`] lists the keys that enough peers agree
//! to destroy.

mod held;

pub(crate) use held::report;

use super::Deletion;
use crate::{
    authority::consent,
    clock, entropy,
    keys::Keys,
    lifecycle::{
        due::{self, Due},
        states,
    },
    local::Local,
    quarantine::{self, Quarantine, QuarantineStatus},
    records::RecordError,
    sync::lock,
    timing::{
        INQUIRY_RETRY, INQUIRY_TIMEOUT, OBJECTION_LIFETIME, POSTPONED_SEARCH_INTERVAL, QUORUM_DAYS,
        UNANIMOUS_DAYS,
    },
};
use quorate_rpc::Fault;
use quorate_store::{Batch, Store};
use quorate_types::{
    DueKey, Format, Hash, Inquiry, KeyName, KeyReport, NodeIndex, PeerReport, SignedPeerReport,
    StateRank, VerifiedOrder, inquiry::MAX_DUE, order::ORDER_CLOCK_SLACK, roster,
    version_deletion::question,
};
use rand::Rng;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Mutex,
    time::Duration,
};

/// The most keys whose refused states are remembered.
const REFUSED: usize = 16 * 1024;

/// The open questions of this process, and the peers' answers.
#[derive(Default)]
pub(crate) struct Inquiries(Mutex<Agenda>);

#[derive(Default)]
struct Agenda {
    open: Option<OpenInquiry>,
    /// The earliest start of the next inquiry, by the steady clock.
    rest: Duration,
    /// The cursor for the next page of due deletions.
    after: Option<Due>,
    /// Signed key states that this node could not apply, and the time until which each blocks a
    /// deletion. Peers that hold such a state send it with every report.
    untaken: BTreeMap<KeyName, (StateRank, Duration)>,
    /// The time of the last search for deletions that are postponed too far.
    corrected: Duration,
    /// Whether that search found any, so that the next inquiry must confirm the clock.
    put_off: bool,
}

/// An inquiry that peers are being asked.
struct OpenInquiry {
    inquiry: Inquiry,
    begun: Duration,
    /// Whether the reports must also confirm this node's clock.
    compares_clocks: bool,
    waiting: Vec<Waiting>,
    reports: BTreeMap<NodeIndex, PeerReport>,
}

/// A due deletion, with the rank of the state that ordered it.
struct Waiting {
    due: Due,
    rank: StateRank,
    /// For a version, the hash that peers repeat if they consent.
    question: Option<Hash>,
}

impl Inquiries {
    /// Remembers a key state that was refused. It still shows that operators have decided again.
    pub(crate) fn note_refused(&self, local: &Local, order: &VerifiedOrder) {
        // Only current operators can block a deletion in this way.
        let is_current = || !order.is_mandated() && order.is_signed_under(local.cluster().roster());
        let Some(new) = order.key_state().filter(|_| is_current()) else { return };
        let until = local.now().steady + OBJECTION_LIFETIME;
        let mut agenda = lock(&self.0);
        if agenda.untaken.contains_key(&new.name) || agenda.untaken.len() < REFUSED {
            let known = agenda.untaken.entry(new.name.clone()).or_insert((new.rank(), until));
            // The highest rank wins, and delivering it again extends its time.
            *known = (new.rank(), until).max(*known);
        }
    }

    /// Returns whether operators have signed a state that outranks the one that ordered a deletion.
    pub(crate) fn objects(&self, name: &KeyName, held: StateRank) -> bool {
        lock(&self.0).objects(name, held)
    }

    /// The inquiry, as long as a peer may still answer it.
    pub(crate) fn question(&self, local: &Local) -> Option<Vec<u8>> {
        let agenda = lock(&self.0);
        let open = agenda.open.as_ref()?;
        (open.reports.len() < others(local)).then(|| open.inquiry.to_bytes())
    }
}

impl Agenda {
    fn objects(&self, name: &KeyName, held: StateRank) -> bool {
        self.untaken.get(name).is_some_and(|(untaken, _)| *untaken > held)
    }
}

/// Returns `t − 1` for the greatest threshold: the peers that form a quorum with this node.
fn peers(keys: &Keys) -> usize {
    // Without any threshold, one peer must still agree.
    keys.greatest_threshold().map_or(1, |threshold| threshold.as_usize() - 1)
}

fn others(local: &Local) -> usize {
    local.cluster().roster().nodes.iter().filter(|node| node.identity != local.me.identity).count()
}

/// Accepts peers' reports, and ignores those that do not answer the open inquiry.
pub(crate) fn accept_reports(deletion: &Deletion, reports: &[Vec<u8>]) -> Result<(), Fault> {
    if reports.len() > roster::MAX_NODES {
        let text = format!("at most {} reports at once", roster::MAX_NODES);
        return Err(Fault::invalid(text));
    }
    for bytes in reports {
        if let Err(why) = accept_report(deletion, bytes) {
            deletion.local.metrics.count("report", "not_counted");
            tracing::debug!(why, "a peer's report does not count");
        }
    }
    Ok(())
}

fn accept_report(deletion: &Deletion, bytes: &[u8]) -> Result<(), &'static str> {
    let local = &*deletion.local;
    let signed = SignedPeerReport::from_bytes(bytes).map_err(|_| "it does not parse")?;
    let report = &signed.report;
    let cluster = local.cluster();
    let from = cluster.roster().node(report.from).map(|node| node.identity);
    // The node's own report would be its own memory again, which the inquiry exists to check.
    let from = from.filter(|from| *from != local.me.identity);
    let from = from.ok_or("the newest roster does not name its node")?;
    signed.verify(local.fingerprint(), &from).map_err(|_| "its signature is not its node's")?;
    let mut agenda = lock(&deletion.inquiries.0);
    // The nonce prevents the replay of a report from before a cancellation.
    let open = agenda
        .open
        .as_mut()
        .filter(|open| open.inquiry.node == report.to && open.inquiry.nonce == report.nonce);
    let open = open.ok_or("it answers another inquiry")?;
    // One report counts for each peer, however often it is delivered.
    open.reports.insert(report.from, signed.report);
    Ok(())
}

/// Returns the due deletions that can be processed now: peers agree, the destruction has begun, or
/// the entry is obsolete. Asks peers about the others.
pub(crate) fn agreed(deletion: &Deletion) -> Result<Vec<Due>, Fault> {
    let local = &*deletion.local;
    let failed = |e: RecordError| e.fault(local);
    let now = local.now().steady;
    let mut agenda = lock(&deletion.inquiries.0);
    // First, look now and then for deletions that a wrong clock has postponed.
    if now >= agenda.corrected + POSTPONED_SEARCH_INTERVAL {
        agenda.corrected = now;
        // Release the lock during the search, which reads many records.
        drop(agenda);
        let put_off = due::put_off(&*local.store, local.now().wall).map_err(failed)?;
        agenda = lock(&deletion.inquiries.0);
        agenda.put_off = !put_off.is_empty();
    }
    let mut is_clock_confirmed = false;
    let mut agreed = Vec::new();
    // Then weigh the reports on the open inquiry. It is put back unless it is finished.
    if let Some(mut open) = agenda.open.take() {
        let is_over = open.reports.len() >= others(local) || now >= open.begun + INQUIRY_TIMEOUT;
        for waiting in std::mem::take(&mut open.waiting) {
            let is_agreed = !agenda.objects(&waiting.due.1.key, waiting.rank)
                && consent::suffices(local, &waiting.due.1, &open.consents(&waiting))
                    .map_err(failed)?
                && enough(&deletion.keys, &waiting.due, open.agreeing(&waiting), is_over)
                    .map_err(failed)?;
            if is_agreed {
                agreed.push(waiting.due);
            } else {
                open.waiting.push(waiting);
            }
        }
        // Deletions can finish early. A question about clocks waits for every peer or the timeout.
        if !is_over && (!open.waiting.is_empty() || open.compares_clocks) {
            agenda.open = Some(open);
            return Ok(agreed);
        }
        is_clock_confirmed = open.compares_clocks && open.confirms_clock(&deletion.keys);
        let is_unsure = open.compares_clocks && !is_clock_confirmed;
        // An unconfirmed clock is compared again in the next inquiry, without a new search.
        agenda.put_off |= is_unsure;
        if is_unsure || !open.waiting.is_empty() {
            agenda.rest = now + INQUIRY_RETRY;
            count_day(local, &open.waiting)?;
        }
    }
    // Agreed deletions remain listed until they are done, so a new inquiry now would repeat them.
    if agreed.is_empty() && now >= agenda.rest {
        agreed = ask(&deletion.quarantine, &mut agenda).map_err(failed)?;
    }
    // `correct` locks keys. Orders take the key's lock before this one, so release it first.
    drop(agenda);
    if is_clock_confirmed {
        due::correct(local)?;
    }
    Ok(agreed)
}

impl OpenInquiry {
    /// Returns whether the reports confirm that this node's clock is not behind.
    ///
    /// A deletion can look postponed too far because the clock was ahead when the order arrived, or
    /// because it is behind now. Only peers can distinguish the two.
    fn confirms_clock(&self, keys: &Keys) -> bool {
        let now = keys.local.now().wall;
        let latest = now.plus(ORDER_CLOCK_SLACK);
        let later = self.reports.values().filter(|report| report.at > latest).count();
        let confirming = self.reports.len() - later;
        // Half of the reports are enough, so one peer whose clock is ahead cannot block a deletion.
        let is_confirmed = confirming >= peers(keys) && confirming >= later;
        // A removed node gets no reports, and has to trust its own clock.
        !clock::is_impossible(now) && (is_confirmed || keys.local.removed())
    }

    /// Returns the peers that hold this deletion or an earlier one, and whose own wait is over. A peer
    /// that has destroyed the key stays at the revision that made it do so.
    fn consents(&self, waiting: &Waiting) -> BTreeSet<NodeIndex> {
        let deletes = |entry: &KeyReport| {
            entry.key == waiting.due.1.key && entry.deletes && entry.rank() <= waiting.rank
        };
        let consenting = self.reports.iter().filter(|(_, report)| match &waiting.question {
            Some(question) => report.holds.contains(question),
            None => report.keys.iter().any(deletes),
        });
        consenting.map(|(peer, _)| *peer).collect()
    }

    /// Counts the peers by whose clocks the deletion is due, and that hold no newer state. For a
    /// version they must consent, since newer states repeat its deletion.
    fn agreeing(&self, waiting: &Waiting) -> usize {
        let (at, target) = &waiting.due;
        let agrees = |report: &&PeerReport| {
            let found = report.keys.binary_search_by(|entry| entry.key.cmp(&target.key));
            // The peer's clock guards against this one running ahead. A key missing from the report
            // is no agreement.
            report.at.plus(ORDER_CLOCK_SLACK) >= *at
                && match &waiting.question {
                    Some(question) => report.holds.contains(question),
                    None => found.is_ok_and(|at| report.keys[at].rank() <= waiting.rank),
                }
        };
        self.reports.values().filter(agrees).count()
    }
}

/// Returns whether enough peers agree. At first all must; the longer they have been asked, the
/// fewer.
fn enough(keys: &Keys, due: &Due, agreeing: usize, is_over: bool) -> Result<bool, RecordError> {
    let local = &*keys.local;
    let store = &*local.store;
    let key = &due.1.key;
    if agreeing >= others(local) {
        return Ok(true);
    }
    // A smaller quorum counts only after the timeout, so that a slow peer can still object.
    if !is_over {
        return Ok(false);
    }
    let days = due::asked(store, &due.1)?.map_or(0, |asked| asked.days);
    // A key with quick deletion has waived the week, but still needs its `t − 1` peers.
    let unanimous_days =
        if states::allows_quick_deletion(store, key)? { 0 } else { UNANIMOUS_DAYS };
    // A removed node gets no more reports, and its shares are of no use.
    let at_last = days >= QUORUM_DAYS && (agreeing >= 1 || local.removed());
    Ok(at_last || days >= unanimous_days && agreeing >= peers(keys))
}

/// Counts a day on which peers did not agree, once it has passed.
fn count_day(local: &Local, waiting: &[Waiting]) -> Result<(), Fault> {
    let store = &*local.store;
    let now = local.now().wall;
    let mut batch = Batch::new();
    for Waiting { due: (_, key), .. } in waiting {
        let before = due::asked(store, key).map_err(|e| e.fault(local))?;
        let (next, days_asked) =
            due::ask_again(store, batch, key, now).map_err(|e| e.fault(local))?;
        batch = next;
        // The record changes once a day, which also limits this warning.
        if before != Some(days_asked) {
            let days = days_asked.days;
            tracing::warn!(%key, days, "a deletion is due, and peers have not agreed to it yet");
        }
    }
    if batch.is_empty() {
        return Ok(());
    }
    store.commit(batch).map_err(|e| local.store_fault(&e))
}

/// Begins the next inquiry if there is anything to ask. Returns the due entries that need none.
fn ask(quarantine: &Quarantine, agenda: &mut Agenda) -> Result<Vec<Due>, RecordError> {
    let local = &*quarantine.local;
    let store = &*local.store;
    let now = local.now();
    let mut waiting = Vec::new();
    let mut settled = Vec::new();
    // A process in quarantine may not have received its missed orders yet.
    if local.removed() || quarantine::status(quarantine) == QuarantineStatus::Free {
        let page = due::page(store, now.wall, agenda.after.as_ref(), MAX_DUE)?;
        // Rotate through the pages, so that disputed deletions cannot starve later ones.
        agenda.after = page.last().filter(|_| page.len() == MAX_DUE).cloned();
        for due in page {
            match needs_agreement(&*local.store, &due)? {
                Some(rank) => {
                    let question =
                        due.1.version.map(|v| question(local.fingerprint(), &due.1.key, v));
                    waiting.push(Waiting { due, rank, question });
                }
                None => settled.push(due),
            }
        }
    }
    // An objection lapses unless its order is delivered again, so it cannot block forever.
    agenda.untaken.retain(|_, (_, until)| now.steady < *until);
    let compares_clocks = std::mem::take(&mut agenda.put_off);
    if waiting.is_empty() && !compares_clocks {
        return Ok(settled);
    }
    // A fresh nonce makes every report younger than this question.
    let mut nonce = [0; 32];
    entropy::rng().fill_bytes(&mut nonce);
    let key = |waiting: &Waiting| DueKey {
        key: waiting.due.1.key.clone(),
        revision: waiting.rank.revision,
    };
    let mut due: Vec<DueKey> = waiting.iter().map(key).collect();
    // The canonical encoding requires the keys in order.
    due.sort_by(|a, b| a.key.cmp(&b.key));
    due.dedup_by(|a, b| a.key == b.key);
    let questions: BTreeSet<Hash> = waiting.iter().filter_map(|waiting| waiting.question).collect();
    let inquiry = Inquiry { node: local.index(), nonce, due, missed: Vec::from_iter(questions) };
    let begun = now.steady;
    let reports = BTreeMap::new();
    agenda.open = Some(OpenInquiry { inquiry, begun, compares_clocks, waiting, reports });
    Ok(settled)
}

/// Returns the rank of the state that ordered a deletion, unless the destruction has begun or the
/// entry is obsolete.
fn needs_agreement(store: &dyn Store, due: &Due) -> Result<Option<StateRank>, RecordError> {
    let key = &due.1.key;
    if due.1.version.is_some() && states::tombstone_of(store, &due.1)?.is_some() {
        return Ok(None);
    }
    if states::tombstone(store, key)?.is_some() {
        return Ok(None);
    }
    let Some(state) = states::held(store, key)?.map(|held| held.state) else { return Ok(None) };
    Ok(due::is_due(store, &state, due)?.then(|| state.rank()))
}
