//! Counts the rounds of calls that an operation makes to its coordinator, without a clock.
//!
//! A test states the rounds, and a [`Tap`] holds each call until all calls of its round have arrived.
//! Calls that wait for one another never complete their round. So a test that passes has proved its
//! number of rounds, on a machine of any speed.

use crate::Cluster;
use http::{HeaderMap, Request, Response};
use http_body_util::{BodyExt, Full};
use quorate_board::call::Call;
use quorate_client::{Home, internal::PROBE_TIMEOUT};
use quorate_crypto::{PublicKey, envelope::Cost};
use quorate_rpc::{
    BoxFuture, Channel, Class, Deadline, DialOptions, Dialer, Peer, Server,
    v1::{
        BoardRequest, BoardResponse,
        board_client::BoardClient,
        board_server::{Board, BoardServer},
    },
};
use quorate_types::{Format, keyfile};
use std::{
    collections::{BTreeSet, HashMap},
    convert::Infallible,
    fs,
    future::{pending, poll_fn, ready},
    sync::{Arc, Mutex},
    task::{Context, Poll},
    time::Duration,
};
use tokio::{net::TcpListener, runtime::Runtime, sync::watch};
use tonic::{Status, body::Body, codegen::Bytes, server::NamedService};
use tower::Service;

/// Stands between some homes and the cluster's coordinator, and sees the methods that they call.
#[derive(Debug)]
pub struct Tap {
    script: watch::Sender<Script>,
    _runtime: Runtime,
}

