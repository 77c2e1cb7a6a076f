//! Backups and recoveries from end to end, with a trusted dealer for the past and model nodes.

#![allow(clippy::unwrap_used)] // clippy.toml spares test functions, not their fixtures

mod backups;
mod effects;
mod formats;
mod history;
mod hybrid;
mod inputs;
mod late;
mod liars;
mod mandates;
mod nodes;
mod parcels;
mod plans;
mod rsa;
mod runs;
mod seating;
mod secrecy;
mod sources;
mod terms;
mod world;
