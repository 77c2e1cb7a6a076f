//! Carries a signed recovery out. It keeps no state of its own, so a second run finishes the first.

mod conduct;
mod holdings;
mod setup;

pub(super) use holdings::Holdings;
pub(super) use setup::carried;

use super::{
    Folder, RecoveryError, Step,
    new_nodes::NewNodes,
    outlook::{dealer_name, needed_generations},
    unexpired::Unexpired,
};
use crate::{backup::volumes::DamagedFile, draft::BatchProgress, operator::Operator};
use quorate_recovery::{Ending, Generation, Parcel, Pool, Recovery, Unusable, VersionId};
use quorate_types::{Cluster, NodeIndex, text::one_line};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// A signed recovery, with what disks and custodians have dealt for it so far.
#[derive(Debug)]
pub struct Dealings {
    dealt: Arc<Dealt>,
    readiness: Readiness,
    unexpired: Unexpired,
}

#[derive(Debug)]
struct Dealt {
    recovery: Recovery,
    parcels: Vec<Parcel>,
}

/// The dealers of a recovery, by name.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Readiness {
    /// Those that have dealt.
    pub dealt: Vec<String>,
    /// The plan's disks and needed custodians that have not.
    pub awaited: Vec<String>,
    /// The generations whose custodians are needed.
    pub custodians: Vec<Generation>,
    /// Those whose dealings are left out.
    pub unusable: Vec<(String, Unusable)>,
    /// The number of versions with enough dealers.
    pub ready: usize,
    /// The number of versions in the plan.
    pub versions: usize,
    /// The damaged files in the folder.
    pub damaged: Vec<DamagedFile>,
}

/// The result of a run.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Recovered {
    /// The versions that have a verified record, and enough proven shares at the new nodes.
    pub back: Vec<VersionId>,
    /// The versions that too few have dealt.
    pub awaiting: Vec<VersionId>,
    /// The other versions, with the nodes' unsigned reasons.
    pub failed: BTreeMap<VersionId, BTreeMap<NodeIndex, String>>,
    /// The members that have proven no share of some version that is back.
    pub incomplete: BTreeSet<NodeIndex>,
    /// The dealers whose values these nodes have rejected.
    pub suspects: BTreeMap<String, BTreeSet<NodeIndex>>,
    /// The papers and orders that nodes have refused, and the coordinators without the roster. No key
    /// depends on them.
    pub warnings: Vec<String>,
    /// The nodes that have not signed that their receiving key is erased; `None` while it is needed.
    pub receiving: Option<BTreeSet<NodeIndex>>,
}

impl Dealings {
    /// Reads a folder, and checks the dealings. `known` is the reader's roster chain.
    ///
    /// # Errors
    /// As [`Folder::recovery`].
    pub fn read(folder: &Folder, known: &Cluster) -> Result<Self, RecoveryError> {
        let recovery = folder.recovery(known)?;
        // Operators who signed in separate copies of the folder have left none with the roster.
        if !folder.roster_file().exists()
            && let Err(error) = folder.write_roster(recovery.cluster())
        {
            tracing::warn!(target: "quorate_client::recovery::run", %error, "the recovery's folder gets no roster");
        }
        let unexpired = Unexpired::new(&recovery, &recovery.plan().sources(folder.plan_file()?)?);
        let (files, damaged) = folder.dealings();
        let dealt = Dealt { recovery, parcels: files.all().collect() };
        drop(files);
        Ok(Self { readiness: dealt.readiness(damaged), dealt: Arc::new(dealt), unexpired })
    }

    /// Returns the recovery.
    #[must_use]
    pub fn recovery(&self) -> &Recovery {
        &self.dealt.recovery
    }

    /// Returns who has dealt, and who is awaited.
    #[must_use]
    pub fn readiness(&self) -> &Readiness {
        &self.readiness
    }

