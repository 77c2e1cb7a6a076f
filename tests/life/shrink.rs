//! Shortens a failing life by delta debugging.

/// Removes ever smaller runs of steps while the rest still fails.
///
/// `fails` returns the steps that it took up to the failure. They can be fewer than it got, since a
/// removed step makes later ones impossible.
pub(crate) fn shrink<T: Clone>(
    mut steps: Vec<T>,
    mut fails: impl FnMut(&[T]) -> Option<Vec<T>>,
) -> Vec<T> {
    let mut run = steps.len().div_ceil(2);
    while run > 0 {
        let mut start = 0;
        while start < steps.len() {
            let rest = [&steps[..start], &steps[steps.len().min(start + run)..]].concat();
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
    assert_eq!(shrink((0..100).collect(), fails), [7, 40, 41, 93]);
}
