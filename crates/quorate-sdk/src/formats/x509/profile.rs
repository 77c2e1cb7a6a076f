//! The content of a certificate, as its issuer decides it.

use super::{
    invalid,
    names::{Name, Subject, is_host, is_list_address},
};
use crate::{error::Error, timing::CLOCK_SLACK_MILLIS};
use quorate_types::Millis;
use rcgen::{
    BasicConstraints, CertificateParams, CidrSubnet, CrlDistributionPoint, ExtendedKeyUsagePurpose,
    GeneralSubtree, IsCa, KeyUsagePurpose, NameConstraints, SerialNumber,
};
use std::str::FromStr;
use time::OffsetDateTime;

/// The most names, and the most permitted domains, of one certificate.
const MAX_NAMES: usize = 100;
/// The most addresses of a revocation list.
const MAX_URLS: usize = 8;
/// The longest life of a server's certificate, in days. Some TLS clients refuse long ones.
const MAX_SERVER_DAYS: u32 = 398;
/// The longest life of any other certificate, in days.
const MAX_DAYS: u32 = 30 * 366;

/// A purpose for which a certificate is valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Usage {
    /// A TLS server.
    Server,
    /// A TLS client.
    Client,
    /// Signatures of programs.
    CodeSigning,
    /// Signatures of certificates and revocation lists. It excludes the other usages.
    Authority,
}

impl FromStr for Usage {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        match text {
            "server" => Ok(Self::Server),
            "client" => Ok(Self::Client),
            "code-signing" => Ok(Self::CodeSigning),
            "authority" => Ok(Self::Authority),
            _ => Err(invalid("a usage is server, client, code-signing or authority")),
        }
    }
}

impl Usage {
    const fn extended(self) -> Option<ExtendedKeyUsagePurpose> {
        match self {
            Self::Server => Some(ExtendedKeyUsagePurpose::ServerAuth),
            Self::Client => Some(ExtendedKeyUsagePurpose::ClientAuth),
            Self::CodeSigning => Some(ExtendedKeyUsagePurpose::CodeSigning),
            // An authority has no extended usage, which would restrict what it can certify.
            Self::Authority => None,
        }
    }
}

/// All that a certificate states about its key.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Profile {
    /// The purposes of the key, at least one.
    pub usages: Vec<Usage>,
    /// The subject. Without one, the first host in `names` is the common name.
    pub subject: Option<Subject>,
    /// The names that verifiers compare, at most 100. A server needs one.
    pub names: Vec<Name>,
    /// The days of validity, at most 398 for a server.
    pub days: u32,
    /// For an authority: the levels of further authorities that may follow it.
    pub path_length: u8,
    /// For an authority: if not empty, it vouches for no other hosts than these domains and their
    /// subdomains, and for no IP address.
    pub permitted_domains: Vec<String>,
    /// The addresses of the issuer's revocation list, at most 8. Each serves the same list, in DER.
    pub crl_urls: Vec<String>,
}

impl Profile {
    /// Returns a profile for 90 days, without subject and names.
    #[must_use]
    pub fn new(usages: impl Into<Vec<Usage>>) -> Self {
        Self {
            usages: usages.into(),
            subject: None,
            names: Vec::new(),
            days: 90,
            path_length: 0,
            permitted_domains: Vec::new(),
            crl_urls: Vec::new(),
        }
    }

    /// Returns the fields that requests and certificates have in common.
    pub(super) fn request_params(&self) -> Result<CertificateParams, Error> {
        if let Some(rule) = self.broken_rule() {
            return Err(invalid(rule));
        }
        // Begin with an end entity's fields, which an authority then extends.
        let mut params = CertificateParams::default();
        params.distinguished_name = self.full_subject().stand_in();
        params.subject_alt_names = self.names.iter().map(|name| name.0.clone()).collect();
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        // The explicit form also makes rcgen add a subject key identifier.
        params.is_ca = IsCa::ExplicitNoCa;
        if self.usages == [Usage::Authority] {
            params.is_ca = IsCa::Ca(BasicConstraints::Constrained(self.path_length));
            params.key_usages.extend([KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign]);
        }
        for usage in self.usages.iter().filter_map(|usage| usage.extended()) {
            params.insert_extended_key_usage(usage);
        }
        Ok(params)
    }

