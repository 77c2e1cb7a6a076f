//! `quorate-node join`: the administrator's part of a founding, a renewal or a recovery, through a relay.

mod recovery;
mod replacement;

use crate::{CONFIG, Failure, absolute};
use clap::Args;
use quorate_board::sequel;
use quorate_host::{durable, new_home};
use quorate_node::{
    Config, InitOptions, KekSource, config, init, kek_command::KekCommand, succession::Succession,
};
use quorate_rpc::{
    listen_address,
    room::{Enrolment, Room, now, topic},
};
use quorate_types::{
    Format, NodeCard, Roster,
    armor::{self, Title},
    cluster_bundle,
    invitation::{Guest, Invitation, Occasion, Site, code},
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
/// The folder that the package creates for the archive.
const ARCHIVE: &str = "/var/lib/quorate-archive";
/// The log's budget in a new home, unless that is more than a quarter of the disk.
const BUDGET_MIB: u64 = 4096;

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
    /// Copies the audit log into this directory, which should be on other storage. Default:
    /// /var/lib/quorate-archive, if that belongs to the node's user.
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
    for folder in [&args.home].into_iter().chain(&args.archive) {
        new_home::become_owner(folder, "quorate-node").map_err(Failure::config)?;
    }
    args.check_effect(invitation.occasion)?;
    println!("This machine is {}.", invitation.guest);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(Failure::config)?.block_on(async {
        let room = &mut Room::enter(&invitation).map_err(failed)?;
        match invitation.occasion {
            Occasion::Founding => found(args, &invitation, site, room).await,
            Occasion::Renewal => renew(&args.home, &invitation, room).await,
            Occasion::Replacement => replacement::join(args, &invitation, site, room).await,
            Occasion::Recovery => recovery::join(args, &invitation, site, room).await,
        }
    })?;
    Ok(ExitCode::SUCCESS)
}

async fn found(
    args: &JoinArgs,
    invitation: &Invitation,
    site: &Site,
    room: &mut Room,
) -> Result<(), Failure> {
    let home = &args.home;
    let enrolment = Enrolment::open(invitation, home, home.join(cluster_bundle::FILE))
        .map_err(Failure::config)?;
    let card =
        if enrolment.is_repeated() { own_card(home, site)? } else { first_card(args, site)? };
    args.write_archive(home)?;
    room.send(topic::CARD, card.to_bytes());
    println!("code {}: read it to every operator", code(&card.to_bytes()));
    let has_card = |roster: &Roster| roster.nodes.contains(&card.entry);
    let (cluster, _) = enrolment.complete(room, "node", has_card).await.map_err(failed)?;
    let name = &cluster.roster().cluster;
    println!(
        "This node belongs to {name}. Start it; with systemd: systemctl enable --now quorate-node"
    );
    Ok(())
}

/// Creates the home, or continues with the one that an interrupted run has created.
fn first_card(args: &JoinArgs, site: &Site) -> Result<NodeCard, Failure> {
    let home = &args.home;
    let create = || {
        let Site { index, name, endpoint, provider, home: seat, location } = site.clone();
        let kek = args.kek()?.unwrap_or_else(|| KekSource::File(KEK_FILE.into()));
        let options = InitOptions {
            index,
            listen: args.listen,
            metrics_listen: args.metrics_listen,
            ..InitOptions::new(home, name, endpoint, provider, seat, location, kek)
        };
        init(&options).map_err(Failure::config)
    };
    new_home::create(home, &["identity.key", config::FILE, init::CARD], create)
        .map_err(|error| Failure::config(format!("{}: {error}", home.display())))??;
    if Config::load(home).map_err(Failure::from_config)?.store.exists() {
        return Err(home_is_taken(home));
    }
    own_card(home, site)
}

fn own_card(home: &Path, site: &Site) -> Result<NodeCard, Failure> {
    let text = fs::read_to_string(home.join(init::CARD)).unwrap_or_default();
    let card = armor::read::<NodeCard>(Title::NODE, &text).ok();
    card.filter(|card| Site::from(&card.entry) == *site).ok_or_else(|| home_is_taken(home))
}

fn home_is_taken(home: &Path) -> Failure {
    Failure::config(format!(
        "{} is the home of another node, or of one that has run",
        home.display()
    ))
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
    println!("code {}: read it to every signer", sequel::long_code(&card.entry.identity));
    room.letter(invitation.host, &topic::received(&card.entry.name)).await.map_err(failed)?;
    println!(
        "The node switches when the roster arrives. Once the keys have moved: quorate-node erase-former"
    );
    Ok(())
}

impl JoinArgs {
    /// Refuses an option that has no effect on this occasion, or on a home that stays as it is.
    fn check_effect(&self, occasion: Occasion) -> Result<(), Failure> {
        let refuse = |text: &str| Err(Failure(text.into(), crate::USAGE));
        let has_joined = self.home.join(quorate_node::enrol::PIN).exists();
        match occasion {
            Occasion::Recovery => Ok(()),
            _ if !self.from.is_empty() => refuse("--from has no effect: this is no recovery"),
            Occasion::Renewal if self.archive.is_some() => {
                refuse("--archive has no effect: an identity rotation keeps archive.toml")
            }
            // Such a home is refused later, with a better remedy.
            Occasion::Founding | Occasion::Replacement if has_joined => Ok(()),
            _ => crate::recovery_commands::check_kept(
                &self.home,
                self.listen,
                self.metrics_listen,
                self.kek()?.as_ref(),
            ),
        }
    }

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

    fn archive(&self) -> Option<&Path> {
        let user = rustix::process::geteuid().as_raw();
        let is_own = fs::metadata(ARCHIVE).is_ok_and(|found| found.uid() == user);
        self.archive.as_deref().or(is_own.then_some(Path::new(ARCHIVE)))
    }

    /// Gives each identity a folder of its own in the archive, since each begins a new log.
    fn write_archive(&self, home: &Path) -> Result<(), Failure> {
        if self.archive.is_none() && home.join("archive.toml").exists() {
            return Ok(());
        }
        let Some(folder) = self.archive() else {
            eprintln!("warning: without --archive DIR, the audit log is lost with this disk");
            return Ok(());
        };
        let text = fs::read_to_string(home.join(init::CARD)).map_err(Failure::config)?;
        let card: NodeCard = armor::read(Title::NODE, &text).map_err(Failure::config)?;
        let own = format!("{}-{}", card.entry.name, &card.entry.identity.to_string()[..8]);
        let folder = absolute(folder)?.join(own);
        durable::create_folder(&folder)
            .map_err(|e| Failure::config(format!("{}: {e}", folder.display())))?;
        let disk = rustix::fs::statvfs(home).map_err(Failure::config)?;
        let budget = ((disk.f_blocks.saturating_mul(disk.f_frsize) >> 20) / 4).clamp(1, BUDGET_MIB);
        let folder = toml::Value::String(folder.to_string_lossy().into());
        let text = format!("folder = {folder}\nbudget_mib = {budget}\n");
        let written = durable::replace(&home.join("archive.toml"), text.as_bytes(), 0o644);
        written.map_err(|error| Failure(std::io::Error::from(error).into(), CONFIG))
    }
}

fn failed(error: impl Into<Box<dyn std::error::Error>>) -> Failure {
    Failure(error.into(), 1)
}
