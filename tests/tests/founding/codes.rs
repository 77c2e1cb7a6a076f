//! What a founding refuses: a swapped card, a wrong code, and a used or expired invitation.

use super::dialogue::{Dialogue, cluster_code, invitation, own_code};
use crate::{deployment::NODES, holders::assert_has};
use quorate_crypto::IdentityKey;
use quorate_rpc::{
    Class, MAX_REQUEST_BYTES, Peer, Server, bounded,
    room::{hash, now, topic},
    v1::{
        GetLetterRequest, GetLetterResponse, ListLettersRequest, ListLettersResponse, ListedLetter,
        OpenRoomRequest, OpenRoomResponse, PutLetterRequest, PutLetterResponse,
        rooms_server::{Rooms, RoomsServer},
    },
};
use quorate_tests::{binary, reserved_address, wait_for_room};
use quorate_types::{
    CoordinatorCard, Format, Millis, NodeCard, NodeEntry,
    armor::{self, Title},
    invitation::{Invitation, code},
};
use std::{
    collections::BTreeMap,
    fs,
    net::SocketAddr,
    path::PathBuf,
    process::Command,
    sync::{Arc, Mutex},
    time::Duration,
};
use tempfile::TempDir;
use tonic::{Request, Response, Status};

const RELAY: &str = "coordinator-1";
const OPERATORS: [&str; 2] = ["alice", "bob"];
const UNVERIFIED: i32 = 5;

#[test]
#[ignore = "ci"]
fn swapped_card_is_caught_before_any_signature() {
    let mut founding = Founding::begin();
    let init = format!("init --home home --name {RELAY} --endpoint {}", founding.relay);
    assert_eq!(founding.start(RELAY, "quorate-coordinator", &init).finish().0, 0);
    let card = fs::read_to_string(founding.file(RELAY, "home/coordinator.card")).unwrap();
    let card = armor::read::<CoordinatorCard>(Title::COORDINATOR, &card).unwrap().to_bytes();
    let relay = SwappingRelay::default();
    let key = IdentityKey::from_seed(&[1; 32]);
    let sender = key.public().as_bytes().to_vec();
    relay.0.lock().unwrap().insert((sender, topic::CARD.into()), card.clone());
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _server = runtime.block_on(async {
        let class = Class::new("rooms", 64, Duration::from_secs(60), Duration::from_secs(60));
        let service = bounded!(RoomsServer::new(relay.clone()), MAX_REQUEST_BYTES);
        let port = Server::builder(&key).unwrap().add_service(&class, service);
        port.serve(quorate_rpc::listen(founding.relay).unwrap(), std::future::pending()).unwrap()
    });

    founding.codes.insert(RELAY, code(&card));
    NODES.into_iter().chain(["bob"]).for_each(|guest| founding.join(guest));
    for operator in OPERATORS {
        founding.type_codes(operator);
        let (exit, text) = founding.running.remove(operator).unwrap().finish();
        assert_eq!(exit, UNVERIFIED, "{text}");
        assert_has(&text, "nothing was signed");
        let (accepted, _) = text.split_once("That is not the code").unwrap();
        assert_has(accepted.rsplit("Code of ").next().unwrap(), "node node-5");
        assert!(!founding.file(operator, ".quorate/quorate.toml").exists());
    }
    let letters = relay.0.lock().unwrap();
    assert!(letters.keys().all(|(_, topic)| ["card", "description"].contains(&topic.as_str())));
}

#[test]
#[ignore = "ci"]
fn used_invitation_and_wrong_code_admit_nobody() {
    let mut founding = Founding::begin();
    [RELAY, "bob"].into_iter().chain(NODES).for_each(|guest| founding.join(guest));
    founding.party("alice").wait_for(|text| text.find("All cards are here"));
    let invitation = founding.invitation("node-1");
    let (exit, text) = founding.guest("twin", "node-1", &invitation).finish();
    assert_ne!(exit, 0);
    assert_has(&text, "this invitation has served another card");

    OPERATORS.into_iter().for_each(|operator| founding.type_codes(operator));
    let right = founding.party("bob").wait_for(cluster_code);
    let mut misled = founding.running.remove("node-1").unwrap();
    misled.answer(&code(b"another cluster"));
    let (exit, text) = misled.finish();
    assert_ne!(exit, 0);
    assert_has(&text, "the code is not confirmed");
    let files = ["home/cluster.bundle", "home/founders"].map(|name| founding.file("node-1", name));
    assert!(files.iter().all(|file| !file.exists()));

    founding.join("node-1");
    NODES.into_iter().chain([RELAY]).for_each(|server| founding.party(server).answer(&right));
    for (party, dialogue) in std::mem::take(&mut founding.running) {
        let (exit, text) = dialogue.finish();
        assert_eq!(exit, 0, "{party}: {text}");
    }
    assert!(files.iter().all(|file| file.exists()));
}

#[test]
#[ignore = "ci"]
fn expired_invitation_makes_no_key() {
    let mut founding = Founding::begin();
    for guest in ["bob", RELAY, "node-1"] {
        let mut invitation = Invitation::from_text(&founding.invitation(guest), now()).unwrap();
        assert!(invitation.until <= now().plus(3 * Millis::DAY));
        invitation.until = Millis(now().0 - Millis::DAY);
        let (exit, text) = founding.guest(guest, guest, &invitation.to_text()).finish();
        assert_ne!(exit, 0);
        assert_has(&text, "the invitation expired");
        assert_eq!(fs::read_dir(founding.file(guest, "")).unwrap().count(), 0);
    }
}

