//! The certificates of an authority, and what they permit its key to issue (RFC 5280, §6.1).

use super::{
    Profile, Summary, bundle, certificate::Certificate, distinguished::is_same, elements::children,
    invalid, profile::date,
};
use crate::{
    error::Error,
    key::{Key, verifying_key::VerifyingKey},
};
use quorate_types::Millis;
use rcgen::{BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, KeyIdMethod};
use time::OffsetDateTime;

/// The most authorities above an issuer whose limits are checked. Real chains have up to four.
const MAX_LEVELS: usize = 16;

/// The certificate of a root or an intermediate authority, and those above it that its file holds.
/// Their signatures are not checked: that is for anyone who verifies the chain.
#[derive(Clone, Debug)]
pub struct Authority(pub(super) Vec<Certificate>);

/// The certificates whose limits bind an issuing key.
pub(super) struct Chain {
    own: Certificate,
    /// The issuer of `own`, then its issuer, as far as they are known.
    above: Vec<Certificate>,
}

impl Authority {
    /// Reads the certificates of a file, in any order: PEM, DER, or PKCS#7 (`.p7b`) in either. The
    /// file has at most [`MAX_BUNDLE`](super::MAX_BUNDLE) bytes.
    ///
    /// # Errors
    /// [`Error::Invalid`] if a certificate is damaged, or none is an authority's.
    pub fn parse(file: &[u8]) -> Result<Self, Error> {
        let certificates: Option<Vec<_>> =
            bundle::read(file)?.iter().map(|envelope| Certificate::parse(&envelope.body)).collect();
        let mut certificates =
            certificates.ok_or_else(|| invalid("not a well-formed X.509 certificate"))?;
        certificates.retain(Certificate::may_issue);
        if certificates.is_empty() {
            return Err(invalid(
                "the certificate is no authority's: it needs CA:TRUE and keyCertSign",
            ));
        }
        Ok(Self(certificates))
    }

    /// Returns whether a certificate refers to this key's certificate as its issuer. No signature is
    /// checked: a revocation list, too, identifies certificates by issuer and serial number.
    #[must_use]
    pub fn is_issuer(&self, key: &VerifyingKey, issued: &Summary) -> bool {
        let spki = key.to_spki_der();
        self.0.iter().any(|own| own.spki == spki && issued.certificate.is_issued_by(own))
    }

    pub(super) fn chain_of(&self, key: &Key, now: Millis) -> Result<Chain, Error> {
        // Otherwise the result would not verify under the authority's certificate.
        let spki = key.verifying_key()?.to_spki_der();
        self.refuse_restricted(&spki)?;
        self.chain(&spki, date(now)?).ok_or_else(|| {
            invalid(format!(
                "the authority's certificate has another public key than {} version {}: check \
                 both; after a rotation, the new version needs its own certificate",
                key.name(),
                key.version()
            ))
        })
    }

    /// Refuses a key that its certificates state only with another algorithm, such as RSA-PSS.
    fn refuse_restricted(&self, spki: &[u8]) -> Result<(), Error> {
        fn bits(spki: &[u8]) -> Option<&[u8]> {
            children(spki)?.pop()
        }
        let has_key = self.0.iter().any(|own| bits(&own.spki) == bits(spki));
        if has_key && self.0.iter().all(|own| own.spki != spki) {
            return Err(invalid(
                "the authority's certificate states this key with another algorithm, such as \
                 RSA-PSS, under which its signatures would not verify: certify the key anew",
            ));
        }
        Ok(())
    }

    /// Returns the chain that begins with this public key, if a certificate has it.
    pub(super) fn chain(&self, spki: &[u8], now: OffsetDateTime) -> Option<Chain> {
        let mut unused = self.0.clone();
        let own = take_best(&mut unused, now, |certificate| certificate.spki == spki)?;
        let mut above: Vec<Certificate> = Vec::new();
        while above.len() < MAX_LEVELS {
            let last = above.last().unwrap_or(&own);
            let is_root = last.is_root();
            match take_best(&mut unused, now, |other| !is_root && last.is_issued_by(other)) {
                Some(issuer) => above.push(issuer),
                None => break,
            }
        }
        Some(Chain { own, above })
    }

    /// Returns the self-issued certificate of a public key that ends last.
    pub(super) fn root(&self, spki: &[u8]) -> Result<&Certificate, Error> {
        self.refuse_restricted(spki)?;
        let own = || self.0.iter().filter(|certificate| certificate.spki == spki);
        let root = own().filter(|own| own.is_root()).max_by_key(|own| *own.validity.end());
        root.ok_or_else(|| match own().next() {
            Some(_) => invalid("the key's certificate is no root: its issuer must renew it"),
            None => invalid("the root's certificate has another public key than this key"),
        })
    }
}

