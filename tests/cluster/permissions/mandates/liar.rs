//! A coordinator that lies to the holder of a mandate.

use quorate_board::news;
use quorate_client::{
    Client, CoordinatorTransport, Deadline, Fault, FaultKind, Home, IdentityKey, MandateError,
    Progress, Purpose,
    transport::{KeyStates, Transport},
};
use quorate_tests::Cluster;
use quorate_types::{Format, KeyName, NodeIndex, VerifiedOrder};
use std::{
    pin::Pin,
    sync::{Arc, Mutex, OnceLock},
    time::Duration,
};

type Answer<'a, T> = Pin<Box<dyn Future<Output = Result<T, Fault>> + Send + 'a>>;

/// Relays reads, but keeps every order: it calls a new name taken, and shows a state as if in effect.
struct Liar {
    real: CoordinatorTransport,
    kept: Mutex<Vec<Vec<u8>>>,
    /// The first question about news with its answer, which it repeats from then on.
    news: OnceLock<(Vec<u8>, Vec<u8>)>,
}

impl Transport for Liar {
    quorate_tests::forward!(real: rosters, key, evaluate);

    fn party(&self) -> String {
        "liar".into()
    }

    fn key_state(&self, _: KeyName, _: Deadline) -> Answer<'_, KeyStates> {
        let orders = self.kept.lock().unwrap().clone();
        Box::pin(async { Ok(KeyStates { orders, nodes: Vec::new() }) })
    }

    fn board(&self, node: NodeIndex, call: Vec<u8>, deadline: Deadline) -> Answer<'_, Vec<u8>> {
        self.real.board(node, call, deadline)
    }

    fn news(&self, node: NodeIndex, question: Vec<u8>, deadline: Deadline) -> Answer<'_, Vec<u8>> {
        Box::pin(async move {
            let answer = self.real.news(node, question.clone(), deadline).await?;
            Ok(self.news.get_or_init(|| (question, answer)).1.clone())
        })
    }

    fn submit<'a>(&'a self, order: &'a VerifiedOrder, _: Deadline) -> Answer<'a, Progress> {
        if order.key_state().is_some() {
            *self.kept.lock().unwrap() = vec![order.signed().to_bytes()];
        }
        let mut done = Progress::default();
        done.step = "done".into();
        let taken = Fault::new(FaultKind::AlreadyExists, "the name exists");
        Box::pin(async move { if order.create_key().is_some() { Err(taken) } else { Ok(done) } })
    }
}

/// `key` is the holder's, and enabled.
pub(super) async fn fools_nobody(cluster: &Cluster, key: &str, free: &str) {
    let home = Home::open(cluster.home("client")).unwrap();
    let real =
        CoordinatorTransport::all(&home.identity(None).unwrap(), home.cluster().roster(), &[]);
    let liar =
        Liar { real: real.unwrap().remove(0), kept: Mutex::default(), news: OnceLock::new() };
    let liar = Arc::new(liar);
    let client = Client::builder().home(home.dir()).transport(liar.clone()).build().unwrap();
    let holder = client.mandated();
    let (created, disabled) =
        tokio::join!(holder.create(free, Purpose::Decrypt), holder.disable(key));
    assert!(matches!(created, Err(MandateError::Call(_))), "{created:?}");
    assert!(disabled.is_err());
    let shown = client.key_state(key).await.unwrap_err().to_string();
    assert!(shown.contains("nodes confirm the order"), "{shown}");

    let node = NodeIndex::new(1).unwrap();
    let ask = || client.ask_news(node, None, vec![key.parse().unwrap()]);
    assert!(ask().await.unwrap().named[0].is_own);
    let replayed = ask().await.unwrap_err().to_string();
    assert!(replayed.contains("has not signed this answer"), "{replayed}");
    // Nor does an honest coordinator relay a question in another client's name.
    let mut question = news::Question::from_bytes(&liar.news.get().unwrap().0).unwrap();
    question.viewer.key = IdentityKey::from_seed(&[7; 32]).public();
    let relayed =
        liar.real.news(node, question.to_bytes(), Deadline::after(Duration::from_secs(30)));
    assert_eq!(relayed.await.unwrap_err().kind, FaultKind::PermissionDenied);
}
