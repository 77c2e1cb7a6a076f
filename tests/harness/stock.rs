//! A connection as other gRPC libraries make it: no certificate, and the server's verified by root and name.

use hyper_util::rt::TokioIo;
use quorate_types::Endpoint;
use rustls::{
    ClientConfig, RootCertStore,
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, ServerName, pem::PemObject},
};
use std::{error::Error, sync::Arc};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tonic::transport::{self, Channel};

/// Connects to an endpoint under a root (PEM).
///
/// # Errors
/// For a root that is none, and when no connection comes about.
pub async fn channel(endpoint: &Endpoint, root: &str) -> Result<Channel, Box<dyn Error>> {
    let mut roots = RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(root.as_bytes())?)?;
    let mut config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.alpn_protocols = vec![b"h2".to_vec()];
    let tls = TlsConnector::from(Arc::new(config));
    let (address, name) = (endpoint.to_string(), ServerName::try_from(endpoint.host().to_owned())?);
    let connector = tower::service_fn(move |_: http::Uri| {
        let (tls, address, name) = (tls.clone(), address.clone(), name.clone());
        async move { tls.connect(name, TcpStream::connect(address).await?).await.map(TokioIo::new) }
    });
    let endpoint = transport::Endpoint::from_shared(format!("https://{endpoint}"))?;
    Ok(endpoint.connect_with_connector(connector).await?)
}
