//! `quorate-node join`: the administrator's part of a founding, a renewal or a recovery, through a relay.

mod recovery;

use crate::{CONFIG, Failure, absolute};
use clap::Args;
use quorate_board::sequel;
use quorate_host::{ask, durable};
use quorate_node::{
    Config, InitOptions, KekSource, config, founding::name_founders, init, kek_command::KekCommand,
    succession::Succession,
};
use quorate_rpc::{
    listen_address,
    room::{Room, now, topic},
};
use quorate_types::{
    ClusterBundle, Format, NodeCard,
    armor::{self, Title},
    cluster_bundle,
    invitation::{Guest, Invitation, Occasion, Site, code, is_code},
};
use std::{
    fs,
    net::SocketAddr,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    process::ExitCode,
};

/// The key file of the shipped unit. It lies outside the home, so a snapshot of the data lacks it.
const KEK_FILE: &str = "/etc/quorate/kek";

#[derive(Args)]
pub(super) struct JoinArgs {
    /// The invitation from an operator: qinv_…
    #[arg(env = "QUORATE_INVITATION", hide_env_values = true)]
    invitation: String,
    /// The directory with the node's configuration and keys.
    #[arg(long, env = "QUORATE_HOME", default_value = "/var/lib/quorate-node")]
    home: PathBuf,
    /// The key-encryption key: a file of 32 bytes, made if it is missing. Default: /etc/quorate/kek,
    /// or in a recovery the old one if that lies outside the home.
    #[arg(long, group = "kek")]
    kek_file: Option<PathBuf>,
    /// A file that names a program which prints the key.
    #[arg(long, value_name = "FILE", group = "kek")]
    kek_command: Option<PathBuf>,
    /// A file with a passphrase in place of a key file.
    #[arg(long, group = "kek")]
    passphrase_file: Option<PathBuf>,
    /// The listen address. Default: all interfaces, on the endpoint's port.
    #[arg(long, value_parser = listen_address)]
    listen: Option<SocketAddr>,
    /// The address on which to serve metrics over plain HTTP.
    #[arg(long, value_parser = listen_address)]
    metrics_listen: Option<SocketAddr>,
    /// Copies the audit log into this folder, which should be on other storage.
    #[arg(long, value_name = "DIR")]
    archive: Option<PathBuf>,
    /// In a recovery: a snapshot of the old home, beside what the home itself still has (repeat).
    #[arg(long, value_name = "OLD_HOME")]
    from: Vec<PathBuf>,
}

pub(super) fn run(args: &JoinArgs) -> Result<ExitCode, Failure> {
    let invitation = Invitation::from_text(&args.invitation, now()).map_err(Failure::config)?;
    let Guest::Node(site) = &invitation.guest else {
        return Err(Failure::config(invitation.guest.elsewhere()));
    };
    [&args.home].into_iter().chain(&args.archive).try_for_each(|folder| refuse_root(folder))?;
    println!("This machine is {}.", invitation.guest);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(Failure::config)?.block_on(async {
        let room = &mut Room::enter(&invitation).map_err(failed)?;
        match invitation.occasion {
            Occasion::Founding => found(args, &invitation, site, room).await,
            Occasion::Renewal => renew(&args.home, &invitation, room).await,
            Occasion::Recovery => recovery::join(args, &invitation, site, room).await,
        }
    })?;
    Ok(ExitCode::SUCCESS)
}

/// Refuses root in another user's folder. The node could not read root's files, and systemd hands over
/// only a folder that is root's itself.
fn refuse_root(folder: &Path) -> Result<(), Failure> {
    let is_of_user = fs::metadata(folder).is_ok_and(|found| found.uid() != 0);
    if is_of_user && rustix::process::geteuid().is_root() {
        return Err(Failure::config(format!(
            "{} is not root's: run this as its owner, such as with sudo -u quorate-node \
             quorate-node join",
            folder.display()
        )));
    }
    Ok(())
}

