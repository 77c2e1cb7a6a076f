//! The context of a command: the global options, and the home, client and operator that they name.

pub(crate) mod author;

use crate::{
    error::Failure,
    io::{output::Output, passphrase},
    render,
    time::seconds,
};
use clap::Args;
use quorate_client::{
    AskApproval, Client, ClientBuilder, Error, Home, JOURNAL_VARIABLE, OIDC_TOKEN_VARIABLE,
    Operator, TokenSource,
    operator::{Beside, Via},
};
use quorate_coordinator::{
    Coordinator, StartError,
    server::{BACKUP_DIR_VARIABLE, BACKUP_FOLDER},
};
use quorate_crypto::IdentityKey;
use quorate_types::Endpoint;
use std::{path::PathBuf, time::Duration};
use tokio::{runtime::Handle, task::block_in_place};
use zeroize::Zeroizing;

/// The options that every command accepts, and the connections that follow from them.
#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Global options")]
pub(crate) struct Context {
    /// The home: the directory with your identity, the pinned cluster and your settings (default:
    /// ~/.quorate, if it exists)
    #[arg(long, global = true, env = "QUORATE_HOME", value_name = "DIR")]
    pub(crate) home: Option<PathBuf>,
    /// Use only this coordinator
    #[arg(long, global = true, value_name = "NAME|HOST:PORT")]
    pub(crate) coordinator: Option<String>,
    /// Contact the nodes without a coordinator. With an operator's home this also ends the
    /// quarantine of restarted nodes
    #[arg(long, global = true, conflicts_with = "coordinator")]
    pub(crate) direct: bool,
    /// Submit orders to this node alone (name, index or address)
    #[arg(long, global = true, value_name = "NAME|HOST:PORT", conflicts_with = "coordinator")]
    pub(crate) node: Option<String>,
    /// Format of results; with json, the last line of stderr describes a failure
    #[arg(long, global = true, value_enum, value_name = "FORMAT", default_value_t = Output::Text)]
    pub(crate) output: Output,
    /// Log more to stderr (-v, -vv)
    #[arg(short, long, global = true, action = clap::ArgAction::Count)]
    pub(crate) verbose: u8,
    /// Record each request and its receipts here, for `audit reconcile`
    #[arg(long, global = true, env = JOURNAL_VARIABLE, value_name = "DIR", display_order = RARE)]
    pub(crate) journal: Option<PathBuf>,
    /// Trust a coordinator's report that an order took effect, and make no roster seal; orders then
    /// exit with 4. This is for clusters that are not upgraded yet
    #[arg(long, global = true, display_order = RARE + 1)]
    pub(crate) unproven: bool,
    /// Read the OIDC token from this file, in a home that `issuer home` has written
    #[arg(long, global = true, env = OIDC_TOKEN_VARIABLE, value_name = "FILE", display_order = RARE + 2)]
    pub(crate) oidc_token_file: Option<PathBuf>,
    /// If a key requires approvals for each operation, ask for them with this reason, and wait
    #[arg(long, global = true, value_name = "REASON", display_order = RARE + 3)]
    pub(crate) ask_approval: Option<String>,
    /// Time in which the request must be approved and carried out, at most 1h (default: 15m)
    #[arg(long, global = true, value_name = "TIME", display_order = RARE + 4)]
    #[arg(value_parser = seconds, requires = "ask_approval")]
    pub(crate) approval_life: Option<u32>,
    /// Stop waiting after this time, such as 0s; the same command continues later
    #[arg(long, global = true, value_name = "TIME", display_order = RARE + 5)]
    #[arg(value_parser = seconds, requires = "ask_approval")]
    pub(crate) approval_wait: Option<u32>,
}

/// A home that reads a report which is open to clients, and says more to operators.
pub(crate) struct Reader {
    pub(crate) client: Client,
    /// `None` in a client's home, and with `--direct`: a report starts no coordinator of its own.
    pub(crate) operator: Option<Operator>,
}

/// The position of rarely used options: in a synopsis, after those of the command itself.
const RARE: usize = 100;
const NO_HOME: &str = "name a home with --home DIR, or set QUORATE_HOME";

fn usual_home() -> Option<PathBuf> {
    std::env::home_dir().map(|dir| dir.join(".quorate"))
}

impl Context {
    /// The context of `quorate --home DIR`.
    pub(crate) fn from_home(home: PathBuf) -> Self {
        Self { home: Some(home), ..Self::default() }
    }

    /// The home directory of a command.
    ///
    /// # Errors
    /// Fails if neither `--home` nor `QUORATE_HOME` is set, and the user has no `.quorate`.
    pub(crate) fn home_dir(&self) -> Result<PathBuf, Failure> {
        let usual = || usual_home().filter(|dir| dir.is_dir());
        self.home.clone().or_else(usual).ok_or_else(|| Failure::usage(NO_HOME))
    }

    /// The directory in which a founding makes a home.
    pub(crate) fn new_home_dir(&self) -> Result<PathBuf, Failure> {
        self.home.clone().or_else(usual_home).ok_or_else(|| Failure::usage(NO_HOME))
    }

