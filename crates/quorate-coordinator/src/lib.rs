//! A Quorate coordinator: gathers quorums, holds no share.
//!
//! A coordinator relays signed requests and sealed answers, picks nodes, and conducts ceremonies.
//! It is trusted for liveness only: it cannot read a result, forge a request, swap a public key or
//! complete an operation. Its binary has no code that could read a share, which a test of the
//! dependency graph checks.
//!
//! [`Coordinator`] starts the services [`keys`], [`orders`] and [`audit`], and the background tasks
//! that visit nodes, compare rosters and run schedules. Each subject has a part with its own
//! state, and [`state::State`] puts the parts together.

mod api;
mod backup;
mod catch_up;
mod ceremony;
mod clock;
mod cooling;
mod cosigning;
mod custody;
mod execution;
mod home;
#[doc(hidden)]
pub mod join;
mod key;
pub mod metrics;
mod nodes;
mod order;
mod paging;
mod pairing;
mod readers;
mod relay;
mod releases;
mod rooms;
pub mod schedule;
pub mod server;
pub mod state;
#[cfg(test)]
mod tests;
pub mod timing;

pub use api::{audit, healthcheck, keys, observe, orders};
pub use config::{Config, LogFormat};
pub use home::{config, founding, init};
pub use key::records;
pub use nodes::postman;
pub use schedule::OVERDUE_DETAIL;
pub use server::{Coordinator, StartError};
