//! The commands that try a cluster out: `demo`, `dev`, `drill` and `bench`.

pub(crate) mod bench;
pub(crate) mod demo;
pub(crate) mod dev;
pub(crate) mod drill;
pub mod floor;
pub mod local;
mod signing;
mod total_loss;

use crate::commands::key::create::{Create, KeyCreate};
use quorate_types::{Purpose, Suite};

/// The arguments of `key create NAME --client client --yes`, for the client of a local cluster.
pub(crate) fn new_key(name: &str, purpose: Purpose, suite: Option<Suite>) -> Create {
    let key = KeyCreate {
        name: name.to_owned(),
        purpose: Some(purpose),
        client: vec!["client".to_owned()],
        suite: suite.into(),
        yes: true,
        ..KeyCreate::default()
    };
    Create { key, ..Create::default() }
}
