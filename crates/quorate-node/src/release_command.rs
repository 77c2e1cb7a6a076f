//! `quorate-node release`: the administrator of an own node vouches for its disk.

use super::{Failure, HomeArgs};
use quorate_node::{Config, probe, release};
use std::{process::ExitCode, time::Duration};

/// The pause between two looks at the node, and their number. It reads the file five times a second.
const PAUSE: Duration = Duration::from_millis(200);
const LOOKS: usize = 25;

pub(super) fn run(args: &HomeArgs) -> Result<ExitCode, Failure> {
    let config = Config::load(&args.home).map_err(Failure::from_config)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(Failure::config)?;
    let status = || {
        let status = runtime.block_on(probe::status(&config));
        status
            .map_err(|error| Failure(format!("only a running node is released: {error}").into(), 1))
    };
    // A node that starts later would take the file for an old one.
    let mut health = status()?;
    release::write(&args.home).map_err(Failure::config)?;
    for _ in 0..LOOKS {
        if health.quarantine.is_empty() {
            println!("the node is not in quarantine; the release lasts until its next start");
            return Ok(ExitCode::SUCCESS);
        }
        std::thread::sleep(PAUSE);
        health = status()?;
    }
    Err(Failure(format!("released, but the node is still {}", health.detail).into(), 1))
}
