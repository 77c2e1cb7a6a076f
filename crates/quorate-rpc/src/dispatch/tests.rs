use super::*;
use quorate_crypto::IdentityKey;
use std::{
    collections::VecDeque,
    pin::pin,
    task::{Context, Waker},
};

const ROOM: Room = Room { running: 64, waiting: 512, horizon: Duration::from_millis(500) };
const SECONDS: u64 = 30;

fn account(identity: Option<u8>, port: u16) -> Account {
    let identity = identity.map(|seed| IdentityKey::from_seed(&[seed; 32]).public());
    Account { identity, connection: Some(([127, 0, 0, 1], port).into()) }
}

/// A caller that offers `rate` units a second in requests of `work`, and obeys pauses.
#[derive(Clone, Copy)]
struct Sender {
    account: Account,
    work: f64,
    rate: f64,
}

#[derive(Clone, Default)]
struct Tally {
    served: f64,
    refused: usize,
    longest: Duration,
}

/// Replays a load in steps of 10 ms, at a server that does `pace` units a second in order.
fn replay(senders: &[Sender], pace: f64) -> Vec<Tally> {
    let begun = Instant::now();
    let mut line = Line::new(ROOM, begun);
    let mut tallies = vec![Tally::default(); senders.len()];
    let mut due = vec![begun; senders.len()];
    let (mut waiting, mut running, mut credit) = (HashMap::new(), VecDeque::new(), 0.0);
    for step in 0..SECONDS * 100 {
        let now = begun + Duration::from_millis(10 * step);
        for (at, sender) in senders.iter().enumerate() {
            while due[at] <= now {
                due[at] += Duration::from_secs_f64(sender.work / sender.rate);
                match line.arrive(now, sender.account, sender.work, timing::MAX_EXPECTED_WAIT, 0) {
                    Arrival::Start => running.push_back((at, now)),
                    Arrival::Wait(ticket) => drop(waiting.insert(ticket, (at, now))),
                    Arrival::Refuse(pause) => {
                        tallies[at].refused += 1;
                        due[at] = due[at].max(now + pause);
                    }
                }
            }
        }
        credit = if running.is_empty() { 0.0 } else { credit + pace / 100.0 };
        while let Some((at, arrived)) = running.front().copied()
            && senders[at].work <= credit
        {
            running.pop_front();
            credit -= senders[at].work;
            tallies[at].served += senders[at].work;
            tallies[at].longest = tallies[at].longest.max(now - arrived);
            line.finish(now, senders[at].work, true);
            while let Some(ticket) = line.start_next() {
                running.push_back(waiting.remove(&ticket).unwrap());
            }
        }
    }
    tallies
}

#[test]
fn tenfold_load_is_shared_and_served_in_time() {
    // The second number is that of the senders of batches.
    for (pace, batches, has_one_identity) in
        [(500.0, 0, true), (2000.0, 2, true), (2000.0, 2, false), (2000.0, 20, false)]
    {
        let sender = |n: u8| Sender {
            account: account(Some(if has_one_identity { 0 } else { n }), n.into()),
            work: if n < batches { 257.0 } else { 2.0 },
            rate: pace / 2.0,
        };
        let tallies = replay(&(0..20).map(sender).collect::<Vec<_>>(), pace);
        let total: f64 = tallies.iter().map(|tally| tally.served).sum();
        assert!(total > 0.9 * pace * SECONDS as f64, "{pace} {batches}: {total}");
        for Tally { served, refused, longest } in tallies {
            assert!(served > 0.5 * total / 20.0, "{pace} {batches}: {served} of {total}");
            assert!(refused > 0 && longest < Duration::from_secs(7), "{batches}: {longest:?}");
        }
    }
}

#[test]
fn many_connections_earn_no_larger_share() {
    // Strangers are one identity, however many keys they make.
    for greedy in [Some(1), None] {
        let flood = |port| Sender { account: account(greedy, port), work: 65.0, rate: 2000.0 };
        let mut senders: Vec<_> = (1..=20).map(flood).collect();
        senders.push(Sender { account: account(Some(2), 99), work: 2.0, rate: 600.0 });
        let modest = replay(&senders, 2000.0).pop().unwrap();
        assert_eq!(modest.refused, 0);
        assert!(modest.served > 0.9 * 600.0 * SECONDS as f64, "{}", modest.served);
    }
}

