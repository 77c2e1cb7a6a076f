//! One attempt to deliver events, and what its failure means.

use crate::{
    commands::audit::event::{self, Event, EventFormat},
    error::Failure,
    io::text_file,
    timing::{DELIVERY_TIMEOUT, PROGRAM_POLL},
};
use quorate_client::file;
use quorate_rpc::web::{MAX_RESPONSE, WebResponse, WebTarget};
use serde_json::Value;
use std::{
    ffi::{OsStr, OsString},
    fs::File,
    io::{self, ErrorKind, Write},
    os::{
        fd::AsFd,
        unix::fs::{FileExt, FileTypeExt, MetadataExt},
    },
    path::{Path, PathBuf},
    process::{Command, Stdio},
    thread,
    time::{Duration, Instant},
};
use tokio::{io::Interest, net::unix::pipe::Sender};

/// A receiver of events.
pub(super) enum Receiver {
    /// A file or stdout, with its name for messages.
    Stream(File, String),
    /// A program with its arguments.
    Program(OsString, Vec<OsString>),
    /// An address with the file of its headers.
    Webhook(Box<WebTarget>, Option<PathBuf>),
}

/// A delivery that the receiver has not wholly confirmed.
pub(super) struct Setback {
    pub(super) cause: Cause,
    pub(super) failure: Failure,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    /// The stream is closed or full, and the process must end.
    Fatal,
    /// It passes, perhaps after the pause that the receiver asks for.
    Passing(Option<Duration>),
    /// It usually passes, but a proxy or a filter can also answer so for certain content.
    Doubtful,
    /// The receiver will never take this content.
    Refused,
    /// The receiver is broken, or it chokes on this content.
    Unclear,
    /// An OTLP receiver has taken the batch, and dropped this many of its events.
    Dropped(u64),
}

impl Receiver {
    /// Chooses the webhook, the program with its arguments, or else stdout.
    pub(super) fn new(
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
            let scheme = url.split(':').next().unwrap_or_default();
            if ca_file.is_some() && scheme.eq_ignore_ascii_case("http") {
                return Err(Failure::usage("--ca-file needs a webhook with https://"));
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
    ) -> Result<(), Setback> {
        let because = |cause| move |failure| Setback { cause, failure };
        match self {
            Self::Stream(file, name) => file
                .write_all(event::lines(format, events).as_bytes())
                .map_err(|e| Failure::io(name, &e))
                .map_err(because(Cause::Fatal)),
            Self::Program(program, arguments) => {
                let ran =
                    run(Command::new(&program).args(arguments), event::lines(format, events)).await;
                ran.map_err(|e| Failure::io(program.display(), &e)).map_err(because(Cause::Unclear))
            }
            Self::Webhook(target, header_file) => {
                // The file is read each time, so a renewed token needs no restart.
                let text = header_file.as_deref().map(text_file::read).transpose();
                let text = text.map_err(because(Cause::Passing(None)))?.unwrap_or_default();
                let mut headers = headers(&text).map_err(because(Cause::Passing(None)))?;
                let (content_type, body) = event::body(format, events);
                // The user's header file may override the format's content type.
                if !headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("content-type")) {
                    headers.push(("content-type", content_type));
                }
                // Some servers cut the connection when a body is too long, so that too is unclear.
                let sent = target.post_truncating(&headers, body, DELIVERY_TIMEOUT, MAX_RESPONSE);
                let response = sent.await.map_err(|e| Failure::new(format!("{target}: {e}")));
                judge(target, format, &response.map_err(because(Cause::Unclear))?)
            }
        }
    }

    /// Waits until the deliveries are durable, or have left their pipe.
    pub(super) async fn flush(&self) -> Result<(), Failure> {
        let Self::Stream(file, name) = self else { return Ok(()) };
        let flushed = match file.metadata().map(|metadata| metadata.file_type()) {
            Ok(kind) if kind.is_file() => file.sync_data(),
            Ok(kind) if kind.is_fifo() => drain(file).await,
            other => other.map(drop),
        };
        flushed.map_err(|e| Failure::new(format!("{name}: {e}; the cursor has not moved")))
    }
}

/// Interprets a response as OTLP/HTTP does, under "Failures" and "Partial Success".
fn judge(target: &WebTarget, format: EventFormat, response: &WebResponse) -> Result<(), Setback> {
    let status = response.status;
    let cause = match status {
        200..300 if format == EventFormat::Otlp => return partial_success(target, &response.body),
        200..300 => return Ok(()),
        502 | 504 if response.retry_after.is_none() => Cause::Doubtful,
        429 | 502 | 503 | 504 => Cause::Passing(response.retry_after),
        // These are about the token. Giving an event up for them would gain nothing.
        401 | 407 => Cause::Passing(None),
        300..400 | 404 | 405 => Cause::Doubtful,
        400 | 413 | 422 => Cause::Refused,
        _ => Cause::Unclear,
    };
    Err(Setback { cause, failure: Failure::new(format!("{target} answered with status {status}")) })
}

fn partial_success(target: &WebTarget, body: &[u8]) -> Result<(), Setback> {
    let response: Value = serde_json::from_slice(body).unwrap_or_default();
    // The JSON mapping of Protocol Buffers has two spellings of a name, and two of a number.
    let field = |object: &Value, names: [&str; 2]| {
        names.iter().find_map(|name| object.get(name)).cloned().unwrap_or_default()
    };
    let partial = field(&response, ["partialSuccess", "partial_success"]);
    let count = field(&partial, ["rejectedLogRecords", "rejected_log_records"]);
    let count = count.as_u64().or_else(|| count.as_str()?.parse().ok()).unwrap_or(0);
    let message = field(&partial, ["errorMessage", "error_message"]);
    let message: String = message.as_str().unwrap_or_default().chars().take(MAX_MESSAGE).collect();
    if count > 0 {
        let failure = Failure::new(format!("{target} dropped {count} of the events: {message:?}"));
        return Err(Setback { cause: Cause::Dropped(count), failure });
    }
    if !message.is_empty() {
        eprintln!("warning: {target} took the events, and says {message:?}");
    }
    Ok(())
}

/// Waits until a pipe is empty. A write succeeds although the reader may never look at it.
async fn drain(pipe: &File) -> io::Result<()> {
    let has_unread = || rustix::io::ioctl_fionread(pipe).map(|bytes| bytes > 0);
    // The checked form would make the pipe non-blocking, also for other processes.
    let watched = Sender::from_file_unchecked(pipe.try_clone()?)?;
    while has_unread()? {
        tokio::time::sleep(PROGRAM_POLL).await;
        let ready = watched.ready(Interest::WRITABLE).await?;
        // The reader may have taken the rest just before it ended.
        if ready.is_write_closed() && has_unread()? {
            return Err(io::Error::other("the pipe's reader has ended before it read all events"));
        }
    }
    Ok(())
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

/// The most characters of a receiver's message that are printed.
const MAX_MESSAGE: usize = 300;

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
