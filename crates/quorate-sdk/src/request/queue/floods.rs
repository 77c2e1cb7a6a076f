//! Tests of whole calls in simulated time, up to a hundred clients at a coordinator's real queue.

use super::{tests::queue, *};
use quorate_rpc::{
    Deadline,
    dispatch::{Account, Dispatcher, Room},
};
use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};
use tokio::{task::JoinSet, time::sleep};

const PATIENCE: Duration = Duration::from_secs(10);
const SPAN: Duration = Duration::from_secs(5);
const CLIENTS: u16 = 100;
/// The single requests that take as long as a batch of 256 items.
const BATCH_WEIGHT: u32 = 64;

impl Failure for Error {
    fn pause(&self) -> Option<Duration> {
        self.overload_pause()
    }
}

fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

fn terms(may_repeat: bool, is_small: bool) -> Terms {
    Terms { patience: PATIENCE, may_repeat, is_small }
}

fn busy(fault: Fault) -> Error {
    Error::party("the coordinator", fault)
}

fn overloaded() -> Result<(), Error> {
    Err(busy(Fault::overloaded("busy", millis(500))))
}

/// The machine and the clients of a flood.
#[derive(Clone, Copy, Debug)]
struct Load {
    cores: u32,
    /// The milliseconds that a request takes on a core.
    cost: u32,
    has_batches: bool,
    /// The time until the clients are connected.
    connecting: Duration,
    /// The duration of a call before the flood, which a handshake makes look like a distance.
    first_call: Option<Duration>,
    /// Whether requests wait for the cores before they reach the coordinator, which then refuses none.
    is_slow_before_admission: bool,
}

const LOAD: Load = Load {
    cores: 3,
    cost: 2,
    has_batches: false,
    connecting: Duration::ZERO,
    first_call: None,
    is_slow_before_admission: false,
};

/// A coordinator with its default limits, and the cores of the nodes.
struct Cluster {
    load: Load,
    dispatcher: Dispatcher<u8>,
    cores: Semaphore,
    /// No request arrives earlier.
    connected_at: Instant,
    refusals: AtomicUsize,
}

impl Cluster {
    async fn serve(&self, client: u16, weight: u32) -> Result<(), Error> {
        sleep_until(self.connected_at.max(Instant::now() + millis(5))).await;
        if self.load.is_slow_before_admission {
            self.compute(weight).await;
            return Ok(());
        }
        let connection = Some(([127, 0, 0, 1], client).into());
        let (account, work) = (Account { identity: Some(0), connection }, 1 + items(weight));
        let turn = self.dispatcher.admit(account, work, Deadline::after(PATIENCE)).await;
        self.refusals.fetch_add(usize::from(turn.is_err()), Ordering::Relaxed);
        let mut turn = turn.map_err(busy)?;
        self.compute(weight).await;
        turn.note_done();
        Ok(())
    }

    async fn compute(&self, weight: u32) {
        let _core = self.cores.acquire().await.unwrap();
        sleep(millis(1) * self.load.cost * weight).await;
    }
}

fn items(weight: u32) -> usize {
    if weight == 1 { 1 } else { 256 }
}

/// Offers ten times the capacity, and checks goodput, fairness and the time that calls take.
async fn flood(load: Load) {
    let Load { cores, cost, has_batches, connecting, .. } = load;
    let begun = Instant::now();
    let cluster = Arc::new(Cluster {
        load,
        dispatcher: Dispatcher::remote(Room { running: 106, waiting: 512, horizon: millis(500) }),
        cores: Semaphore::new(cores as usize),
        connected_at: begun + connecting,
        refusals: AtomicUsize::new(0),
    });
    let send = |client: u16| {
        let (cluster, queue) = (Arc::clone(&cluster), Arc::new(queue(DEFAULT_LENGTH)));
        load.first_call.inspect(|took| queue.lock().note_served(*took, 0, true));
        let weight = if has_batches && client.is_multiple_of(10) { BATCH_WEIGHT } else { 1 };
        let interval = millis(10) * cost * weight / cores;
        async move {
            let mut due = begun + interval * u32::from(client) / u32::from(CLIENTS);
            let mut calls = JoinSet::new();
            while due < begun + SPAN {
                sleep_until(due).await;
                let (cluster, queue) = (Arc::clone(&cluster), Arc::clone(&queue));
                calls.spawn(async move {
                    let result =
                        queue.run(terms(true, weight == 1), || cluster.serve(client, weight)).await;
                    (result.is_ok(), due.elapsed(), begun.elapsed())
                });
                due += interval;
            }
            (weight, calls.join_all().await)
        }
    };
    let (mut served, mut refusals, mut longest) = (Vec::new(), Vec::new(), Duration::ZERO);
    for (weight, calls) in (0..CLIENTS).map(send).collect::<JoinSet<_>>().join_all().await {
        let in_time = calls.iter().filter(|(is_served, _, ended)| *is_served && *ended <= SPAN);
        served.push(in_time.map(|_| weight).sum::<u32>());
        refusals.extend(calls.iter().filter(|call| !call.0).map(|call| call.1));
        longest = calls.iter().map(|call| call.1).fold(longest, Duration::max);
    }
    let (total, least) = (served.iter().sum::<u32>(), served.into_iter().min().unwrap());
    let capacity = f64::from(1000 * cores / cost) * (SPAN - connecting).as_secs_f64();
    let late = refusals.iter().filter(|took| **took > millis(100)).count();
    let sent = cluster.refusals.load(Ordering::Relaxed);
    let facts = format!(
        "{load:?}: {total} of {capacity} served, least {least}, longest {longest:?}; \
         {late} of {} refusals late, {sent} sent",
        refusals.len()
    );
    assert!(f64::from(total) > 0.95 * capacity, "{facts}");
    assert!(2 * least * u32::from(CLIENTS) >= total, "{facts}");
    assert!(100 * late < refusals.len(), "{facts}");
    assert!(longest < Duration::from_secs(9) + 4 * connecting, "{facts}");
    // The model's refusals cost nothing, so their number stands for their cost.
    assert!(20 * sent < refusals.len(), "{facts}");
}