/// Removes the matching certificate that serves longest, since a file can hold one and its renewal.
fn take_best(
    certificates: &mut Vec<Certificate>,
    now: OffsetDateTime,
    is_match: impl Fn(&Certificate) -> bool,
) -> Option<Certificate> {
    let matching = (0..certificates.len()).filter(|at| is_match(&certificates[*at]));
    let at = matching.max_by_key(|at| {
        // A renewal may start in the future.
        let validity = &certificates[*at].validity;
        (validity.contains(&now), *validity.end())
    })?;
    Some(certificates.remove(at))
}

impl Chain {
    /// Refuses a certificate for which the authority cannot vouch.
    pub(super) fn check(&self, profile: &Profile, now: Millis) -> Result<(), Error> {
        let certificate = &profile.certificate_params(now)?;
        let subject = &profile.full_subject();
        let now = date(now)?;
        for (levels, authority) in (0..).zip([&self.own].into_iter().chain(&self.above)) {
            let checked = check_limits(authority, levels, certificate, now)
                .and_then(|()| authority.extensions.constraints.check(certificate, subject));
            checked.map_err(|error| match levels {
                0 => error,
                _ => invalid(format!("higher in the issuer's chain, {error}")),
            })?;
        }
        // Verifiers would take such a certificate for a self-signed one.
        if is_same(&subject.to_der(), self.name()) {
            return Err(invalid("the certificate needs another subject than its authority"));
        }
        Ok(())
    }

    /// Refuses a revocation list that verifiers would not accept from the authority.
    pub(super) fn check_list(&self, now: Millis) -> Result<(), Error> {
        let Certificate { validity, extensions, .. } = &self.own;
        if extensions.forbids_lists {
            return Err(invalid(
                "the authority's key usage lacks cRLSign, so verifiers refuse its revocation lists",
            ));
        }
        if !validity.contains(&date(now)?) {
            return Err(invalid(format!(
                "the authority's certificate is valid from {} to {}: renew it",
                validity.start().date(),
                validity.end().date()
            )));
        }
        Ok(())
    }

    /// Returns the authority's subject, in DER.
    pub(super) fn name(&self) -> &[u8] {
        &self.own.subject
    }

    /// Returns the authority as rcgen needs it. The draft gets [`Self::name`] afterwards.
    pub(super) fn issuer(&self) -> CertificateParams {
        let mut issuer = CertificateParams::default();
        // Without an identifier rcgen derives one, the same that a renewal of the root adds.
        if let Some(id) = &self.own.extensions.key_id {
            issuer.key_identifier_method = KeyIdMethod::PreSpecified(id.clone());
        }
        issuer
    }
}

/// Checks a new certificate against an authority that is `levels` above its issuer.
fn check_limits(
    authority: &Certificate,
    levels: u64,
    certificate: &CertificateParams,
    now: OffsetDateTime,
) -> Result<(), Error> {
    let Certificate { validity, extensions, .. } = authority;
    // A chain is valid only while all of its certificates are.
    if !validity.contains(&now) || !validity.contains(&certificate.not_after) {
        return Err(invalid(format!(
            "the authority's certificate is valid from {} to {}, which must cover the time from \
             now to {}: ask for fewer days, or renew it",
            validity.start().date(),
            validity.end().date(),
            certificate.not_after.date()
        )));
    }
    // A path length limits the authorities below, so it must fall at each level.
    let needed = match certificate.is_ca {
        IsCa::Ca(BasicConstraints::Constrained(below)) => levels + 1 + u64::from(below),
        _ => levels,
    };
    if let Some(limit) = extensions.path_length.filter(|limit| *limit < needed) {
        return Err(invalid(format!(
            "the authority's path length is {limit}, and this certificate needs at least {needed}"
        )));
    }
    // OpenSSL and webpki demand each usage by name, and do not accept anyExtendedKeyUsage for it.
    for (word, id) in certificate.extended_key_usages.iter().filter_map(usage) {
        let is_listed = |ids: &Vec<Vec<u8>>| ids.iter().any(|listed| *listed == id);
        if !extensions.usages.as_ref().is_none_or(is_listed) {
            return Err(invalid(format!(
                "the extended key usage of the authority does not permit the usage {word}"
            )));
        }
    }
    Ok(())
}

/// Returns the word and the identifier of a usage that a profile can have.
fn usage(purpose: &ExtendedKeyUsagePurpose) -> Option<(&'static str, [u8; 8])> {
    let (word, number) = match purpose {
        ExtendedKeyUsagePurpose::ServerAuth => ("server", 1),
        ExtendedKeyUsagePurpose::ClientAuth => ("client", 2),
        ExtendedKeyUsagePurpose::CodeSigning => ("code-signing", 3),
        _ => return None,
    };
    // The first byte stands for 1.3.
    Some((word, [0x2b, 6, 1, 5, 5, 7, 3, number]))
}
