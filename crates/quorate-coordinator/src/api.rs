//! The services of a coordinator. Each checks its caller, and hands the call to the part that does
//! the work.

pub mod audit;
pub(crate) mod authority;
pub(crate) mod backups;
pub(crate) mod board;
pub(crate) mod bundles;
pub(crate) mod custody;
pub(crate) mod distances;
pub mod healthcheck;
pub(crate) mod history;
pub mod keys;
pub(crate) mod log;
pub(crate) mod news;
pub mod observe;
pub mod orders;
pub(crate) mod releases;
pub(crate) mod schedules;
pub(crate) mod tls;
pub(crate) mod uses;
pub(crate) mod witnesses;