/// A founding on loopback, of two operators, one coordinator and five nodes.
struct Founding {
    running: BTreeMap<&'static str, Dialogue>,
    /// What each party reads out.
    codes: BTreeMap<&'static str, String>,
    relay: SocketAddr,
    dir: TempDir,
}

impl Founding {
    fn begin() -> Self {
        wait_for_room();
        let (relay, dir) = (reserved_address(), tempfile::tempdir().unwrap());
        let mut founding = Self { running: BTreeMap::new(), codes: BTreeMap::new(), relay, dir };
        let mut text = format!(
            "name = 'test'\noperators = {OPERATORS:?}\n\
             [[coordinator]]\nname = '{RELAY}'\nendpoint = '{relay}'\n"
        );
        for (node, place) in NODES.iter().zip(["DE", "CH", "NO", "CA", "SG"]) {
            text += &format!(
                "[[node]]\nname = '{node}'\nendpoint = '{}'\nprovider = 'Host of {place}'\n\
                 home_jurisdiction = '{place}'\nlocation = '{place}'\n",
                reserved_address()
            );
        }
        fs::write(founding.dir.path().join("founding.toml"), text).unwrap();
        let mut founder = founding.start("alice", "quorate", "found ../founding.toml --yes");
        founding.codes.insert("alice", founder.wait_for(own_code));
        founding.running.insert("alice", founder);
        founding
    }

    fn join(&mut self, guest: &'static str) {
        let invitation = self.invitation(guest);
        let mut dialogue = self.guest(guest, guest, &invitation);
        self.codes.insert(guest, dialogue.wait_for(own_code));
        self.running.insert(guest, dialogue);
    }

    /// Types the true code of every other party, in the order of the questions.
    fn type_codes(&mut self, operator: &str) {
        let parties = OPERATORS.into_iter().chain([RELAY]).chain(NODES);
        for party in parties.filter(|party| *party != operator) {
            let code = self.codes[party].clone();
            self.party(operator).answer(&code);
        }
    }

    fn party(&mut self, name: &str) -> &mut Dialogue {
        self.running.get_mut(name).unwrap()
    }

    fn invitation(&mut self, guest: &str) -> String {
        self.party("alice").wait_for(|text| invitation(text, guest))
    }

    fn guest(&self, machine: &str, role: &str, invitation: &str) -> Dialogue {
        let (program, options) = match role {
            "bob" => ("quorate", "--yes".to_owned()),
            RELAY => ("quorate-coordinator", format!("--home home --listen {}", self.relay)),
            _ => ("quorate-node", "--home home --kek-file kek".to_owned()),
        };
        self.start(machine, program, &format!("join {invitation} {options}"))
    }

    fn start(&self, machine: &str, program: &str, arguments: &str) -> Dialogue {
        let (home, mut command) = (self.file(machine, ""), Command::new(binary(program)));
        fs::create_dir_all(&home).unwrap();
        command.args(arguments.split(' ')).env("HOME", &home).env_remove("QUORATE_HOME");
        command.current_dir(home);
        Dialogue::start(command)
    }

    fn file(&self, machine: &str, name: &str) -> PathBuf {
        self.dir.path().join(machine).join(name)
    }
}

/// Letters by sender and topic.
type Letters = BTreeMap<(Vec<u8>, String), Vec<u8>>;

/// A relay that gives the card of `node-5` an identity of its own.
#[derive(Clone, Default)]
struct SwappingRelay(Arc<Mutex<Letters>>);

#[tonic::async_trait]
impl Rooms for SwappingRelay {
    async fn open(
        &self,
        _: Request<OpenRoomRequest>,
    ) -> Result<Response<OpenRoomResponse>, Status> {
        Ok(Response::new(OpenRoomResponse {}))
    }

    async fn put(
        &self,
        request: Request<PutLetterRequest>,
    ) -> Result<Response<PutLetterResponse>, Status> {
        let sender = Peer::from_request(&request).unwrap().key.as_bytes().to_vec();
        let PutLetterRequest { topic, mut part, .. } = request.into_inner();
        if let Ok(NodeCard { entry, .. }) = NodeCard::from_bytes(&part)
            && entry.name.as_str() == "node-5"
        {
            let own = IdentityKey::from_seed(&[2; 32]);
            part = NodeCard::sign(NodeEntry { identity: own.public(), ..entry }, &own).to_bytes();
        }
        self.0.lock().unwrap().insert((sender, topic), part);
        Ok(Response::new(PutLetterResponse {}))
    }

    async fn list(
        &self,
        _: Request<ListLettersRequest>,
    ) -> Result<Response<ListLettersResponse>, Status> {
        let letters = self.0.lock().unwrap().clone().into_iter();
        let letters = letters.map(|((sender, topic), letter)| ListedLetter {
            sender,
            topic,
            hash: hash(&letter).to_vec(),
        });
        Ok(Response::new(ListLettersResponse { letters: letters.collect() }))
    }

    async fn get(
        &self,
        request: Request<GetLetterRequest>,
    ) -> Result<Response<GetLetterResponse>, Status> {
        let GetLetterRequest { sender, topic, .. } = request.into_inner();
        let part = self.0.lock().unwrap()[&(sender, topic)].clone();
        Ok(Response::new(GetLetterResponse { part }))
    }
}
