//! The survey of a node's epochs of a key version, for reshares and for operators. The answer is
//! unsigned, so only the certificates in it can be trusted.

use super::{ActivateRequest, Certified};
use crate::state::{Live, MAX_LIVE};
use quorate_types::{
    CodecError, Format, KeyName, KeyRecord, KeyVersion, Part, Reader, Writer, codec::ascending,
};

/// The largest bundle that an answer carries, in bytes.
const MAX_BUNDLE: usize = 1 << 20;

/// Returns whether a bundle is small enough to travel in an answer.
pub(crate) fn survey_bundle_fits(bundle: &[u8]) -> bool {
    bundle.len() <= MAX_BUNDLE
}

/// Asks a node for its epochs of a key version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SurveyRequest {
    /// The name of the key.
    pub key: KeyName,
    /// The version of the key.
    pub version: KeyVersion,
    /// The number of an epoch whose bundle the answer should include, or 0 for none.
    pub bundle: u64,
}

impl Part for SurveyRequest {
    fn write(&self, w: &mut Writer) {
        self.key.write(w);
        self.version.write(w);
        w.u64(self.bundle);
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        Ok(Self { key: Part::read(r)?, version: Part::read(r)?, bundle: r.u64("bundle number")? })
    }
}

impl Format for SurveyRequest {
    const KIND: &'static str = "QC0R";
}

/// A node's answer to a [`SurveyRequest`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SurveyAnswer {
    /// The version's birth certificate.
    pub birth: Option<KeyRecord>,
    /// The newest retire certificate, if that is not the birth certificate.
    pub newest: Option<KeyRecord>,
    /// The highest epoch that the node has signed active and that is not current.
    pub active: Option<Certified>,
    /// The newest certificate of an epoch of which the node holds no share.
    pub noted: Option<ActivateRequest>,
    /// The attempts whose secrets the node keeps, sorted by number. Unproven hints for operators.
    pub live: Vec<Live>,
    /// The requested bundle as an encoded receive request, if the node has it.
    pub bundle: Option<Vec<u8>>,
}

impl SurveyAnswer {
    /// The proof of the current epoch here.
    #[must_use]
    pub fn in_force(&self) -> Option<&KeyRecord> {
        self.newest.as_ref().or(self.birth.as_ref())
    }

    /// Returns whether the node reports that it serves the current epoch.
    #[must_use]
    pub fn serves(&self) -> bool {
        let epoch = self.in_force().map(|r| r.certificate.public.epoch);
        self.live.iter().any(|l| l.active && l.epoch.is_some() && l.epoch == epoch)
    }
}

impl Part for SurveyAnswer {
    fn write(&self, w: &mut Writer) {
        w.option(self.birth.as_ref());
        w.option(self.newest.as_ref());
        w.option(self.active.as_ref());
        w.option(self.noted.as_ref());
        w.list(&self.live);
        w.bool(self.bundle.is_some());
        if let Some(bundle) = &self.bundle {
            w.bytes(bundle);
        }
    }
    fn read(r: &mut Reader<'_>) -> Result<Self, CodecError> {
        let birth = r.option("birth certificate")?;
        let newest = r.option("newest record")?;
        let active = r.option("active epoch")?;
        let noted = r.option("noted certificate")?;
        let live: Vec<Live> = r.list(MAX_LIVE, "live attempts")?;
        ascending(&live, "live attempts", |l| l.number)?;
        let bundle =
            if r.bool("bundle")? { Some(r.bytes(MAX_BUNDLE, "bundle")?.to_vec()) } else { None };
        Ok(Self { birth, newest, active, noted, live, bundle })
    }
}

impl Format for SurveyAnswer {
    const KIND: &'static str = "QC0A";
}
