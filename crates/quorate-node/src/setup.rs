//! A node's home and its process, before the node serves: settings, identity, enrolment, and the
//! administrator's probe. This folder keeps no state in memory. The crate's root exports its
//! modules.

pub mod config;
pub mod enrol;
pub mod founding;
pub mod harden;
pub mod home;
pub mod init;
pub mod kek;
#[doc(hidden)]
pub mod kek_command;
#[doc(hidden)]
pub mod own_freezes;
pub mod probe;
pub(crate) mod receiving;
#[doc(hidden)]
pub mod release;
pub(crate) mod restrictions;
#[doc(hidden)]
pub mod succession;
