//! Over the wire: a first coordinator that falls silent on an open connection.

use crate::{
    cluster::{CLIENT, NOW, context, key},
    network::served,
};
use quorate_client::{
    Client, ErrorKind,
    home::{Home, NewHome, Role},
    operator::{Operator, Via},
};
use quorate_types::Endpoint;
use std::{future::pending, time::Duration};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    time::timeout,
};
use tokio_util::sync::CancellationToken;

/// Passes bytes to `server` until it is frozen. Then it keeps its connections, and accepts new ones.
async fn relay(server: Endpoint, frozen: CancellationToken) -> Endpoint {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = listener.local_addr().unwrap().to_string().parse().unwrap();
    tokio::spawn(async move {
        loop {
            let mut caller = listener.accept().await.unwrap().0;
            let mut server = TcpStream::connect(server.as_str()).await.unwrap();
            let frozen = frozen.clone();
            tokio::spawn(async move {
                let copy = copy_bidirectional(&mut caller, &mut server);
                if frozen.run_until_cancelled(copy).await.is_none() {
                    pending::<()>().await;
                }
            });
        }
    });
    endpoint
}

#[tokio::test]
async fn silent_coordinator_is_left_and_remembered() {
    let (fake, frozen) = (served(120).await, CancellationToken::new());
    let second = fake.cluster.roster().coordinators[0].endpoint.clone();
    let first = relay(second.clone(), frozen.clone()).await;
    let dir = tempfile::tempdir().unwrap();
    let new = NewHome {
        role: Role::Client,
        cluster: &fake.cluster,
        identity: &key(CLIENT),
        passphrase: None,
        threshold: None,
        coordinators: vec![first, second.clone()],
    };
    Home::create(dir.path(), &new).unwrap();
    let builder = Client::builder().home(dir.path()).clock(|| NOW);
    let client = builder.timeout(Duration::from_secs(60)).build().unwrap();
    let operator = Operator::open(dir.path(), None, &Via::Coordinators).unwrap();
    let ciphertext = client.key("demo").await.unwrap().encrypt(b"secret", &context()).unwrap();
    operator.heads(None).await.unwrap();

    frozen.cancel();
    let calls = async {
        assert_eq!(&client.decrypt(&ciphertext, &context()).await.unwrap()[..], b"secret");
        // This answer is only accepted after every coordinator had its turn.
        assert_eq!(client.key("nobody").await.unwrap_err().kind(), ErrorKind::UnknownKey);
        operator.heads(None).await.unwrap();
    };
    // Without pings, nothing would notice the silence before the keepalive does, after 20 s.
    timeout(Duration::from_secs(18), calls).await.unwrap();
    let detour = std::fs::read_to_string(dir.path().join("detour")).unwrap();
    assert!(detour.starts_with(&format!("{second} ")), "{detour}");
}