#[tokio::test(start_paused = true)]
#[ignore = "ci"]
async fn hundred_clients_are_served_evenly_and_refused_promptly() {
    flood(LOAD).await;
    flood(Load { has_batches: true, ..LOAD }).await;
    flood(Load { cores: 1, ..LOAD }).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "ci"]
async fn flood_is_refused_although_no_coordinator_sees_it() {
    for (cores, cost) in [(1, 4), (3, 1)] {
        for first_call in [None, Some(millis(40))] {
            flood(Load { cores, cost, first_call, is_slow_before_admission: true, ..LOAD }).await;
        }
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "ci"]
async fn flood_before_the_first_connection_is_refused_promptly() {
    for (cores, is_slow_before_admission) in [(3, false), (1, true)] {
        flood(Load { cores, connecting: millis(800), is_slow_before_admission, ..LOAD }).await;
    }
    flood(Load { connecting: millis(2000), is_slow_before_admission: true, ..LOAD }).await;
}

/// Runs `count` calls at once that take `trip` each, and returns the number of rounds.
async fn rounds(queue: &Arc<Queue>, count: usize, trip: Duration) -> u128 {
    let begun = Instant::now();
    let call = |queue: Arc<Queue>| async move {
        let attempt = || async move {
            sleep(trip).await;
            Ok::<_, Error>(())
        };
        queue.run(terms(true, true), attempt).await.unwrap();
    };
    (0..count).map(|_| call(Arc::clone(queue))).collect::<JoinSet<_>>().join_all().await;
    begun.elapsed().as_millis() / trip.as_millis()
}

#[tokio::test(start_paused = true)]
async fn window_is_sized_by_distance() {
    for (trip, first, after_pause, wide) in [(millis(5), 8, 5, 8), (millis(100), 3, 1, 2)] {
        let queue = Arc::new(queue(DEFAULT_LENGTH));
        assert_eq!(rounds(&queue, 256, trip).await, first, "{trip:?}");
        sleep(crate::timing::WINDOW_MEMORY).await;
        assert_eq!(rounds(&queue, 64, trip).await, after_pause, "{trip:?}");
        rounds(&queue, 2000, trip).await;
        assert_eq!(rounds(&queue, 512, trip).await, wide, "{trip:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn first_batch_of_a_server_may_widen_after_its_first_answer() {
    for is_behind in [true, false] {
        let queue = Arc::new(queue(DEFAULT_LENGTH).behind_admission(is_behind));
        let call = |number: u64| {
            let (queue, trip) = (Arc::clone(&queue), millis(450 + 10 * number.min(4)));
            let attempt = move || async move {
                sleep(trip).await;
                Ok::<_, Error>(())
            };
            async move { queue.run(terms(true, true), attempt).await.is_ok() }
        };
        let mut calls: JoinSet<_> = (0..8).map(call).collect();
        assert!(calls.join_next().await.unwrap().unwrap());
        calls.extend((8..128).map(call));
        assert_eq!(calls.join_all().await.into_iter().all(|is_served| is_served), is_behind);
    }
}

/// Starts 8 calls, and `late` more after the first slow answer. Returns how many are served.
async fn served_with_late_calls(queue: Queue, late: u64) -> usize {
    let queue = Arc::new(queue);
    queue.lock().note_served(millis(100), 0, true);
    let call = |number: u64| {
        // The first calls are delayed by the lookups of the others' keys.
        let trip = millis(if number < 4 { 450 + 10 * number } else { 100 });
        let attempt = move || async move {
            sleep(trip).await;
            Ok::<_, Error>(())
        };
        let queue = Arc::clone(&queue);
        async move { queue.run(terms(true, true), attempt).await.is_ok() }
    };
    let mut calls: JoinSet<_> = (0..8).map(call).collect();
    assert!(calls.join_next().await.unwrap().unwrap());
    calls.extend((8..8 + late).map(call));
    1 + calls.join_all().await.into_iter().filter(|is_served| *is_served).count()
}

#[tokio::test(start_paused = true)]
async fn server_has_room_for_64_calls_that_join_late() {
    let server = || queue(DEFAULT_LENGTH).behind_admission(true);
    assert_eq!(served_with_late_calls(server(), 56).await, 64);
    // Beside the call that has ended, the pace leaves room for no more than the reserve.
    assert_eq!(served_with_late_calls(server(), 248).await, 1 + 64);
    assert!(served_with_late_calls(queue(DEFAULT_LENGTH), 56).await < 64);
}

#[tokio::test(start_paused = true)]
async fn steady_traffic_outlasts_a_stall() {
    let (queue, begun) = (Arc::new(queue(DEFAULT_LENGTH)), Instant::now());
    let stall = begun + millis(5000)..begun + millis(8000);
    let mut calls = JoinSet::new();
    for _ in 0..2000 {
        sleep(millis(5)).await;
        let (queue, stall) = (Arc::clone(&queue), stall.clone());
        calls.spawn(async move {
            let attempt = || async {
                let start =
                    if stall.contains(&Instant::now()) { stall.end } else { Instant::now() };
                sleep_until(start + millis(100)).await;
                Ok::<_, Error>(())
            };
            queue.run(terms(true, true), attempt).await.unwrap();
        });
    }
    calls.join_all().await;
}

#[tokio::test(start_paused = true)]
async fn callers_that_await_their_results_are_never_refused() {
    // Each call waits for 7 seconds, longer than one of a flood may.
    let (queue, core) = (Arc::new(queue(DEFAULT_LENGTH)), Arc::new(Semaphore::new(1)));
    let caller = |(queue, core): (Arc<Queue>, Arc<Semaphore>)| async move {
        let attempt = || async {
            let _core = core.acquire().await.unwrap();
            sleep(millis(10)).await;
            Ok::<_, Error>(())
        };
        for _ in 0..3 {
            queue.run(terms(true, true), attempt).await.unwrap();
        }
    };
    std::iter::repeat_n((queue, core), 700).map(caller).collect::<JoinSet<_>>().join_all().await;
}

/// Runs `count` calls at once, and returns the time after which each refused one ended.
async fn refused<F: Future<Output = Result<(), Error>> + Send>(
    count: usize,
    may_repeat: bool,
    attempt: impl Fn() -> F + Clone + Send + 'static,
) -> Vec<Duration> {
    let (queue, begun) = (Arc::new(queue(DEFAULT_LENGTH)), Instant::now());
    let call = |_| {
        let (queue, attempt) = (Arc::clone(&queue), attempt.clone());
        async move { queue.run(terms(may_repeat, true), attempt).await.err().map(|_| begun.elapsed()) }
    };
    let ends = (0..count).map(call).collect::<JoinSet<_>>().join_all().await;
    assert_eq!(queue.lock().calls, 0);
    ends.into_iter().flatten().collect()
}

/// Runs `count` calls at a coordinator that takes 100 ms for each of `capacity`, and refuses more.
async fn refused_beyond(capacity: usize, count: usize, may_repeat: bool) -> Vec<Duration> {
    let coordinator = Arc::new(Semaphore::new(capacity));
    let attempt = move || {
        let coordinator = Arc::clone(&coordinator);
        async move {
            sleep(millis(1)).await;
            let Ok(_running) = coordinator.try_acquire() else { return overloaded() };
            sleep(millis(100)).await;
            Ok(())
        }
    };
    refused(count, may_repeat, attempt).await
}

#[tokio::test(start_paused = true)]
async fn burst_is_served_although_the_cluster_refuses_some_requests() {
    assert_eq!(refused_beyond(16, 1000, true).await.len(), 0);
    assert!(refused_beyond(16, 1000, false).await.len() >= 16);
}

#[tokio::test(start_paused = true)]
async fn only_calls_that_have_waited_are_repeated_and_only_thrice() {
    let ends = refused_beyond(0, 5, true).await;
    assert_eq!(ends[..4], [millis(1); 4]);
    // The fifth call is sent four times, each time after the requested pause.
    assert_eq!(ends[4..], [millis(1 + 4 * 501)]);
}

#[tokio::test(start_paused = true)]
async fn calls_without_a_prospect_leave_early_in_an_overload() {
    // 800 can be served in twice the patience.
    let ends = refused_beyond(4, 5000, true).await;
    assert!((4200..4300).contains(&ends.len()), "{}", ends.len());
    let early = ends.iter().filter(|took| **took <= OVERLOAD_MEMORY).count();
    assert!(early > 3300, "{early}");
}

#[tokio::test(start_paused = true)]
async fn calls_that_hang_do_not_keep_the_window_narrow() {
    let (queue, begun) = (Arc::new(queue(DEFAULT_LENGTH)), Instant::now());
    let hang = |queue: Arc<Queue>| async move {
        queue.run(terms(true, true), std::future::pending::<Result<(), Error>>).await.is_ok()
    };
    let _hanging: JoinSet<_> = (0..20).map(|_| hang(Arc::clone(&queue))).collect();
    sleep(millis(1)).await;
    assert!(queue.run(terms(true, true), async || Ok::<_, Error>(())).await.is_ok());
    assert_eq!(begun.elapsed(), 3 * SLOW_CALL);
}
