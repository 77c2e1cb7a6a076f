//! The receivers of events. A delivery has succeeded only when the receiver has confirmed it.

use super::event::{self, Event, EventFormat};
use crate::{
    failure::Failure,
    io::{output::tell, text_file},
    timing::{DELIVERY_TIMEOUT, LONGEST_REDELIVERY_PAUSE, PROGRAM_POLL, SHORTEST_WATCH_PAUSE},
};
use quorate_client::file;
use quorate_rpc::web::WebTarget;
use std::{
    ffi::{OsStr, OsString},
    fs::File,
    io::{self, ErrorKind, Write},
    os::{
        fd::AsFd,
        unix::fs::{FileExt, MetadataExt},
    },
    path::{Path, PathBuf},
    process::{Command, Stdio},
    thread,
    time::Instant,
};

/// The most events in one delivery.
pub(crate) const MAX_EVENTS: usize = 100;

/// A receiver of events.
pub(crate) enum Sink {
    /// A file or stdout, with its name for messages.
    Stream(File, String),
    /// A program with its arguments.
    Program(OsString, Vec<OsString>),
    /// An address with the file of its headers.
    Webhook(Box<WebTarget>, Option<PathBuf>),
}

impl Sink {
    /// Chooses the webhook, the program with its arguments, or else stdout.
    pub(crate) fn new(
        webhook: Option<&str>,
        header_file: Option<&Path>,
        ca_file: Option<&Path>,
        command: &[OsString],
    ) -> Result<Self, Failure> {
        if let Some(url) = webhook {
            // A wrong file should show at the start, and not at the first alarm.
            if let Some(path) = header_file {
                headers(&text_file::read(path)?)?;
            }
            let target = WebTarget::new(url, ca_file).map_err(Failure::usage)?;
            return Ok(Self::Webhook(Box::new(target), header_file.map(Path::to_owned)));
        }
        let Some((program, arguments)) = command.split_first() else {
            return Self::stream(None);
        };
        if !is_runnable(program) {
            return Err(Failure::usage(format!(
                "there is no program {}; name an executable file in PATH, or a path such as ./alert",
                program.display()
            )));
        }
        Ok(Self::Program(program.clone(), arguments.to_vec()))
    }

    /// Opens a file for appending, or stdout.
    pub(super) fn stream(path: Option<&Path>) -> Result<Self, Failure> {
        let (opened, name) = match path.filter(|path| *path != Path::new("-")) {
            Some(path) => {
                if !path.exists() {
                    // This makes the name durable before a cursor relies on the file.
                    file::replace(path, b"", 0o644).map_err(Failure::new)?;
                }
                (append(path), path.display().to_string())
            }
            None => (io::stdout().as_fd().try_clone_to_owned().map(File::from), "stdout".into()),
        };
        Ok(Self::Stream(opened.map_err(|e| Failure::io(&name, &e))?, name))
    }

    pub(super) async fn deliver(
        &mut self,
        format: EventFormat,
        events: &[Event],
    ) -> Result<(), Failure> {
        match self {
            Self::Stream(file, name) => file
                .write_all(event::lines(format, events).as_bytes())
                .map_err(|e| Failure::io(name, &e)),
            Self::Program(program, arguments) => {
                let ran =
                    run(Command::new(&program).args(arguments), event::lines(format, events)).await;
                ran.map_err(|e| Failure::io(program.display(), &e))
            }
            Self::Webhook(target, header_file) => {
                // The file is read each time, so a renewed token needs no restart.
                let text =
                    header_file.as_deref().map(text_file::read).transpose()?.unwrap_or_default();
                let mut headers = headers(&text)?;
                let (content_type, body) = event::body(format, events);
                // The user's header file may override the format's content type.
                if !headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("content-type")) {
                    headers.push(("content-type", content_type));
                }
                match target
                    .post(&headers, body, DELIVERY_TIMEOUT)
                    .await
                    .map_err(Failure::new)?
                    .status
                {
                    200..300 => Ok(()),
                    status => Err(Failure::new(format!("{target} answered with status {status}"))),
                }
            }
        }
    }

    /// Repeats a delivery until the receiver accepts it.
    pub(crate) async fn insist(
        &mut self,
        format: EventFormat,
        events: &[Event],
    ) -> Result<(), Failure> {
        let mut pause = SHORTEST_WATCH_PAUSE;
        while let Err(failure) = self.deliver(format, events).await {
            // A closed pipe never opens again.
            if matches!(self, Self::Stream(..)) {
                return Err(failure);
            }
            tell(format_args!("warning: {failure}; trying again in {pause:?}"));
            tokio::time::sleep(pause).await;
            pause = (2 * pause).min(LONGEST_REDELIVERY_PAUSE);
        }
        Ok(())
    }

    /// Makes the deliveries durable, before a cursor moves beyond them.
    pub(super) fn flush(&self) -> Result<(), Failure> {
        match self {
            // Pipes and terminals cannot be synced.
            Self::Stream(file, name) if file.metadata().is_ok_and(|m| m.is_file()) => {
                file.sync_data().map_err(|e| Failure::io(name, &e))
            }
            _ => Ok(()),
        }
    }
}

