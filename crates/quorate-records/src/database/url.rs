//! The syntax of libpq's URLs: every part is an option, and the last value of an option counts.

use crate::error::Error;
use percent_encoding::percent_decode_str;
use zeroize::Zeroizing;

/// The options of a URL in their order. The values are still percent-encoded.
pub(super) struct Options(Vec<(String, Zeroizing<String>)>);

impl Options {
    pub(super) fn parse(url: &str) -> Result<Self, Error> {
        let rest = url.strip_prefix("postgres://").or_else(|| url.strip_prefix("postgresql://"));
        let rest = rest.ok_or_else(malformed)?;
        let (login, rest) =
            rest.split_once('@').filter(|(login, _)| is_login(login)).unwrap_or(("", rest));
        let (place, query) = split(rest, '?');
        // With an unescaped `@` in the password, the host's name would begin with the rest of it.
        if place.contains('@') {
            return Err(malformed());
        }
        let ((user, password), (servers, database)) = (split(login, ':'), split(place, '/'));
        let servers: Option<(Vec<_>, Vec<_>)> = servers.split(',').map(host_and_port).collect();
        let (hosts, ports) = servers.ok_or_else(malformed)?;
        let (hosts, ports) = (hosts.join(","), ports.join(","));
        let mut pairs = vec![("user", user), ("password", password), ("dbname", database)];
        pairs.extend([("host", &*hosts), ("port", &*ports)]);
        pairs.retain(|(_, value)| !value.is_empty());
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let pair = if pair == "ssl=true" { "sslmode=require" } else { pair };
            pairs.push(pair.split_once('=').ok_or_else(malformed)?);
        }
        let own = |(name, value): (&str, &str)| (decode(name), Zeroizing::new(value.to_owned()));
        Ok(Self(pairs.into_iter().map(own).collect()))
    }

    /// Adds the options that the URL lacks and a variable has. None of them concerns TLS.
    pub(super) fn complete(&mut self, variable: impl Fn(&str) -> Option<String>) {
        for (name, variable_name) in VARIABLES {
            if self.all(name).next().is_none()
                && let Some(value) = variable(variable_name)
            {
                self.0.push((name.into(), value.replace('%', "%25").into()));
            }
        }
    }

    /// Returns an option's value, unless that is empty.
    pub(super) fn get(&self, name: &str) -> Option<String> {
        self.all(name).next_back().filter(|value| !value.is_empty())
    }

    /// Returns the entries of an option that is a list.
    pub(super) fn list(&self, name: &str) -> Vec<String> {
        self.get(name).iter().flat_map(|list| list.split(',')).map(str::to_owned).collect()
    }

    /// Returns an option's values, also those that a later one replaces.
    pub(super) fn all(&self, name: &str) -> impl DoubleEndedIterator<Item = String> {
        self.encoded().filter(move |(own, _)| *own == name).map(|(_, value)| decode(value))
    }

    pub(super) fn password(&self) -> Option<Zeroizing<Vec<u8>>> {
        let (_, value) = self.encoded().rfind(|(name, _)| *name == "password")?;
        Some(Zeroizing::new(percent_decode_str(value).collect()))
    }

    pub(super) fn refusal(&self, name: &str) -> Error {
        // Before an `@`, the name may be the rest of a password with a `?`.
        if self.encoded().any(|(name, value)| name.contains('@') || value.contains('@')) {
            return malformed();
        }
        Error::Setting(format!("the database's option {name} is wrong or not supported"))
    }

    pub(super) fn encoded(&self) -> impl DoubleEndedIterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }
}

/// Returns an error that quotes no part of the URL, since any part may be the password.
pub(super) fn malformed() -> Error {
    Error::Setting(FORM.into())
}

/// Returns whether the text before a URL's first `@` is a user and a password. As in libpq, they may
/// have a `?`, but `HOST:PORT?NAME=VALUE` is an option whose value has the `@`.
fn is_login(text: &str) -> bool {
    let Some((servers, query)) = text.split_once('?') else { return true };
    let is_port = |port: &str| port.is_empty() || decode(port).trim().parse::<u16>().is_ok();
    let is_server = |server| host_and_port(server).is_some_and(|(_, port)| is_port(port));
    let is_option = query.contains('=') && servers.split(',').all(is_server);
    !is_option && !text.contains('/')
}

fn host_and_port(server: &str) -> Option<(&str, &str)> {
    let Some(bracketed) = server.strip_prefix('[') else { return Some(split(server, ':')) };
    let (host, rest) = bracketed.split_once(']').filter(|(host, _)| !host.is_empty())?;
    Some((host, if rest.is_empty() { rest } else { rest.strip_prefix(':')? }))
}

fn split(text: &str, separator: char) -> (&str, &str) {
    text.split_once(separator).unwrap_or((text, ""))
}

fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

const FORM: &str = "a database is postgres://USER@HOST[:PORT]/NAME, with options such as \
                    ?password_file=FILE&sslrootcert=FILE; escape @ / ? # % in a password";
const VARIABLES: [(&str, &str); 6] = [
    ("host", "PGHOST"),
    ("hostaddr", "PGHOSTADDR"),
    ("port", "PGPORT"),
    ("dbname", "PGDATABASE"),
    ("connect_timeout", "PGCONNECT_TIMEOUT"),
    ("target_session_attrs", "PGTARGETSESSIONATTRS"),
];
