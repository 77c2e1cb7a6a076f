//! The lookout's decisions under a paused clock. The coordinators are ports that never answer, and
//! the tests play their signs of life.

use super::*;
use crate::timing::{CEREMONY_SILENCE, SILENCE_MEMORY};
use std::{future::pending, net::TcpListener};
use tokio::{task::JoinHandle, time::timeout};

const SECOND: Duration = Duration::from_secs(1);

struct Pair {
    lookout: Arc<Lookout>,
    first: Watch,
    _ports: [TcpListener; 2],
}

impl Pair {
    fn new() -> Self {
        let identity = IdentityKey::from_seed(&[1; 32]);
        let ports = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
        let addresses = ports.each_ref().map(|port| Address {
            party: String::new(),
            endpoint: port.local_addr().unwrap().to_string().parse().unwrap(),
            keys: vec![identity.public()],
        });
        let lookout = Arc::new(Lookout::default());
        lookout.follow(&identity, &addresses).unwrap();
        Self { first: lookout.watch(&addresses[0].endpoint), lookout, _ports: ports }
    }

    /// Lets a coordinator be heard all the time, after a delay.
    fn speak(&self, position: usize, delay: Duration) -> JoinHandle<()> {
        let pulse = self.lookout.contacts()[position].1.pulse.clone();
        tokio::spawn(async move {
            sleep(delay).await;
            loop {
                pulse.note_bytes();
                sleep(PING_DELAY / 2).await;
            }
        })
    }

    /// Returns after how long an endless call to the first coordinator is left, if it is.
    async fn time_to_leave(&self, patience: Duration) -> Option<Duration> {
        let began = Instant::now();
        let call = self.first.run(patience, pending::<Result<(), Fault>>());
        timeout(8 * SECOND, call).await.ok().map(|_| began.elapsed())
    }
}

#[tokio::test(start_paused = true)]
async fn silence_costs_less_than_a_second_once() {
    let pair = Pair::new();
    pair.speak(1, Duration::ZERO);
    let time = pair.time_to_leave(SILENCE).await.unwrap();
    assert!((PING_DELAY + SILENCE..SECOND).contains(&time), "{time:?}");
    assert_eq!(pair.lookout.preferred(), 1);
    let order = async { Err::<(), _>(Fault::invalid("it was sent")) };
    let fault = pair.first.run(CEREMONY_SILENCE, order).await.unwrap_err();
    assert_eq!(fault.kind, quorate_rpc::FaultKind::Unavailable);
    sleep(SILENCE_MEMORY).await;
    assert!(pair.time_to_leave(SILENCE).await > Some(SILENCE), "an old verdict does not count");
}

#[tokio::test(start_paused = true)]
async fn slow_coordinator_keeps_its_calls() {
    let pair = Pair::new();
    let first = pair.speak(0, Duration::ZERO);
    pair.speak(1, Duration::ZERO);
    assert_eq!(pair.time_to_leave(SILENCE).await, None);
    first.abort();
    assert!(pair.time_to_leave(CEREMONY_SILENCE).await > Some(CEREMONY_SILENCE));
}

#[tokio::test(start_paused = true)]
async fn no_call_is_left_for_nobody() {
    assert_eq!(Pair::new().time_to_leave(SILENCE).await, None);
}

#[tokio::test(start_paused = true)]
async fn held_call_is_not_left() {
    let pair = Pair::new();
    pair.speak(1, Duration::ZERO);
    let hold = pair.lookout.hold();
    assert_eq!(pair.time_to_leave(SILENCE).await, None);
    drop(hold);
    assert!(pair.time_to_leave(SILENCE).await.is_some());
}

#[tokio::test(start_paused = true)]
async fn useless_spare_cannot_shut_out_the_first() {
    let (pair, began) = (Pair::new(), Instant::now());
    pair.speak(0, 2 * SECOND);
    pair.speak(1, Duration::ZERO);
    let time = pair.time_to_leave(SILENCE).await.unwrap();
    let denied = Error::party("spare", Fault::not_granted());
    assert!(!pair.lookout.has_returned(began, &denied).await);
    assert_eq!(began.elapsed(), time, "an everyday answer waits for nobody");
    assert!(pair.lookout.has_returned(began, &Error::coordinator("spare", "lied")).await);
    assert_eq!(pair.lookout.preferred(), 0);
    assert!(!pair.lookout.has_returned(Instant::now(), &denied).await, "a later call left nobody");
}