    /// Opens an operator's home, or a client's that coordinators may know as a reader.
    pub(crate) fn reading_operator(&self) -> Result<Operator, Failure> {
        let operator = self.operator()?;
        operator.act_as_reader();
        Ok(operator)
    }

    /// Opens the home, and prints the fingerprint if the home joins its cluster now.
    ///
    /// # Errors
    /// Fails if the directory is not a home, or is damaged.
    pub(crate) fn home(&self) -> Result<Home, Failure> {
        let dir = self.home_dir()?;
        let config = dir.join("quorate.toml");
        // A home that waits for its bundle has no configuration until `Home::open` accepts the bundle.
        let was_complete = config.exists();
        let home = Home::open(dir).map_err(|e| Failure::from(Error::from(e)))?;
        if !was_complete && config.exists() {
            let cluster = home.cluster();
            let name = &cluster.roster().cluster;
            let fingerprint = cluster.fingerprint();
            eprintln!(
                "joined cluster {name}; its fingerprint, to compare with an operator: {fingerprint}"
            );
        }
        Ok(home)
    }

    /// Opens the home as a client.
    ///
    /// # Errors
    /// As [`Self::home`]; also for a passphrase that is missing or wrong.
    pub(crate) fn client(&self) -> Result<Client, Failure> {
        let home = self.home()?;
        self.open_client(&home, passphrase(&home)?.as_ref().map(|p| p.as_slice()))
    }

    fn open_client(&self, home: &Home, passphrase: Option<&[u8]>) -> Result<Client, Failure> {
        let mut builder = self.client_builder(home)?;
        if let Some(passphrase) = passphrase {
            builder = builder.passphrase(passphrase.to_vec());
        }
        Ok(self.asking(builder.build()?))
    }

    /// Applies `--ask-approval`, if it was given.
    fn asking(&self, client: Client) -> Client {
        let Some(reason) = &self.ask_approval else { return client };
        let mut ask = AskApproval::new(reason)
            .on_asked(|asked| eprintln!("{}", render::approvals::waiting(asked)));
        if let Some(seconds) = self.approval_life {
            ask = ask.valid_for(Duration::from_secs(seconds.into()));
        }
        if let Some(seconds) = self.approval_wait {
            ask = ask.wait_at_most(Duration::from_secs(seconds.into()));
        }
        client.with_approvals(ask)
    }

    /// Opens the home for a report. Asks for a passphrase only once.
    pub(crate) fn reader(&self) -> Result<Reader, Failure> {
        let home = self.home()?;
        let passphrase = passphrase(&home)?;
        let passphrase = passphrase.as_ref().map(|p| p.as_slice());
        let client = self.open_client(&home, passphrase)?;
        let asks_nodes = !self.direct && client.cluster().roster().is_operator(&client.identity());
        let operator = asks_nodes.then(|| self.open_operator(&home, passphrase)).transpose()?;
        Ok(Reader { client, operator })
    }

    /// Opens the home as several clients with separate connections. Asks for a passphrase only once.
    pub(crate) fn clients(&self, count: usize) -> Result<Vec<Client>, Failure> {
        let home = self.home()?;
        if home.workload().is_some() {
            return (0..count).map(|_| self.open_client(&home, None)).collect();
        }
        let passphrase = passphrase(&home)?;
        // Unseal once, since deriving the key from a passphrase is slow by design.
        let identity =
            home.identity(passphrase.as_ref().map(|p| p.as_slice())).map_err(Error::from)?;
        (0..count)
            .map(|_| Ok(self.client_builder(&home)?.identity(identity.clone()).build()?))
            .collect()
    }

    fn client_builder(&self, home: &Home) -> Result<ClientBuilder, Failure> {
        let mut builder = Client::builder().home(home.dir());
        if let (Some(workload), Some(path)) = (home.workload(), &self.oidc_token_file) {
            builder = builder.workload(workload.clone().token(TokenSource::File(path.clone())));
        }
        if let Some(endpoint) = self.coordinator_endpoint(home)? {
            builder = builder.coordinator(endpoint);
        }
        Ok(self.with_journal(if self.direct { builder.direct() } else { builder }))
    }

    /// Applies `--journal`, if it was given.
    pub(crate) fn with_journal(&self, mut builder: ClientBuilder) -> ClientBuilder {
        if let Some(dir) = &self.journal {
            builder = builder.journal(dir);
        }
        builder
    }

    /// Opens the home as an operator; with `--direct`, through a coordinator in this process.
    ///
    /// # Errors
    /// As [`Self::client`].
    pub(crate) fn operator(&self) -> Result<Operator, Failure> {
        let home = self.home()?;
        self.open_operator(&home, passphrase(&home)?.as_ref().map(|p| p.as_slice()))
    }

    /// Opens the operator and tries to fetch the newest roster, since nodes refuse orders made under an
    /// older one.
    pub(crate) async fn up_to_date(&self) -> Result<Operator, Failure> {
        let operator = self.operator()?;
        match operator.client().refresh_roster().await {
            // Operators can write and sign orders and rosters offline.
            Ok(()) | Err(Error::Party { .. }) => Ok(operator),
            Err(error) => Err(error.into()),
        }
    }

