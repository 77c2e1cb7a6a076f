//! Spreads the items of a large request over the cores that no other large request is using.

use std::{
    panic::resume_unwind,
    sync::{Arc, LazyLock},
    thread,
};

/// The fewest items that are worth a thread: some milliseconds of work.
const MIN_PART: usize = 64;

static CORES: LazyLock<usize> =
    LazyLock::new(|| thread::available_parallelism().map_or(1, usize::from));
/// Each large request holds a clone while it computes.
static RUNNING: LazyLock<Arc<()>> = LazyLock::new(Arc::default);

/// Applies `work` to slices of `items`, and joins the results in order.
pub(crate) fn spread<T: Sync, R: Send>(
    items: &[T],
    work: impl Fn(&[T]) -> Vec<R> + Sync,
) -> Vec<R> {
    if items.len() < 2 * MIN_PART {
        return work(items);
    }
    let running = Arc::clone(&RUNNING);
    // The count includes the static's own reference, which is no request.
    let threads = (*CORES / (Arc::strong_count(&running) - 1)).clamp(1, items.len() / MIN_PART);
    // The calling thread computes the first part itself instead of only waiting.
    let (first_part, rest) = items.split_at(items.len().div_ceil(threads));
    let work = &work;
    thread::scope(|scope| {
        let spawn = |part| (part, thread::Builder::new().spawn_scoped(scope, move || work(part)));
        let helpers: Vec<_> = rest.chunks(first_part.len()).map(spawn).collect();
        let mut results = work(first_part);
        for (part, thread) in helpers {
            results.extend(match thread {
                Ok(thread) => thread.join().unwrap_or_else(|panic| resume_unwind(panic)),
                // A node that is short of threads still answers.
                Err(_) => work(part),
            });
        }
        results
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_keep_the_order_of_the_items() {
        for count in [0, 1, 127, 128, 129, 1023] {
            let items: Vec<usize> = (0..count).collect();
            assert_eq!(spread(&items, <[usize]>::to_vec), items);
        }
    }
}
