//! Decides whether a node keeps a paper, and stores it.

use super::{
    Kept, Shelf, current,
    room::{self, Room},
};
use crate::{
    authority::{Authority, peers},
    local::Local,
    log::{AuditLog, unlogged},
    records::{tag, tagged},
    sync::lock,
};
use quorate_recovery::{
    Call, Decree, DecreeError, MAX_PAPERS, Paper, Register, SignedDecree, SignedNote,
    VerifiedDecree, identifier,
};
use quorate_rpc::{Fault, FaultKind};
use quorate_store::{Batch, Tree};
use quorate_types::{Attested, Cluster, Event, Format, Hash, Signed, authority::belief::Belief};
use std::sync::Arc;

/// Peers' registers, which answer `Call::Read(nonce)`. Nothing is verified yet.
pub(crate) struct Vouchers<'a> {
    pub(crate) nonce: [u8; 32],
    pub(crate) registers: &'a [Attested<Register>],
}

impl Vouchers<'_> {
    /// Returns whether `t` peers under the same newest roster state something, so one honest peer.
    fn state(
        &self,
        authority: &Authority,
        cluster: &Cluster,
        is_stated: impl Fn(&Register) -> bool,
    ) -> Result<bool, Fault> {
        let question = Call::Read(self.nonce).to_bytes();
        let mut registers = peers::statements(&authority.local, &question, self.registers);
        registers
            .retain(|register| register.roster == cluster.roster_hash() && is_stated(register));
        peers::include_honest(authority, registers.len(), None)
    }
}

/// Keeps a paper: durable, and in the audit log, when this returns. Blocks.
pub(crate) fn keep(
    shelf: &Shelf,
    authority: &Authority,
    log: &AuditLog,
    paper: Paper,
    vouchers: &Vouchers<'_>,
) -> Result<(), Fault> {
    let local = &*authority.local;
    let mut cached = lock(&shelf.0);
    let kept = Kept::clone(&*current(&mut cached, local)?);
    let mut update = Update { kept, batch: Batch::new(), events: Vec::new(), is_stale: false };
    match paper {
        Paper::Decree(signed) => update.add_decree(authority, &signed, vouchers)?,
        Paper::Note(note) => update.add_note(note)?,
        _ => return Err(Fault::invalid("this node does not know that kind of paper")),
    }
    // An earlier call may have failed between its commit and its audit entry.
    unlogged::settle(log)?;
    let Update { kept, batch, events, is_stale } = update;
    if batch.is_empty() {
        return Ok(());
    }
    // After a failed commit, the next call reads what the store has.
    *cached = None;
    let batch = unlogged::mark(&*local.store, log.unlogged.sweep(Batch::new()).and(batch), &events);
    local.store.commit(batch).map_err(|e| local.store_fault(&e))?;
    // After a crash here, the next start logs the paper from its mark.
    unlogged::log(log, events)?;
    *cached = (!is_stale).then(|| Arc::new(kept));
    Ok(())
}

/// The papers after a change, and what makes that change durable.
struct Update {
    kept: Kept,
    batch: Batch,
    events: Vec<Event>,
    /// Whether `kept` cannot show the change, and must be read again.
    is_stale: bool,
}

impl Update {
    fn add_decree(
        &mut self,
        authority: &Authority,
        signed: &SignedDecree,
        vouchers: &Vouchers<'_>,
    ) -> Result<(), Fault> {
        let cluster = Arc::clone(&self.kept.cluster);
        let stated =
            Decree::from_bytes(&signed.0.body).map_err(|e| Fault::invalid(e.to_string()))?;
        let hash = identifier(&stated);
        let known = self.kept.papers.decree(&hash).map(|known| known.signed().clone());
        let merged = merge(&cluster, stated.roster_version, known.as_ref(), signed);
        let decree = VerifiedDecree::verify(&cluster, &merged).map_err(|e| decree_fault(&e))?;
        match known {
            Some(known) if known == merged => {}
            Some(_) => {
                self.put(&hash, &Paper::Decree(merged));
                self.is_stale = true;
            }
            None => {
                check_belief(authority, &cluster, &decree, vouchers)?;
                let wait = self.kept.wait(&authority.local, &stated)?;
                let wait = crate::cooling::unless_vetoed(&authority.local, &hash, wait)?;
                if wait > 0 && !vouchers.state(authority, &cluster, |p| p.papers.contains(&hash))? {
                    crate::cooling::check(&authority.local, &hash, wait)?;
                }
                self.kept.papers.add_decree(decree);
                self.make_room(&hash)?;
                self.put(&hash, &Paper::Decree(merged));
            }
        }
        let is_newest = self.kept.papers.newest_backup().is_some_and(|d| d.hash() == hash);
        if is_newest
            && self.kept.taken != Some(hash)
            && (is_timely(&authority.local, &cluster, &stated)
                || vouchers.state(authority, &cluster, |peer| peer.obeys == Some(hash))?)
        {
            self.change(|batch| batch.put(Tree::Orders, vec![tag::OBEYED], &hash.0[..]));
            self.kept.taken = Some(hash);
        }
        Ok(())
    }

