//! The URL of a database, as libpq reads it, and the protection of its connections.

use super::url::{Options, malformed};
use crate::{error::Error, timing::CONNECT_WAIT};
use quorate_rpc::web;
use quorate_sdk::file;
use rustls::{ClientConfig, RootCertStore, crypto::aws_lc_rs};
use std::{fmt, fs::File, net::IpAddr, path::PathBuf, sync::Arc, time::Duration};
use tokio_postgres::{
    Config,
    config::{Host, SslMode, SslNegotiation},
};
use zeroize::Zeroizing;

/// A parsed URL. It prints hosts and database alone.
pub(crate) struct Address {
    /// The settings that all servers share.
    config: Config,
    pub(super) servers: Vec<Server>,
    pub(super) tls: Tls,
    password_file: Option<PathBuf>,
    /// The limit for each server.
    pub(super) connect_timeout: Duration,
    /// Whether a read-only primary is refused. One that was replaced lacks the newest revocations.
    pub(super) needs_writes: bool,
    /// The names of the options that have no effect.
    pub(crate) ignored: Vec<String>,
}

/// An entry of the list of hosts.
pub(super) struct Server {
    /// A name, an address, or the folder of a Unix socket.
    pub(super) host: String,
    /// The address that replaces the host's look-up.
    pub(super) address: Option<IpAddr>,
    pub(super) port: u16,
}

/// The protection of connections over TCP.
pub(super) enum Tls {
    Off,
    /// The certificate names the host, and comes from these authorities or the system's.
    Named(Option<PathBuf>),
    /// Any certificate of these authorities is accepted.
    AnyName(PathBuf),
}

impl Address {
    pub(crate) fn parse(url: &str) -> Result<Self, Error> {
        let mut options = Options::parse(url)?;
        options.complete(|name| std::env::var(name).ok());
        let (servers, tls) = (servers(&options)?, Tls::new(&options)?);
        let database =
            options.get("dbname").or_else(|| options.get("user")).ok_or_else(malformed)?;
        let (mut config, ignored) = driver_settings(&options, &tls)?;
        config.dbname(database);
        config.ssl_mode(if matches!(tls, Tls::Off) { SslMode::Disable } else { SslMode::Require });
        Ok(Self {
            password_file: options.all("password_file").next_back().map(PathBuf::from),
            connect_timeout: config.get_connect_timeout().copied().unwrap_or(CONNECT_WAIT),
            needs_writes: !matches!(
                options.get("target_session_attrs").as_deref(),
                Some("any" | "primary")
            ),
            config,
            servers,
            tls,
            ignored,
        })
    }

    /// Returns the place as 0.1.2 printed it, which added `host` and `port` to the URL's own.
    pub(crate) fn former_place(url: &str) -> Option<String> {
        let (base, query) = url.split_once('?').unwrap_or((url, ""));
        let counts =
            |pair: &&str| matches!(pair.split_once('='), Some(("host" | "port" | "dbname", _)));
        let query = query.split('&').filter(counts).collect::<Vec<_>>().join("&");
        let config: Config = Zeroizing::new(format!("{base}?{query}")).parse().ok()?;
        let ports = config.get_ports();
        let hosts = config.get_hosts().iter().enumerate().map(|(at, host)| {
            let port = ports.get(at).or(ports.first()).unwrap_or(&DEFAULT_PORT);
            match host {
                Host::Tcp(name) => format!("{name}:{port}"),
                Host::Unix(path) => format!("{}:{port}", path.display()),
            }
        });
        Some(format!("postgres://{}/{}", hosts.collect::<Vec<_>>().join(","), config.get_dbname()?))
    }

    /// Returns the options for the server, which may choose a schema.
    pub(crate) fn options(&self) -> Option<&str> {
        self.config.get_options()
    }

    /// Reads the files that the URL names, and returns the settings that all servers share.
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
            let password = text.lines().next().filter(|line| !line.is_empty());
            config.password(password.ok_or_else(|| failed(&"its first line is empty"))?);
        } else if config.get_password().is_none()
            && let Ok(password) = std::env::var("PGPASSWORD").map(Zeroizing::new)
        {
            config.password(&*password);
        }
        let tls = match &self.tls {
            // It is never used, so the machine needs no authorities.
            Tls::Off => {
                Ok(ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
                    .with_safe_default_protocol_versions()
                    .map_err(|error| wrong(&error))?
                    .with_root_certificates(RootCertStore::empty())
                    .with_no_client_auth())
            }
            Tls::Named(authorities) => web::client_tls(authorities.as_deref()),
            Tls::AnyName(authorities) => web::danger_client_tls_for_any_name(authorities),
        };
        let mut tls = tls.map_err(|error| wrong(&error))?;
        if config.get_ssl_negotiation() == SslNegotiation::Direct {
            tls.alpn_protocols = vec![b"postgresql".to_vec()];
        }
        Ok((config, tls))
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hosts = self.servers.iter().map(|Server { host, port, .. }| format!("{host}:{port}"));
        let hosts = hosts.collect::<Vec<_>>().join(",");
        write!(f, "postgres://{hosts}/{}", self.config.get_dbname().unwrap_or_default())
    }
}

