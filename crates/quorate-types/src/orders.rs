//! What operators order, with a module for each large action.

pub mod access;
pub mod action;
pub mod cluster_bundle;
pub mod demands;
pub mod export;
pub mod fork;
pub mod group;
pub mod history;
pub mod import;
pub mod key_state;
pub mod mandate;
pub mod order;
pub mod order_buckets;
pub mod reshare;
pub mod rights;
pub mod rotate;
pub mod terms;
pub mod version_deletion;