    pub(super) fn certificate_params(&self, now: Millis) -> Result<CertificateParams, Error> {
        let mut params = self.request_params()?;
        let most = if self.usages.contains(&Usage::Server) { MAX_SERVER_DAYS } else { MAX_DAYS };
        if !(1..=most).contains(&self.days) {
            return Err(invalid(format!(
                "this certificate lasts 1 to {most} days, got {}",
                self.days
            )));
        }
        // The certificate is valid at once for a verifier whose clock is a little slow.
        let start = Millis(now.0.saturating_sub(CLOCK_SLACK_MILLIS));
        params.not_before = date(start)?;
        // Both ends are inclusive (RFC 5280, §4.1.2.5).
        params.not_after = date(start.plus(u64::from(self.days) * Millis::DAY - 1000))?;
        // rcgen's default follows from the public key, so a renewal would repeat it.
        params.serial_number = Some(SerialNumber::from_slice(&rand::random::<[u8; 16]>()));
        params.use_authority_key_identifier_extension = true;
        params.name_constraints = self.name_constraints();
        // Addresses of one list share a distribution point (RFC 5280, §4.2.1.13).
        if !self.crl_urls.is_empty() {
            params
                .crl_distribution_points
                .push(CrlDistributionPoint { uris: self.crl_urls.clone() });
        }
        Ok(params)
    }

    pub(super) fn self_signed_params(&self, now: Millis) -> Result<CertificateParams, Error> {
        // The subject is the issuer too, which must not be empty (RFC 5280, §4.1.2.4).
        if self.full_subject().is_empty() {
            return Err(invalid("a self-signed certificate needs a subject"));
        }
        self.certificate_params(now)
    }

    fn broken_rule(&self) -> Option<&'static str> {
        let is_authority = self.usages.contains(&Usage::Authority);
        if self.usages.is_empty() || (is_authority && self.usages.len() > 1) {
            return Some("a certificate is either an authority's, or has other usages");
        }
        if self.usages.contains(&Usage::Server) && !self.names.iter().any(Name::identifies_server) {
            return Some(
                "a server's certificate needs a name such as www.example.org, without https://; \
                 none is taken from a subject or a request",
            );
        }
        // RFC 5280 allows an empty subject only for an end entity with alternative names.
        if self.subject.is_none() && (is_authority || self.names.is_empty()) {
            return Some("this certificate needs a subject; none is taken from a request");
        }
        if !is_authority && (self.path_length > 0 || !self.permitted_domains.is_empty()) {
            return Some("only an authority has a path length or permitted domains");
        }
        if self.names.len().max(self.permitted_domains.len()) > MAX_NAMES {
            return Some("a certificate has at most 100 names and 100 permitted domains");
        }
        if self.crl_urls.len() > MAX_URLS || !self.crl_urls.iter().all(|url| is_list_address(url)) {
            return Some(
                "a revocation list has at most 8 addresses, written like http://example.org/ca.crl",
            );
        }
        let are_hosts = self.permitted_domains.iter().all(|domain| is_host(domain));
        (!are_hosts).then_some("a permitted domain is written like example.org")
    }

    pub(super) fn full_subject(&self) -> Subject {
        // An empty subject is valid too: rcgen then marks the names as critical.
        let host = || Subject::from_host(self.names.iter().find_map(Name::common_name));
        self.subject.clone().unwrap_or_else(host)
    }

    fn name_constraints(&self) -> Option<NameConstraints> {
        // Constraints bind only the kinds of names that they list, so addresses need their own.
        let addresses = [CidrSubnet::V4([0; 4], [0; 4]), CidrSubnet::V6([0; 16], [0; 16])];
        let domains = self.permitted_domains.iter().cloned().map(GeneralSubtree::DnsName);
        (!self.permitted_domains.is_empty()).then(|| NameConstraints {
            permitted_subtrees: domains.collect(),
            excluded_subtrees: addresses.map(GeneralSubtree::IpAddress).into(),
        })
    }
}

pub(super) fn date(time: Millis) -> Result<OffsetDateTime, Error> {
    let seconds = i64::try_from(time.0 / 1000).unwrap_or(i64::MAX);
    OffsetDateTime::from_unix_timestamp(seconds)
        .map_err(|_| invalid("a certificate cannot state this date: check this machine's clock"))
}
