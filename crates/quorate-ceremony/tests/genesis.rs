//! Genesis and import with real steps and a real conductor, among honest and hostile parties.

mod coordinator;
mod formats;
mod happy;
mod identity;
mod import;
mod members;
mod orders;
mod random;
mod restart;
mod split;
