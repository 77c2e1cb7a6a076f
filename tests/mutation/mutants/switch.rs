//! The switch that `hunt.py` adds to its copy of `quorate-crypto`.

use std::{
    env,
    fs::OpenOptions,
    io::Write,
    sync::{
        LazyLock,
        atomic::{AtomicBool, Ordering},
    },
};

static CHOSEN: LazyLock<Option<usize>> =
    LazyLock::new(|| env::var("QUORATE_MUTANT").ok()?.parse().ok());
static REACHED: [AtomicBool; 1 << 14] = [const { AtomicBool::new(false) }; 1 << 14];

/// Returns whether a mutant is switched on. With none on, it records that the test has asked.
pub fn on(mutant: usize) -> bool {
    if CHOSEN.is_none() && !REACHED[mutant].swap(true, Ordering::Relaxed) {
        let path = env::var("QUORATE_REACHED").expect("hunt.py names the file");
        let file = OpenOptions::new().append(true).open(path);
        file.and_then(|mut file| file.write_all(format!("{mutant}\n").as_bytes()))
            .expect("hunt.py has made the file");
    }
    *CHOSEN == Some(mutant)
}
