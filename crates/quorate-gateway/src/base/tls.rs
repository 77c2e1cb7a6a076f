//! TLS towards callers, with certificates that can be renewed while the gateway runs.

mod admitted;
mod clients;
mod expiry;
mod leaf;
mod names;
mod pem;
mod reasons;

pub(super) use names::ClientNames;

use super::{SecretFile, StartError, Stream, reload::require_private};
use crate::timing::HANDSHAKE_TIMEOUT;
use admitted::{Admitted, ClientFiles};
use clients::{Clients, REFUSAL};
use expiry::ClientWarnings;
use leaf::Leaf;
use rustls::{
    RootCertStore, ServerConfig, SupportedProtocolVersion,
    crypto::aws_lc_rs::default_provider,
    pki_types::{CertificateDer, PrivateKeyDer, UnixTime, pem::PemObject},
    server::{NoClientAuth, danger::ClientCertVerifier},
};
use std::{
    cell::Cell,
    fmt::Display,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};
use time::OffsetDateTime;
use tokio_rustls::TlsAcceptor;

/// The server side of TLS 1.2 and 1.3.
pub(super) struct Tls {
    files: Arc<SecretFile<Loaded>>,
    client_files: Arc<ClientFiles>,
    client_names: ClientNames,
    client_warnings: ClientWarnings,
}

/// The files and rules of a door's TLS.
pub(super) struct TlsSettings {
    pub(super) cert: PathBuf,
    pub(super) key: PathBuf,
    pub(super) versions: &'static [&'static SupportedProtocolVersion],
    pub(super) client_ca: Option<PathBuf>,
    pub(super) client_certs: Option<PathBuf>,
    pub(super) client_names: ClientNames,
    /// Whether a client may connect without a certificate.
    pub(super) is_client_optional: bool,
}

impl Tls {
    /// Reads the PEM files.
    pub(super) fn open(settings: TlsSettings) -> Result<Self, StartError> {
        let TlsSettings { cert, key, client_ca, client_certs, client_names, .. } = &settings;
        // The files are watched together, so a change to any of them reloads all.
        let paths = [cert, key].into_iter().chain(client_ca).chain(client_certs).cloned().collect();
        let client_names = client_names.clone();
        let client_files = Arc::new(ClientFiles::follow(client_ca.iter().chain(client_certs))?);
        let files = Arc::new(SecretFile::watch(paths, move || settings.load())?);
        Ok(Self { files, client_files, client_names, client_warnings: ClientWarnings::default() })
    }

    /// Returns the time at which the first certificate of the server's chain expires.
    pub(super) fn expiry(&self) -> Option<OffsetDateTime> {
        self.files.current().expiry
    }

    pub(super) fn reload_fails(&self) -> bool {
        // Both are asked, since that also keeps their time of the last valid content current.
        self.client_files.reload_fails() | self.files.reload_fails()
    }

    /// Performs the handshake, and returns the stream with the client's name.
    pub(super) async fn accept(&self, stream: Stream) -> io::Result<(Stream, Option<String>)> {
        // Each handshake takes the current files. Open connections keep their old certificate.
        let by = self.files.current();
        let handshake = TlsAcceptor::from(Arc::clone(&by.config)).accept(stream);
        let handshake = REFUSAL.scope(Cell::new(None), async { handshake.await.map_err(explain) });
        let stream = tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake).await??;
        // The verifier has accepted a name already, but rustls gives it no way to return that.
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
        let name = chain.first().and_then(|leaf| self.client_names.find(&Leaf::new(leaf)?.copy));
        if let Some(name) = &name {
            self.client_warnings.check(name, chain);
        }
        if chain.is_empty() {
            return Ok((Box::new(stream), name));
        }
        let (files, client_files) = (Arc::clone(&self.files), Arc::clone(&self.client_files));
        client_files.check()?;
        Ok((Box::new(Admitted { stream, files, client_files, by, at: UnixTime::now() }), name))
    }
}

/// Replaces the words of the library. Errors of the connection itself stay.
fn explain(error: io::Error) -> io::Error {
    let Some(cause) = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>())
    else {
        return error;
    };
    let reason = REFUSAL.with(Cell::take).unwrap_or_else(|| reasons::handshake(cause));
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

struct Loaded {
    config: Arc<ServerConfig>,
    verifier: Arc<dyn ClientCertVerifier>,
    expiry: Option<OffsetDateTime>,
}

impl TlsSettings {
    fn load(&self) -> Result<Loaded, StartError> {
        require_private(&self.key)?;
        // The parser's own error could quote a line of the key.
        let key = PrivateKeyDer::from_pem_slice(&pem::read(&self.key)?)
            .map_err(|_| unusable(&self.key, "expected an unencrypted private key in PEM"))?;
        let chain = read_certificates(&self.cert)?;
        let expiry = expiry::first_end(&chain);
        let verifier = self.verifier()?;
        let mut config = ServerConfig::builder_with_provider(default_provider().into())
            .with_protocol_versions(self.versions)
            .map_err(StartError::config)?
            .with_client_cert_verifier(Arc::clone(&verifier))
            .with_single_cert(chain, key)
            .map_err(|error| unusable(&self.cert, reasons::own_certificate(&error)))?;
        // Clients of protocols other than HTTP send no ALPN, so this does not affect them.
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Ok(Loaded { config: Arc::new(config), verifier, expiry })
    }

    fn verifier(&self) -> Result<Arc<dyn ClientCertVerifier>, StartError> {
        if self.client_ca.is_none() && self.client_certs.is_none() {
            return Ok(Arc::new(NoClientAuth));
        }
        let mut authorities = RootCertStore::empty();
        if let Some(path) = &self.client_ca {
            for (number, certificate) in (1..).zip(read_certificates(path)?) {
                let damaged = |_| unusable(path, format!("certificate {number} is damaged"));
                authorities.add(certificate).map_err(damaged)?;
            }
        }
        let listed = self.client_certs.as_deref().map(read_certificates).transpose()?;
        Ok(Arc::new(Clients {
            // Clients withhold a certificate whose issuer is missing from a list that is not empty.
            hints: if listed.is_some() { Vec::new() } else { authorities.subjects() },
            authorities,
            listed: listed.unwrap_or_default(),
            names: self.client_names.clone(),
            is_optional: self.is_client_optional,
            algorithms: default_provider().signature_verification_algorithms,
        }))
    }
}

fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, StartError> {
    CertificateDer::pem_slice_iter(&pem::read(path)?)
        .collect::<Result<Vec<_>, _>>()
        .ok()
        .filter(|certificates| !certificates.is_empty())
        .ok_or_else(|| unusable(path, "expected certificates in PEM"))
}

fn unusable(path: &Path, reason: impl Display) -> StartError {
    StartError::config(format!("{}: {reason}", path.display()))
}
