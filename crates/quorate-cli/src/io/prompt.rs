//! Confirmations on the terminal.

use crate::error::Failure;
use std::io::{IsTerminal, Write};

/// Asks a yes-or-no question on the terminal. The default is no.
///
/// # Errors
/// Fails without a terminal, or if it cannot be read.
pub(crate) fn confirmed(question: &str) -> Result<bool, Failure> {
    // Piped input is data, and must never count as consent.
    if !std::io::stdin().is_terminal() {
        return Err(Failure::usage("confirmation needs a terminal: say --yes"));
    }
    eprint!("{question}");
    let _ = std::io::stderr().flush();
    let mut line = String::new();
    quorate_host::bounded::read_answer(&mut line).map_err(|e| Failure::io("stdin", &e))?;
    Ok(matches!(line.trim(), "y" | "Y" | "yes"))
}
