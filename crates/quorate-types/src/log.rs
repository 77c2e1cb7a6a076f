//! The entries of a node's audit log, and what the node states about them.

pub mod audit_entry;
pub mod digests;
pub mod log_receipt;
pub mod log_statement;
pub mod tally;
pub mod uses;
