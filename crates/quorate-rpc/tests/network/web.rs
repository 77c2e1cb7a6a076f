//! Calls to servers outside the cluster.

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

/// Returns the status of a call with retries, and how many of `responses` it has used.
async fn retry(responses: &[&'static str]) -> (u16, usize) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    let target = WebTarget::new(&url, None).expect("a URL").with_retries();
    let mut used = 0;
    let serve = async {
        for head in responses {
            let (stream, _) = listener.accept().await.expect("a connection");
            used += 1;
            if !head.is_empty() {
                let text = format!("HTTP/1.1 {head}\r\ncontent-length: 0\r\n\r\n");
                let _ = respond(stream, &text).await;
            }
        }
        std::future::pending::<()>().await;
    };
    let status = tokio::select! {
        response = target.post(&[], "$".into(), PATIENT) => response.expect("a response").status,
        () = serve => unreachable!("the server never ends"),
    };
    (status, used)
}

#[tokio::test]
async fn retries_are_few_and_obey_the_server() {
    // The empty response is a connection that the server closes at once.
    assert_eq!(retry(&["", "503 -", "200 -"]).await, (200, 3));
    assert_eq!(retry(&["500 -", "502 -", "503 -", "200 -"]).await, (503, 3));
    assert_eq!(retry(&["404 -", "200 -"]).await, (404, 1));
    assert_eq!(retry(&["429 -\r\nretry-after: 3600", "200 -"]).await, (429, 1));
    let began = std::time::Instant::now();
    assert_eq!(retry(&["429 -\r\nretry-after: 1", "200 -"]).await, (200, 2));
    assert!(began.elapsed() >= Duration::from_secs(1));
}

#[tokio::test]
async fn time_limit_closes_the_connection() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let target = WebTarget::new(&url, None).unwrap();
    let outcome = target.get(&[], Duration::from_millis(200)).await;
    assert!(matches!(outcome, Err(WebError::Timeout(_))));
    let (mut stream, mut request) = (listener.accept().await.unwrap().0, Vec::new());
    tokio::time::timeout(PATIENT, stream.read_to_end(&mut request)).await.unwrap().unwrap();
}