impl Tls {
    fn new(options: &Options) -> Result<Self, Error> {
        let (mode, file) =
            (options.all("sslmode").next_back(), options.all("sslrootcert").next_back());
        // A remote host asks for TLS even if a later option replaces it, as with a tunnel.
        let mut hosts = options.all("host").chain(options.all("hostaddr"));
        let is_local = file.is_none() && hosts.all(|list| list.split(',').all(is_local));
        match mode.as_deref() {
            Some("disable") => return Ok(Self::Off),
            None | Some("allow" | "prefer") if is_local => return Ok(Self::Off),
            None | Some("allow" | "prefer" | "require" | "verify-ca" | "verify-full") => {}
            Some(_) => return Err(Error::Setting("sslmode is verify-full or disable".into())),
        }
        let file = file.filter(|file| file != "system").map(PathBuf::from);
        match (options.get("verify_hostname").as_deref(), mode.as_deref(), file) {
            (None | Some("true"), _, file) => Ok(Self::Named(file)),
            // Anybody can get some certificate from the system's authorities.
            (Some("false"), Some("verify-ca"), Some(file)) => Ok(Self::AnyName(file)),
            _ => Err(Error::Setting(
                "verify_hostname is true, or false with sslmode=verify-ca and sslrootcert=FILE"
                    .into(),
            )),
        }
    }
}

/// Pairs hosts, addresses and ports as libpq does. An empty entry stands for the default.
fn servers(options: &Options) -> Result<Vec<Server>, Error> {
    let [hosts, addresses, ports] = ["host", "hostaddr", "port"].map(|name| options.list(name));
    let count = hosts.len().max(addresses.len()).max(1);
    let fits = |list: &[String]| list.is_empty() || list.len() == count;
    if !(fits(&hosts) && fits(&addresses) && (fits(&ports) || ports.len() == 1)) {
        return Err(Error::Setting(
            "the database's host, hostaddr and port differ in length".into(),
        ));
    }
    let server = |at: usize| {
        let [host, address, port] =
            [hosts.get(at), addresses.get(at), ports.get(at).or(ports.first())]
                .map(|entry| entry.map(String::as_str).filter(|entry| !entry.is_empty()));
        Some(Server {
            host: host.or(address).unwrap_or(DEFAULT_HOST).to_owned(),
            address: address.map(str::parse).transpose().ok()?,
            port: port.map_or(Ok(DEFAULT_PORT), |port| port.trim().parse()).ok()?,
        })
    };
    (0..count).map(|at| server(at).ok_or_else(malformed)).collect()
}

/// Hands the driver the options that it applies, and returns the names of those that nothing does.
fn driver_settings(options: &Options, tls: &Tls) -> Result<(Config, Vec<String>), Error> {
    let (mut url, mut ignored) = ("postgres:///?application_name=quorate".to_owned(), Vec::new());
    for (name, value) in options.encoded() {
        let has_effect = match name {
            "host" | "hostaddr" | "port" | "user" | "dbname" | "sslmode" | "password_file" => true,
            "sslrootcert" | "verify_hostname" => !matches!(tls, Tls::Off),
            "target_session_attrs" => matches!(value, "any" | "primary" | "read-write"),
            "client_encoding" => value.eq_ignore_ascii_case("utf8"),
            "gssencmode" | "load_balance_hosts" => value == "disable",
            "password" => options.get("password_file").is_none(),
            // This asks for the system's default, but the driver would set it.
            "keepalives_count" | "keepalives_retries" if value == "0" => true,
            _ => {
                let own = if name == "keepalives_count" { "keepalives_retries" } else { name };
                let longer = format!("{url}&{own}={value}").replace('@', "%40");
                let is_valid = !own.contains(['=', '%']) && longer.parse::<Config>().is_ok();
                if is_valid {
                    url = longer;
                } else if !name.starts_with("keepalives") {
                    return Err(options.refusal(name));
                }
                is_valid
            }
        };
        ignored.extend((!has_effect).then(|| name.to_owned()));
    }
    let mut config: Config = url.parse().map_err(|_| malformed())?;
    options.get("user").map(|user| config.user(user));
    options.password().map(|password| config.password(&*password));
    Ok((config, ignored))
}

fn is_local(host: &str) -> bool {
    matches!(host, "" | "localhost")
        || host.starts_with('/')
        || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

/// The folder of the socket in the builds of Debian and Red Hat.
const DEFAULT_HOST: &str = "/var/run/postgresql";
const DEFAULT_PORT: u16 = 5432;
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
            ("postgres://u@db.example/q?host=localhost", SslMode::Require),
            ("postgres://u@localhost/q?host=db.example", SslMode::Require),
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
            "postgres://u:a@b?hunter2=c@db/q",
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
