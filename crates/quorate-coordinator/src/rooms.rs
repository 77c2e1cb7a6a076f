//! Keeps the letters of foundings, renewals and recoveries for a while (`docs/protocol/relay.md`).
//!
//! Each operator can open one room. A caller's key decides its room, so requests name none.

use crate::clock::now;
use quorate_crypto::PublicKey;
use quorate_host::sync::lock;
use quorate_rpc::{
    Class, Fault, FaultKind, MAX_REQUEST_BYTES, Peer, ServerBuilder, array32, bounded,
    room::{MAX_LETTERS, MAX_ROOM, PART, hash, topic},
    v1::{
        GetLetterRequest, GetLetterResponse, ListLettersRequest, ListLettersResponse, ListedLetter,
        OpenRoomRequest, OpenRoomResponse, PutLetterRequest, PutLetterResponse,
        rooms_server::{self, RoomsServer},
    },
};
use quorate_types::Millis;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
};
use tonic::{Request, Response, Status};

/// The most guests of a room: the largest roster, with its custodians.
const MAX_GUESTS: usize = 1024;
/// The longest topic, in bytes.
const MAX_TOPIC: usize = 160;
/// The longest life of a room, in milliseconds.
const MAX_LIFE: u64 = 30 * Millis::DAY;

/// The service `Rooms`.
#[derive(Clone)]
pub(crate) struct Rooms {
    may_open: Arc<dyn Fn(&PublicKey) -> bool + Send + Sync>,
    by_host: Arc<Mutex<BTreeMap<PublicKey, Room>>>,
}

#[derive(Default)]
struct Room {
    guests: BTreeSet<PublicKey>,
    until: Millis,
    letters: BTreeMap<(PublicKey, String), ([u8; 32], Vec<u8>)>,
    /// The letter that each party is sending.
    drafts: BTreeMap<PublicKey, Vec<u8>>,
}

impl Rooms {
    pub(crate) fn new(may_open: impl Fn(&PublicKey) -> bool + Send + Sync + 'static) -> Self {
        Self { may_open: Arc::new(may_open), by_host: Arc::default() }
    }

    pub(crate) fn add_to(self, port: ServerBuilder) -> ServerBuilder {
        let (wait, limit) = (crate::timing::ORDER_QUEUE_WAIT, crate::timing::REQUEST_TIMEOUT);
        let class = Class::new("rooms", 64, wait, limit);
        port.add_service(&class, bounded!(RoomsServer::new(self), MAX_REQUEST_BYTES))
    }

    fn open_room(&self, host: PublicKey, request: &OpenRoomRequest) -> Result<(), Fault> {
        if !(self.may_open)(&host) {
            return Err(Fault::denied("only operators open a room"));
        }
        if request.guests.len() > MAX_GUESTS {
            return Err(refusal(format!("a room has at most {MAX_GUESTS} guests")));
        }
        let guests =
            request.guests.iter().map(|bytes| key(bytes)).collect::<Result<BTreeSet<_>, _>>()?;
        let mut rooms = lock(&self.by_host);
        let room = rooms.entry(host).or_default();
        // The host's letters were for the guests that have left.
        let goes_on = !guests.is_disjoint(&room.guests);
        room.letters
            .retain(|(sender, _), _| guests.contains(sender) || (goes_on && *sender == host));
        room.drafts.retain(|sender, _| guests.contains(sender) || *sender == host);
        (room.guests, room.until) = (guests, Millis(request.until).min(now().plus(MAX_LIFE)));
        Ok(())
    }

    fn in_room<T>(
        &self,
        caller: PublicKey,
        act: impl FnOnce(&mut Room) -> Result<T, Fault>,
    ) -> Result<T, Fault> {
        let mut rooms = lock(&self.by_host);
        rooms.retain(|host, room| now() <= room.until && (self.may_open)(host));
        let own =
            rooms.iter_mut().find(|(host, room)| **host == caller || room.guests.contains(&caller));
        let text = "no room is open for this invitation: its operator's command does not run yet, or has ended";
        act(own.ok_or_else(|| Fault::denied(text))?.1)
    }
}

