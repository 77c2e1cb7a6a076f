//! The names for which an authority may vouch (RFC 5280, §4.2.1.10).
//!
//! Verifiers enforce these constraints. The issuer checks them too, so that a mistake shows before
//! the certificate is deployed.

use super::{
    certificate::has_context_tag,
    distinguished::begins_with,
    invalid,
    names::{Subject, is_host, resembles_host},
};
use crate::error::Error;
use der::{Any, AnyRef, Decode, Reader, SliceReader, TagMode, TagNumber};
use rcgen::{CertificateParams, IsCa, SanType};
use std::net::IpAddr;

#[derive(Clone, Debug, Default)]
pub(super) struct Constraints {
    permitted: Vec<Any>,
    excluded: Vec<Any>,
}

impl Constraints {
    /// Reads the value of the extension.
    pub(super) fn parse(der: &[u8]) -> der::Result<Self> {
        AnyRef::from_der(der)?.sequence(|fields| {
            Ok(Self { permitted: read_subtrees(fields, 0)?, excluded: read_subtrees(fields, 1)? })
        })
    }

    /// Refuses a subject or an alternative name that verifiers would refuse.
    pub(super) fn check(
        &self,
        certificate: &CertificateParams,
        subject: &Subject,
    ) -> Result<(), Error> {
        if let Some(host) = implied_host(certificate, subject)
            && !self.allow(HOST, |base| in_domain(&host.to_ascii_lowercase(), base))
        {
            return Err(invalid(format!(
                "OpenSSL takes the common name {host} for a host, which the name constraints of \
                 the authority do not permit: choose one without a dot, or add a permitted host"
            )));
        }
        // An empty subject names nobody, and is exempt.
        if !subject.is_empty() && !self.allow(SUBJECT, |base| begins_with(&subject.to_der(), base))
        {
            return Err(invalid(
                "the name constraints of the authority do not permit this subject",
            ));
        }
        certificate.subject_alt_names.iter().try_for_each(|name| self.check_name(name))
    }

    fn check_name(&self, name: &SanType) -> Result<(), Error> {
        let refused = match name {
            SanType::DnsName(host) if !self.allow(HOST, |base| in_domain(host.as_str(), base)) => {
                host.as_str().to_owned()
            }
            SanType::IpAddress(ip) if !self.allow(ADDRESS, |base| in_subnet(*ip, base)) => {
                ip.to_string()
            }
            SanType::Rfc822Name(mail)
                if !self.allow(MAIL, |base| is_mail_of(mail.as_str(), base)) =>
            {
                mail.as_str().to_owned()
            }
            SanType::URI(uri) if !self.allow_uri(uri.as_str()) => uri.as_str().to_owned(),
            _ => return Ok(()),
        };
        Err(invalid(format!("the name constraints of the authority do not permit {refused}")))
    }

    fn allow_uri(&self, uri: &str) -> bool {
        match uri_host(uri) {
            Some(host) => self.allow(URI, |base| matches_host(host, base)),
            // Any constraint on URIs, also an exclusion, refuses one without a plain host.
            None => bases(&self.permitted, URI).is_empty() && bases(&self.excluded, URI).is_empty(),
        }
    }

    fn allow(&self, kind: u32, is_within: impl Fn(&[u8]) -> bool) -> bool {
        let permitted = bases(&self.permitted, kind);
        // A list restricts only the kinds of names that it mentions.
        (permitted.is_empty() || permitted.into_iter().any(&is_within))
            && !bases(&self.excluded, kind).into_iter().any(&is_within)
    }
}

/// Returns the common name of an end entity without hosts, if OpenSSL would check it as one.
fn implied_host<'a>(certificate: &CertificateParams, subject: &'a Subject) -> Option<&'a str> {
    let name = subject.common_name()?;
    let mut names = certificate.subject_alt_names.iter();
    let has_host = names.any(|name| matches!(name, SanType::DnsName(_)));
    let is_authority = matches!(certificate.is_ca, IsCa::Ca(_));
    (!has_host && !is_authority && resembles_host(name)).then_some(name)
}

/// Returns the bases of an optional list. It refuses a subtree with a minimum or a maximum.
fn read_subtrees(fields: &mut SliceReader<'_>, list: u32) -> der::Result<Vec<Any>> {
    let subtrees =
        fields.context_specific::<Vec<AnyRef<'_>>>(TagNumber(list), TagMode::Implicit)?;
    subtrees.into_iter().flatten().map(|subtree| subtree.sequence(Any::decode)).collect()
}

fn bases(subtrees: &[Any], kind: u32) -> Vec<&[u8]> {
    subtrees.iter().filter(|base| has_context_tag(*base, kind)).map(Any::value).collect()
}

/// Returns whether a host in lower case is the domain or below it.
fn in_domain(host: &str, domain: &[u8]) -> bool {
    let domain = domain.to_ascii_lowercase();
    let Some(front) = host.as_bytes().strip_suffix(domain.as_slice()) else { return false };
    // The empty domain covers all hosts, and one with a leading dot only those below it.
    matches!(front, [] | [.., b'.']) || matches!(domain[..], [] | [b'.', ..])
}

/// Returns whether a mail address is the given mailbox, or at the given host or domain.
fn is_mail_of(address: &str, base: &[u8]) -> bool {
    let (user, host) = address.rsplit_once('@').unwrap_or_default();
    match base.iter().rposition(|byte| *byte == b'@') {
        // Only the host ignores case. OpenSSL reads `@host` as `host`.
        Some(at) => {
            (at == 0 || base[..at] == *user.as_bytes()) && matches_host(host, &base[at + 1..])
        }
        None => matches_host(host, base),
    }
}

/// Returns the host name of a URI, unless it has none, or a user before it.
fn uri_host(uri: &str) -> Option<&str> {
    let authority = uri.split_once("://")?.1.split(['/', '?', '#']).next()?;
    authority.split(':').next().filter(|host| !authority.contains('@') && is_host(host))
}

/// Compares the host of a mail address or URI. Here only a leading dot covers the hosts below.
fn matches_host(host: &str, base: &[u8]) -> bool {
    let (host, base) = (host.as_bytes().to_ascii_lowercase(), base.to_ascii_lowercase());
    if base.starts_with(b".") { host.ends_with(&base) } else { host == base }
}

/// Returns whether an address is in a subnet, which is an address followed by a mask.
fn in_subnet(address: IpAddr, subnet: &[u8]) -> bool {
    let octets = match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    };
    let (base, mask) = subnet.split_at(subnet.len() / 2);
    base.len() == octets.len()
        && octets.iter().zip(base).zip(mask).all(|((own, base), mask)| (own ^ base) & mask == 0)
}

/// The tag of an `rfc822Name`.
const MAIL: u32 = 1;
/// The tag of a `dNSName`.
const HOST: u32 = 2;
/// The tag of a `directoryName`.
const SUBJECT: u32 = 4;
/// The tag of a `uniformResourceIdentifier`.
const URI: u32 = 6;
/// The tag of an `iPAddress`.
const ADDRESS: u32 = 7;
