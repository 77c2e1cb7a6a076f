//! The time of day as an input: each home of a cluster has a clock that a test moves, also while its
//! process runs.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
    sync::{Mutex, OnceLock, PoisonError},
    time::Duration,
};

/// The clocks of one cluster: one for each home, which all show the same until one is moved alone.
#[derive(Debug)]
pub(crate) struct Clocks {
    dir: PathBuf,
    homes: Mutex<BTreeSet<String>>,
    /// What has gone by for everybody, in milliseconds.
    passed: Mutex<i64>,
}

impl Clocks {
    /// Clocks that begin by so many milliseconds off the machine's.
    pub(crate) fn new(dir: &Path, off: i64) -> Self {
        let dir = dir.join("clocks");
        fs::create_dir_all(&dir).expect("a directory");
        Self { dir, homes: Mutex::default(), passed: Mutex::new(off) }
    }

    /// Has a program live by the clock of this home.
    pub(crate) fn wind(&self, program: &mut Command, home: &str) {
        if self.homes.lock().unwrap_or_else(PoisonError::into_inner).insert(home.to_owned()) {
            self.write(home, *self.passed.lock().unwrap_or_else(PoisonError::into_inner));
        }
        program.env("LD_PRELOAD", library()).env("QUORATE_TEST_CLOCK", self.dir.join(home));
    }

    /// Time goes by, for every home alike.
    pub(crate) fn pass(&self, time: Duration) {
        let by = millis(time);
        *self.passed.lock().unwrap_or_else(PoisonError::into_inner) += by;
        for home in self.homes.lock().unwrap_or_else(PoisonError::into_inner).iter() {
            self.write(home, self.read(home) + by);
        }
    }

    /// One home's clock goes wrong by this much, ahead or behind.
    pub(crate) fn shift(&self, home: &str, by: i64) {
        self.homes.lock().unwrap_or_else(PoisonError::into_inner).insert(home.to_owned());
        self.write(home, *self.passed.lock().unwrap_or_else(PoisonError::into_inner) + by);
    }

    fn read(&self, home: &str) -> i64 {
        let bytes = fs::read(self.dir.join(home)).expect("a clock");
        i64::from_ne_bytes(bytes.try_into().expect("eight bytes"))
    }

    /// In place: a process that runs has the file mapped.
    fn write(&self, home: &str, shift: i64) {
        use std::os::unix::fs::FileExt;
        let mut options = fs::File::options();
        let file = options.write(true).create(true).truncate(false).open(self.dir.join(home));
        let file = file.expect("a clock can be written");
        file.write_all_at(&shift.to_ne_bytes(), 0).expect("a clock can be moved");
    }
}

pub(crate) fn millis(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).expect("a time that tests have")
}

/// The library that shifts a program's clock, compiled once by each test program.
fn library() -> &'static Path {
    static LIBRARY: OnceLock<(tempfile::TempDir, PathBuf)> = OnceLock::new();
    let (_, path) = LIBRARY.get_or_init(|| {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let (source, library) = (dir.path().join("clock.c"), dir.path().join("clock.so"));
        fs::write(&source, include_str!("clock.c")).expect("it can be written");
        let mut cc = Command::new("cc");
        cc.args(["-shared", "-fPIC", "-O1", "-Wall", "-Werror", "-o"]).args([&library, &source]);
        let out = cc.output().expect("a C compiler, as the project's TLS library needs");
        assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
        (dir, library)
    });
    path
}
