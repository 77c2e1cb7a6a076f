//! The paths that earlier releases made public. They forward to the code of the command, which uses
//! nothing from here.

#![allow(missing_docs, reason = "the items that these forward to have the documentation")]

#[macro_use]
mod mirror;

pub mod args;
pub mod cmd;
pub mod compose;
pub mod findings;
mod line;
pub mod output;
mod own;
pub mod signature;

pub use self::line::run;
pub use crate::io::{armored, destination, partial, text_stream};
pub use crate::{
    commands::cluster::init::layout,
    lab::{floor, local},
};

use self::{args::*, line::context};
use crate::{failure::Failure, lab};

/// Converts released arguments to the private ones.
fn convert<Own>(args: &(impl Clone + Into<Own>)) -> Own {
    args.clone().into()
}

pub mod bench {
    use super::{output::Report, *};

    pub async fn run(global: &Global, args: &Bench) -> Result<Report, Failure> {
        Ok(lab::bench::run(&context(global), &convert(args)).await?.into())
    }
}

pub mod demo {
    use super::*;
    use crate::context::Context;
    use quorate_types::Purpose;
    use std::path::PathBuf;

    pub async fn run(args: &Demo) -> Result<(), Failure> {
        Ok(lab::demo::run(&convert(args)).await?)
    }

    pub fn operator(home: PathBuf) -> Global {
        Context::from_home(home).into()
    }

    pub fn key_create(name: &str) -> KeyCreate {
        lab::new_key(name, Purpose::Decrypt, None).key.into()
    }
}

pub mod dev {
    use super::*;

    pub async fn run(global: &Global, args: &Dev) -> Result<(), Failure> {
        Ok(lab::dev::run(&context(global), &convert(args)).await?)
    }
}

pub mod session {
    use super::{Failure, Global, context};
    use quorate_client::{Client, Home, IdentityKey, Operator};
    use std::path::PathBuf;
    use zeroize::Zeroizing;

    pub fn ask_passphrase(prompt: &str) -> Result<Zeroizing<Vec<u8>>, Failure> {
        Ok(crate::context::ask_passphrase(prompt)?)
    }

    pub fn identity(home: &Home) -> Result<IdentityKey, Failure> {
        Ok(crate::context::identity(home)?)
    }

    pub fn home_dir(global: &Global) -> Result<PathBuf, Failure> {
        Ok(context(global).home_dir()?)
    }

    pub fn home(global: &Global) -> Result<Home, Failure> {
        Ok(context(global).home()?)
    }

    pub fn client(global: &Global) -> Result<Client, Failure> {
        Ok(context(global).client()?)
    }

    pub fn operator(global: &Global) -> Result<Operator, Failure> {
        Ok(context(global).operator()?)
    }
}

pub mod text_file {
    use crate::{failure::Failure, io::text_file as own};
    use quorate_types::{Format, armor::Title};
    use std::path::Path;
    use zeroize::Zeroizing;

    pub fn read(path: &Path) -> Result<Zeroizing<String>, Failure> {
        Ok(own::read(path)?)
    }

    pub fn read_armored<F: Format>(title: Title, path: &Path) -> Result<F, Failure> {
        Ok(own::read_armored(title, path)?)
    }

    pub fn write(path: &Path, text: &str) -> Result<(), Failure> {
        Ok(own::write(path, text)?)
    }

    pub fn write_secret(path: &Path, bytes: &[u8]) -> Result<(), Failure> {
        Ok(own::write_secret(path, bytes)?)
    }
}