/// What a tap does wrong, as a faulty coordinator might.
#[derive(Clone, Copy, Debug, Default)]
pub enum Defect {
    /// Nothing.
    #[default]
    None,
    /// Keeps the answers of a method for later, and fails its calls.
    Keep(&'static str),
    /// Answers a method with what it has kept, as long as that lasts.
    Replay(&'static str),
    /// Passes the nodes' lists of postings, and fails the calls that fetch them.
    NoPostings,
    /// Passes postings on, and answers the calls for the lists of the nodes up to this index with
    /// something else.
    NoLists(u32),
    /// Passes all calls, and records the answers.
    Record,
    /// Answers the methods that begin so, as in `Board/Call`, with the first recorded answer to the
    /// same request, or else to any. It records the answers of the others.
    Outdated(&'static str),
}

#[derive(Debug, Default)]
struct Script {
    /// The calls of each round that have not arrived. `None` while all calls pass.
    rounds: Option<Vec<Vec<String>>>,
    ignored: Vec<String>,
    defect: Defect,
    /// All calls in the order of their arrival, for the message of a failure.
    seen: Vec<String>,
    offences: Vec<String>,
    /// The methods that were called under a defect that records.
    methods: BTreeSet<String>,
    record: Vec<Exchange>,
}

/// A call that has succeeded.
#[derive(Clone, Debug)]
struct Exchange {
    method: String,
    request: Bytes,
    answer: Bytes,
}

impl Tap {
    /// Makes these homes call through a new tap. It must not be used inside a tokio runtime.
    ///
    /// # Panics
    /// If a home cannot be read or changed.
    #[must_use]
    pub fn before(cluster: &Cluster, homes: &[&str]) -> Self {
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.expect("a runtime");
        let entered = runtime.enter();
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).expect("a free port");
        let address = listener.local_addr().expect("a bound port has an address");
        let mut channels = HashMap::new();
        for name in homes {
            let home = Home::open(cluster.home(name)).expect("a home");
            let identity = home.identity(None).expect("an identity without a passphrase");
            let coordinator = &home.cluster().roster().coordinators[0];
            let dialer = Dialer::new(&identity, DialOptions::default()).expect("TLS");
            let channel = dialer.channel(coordinator.endpoint.as_str(), coordinator.tls_key);
            channels.insert(identity.public(), channel.expect("the roster's address"));
            let file = cluster.home(name).join("quorate.toml");
            let settings = fs::read_to_string(&file).expect("a home has settings");
            let settings = format!("{settings}\n[[coordinators]]\nendpoint = \"{address}\"\n");
            fs::write(file, settings).expect("they can be written");
        }
        let key = fs::read_to_string(cluster.home("coordinator").join("tls.key")).expect("its key");
        let key = keyfile::read(&key, None, &Cost::FLOOR).expect("a key without a passphrase");
        let script = watch::Sender::default();
        let relay =
            Relay { script: script.clone(), channels: Arc::new(channels), kept: Arc::default() };
        let class = Class::new("tap", 4096, Duration::ZERO, Duration::from_secs(120));
        let server = Server::builder(&key).expect("TLS").add_service(&class, relay);
        drop(server.serve(listener, pending()).expect("the port serves"));
        drop(entered);
        Self { script, _runtime: runtime }
    }

    /// Lets the calls of a method or a service pass uncounted, such as a gateway's periodic ones.
    pub fn ignore(&self, name: &str) {
        self.script.send_modify(|script| script.ignored.push(name.to_owned()));
    }

    /// Gives the tap another defect.
    pub fn set_defect(&self, defect: Defect) {
        self.script.send_modify(|script| script.defect = defect);
    }

    /// Returns the methods that were called under a defect that records, since it was last asked.
    #[must_use]
    pub fn take_methods(&self) -> BTreeSet<String> {
        let mut methods = BTreeSet::new();
        self.script.send_modify(|script| methods = std::mem::take(&mut script.methods));
        methods
    }

    /// Runs `action`, which must make exactly these calls. `|` ends a round, and `*N` repeats a
    /// method: `GetKey KeyState*2 | Evaluate`.
    ///
    /// # Panics
    /// If a call is missing, is not listed, or depends on another of its round.
    #[track_caller]
    pub fn expect<T>(&self, rounds: &str, action: impl FnOnce() -> T) -> T {
        match self.attempt(rounds, action) {
            Ok(result) => result,
            Err(offences) => panic!("{offences}"),
        }
    }

    /// Runs `action` as [`Self::expect`] does.
    ///
    /// # Errors
    /// The offences for which that panics.
    pub fn attempt<T>(&self, rounds: &str, action: impl FnOnce() -> T) -> Result<T, String> {
        let parsed = rounds.split('|').map(parse_round).collect();
        self.script.send_modify(|script| {
            (script.rounds, script.seen, script.offences) = (Some(parsed), Vec::new(), Vec::new());
        });
        let result = action();
        let (mut seen, mut offences) = (Vec::new(), Vec::new());
        self.script.send_modify(|script| {
            let missing = script.rounds.take().into_iter().flatten().flatten();
            script.offences.extend(missing.map(|method| format!("{method} is missing")));
            (seen, offences) = (script.seen.clone(), script.offences.clone());
        });
        if offences.is_empty() {
            return Ok(result);
        }
        Err(format!("expected {rounds}, got {}: {offences:?}", seen.join(" ")))
    }
}

fn parse_round(round: &str) -> Vec<String> {
    let calls = round.split_whitespace().flat_map(|word| {
        let (method, count) = word.split_once('*').unwrap_or((word, "1"));
        vec![method.to_owned(); count.parse().expect("a number follows the star")]
    });
    calls.collect()
}

impl Script {
    /// Records a call, and returns the round for which it must wait.
    fn arrive(&mut self, service: &str, method: &str) -> Option<usize> {
        if self.ignored.iter().any(|name| name == service || name == method) {
            return None;
        }
        let rounds = self.rounds.as_mut()?;
        self.seen.push(method.to_owned());
        for (number, calls) in rounds.iter_mut().enumerate() {
            if let Some(at) = calls.iter().position(|call| call == method) {
                calls.remove(at);
                return Some(number);
            }
        }
        self.offences.push(format!("{method} is not listed"));
        None
    }

    fn is_complete(&self, round: usize) -> bool {
        self.rounds.iter().flatten().take(round + 1).all(Vec::is_empty)
    }
}

/// A call that waits for its round. A caller that gives it up has not made the round's other calls.
struct Held<'a> {
    script: &'a watch::Sender<Script>,
    round: usize,
    method: &'a str,
}

impl Drop for Held<'_> {
    fn drop(&mut self) {
        self.script.send_modify(|script| {
            if !script.is_complete(self.round) {
                script.offences.push(format!("{} was given up before its round", self.method));
            }
        });
    }
}

/// Passes each call on, under the identity of its caller.
#[derive(Clone)]
struct Relay {
    script: watch::Sender<Script>,
    channels: Arc<HashMap<PublicKey, Channel>>,
    kept: Arc<Mutex<Answers>>,
}

type Answers = HashMap<&'static str, Vec<Response<Body>>>;

struct FaultyBoard(Channel, Defect);

#[tonic::async_trait]
impl Board for FaultyBoard {
    async fn call(
        &self,
        request: tonic::Request<BoardRequest>,
    ) -> Result<tonic::Response<BoardResponse>, Status> {
        let mut request = request.into_inner();
        match (self.1, Call::from_bytes(&request.call)) {
            (Defect::NoPostings, Ok(Call::Fetch(..))) => {
                return Err(Status::unavailable("the connection broke"));
            }
            (Defect::NoLists(last), Ok(Call::List(query))) if request.node <= last => {
                request.call = Call::Fetch(query, Vec::new()).to_bytes();
            }
            _ => {}
        }
        BoardClient::new(self.0.clone()).call(request).await
    }
}

impl NamedService for Relay {
    /// The router takes this for a pattern that matches every service.
    const NAME: &'static str = "{service}";
}

impl Service<Request<Body>> for Relay {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let relay = self.clone();
        Box::pin(async move { Ok(relay.pass(request).await.unwrap_or_else(Status::into_http)) })
    }
}

