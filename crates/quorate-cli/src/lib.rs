//! The command `quorate`, for operators and users of a cluster.
//!
//! Only the command line is meant for use. Programs use the SDKs; the items here stay for
//! those that were written for an earlier release.
//!
//! [`program`] parses the command line, and starts a handler in `commands`, `lab` or `console`. A
//! handler takes its arguments and the `Context`, which opens the home. It formats results with
//! [`render`], and returns a `Report` or a `Failure`.

#![cfg_attr(
    test,
    allow(dead_code, unreachable_pub, unused_imports, reason = "`compat` is left out")
)]

// Its `eprintln!` and `eprint!` escape what a terminal would not show. They also survive a closed
// stderr: `2>&1 | head` must not end a command half-way.
#[macro_use]
extern crate quorate_host;

#[allow(missing_docs, reason = "doc comments on arguments are the help text")]
mod commands;
// The compiler generates code for every `pub async fn`, and those of this module reach all commands.
// Unit tests call none of them; `tests/released.rs` does.
#[cfg(not(test))]
mod compat;
#[allow(missing_docs, reason = "doc comments on arguments are the help text")]
mod console;
mod context;
mod error;
pub mod failure;
mod io;
#[allow(missing_docs, reason = "doc comments on arguments are the help text")]
mod lab;
mod ordering;
pub mod program;
pub mod render;
pub mod time;
mod timing;

#[cfg(not(test))]
#[doc(hidden)]
pub use compat::{
    args, armored, bench, cmd, compose, demo, destination, dev, findings, floor, layout, local,
    output, partial, run, session, signature, text_file, text_stream,
};
