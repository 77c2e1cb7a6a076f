//! Verifies every node's log against the auditor's own memory and against all witnesses.

use super::{
    LogFinding, Problem, WitnessedLog, WitnessedLogs,
    entries::EntryCheck,
    relays::{Relays, Silence},
};
use crate::operator::Operator;
use quorate_audit::Note;
use quorate_quorum::OutsideWitness;
use quorate_sdk::{Error, internal::CALL_TIMEOUT};
use quorate_types::NodeIndex;
use quorate_witness::{AuditedLog, CosignedHead, Evidence, NodeLog, Offer, SignedHead, Timeline};

/// The options of [`Operator::verify_logs`].
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct VerifyOptions {
    /// Checks all entries again, not only those since the last verification.
    pub from_start: bool,
    /// Leaves the clients' signatures to a later verification.
    pub skip_signatures: bool,
    /// Reports flawed and archived entries for the last time. Evidence against a log stays.
    pub acknowledge: bool,
    /// Witnesses outside the cluster that must cosign each log too.
    pub outside: Vec<OutsideWitness>,
}

/// The result of [`Operator::verify_logs`].
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Verification {
    /// The logs whose fresh checkpoint extends all known ones.
    pub logs: Vec<VerifiedLog>,
    /// All problems, by node. The verification has succeeded if there are none.
    pub findings: Vec<LogFinding>,
}

/// A log that has only grown.
#[derive(Debug)]
#[non_exhaustive]
pub struct VerifiedLog {
    /// The node whose log this is.
    pub node: NodeIndex,
    /// The number of its entries.
    pub size: u64,
    /// The number of entries that this verification has read.
    pub checked: u64,
    /// The nodes that have cosigned all entries from before this verification.
    pub witnesses: Vec<NodeIndex>,
    /// The checkpoint that most nodes have cosigned, with their cosignatures.
    pub checkpoint: Note,
    /// The name of each outside witness that has cosigned, with its checkpoint.
    pub outside: Vec<(String, Note)>,
}

impl Operator {
    /// Has all logs cosigned, and verifies them from the state that the home has kept.
    ///
    /// # Errors
    /// [`Error::Party`] if this identity is not an operator's; the error of a state that cannot be
    /// read or written. Whatever the cluster does wrong is a finding, not an error.
    pub async fn verify_logs(&self, options: &VerifyOptions) -> Result<Verification, Error> {
        let relays = Relays::new(self, CALL_TIMEOUT).await?;
        // The order matters: the sweep must cover these first offers, and each log's second offer
        // must cover the testimonies.
        let offers = relays.each(|relays, log| relays.offer(log, rand::random(), Vec::new())).await;
        relays.sweep(&[]).await;
        let witnessed_logs = relays.witnessed(false).await;
        let pins = self.client().inner().pins();
        let mut verification = Verification::default();
        let mut unknown_evidence = Vec::new();
        // Both lists have one entry for each node of the roster, by ascending index.
        for ((log, first), witnessed) in offers.into_iter().zip(&witnessed_logs.logs) {
            let state = pins.audited(&log)?;
            let mut audit = Audit {
                operator: self,
                relays: &relays,
                options,
                all: &witnessed_logs,
                witnessed,
                log,
                state,
                problems: Vec::new(),
            };
            verification.logs.extend(audit.run(first).await);
            // Each log is saved at once, so an interrupted verification keeps its progress.
            pins.put_audited(&log, &audit.state)?;
            if let Some(evidence) = audit.state.evidence {
                unknown_evidence.extend(witnessed.evidence.is_none().then(|| evidence.clone()));
                audit.problems.insert(0, Problem::Convicted(Box::new(evidence)));
            }
            let findings =
                audit.problems.into_iter().map(|problem| LogFinding { node: log.node, problem });
            verification.findings.extend(findings);
        }
        // Give the witnesses the evidence that only this auditor has.
        if !unknown_evidence.is_empty() {
            relays.sweep(&unknown_evidence).await;
        }
        Ok(verification)
    }
}

/// The verification of one log.
struct Audit<'a> {
    operator: &'a Operator,
    relays: &'a Relays,
    options: &'a VerifyOptions,
    all: &'a WitnessedLogs,
    witnessed: &'a WitnessedLog,
    log: NodeLog,
    state: AuditedLog,
    problems: Vec<Problem>,
}