    fn open_operator(&self, home: &Home, passphrase: Option<&[u8]>) -> Result<Operator, Failure> {
        // `--node` already bypasses the coordinators, so none has to be started.
        let operator = if self.direct && self.node.is_none() {
            direct(home, passphrase)?
        } else {
            let via = match (&self.node, self.coordinator_endpoint(home)?) {
                (Some(text), _) => Via::Node(node(text, home)?),
                (None, Some(endpoint)) => Via::Coordinator(endpoint),
                (None, None) => Via::Coordinators,
            };
            Operator::open(home.dir(), passphrase, &via)?
        };
        if self.unproven {
            operator.accept_unproven();
        }
        author::check(&operator)?;
        Ok(operator)
    }

    /// The endpoint that `--coordinator` names.
    pub(crate) fn coordinator_endpoint(&self, home: &Home) -> Result<Option<Endpoint>, Failure> {
        let Some(text) = &self.coordinator else { return Ok(None) };
        let coordinators = &home.cluster().roster().coordinators;
        let named = coordinators.iter().find(|c| c.name.as_str() == text);
        named.map_or_else(|| parse_endpoint(text), |c| Ok(c.endpoint.clone())).map(Some)
    }
}

/// Starts a coordinator in this process and connects the operator to it.
fn direct(home: &Home, passphrase: Option<&[u8]>) -> Result<Operator, Failure> {
    let identity = home.identity(passphrase).map_err(|e| Failure::from(Error::from(e)))?;
    let scout = Client::builder().home(home.dir()).identity(identity.clone()).direct().build()?;
    let key = identity.public();
    let named = std::env::var_os(BACKUP_DIR_VARIABLE).filter(|path| !path.is_empty());
    let backup_dir = named.map_or_else(|| home.dir().join(BACKUP_FOLDER), PathBuf::from);
    let started = async {
        // With a roster from before a recovery, the coordinator could authenticate no node.
        scout.follow_strangers().await;
        let cluster = scout.cluster().as_ref().clone();
        let conducts = cluster.roster().is_operator(&key);
        let coordinator =
            Coordinator::start_direct_with_backup_dir(cluster, &identity, Some(backup_dir)).await?;
        // Only an operator may deliver the sightings that end a quarantine.
        if conducts {
            coordinator.settle().await;
        }
        Ok::<_, StartError>(coordinator)
    };
    // `operator` is not async, so block here. The coordinator ends with the process.
    let coordinator = block_in_place(|| Handle::current().block_on(started));
    let address = coordinator.map_err(Failure::new)?.local_addr();
    let endpoint = Endpoint::new(address.to_string()).map_err(Failure::new)?;
    // This coordinator is in no roster. The operator recognizes it by the operator's own key.
    Ok(Operator::open_beside(home.dir(), passphrase, Beside { endpoint, key })?)
}

fn node(text: &str, home: &Home) -> Result<Endpoint, Failure> {
    let nodes = &home.cluster().roster().nodes;
    let named = nodes.iter().find(|n| n.name.as_str() == text || n.index.to_string() == text);
    named.map_or_else(|| parse_endpoint(text), |n| Ok(n.endpoint.clone()))
}

fn parse_endpoint(text: &str) -> Result<Endpoint, Failure> {
    let address = text.strip_prefix("https://").unwrap_or(text);
    Endpoint::new(address.trim_end_matches('/')).map_err(|error| {
        let text = format!("the roster has no party {text} for this, and as an address {error}");
        Failure::usage(text)
    })
}

/// Loads the home's identity, to sign something other than requests.
///
/// # Errors
/// Fails if the passphrase is missing or wrong.
pub(crate) fn identity(home: &Home) -> Result<IdentityKey, Failure> {
    let passphrase = passphrase(home)?;
    let identity = home.identity(passphrase.as_ref().map(|p| p.as_slice()));
    identity.map_err(|e| Failure::from(Error::from(e)))
}

/// Obtains the passphrase if the home's identity is sealed.
pub(crate) fn passphrase(home: &Home) -> Result<Option<Zeroizing<Vec<u8>>>, Failure> {
    let sealed = home.is_sealed().map_err(|e| Failure::from(Error::from(e)))?;
    let opens = |candidate: &[u8]| home.identity(Some(candidate)).is_ok();
    sealed.then(|| passphrase::ask("Passphrase: ", opens)).transpose()
}

/// Reads a passphrase from the file that `QUORATE_PASSPHRASE_FILE` names, else from the terminal.
///
/// # Errors
/// Fails if neither is available.
pub(crate) fn ask_passphrase(prompt: &str) -> Result<Zeroizing<Vec<u8>>, Failure> {
    passphrase::ask(prompt, |_| false)
}

pub(crate) fn require_operator(operator: &Operator) -> Result<(), Failure> {
    if operator.cluster().roster().is_operator(&operator.identity().public()) {
        Ok(())
    } else {
        Err(Failure::usage("this home's key is no operator's of the cluster")
            .advising("name an operator's home with --home"))
    }
}
