//! The operations of a client, one module each. An operation builds its items, checks the nodes'
//! partials and combines them; [`crate::request`] does everything in between.

// Rustdoc lists the methods of `Client` in this order; see `lib.rs`.
pub(crate) mod encrypt;

pub(crate) mod decrypt;
pub(crate) mod each;
mod required_key;
pub(crate) mod stream;

pub(crate) mod datakey;
pub(crate) mod sign;

pub(crate) mod ecdsa;
pub(crate) mod rsa;
pub mod signer;

pub(crate) mod derive;
pub(crate) mod wrap;

pub(crate) mod any_version;
pub(crate) mod versions;
