//! `quorate operator keygen` and `quorate client keygen`.

use crate::{
    error::Failure,
    io::{output::Render, passphrase, text_file},
};
use clap::Args;
use quorate_client::{
    Home, NewHome, Role,
    backup::{Expected, Folder},
    founding::{self, OPERATOR_CARD},
    ssh_agent::{self, SshAgent},
};
use quorate_crypto::{IdentityKey, PublicKey, envelope::Cost, ssh::SshKeyId};
use quorate_types::{
    ClientCard, Cluster, OperatorCard, OperatorEntry, PartyName, RosterChain,
    armor::{self, Title},
    cluster_bundle::{self, parse_founder},
    keyfile,
};
use serde_json::{Value, json};
use std::{
    fs::{DirBuilder, OpenOptions},
    io::Write,
    os::unix::fs::{DirBuilderExt, OpenOptionsExt},
    path::{Path, PathBuf},
};
use zeroize::Zeroizing;

#[derive(Debug, Default, Args)]
pub(crate) struct Keygen {
    /// The directory of the new home
    #[arg(long, value_name = "DIR")]
    pub(crate) dir: PathBuf,
    /// The party's name
    #[arg(long)]
    pub(crate) name: String,
    /// The cluster's roster file, or a backup directory; its fingerprint is printed and pinned
    #[arg(long, value_name = "FILE")]
    pub(crate) roster: Option<PathBuf>,
    /// The fingerprint that the operators gave you; the roster must match it
    #[arg(long, value_name = "HEX", requires = "roster")]
    pub(crate) fingerprint: Option<String>,
    /// An operator who bootstraps the cluster, as `quorate operator keygen` prints it (repeat). The
    /// home then waits for DIR/cluster.bundle, signed by all of these operators
    #[arg(long, value_name = "NAME=KEY", value_parser = parse_founder, value_delimiter = ',')]
    #[arg(conflicts_with = "roster")]
    pub(crate) founder: Vec<PublicKey>,
    /// Encrypt the key under a passphrase (asked for, or in QUORATE_PASSPHRASE_FILE)
    #[arg(long)]
    pub(crate) passphrase: bool,
    /// For an operator: an SSH public key that must sign too, through ssh-agent (ed25519, ecdsa,
    /// ed25519-sk or ecdsa-sk)
    #[arg(long, value_name = "FILE")]
    pub(crate) ssh_key: Option<PathBuf>,
}

/// Creates an identity, and with a roster a complete home. An operator's key precedes the roster
/// that names it, so a second run completes the home.
///
/// # Errors
/// Fails if the home exists, or the roster does not verify.
pub(crate) fn run(args: &Keygen, role: Role) -> Result<KeygenReport, Failure> {
    make_home(args, role, &IdentityKey::generate(&mut rand::rng()), read_cluster(args)?)
}

/// Does the same for an identity that was made earlier. The folder must not hold one.
pub(super) fn restore(
    args: &Keygen,
    role: Role,
    key: &IdentityKey,
    cluster: Option<Cluster>,
) -> Result<KeygenReport, Failure> {
    let path = args.dir.join(IDENTITY);
    // `make_home` would keep that identity, and report success without the restored one.
    if path.exists() {
        return Err(Failure::io(path.display(), &std::io::ErrorKind::AlreadyExists.into()));
    }
    make_home(args, role, key, cluster)
}

/// Reads and verifies the roster file, if one is named.
pub(super) fn read_cluster(args: &Keygen) -> Result<Option<Cluster>, Failure> {
    let Some(roster) = &args.roster else { return Ok(None) };
    let chain = match roster.is_dir() {
        true => {
            RosterChain(Folder::open_in_parts(roster, Expected::Any)?.cluster().chain().to_vec())
        }
        false => text_file::read_armored(Title::ROSTER, roster)?,
    };
    let cluster = match &args.fingerprint {
        Some(pinned) => Cluster::verify(&pinned.parse().map_err(Failure::usage)?, &chain.0),
        // Trust on first use. The report prints the fingerprint for comparison.
        None => Cluster::from_genesis(&chain.0),
    };
    cluster.map(Some).map_err(Failure::verification)
}

