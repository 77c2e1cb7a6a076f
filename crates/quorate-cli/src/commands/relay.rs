//! Meetings at a relay (`docs/protocol/relay.md`): the host's invitations, and a guest's options.

use crate::{
    context::Context,
    error::Failure,
    io::output::{Progress, print_line},
    time::now,
    timing,
};
use clap::Args;
use quorate_client::Home;
use quorate_crypto::{IdentityKey, PublicKey};
use quorate_host::{ask, durable};
use quorate_rpc::room::{Letters, Room};
use quorate_types::{
    Endpoint, Millis,
    invitation::{Guest, Invitation, Occasion, is_code},
};
use std::{
    fs, io,
    path::{Path, PathBuf},
};
use zeroize::Zeroizing;

#[derive(Debug, Default, Args)]
pub(crate) struct Join {
    /// The invitation from an operator: qinv_…
    #[arg(env = "QUORATE_INVITATION", hide_env_values = true)]
    pub(crate) invitation: String,
    #[command(flatten)]
    pub(crate) identity: NewIdentity,
    /// For a custodian who has a seed: read the seed from this page instead of asking for it
    #[arg(long, value_name = "FILE")]
    pub(crate) paper: Option<PathBuf>,
    /// For a custodian in a recovery: a roster.json that you trust, which the recovery must continue
    #[arg(long, value_name = "FILE")]
    pub(crate) roster: Option<PathBuf>,
    /// For a custodian in a bootstrap: discard the seed of an earlier run, whose page is lost
    #[arg(long, conflicts_with = "paper")]
    pub(crate) new_seed: bool,
    /// For an operator in a recovery: sign although the plan loses keys
    #[arg(long)]
    pub(crate) accept_lost_keys: bool,
    /// For an operator in a recovery: sign although no source has the newest roster seal
    #[arg(long)]
    pub(crate) accept_lost_seal: bool,
    /// For an operator in a recovery: sign although the backup is older than this home's last fetch
    #[arg(long)]
    pub(crate) accept_older_backup: bool,
    /// For an operator in a recovery: give up this earlier one, which never reached its quorum
    #[arg(long, value_name = "HASH")]
    pub(crate) abandon: Option<String>,
    /// For an operator in a recovery: sign only if the plan has all of the backup with this code (repeat)
    #[arg(long, value_name = "CODE")]
    pub(crate) backup_code: Vec<String>,
    /// For an operator in a recovery: reinstate this freeze or rule, which no source has with enough
    /// signatures (repeat)
    #[arg(long, value_name = "ORDER")]
    pub(crate) keep: Vec<String>,
    /// For an operator in a recovery: do not reinstate this earlier freeze or rule (repeat)
    #[arg(long, value_name = "ORDER")]
    pub(crate) drop: Vec<String>,
    /// Do not ask for confirmation; codes are still asked for
    #[arg(long)]
    pub(crate) yes: bool,
}

/// The options of an operator's key, if the home has none yet.
#[derive(Debug, Default, Args)]
pub(crate) struct NewIdentity {
    /// For a new operator: encrypt the key on the disk
    #[arg(long)]
    pub(crate) passphrase: bool,
    /// For a new operator: an SSH public key that must sign too, through ssh-agent
    #[arg(long, value_name = "FILE")]
    pub(crate) ssh_key: Option<PathBuf>,
}

/// The host's side of a room.
pub(crate) struct Meeting {
    pub(crate) room: Room,
    pub(crate) invitations: Vec<Invitation>,
    /// The time of the invitations.
    pub(crate) since: Millis,
    file: PathBuf,
}

impl Meeting {
    /// Prints the invitations, and opens their room. A repeated command continues with the same ones, unless
    /// they have expired or it asks for new ones.
    pub(crate) fn open(
        (home, host): (&Path, &IdentityKey),
        relay: &Endpoint,
        occasion: Occasion,
        guests: Vec<Guest>,
        anew: bool,
    ) -> Result<Self, Failure> {
        let file = Self::file(home, occasion);
        let kept = Self::kept(home, occasion).filter(|(_, since)| {
            !anew && (*since..since.plus(timing::INVITATION_MILLIS)).contains(&now())
        });
        let (secret, since) = kept.unwrap_or_else(|| (Zeroizing::new(rand::random()), now()));
        let bytes = Zeroizing::new([&secret[..], &since.0.to_be_bytes()].concat());
        durable::replace(&file, &bytes, 0o600).map_err(|error| failed(error.into()))?;
        let terms = (relay.clone(), host.public(), since.plus(timing::INVITATION_MILLIS));
        let invitations: Vec<_> = guests
            .into_iter()
            .map(|guest| Invitation::new(&secret, terms.clone(), occasion, guest))
            .collect();
        print_line(format_args!(
            "Send each party its command. An invitation serves once, until {}.\n\
             On a server, root or the service's user runs it.\n",
            terms.2
        ))?;
        for invitation in &invitations {
            let guest = &invitation.guest;
            print_line(format_args!(
                "{}: {} join {}\n",
                guest.name(),
                guest.program(),
                invitation.to_text()
            ))?;
        }
        Ok(Self { room: Room::open(host, &invitations).map_err(failed)?, invitations, since, file })
    }

