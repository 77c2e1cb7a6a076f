//! The input of a command that converts data, and whether its output would replace that input.

use super::destination::{
    Content, Destination, STANDARD_STREAM, input_in_danger, is_same_file, replaced_file,
    stream_metadata,
};
use crate::failure::Failure;
use std::{
    fs::{File, Metadata},
    io::{self, Read, Seek},
    os::{fd::AsFd, unix::fs::FileTypeExt},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};
use zeroize::Zeroizing;

/// An open input, with the place of its output.
pub(crate) struct Input {
    from: File,
    out: Option<PathBuf>,
    origin: Origin,
    /// For a pipe: the rest of the output's old file, as long as the pipe has repeated that file.
    twin: Option<File>,
    /// Whether it is a pipe that has delivered nothing so far, while the output replaces a file.
    is_silent: bool,
    /// Whether the output could not restore this input, and so must never replace it.
    is_protected: bool,
}

/// The relation of an input to the file that the output replaces.
#[derive(Clone, Debug)]
pub(crate) enum Origin {
    /// No file is replaced, or another one.
    Elsewhere,
    /// The input is that file, under any name.
    Replaced { out: PathBuf, read: Box<Metadata> },
    /// The input is a pipe, which may come from that file.
    Piped {
        out: PathBuf,
        /// Set at the end of the pipe, if it has delivered exactly the file's content.
        is_copy: Arc<AtomicBool>,
    },
}

impl Origin {
    /// Returns the output's path if it would replace the input. For a pipe, only its end tells.
    pub(crate) fn replaced(&self) -> Option<&Path> {
        match self {
            Self::Elsewhere => None,
            Self::Replaced { out, .. } => Some(out),
            Self::Piped { out, is_copy } => is_copy.load(Ordering::Acquire).then_some(out),
        }
    }
}

impl Input {
    /// Opens a file, or stdin for `None` and `-`. `out` names the command's output likewise.
    pub(crate) fn open(path: Option<&Path>, out: Option<&Path>) -> Result<Self, Failure> {
        let name = named(path).unwrap_or(Path::new("stdin")).display();
        let failed = |error| Failure::io(&name, &error);
        let stdin = || io::stdin().as_fd().try_clone_to_owned().map(File::from);
        let mut from = named(path).map_or_else(stdin, File::open).map_err(failed)?;
        let read = from.metadata().map_err(failed)?;
        let is_device = read.file_type().is_char_device();
        let (origin, twin) = match out.zip(replaced_file(out)) {
            Some((out, old)) if is_same_file(&read, &old) => {
                // An earlier command on the same stdin has taken the beginning.
                if from.stream_position().map_err(failed)? > 0 {
                    return Err(input_in_danger(out));
                }
                (Origin::Replaced { out: out.to_owned(), read: Box::new(read) }, None)
            }
            Some((out, old)) if !read.is_file() && old.len() > 0 => {
                let origin = Origin::Piped { out: out.to_owned(), is_copy: Arc::default() };
                (origin, File::open(out).ok())
            }
            _ => (Origin::Elsewhere, None),
        };
        let is_silent = matches!(origin, Origin::Piped { .. }) && !is_device;
        Ok(Self {
            from,
            out: out.map(Path::to_owned),
            origin,
            twin,
            is_silent,
            is_protected: false,
        })
    }

    /// Makes reading fail at the end if the output would replace this input.
    pub(crate) fn protected(self) -> Self {
        Self { is_protected: true, is_silent: false, ..self }
    }

    pub(crate) fn origin(&self) -> Origin {
        self.origin.clone()
    }

    /// Opens the output. It replaces the input only if nobody has written to that in the meantime.
    pub(crate) fn output(&self, content: Content) -> Result<Destination, Failure> {
        let output = Destination::open(self.out.as_deref(), content)?;
        Ok(match &self.origin {
            Origin::Replaced { read, .. } => output.replacing(read),
            _ => output,
        })
    }

    /// Compares the next bytes of a pipe with the output's old file. No bytes mean its end.
    fn compare(&mut self, piped: &[u8]) {
        let Some(mut twin) = self.twin.take() else { return };
        let mut old = Zeroizing::new(vec![0; piped.len()]);
        if !piped.is_empty() {
            self.twin = (twin.read_exact(&mut old).is_ok() && *old == piped).then_some(twin);
        } else if let Origin::Piped { is_copy, .. } = &self.origin {
            is_copy.store(twin.read_exact(&mut [0]).is_err(), Ordering::Release);
        }
    }
}

impl Read for Input {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        if out.is_empty() {
            return Ok(0);
        }
        let length = self.from.read(out)?;
        self.compare(&out[..length]);
        self.is_silent &= length == 0;
        // In `decrypt F | encrypt --out F`, this is all that shows of the first command's failure.
        if let Some(out) = self.out.as_ref().filter(|_| self.is_silent) {
            let text = format!(
                "it is empty, as after a failed command, so {} is unchanged; if the input is meant \
                 to be empty, remove that file first",
                out.display()
            );
            return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
        }
        match self.origin.replaced() {
            Some(out) if self.is_protected && length == 0 => {
                Err(io::Error::new(io::ErrorKind::InvalidInput, input_in_danger(out).message))
            }
            _ => Ok(length),
        }
    }
}

/// Returns the file, if the output is written directly into the input, as after `>` or `>>`.
pub(crate) fn redirected_into(input: Option<&Path>, out: Option<&Path>) -> Option<Metadata> {
    let written = match named(out) {
        // `--out` may name the input, because it replaces the file only when the output is complete.
        Some(_) if replaced_file(out).is_some() => return None,
        Some(out) => out.metadata(),
        None => stream_metadata(io::stdout()),
    };
    let read = named(input).map_or_else(|| stream_metadata(io::stdin()), Path::metadata);
    read.ok().filter(|read| written.is_ok_and(|written| is_same_file(read, &written)))
}

/// Refuses an output that is written directly into the input.
pub(crate) fn refuse_redirection(input: Option<&Path>, out: Option<&Path>) -> Result<(), Failure> {
    if redirected_into(input, out).is_none() {
        return Ok(());
    }
    let (subject, name) = match named(input) {
        Some(path) => (path.display().to_string(), path.display().to_string()),
        None => ("one file".into(), "FILE".into()),
    };
    Err(Failure::usage(format!(
        "{subject} is the input and the output; after `>` the shell has emptied it already. Use \
         --out {name} to replace it"
    )))
}

fn named(path: Option<&Path>) -> Option<&Path> {
    path.filter(|path| path.as_os_str() != STANDARD_STREAM)
}
