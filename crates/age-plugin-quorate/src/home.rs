//! The client that an identity points to.

use crate::{Error, Identity, connection::Connection};
use quorate_sdk::{
    Claims, Client, Home, HomeError, JOURNAL_VARIABLE, STATE_VARIABLE, Zeroizing, file,
};
use std::{
    env,
    path::{Path, PathBuf},
};

/// Opens the client, and asks through age for its passphrase if it has one.
pub(crate) fn open_client(identity: &Identity, age: &mut Connection<'_>) -> Result<Client, Error> {
    client(&find_home(identity)?, Some(age))
}

/// Opens the client of a home. Without `age`, a passphrase can come only from a file.
pub(crate) fn client(home: &Home, age: Option<&mut Connection<'_>>) -> Result<Client, Error> {
    let mut builder = Client::builder().home(home.dir());
    if home.is_sealed()? {
        builder = builder.passphrase(passphrase(home, age)?.as_slice());
    }
    // age passes no options to a plugin.
    if is_set("QUORATE_DIRECT") {
        builder = builder.direct();
    }
    let claims = Claims::from_pairs([("gateway", "age")]).expect("is within the limits");
    Ok(builder.build()?.with_claims(claims))
}

/// Returns the home of an identity's cluster.
pub(crate) fn find_home(identity: &Identity) -> Result<Home, Error> {
    refuse_relative_state()?;
    // The variable comes first, so that one identity file works on machines with other paths.
    let result =
        variable("QUORATE_HOME").and_then(|dir| open(identity, &dir.ok_or(Error::NoHome)?));
    match (result, identity.home()) {
        // The variable may be meant for another cluster, or only for the command `quorate`.
        (Err(Error::NoHome | Error::OtherCluster(_) | Error::RelativePath(_)), Some(dir)) => {
            open(identity, dir)
        }
        // If neither home opens, the variable's is the one that the user has tried to choose.
        (Err(error @ Error::Home(_)), Some(dir)) => open(identity, dir).or(Err(error)),
        (result, _) => result,
    }
}

/// Returns a sender's home of an identity's cluster, if there is one where `quorate` would look. A
/// home that does not open may be that one, so it is an error.
pub(crate) fn senders_home(identity: &Identity) -> Result<Option<Home>, Error> {
    let usual = env::home_dir().map(|dir| dir.join(".quorate"));
    let usual = usual.filter(|dir| dir.is_absolute() && dir.exists());
    let named = variable("QUORATE_HOME")?;
    for dir in named.iter().chain(&usual) {
        refuse_relative_state()?;
        match open(identity, dir) {
            Err(Error::OtherCluster(_)) => {}
            Err(Error::Home(HomeError::Absent(_))) if Some(dir) != named.as_ref() => {}
            result => return result.map(Some),
        }
    }
    Ok(None)
}

/// Returns whether a switch in the environment is on.
pub(crate) fn is_set(name: &str) -> bool {
    env::var_os(name).is_some_and(|value| value == "1" || value == "true")
}

/// The SDK reads these variables itself, and would accept a relative path.
fn refuse_relative_state() -> Result<(), Error> {
    variable(STATE_VARIABLE)?;
    variable(JOURNAL_VARIABLE).map(drop)
}

fn open(identity: &Identity, dir: &Path) -> Result<Home, Error> {
    let home = Home::open(dir)?;
    // The identity of `age -j quorate` names no cluster, and accepts any home.
    if identity.key.as_ref().is_some_and(|(cluster, _)| cluster != home.cluster().fingerprint()) {
        return Err(Error::OtherCluster(dir.to_owned()));
    }
    Ok(home)
}

fn passphrase(home: &Home, age: Option<&mut Connection<'_>>) -> Result<Zeroizing<Vec<u8>>, Error> {
    if let Some(path) = variable("QUORATE_PASSPHRASE_FILE")? {
        let text = file::read_text(&path, MAX_PASSPHRASE_FILE)?;
        return Ok(Zeroizing::new(text.lines().next().unwrap_or_default().into()));
    }
    let prompt = format!("Passphrase for {}:", home.dir().display());
    match age.ok_or(Error::NoPassphrase)?.call("request-secret", prompt.as_bytes()) {
        Ok(answer) if answer.words() == ["ok"] => Ok(answer.body),
        // age answers `fail` if it cannot ask the user.
        _ => Err(Error::NoPassphrase),
    }
}

fn variable(name: &'static str) -> Result<Option<PathBuf>, Error> {
    match env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from) {
        // age starts plugins in the temporary directory, where another user could plant a home.
        Some(path) if path.is_relative() => Err(Error::RelativePath(name)),
        path => Ok(path),
    }
}

/// The largest passphrase file in bytes. Only its first line counts.
const MAX_PASSPHRASE_FILE: u64 = 64 * 1024;
