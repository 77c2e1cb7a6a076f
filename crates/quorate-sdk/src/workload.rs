//! A client that has no secret of ours: it proves itself to an issuer with its platform's OIDC token.

pub(crate) mod renewal;
mod token;

pub use token::{OIDC_TOKEN_VARIABLE, TokenSource};

use quorate_crypto::PublicKey;
use quorate_types::{Endpoint, ids::parse_public_key};
use serde::Deserialize;
use std::path::{Path, PathBuf};

/// The issuer and the token with which a client gets its statements of membership, and renews them.
///
/// ```no_run
/// use quorate_sdk::{Client, Cluster, Endpoint, PublicKey, TokenSource, Workload};
///
/// # fn example(cluster: Cluster, issuer: PublicKey, at: Endpoint) -> Result<(), quorate_sdk::Error> {
/// let token = TokenSource::File("/var/run/secrets/quorate/token".into());
/// let workload = Workload::new(issuer, at, token);
/// let client = Client::builder().cluster(cluster).workload(workload).build()?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Workload {
    issuer: PublicKey,
    addresses: Vec<Endpoint>,
    token: TokenSource,
}

impl Workload {
    /// Names an issuer. The token is sent only to a server that proves the key `issuer`.
    #[must_use]
    pub fn new(issuer: PublicKey, address: Endpoint, token: TokenSource) -> Self {
        Self { issuer, addresses: vec![address], token }
    }

    /// Adds an address of the same issuer, which is asked if the earlier ones fail.
    #[must_use]
    pub fn address(mut self, address: Endpoint) -> Self {
        self.addresses.push(address);
        self
    }

    /// Replaces the source of the token.
    #[must_use]
    pub fn token(self, token: TokenSource) -> Self {
        Self { token, ..self }
    }

    /// Returns the table `[workload]` of a home's configuration.
    pub(crate) fn to_toml(&self) -> String {
        let addresses: Vec<_> = self.addresses.iter().map(Endpoint::to_string).collect();
        let (setting, value) = match &self.token {
            TokenSource::File(path) => ("token_file", path.display().to_string()),
            TokenSource::GitHubActions { audience } => ("github_audience", audience.clone()),
        };
        let (addresses, value) = (toml::Value::from(addresses), toml::Value::from(value));
        let issuer = self.issuer;
        format!("[workload]\nissuer = \"{issuer}\"\naddresses = {addresses}\n{setting} = {value}\n")
    }
}

/// The table `[workload]` of a home's configuration.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct WorkloadSettings {
    issuer: String,
    addresses: Vec<String>,
    token_file: Option<PathBuf>,
    github_audience: Option<String>,
}

impl WorkloadSettings {
    /// Checks the settings of the home `dir`, and applies [`OIDC_TOKEN_VARIABLE`].
    pub(crate) fn check(self, dir: &Path) -> Result<Workload, String> {
        let issuer = parse_public_key(&self.issuer).map_err(|e| format!("issuer: {e}"))?;
        let addresses = self.addresses.iter().map(|address| address.parse());
        let addresses: Vec<Endpoint> =
            addresses.collect::<Result<_, _>>().map_err(|e| format!("addresses: {e}"))?;
        if addresses.is_empty() {
            return Err("addresses: the list is empty".into());
        }
        let token = match (self.token_file, self.github_audience) {
            (Some(path), None) => TokenSource::File(dir.join(path)),
            (None, Some(audience)) => TokenSource::GitHubActions { audience },
            _ => return Err("expected either token_file or github_audience".into()),
        };
        let named = std::env::var_os(OIDC_TOKEN_VARIABLE).filter(|path| !path.is_empty());
        let token = named.map_or(token, |path| TokenSource::File(path.into()));
        Ok(Workload { issuer, addresses, token })
    }
}
