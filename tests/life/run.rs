//! Runs lives from seeds or files, and saves those that fail.

use crate::{
    coverage::Coverage,
    failure::{Check, Failure, Result},
    generator::{self, Generator},
    life::{Checks, Life},
    shrink::shrink,
    world::earlier_binaries,
};
use std::{
    env, fs,
    panic::{self, AssertUnwindSafe},
    path::{Path, PathBuf},
    sync::Mutex,
    thread,
    time::Instant,
};

/// A life that has ended.
struct Ended {
    lines: Vec<String>,
    coverage: Coverage,
    failures: Vec<Failure>,
    /// Every command with its output, and the servers' logs.
    transcript: Vec<u8>,
}

/// Runs a life for each seed, and panics if any fails. `attempts` limits the shrinking of each failure.
pub(crate) fn generate(
    seeds: impl IntoIterator<Item = u64, IntoIter: Send>,
    steps: u64,
    attempts: u64,
) {
    let seeds = Mutex::new(seeds.into_iter());
    let next_seed = || seeds.lock().expect("no panic").next();
    let total = Mutex::new((Coverage::default(), 0, Vec::new()));
    let work = || {
        while let Some(seed) = next_seed() {
            let (begun, mut generator) = (Instant::now(), Generator::new(seed, steps));
            if earlier_binaries().is_none() && generator.skip_upgrade() {
                println!("seed {seed} has no upgrade, since QUORATE_OLD_BINARIES is not set");
            }
            let checks = if seed % 10 == 0 { Checks::All } else { Checks::Affected };
            let ended = live(checks, |life| {
                while let Some(step) = generator.next(&life.model) {
                    life.step(step)?;
                }
                Ok(())
            });
            println!("seed {seed}: {} steps in {} s", ended.lines.len(), begun.elapsed().as_secs());
            report(&format!("seed-{seed}"), &ended, attempts);
            let (coverage, taken, failed) = &mut *total.lock().expect("no panic");
            coverage.merge(&ended.coverage);
            *taken += ended.lines.len();
            failed.extend(ended.failures.first().map(|_| seed));
        }
    };
    thread::scope(|scope| {
        (0..setting("QUORATE_LIFE_JOBS", 3)).for_each(|_| drop(scope.spawn(work)))
    });
    let (coverage, taken, failed) = total.into_inner().expect("no panic");
    println!("{coverage}\n{taken} steps");
    assert!(failed.is_empty(), "these seeds fail: {failed:?}");
}

/// Takes the steps of a file, and panics if one fails or is impossible.
pub(crate) fn replay(file: &Path, attempts: u64) {
    let lines = read(file);
    let ended = repeat(&lines);
    report(&format!("replay-{}", file.file_stem().unwrap_or_default().display()), &ended, attempts);
    assert!(ended.failures.is_empty(), "{:?}", ended.failures);
    assert!(ended.lines.starts_with(&lines), "a step was left out: {:?}", ended.lines);
}

/// Returns the lines of a file of steps, without comments.
pub(crate) fn read(file: &Path) -> Vec<String> {
    let text = fs::read_to_string(file).expect("a file of steps");
    let lines = text.lines().map(str::trim);
    lines.filter(|line| !line.is_empty() && !line.starts_with('#')).map(Into::into).collect()
}

pub(crate) fn setting(variable: &str, default: u64) -> u64 {
    env::var(variable).map_or(default, |value| value.parse().expect("a number"))
}

/// Founds a cluster, takes steps, and leads it back to health.
fn live(checks: Checks, steps: impl FnOnce(&mut Life) -> Result) -> Ended {
    let checks = match env::var("QUORATE_LIFE_CHECKS").as_deref() {
        Ok("all") => Checks::All,
        Ok("affected") => Checks::Affected,
        Ok(other) => panic!("QUORATE_LIFE_CHECKS is `all` or `affected`, not `{other}`"),
        Err(_) => checks,
    };
    let mut life = Life::begin(checks).expect("a cluster starts");
    life.unreported = is_tally().then(Vec::new);
    // A panic of the test must not lose the steps that have led to it.
    let outcome =
        panic::catch_unwind(AssertUnwindSafe(|| steps(&mut life).and_then(|()| life.end())));
    let failure = outcome
        .map_or_else(|_| Some(Failure::new(Check::Command, "the test panics".into())), Result::err);
    life.world.stop_all();
    Ended {
        lines: life.steps.iter().map(|step| format!("{step:?}")).collect(),
        transcript: fs::read(life.world.path("transcript")).expect("a scratch file"),
        failures: failure.into_iter().chain(life.unreported.into_iter().flatten()).collect(),
        coverage: life.coverage,
    }
}

/// Takes those of the steps that are possible.
fn repeat(lines: &[String]) -> Ended {
    live(Checks::All, |life| {
        lines.iter().try_for_each(|line| {
            generator::parse(line, &life.model).map_or(Ok(()), |step| life.step(step))
        })
    })
}

/// Saves a life that has failed, and the fewest steps that were found to fail in the same way.
fn report(name: &str, ended: &Ended, attempts: u64) {
    if ended.failures.is_empty() {
        return;
    }
    ended.failures.iter().for_each(|failure| println!("{name} fails: {failure}"));
    println!("{name} takes these steps:\n    {}", ended.lines.join("\n    "));
    save(name, ended);
    if attempts == 0 || is_tally() {
        return;
    }
    // With all checks after each step, it may fail earlier, and in another check.
    let (whole, shrunk) = (repeat(&ended.lines), format!("{name}-shrunk"));
    let Some(check) = whole.failures.first().map(|failure| failure.check) else {
        println!("{name} passes when it is repeated");
        return;
    };
    save(&shrunk, &whole);
    // The last step has failed, unless the advice has.
    let kept = usize::from(check != Check::Health);
    shrink(whole.lines, kept, attempts - 1, |lines| {
        let again = repeat(lines);
        let taken = again.lines.iter().take(lines.len()).cloned().collect();
        // The steps with which a life ends its faults come by themselves.
        let again = Ended { lines: taken, ..again };
        (again.failures.first()?.check == check).then(|| {
            save(&shrunk, &again);
            again.lines
        })
    });
}

fn save(name: &str, ended: &Ended) {
    let folder = env::var_os("QUORATE_LIFE_OUT");
    let folder = PathBuf::from(folder.unwrap_or_else(|| env!("CARGO_TARGET_TMPDIR").into()));
    let [steps, log] = ["steps", "log"].map(|kind| folder.join(format!("life-{name}.{kind}")));
    let cause = ended.failures[0].to_string().replace('\n', "\n# ");
    fs::create_dir_all(&folder)
        .and_then(|()| fs::write(&steps, format!("# {cause}\n{}\n", ended.lines.join("\n"))))
        .and_then(|()| fs::write(log, &ended.transcript))
        .expect("a folder for failures");
    println!("{} steps are in {}", ended.lines.len(), steps.display());
}

fn is_tally() -> bool {
    setting("QUORATE_LIFE_TALLY", 0) > 0
}
