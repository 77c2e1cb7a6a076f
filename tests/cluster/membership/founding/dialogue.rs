//! A command that runs while the test reads its output and types answers.

use rustix::process::{Pid, Signal, kill_process};
use std::{
    io::{Read, Write},
    process::{Child, Command, Stdio},
    sync::{Arc, Mutex},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

/// The operator who invites.
pub(super) const HOST: &str = "alice";
/// The longest wait for an event, also on a loaded machine.
pub(super) const PATIENCE: Duration = Duration::from_secs(180);
pub(super) const POLL: Duration = Duration::from_millis(20);

/// A running command. It ends when this is dropped.
pub(super) struct Dialogue {
    child: Child,
    output: Arc<Mutex<Vec<u8>>>,
    listener: JoinHandle<()>,
    /// The length of the output at the last answer.
    answered: usize,
}

impl Dialogue {
    pub(super) fn start(mut command: Command) -> Self {
        let (mut from, to) = std::io::pipe().unwrap();
        command.stdin(Stdio::piped()).stdout(to.try_clone().unwrap()).stderr(to);
        let output = Arc::new(Mutex::new(Vec::new()));
        let shared = Arc::clone(&output);
        let listener = thread::spawn(move || {
            let mut part = [0; 4096];
            while let Ok(length @ 1..) = from.read(&mut part) {
                shared.lock().unwrap().extend_from_slice(&part[..length]);
            }
        });
        Self { child: command.spawn().unwrap(), output, listener, answered: 0 }
    }

    /// Returns stdout and stderr so far.
    pub(super) fn text(&self) -> String {
        String::from_utf8_lossy(&self.output.lock().unwrap()).replace('\r', "")
    }

    /// Returns the output since the last answer.
    pub(super) fn unanswered(&self) -> String {
        self.text().split_off(self.answered)
    }

    pub(super) fn answer(&mut self, line: &str) {
        self.answered = self.text().len();
        writeln!(self.child.stdin.as_mut().unwrap(), "{line}").unwrap();
    }

    /// Returns the exit code once all output has arrived.
    pub(super) fn exit_code(&mut self) -> Option<i32> {
        let status = self.child.try_wait().unwrap().filter(|_| self.listener.is_finished())?;
        Some(status.code().unwrap_or(-1))
    }

    /// Waits until `find` has a result in the output.
    pub(super) fn wait_for<T>(&mut self, find: impl Fn(&str) -> Option<T>) -> T {
        let begun = Instant::now();
        loop {
            let is_over = self.exit_code().is_some() || begun.elapsed() > PATIENCE;
            if let Some(found) = find(&self.text()) {
                return found;
            }
            assert!(!is_over, "the awaited output is not in: {}", self.text());
            thread::sleep(POLL);
        }
    }

    /// Closes the input, and returns the exit code and the output.
    pub(super) fn finish(mut self) -> (i32, String) {
        let begun = Instant::now();
        drop(self.child.stdin.take());
        loop {
            if let Some(code) = self.exit_code() {
                return (code, self.text());
            }
            assert!(begun.elapsed() < PATIENCE, "the command does not end: {}", self.text());
            thread::sleep(POLL);
        }
    }
}

impl Drop for Dialogue {
    fn drop(&mut self) {
        if let Ok(None) = self.child.try_wait() {
            // A wrapper passes this signal on to the command, which it could not do with SIGKILL.
            let _ = kill_process(Pid::from_child(&self.child), Signal::TERM);
            let _ = self.child.wait();
        }
    }
}

/// Returns the word that stands between `before` and `after` in the text.
pub(super) fn word(text: &str, before: &str, after: &str) -> Option<String> {
    let mut words = text.split(before).skip(1).filter_map(|rest| Some(rest.split_once(after)?.0));
    words.find(|word| !word.contains(char::is_whitespace)).map(str::to_owned)
}

/// Returns the invitation that a host has printed for a guest.
pub(super) fn invitation(text: &str, guest: &str) -> Option<String> {
    ["quorate", "quorate-node", "quorate-coordinator"]
        .iter()
        .find_map(|program| word(text, &format!("{guest}: {program} join "), "\n"))
}

/// Returns the code that a party reads to the operators.
pub(super) fn own_code(text: &str) -> Option<String> {
    word(text, "code ", ": read it")
}

/// Returns the code that an operator reads to the administrators.
pub(super) fn cluster_code(text: &str) -> Option<String> {
    word(text, "code ", " of cluster").or_else(|| word(text, "code ", " of the cluster"))
}

/// Returns the code that the end of a screen asks for, once another party's screen shows it.
pub(super) fn spoken_answer<'a>(
    screen: &str,
    screen_of: impl Fn(&str) -> Option<&'a String>,
) -> Option<String> {
    let question = screen.strip_suffix(": ")?.lines().next_back()?;
    if question.contains("Code of cluster ") {
        cluster_code(screen_of(HOST)?)
    } else if question.contains("The 16 digits of the recovery") {
        let host = screen_of(HOST)?;
        Some(
            word(host, "recovery ", ": read it")?
                + " "
                + &word(host, "custodian, and then ", "\n")?,
        )
    } else {
        own_code(screen_of(question.split_once("Code of ")?.1.split(' ').nth(1)?)?)
    }
}
