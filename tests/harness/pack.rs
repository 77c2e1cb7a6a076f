//! Clusters that a release has packed: `tests/compat/make.sh`.

use crate::{Cluster, Plan, clock, run_as};
use std::{
    fs,
    net::TcpListener,
    path::Path,
    process::{Command, Output},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

/// Nodes that are in a pack.
const NODES: u16 = 4;
/// Whoever listens here has the turn: the addresses in a pack are signed, and the same for all who open it.
const TURN: &str = "127.41.0.1:7400";

impl Plan {
    /// Opens what a release has packed and starts it, so long after that: whatever the machine's clock says.
    ///
    /// # Panics
    /// If there is no such pack, or something of it does not start.
    #[must_use]
    pub fn open_pack(mut self, release: &str, after: Duration) -> Cluster {
        // Room comes first: a test that opens a second pack still has its own, and waits for the turn.
        crate::wait_for_room();
        let turn = wait_for_turn();
        let dir = tempfile::tempdir().expect("a temporary directory");
        let pack = Path::new(env!("CARGO_MANIFEST_DIR")).join("compat").join(release);
        let mut tar = Command::new("tar");
        tar.arg("-xJpf").arg(pack.join("cluster.tar.xz")).arg("--no-same-owner");
        crate::done(tar.arg("-C").arg(dir.path()));
        let root = dir.path().join("c");
        let packed = fs::read_to_string(root.join("made/at")).expect("the time of its making");
        let packed = Duration::from_secs(packed.trim().parse().expect("seconds"));
        let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("a clock after 1970");
        (self.nodes, self.clocks) = (NODES, true);
        self.clocks_off = clock::millis(packed + after) - clock::millis(now);
        let mut cluster = self.run(dir, root, None);
        cluster.turn = Some(turn);
        cluster
    }
}

impl Cluster {
    /// `quorate --home HOME …` with these variables in its environment.
    ///
    /// # Panics
    /// If the program cannot be run.
    #[must_use]
    pub fn quorate_with(
        &self,
        home: &str,
        env: &[(&str, &str)],
        args: &[&str],
        input: &[u8],
    ) -> Output {
        let mut program = self.wind(Command::new(crate::binary("quorate")), home);
        program.envs(env.iter().copied());
        run_as(program, &self.home(home), args, input)
    }

    /// `quorate --home HOME …` of the release whose programs the cluster was planned with.
    ///
    /// # Panics
    /// If the program cannot be run.
    #[must_use]
    pub fn planned_quorate(&self, home: &str, args: &[&str], input: &[u8]) -> Output {
        run_as(self.wind(self.program("quorate"), home), &self.home(home), args, input)
    }
}

fn wait_for_turn() -> TcpListener {
    loop {
        if let Ok(turn) = TcpListener::bind(TURN) {
            return turn;
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}
