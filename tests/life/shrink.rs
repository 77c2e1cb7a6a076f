//! Shortens a failing life by delta debugging.

/// Removes ever smaller runs of steps while the rest still fails, in at most `attempts` calls of
/// `fails`. The last `kept` steps stay.
///
/// `fails` returns the steps that it took up to the failure. They can be fewer than it got, since a
/// removed step makes later ones impossible.
pub(crate) fn shrink<T: Clone>(
    mut steps: Vec<T>,
    kept: usize,
    mut attempts: u64,
    mut fails: impl FnMut(&[T]) -> Option<Vec<T>>,
) -> Vec<T> {
    let mut run = steps.len().div_ceil(2);
    while run > 0 {
        let mut start = 0;
        while start + kept < steps.len() && attempts > 0 {
            attempts -= 1;
            let rest = [&steps[..start], &steps[(steps.len() - kept).min(start + run)..]].concat();
            match fails(&rest).filter(|taken| taken.len() < steps.len()) {
                Some(taken) => steps = taken,
                None => start += run,
            }
        }
        run /= 2;
    }
    steps
}

#[test]
fn only_the_needed_steps_remain() {
    let fails =
        |steps: &[u32]| [7, 40, 41, 93].iter().all(|n| steps.contains(n)).then(|| steps.to_vec());
    assert_eq!(shrink((0..100).collect(), 0, 1000, fails), [7, 40, 41, 93]);
    assert_eq!(shrink((0..100).collect(), 1, 1000, fails), [7, 40, 41, 93, 99]);
}

#[test]
fn shrinking_ends_with_its_attempts() {
    let mut calls = 0;
    let steps = shrink((0..100).collect(), 0, 5, |_: &[u32]| {
        calls += 1;
        None
    });
    assert_eq!((calls, steps.len()), (5, 100));
}
