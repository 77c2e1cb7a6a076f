//! Stands between guests and their relay, records their letters, and drops or replaces one of them.

use quorate_crypto::PublicKey;
use quorate_rpc::{
    Channel, Class, DialOptions, Dialer, MAX_REQUEST_BYTES, Server, bounded,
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
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::runtime::Runtime;
use tonic::{Request, Response, Status};

/// The letters of one topic that a guest sends, or receives.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Frame {
    pub(super) guest: &'static str,
    pub(super) is_sent: bool,
    pub(super) topic: String,
}

/// A frame, and what arrives in its place.
pub(super) type Fault = (Frame, Option<Vec<u8>>);
pub(super) type Record = BTreeMap<Frame, Vec<u8>>;

pub(super) struct Proxy {
    fault: Option<Fault>,
    record: Arc<Mutex<Record>>,
    servers: Vec<Box<dyn Any>>,
    runtime: Runtime,
}

impl Proxy {
    pub(super) fn new(fault: Option<Fault>) -> Self {
        Self {
            fault,
            record: Arc::default(),
            servers: Vec::new(),
            runtime: Runtime::new().unwrap(),
        }
    }

    /// Returns the same invitation with the proxy's address.
    pub(super) fn divert(
        &mut self,
        guest: &'static str,
        invitation: &str,
        relay: PublicKey,
    ) -> String {
        let _inside = self.runtime.enter();
        let mut invitation = Invitation::from_text(invitation, now()).unwrap();
        let key = invitation.key();
        let dialer = Dialer::new(&key, DialOptions::default()).unwrap();
        let line = Line {
            guest,
            key: key.public().as_bytes().to_vec(),
            relay: RoomsClient::new(dialer.channel(invitation.relay.as_str(), relay).unwrap()),
            fault: self.fault.clone(),
            record: Arc::clone(&self.record),
        };
        let class = Class::new("rooms", 64, Duration::from_secs(60), Duration::from_secs(60));
        let service = bounded!(RoomsServer::new(line), MAX_REQUEST_BYTES);
        let port = Server::builder(&key).unwrap().add_service(&class, service);
        let listener = quorate_rpc::listen(([127, 0, 0, 1], 0).into()).unwrap();
        let server = port.serve(listener, std::future::pending()).unwrap();
        invitation.relay = server.local_addr().to_string().parse().unwrap();
        self.servers.push(Box::new(server));
        invitation.to_text()
    }

    pub(super) fn record(&self) -> Record {
        self.record.lock().unwrap().clone()
    }

    pub(super) fn has_struck(&self) -> bool {
        self.fault
            .as_ref()
            .is_some_and(|(frame, _)| self.record.lock().unwrap().contains_key(frame))
    }
}

/// One guest's connection. Each letter of these tests fits into one call.
struct Line {
    guest: &'static str,
    key: Vec<u8>,
    relay: RoomsClient<Channel>,
    fault: Option<Fault>,
    record: Arc<Mutex<Record>>,
}

impl Line {
    fn frame(&self, is_sent: bool, topic: &str) -> Frame {
        // The name of a dealing differs from one recovery to the next.
        let topic = if topic.ends_with(".dealt.qvol") { "dealing" } else { topic };
        Frame { guest: self.guest, is_sent, topic: topic.into() }
    }

    fn pass(&self, frame: Frame, letter: Vec<u8>) -> Option<Vec<u8>> {
        let fault = self.fault.clone().filter(|(faulty, _)| *faulty == frame);
        self.record.lock().unwrap().insert(frame, letter.clone());
        fault.map_or(Some(letter), |(_, other)| other)
    }
}

#[tonic::async_trait]
impl Rooms for Line {
    async fn open(
        &self,
        _: Request<OpenRoomRequest>,
    ) -> Result<Response<OpenRoomResponse>, Status> {
        Err(Status::permission_denied("guests open no room"))
    }

    async fn put(
        &self,
        request: Request<PutLetterRequest>,
    ) -> Result<Response<PutLetterResponse>, Status> {
        let letter = request.into_inner();
        if let Some(part) = self.pass(self.frame(true, &letter.topic), letter.part.clone()) {
            self.relay.clone().put(PutLetterRequest { part, ..letter }).await?;
        }
        Ok(Response::new(PutLetterResponse {}))
    }

    async fn list(
        &self,
        _: Request<ListLettersRequest>,
    ) -> Result<Response<ListLettersResponse>, Status> {
        let listed = self.relay.clone().list(ListLettersRequest {}).await?.into_inner().letters;
        let shown = |letter: ListedLetter| {
            let frame = self.frame(false, &letter.topic);
            if letter.sender == self.key || self.fault.as_ref().is_none_or(|(f, _)| *f != frame) {
                return Some(letter);
            }
            Some(ListedLetter { hash: hash(&self.pass(frame, Vec::new())?).to_vec(), ..letter })
        };
        Ok(Response::new(ListLettersResponse {
            letters: listed.into_iter().filter_map(shown).collect(),
        }))
    }

    async fn get(
        &self,
        request: Request<GetLetterRequest>,
    ) -> Result<Response<GetLetterResponse>, Status> {
        let frame = self.frame(false, &request.get_ref().topic);
        let letter = self.relay.clone().get(request.into_inner()).await?.into_inner().part;
        Ok(Response::new(GetLetterResponse { part: self.pass(frame, letter).unwrap_or_default() }))
    }
}