    /// Returns the secret and the time of an unfinished meeting's invitations.
    pub(crate) fn kept(home: &Path, occasion: Occasion) -> Option<(Zeroizing<[u8; 32]>, Millis)> {
        let kept = Zeroizing::new(fs::read(Self::file(home, occasion)).ok()?);
        let (secret, since) = kept.split_first_chunk()?;
        Some((Zeroizing::new(*secret), Millis(u64::from_be_bytes(since.try_into().ok()?))))
    }

    /// Returns the file that a home has while a meeting is unfinished.
    pub(crate) fn file(home: &Path, occasion: Occasion) -> PathBuf {
        home.join(format!("{occasion:?}.invitations").to_lowercase())
    }

    /// Returns the guests of a kind, each with the key of its letters.
    pub(crate) fn guests(&self, is_meant: impl Fn(&Guest) -> bool) -> Vec<(Guest, PublicKey)> {
        let meant = self.invitations.iter().filter(|invitation| is_meant(&invitation.guest));
        meant.map(|invitation| (invitation.guest.clone(), invitation.key().public())).collect()
    }

    /// Waits until `needed` of the guests have sent a letter of this topic, and returns all that have.
    pub(crate) async fn collect(
        &mut self,
        guests: &[(Guest, PublicKey)],
        topic: &str,
        needed: usize,
    ) -> Result<Vec<(Guest, Vec<u8>)>, Failure> {
        let mut awaited = Awaited::default();
        let find = |letters: &Letters| {
            let letter = |key: &PublicKey| letters.get(&(*key, topic.to_owned()));
            let missing: Vec<_> = guests
                .iter()
                .filter(|(_, key)| letter(key).is_none())
                .map(|(guest, _)| guest)
                .collect();
            if guests.len() - missing.len() < needed {
                awaited.show(&missing);
                return None;
            }
            Some(
                guests
                    .iter()
                    .filter_map(|(guest, key)| Some((guest.clone(), letter(key)?.clone())))
                    .collect(),
            )
        };
        self.room.wait(&|own| own == topic, find).await.map_err(failed)
    }

    /// Lets the invitations lapse.
    pub(crate) fn end(self) -> Result<(), Failure> {
        fs::remove_file(&self.file).map_err(|error| Failure::io(self.file.display(), &error))
    }
}

/// Tells whom a command waits for, whenever that changes.
#[derive(Default)]
pub(crate) struct Awaited(String);

impl Awaited {
    pub(crate) fn show(&mut self, guests: &[&Guest]) {
        let names = guests.iter().map(|guest| guest.name().as_str()).collect::<Vec<_>>().join(", ");
        if std::mem::replace(&mut self.0, names.clone()) != names {
            eprintln!("waiting for {names}");
        }
    }
}

/// Has the person type a guest's code, and returns the position of that one among the codes.
pub(crate) fn confirm(guest: &Guest, codes: &[String]) -> Result<usize, Failure> {
    let position = |typed: &str| codes.iter().position(|code| is_code(typed, code));
    let typed = ask::code(&format!("Code of {guest}"), |typed| position(typed).is_some());
    Ok(position(&typed.map_err(Failure::verification)?).unwrap_or_default())
}

/// Leaves this party's letters with the relay.
pub(crate) async fn flush(room: &mut Room) -> Result<(), Failure> {
    room.wait(&|_| false, |_| Some(())).await.map_err(failed)
}

/// Returns the coordinator that `--coordinator` names, or else the first that takes a connection.
pub(crate) async fn choose(cx: &Context, home: &Home) -> Result<Endpoint, Failure> {
    if let Some(named) = cx.coordinator_endpoint(home)? {
        return Ok(named);
    }
    let mut line = Progress::new();
    for coordinator in &home.cluster().roster().coordinators {
        line.show(&format!("trying {}", coordinator.name));
        if listens(&coordinator.endpoint).await {
            return Ok(coordinator.endpoint.clone());
        }
    }
    Err(Failure::with_code(
        crate::error::code::NO_QUORUM,
        "no coordinator answers, and one has to be the relay",
    ))
}

pub(crate) async fn listens(endpoint: &Endpoint) -> bool {
    let host = endpoint.host().trim_matches(['[', ']']);
    let route = quorate_rpc::reach::Route::new(host, endpoint.port(), false, timing::RELAY_PROBE);
    route.connect(|address, _| tokio::net::TcpStream::connect(address), |_| 0).await.is_ok()
}

pub(crate) fn failed(error: io::Error) -> Failure {
    Failure::new(error)
}
