//! Wakes an event loop through a socket, without entering the interpreter.

use crate::process::{Local, Threads, lock};
use pyo3::prelude::*;
use std::{
    io::{Read, Write},
    mem,
    os::{fd::AsRawFd, unix::net::UnixStream},
    sync::{Arc, Mutex},
};

/// A file descriptor that is readable while calls have events for a loop.
#[pyclass(frozen, module = "quorate._native")]
pub(crate) struct Bell(pub(crate) Local<Arc<Wire>>);

/// Both ends of the socket live equally long, so no write causes `SIGPIPE`.
pub(crate) struct Wire {
    reader: UnixStream,
    writer: UnixStream,
    /// The socket holds one byte exactly while this is not empty.
    tokens: Mutex<Vec<u64>>,
}

#[pymethods]
impl Bell {
    #[new]
    fn new() -> PyResult<Self> {
        let (reader, writer) = UnixStream::pair()?;
        reader.set_nonblocking(true)?;
        let wire = Wire { reader, writer, tokens: Mutex::default() };
        Ok(Self(Local::new(Threads::running()?, Arc::new(wire))))
    }

    /// Returns whether the bell belongs to a runtime that this process no longer has.
    fn is_lost(&self) -> bool {
        self.0.get().is_none()
    }

    fn fileno(&self) -> i32 {
        self.0.get_unchecked().map_or(-1, |wire| wire.reader.as_raw_fd())
    }

    /// Returns the tokens of the calls that have rung since the last time.
    fn rung(&self) -> Vec<u64> {
        let Some(wire) = self.0.get() else { return Vec::new() };
        let mut tokens = lock(&wire.tokens);
        // A loop may also call this when there is nothing to read.
        let _ = (&wire.reader).read_exact(&mut [0]);
        mem::take(&mut *tokens)
    }
}

impl Wire {
    pub(crate) fn ring(&self, token: u64) {
        let mut tokens = lock(&self.tokens);
        if tokens.is_empty() {
            // An empty socket with an open peer takes one byte.
            let _ = (&self.writer).write_all(&[0]);
        }
        tokens.push(token);
    }
}
