//! The commands that protect data: `encrypt`, `decrypt`, `reencrypt`, `datakey` and `derive`.

pub(crate) mod crypt;
pub(crate) mod datakey;
pub(crate) mod derive;
mod oaep;
mod records;
mod sealing;
