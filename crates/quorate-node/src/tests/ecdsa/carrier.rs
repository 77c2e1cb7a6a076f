//! The real carrier with the nodes' real handlers, without a network between them.

use super::{
    liars::false_hellos,
    rig::{Opened, PAIR, Rig, hash, index, message, status},
};
use crate::{
    api::Api,
    tests::{
        board::{HOUR, draft, freeze, post},
        fixture::{Ask, public},
    },
};
use quorate_board::freeze::Target;
use quorate_crypto::ecdsa::{MAX_LETTER_LEN, digest};
use quorate_quorum::{
    Outcome,
    carrier::{SignerLink, carry},
};
use quorate_rpc::{
    Deadline, Fault, FaultKind, MAX_REQUEST_BYTES,
    v1::{
        AdvanceRequest, CloseRequest, NodeAnswer, NodeEvaluateRequest, RoundsResponse, node_answer,
    },
};
use quorate_types::{Demands, Format, LogReceipt, Suite, ecdsa::EcdsaStatus};
use std::{future::pending, sync::Arc, time::Duration};
use tokio::task::JoinHandle;

const COORDINATOR: u8 = 120;
const PATIENT: Duration = Duration::from_secs(300);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Conduct {
    Honest,
    Absent,
    SilentIn(u32),
    LongLetters,
}

struct Link(Api, Conduct);

impl SignerLink for Link {
    async fn begin(&self, ask: NodeEvaluateRequest, by: Deadline) -> Result<RoundsResponse, Fault> {
        if self.1 == Conduct::Absent {
            return pending().await;
        }
        let mut response = self.0.begin_rounds(public(COORDINATOR), ask, by).await?;
        if self.1 == Conduct::LongLetters {
            response.letters[0].body.resize(MAX_LETTER_LEN + 1, 0);
        }
        Ok(response)
    }

    async fn advance(&self, request: AdvanceRequest, _: Deadline) -> Result<RoundsResponse, Fault> {
        assert!(prost::Message::encoded_len(&request) <= MAX_REQUEST_BYTES);
        if self.1 == Conduct::SilentIn(request.round) {
            return pending().await;
        }
        self.0.advance_rounds(public(COORDINATOR), request).await
    }

    async fn close(&self, request: CloseRequest, _: Deadline) -> Result<NodeAnswer, Fault> {
        self.0.close_rounds(public(COORDINATOR), request).await
    }
}

fn handlers(rig: &Rig) -> [Api; 2] {
    [0, 1].map(|node| Api::new(Arc::clone(rig.core(node)), 64))
}

fn envelope(ask: &Ask) -> NodeEvaluateRequest {
    let incoming = ask.incoming();
    NodeEvaluateRequest {
        head: incoming.head,
        signature: incoming.signature,
        items: incoming.items,
        ..Default::default()
    }
}

fn start(apis: &[Api; 2], ask: &Ask, second: Conduct) -> JoinHandle<Outcome<NodeAnswer>> {
    let links = vec![
        (index(0), Link(apis[0].clone(), Conduct::Honest)),
        (index(1), Link(apis[1].clone(), second)),
    ];
    let request = envelope(ask);
    tokio::spawn(async move { carry(links, &request, Deadline::after(PATIENT)).await })
}

/// Opens the answers, each of which must have a log receipt.
fn open(rig: &Rig, ask: &Ask, outcome: &Outcome<NodeAnswer>) -> Vec<Opened> {
    let mut opened = Vec::new();
    for (node, answer) in &outcome.answers {
        let entry = &rig.core(usize::from(node.get()) - 1).local.me;
        let Some(node_answer::Outcome::Sealed(bytes)) = &answer.outcome else { panic!("refused") };
        assert_eq!(LogReceipt::from_bytes(&answer.log_receipt).unwrap().request, hash(ask));
        opened.push(Ok(rig.world.open_bytes(entry, bytes).1.partials));
    }
    opened
}

#[tokio::test]
async fn cold_requests_finish_and_silence_is_attributed() {
    let rig = Rig::new(Suite::EcdsaSecp256k1);
    let apis = handlers(&rig);
    // The letters of the first request need several calls.
    let sizes = std::iter::once(16).chain([1; 15]);
    let asks: Vec<_> = sizes.map(|size| rig.ask(PAIR, vec![message(b"m"); size])).collect();
    let running: Vec<_> = asks.iter().map(|ask| start(&apis, ask, Conduct::Honest)).collect();
    for (ask, task) in asks.iter().zip(running) {
        let outcome = task.await.unwrap();
        assert!(outcome.failures.is_empty(), "{:?}", outcome.failures);
        rig.signature(&open(&rig, ask, &outcome), ask.items.len() - 1, &digest(b"m"));
    }

    let conducts = (0..4).map(Conduct::SilentIn).chain([Conduct::Absent, Conduct::LongLetters]);
    let asks: Vec<_> = conducts.map(|c| (c, rig.ask(PAIR, vec![message(b"m")]))).collect();
    let running: Vec<_> = asks.iter().map(|(conduct, ask)| start(&apis, ask, *conduct)).collect();
    for ((conduct, ask), task) in asks.iter().zip(running) {
        let outcome = task.await.unwrap();
        let failed: Vec<_> = outcome.failures.iter().map(|(node, _)| *node).collect();
        assert_eq!(failed, [index(1)], "{conduct:?}");
        let expected = match conduct {
            Conduct::SilentIn(3) => EcdsaStatus::Done,
            _ => EcdsaStatus::Waiting(index(1)),
        };
        assert_eq!(status(&open(&rig, ask, &outcome)[0]), expected, "{conduct:?}");
    }
    assert_eq!(rig.core(0).keys.ecdsa.count_exchanges(), 0);
}