    fn add_note(&mut self, note: SignedNote) -> Result<(), Fault> {
        let hash = identifier(&note);
        let Ok(left_over) = self.kept.papers.add_note(note.clone()) else {
            let text = "no custodian of a generation that this node knows has signed the note; \
                        submit the backup order first";
            return Err(Fault::new(FaultKind::FailedPrecondition, text));
        };
        match left_over {
            // The node has this note, or a newer one.
            Some(other) if other == note => return Ok(()),
            Some(replaced) => self.delete(&identifier(&replaced)),
            None if self.kept.papers.to_list().len() > MAX_PAPERS => return Err(full()),
            None => {}
        }
        self.put(&hash, &Paper::Note(note));
        Ok(())
    }

    fn make_room(&mut self, added: &Hash) -> Result<(), Fault> {
        match room::find(&self.kept.papers, added, MAX_PAPERS) {
            Room::Free => {}
            Room::Replaces(other) => {
                self.delete(&other);
                self.is_stale = true;
            }
            Room::Full => return Err(full()),
        }
        Ok(())
    }

    fn put(&mut self, hash: &Hash, paper: &Paper) {
        self.change(|batch| batch.put(Tree::Orders, place(hash), paper.to_bytes()));
        // Released commands refuse a log with an unknown kind of entry, and only print this one.
        self.events.push(Event::Order { order: *hash });
    }

    fn delete(&mut self, hash: &Hash) {
        self.change(|batch| batch.delete(Tree::Orders, place(hash)));
    }

    fn change(&mut self, change: impl FnOnce(Batch) -> Batch) {
        self.batch = change(std::mem::replace(&mut self.batch, Batch::new()));
    }
}

/// Adds to a known copy the valid signatures of operators: of the decree's roster, and of the newest.
fn merge(
    cluster: &Cluster,
    named: u32,
    known: Option<&SignedDecree>,
    new: &SignedDecree,
) -> SignedDecree {
    let rosters = cluster.roster_at(named).map(|(roster, _)| roster).into_iter();
    let rosters: Vec<_> = rosters.chain([cluster.roster()]).collect();
    let mut merged = Signed::unsigned(new.0.body.clone());
    // The known copy comes last, so that its signatures stay as they are.
    for copy in [new].into_iter().chain(known) {
        for roster in &rosters {
            let valid = copy.signers(cluster.fingerprint(), roster);
            let operators = valid.iter().filter_map(|key| roster.operator(key));
            operators
                .flat_map(|operator| operator.entries_in(&copy.0))
                .for_each(|entry| merged.add(entry));
        }
    }
    let merged = SignedDecree(merged);
    // The operators of two rosters can be more than the format holds.
    let fits = SignedDecree::from_bytes(&merged.to_bytes()).is_ok();
    if fits { merged } else { known.unwrap_or(new).clone() }
}

/// Refuses a decree that former operators could have signed after they left.
fn check_belief(
    authority: &Authority,
    cluster: &Cluster,
    decree: &VerifiedDecree,
    vouchers: &Vouchers<'_>,
) -> Result<(), Fault> {
    let hash = decree.hash();
    if decree.is_signed_under(cluster.roster())
        || Belief::new(cluster, &authority.seal.get()).is_sealed(&hash)
        || vouchers.state(authority, cluster, |peer| peer.papers.contains(&hash))?
    {
        return Ok(());
    }
    let text = "the order's signers are no operators any more, the seal of the rosters does not \
                have it, and too few peers keep it; make a new order";
    Err(Fault::new(FaultKind::FailedPrecondition, text))
}

fn is_timely(local: &Local, cluster: &Cluster, decree: &Decree) -> bool {
    decree.roster_hash == cluster.roster_hash() && decree.check_fresh(local.now().wall).is_ok()
}

fn decree_fault(error: &DecreeError) -> Fault {
    let kind = match error {
        DecreeError::Codec(_) | DecreeError::Rule(_) => FaultKind::InvalidArgument,
        DecreeError::Signatures { .. } => FaultKind::PermissionDenied,
        _ => FaultKind::FailedPrecondition,
    };
    Fault::new(kind, error.to_string())
}

fn full() -> Fault {
    let text = format!("a node keeps at most {MAX_PAPERS} backup orders and custodians' notes");
    Fault::new(FaultKind::FailedPrecondition, text)
}

fn place(hash: &Hash) -> Vec<u8> {
    tagged(tag::PAPER, hash.as_bytes())
}
