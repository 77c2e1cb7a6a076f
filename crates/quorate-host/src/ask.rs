//! Asks a person for a code that they have heard from another. Not a stable interface.

use crate::bounded::read_answer;
use std::io::{self, Write};

/// The attempts at one code. Each is a guess at 64 bits or more, so they only end a script's loop.
const ATTEMPTS: usize = 5;

/// The digits in each half of a recovery's code. Release 0.1.2 shows only the first half.
const HALF: usize = 16;

/// Asks for the first 128 bits of a recovery's hash, and returns them as plain hexadecimal digits.
///
/// # Errors
/// As [`code`].
pub fn recovery_digits(question: &str, fits: impl Fn(&str) -> bool) -> io::Result<String> {
    let digits = |typed: &str| typed.replace(|c: char| !c.is_alphanumeric(), "");
    let question = format!("{question}, and then the next {HALF}");
    let typed =
        digits(&code(&question, |typed| digits(typed).len() >= HALF && fits(&digits(typed)))?);
    if typed.len() < 2 * HALF {
        let bits = 4 * typed.len();
        writeln!(io::stderr(), "warning: these digits confirm only {bits} of the code's 128 bits")?;
    }
    Ok(typed)
}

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
