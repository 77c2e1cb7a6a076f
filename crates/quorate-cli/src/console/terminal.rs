//! Asks for consent on the terminal in which the console runs. No request can give that consent.

use crate::{error::Failure, io::output::tell, timing::CONSOLE_QUESTION};
use rustix::{
    process::getpgrp,
    termios::{QueueSelector, tcflush, tcgetpgrp},
};
use std::io::{IsTerminal, stderr, stdin};
use tokio::{
    sync::oneshot::{self, error::TryRecvError},
    time::timeout,
};

#[derive(Default)]
pub(super) struct Terminal {
    /// The read of a question that timed out. It cannot be cancelled, so the next question uses it.
    reading: Option<oneshot::Receiver<String>>,
}

/// Returns whether somebody can see a question and answer it.
pub(super) fn is_available() -> bool {
    // Piped input is data, and a job in the background would be stopped by its first read.
    let is_in_background = tcgetpgrp(stdin()).is_ok_and(|group| group != getpgrp());
    stdin().is_terminal() && stderr().is_terminal() && !is_in_background
}

impl Terminal {
    /// Shows what will be signed. Whatever was typed before is no answer to it.
    pub(super) fn ask(&mut self, lines: &[String]) {
        let _ = tcflush(stdin(), QueueSelector::IFlush);
        self.reading.take_if(|line| line.try_recv() != Err(TryRecvError::Empty));
        tell("\nThe console's page asks you to sign:\n");
        lines.iter().for_each(|line| tell(visible(line)));
        tell("\nTo sign this, type the code that the page shows. Enter alone declines.");
    }

    /// Succeeds if the answer is `code`.
    ///
    /// Only the page that asked has the code. So neither a habitual "y" nor an answer that was meant
    /// for another question confirms this one.
    pub(super) async fn expect(&mut self, code: &str) -> Result<(), Failure> {
        let line = self.reading.get_or_insert_with(read_line);
        let Ok(answer) = timeout(CONSOLE_QUESTION, line).await else {
            return Err(Failure::new("nothing was signed: the terminal got no answer in time"));
        };
        self.reading = None;
        match answer.unwrap_or_default().trim() {
            answer if answer == code => Ok(()),
            "" => Err(Failure::new("nothing was signed: declined on the terminal")),
            _ => Err(Failure::new("nothing was signed: that is not the page's code")),
        }
    }
}

/// Reads on a plain thread, since the runtime would wait for a blocking task after Ctrl-C.
fn read_line() -> oneshot::Receiver<String> {
    let (sender, receiver) = oneshot::channel();
    std::thread::spawn(move || {
        let mut line = String::new();
        if quorate_host::bounded::read_answer(&mut line).is_ok() {
            let _ = sender.send(line);
        }
    });
    receiver
}

/// Spells out the characters with which a text could redraw or reorder the question.
pub(super) fn visible(text: &str) -> String {
    let spell = |c: char| match c {
        '\n' | '\\' | '"' | '\'' => c.to_string(),
        _ => c.escape_debug().to_string(),
    };
    text.chars().map(spell).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn text_cannot_redraw_the_question() {
        assert_eq!(super::visible("Büro's\x1b[2K\r\u{202e}"), r"Büro's\u{1b}[2K\r\u{202e}");
    }
}