/// Stores `key` unless the folder has an identity. A passphrase is asked before anything is written.
fn make_home(
    args: &Keygen,
    role: Role,
    key: &IdentityKey,
    cluster: Option<Cluster>,
) -> Result<KeygenReport, Failure> {
    let name = name(args, role, key)?;
    let passphrase = args.passphrase.then(passphrase::ask_new).transpose()?;
    let Some(cluster) = cluster else {
        write_key(&args.dir, key, passphrase.as_ref().map(|p| p.as_slice()))?;
        return report(args, role, &name, key, None);
    };
    if args.dir.join("quorate.toml").exists() {
        return Err(Failure::new(format!("{} is a home already", args.dir.display())));
    }
    // A roster or an order may already name the existing key, so it must be kept.
    if args.dir.join(IDENTITY).exists() {
        let adopted = take_over(args, role, &cluster, passphrase.as_ref().map(|p| p.as_slice()))?;
        return report(args, role, &name, &adopted, Some(&cluster));
    }
    create(args, role, &cluster, key, passphrase.as_ref().map(|p| p.as_slice()))?;
    report(args, role, &name, key, Some(&cluster))
}

/// Returns the party's name. With an SSH key it ends in the key's id, and the key has signed a test.
fn name(args: &Keygen, role: Role, key: &IdentityKey) -> Result<PartyName, Failure> {
    let name = PartyName::new(&args.name).map_err(Failure::usage)?;
    let Some(file) = &args.ssh_key else { return Ok(name) };
    if role != Role::Operator {
        return Err(Failure::usage("--ssh-key is for operators: a client signs every request"));
    }
    let entry = OperatorEntry { name, key: key.public() };
    let entry = entry.with_ssh_key(Some(read_ssh_key(file)?)).map_err(Failure::usage)?;
    SshAgent::from_env().try_key(&entry)?;
    Ok(entry.name)
}

/// Reads the file of an SSH public key.
pub(crate) fn read_ssh_key(file: &Path) -> Result<SshKeyId, Failure> {
    ssh_agent::parse_public_key(&text_file::read(file)?)
        .map_err(|error| Failure::usage(format!("{}: {error}", file.display())))
}

/// Completes a home whose identity exists. The identity file changes only to add a new passphrase.
fn take_over(
    args: &Keygen,
    role: Role,
    cluster: &Cluster,
    passphrase: Option<&[u8]>,
) -> Result<IdentityKey, Failure> {
    let key = own_key(&args.dir, role)?;
    if passphrase.is_none() {
        let home = Home::complete(&args.dir, role, cluster, None);
        home.map_err(|e| Failure::from(quorate_client::Error::from(e)))?;
        return Ok(key);
    }
    // `create` never replaces an identity file. Moved aside, the key survives a crash here.
    let key_file = args.dir.join(IDENTITY);
    let backup = args.dir.join("identity.key.kept");
    std::fs::rename(&key_file, &backup).map_err(|e| Failure::io(backup.display(), &e))?;
    create(args, role, cluster, &key, passphrase)?;
    std::fs::remove_file(&backup).map_err(|e| Failure::io(backup.display(), &e))?;
    Ok(key)
}

fn create(
    args: &Keygen,
    role: Role,
    cluster: &Cluster,
    identity: &IdentityKey,
    passphrase: Option<&[u8]>,
) -> Result<(), Failure> {
    let new =
        NewHome { role, cluster, identity, passphrase, threshold: None, coordinators: Vec::new() };
    let home = Home::create(&args.dir, &new);
    home.map(drop).map_err(|e| Failure::from(quorate_client::Error::from(e)))
}

/// Reads the identity in a folder that may not be a complete home yet.
///
/// # Errors
/// Fails if none exists, or the passphrase is wrong.
pub(crate) fn own_key(dir: &Path, role: Role) -> Result<IdentityKey, Failure> {
    let path = dir.join(IDENTITY);
    let text = quorate_client::file::read_text(&path, quorate_host::bounded::MAX_SETTINGS)
        .map_err(|e| {
            let role = role_name(role);
            Failure::new(format!("{e}; `quorate {role} keygen` makes a key"))
        })?;
    let opens = |candidate: &[u8]| keyfile::read(&text, Some(candidate), &Cost::FLOOR).is_ok();
    // Ask for a passphrase only if the file is sealed.
    let passphrase =
        keyfile::is_sealed(&text).then(|| passphrase::ask("Passphrase: ", opens)).transpose()?;
    keyfile::read(&text, passphrase.as_ref().map(|p| p.as_slice()), &Cost::FLOOR)
        .map_err(Failure::new)
}

/// Writes a new identity file that only its owner can read.
pub(super) fn write_key(
    dir: &Path,
    key: &IdentityKey,
    passphrase: Option<&[u8]>,
) -> Result<(), Failure> {
    let text = match passphrase {
        None => keyfile::plain(key),
        Some(p) => keyfile::sealed(key, p, &Cost::DEFAULT, &mut rand::rng())
            .map(Zeroizing::new)
            .map_err(Failure::new)?,
    };
    let path = dir.join(IDENTITY);
    let io = |e: std::io::Error| Failure::io(path.display(), &e);
    DirBuilder::new().recursive(true).mode(0o700).create(dir).map_err(io)?;
    // `create_new` protects an existing key, and the mode applies before any byte is written.
    let mut file =
        OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path).map_err(io)?;
    // The public key is about to be handed to others, so the private key must be durable.
    file.write_all(text.as_bytes()).and_then(|()| file.sync_all()).map_err(io)
}

