use super::*;
use quorate_rpc::Fault;
use std::time::Duration;
use tokio::{
    task::JoinHandle,
    time::{Instant, sleep},
};

const REFUSED: u32 = 13;
const OUTAGE: u32 = 14;

/// A cluster that doubles numbers in `millis`, and records its requests.
#[derive(Clone)]
struct Rig {
    sharing: Arc<Sharing<u8>>,
    requests: Arc<Mutex<Vec<Vec<u32>>>>,
    millis: u64,
}

impl Rig {
    fn new(millis: u64) -> Self {
        Self { sharing: Arc::default(), requests: Arc::default(), millis }
    }

    async fn request(&self, inputs: Vec<u32>) -> Outputs<u32> {
        lock(&self.requests).push(inputs.clone());
        sleep(Duration::from_millis(self.millis)).await;
        if inputs.contains(&OUTAGE) {
            return Err(Error::party("coordinator", Fault::unavailable("down")));
        }
        if inputs.contains(&REFUSED) {
            return Err(Error::Invalid("refused".into()));
        }
        Ok((inputs.iter().map(|input| 2 * input).collect(), Report::default()))
    }

    fn start(&self, calls: &[(u8, u32)]) -> Vec<JoinHandle<Option<u32>>> {
        let call = |rig: Self, (kind, input)| async move {
            let outputs = rig
                .sharing
                .run((kind, Start::InLane), vec![input], 4, |all| rig.request(all))
                .await;
            outputs.ok().map(|(outputs, _)| outputs[0])
        };
        calls.iter().map(|one| tokio::spawn(call(self.clone(), *one))).collect()
    }

    /// Returns the result of each call, and all requests in ascending order.
    async fn finish(
        &self,
        calls: Vec<JoinHandle<Option<u32>>>,
    ) -> (Vec<Option<u32>>, Vec<Vec<u32>>) {
        let mut results = Vec::new();
        for call in calls {
            results.push(call.await.ok().flatten());
        }
        assert!(lock(&self.sharing.0).is_empty());
        let mut requests = std::mem::take(&mut *lock(&self.requests));
        requests.sort();
        (results, requests)
    }
}

#[tokio::test(start_paused = true)]
async fn only_waiting_calls_of_one_kind_share() {
    let rig = Rig::new(3);
    let calls = [(0, 1), (0, 2), (0, 3), (1, 4), (0, 5), (0, 6), (0, 7), (0, 8), (0, 9)];
    let (results, requests) = rig.finish(rig.start(&calls)).await;
    assert_eq!(results, calls.map(|(_, input)| Some(2 * input)));
    assert_eq!(requests, [vec![1], vec![2], vec![3, 5, 6, 7], vec![4], vec![8, 9]]);
}

#[tokio::test(start_paused = true)]
async fn sharing_adds_no_wait_or_a_short_one() {
    let rig = Rig::new(1000);
    for (count, wait) in [(LANES, Duration::ZERO), (LANES + 1, MAX_GATHERING)] {
        let begun = Instant::now();
        rig.finish(rig.start(&vec![(0, 1); count])).await;
        assert_eq!(begun.elapsed(), Duration::from_secs(1) + wait);
    }
}

#[tokio::test(start_paused = true)]
async fn refusals_are_individual_and_outages_are_shared() {
    let rig = Rig::new(3);
    let (results, _) = rig.finish(rig.start(&[(0, 1), (0, 2), (0, 3), (0, REFUSED), (0, 4)])).await;
    assert_eq!(results[2..], [Some(6), None, Some(8)]);
    let (results, requests) = rig.finish(rig.start(&[(0, 1), (0, 2), (0, 3), (0, OUTAGE)])).await;
    assert_eq!((&results[2..], requests.len()), (&[None, None][..], 3));
}

#[tokio::test(start_paused = true)]
async fn cancelled_calls_harm_no_other() {
    // The host leaves while it gathers, the host leaves during the request, a guest leaves.
    for (cancelled, millis, last) in [(2, 1, vec![4]), (2, 4, vec![4]), (3, 1, vec![3])] {
        let rig = Rig::new(3);
        let calls = rig.start(&[(0, 1), (0, 2), (0, 3), (0, 4)]);
        sleep(Duration::from_millis(millis)).await;
        calls[cancelled].abort();
        let (results, requests) = rig.finish(calls).await;
        assert_eq!(results.iter().flatten().count(), 3);
        assert_eq!(requests.last(), Some(&last));
    }
}