impl Audit<'_> {
    async fn run(&mut self, first: Result<Offer, Silence>) -> Option<VerifiedLog> {
        // A conviction is permanent, and the entries of a forked or rewound log prove nothing.
        self.state.evidence =
            self.state.evidence.take().or_else(|| self.witnessed.evidence.clone());
        if self.state.evidence.is_some() {
            return None;
        }
        let first = self.unless_withheld(first, Vec::new()).await?.head;
        let (outside_heads, outside) = self.ask_outside().await;
        // A node could show each party another branch, so one offer must extend them all.
        let cosigned = self.witnessed.cosigned.iter().map(|cosigned| cosigned.head);
        let known: Vec<_> =
            cosigned.chain(self.state.head).chain([first]).chain(outside_heads).collect();
        let head = self.extension_of(&known).await?;
        // The next verification requires an extension of this head.
        self.state.head = Some(head);
        Some(VerifiedLog {
            node: self.log.node,
            size: head.tree.size,
            checked: self.check_entries(head).await,
            witnesses: self.check_witnesses(first.tree.size),
            checkpoint: self.most_cosigned(head),
            outside,
        })
    }

    /// Returns a fresh checkpoint, if it extends all known ones.
    async fn extension_of(&mut self, known: &[SignedHead]) -> Option<SignedHead> {
        let sizes: Vec<u64> = known.iter().map(|head| head.tree.size).collect();
        let offer = self.relays.clone().offer(self.log, rand::random(), sizes.clone()).await;
        let offer = self.unless_withheld(offer, sizes).await?;
        self.state.evidence = known.iter().find_map(|head| Evidence::find(head, &offer));
        if self.state.evidence.is_some() {
            return None;
        }
        // No fork was found. A known head that is longer than the fresh one means a rewind.
        let Some(longer) = known.iter().find(|head| head.tree.size > offer.head.tree.size) else {
            return Some(offer.head);
        };
        // The random nonce convinces only this auditor that the shorter log is the later one.
        let size = longer.tree.size;
        // A nonce from the longer head's signature proves the sequence to anyone.
        let later = self.relays.clone().offer(self.log, longer.later_nonce(), vec![size]).await;
        self.state.evidence = later.ok().and_then(|later| Evidence::find(longer, &later));
        self.problems.extend(self.state.evidence.is_none().then_some(Problem::Shortened(size)));
        None
    }

    /// Returns the offer, or finds out whether the coordinators are the ones that withhold it.
    async fn unless_withheld(
        &mut self,
        offer: Result<Offer, Silence>,
        sizes: Vec<u64>,
    ) -> Option<Offer> {
        let Err(Silence { reason, .. }) = offer else { return offer.ok() };
        // If the node answers when asked directly, the fault lies with the relays.
        let is_willing = self.relays.offers_directly(&self.log, sizes).await;
        self.problems.push(if is_willing {
            Problem::NotRelayed(reason)
        } else {
            Problem::Withheld(reason)
        });
        None
    }

    async fn ask_outside(&mut self) -> (Vec<SignedHead>, Vec<(String, Note)>) {
        let (relays, log) = (self.relays, self.log);
        let fetch =
            |size| async move { relays.clone().offer(log, rand::random(), vec![size]).await.ok() };
        let mut cosigned = Vec::new();
        // A witness that fails becomes a finding, and the others are still asked.
        for witness in &self.options.outside {
            let name = witness.name().to_owned();
            match witness.cosign(&log, 0, fetch).await {
                Ok((head, note)) => cosigned.push((head, (name, note))),
                Err(error) => self.problems.push(Problem::Outside(name, error)),
            }
        }
        cosigned.into_iter().unzip()
    }

    /// Checks the new entries, and returns their number.
    async fn check_entries(&mut self, head: SignedHead) -> u64 {
        // The witnesses' marks date the log by other clocks than the node's own.
        let marks: Vec<_> = self.witnessed.cosigned.iter().map(|c| &c.marks[..]).collect();
        let timeline = Timeline::new(&marks, self.all.logs.len() - 1);
        let signatures = !self.options.skip_signatures;
        let check = EntryCheck { log: self.log, tree: head.tree, timeline, signatures };
        let from = if self.options.from_start { 0 } else { self.state.checked };
        let checked = check.run(&self.operator.logs(), from).await;
        // Without most witnesses the times were not checked, which a relay could have arranged.
        let has_times = marks.len() > (self.all.logs.len() - 1) / 2;
        if signatures && (has_times || self.options.acknowledge) {
            // A finding returns until a person acknowledges it, since nobody may read this run.
            let open = checked.first_problem.filter(|_| !self.options.acknowledge);
            self.state.checked = self.state.checked.max(open.unwrap_or(checked.end));
        }
        self.problems.extend(checked.problems);
        checked.count
    }

    /// Returns the witnesses that have cosigned at least `size` entries.
    fn check_witnesses(&mut self, size: u64) -> Vec<NodeIndex> {
        let (own, others): (Vec<_>, Vec<_>) =
            self.all.silent.iter().partition(|(witness, _)| *witness == self.log.node);
        self.problems.extend(own.iter().map(|(_, reason)| Problem::Silent(reason.clone())));
        let cosigned = self.witnessed.cosigned.iter().filter(|cosigned| cosigned.size >= size);
        let witnesses: Vec<NodeIndex> = cosigned.map(|cosigned| cosigned.witness).collect();
        // A silent witness has a finding of its own.
        let testified = self.all.logs.len() - 1 - others.len();
        if witnesses.len() * 2 < testified {
            self.problems.push(Problem::Unwitnessed(size));
        }
        witnesses
    }

    fn most_cosigned(&self, newest: SignedHead) -> Note {
        let cosigned = &self.witnessed.cosigned;
        let cosignatures = |head: SignedHead| {
            cosigned.iter().filter(move |c| c.head.tree == head.tree).map(|c| c.cosignature)
        };
        let heads = cosigned.iter().map(|cosigned| cosigned.head);
        // Cosignatures of different heads cannot share a note. A tie goes to the longer log.
        let head = heads.max_by_key(|head| (cosignatures(*head).count(), head.tree.size));
        let head = head.unwrap_or(newest);
        CosignedHead::new(head, cosignatures(head).collect()).note(&self.relays.cluster, &self.log)
    }
}
