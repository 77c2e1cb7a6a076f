//! Stands between parties and their relay, records their letters, and drops or changes one of them.

use super::{
    dialogue::HOST,
    team::{RELAY, Team},
};
use quorate_board::{SignedPosting, lasting::Lasting};
use quorate_crypto::{IdentityKey, PublicKey};
use quorate_recovery::Remains;
use quorate_rpc::{
    BoxFuture, Channel, Class, DialOptions, Dialer, MAX_REQUEST_BYTES, Server, bounded,
    room::{hash, now},
    v1::{
        GetLetterRequest, GetLetterResponse, ListLettersRequest, ListLettersResponse, ListedLetter,
        OpenRoomRequest, OpenRoomResponse, PutLetterRequest, PutLetterResponse,
        rooms_client::RoomsClient,
        rooms_server::{Rooms, RoomsServer},
    },
};
use quorate_types::invitation::Invitation;
use std::{
    any::Any,
    collections::BTreeMap,
    convert::Infallible,
    future::poll_fn,
    sync::{Arc, Mutex},
    task::{Context, Poll},
    time::Duration,
};
use tokio::runtime::Runtime;
use tonic::{Request, Response, Status, body::Body, server::NamedService};
use tower::Service;

/// One guest of each kind. A coordinator takes its roster as a node does.
const DIVERTED: [&str; 3] = ["bob", "node-1", "dave"];

/// The letters of one topic that a party sends, or receives. The leader's topics name their senders.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Frame {
    pub(super) party: &'static str,
    pub(super) is_sent: bool,
    pub(super) topic: String,
}

/// What happens to a letter.
#[derive(Clone)]
pub(super) enum Change {
    Drop,
    Replace(Vec<u8>),
    /// A file loses its freezes and rules, and stays a valid volume.
    Strip,
}

impl Change {
    pub(super) fn apply(&self, letter: &[u8]) -> Option<Vec<u8>> {
        let mut frames = Remains::default();
        match self {
            Self::Drop => None,
            Self::Replace(other) => Some(other.clone()),
            Self::Strip if frames.add_volume(letter).is_some() => Some(letter.to_vec()),
            Self::Strip => {
                let whole = frames.to_volume();
                frames.remove::<Lasting>();
                frames.remove::<SignedPosting>();
                Some(frames.to_volume()).filter(|rest| *rest != whole).or(Some(letter.to_vec()))
            }
        }
    }
}

pub(super) type Fault = (Frame, Change);
pub(super) type Record = BTreeMap<Frame, Vec<u8>>;

pub(super) struct Proxy {
    fault: Option<Fault>,
    record: Arc<Mutex<Record>>,
    /// The diverted guests, by the keys of their letters.
    guests: Arc<Mutex<BTreeMap<Vec<u8>, &'static str>>>,
    /// The relay's own address, if invitations name the leader's proxy.
    relay: Option<String>,
    servers: Vec<Box<dyn Any>>,
    runtime: Runtime,
}

impl Proxy {
    pub(super) fn new(fault: Option<Fault>) -> Self {
        let (record, guests, relay, servers) = Default::default();
        Self { fault, record, guests, relay, servers, runtime: Runtime::new().unwrap() }
    }

    /// Answers the leader at `address` in the name of the coordinator, which listens at `relay`.
    pub(super) fn divert_leader(&mut self, team: &Team, address: &str, relay: &str) {
        let (leader, own) = (team.key(HOST, "home/identity.key"), team.key(RELAY, "home/tls.key"));
        self.serve((HOST, &leader), (address, &own), (relay, own.public()));
        self.relay = Some(relay.to_owned());
    }

    /// Returns the same invitation with the address that this guest is to call.
    pub(super) fn divert(
        &mut self,
        guest: &'static str,
        invitation: &str,
        relay: PublicKey,
    ) -> String {
        let mut invitation = Invitation::from_text(invitation, now()).unwrap();
        let mut address = self.relay.clone().unwrap_or_else(|| invitation.relay.to_string());
        if DIVERTED.contains(&guest) {
            let key = invitation.key();
            self.guests.lock().unwrap().insert(key.public().as_bytes().to_vec(), guest);
            address = self.serve((guest, &key), ("127.0.0.1:0", &key), (&address, relay));
        }
        invitation.relay = address.parse().unwrap();
        invitation.to_text()
    }

    pub(super) fn record(&self) -> Record {
        self.record.lock().unwrap().clone()
    }

    pub(super) fn has_fault(&self) -> bool {
        self.fault.is_some()
    }

    pub(super) fn has_struck(&self) -> bool {
        self.fault
            .as_ref()
            .is_some_and(|(frame, _)| self.record.lock().unwrap().contains_key(frame))
    }

