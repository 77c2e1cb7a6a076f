//! Wakes an event loop through a socket, without entering the interpreter.

use crate::process::lock;
use pyo3::prelude::*;
use std::{
    io::{Read, Write},
    mem,
    os::{fd::AsRawFd, unix::net::UnixStream},
    sync::{Arc, Mutex},
};

/// A file descriptor that is readable while calls have events for a loop.
#[pyclass(frozen, module = "quorate._native")]
pub(crate) struct Bell(pub(crate) Arc<Wire>);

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
        Ok(Self(Arc::new(Wire { reader, writer, tokens: Mutex::default() })))
    }

    fn fileno(&self) -> i32 {
        self.0.reader.as_raw_fd()
    }

    /// Returns the tokens of the calls that have rung since the last time.
    fn rung(&self) -> Vec<u64> {
        let mut tokens = lock(&self.0.tokens);
        // A loop may also call this when there is nothing to read.
        let _ = (&self.0.reader).read_exact(&mut [0]);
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
