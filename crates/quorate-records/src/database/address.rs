//! The URL of a database, as libpq reads it, and the protection of its connections.

use crate::{error::Error, timing::DATABASE_SILENCE};
use percent_encoding::percent_decode_str;
use quorate_client::file;
use rustls::{ClientConfig, RootCertStore, crypto::aws_lc_rs};
use std::{
    fmt,
    fs::File,
    net::IpAddr,
    path::{Path, PathBuf},
    sync::Arc,
};
use tokio_postgres::{
    Config,
    config::{Host, SslMode, TargetSessionAttrs},
};
use zeroize::Zeroizing;

/// A parsed URL. It prints hosts and database alone.
pub(crate) struct Address {
    config: Config,
    authorities: Option<PathBuf>,
    password_file: Option<PathBuf>,
}

impl Address {
    pub(crate) fn parse(url: &str) -> Result<Self, Error> {
        // The driver's errors can quote a part of the URL, which may be the password.
        let malformed = || Error::Setting(FORM.into());
        if !url.starts_with("postgres://") && !url.starts_with("postgresql://") {
            return Err(malformed());
        }
        let (base, query) = url.split_once('?').unwrap_or((url, ""));
        let (mut mode, mut authorities, mut password_file) = (None, None, None);
        let mut others = Vec::new();
        // The driver knows neither these files nor the modes that verify.
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').ok_or_else(malformed)?;
            let path = || PathBuf::from(&*percent_decode_str(value).decode_utf8_lossy());
            match name {
                "sslmode" => mode = Some(value),
                "sslrootcert" => authorities = Some(path()),
                "password_file" => password_file = Some(path()),
                _ => others.push(pair),
            }
        }
        let url = Zeroizing::new(format!("{base}?{}", others.join("&")));
        let mut config: Config = url.parse().map_err(|_| malformed())?;
        // With an unescaped `@` in the password, the host's name would begin with the rest of it.
        let is_odd = |host: &Host| matches!(host, Host::Tcp(name) if name.contains('@'));
        let hosts = config.get_hosts();
        if hosts.is_empty() || hosts.iter().any(is_odd) || config.get_dbname().is_none() {
            return Err(malformed());
        }
        let is_local = hosts.iter().all(is_local)
            && config.get_hostaddrs().iter().all(IpAddr::is_loopback)
            && authorities.is_none();
        config.ssl_mode(match mode {
            Some("disable") => SslMode::Disable,
            None | Some("allow" | "prefer") if is_local => SslMode::Disable,
            None | Some("allow" | "prefer" | "require" | "verify-ca" | "verify-full") => {
                SslMode::Require
            }
            Some(_) => return Err(Error::Setting("sslmode is verify-full or disable".into())),
        });
        // A standby could lack a revocation that has been acknowledged.
        config.target_session_attrs(TargetSessionAttrs::ReadWrite);
        if config.get_connect_timeout().is_none() {
            // This leaves time for a second and a third host.
            config.connect_timeout(DATABASE_SILENCE / 3);
        }
        if config.get_application_name().is_none() {
            config.application_name("quorate");
        }
        let authorities = authorities.filter(|path| path != Path::new("system"));
        Ok(Self { config, authorities, password_file })
    }

    /// Reads the files that the URL names.
    pub(super) fn load(&self) -> Result<(Config, ClientConfig), Error> {
        let wrong = |error: &dyn fmt::Display| Error::Setting(format!("{self}: {error}"));
        let mut config = self.config.clone();
        if let Some(path) = &self.password_file {
            let exposure = File::open(path).and_then(|file| quorate_host::exposure(&file));
            let failed = |error: &dyn fmt::Display| wrong(&format!("{}: {error}", path.display()));
            if let Some(exposed) = exposure.map_err(|error| failed(&error))? {
                return Err(failed(&exposed));
            }
            let text = file::read_text(path, MAX_PASSWORD).map_err(|error| wrong(&error))?;
            config.password(text.lines().next().unwrap_or_default());
        } else if config.get_password().is_none()
            && let Ok(password) = std::env::var("PGPASSWORD").map(Zeroizing::new)
        {
            config.password(&*password);
        }
        let tls = if config.get_ssl_mode() == SslMode::Disable {
            // It is never used, so the machine needs no authorities.
            ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
                .with_safe_default_protocol_versions()
                .map_err(|error| wrong(&error))?
                .with_root_certificates(RootCertStore::empty())
                .with_no_client_auth()
        } else {
            quorate_rpc::web::client_tls(self.authorities.as_deref())
                .map_err(|error| wrong(&error))?
        };
        Ok((config, tls))
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ports = self.config.get_ports();
        let hosts = self.config.get_hosts().iter().enumerate().map(|(at, host)| {
            let port = ports.get(at).or(ports.first()).copied().unwrap_or(5432);
            match host {
                Host::Tcp(name) => format!("{name}:{port}"),
                Host::Unix(path) => format!("{}:{port}", path.display()),
            }
        });
        let hosts = hosts.collect::<Vec<_>>().join(",");
        write!(f, "postgres://{hosts}/{}", self.config.get_dbname().unwrap_or_default())
    }
}

fn is_local(host: &Host) -> bool {
    match host {
        Host::Tcp(name) => {
            name == "localhost" || name.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
        }
        Host::Unix(_) => true,
    }
}

const FORM: &str = "a database is postgres://USER@HOST[:PORT]/NAME, with options such as \
                    ?password_file=FILE&sslrootcert=FILE; escape @ / ? # % in a password";
/// Bytes of a file with a password, which may be a cloud's token.
const MAX_PASSWORD: u64 = 64 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_local_or_stated_connections_lack_tls() {
        for (url, mode) in [
            ("postgres://u@db.example/q", SslMode::Require),
            ("postgres://u@db.example/q?sslmode=prefer", SslMode::Require),
            ("postgres://u@localhost,db.example/q", SslMode::Require),
            ("postgres://u@localhost/q?hostaddr=192.0.2.1", SslMode::Require),
            ("postgres://u@localhost/q?sslrootcert=ca.pem", SslMode::Require),
            ("postgresql://u@127.0.0.1/q?sslmode=verify-full", SslMode::Require),
            ("postgres://u@db.example/q?sslmode=disable", SslMode::Disable),
            ("postgres://u@[::1]:5433/q", SslMode::Disable),
            ("postgres:///q?host=/run/postgresql", SslMode::Disable),
        ] {
            assert_eq!(Address::parse(url).unwrap().config.get_ssl_mode(), mode, "{url}");
        }
    }

    #[test]
    fn no_password_is_printed() {
        for url in [
            "postgres://u:hunter2@db/q",
            "postgres://u@db/q?password=hunter2",
            "postgres://u:a@hunter2@db/q",
            "postgres://u:a?hunter2=b@db/q",
            "postgres://u:hunter2/db",
            "mysql://u:hunter2@db/q",
        ] {
            let text = Address::parse(url).map_or_else(|e| e.to_string(), |ok| ok.to_string());
            assert!(!text.contains("hunter2"), "{text}");
        }
    }
}