#[test]
fn pairing_outlasts_the_request_that_began_it() {
    let rig = Rig::new(Suite::EcdsaSecp256k1);
    let pairing = EcdsaStatus::Pairing(index(1));
    // No request finishes, yet the third begins with a pair.
    for (rounds, expected) in [(0, pairing), (1, pairing), (0, EcdsaStatus::Waiting(index(0)))] {
        let ask = rig.ask(PAIR, vec![message(b"m")]);
        rig.send(PAIR, &ask);
        for round in 0..rounds {
            rig.deliver(PAIR, &ask, round, &rig.letters(PAIR, &ask, round));
        }
        assert_eq!(status(&rig.end(PAIR, &ask)[0]), expected);
    }
    let answers = rig.run(&rig.ask(PAIR, vec![message(b"m")]), |_, _| {});
    rig.signature(&answers, 0, &digest(b"m"));
}

#[tokio::test]
async fn letters_need_cosignatures_and_the_first_carrier() {
    let mut rig = Rig::new(Suite::EcdsaSecp256k1);
    let [api, _] = handlers(&rig);
    let ask = rig.ask(PAIR, vec![message(b"m")]);
    for (carrier, letters) in [(50, 2), (COORDINATOR, 0)] {
        let begun = api.begin_rounds(public(carrier), envelope(&ask), Deadline::after(PATIENT));
        assert_eq!(begun.await.unwrap().letters.len(), letters);
    }
    let mut demands = Demands::default();
    demands.cosignatures = 1;
    rig.set_state(|state| state.set_demands(demands));
    let held = ask.again(1);
    let soon = Deadline::after(Duration::from_secs(1));
    let fault = api.begin_rounds(public(COORDINATOR), envelope(&held), soon).await.unwrap_err();
    assert_eq!(fault.message, Fault::not_cosigned().message);
    for request in [hash(&ask).0.to_vec(), hash(&held).0.to_vec()] {
        let advance = AdvanceRequest { request: request.clone(), ..Default::default() };
        let advanced = api.advance_rounds(public(COORDINATOR), advance).await;
        assert_eq!(advanced.unwrap_err().kind, FaultKind::PermissionDenied);
        let closed = api.close_rounds(public(COORDINATOR), CloseRequest { request, late: 0 }).await;
        assert_eq!(closed.unwrap_err().kind, FaultKind::PermissionDenied);
    }
}

#[tokio::test]
async fn frozen_node_answers_letters_with_its_refusal() {
    let rig = Rig::new(Suite::EcdsaSecp256k1);
    let [api, _] = handlers(&rig);
    let ask = rig.ask(PAIR, vec![message(b"m")]);
    let begun = api.begin_rounds(public(COORDINATOR), envelope(&ask), Deadline::after(PATIENT));
    let request = begun.await.unwrap().request;
    rig.send(&[1], &ask);
    let letters = rig.letters(&[1], &ask, 0).into_iter().map(|(_, letter)| letter).collect();
    let frozen = draft(&rig.world, freeze(Target::Everything, "theft"), HOUR);
    post(rig.core(0), &frozen, &[101]).unwrap();
    let advance = AdvanceRequest { request, letters, wait_millis: 1000, ..Default::default() };
    let answer = loop {
        let response = api.advance_rounds(public(COORDINATOR), advance.clone()).await.unwrap();
        assert!(response.letters.is_empty());
        if let Some(answer) = response.answer {
            break answer;
        }
    };
    assert!(matches!(answer.outcome, Some(node_answer::Outcome::Refusal(_))));
}

#[tokio::test]
async fn client_learns_of_a_pause_through_the_carrier() {
    let rig = Rig::new(Suite::EcdsaSecp256k1);
    let (lie, mail) = false_hellos(&rig, |hello| hello[..32].fill(0xff));
    rig.deliver(&[0], &lie, 0, &mail);
    let ask = rig.ask(PAIR, vec![message(b"m")]);
    let outcome = start(&handlers(&rig), &ask, Conduct::Honest).await.unwrap();
    assert!(outcome.failures.is_empty(), "{:?}", outcome.failures);
    assert_eq!(status(&open(&rig, &ask, &outcome)[0]), EcdsaStatus::Accuses(index(1)));
}