    /// Starts one party's line, and returns its address.
    fn serve(
        &mut self,
        (party, key): (&'static str, &IdentityKey),
        (address, own): (&str, &IdentityKey),
        (relay, relay_key): (&str, PublicKey),
    ) -> String {
        let _inside = self.runtime.enter();
        let dialer = Dialer::new(key, DialOptions::default()).unwrap();
        let others = dialer.channel(relay, relay_key).unwrap();
        let line = Line {
            party,
            key: key.public().as_bytes().to_vec(),
            relay: RoomsClient::new(others.clone()),
            fault: self.fault.clone(),
            record: Arc::clone(&self.record),
            guests: Arc::clone(&self.guests),
        };
        let class = Class::new("rooms", 256, Duration::from_secs(60), Duration::from_secs(60));
        let port = Port { rooms: bounded!(RoomsServer::new(line), MAX_REQUEST_BYTES), others };
        let port = Server::builder(own).unwrap().add_service(&class, port);
        let listener = quorate_rpc::listen(address.parse().unwrap()).unwrap();
        let server = port.serve(listener, std::future::pending()).unwrap();
        let address = server.local_addr().to_string();
        self.servers.push(Box::new(server));
        address
    }
}

/// Gives the calls about letters to a line, and the others to the coordinator.
#[derive(Clone)]
struct Port {
    rooms: RoomsServer<Line>,
    others: Channel,
}

impl NamedService for Port {
    /// The router takes this for a pattern that matches every service.
    const NAME: &'static str = "{service}";
}

impl Service<http::Request<Body>> for Port {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        if request.uri().path().contains(".Rooms/") {
            return self.rooms.call(request);
        }
        let mut others = self.others.clone();
        Box::pin(async move {
            let response = match poll_fn(|cx| others.poll_ready(cx)).await {
                Ok(()) => others.call(request).await,
                Err(error) => Err(error),
            };
            Ok(response.unwrap_or_else(|error| Status::unavailable(error.to_string()).into_http()))
        })
    }
}

/// One party's connection. Each letter of these tests fits into one call.
struct Line {
    party: &'static str,
    key: Vec<u8>,
    relay: RoomsClient<Channel>,
    fault: Option<Fault>,
    record: Arc<Mutex<Record>>,
    guests: Arc<Mutex<BTreeMap<Vec<u8>, &'static str>>>,
}

impl Line {
    /// Returns `None` for the leader's letters from a guest who is not diverted.
    fn frame(&self, sender: &[u8], topic: &str) -> Option<Frame> {
        // The name of a dealing differs from one recovery to the next.
        let mut topic = if topic.ends_with(".dealt.qvol") { "dealing" } else { topic }.to_owned();
        let is_sent = sender == self.key;
        if self.party == HOST && !is_sent {
            topic = format!("{topic} of {}", self.guests.lock().unwrap().get(sender)?);
        }
        Some(Frame { party: self.party, is_sent, topic })
    }

    fn change(&self, frame: Option<&Frame>) -> Option<&Change> {
        self.fault.as_ref().filter(|(faulty, _)| Some(faulty) == frame).map(|(_, change)| change)
    }

    fn pass(&self, frame: Option<Frame>, letter: Vec<u8>) -> Option<Vec<u8>> {
        let passed = self.change(frame.as_ref()).map_or(Some(letter.clone()), |c| c.apply(&letter));
        self.record.lock().unwrap().extend(frame.map(|frame| (frame, letter)));
        passed
    }

    async fn fetch(&self, request: GetLetterRequest) -> Result<Option<Vec<u8>>, Status> {
        let frame = self.frame(&request.sender, &request.topic);
        Ok(self.pass(frame, self.relay.clone().get(request).await?.into_inner().part))
    }
}

#[tonic::async_trait]
impl Rooms for Line {
    async fn open(
        &self,
        request: Request<OpenRoomRequest>,
    ) -> Result<Response<OpenRoomResponse>, Status> {
        self.relay.clone().open(request.into_inner()).await
    }

    async fn put(
        &self,
        request: Request<PutLetterRequest>,
    ) -> Result<Response<PutLetterResponse>, Status> {
        let letter = request.into_inner();
        if let Some(part) = self.pass(self.frame(&self.key, &letter.topic), letter.part.clone()) {
            self.relay.clone().put(PutLetterRequest { part, ..letter }).await?;
        }
        Ok(Response::new(PutLetterResponse {}))
    }

    async fn list(
        &self,
        _: Request<ListLettersRequest>,
    ) -> Result<Response<ListLettersResponse>, Status> {
        let mut letters = Vec::new();
        for letter in self.relay.clone().list(ListLettersRequest {}).await?.into_inner().letters {
            let frame = self.frame(&letter.sender, &letter.topic);
            if letter.sender == self.key || self.change(frame.as_ref()).is_none() {
                letters.push(letter);
                continue;
            }
            let (sender, topic) = (letter.sender.clone(), letter.topic.clone());
            let changed = self.fetch(GetLetterRequest { sender, topic, offset: 0 }).await?;
            letters
                .extend(changed.map(|part| ListedLetter { hash: hash(&part).to_vec(), ..letter }));
        }
        Ok(Response::new(ListLettersResponse { letters }))
    }

    async fn get(
        &self,
        request: Request<GetLetterRequest>,
    ) -> Result<Response<GetLetterResponse>, Status> {
        let part = self.fetch(request.into_inner()).await?.unwrap_or_default();
        Ok(Response::new(GetLetterResponse { part }))
    }
}
