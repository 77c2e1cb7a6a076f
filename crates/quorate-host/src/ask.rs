//! Asks a person for a code that they have heard from another. Not a stable interface.

use crate::bounded::read_answer;
use std::io::{self, Write};

/// The attempts at one code. Each is a guess at 80 bits or more, so they only end a script's loop.
const ATTEMPTS: usize = 5;

/// Asks on stderr until `fits` accepts a line of stdin. A pipe may answer, since only the right code passes.
///
/// # Errors
/// Fails at the end of the input, and after five wrong codes.
pub fn code(question: &str, fits: impl Fn(&str) -> bool) -> io::Result<String> {
    let mut stderr = io::stderr();
    for _ in 0..ATTEMPTS {
        write!(stderr, "{}: ", crate::visible::text(question))?;
        let mut line = String::new();
        if read_answer(&mut line)? == 0 {
            writeln!(stderr)?;
            break;
        }
        if fits(line.trim()) {
            return Ok(line.trim().to_owned());
        }
        writeln!(stderr, "That is not the code of what has arrived. Have it read out again.")?;
    }
    Err(io::Error::other(
        "the code is not confirmed, and nothing was signed or accepted. If you have typed what you \
         heard, then the relay or somebody with the invitation has sent something else",
    ))
}