#[test]
fn work_decides_and_not_the_number_of_requests() {
    let admitted = |work: f64, connections: u16| {
        let now = Instant::now();
        let mut line = Line::new(ROOM, now);
        let arrive = |number: &u16| {
            let caller = account(Some(1), number % connections);
            !matches!(line.arrive(now, caller, work, Duration::from_secs(1), 0), Arrival::Refuse(_))
        };
        (0..1000).take_while(arrive).count()
    };
    assert_eq!(admitted(2.0, 1), ROOM.running + ROOM.waiting);
    // Three fill the horizon, and six more start within a second.
    assert_eq!(admitted(1000.0, 2), 9);
    // A lone caller is not refused on an assumption.
    assert_eq!(admitted(1000.0, 1), 3 + 64);
}

#[test]
fn refused_batches_turn_no_other_caller_away() {
    let (mut now, careless) = (Instant::now(), account(Some(1), 1));
    let mut line = Line::new(ROOM, now);
    for step in 0..1000 {
        if step >= 4 {
            now += Duration::from_millis(20);
            line.finish(now, 1025.0, false);
            while line.start_next().is_some() {}
        }
        line.arrive(now, careless, 1025.0, timing::MAX_EXPECTED_WAIT, 0);
    }
    let arrival = line.arrive(now, account(Some(2), 2), 2.0, timing::MAX_EXPECTED_WAIT, 0);
    assert!(matches!(arrival, Arrival::Wait(_)), "{arrival:?}");
}

#[tokio::test(start_paused = true)]
async fn abandoned_and_overdue_requests_leave_the_queue() {
    let dispatcher = Dispatcher::new(Room { running: 1, waiting: 1, ..ROOM });
    let caller = account(Some(1), 1);
    let admit = || dispatcher.admit(caller, 2, Deadline::after(Duration::from_secs(4)));
    let mut context = Context::from_waker(Waker::noop());
    let running = admit().await.unwrap();
    // Each would be refused at once if its predecessor still had the only place.
    for _ in 0..3 {
        assert!(pin!(admit()).poll(&mut context).is_pending());
    }
    let begun = Instant::now();
    assert!(admit().await.unwrap_err().retry_after.is_some());
    assert_eq!(begun.elapsed().as_secs(), 3);
    {
        // This one is started, and dropped before it notices.
        let mut unaware = pin!(admit());
        assert!(unaware.as_mut().poll(&mut context).is_pending());
        drop(running);
    }
    assert!(admit().await.unwrap().ticket.is_none());
    assert!(dispatcher.is_unused());
}

#[tokio::test(start_paused = true)]
async fn distant_work_gets_a_wider_room() {
    for (new, millis, rounds) in [
        (Dispatcher::new as fn(Room) -> Dispatcher, 100, 4),
        (Dispatcher::remote, 5, 4),
        (Dispatcher::remote, 100, 1),
    ] {
        let trip = Duration::from_millis(millis);
        let call = move |dispatcher: Dispatcher| async move {
            let deadline = Deadline::after(Duration::from_secs(10));
            let mut turn = dispatcher.admit(account(Some(1), 1), 2, deadline).await.unwrap();
            tokio::time::sleep(trip).await;
            turn.note_done();
        };
        let dispatcher = new(ROOM);
        call(dispatcher.clone()).await;
        let begun = Instant::now();
        let calls: tokio::task::JoinSet<_> = (0..256).map(|_| call(dispatcher.clone())).collect();
        calls.join_all().await;
        assert_eq!(begun.elapsed(), trip * rounds);
    }
}

#[test]
fn further_places_serve_only_their_owner() {
    let now = Instant::now();
    let mut line = Line::new(Room { running: 1, waiting: 10, ..ROOM }, now);
    let mut admitted = |identity, places| {
        let caller = account(Some(identity), 1);
        let mut arrive = || line.arrive(now, caller, 2.0, Duration::from_secs(1), places);
        (0..1000).take_while(|_| !matches!(arrive(), Arrival::Refuse(_))).count()
    };
    assert_eq!([admitted(1, 100), admitted(2, 0)], [111, 5]);
}
