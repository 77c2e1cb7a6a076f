//! Certificate revocation lists (RFC 5280, §5).

use super::{
    Authority, Document,
    draft::{Draft, LIST_ISSUER, unwritable},
    invalid,
    profile::date,
    signer::blank,
};
use crate::{
    client::Client,
    error::Error,
    key::{Key, ecdsa},
    timing::CLOCK_SLACK_MILLIS,
};
use quorate_types::{EncryptionContext, Millis, signing::MAX_MESSAGE, uses::LIST_NUMBER_CLAIM};
use rcgen::{
    CertificateRevocationListParams, Issuer, RevocationReason, RevokedCertParams, SerialNumber,
};

/// The longest life of a list, in days. The list of a root that is kept offline lasts a year.
const MAX_DAYS: u32 = 366;

/// The content of a complete revocation list.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct RevocationList {
    /// A number above that of every earlier list of the authority.
    pub number: u64,
    /// The days until the next list is due, at most 366. Verifiers refuse a list after that.
    pub days: u32,
    /// The revoked certificates.
    pub revoked: Vec<Revoked>,
    /// Lets an ECDSA key sign the digest of a list above 64 KiB. The grant must name `sign-digest`.
    pub allows_digest: bool,
}

impl RevocationList {
    /// Returns an empty list for seven days.
    #[must_use]
    pub fn new(number: u64) -> Self {
        Self { number, days: 7, revoked: Vec::new(), allows_digest: false }
    }
}

/// An entry of a revocation list.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Revoked {
    /// The serial number: unsigned, with the most significant byte first.
    pub serial: Vec<u8>,
    /// The time of the revocation.
    pub at: Millis,
    /// The reason, if the list states one.
    pub reason: Option<RevocationReason>,
}

impl Revoked {
    /// Returns an entry without a reason.
    #[must_use]
    pub fn new(serial: Vec<u8>, at: Millis) -> Self {
        Self { serial, at, reason: None }
    }
}

/// Revocation lists.
impl Client {
    /// Signs a revocation list. `authority` holds the certificate of `key`. The caller keeps the
    /// entries and the rising number. The request states that number in the claim `crl.number`, so
    /// that `quorate ca crl` finds the list in the nodes' logs and does not undo it.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the authority has another key, is not valid now or may not sign lists,
    /// or if the list exceeds 64 KiB and no digest can be signed; otherwise as for
    /// [`Client::certificate_request`].
    pub async fn revocation_list(
        &self,
        key: &Key,
        authority: &Authority,
        list: &RevocationList,
        context: &EncryptionContext,
    ) -> Result<Document, Error> {
        let now = (self.0.clock)();
        let chain = authority.chain_of(key, now)?;
        chain.check_list(now)?;
        let mut params = params(list, now)?;
        let issuer = chain.issuer();
        params.key_identifier_method = issuer.key_identifier_method.clone();
        let unsigned = params.signed_by(&Issuer::new(issuer, blank(key)?)).map_err(unwritable)?;
        let draft = Draft::new(unsigned.der()).with(LIST_ISSUER, chain.name());
        let body = draft.body();
        let client = self.claiming_list(list.number)?;
        // Nodes get only the digest of whatever an RSA key signs.
        if body.len() <= MAX_MESSAGE || key.scheme().is_rsa() {
            return client.sign_draft(key, LABEL, draft, context).await;
        }
        if !list.allows_digest || key.ecdsa_public_key().is_none() {
            return Err(invalid(format!(
                "a list of {} revocations has {} bytes, and nodes sign at most {MAX_MESSAGE}; only \
                 an ECDSA key or an RSA key signs a longer one, by its digest",
                list.revoked.len(),
                body.len()
            )));
        }
        let digest = ecdsa::digest(&body);
        let inputs = [ecdsa::Input::Digest(&digest)];
        let (signatures, _) = client.sign_ecdsa_with_report(key, &inputs, context).await?;
        Ok(Document { label: LABEL, der: draft.signed(&signatures[0].to_der()) })
    }

    fn claiming_list(&self, number: u64) -> Result<Self, Error> {
        let mut claims = self.claims().clone();
        if !claims.pairs().contains_key(LIST_NUMBER_CLAIM) {
            claims = (claims.with(LIST_NUMBER_CLAIM, number.to_string())).map_err(|error| {
                invalid(format!("the list's number cannot be claimed: {error}"))
            })?;
        }
        Ok(self.with_claims(claims))
    }
}

fn params(list: &RevocationList, now: Millis) -> Result<CertificateRevocationListParams, Error> {
    if !(1..=MAX_DAYS).contains(&list.days) {
        return Err(invalid(format!("a list lasts 1 to {MAX_DAYS} days, got {}", list.days)));
    }
    // The list is valid at once for a verifier whose clock is a little slow, and no entry is later.
    let early = |time: Millis| date(Millis(time.min(now).0.saturating_sub(CLOCK_SLACK_MILLIS)));
    let entry = |revoked: &Revoked| -> Result<_, Error> {
        Ok(RevokedCertParams {
            serial_number: SerialNumber::from_slice(&revoked.serial),
            revocation_time: early(revoked.at)?,
            reason_code: revoked.reason,
            invalidity_date: None,
        })
    };
    Ok(CertificateRevocationListParams {
        this_update: early(now)?,
        next_update: date(now.plus(u64::from(list.days) * Millis::DAY))?,
        crl_number: list.number.into(),
        issuing_distribution_point: None,
        revoked_certs: list.revoked.iter().map(entry).collect::<Result<_, _>>()?,
        key_identifier_method: rcgen::KeyIdMethod::Sha256,
    })
}

pub(super) const LABEL: &str = "X509 CRL";
