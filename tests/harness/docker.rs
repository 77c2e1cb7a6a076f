//! Base images that are made on this machine, by `tests/deploy/docker/base-images.sh`.

use crate::repository;
use std::{
    process::Command,
    sync::{Mutex, PoisonError},
};

/// Makes a base image and returns its name, or `None` without a Docker engine or a Debian mirror.
#[must_use]
pub fn base_image(args: &[&str]) -> Option<String> {
    crate::wait_for_room();
    // The second test that needs an image finds it finished.
    static BUILDING: Mutex<()> = Mutex::new(());
    let _building = BUILDING.lock().unwrap_or_else(PoisonError::into_inner);

    Command::new("docker").arg("info").output().ok().filter(|info| info.status.success())?;
    let script = repository().join("tests/deploy/docker/base-images.sh");
    let output = Command::new("bash").arg(script).args(args).output().ok()?;
    if !output.status.success() {
        eprintln!("{}", String::from_utf8_lossy(&output.stderr));
        return None;
    }
    String::from_utf8(output.stdout).ok()?.lines().last().map(str::to_owned)
}
