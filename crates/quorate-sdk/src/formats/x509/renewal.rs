//! A root's certificate with a later end, under which its earlier certificates still verify.

use super::{
    Authority, CERTIFICATE, Document, Profile, Subject, Usage,
    certificate::{AUTHORITY_KEY_ID, Certificate},
    draft::{Blank, Draft, EXTENSIONS, ISSUER, SERIAL, SUBJECT, VALIDITY, unwritable},
    elements::{SEQUENCE, children, content, element},
    invalid,
    profile::date,
    signer::blank,
};
use crate::{client::Client, error::Error, key::Key};
use quorate_types::{EncryptionContext, Millis};
use rcgen::{BasicConstraints, IsCa, KeyIdMethod, PublicKeyData};

/// What the renewal of a root changes.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Renewal {
    /// The days of validity, from now.
    pub days: u32,
    /// Repeats the serial number, for certificates that refer to their issuer by it. NSS refuses to
    /// hold two certificates with one issuer and serial number.
    pub keeps_serial: bool,
}

impl Renewal {
    /// Returns a renewal with a new serial number.
    #[must_use]
    pub fn new(days: u32) -> Self {
        Self { days, keeps_serial: false }
    }
}

/// # Issue X.509 certificates
///
/// Start with [`Client::self_signed_certificate`], [`Client::certificate_request`] or
/// [`Client::issue_certificate`].
impl Client {
    /// Signs the key's root certificate again, which may have expired. Subject, key identifier,
    /// start and extensions keep their bytes. A root of version 1 gets an authority's extensions.
    ///
    /// # Errors
    /// [`Error::Invalid`] if `root` has no self-issued certificate of this key, otherwise as for
    /// [`Client::certificate_request`].
    pub async fn renew_root(
        &self,
        key: &Key,
        root: &Authority,
        renewal: &Renewal,
        context: &EncryptionContext,
    ) -> Result<Document, Error> {
        let draft = draft(&blank(key)?, root, renewal, (self.0.clock)())?;
        self.sign_draft(key, CERTIFICATE, draft, context).await
    }
}

fn draft(key: &Blank, root: &Authority, renewal: &Renewal, now: Millis) -> Result<Draft, Error> {
    let old = root.root(&key.subject_public_key_info())?;
    // The subject only stands in for the old one.
    let subject = Some("CN=root".parse::<Subject>()?);
    let profile = Profile { subject, days: renewal.days, ..Profile::new([Usage::Authority]) };
    let mut params = profile.certificate_params(now)?;
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    if let Some(id) = &old.extensions.key_id {
        params.key_identifier_method = KeyIdMethod::PreSpecified(id.clone());
    }
    let mut draft = Draft::new(params.self_signed(key).map_err(unwritable)?.der());
    // Signatures with a timestamp are verified as of their day, so the root must cover that.
    if *old.validity.start() < date(now)? {
        let ends = children(&draft.fields[VALIDITY]).expect("rcgen writes DER");
        draft.fields[VALIDITY] = element(SEQUENCE, &[&old.start[..], ends[1]]);
    }
    if renewal.keeps_serial {
        draft.fields[SERIAL].clone_from(&old.serial);
    }
    let extensions = extensions(old, &draft.fields[EXTENSIONS])
        .ok_or_else(|| invalid("the root's extensions are damaged"))?;
    Ok(draft.with(ISSUER, &old.subject).with(SUBJECT, &old.subject).with(EXTENSIONS, &extensions))
}

/// Returns the old extensions, and those of the draft that they lack.
fn extensions(old: &Certificate, drafted: &[u8]) -> Option<Vec<u8>> {
    let mut all: Vec<&[u8]> = old.extensions.encoded.iter().map(Vec::as_slice).collect();
    // The identifier of the issuer's key may state the old serial number.
    all.retain(|extension| id(extension) != Some(AUTHORITY_KEY_ID));
    for extension in children(content(drafted)?)? {
        if all.iter().all(|kept| id(kept) != id(extension)) {
            all.push(extension);
        }
    }
    Some(element(0xa3, &[element(SEQUENCE, &all)]))
}

fn id(extension: &[u8]) -> Option<&[u8]> {
    content(content(extension)?)
}