impl Relay {
    async fn pass(self, request: Request<Body>) -> Result<Response<Body>, Status> {
        let path = request.uri().path().to_owned();
        let name = path.rsplit('.').next().unwrap_or_default();
        let (service, method) = name.split_once('/').unwrap_or_default();
        if service == "Pipeline" {
            return Err(Status::unimplemented("a stream would hide its calls from the tap"));
        }
        let mut round = None;
        if !is_probe(method, request.headers()) {
            self.script.send_modify(|script| round = script.arrive(service, method));
        }
        if let Some(round) = round {
            let _held = Held { script: &self.script, round, method };
            let _ = self.script.subscribe().wait_for(|script| script.is_complete(round)).await;
        }
        let caller = request.extensions().get::<Peer>().map(|peer| peer.key);
        let channel = caller.and_then(|key| self.channels.get(&key).cloned());
        let mut channel = channel.ok_or_else(|| Status::permission_denied("no home of the tap"))?;
        let broken = |error: tonic::transport::Error| Status::unavailable(error.to_string());
        poll_fn(|cx| channel.poll_ready(cx)).await.map_err(broken)?;
        let defect = self.script.borrow().defect;
        if matches!(defect, Defect::NoPostings | Defect::NoLists(_)) && service == "Board" {
            let Ok(response) = BoardServer::new(FaultyBoard(channel, defect)).call(request).await;
            return Ok(response);
        }
        if matches!(defect, Defect::Record | Defect::Outdated(_)) {
            let is_outdated = matches!(defect, Defect::Outdated(start) if name.starts_with(start));
            return self.record(name, is_outdated, channel, request).await;
        }
        let response = channel.call(request).await.map_err(broken)?;
        let mut kept = self.kept.lock().expect("no call panics");
        match defect {
            Defect::Keep(name) if name == method => {
                kept.entry(name).or_default().push(response);
                Err(Status::invalid_argument("the tap keeps this answer"))
            }
            Defect::Replay(name) if name == method => {
                Ok(kept.entry(name).or_default().pop().unwrap_or(response))
            }
            _ => Ok(response),
        }
    }

    async fn record(
        &self,
        method: &str,
        is_outdated: bool,
        mut channel: Channel,
        request: Request<Body>,
    ) -> Result<Response<Body>, Status> {
        self.script.send_modify(|script| _ = script.methods.insert(method.to_owned()));
        let (head, request) = request.into_parts();
        let request = request.collect().await?.to_bytes();
        let earlier = {
            let script = self.script.borrow();
            let alike = script.record.iter().filter(|call| is_outdated && call.method == method);
            alike.min_by_key(|call| call.request != request).map(|call| call.answer.clone())
        };
        // The call still takes effect, so that only the answer is wrong.
        let call = channel.call(Request::from_parts(head, Body::new(Full::new(request.clone()))));
        let response = call.await.map_err(|error| Status::unavailable(error.to_string()))?;
        let (head, body) = response.into_parts();
        let body = body.collect().await?;
        let trailers = body.trailers().cloned();
        let answer = body.to_bytes();
        if let Some(earlier) = earlier {
            let (mut success, mut response) = (HeaderMap::new(), Response::new(()));
            Status::ok("").add_header(&mut success)?;
            let grpc = http::HeaderValue::from_static("application/grpc");
            response.headers_mut().insert(http::header::CONTENT_TYPE, grpc);
            return Ok(response.map(|()| whole_body(earlier, Some(success))));
        }
        if !answer.is_empty() {
            let call = Exchange { method: method.to_owned(), request, answer: answer.clone() };
            self.script.send_modify(|script| script.record.push(call));
        }
        Ok(Response::from_parts(head, whole_body(answer, trailers)))
    }
}

/// Returns whether a call only asks if the coordinator is reachable. The same probe goes to the roster's
/// address, and the first answer cancels the other. So a tap may never see it, and cannot count it.
fn is_probe(method: &str, headers: &HeaderMap) -> bool {
    method == "GetRoster" && Deadline::stated(headers).is_some_and(|limit| limit <= PROBE_TIMEOUT)
}

fn whole_body(data: Bytes, trailers: Option<HeaderMap>) -> Body {
    if data.is_empty() && trailers.is_none() {
        return Body::empty();
    }
    Body::new(Full::new(data).with_trailers(ready(trailers.map(Ok))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_waits_for_all_of_its_calls() {
        let rounds = Some(["A B*2", "A"].map(parse_round).to_vec());
        let mut script = Script { rounds, ..Script::default() };
        let arrived = ["A", "B", "A", "C"].map(|method| script.arrive("Service", method));
        assert_eq!(arrived, [Some(0), Some(0), Some(1), None]);
        assert!(!script.is_complete(0) && !script.is_complete(1));
        assert_eq!(script.offences, ["C is not listed"]);
        script.arrive("Service", "B");
        assert!(script.is_complete(1));
    }
}
