//! POST to servers outside the cluster.

use base64::{Engine, engine::general_purpose::STANDARD};
use quorate_rpc::web::{MAX_RESPONSE, WebError, WebResponse, WebTarget};
use rustls::{ServerConfig, crypto::aws_lc_rs, pki_types::PrivateKeyDer};
use std::{io, sync::Arc, time::Duration};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::TcpListener,
};
use tokio_rustls::TlsAcceptor;

const PATIENT: Duration = Duration::from_secs(30);

/// Reads a request whose body is `$`, responds, and waits until the client closes the connection.
async fn respond(mut stream: impl AsyncRead + AsyncWrite + Unpin, text: &str) -> io::Result<u8> {
    while stream.read_u8().await? != b'$' {}
    stream.write_all(text.as_bytes()).await?;
    stream.flush().await?;
    stream.read_u8().await
}

async fn post(response: String, timeout: Duration) -> Result<WebResponse, WebError> {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    tokio::spawn(async move { respond(listener.accept().await?.0, &response).await });
    WebTarget::new(&url, None)?.post(&[], "$".into(), timeout).await
}

#[tokio::test]
async fn responses_are_bounded_and_never_redirect() {
    let moved = "HTTP/1.1 307 -\r\nlocation: /other\r\ncontent-length: 0\r\n\r\n";
    assert_eq!(post(moved.into(), PATIENT).await.unwrap().status, 307);
    let endless = "HTTP/1.1 200 OK\r\n\r\n".to_owned();
    let stalled = post(endless.clone(), Duration::from_millis(100)).await;
    assert!(matches!(stalled, Err(WebError::Timeout(_))));
    let long = post(endless + &"x".repeat(MAX_RESPONSE + 1), PATIENT).await;
    assert!(matches!(long, Err(WebError::TooLong)));
}

#[test]
fn urls_are_checked_and_paths_stay_secret() {
    for url in ["", "a.test", "ftp://a.test", "http://me:secret@a.test", "http://a.test:70000"] {
        assert!(matches!(WebTarget::new(url, None), Err(WebError::Url)), "{url}");
    }
    assert_eq!(
        WebTarget::new("http://[::1]:8/secret", None).unwrap().to_string(),
        "http://[::1]:8"
    );
}

#[tokio::test]
async fn https_checks_the_authority_and_the_name() {
    let certify = |name: &str| rcgen::generate_simple_self_signed([name.to_owned()]).unwrap();
    let (right, other, misnamed) = (certify("127.0.0.1"), certify("127.0.0.1"), certify("a.test"));
    for (served, trusted, succeeds) in
        [(&right, &right, true), (&right, &other, false), (&misnamed, &misnamed, false)]
    {
        let key = PrivateKeyDer::Pkcs8(served.signing_key.serialize_der().into());
        let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
        let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
        let config = config.with_single_cert(vec![served.cert.der().clone()], key).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("https://{}/hook", listener.local_addr().unwrap());
        tokio::spawn(async move {
            let stream = TlsAcceptor::from(Arc::new(config)).accept(listener.accept().await?.0);
            respond(stream.await?, "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok").await
        });
        let file = tempfile::NamedTempFile::new().unwrap();
        let der = STANDARD.encode(trusted.cert.der());
        let pem =
            format!("\u{feff}-----BEGIN CERTIFICATE-----\r\n{der}\r\n-----END CERTIFICATE-----");
        std::fs::write(&file, pem).unwrap();
        let target = WebTarget::new(&url, Some(file.path())).unwrap();
        let response = target.post(&[], "$".into(), PATIENT).await;
        assert_eq!(response.as_ref().is_ok_and(|r| r.body == b"ok"), succeeds, "{response:?}");
    }
}
