//! Programs that another tool starts for one request. They use the SDK, and need no running gateway.

pub(crate) mod opentofu;
pub(crate) mod sigstore;

use crate::{
    base::{Backend, ClientSettings},
    process,
};
use std::{
    io::{self, Read},
    time::Duration,
};

/// The tool only shows an error's text.
type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// Opens the client, and runs one request to its end.
fn with_backend<T>(
    settings: &ClientSettings,
    request: impl AsyncFnOnce(Backend) -> Result<T>,
) -> Result<T> {
    process::harden()?;
    // No refresh follows here, so behind a slow link an early use of pins would miss every rotation.
    tokio::runtime::Runtime::new()
        .map_err(|error| format!("cannot start threads: {error}"))?
        .block_on(async { request(Backend::new(settings.open()?, Duration::MAX)).await })
}

fn read_stdin(max: usize) -> Result<Vec<u8>> {
    let mut input = Vec::new();
    // The extra byte tells an input at the limit from one that exceeds it.
    io::stdin().take(max as u64 + 1).read_to_end(&mut input)?;
    if input.len() > max {
        return Err(format!("the input is longer than the limit of {max} bytes").into());
    }
    Ok(input)
}
