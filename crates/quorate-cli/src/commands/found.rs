//! `quorate found`, and an operator's `quorate join`: a founding through a relay.
//!
//! Every operator hears the code of every card before signing, so neither the relay nor the founder can
//! put a key of their own into the roster. Servers hear the code of the cluster.

mod description;

use self::description::{Description, EXAMPLE};
use super::{
    cluster::init::bundle::{CONFIG, complete, summary},
    party::keygen::{self, Keygen},
    plan::FILE,
    relay::{self, Awaited, Join, Meeting, NewIdentity, failed, flush},
    review,
};
use crate::{
    context::Context,
    error::Failure,
    io::{
        output::{Report, print_line},
        text_file,
    },
};
use clap::Args;
use quorate_client::{Role, backup::CustodianCard, founding::OPERATOR_CARD, ssh_agent::SshAgent};
use quorate_crypto::{
    IdentityKey, PublicKey,
    hash::{Label, hash32},
};
use quorate_rpc::room::{Letters, Room, topic};
use quorate_types::{
    Cluster, ClusterBundle, CoordinatorCard, Format, Millis, NodeCard, OperatorCard, OperatorEntry,
    PartyName, Roster, RosterChain, Signed, SignedRoster,
    armor::Title,
    authority::seal::founding_nonce,
    cluster_bundle::founders_of,
    invitation::{Guest, Invitation, Occasion, Site, code},
};
use serde_json::json;
use std::path::{Path, PathBuf};

/// The founder's description.
const DESCRIPTION: &str = "description";
/// The first roster, with the signature of the letter's sender.
const SIGNED: &str = "signed";

#[derive(Debug, Default, Args)]
pub(crate) struct Found {
    /// The description of the cluster; if the file does not exist, an example is written to it
    #[arg(default_value = "founding.toml")]
    file: PathBuf,
    #[command(flatten)]
    identity: NewIdentity,
    /// Make new invitations, in place of those of an earlier run
    #[arg(long)]
    anew: bool,
    /// Do not ask for confirmation; codes are still asked for
    #[arg(long)]
    yes: bool,
}

/// The cards that an operator has confirmed.
#[derive(Default)]
struct Cards {
    /// The key of each party of the description.
    keys: Vec<PublicKey>,
    operators: Vec<OperatorEntry>,
    custodians: Vec<CustodianCard>,
}

pub(crate) async fn run(cx: &Context, args: &Found) -> Result<Report, Failure> {
    let path = &args.file;
    if !path.exists() {
        text_file::write(path, EXAMPLE)?;
        let text = format!(
            "written to {}: describe your cluster there, and run this command again",
            path.display()
        );
        return Ok(Report::new(text, json!({ "example": path })));
    }
    let description = Description::parse(path, text_file::read(path)?.to_string())?;
    let (dir, (founder, guests)) =
        (cx.new_home_dir()?, description.parties.split_first().expect("a roster has operators"));
    if dir.join(CONFIG).exists() && !Meeting::file(&dir, Occasion::Founding).exists() {
        return Err(Failure::usage(format!(
            "{} has a cluster already: name another --home",
            dir.display()
        )));
    }
    let (key, card) = identity(&dir, founder.name(), &args.identity)?;
    let relay = guests
        .iter()
        .find_map(|guest| if let Guest::Coordinator(_, at) = guest { Some(at) } else { None });
    let relay = relay.ok_or_else(|| Failure::usage("a founding needs a coordinator"))?;
    let mut meeting =
        Meeting::open((&dir, &key), relay, Occasion::Founding, guests.to_vec(), args.anew)?;
    meeting.room.send(DESCRIPTION, description.text.clone());
    let cards = confirm_cards(&mut meeting.room, &description, founder, card).await?;
    // A repeated run must arrive at the roster that others may have signed.
    let mut signed = cards.sign(&description, meeting.since, &key, args.yes)?;
    meeting.room.send(SIGNED, signed.to_bytes());
    let operators = meeting.guests(|guest| matches!(guest, Guest::Operator(_)));
    for (operator, letter) in meeting.collect(&operators, SIGNED, operators.len()).await? {
        let other =
            SignedRoster::from_bytes(&letter).ok().filter(|other| other.0.body == signed.0.body);
        let other = other.ok_or_else(|| {
            Failure::verification(format!(
                "{operator} has signed another roster: begin with --anew"
            ))
        })?;
        other.0.signers().iter().for_each(|signature| signed.0.add(*signature));
    }
    let cluster = cards.verify(signed)?;
    let report = finish(&dir, &cluster, &description, &cards)?;
    meeting.room.send(
        topic::ROSTER,
        ClusterBundle { rosters: RosterChain(cluster.chain().to_vec()), orders: Vec::new() }
            .to_text(),
    );
    let everybody = meeting.guests(|_| true);
    meeting.collect(&everybody, topic::DONE, everybody.len()).await?;
    meeting.room.send(topic::END, []);
    flush(&mut meeting.room).await?;
    meeting.end()?;
    Ok(report)
}