async fn found(
    args: &JoinArgs,
    invitation: &Invitation,
    site: &Site,
    room: &mut Room,
) -> Result<(), Failure> {
    let (home, card) = (&args.home, first_card(args, site)?);
    args.write_archive(home)?;
    room.send(topic::CARD, card.to_bytes());
    println!("code {}: read it to every operator", code(&card.to_bytes()));
    let text = room.letter(invitation.host, topic::ROSTER).await.map_err(failed)?;
    let bundle = ClusterBundle::from_text(&String::from_utf8_lossy(&text)).map_err(failed)?;
    let cluster = bundle.cluster(&[invitation.host]).map_err(failed)?;
    if !cluster.roster().nodes.contains(&card.entry) {
        return Err(failed("the roster has another card in this node's place: tell the operators"));
    }
    let (name, expected) = (&cluster.roster().cluster, code(cluster.fingerprint().as_bytes()));
    let question = format!("Code of cluster {name}, as an operator reads it to you");
    ask::code(&question, |typed| is_code(typed, &expected)).map_err(failed)?;
    if !home.join(cluster_bundle::FOUNDERS).exists() {
        name_founders(home, &cluster_bundle::founders_of(&cluster)).map_err(Failure::config)?;
    }
    let path = home.join(cluster_bundle::FILE);
    durable::replace(&path, bundle.to_text().as_bytes(), 0o644)
        .map_err(std::io::Error::from)
        .map_err(failed)?;
    room.send(topic::DONE, []);
    room.wait(&|_| false, |_| Some(())).await.map_err(failed)?;
    println!(
        "This node belongs to {name}. Start it; with systemd: systemctl enable --now quorate-node"
    );
    Ok(())
}

/// Creates the home, or continues with the one that an interrupted run has created.
fn first_card(args: &JoinArgs, site: &Site) -> Result<NodeCard, Failure> {
    let home = &args.home;
    if !home.join(config::FILE).exists() {
        let Site { index, name, endpoint, provider, home: seat, location } = site.clone();
        let options = InitOptions {
            index,
            listen: args.listen,
            metrics_listen: args.metrics_listen,
            kek: args.kek()?.unwrap_or_else(|| KekSource::File(KEK_FILE.into())),
            ..InitOptions::new(home, name, endpoint, provider, seat, location)
        };
        return init(&options).map_err(Failure::config);
    }
    let config = Config::load(home).map_err(Failure::from_config)?;
    let text = fs::read_to_string(home.join(init::CARD)).unwrap_or_default();
    let card = armor::read::<NodeCard>(Title::NODE, &text).ok();
    card.filter(|card| Site::from(&card.entry) == *site && !config.store.exists()).ok_or_else(
        || {
            Failure::config(format!(
                "{} is the home of another node, or of one that has run",
                home.display()
            ))
        },
    )
}

async fn renew(home: &Path, invitation: &Invitation, room: &mut Room) -> Result<(), Failure> {
    let succession = Succession::new(home, &Config::load(home).map_err(Failure::from_config)?);
    let card = crate::renewal_commands::next_card(&succession, false)?;
    if card.entry.name != *invitation.guest.name() {
        return Err(Failure::config(format!(
            "{} is the home of {}",
            home.display(),
            card.entry.name
        )));
    }
    room.send(topic::CARD, card.to_bytes());
    println!("code {}: read it to every signer", sequel::code(&card.entry.identity));
    room.letter(invitation.host, &topic::received(&card.entry.name)).await.map_err(failed)?;
    println!(
        "The node switches when the roster arrives. Once the keys have moved: quorate-node erase-former"
    );
    Ok(())
}

impl JoinArgs {
    /// Returns the source of the key that an option names.
    fn kek(&self) -> Result<Option<KekSource>, Failure> {
        // A missing key file would be made, so a mistyped path must fail here.
        self.kek_command
            .as_deref()
            .map(KekCommand::from_file)
            .transpose()
            .map_err(Failure::config)?;
        Ok(match (self.kek_file.as_ref().or(self.kek_command.as_ref()), &self.passphrase_file) {
            (Some(file), _) => Some(KekSource::File(absolute(file)?)),
            (None, Some(file)) => Some(KekSource::PassphraseFile(absolute(file)?)),
            (None, None) => None,
        })
    }

    /// Gives each identity a folder of its own in the archive, since each begins a new log.
    fn write_archive(&self, home: &Path) -> Result<(), Failure> {
        let Some(folder) = &self.archive else { return Ok(()) };
        let text = fs::read_to_string(home.join(init::CARD)).map_err(Failure::config)?;
        let card: NodeCard = armor::read(Title::NODE, &text).map_err(Failure::config)?;
        let own = format!("{}-{}", card.entry.name, &card.entry.identity.to_string()[..8]);
        let folder = absolute(folder)?.join(own);
        durable::create_folder(&folder)
            .map_err(|e| Failure::config(format!("{}: {e}", folder.display())))?;
        let text = format!("folder = {}\n", toml::Value::String(folder.to_string_lossy().into()));
        let written = durable::replace(&home.join("archive.toml"), text.as_bytes(), 0o644);
        written.map_err(|error| Failure(std::io::Error::from(error).into(), CONFIG))
    }
}

fn failed(error: impl Into<Box<dyn std::error::Error>>) -> Failure {
    Failure(error.into(), 1)
}
