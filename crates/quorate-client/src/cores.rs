//! Parallel work on the items of a large batch.

use std::thread;

/// The fewest items that are worth a thread: some milliseconds of work.
const MIN_SHARE: usize = 64;

/// Applies `work` to slices of `items` on all cores, and returns the results in order. `work` gets
/// the position of its slice and the slice, and returns one result for each item.
pub(crate) fn spread<T: Sync, R: Send>(
    items: &[T],
    work: impl Fn(usize, &[T]) -> Vec<R> + Sync,
) -> Vec<R> {
    // Counting the cores reads several files, which takes longer than a small batch.
    if items.len() <= MIN_SHARE {
        return work(0, items);
    }
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let share = items.len().div_ceil(cores).max(MIN_SHARE);
    if share >= items.len() {
        return work(0, items);
    }
    let work = &work;
    thread::scope(|scope| {
        // Collect the handles, so that all threads start before the first is joined.
        let parts: Vec<_> = (items.chunks(share).enumerate())
            .map(|(i, items)| scope.spawn(move || work(i * share, items)))
            .collect();
        (parts.into_iter())
            .flat_map(|part| part.join().expect("combining does not panic: all input is checked"))
            .collect()
    })
}
