//! The manifest of a backup's state. Each frame proves itself, and only a list shows that no freeze, rule
//! or revocation was removed while the folder was stored or carried.
//!
//! It leaves out the dealt shares: a plan names each version that lacks them, and people remove those of
//! ended generations.

use super::frames::Frames;
use crate::backup::volumes::read_volumes;
use quorate_recovery::{Authored, FrameId, Manifest, Remains, frame_id, names};
use quorate_types::{Cluster, Format, Hash, PartyName, RosterChain, invitation};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

/// The file in which a fetch leaves its signed manifest.
pub(super) const FILE: &str = "fetched.qvol";

/// Lists the frames in those of the files that belong to a backup's state; `None` if none does.
pub(crate) fn list(cluster: &Cluster, files: &[PathBuf]) -> Option<Manifest> {
    let mut state = None;
    for file in files {
        if is_state(file) {
            // Callers read these files too, and report their damage.
            drop(read_volumes(file, state.get_or_insert_with(Remains::default)));
        }
    }
    state.map(|state| Manifest::new(subject(cluster), &state))
}

/// Returns whether a file has the name of a backup's state.
pub(super) fn is_state(file: &Path) -> bool {
    names::twin(&file.file_name().unwrap_or_default().to_string_lossy().to_ascii_lowercase())
        .is_some()
}

/// Does [`list`] and [`missed_by`] for the frames of an index, and the folder's roster file.
pub(super) fn of_index(
    cluster: &Cluster,
    index: &Frames,
    chain: Option<RosterChain>,
) -> (Option<Manifest>, Option<PartyName>) {
    let lists = index.load(index.all().iter().filter(|frame| frame.is::<Manifest>()));
    let chain = chain.map(|chain| frame_id(&chain.to_bytes()));
    let has = |id: &FrameId| index.has(id) || chain == Some(*id);
    let missed = fetched(cluster, &lists).find(|(list, _)| !list.ids().all(has));
    let state = index.all().iter().filter(|frame| frame.is_state).map(|frame| frame.id);
    let list = index.has_state.then(|| Manifest::from_ids(subject(cluster), state));
    (list, missed.map(|(_, operator)| operator))
}

/// Returns the code that people compare.
pub(super) fn code(manifest: &Manifest) -> String {
    invitation::code(&manifest.code().0)
}

/// Returns the codes of the backups that `frames` have in full, each with the operator who fetched it.
pub(crate) fn whole(cluster: &Cluster, frames: &Remains) -> BTreeMap<String, Option<PartyName>> {
    let listed = frames.all().filter(|list: &Manifest| list.subject == subject(cluster));
    let fetched = fetched(cluster, frames).map(|(list, operator)| (list, Some(operator)));
    // Of two equal codes the later one stays, which has the operator.
    let all = listed.map(|list| (list, None)).chain(fetched);
    let whole = all.filter(|(list, _)| list.select(frames).is_some());
    whole.map(|(list, operator)| (code(&list), operator)).collect()
}

/// Returns an operator who has fetched something that `frames` lack.
pub(crate) fn missed_by(cluster: &Cluster, frames: &Remains) -> Option<PartyName> {
    let mut lists = fetched(cluster, frames);
    lists.find(|(list, _)| list.select(frames).is_none()).map(|(_, operator)| operator)
}

fn fetched(cluster: &Cluster, frames: &Remains) -> impl Iterator<Item = (Manifest, PartyName)> {
    let own = frames
        .all()
        .filter(move |list: &Authored<Manifest>| list.body().subject == subject(cluster));
    own.filter_map(move |list| {
        let mut rosters = (1..).map_while(|version| cluster.roster_at(version));
        let operator = rosters.find_map(|(roster, _)| roster.operator(list.author()))?;
        Some((list.body().clone(), operator.plain_name()))
    })
}

fn subject(cluster: &Cluster) -> Hash {
    Hash(*cluster.fingerprint().as_bytes())
}
