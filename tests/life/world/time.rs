//! One clock for all parties of a life, which only the test moves ahead.

use quorate_client::Millis;
use std::{
    cell::RefCell,
    fs::{self, File},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::SystemTime,
};
use tokio::runtime::{Builder, Runtime};

thread_local!(static SHIFT: RefCell<Arc<AtomicU64>> = RefCell::default());

pub(crate) struct Clock {
    dir: PathBuf,
    file: File,
    /// The seconds by which the time of day is ahead.
    wall: Arc<AtomicU64>,
    steady: AtomicU64,
}

impl Clock {
    pub(crate) fn new(dir: &Path) -> Self {
        fs::write(dir.join("time.c"), include_str!("time.c")).expect("a scratch file");
        let flags = ["-shared", "-fPIC", "-O1", "-Wall", "-o", "time.so", "time.c", "-ldl"];
        quorate_tests::ok(
            &Command::new("cc").args(flags).current_dir(dir).output().expect("a C compiler"),
        );
        let file = File::create(dir.join("time")).expect("a scratch file");
        let clock = Self { dir: dir.into(), file, wall: Arc::default(), steady: 0.into() };
        clock.advance(0);
        clock
    }

    /// Has a program live by this clock.
    pub(crate) fn wind(&self, program: &mut Command) {
        program
            .env("LD_PRELOAD", self.dir.join("time.so"))
            .env("QUORATE_TEST_TIME", self.dir.join("time"));
    }

    /// Has a short command live by a time of day that is an hour ahead of this clock.
    pub(crate) fn wind_ahead(&self, program: &mut Command) {
        let shifts = [self.wall.load(Relaxed) + 3600, self.steady.load(Relaxed)];
        let path = self.dir.join("time-ahead");
        fs::write(&path, shifts.map(u64::to_ne_bytes).as_flattened()).expect("a scratch file");
        self.wind(program);
        program.env("QUORATE_TEST_TIME", path);
    }

    /// Returns a runtime in which [`now`] reads this clock, as it then does on the calling thread.
    pub(crate) fn runtime(&self) -> Runtime {
        let wall = Arc::clone(&self.wall);
        let adopt = move || SHIFT.set(Arc::clone(&wall));
        adopt();
        Builder::new_current_thread()
            .enable_all()
            .on_thread_start(adopt)
            .build()
            .expect("a runtime")
    }

    pub(crate) fn advance(&self, seconds: u64) {
        // Only dates are more than a day away. What is then due finds its connections still open.
        self.steady.fetch_add(if seconds > 24 * 3600 { 31 } else { seconds }, Relaxed);
        self.wall.fetch_add(seconds, Relaxed);
        let shifts = [&*self.wall, &self.steady].map(|shift| shift.load(Relaxed).to_ne_bytes());
        self.file.write_all_at(shifts.as_flattened(), 0).expect("a scratch file");
    }
}

pub(crate) fn now() -> Millis {
    let real = SystemTime::UNIX_EPOCH.elapsed().expect("a clock after 1970").as_millis() as u64;
    Millis(real + 1000 * SHIFT.with_borrow(|shift| shift.load(Relaxed)))
}