/// Takes the part of an operator whom the founder has invited.
pub(super) async fn sign(
    cx: &Context,
    args: &Join,
    invitation: &Invitation,
    room: &mut Room,
) -> Result<Report, Failure> {
    let (dir, host) = (cx.new_home_dir()?, invitation.host);
    let (key, card) = identity(&dir, invitation.guest.name(), &args.identity)?;
    room.send(topic::CARD, card.clone());
    let text = room.letter(host, DESCRIPTION).await.map_err(failed)?;
    let description = Description::parse(
        Path::new("the founder's description"),
        String::from_utf8_lossy(&text).into(),
    )?;
    let cards = confirm_cards(room, &description, &invitation.guest, card).await?;
    let draft = SignedRoster::from_bytes(&room.letter(host, SIGNED).await.map_err(failed)?)
        .map_err(Failure::verification)?;
    let Roster { written_at, .. } =
        Roster::from_bytes(&draft.0.body).map_err(Failure::verification)?;
    if cards.roster(&description, written_at).to_bytes() != draft.0.body
        || cards.keys.first() != Some(&host)
    {
        return Err(Failure::verification(
            "the founder's roster has other cards or settings than you have seen: nothing is signed. If the \
             founder has changed the description, run this again",
        ));
    }
    if dir.join(CONFIG).exists() && cx.home()?.cluster().chain()[0].0.body != draft.0.body {
        return Err(Failure::usage(format!(
            "{} has a cluster already: name another --home",
            dir.display()
        )));
    }
    room.send(SIGNED, cards.sign(&description, written_at, &key, args.yes)?.to_bytes());
    let text = room.letter(host, topic::ROSTER).await.map_err(failed)?;
    let whole = ClusterBundle::from_text(&String::from_utf8_lossy(&text))
        .map_err(Failure::verification)?
        .rosters
        .0
        .pop();
    let whole = whole.filter(|whole| whole.0.body == draft.0.body);
    let cluster = cards.verify(whole.ok_or_else(|| {
        Failure::verification("another roster has arrived than you have signed")
    })?)?;
    let report = finish(&dir, &cluster, &description, &cards)?;
    room.send(topic::DONE, []);
    flush(room).await?;
    Ok(report)
}

/// Returns the home's key and card, which it makes unless an earlier run has.
fn identity(
    dir: &Path,
    name: &PartyName,
    new: &NewIdentity,
) -> Result<(IdentityKey, Vec<u8>), Failure> {
    let path = dir.join(OPERATOR_CARD);
    if !path.exists() {
        let (passphrase, ssh_key) = (new.passphrase, new.ssh_key.clone());
        keygen::run(
            &Keygen {
                dir: dir.into(),
                name: name.to_string(),
                passphrase,
                ssh_key,
                ..Keygen::default()
            },
            Role::Operator,
        )?;
    }
    let card: OperatorCard = text_file::read_armored(Title::OPERATOR, &path)?;
    if card.entry.plain_name() != *name {
        return Err(Failure::usage(format!(
            "{} is the home of {}, not of {name}",
            dir.display(),
            card.entry.plain_name()
        )));
    }
    Ok((keygen::own_key(dir, Role::Operator)?, card.to_bytes()))
}

/// Waits for all cards, and has the operator type the code of each.
async fn confirm_cards(
    room: &mut Room,
    description: &Description,
    me: &Guest,
    own: Vec<u8>,
) -> Result<Cards, Failure> {
    room.send(topic::CARD, own.clone());
    print_line(format_args!("code {}: read it to the other operators", code(&own)))?;
    let others: Vec<&Guest> = description.parties.iter().filter(|party| *party != me).collect();
    let mut awaited = Awaited::default();
    let all_there = |letters: &Letters| {
        let sent = letters.iter().filter(|((_, own), _)| own == topic::CARD);
        let cards: Vec<(Guest, Vec<u8>)> = sent
            .filter_map(|(_, card)| Some((Cards::default().add(card)?, card.clone())))
            .collect();
        let missing: Vec<_> = others
            .iter()
            .copied()
            .filter(|party| cards.iter().all(|(of, _)| of != *party))
            .collect();
        missing.is_empty().then_some(cards).or_else(|| {
            awaited.show(&missing);
            None
        })
    };
    let arrived = room.wait(&|own| own == topic::CARD, all_there).await.map_err(failed)?;
    eprintln!(
        "All cards are here. Type each code as its owner reads it to you, in person or by phone."
    );
    let mut cards = Cards::default();
    for party in &description.parties {
        let theirs: Vec<&Vec<u8>> =
            arrived.iter().filter(|(of, _)| of == party).map(|(_, card)| card).collect();
        let codes: Vec<String> = theirs.iter().map(|card| code(card)).collect();
        cards.add(if party == me { &own } else { theirs[relay::confirm(party, &codes)?] });
    }
    if !description.parties.contains(me) {
        return Err(Failure::verification(format!("the description lacks {me}")));
    }
    Ok(cards)
}

