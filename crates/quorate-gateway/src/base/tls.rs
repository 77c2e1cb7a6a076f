//! TLS towards callers, with certificates that can be renewed while the gateway runs.

mod expiry;
mod names;
mod pem;

pub(super) use names::ClientNames;

use super::{SecretFile, StartError, Stream, reload::require_private};
use crate::timing::HANDSHAKE_TIMEOUT;
use expiry::ClientWarnings;
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, RootCertStore, ServerConfig,
    SignatureScheme,
    client::danger::HandshakeSignatureValid,
    crypto::aws_lc_rs::default_provider,
    pki_types::{CertificateDer, PrivateKeyDer, UnixTime, pem::PemObject},
    server::{
        WebPkiClientVerifier,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
};
use std::{
    fmt::Display,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};
use time::OffsetDateTime;
use tokio_rustls::TlsAcceptor;

/// The server side of TLS 1.2 and 1.3.
pub(super) struct Tls {
    files: SecretFile<Loaded>,
    client_names: ClientNames,
    client_warnings: ClientWarnings,
}

impl Tls {
    /// Reads the PEM files.
    pub(super) fn open(
        cert: &Path,
        key: &Path,
        client_ca: Option<&Path>,
        client_names: ClientNames,
    ) -> Result<Self, StartError> {
        // The files are watched together, so a change to any of them reloads all.
        let paths = [cert, key].into_iter().chain(client_ca).map(Path::to_owned).collect();
        let source = Source {
            cert: cert.to_owned(),
            key: key.to_owned(),
            client_ca: client_ca.map(Path::to_owned),
            client_names: client_names.clone(),
        };
        let files = SecretFile::watch(paths, move || source.load())?;
        Ok(Self { files, client_names, client_warnings: ClientWarnings::default() })
    }

    /// Returns the time at which the first certificate of the server's chain expires.
    pub(super) fn expiry(&self) -> Option<OffsetDateTime> {
        self.files.current().expiry
    }

    pub(super) fn reload_fails(&self) -> bool {
        self.files.reload_fails()
    }

    /// Performs the handshake, and returns the stream with the client's name.
    pub(super) async fn accept(&self, stream: Stream) -> io::Result<(Stream, Option<String>)> {
        // Each handshake takes the current files. Open connections keep their old certificate.
        let handshake = TlsAcceptor::from(Arc::clone(&self.files.current().config)).accept(stream);
        let stream = tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake).await??;
        // The verifier has accepted a name already, but rustls gives it no way to return that.
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
        let name = chain.first().and_then(|leaf| self.client_names.find(leaf));
        if let Some(name) = &name {
            self.client_warnings.check(name, chain);
        }
        Ok((Box::new(stream), name))
    }
}

struct Loaded {
    config: Arc<ServerConfig>,
    expiry: Option<OffsetDateTime>,
}

struct Source {
    cert: PathBuf,
    key: PathBuf,
    client_ca: Option<PathBuf>,
    client_names: ClientNames,
}

impl Source {
    fn load(&self) -> Result<Loaded, StartError> {
        require_private(&self.key)?;
        // The parser's own error could quote a line of the key.
        let key = PrivateKeyDer::from_pem_slice(&pem::read(&self.key)?)
            .map_err(|_| unusable(&self.key, "expected an unencrypted private key in PEM"))?;
        let chain = read_certificates(&self.cert)?;
        let expiry = expiry::first_end(&chain);
        let mut config = ServerConfig::builder_with_provider(default_provider().into())
            .with_safe_default_protocol_versions()
            .map_err(StartError::config)?
            .with_client_cert_verifier(self.verifier()?)
            .with_single_cert(chain, key)
            .map_err(|error| unusable(&self.cert, error))?;
        // Clients of protocols other than HTTP send no ALPN, so this does not affect them.
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Ok(Loaded { config: Arc::new(config), expiry })
    }

    fn verifier(&self) -> Result<Arc<dyn ClientCertVerifier>, StartError> {
        let Some(path) = &self.client_ca else { return Ok(WebPkiClientVerifier::no_client_auth()) };
        let mut roots = RootCertStore::empty();
        for certificate in read_certificates(path)? {
            roots.add(certificate).map_err(|error| unusable(path, error))?;
        }
        let chain =
            WebPkiClientVerifier::builder_with_provider(roots.into(), default_provider().into())
                .build()
                .map_err(|error| unusable(path, error))?;
        // webpki verifies the chain, and the wrapper then checks the client's name.
        Ok(Arc::new(NamedClients { chain, names: self.client_names.clone() }))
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

/// Checks the client's name as part of the handshake, as the XKS specification demands.
#[derive(Debug)]
struct NamedClients {
    chain: Arc<dyn ClientCertVerifier>,
    names: ClientNames,
}

impl ClientCertVerifier for NamedClients {
    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        let verified = self.chain.verify_client_cert(leaf, intermediates, now)?;
        // A certificate without any name fails too, so every client of mutual TLS has one.
        self.names.find(leaf).ok_or(CertificateError::NotValidForName)?;
        Ok(verified)
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.chain.root_hint_subjects()
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.chain.verify_tls12_signature(message, leaf, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.chain.verify_tls13_signature(message, leaf, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chain.supported_verify_schemes()
    }
}