impl Room {
    fn put(&mut self, sender: PublicKey, request: PutLetterRequest) -> Result<(), Fault> {
        let PutLetterRequest { topic, offset, part, is_last } = request;
        let mut draft = self.drafts.remove(&sender).filter(|_| offset > 0).unwrap_or_default();
        if topic.len() > MAX_TOPIC || offset != draft.len() as u64 {
            return Err(Fault::invalid("the part does not continue its letter"));
        }
        let id = (sender, topic);
        let others =
            self.letters.iter().filter(|(other, _)| **other != id).map(|(_, (_, bytes))| bytes);
        let sizes: Vec<usize> = others.chain(self.drafts.values()).map(Vec::len).collect();
        if sizes.len() >= MAX_LETTERS
            || sizes.iter().sum::<usize>() + draft.len() + part.len() > MAX_ROOM
        {
            return Err(refusal(format!(
                "a room holds {} MiB: pass the files by hand",
                MAX_ROOM >> 20
            )));
        }
        draft.extend(part);
        if !is_last {
            self.drafts.insert(sender, draft);
            return Ok(());
        }
        let new = hash(&draft);
        if id.1 == topic::CARD && self.letters.get(&id).is_some_and(|(first, _)| *first != new) {
            return Err(refusal(
                "this invitation has served another card. If that was not yours, tell the operator, \
                 who makes new invitations with --anew",
            ));
        }
        self.letters.insert(id, (new, draft));
        Ok(())
    }
}

#[tonic::async_trait]
impl rooms_server::Rooms for Rooms {
    async fn open(
        &self,
        request: Request<OpenRoomRequest>,
    ) -> Result<Response<OpenRoomResponse>, Status> {
        self.open_room(caller(&request)?, request.get_ref())?;
        Ok(Response::new(OpenRoomResponse {}))
    }

    async fn put(
        &self,
        request: Request<PutLetterRequest>,
    ) -> Result<Response<PutLetterResponse>, Status> {
        let sender = caller(&request)?;
        self.in_room(sender, |room| room.put(sender, request.into_inner()))?;
        Ok(Response::new(PutLetterResponse {}))
    }

    async fn list(
        &self,
        request: Request<ListLettersRequest>,
    ) -> Result<Response<ListLettersResponse>, Status> {
        let letters = self.in_room(caller(&request)?, |room| {
            let listed = room.letters.iter().map(|((sender, topic), (hash, _))| ListedLetter {
                sender: sender.as_bytes().to_vec(),
                topic: topic.clone(),
                hash: hash.to_vec(),
            });
            Ok(listed.collect())
        })?;
        Ok(Response::new(ListLettersResponse { letters }))
    }

    async fn get(
        &self,
        request: Request<GetLetterRequest>,
    ) -> Result<Response<GetLetterResponse>, Status> {
        let GetLetterRequest { sender, topic, offset } = request.get_ref();
        let part = self.in_room(caller(&request)?, |room| {
            let letter = room.letters.get(&(key(sender)?, topic.clone()));
            let (_, bytes) =
                letter.ok_or_else(|| Fault::new(FaultKind::NotFound, "no such letter"))?;
            let rest =
                bytes.get(usize::try_from(*offset).unwrap_or(usize::MAX)..).unwrap_or_default();
            Ok(rest[..rest.len().min(PART)].to_vec())
        })?;
        Ok(Response::new(GetLetterResponse { part }))
    }
}

fn caller<T>(request: &Request<T>) -> Result<PublicKey, Fault> {
    Peer::from_request(request).map(|peer| peer.key).ok_or_else(Fault::anonymous)
}

fn key(bytes: &[u8]) -> Result<PublicKey, Fault> {
    PublicKey::from_bytes(array32("key", bytes)?).map_err(|error| Fault::invalid(error.to_string()))
}

fn refusal(text: impl Into<String>) -> Fault {
    Fault::new(FaultKind::FailedPrecondition, text.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_crypto::IdentityKey;

    #[test]
    fn an_invitation_serves_one_card_until_it_expires() {
        let [host, guest, stranger] =
            [1, 2, 3].map(|seed| IdentityKey::from_seed(&[seed; 32]).public());
        let rooms = Rooms::new(move |key| *key == host);
        let open = |by, until: Millis| {
            rooms.open_room(
                by,
                &OpenRoomRequest { guests: vec![guest.as_bytes().to_vec()], until: until.0 },
            )
        };
        let card = |by, byte| {
            let letter = PutLetterRequest {
                topic: topic::CARD.into(),
                offset: 0,
                part: vec![byte],
                is_last: true,
            };
            rooms.in_room(by, |room| room.put(by, letter)).map_err(|fault| fault.kind)
        };
        assert!(open(stranger, now().plus(Millis::DAY)).is_err());
        open(host, now().plus(Millis::DAY)).unwrap();
        assert_eq!(card(stranger, 1), Err(FaultKind::PermissionDenied));
        assert_eq!([card(guest, 1), card(guest, 1)], [Ok(()), Ok(())]);
        assert_eq!(card(guest, 2), Err(FaultKind::FailedPrecondition));
        open(host, Millis(1)).unwrap();
        assert_eq!(card(guest, 1), Err(FaultKind::PermissionDenied));
    }
}