    /// Gives the new nodes their roster and orders, and then every version that has enough dealers.
    /// The keys come back disabled. Up to `allow_absent` nodes may stay out.
    ///
    /// # Errors
    /// [`RecoveryError::AwaitsDealers`], before anything is sent; [`RecoveryError::Call`];
    /// [`RecoveryError::Refused`]. Versions that do not come back are part of the result.
    pub async fn run(
        &self,
        operator: &Operator,
        allow_absent: usize,
        mut progress: impl FnMut(Step, BatchProgress) + Send,
    ) -> Result<Recovered, RecoveryError> {
        let recovery = self.recovery();
        if self.readiness.ready == 0 {
            return Err(RecoveryError::AwaitsDealers);
        }
        // Operators repeat the run for a coordinator that was offline, perhaps rosters later.
        let (known, planned) = (operator.cluster(), recovery.cluster().roster());
        let newest =
            if known.roster().version > planned.version { known.roster() } else { planned };
        if !newest.is_operator(&operator.identity().public()) {
            return Err(RecoveryError::NotOperator);
        }
        let (absent, mut warnings) =
            setup::bring_roster(operator, recovery, allow_absent, &mut progress).await?;
        let nodes = Arc::new(NewNodes::new(operator, absent));
        warnings.extend(setup::bring_papers(&nodes, recovery).await?);
        warnings.extend(setup::bring_orders(&nodes, recovery, allow_absent, &mut progress).await?);
        if let Some(posting) = self.unexpired.post(operator, recovery).await?.first() {
            let text = format!("too few nodes take the earlier freeze or veto {}", posting.short());
            return Err(RecoveryError::Refused(text));
        }

        let mut holdings = Holdings::prove(operator, recovery).await?;
        let open = holdings.unfinished(recovery, &nodes.present());
        let is_done = open.is_empty();
        let report = conduct::moves(&self.dealt, &nodes, open, allow_absent, &mut progress).await;
        if !is_done {
            holdings = Holdings::prove(operator, recovery).await?;
        }
        let mut result = Recovered { warnings, ..Recovered::default() };
        result.add_versions(recovery, &holdings, report.endings);
        // Operators may have deleted a version since the first run, and nothing then awaits it.
        while let Some(failed) = result.failed.first_entry()
            && let (key, version) = failed.key()
            && !Box::pin(operator.client().destroyers(key, *version)).await.is_empty()
        {
            failed.remove();
        }
        for suspect in report.suspects {
            let name = dealer_name(recovery.plan().survey(), &suspect.dealer);
            result.suspects.entry(name).or_default().extend(suspect.rejected_by);
        }
        if result.awaiting.is_empty() && result.failed.is_empty() {
            result.receiving = Some(nodes.finish(recovery).await?);
        }
        Ok(result)
    }
}

impl Dealt {
    fn readiness(&self, damaged: Vec<DamagedFile>) -> Readiness {
        let (plan, pool) = (self.recovery.plan(), Pool::new(&self.recovery, &self.parcels));
        let survey = plan.survey();
        let generations = needed_generations(survey, plan.fates());
        let custodians = generations.iter().flat_map(|generation| generation.custodians());
        let disks = survey.disks().iter().map(|disk| disk.identity);
        let expected: BTreeSet<_> = disks.chain(custodians.map(|card| *card.author())).collect();
        let sorted = |mut names: Vec<String>| {
            names.sort();
            names
        };
        let name = |dealer| dealer_name(survey, dealer);
        let moves = self.recovery.moves().iter().filter_map(|order| order.reshare());
        Readiness {
            dealt: sorted(pool.dealers().iter().map(name).collect()),
            awaited: sorted(expected.difference(pool.dealers()).map(name).collect()),
            unusable: pool.unusable().iter().map(|(dealer, why)| (name(dealer), *why)).collect(),
            ready: moves.filter(|to| pool.suffices(&(to.name.clone(), to.version))).count(),
            versions: self.recovery.moves().len(),
            custodians: generations,
            damaged,
        }
    }
}

impl Recovered {
    /// Judges each version by the proofs. A conductor's ending only explains why one is not back.
    fn add_versions(
        &mut self,
        recovery: &Recovery,
        holdings: &Holdings,
        mut endings: BTreeMap<VersionId, Ending>,
    ) {
        for to in recovery.moves().iter().filter_map(|order| order.reshare()) {
            let id = (to.name.clone(), to.version);
            match endings.remove(&id) {
                _ if holdings.is_back(to) => {
                    self.incomplete.extend(holdings.lacking(to));
                    self.back.push(id);
                }
                Some(Ending::AwaitsDealers) => self.awaiting.push(id),
                Some(Ending::Failed(reasons)) => {
                    let reasons = reasons.iter().map(|(node, reason)| (*node, one_line(reason)));
                    self.failed.insert(id, reasons.collect());
                }
                _ => {
                    let unproven = |node| (node, "it has proven no share".to_owned());
                    self.failed
                        .insert(id, holdings.lacking(to).into_iter().map(unproven).collect());
                }
            }
        }
    }
}
