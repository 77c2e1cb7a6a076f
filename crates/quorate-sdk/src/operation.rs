//! The operations of a client, one module each. An operation builds its items, checks the nodes'
//! partials and combines them; [`crate::request`] does everything in between.

pub(crate) mod datakey;
pub(crate) mod decrypt;
pub(crate) mod derive;
pub(crate) mod ecdsa;
pub(crate) mod encrypt;
pub(crate) mod rsa;
pub(crate) mod sign;
pub(crate) mod wrap;
