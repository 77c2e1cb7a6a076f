//! Binds a plan to all of its sources, also to those that only a confirmation or a new node acts on.

use super::{Berth, Consent, Plan, PlanError};
use crate::{
    manifest::Manifest,
    marks::{PLAN_BASIS, mark},
    remains::Remains,
};
use quorate_types::{CodecError, Format, Hash, Part, Reader, Writer};

/// The most rivals that one plan chooses.
const MAX_CHOSEN: usize = 1 << 16;

/// The inputs of a plan. Its seal has their hash, so every signature and the spoken digits cover them.
///
/// A plan without a basis is an earlier release's, and is computed again by that release's rules.
#[derive(Debug)]
pub(super) struct Basis {
    pub(super) frames: Manifest,
    /// [`super::Choices::chosen`], for which that format has no room.
    pub(super) chosen: Vec<u64>,
}

impl Basis {
    pub(super) fn seal_entry(&self) -> Hash {
        mark(PLAN_BASIS, &self.to_bytes())
    }
}

/// Returns the manifests of the new nodes' offers, and of those without a new node. An earlier release
/// copies them into its plan like any other frame.
pub(super) fn offers(
    basis: Option<&Basis>,
    remains: &Remains,
    berths: &[Berth],
) -> Result<Vec<Manifest>, PlanError> {
    let mut offers = Vec::new();
    for offer in remains.all::<Manifest>() {
        let source = match berths.iter().find(|berth| berth.code() == offer.subject) {
            Some(berth) => berth.entry.name.to_string(),
            None if offer.subject == Hash::default() => "a further disk".to_owned(),
            // It has served an earlier recovery, or is a backup's.
            None => continue,
        };
        if !basis.map_or_else(|| offer.select(remains).is_some(), |b| b.frames.includes(&offer)) {
            return Err(PlanError::Incomplete(source));
        }
        offers.push(offer);
    }
    Ok(offers)
}

impl Plan {
    /// Returns the manifests of the offers that the plan has in full. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn offers(&self) -> &[Manifest] {
        &self.offers
    }

    /// Returns the codes that confirm a new node: those of its whole offers, and that of the berth
    /// alone, which an earlier release prints.
    #[must_use]
    pub fn codes(&self, berth: &Berth) -> Vec<Hash> {
        let own = berth.code();
        let offers = self.offers.iter().filter(|offer| offer.subject == own);
        offers.map(Manifest::code).chain([own]).collect()
    }

    /// Returns whether the signatures cover all sources. Not a stable interface.
    #[doc(hidden)]
    #[must_use]
    pub fn covers_sources(&self) -> bool {
        self.basis.is_some()
    }

    /// Reduces the plan's file to the sources that its signatures cover. Not a stable interface.
    ///
    /// # Errors
    /// [`PlanError::Differs`] if one is missing.
    #[doc(hidden)]
    pub fn sources(&self, file: Remains) -> Result<Remains, PlanError> {
        let Some(basis) = &self.basis else { return Ok(file) };
        basis.frames.select(&file).ok_or(PlanError::Differs)
    }
}

impl Consent {
    /// Does [`Plan::sources`] for a dealer. Not a stable interface.
    ///
    /// # Errors
    /// [`PlanError::Differs`] if one is missing.
    #[doc(hidden)]
    pub fn sources(&self, files: &Remains) -> Result<Remains, PlanError> {
        let seal = files.seal(self.cluster());
        // Only the whole seal shows that a plan has no basis.
        if seal.missing().is_none() && !seal.entries().any(|e| e.0.starts_with(PLAN_BASIS)) {
            return Ok(files.clone());
        }
        let basis = files.all().find(|basis: &Basis| seal.contains(&basis.seal_entry()));
        basis.and_then(|basis| basis.frames.select(files)).ok_or(PlanError::Differs)
    }
}

impl Part for Basis {
    fn write(&self, w: &mut Writer) {
        self.frames.write(w);
        w.bytes(&self.chosen.iter().flat_map(|id| id.to_be_bytes()).collect::<Vec<u8>>());
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let frames = Part::read(r)?;
        let (chosen, []) = r.bytes(8 * MAX_CHOSEN, "chosen keys")?.as_chunks::<8>() else {
            return Err(CodecError::invalid("chosen keys", "have 8 bytes each"));
        };
        Ok(Self { frames, chosen: chosen.iter().copied().map(u64::from_be_bytes).collect() })
    }
}

impl Format for Basis {
    const KIND: &'static str = "QBAS";
}