fn append(path: &Path) -> io::Result<File> {
    let mut file = File::options().append(true).open(path)?;
    let mut last = *b"\n";
    if let Some(position) = file.metadata()?.len().checked_sub(1) {
        File::open(path)?.read_exact_at(&mut last, position)?;
    }
    // A crash can leave half a line, which must not swallow the first new event.
    if last != *b"\n" {
        file.write_all(b"\n")?;
    }
    Ok(file)
}

/// Looks for a program as `execvp` does: a name without a slash counts only in `PATH`.
fn is_runnable(program: &OsStr) -> bool {
    // 0o111 are the execute bits of owner, group and others.
    let is_executable =
        |path: &Path| path.metadata().is_ok_and(|m| m.is_file() && m.mode() & 0o111 != 0);
    if program.as_encoded_bytes().contains(&b'/') {
        return is_executable(Path::new(program));
    }
    let folders = std::env::var_os("PATH").unwrap_or_else(|| "/bin:/usr/bin".into());
    std::env::split_paths(&folders).any(|dir| is_executable(&dir.join(program)))
}

/// Runs a program with this input, and kills it if it takes too long.
async fn run(command: &mut Command, input: String) -> io::Result<()> {
    let mut child = command.stdin(Stdio::piped()).spawn()?;
    if let Some(mut stdin) = child.stdin.take() {
        // Only the exit code counts: a program may raise its alarm without reading.
        thread::spawn(move || stdin.write_all(input.as_bytes()));
    }
    let begun = Instant::now();
    while begun.elapsed() < DELIVERY_TIMEOUT {
        match child.try_wait()? {
            Some(status) if status.success() => return Ok(()),
            Some(status) => return Err(io::Error::other(status.to_string())),
            None => tokio::time::sleep(PROGRAM_POLL).await,
        }
    }
    child.kill()?;
    // Reap the process, or a long watch would collect zombies.
    child.wait()?;
    Err(ErrorKind::TimedOut.into())
}

/// Parses lines of the form `Name: value`. The error quotes none, since they hold secrets.
fn headers(text: &str) -> Result<Vec<(&str, &str)>, Failure> {
    let is_name = |name: &str| {
        !name.is_empty() && name.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_.".contains(&b))
    };
    let lines = text
        .split(['\r', '\n'])
        .map(str::trim)
        .filter(|line| !line.is_empty() && !line.starts_with('#'));
    // Split at the first colon only, since values can contain more.
    lines
        .map(|line| {
            line.split_once(':')
                .filter(|(name, _)| is_name(name))
                .map(|(name, value)| (name, value.trim()))
        })
        .collect::<Option<_>>()
        .ok_or_else(|| {
            Failure::usage("each line of --header-file must have the form `Name: value`")
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_cannot_run_is_refused() {
        let names = ["sh", "/bin/sh", "Cargo.toml", "./Cargo.toml", "./src"];
        assert_eq!(
            names.map(|name| is_runnable(OsStr::new(name))),
            [true, true, false, false, false]
        );
    }
}