/// Writes the party's card, which proves possession of its key, and reports the next steps. It also
/// records the founders whose bundle the home will accept.
fn report(
    args: &Keygen,
    role: Role,
    name: &PartyName,
    key: &IdentityKey,
    cluster: Option<&Cluster>,
) -> Result<KeygenReport, Failure> {
    let (public, mut name) = (key.public(), name.clone());
    let (path, card) = match role {
        Role::Operator => {
            let path = args.dir.join(OPERATOR_CARD);
            let mut entry = OperatorEntry { name: name.clone(), key: public };
            // A second run only adds the roster, and must not take the SSH key off the card.
            if let Ok(earlier) = text_file::read_armored::<OperatorCard>(Title::OPERATOR, &path)
                && earlier.entry.key == public
                && entry.ssh_key().is_none()
            {
                entry = entry.with_ssh_key(earlier.entry.ssh_key()).map_err(Failure::usage)?;
            }
            name = entry.name.clone();
            (path, armor::write(Title::OPERATOR, &OperatorCard::sign(entry, key)))
        }
        Role::Client => {
            let card = ClientCard::sign(name.clone(), key);
            (args.dir.join(CLIENT_CARD), armor::write(Title::CLIENT, &card))
        }
    };
    // A card holds only public values, so everybody may read it.
    quorate_client::file::replace(&path, card.as_bytes(), 0o644).map_err(Failure::new)?;
    let awaits_bundle = cluster.is_none() && !args.founder.is_empty();
    if awaits_bundle {
        founding::name_founders(&args.dir, &args.founder)
            .map_err(|e| Failure::from(quorate_client::Error::from(e)))?;
    }
    Ok(KeygenReport {
        role,
        name,
        public,
        card: path,
        cluster: cluster.cloned(),
        bundle: awaits_bundle.then(|| args.dir.join(cluster_bundle::FILE)),
        doubt: None,
    })
}

pub(crate) struct KeygenReport {
    role: Role,
    name: PartyName,
    public: PublicKey,
    card: PathBuf,
    cluster: Option<Cluster>,
    /// The place at which the home awaits its bundle.
    bundle: Option<PathBuf>,
    /// A warning if the rosters contradict the role of a restored key.
    pub(super) doubt: Option<&'static str>,
}

impl Render for KeygenReport {
    fn text(&self) -> String {
        let Self { role, name, public, cluster, .. } = self;
        let path = self.card.display();
        // The first line has the form NAME=KEY, which other commands accept.
        let mut lines = vec![format!("{name}={public}")];
        // Name the command that takes the card, if one still has to.
        match (role, cluster) {
            (Role::Operator, None) => {
                lines.push(format!(
                    "for `quorate cluster init` or `quorate cluster operator add`: {path}"
                ));
            }
            (Role::Operator, Some(cluster)) if !cluster.roster().is_operator(public) => {
                lines.push(format!("for `quorate cluster operator add`: {path}"));
            }
            (Role::Client, None) => lines.push(format!("for `quorate cluster init`: {path}")),
            (_, Some(_)) => {}
        }
        // Then explain how the home gets its roster, unless it has one.
        match (cluster, &self.bundle) {
            (Some(cluster), _) => lines.push(format!("pinned cluster {}", cluster.fingerprint())),
            (None, None) => {
                if *role == Role::Client {
                    let add = format!("quorate client add {name}={public}");
                    lines.push(format!("or, if there is a cluster: {add}"));
                }
                lines.push(
                    "once there is a roster: the same command again, with --roster FILE".into(),
                );
            }
            (None, Some(bundle)) => {
                lines.push(format!(
                    "once there is a cluster: put its bundle at {}",
                    bundle.display()
                ));
            }
        }
        lines.extend(self.doubt.map(String::from));
        lines.join("\n")
    }

    fn json(&self) -> Value {
        json!({
            "name": self.name.as_str(),
            "key": self.public.to_string(),
            "fingerprint": self.cluster.as_ref().map(|c| c.fingerprint().to_string()),
            "card": self.card.display().to_string(),
        })
    }
}

/// The role's name on the command line.
pub(super) const fn role_name(role: Role) -> &'static str {
    match role {
        Role::Operator => "operator",
        Role::Client => "client",
    }
}

/// The file name of a client's card in its home.
pub(super) const CLIENT_CARD: &str = "client.card";
pub(crate) const IDENTITY: &str = "identity.key";
