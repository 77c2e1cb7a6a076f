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
    time::Duration,
};
use tokio_postgres::{
    Config,
    config::{Host, SslMode},
};
use zeroize::Zeroizing;

/// A parsed URL. It prints hosts and database alone.
pub(crate) struct Address {
    config: Config,
    authorities: Option<PathBuf>,
    password_file: Option<PathBuf>,
    /// The limit for each host.
    pub(super) connect_timeout: Duration,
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
        let (mut others, mut unknown) = (Vec::new(), None);
        // The driver knows neither these files nor the modes that verify.
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').ok_or_else(malformed)?;
            let path = || PathBuf::from(&*percent_decode_str(value).decode_utf8_lossy());
            match name {
                "sslmode" => mode = Some(value),
                "sslrootcert" => authorities = Some(path()),
                "password_file" => password_file = Some(path()),
                // The store decides these itself.
                "target_session_attrs" | "client_encoding" | "gssencmode" => {}
                _ if name.starts_with("keepalives") => {}
                _ if format!("postgres:///?{pair}").parse::<Config>().is_ok() => others.push(pair),
                _ => unknown = Some(name),
            }
        }
        let url = Zeroizing::new(format!("{base}?{}", others.join("&")));
        let mut config: Config = url.parse().map_err(|_| malformed())?;
        // With an unescaped `@` in the password, the host's name would begin with the rest of it.
        let hosts = config.get_hosts();
        if hosts.is_empty() || base.matches('@').count() > 1 || config.get_dbname().is_none() {
            return Err(malformed());
        }
        if let Some(name) = unknown {
            return Err(Error::Setting(format!(
                "the database's option {name} is wrong or not supported"
            )));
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
        // The default leaves time for a second and a third host.
        let connect_timeout = config.get_connect_timeout().copied().unwrap_or(DATABASE_SILENCE / 3);
        let authorities = authorities.filter(|path| path != Path::new("system"));
        Ok(Self { config, authorities, password_file, connect_timeout })
    }

    /// Returns the options for the server, which may choose a schema.
    pub(crate) fn options(&self) -> Option<&str> {
        self.config.get_options()
    }

    /// Reads the files that the URL names, and returns the settings for each host.
    pub(super) fn load(&self) -> Result<(Vec<Config>, ClientConfig), Error> {
        let wrong = |error: &dyn fmt::Display| Error::Setting(format!("{self}: {error}"));
        let mut config = self.config.clone();
        if let Some(path) = &self.password_file {
            let exposure = File::open(path).and_then(|file| quorate_host::exposure(&file));
            let failed = |error: &dyn fmt::Display| wrong(&format!("{}: {error}", path.display()));
            if let Some(exposed) = exposure.map_err(|error| failed(&error))? {
                return Err(failed(&exposed));
            }
            let text = file::read_text(path, MAX_PASSWORD).map_err(|error| wrong(&error))?;
            let password = text.lines().next().filter(|line| !line.is_empty());
            config.password(password.ok_or_else(|| failed(&"its first line is empty"))?);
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
        Ok(((0..config.get_hosts().len()).map(|at| single_host(&config, at)).collect(), tls))
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hosts = self.config.get_hosts().iter().enumerate().map(|(at, host)| {
            let port = port(&self.config, at);
            match host {
                Host::Tcp(name) => format!("{name}:{port}"),
                Host::Unix(path) => format!("{}:{port}", path.display()),
            }
        });
        let hosts = hosts.collect::<Vec<_>>().join(",");
        write!(f, "postgres://{hosts}/{}", self.config.get_dbname().unwrap_or_default())
    }
}

fn single_host(all: &Config, at: usize) -> Config {
    let mut one = Config::new();
    match &all.get_hosts()[at] {
        Host::Tcp(name) => one.host(name),
        Host::Unix(path) => one.host_path(path),
    };
    one.port(port(all, at)).application_name(all.get_application_name().unwrap_or("quorate"));
    one.ssl_mode(all.get_ssl_mode()).ssl_negotiation(all.get_ssl_negotiation());
    one.channel_binding(all.get_channel_binding());
    all.get_hostaddrs().get(at).map(|address| one.hostaddr(*address));
    all.get_user().map(|user| one.user(user));
    all.get_password().map(|password| one.password(password));
    all.get_dbname().map(|name| one.dbname(name));
    all.get_options().map(|options| one.options(options));
    one
}

fn port(config: &Config, host: usize) -> u16 {
    let ports = config.get_ports();
    ports.get(host).or(ports.first()).copied().unwrap_or(5432)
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
            "postgres://u:a@b/hunter2@db/q",
            "host=db password=hunter2",
            "u:hunter2@db/q",
            "mysql://u:hunter2@db/q",
        ] {
            let mut text = Address::parse(url).map_or_else(|e| e.to_string(), |ok| ok.to_string());
            text += &crate::Location::from(PathBuf::from(url)).to_string();
            assert!(!text.contains("hunter2"), "{text}");
        }
    }
}