impl Cards {
    /// Adds a card, and returns the party that it describes.
    fn add(&mut self, bytes: &[u8]) -> Option<Guest> {
        let (party, key) = if let Ok(NodeCard { entry, .. }) = NodeCard::from_bytes(bytes) {
            (Guest::Node(Site::from(&entry)), entry.identity)
        } else if let Ok(CoordinatorCard { entry, .. }) = CoordinatorCard::from_bytes(bytes) {
            (Guest::Coordinator(entry.name, entry.endpoint), entry.tls_key)
        } else if let Ok(OperatorCard { entry, .. }) = OperatorCard::from_bytes(bytes) {
            self.operators.push(entry.clone());
            (Guest::Operator(entry.plain_name()), entry.key)
        } else {
            let card = CustodianCard::from_bytes(bytes).ok()?;
            self.custodians.push(card.clone());
            (
                Guest::Custodian(card.body().name.clone(), card.body().jurisdiction.clone()),
                *card.author(),
            )
        };
        self.keys.push(key);
        Some(party)
    }

    fn roster(&self, description: &Description, written_at: Millis) -> Roster {
        // The nonce makes the signatures cover the settings that a roster has no field for.
        let hash = hash32(Label::BOARD_HASH, &[b"QFND", description.text.as_bytes()]);
        let nonce = founding_nonce(hash);
        description.roster(&self.keys, self.operators.clone(), nonce, written_at)
    }

    fn sign(
        &self,
        description: &Description,
        written_at: Millis,
        key: &IdentityKey,
        yes: bool,
    ) -> Result<SignedRoster, Failure> {
        let roster = self.roster(description, written_at);
        roster.check().map_err(Failure::verification)?;
        let mut lines = summary(&roster);
        lines.extend(description.settings(self.custodians.len()));
        review::ask(&lines, "Sign this cluster", yes)?;
        let mut signed = Signed::unsigned(roster.to_bytes());
        let fingerprint = quorate_types::roster::fingerprint(&signed.body);
        SshAgent::from_env().sign_as(key, &roster, &mut signed, Label::SIG_ROSTER, &fingerprint)?;
        Ok(SignedRoster(signed))
    }

    fn verify(&self, signed: SignedRoster) -> Result<Cluster, Failure> {
        let cluster = Cluster::from_genesis(&[signed]).map_err(Failure::verification)?;
        if founders_of(&cluster).len() < self.operators.len() {
            return Err(Failure::verification("an operator's signature on the roster is missing"));
        }
        Ok(cluster)
    }
}

/// Completes the home, and writes the cluster's file from the cards that this operator has confirmed.
fn finish(
    dir: &Path,
    cluster: &Cluster,
    description: &Description,
    cards: &Cards,
) -> Result<Report, Failure> {
    let config = dir.join(CONFIG);
    if !config.exists() {
        complete(dir, cluster, Some(description.threshold))?;
        text_file::write(&config, &format!("strict = true\n{}", *text_file::read(&config)?))?;
    }
    let (fingerprint, name) = (cluster.fingerprint(), &cluster.roster().cluster);
    let is_free = |file: &&Path| {
        !file.exists()
            || text_file::read(file).is_ok_and(|text| text.contains(&fingerprint.to_string()))
    };
    let other = dir.join(FILE);
    let file = Some(Path::new(FILE)).filter(is_free).unwrap_or(&other);
    if !file.exists() {
        text_file::write(file, &description.first_file(fingerprint, &cards.custodians))?;
    }
    print_line(format_args!(
        "code {} of cluster {name}: read it to every administrator",
        code(fingerprint.as_bytes())
    ))?;
    let own = (!description.has_own_nodes())
        .then_some(" To make every key need a node of your own, name them as own_nodes there.");
    let text = format!(
        "Cluster {name} is founded, and not safe yet. {} states its backup and rules.{}\nOnce nodes and coordinators \
         run, {} operators each run: quorate apply\nThen keep your key on paper (quorate operator backup), and ask: quorate doctor",
        file.display(),
        own.unwrap_or_default(),
        cluster.roster().quorum
    );
    Ok(Report::new(text, json!({ "fingerprint": fingerprint.to_string(), "file": file })))
}
