//! The files, streams and terminal of a command. Nothing here contacts the cluster.

pub mod armored;
pub mod destination;
pub(crate) mod hangup;
pub(crate) mod input;
pub(crate) mod jsonl;
pub(crate) mod output;
pub(crate) mod pace;
pub(crate) mod page;
pub mod partial;
pub(crate) mod passphrase;
pub(crate) mod prompt;
pub(crate) mod text_file;
pub mod text_stream;
