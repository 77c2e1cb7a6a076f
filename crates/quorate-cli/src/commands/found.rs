//! `quorate found`, and an operator's `quorate join`: a founding through a relay.
//!
//! Every operator hears the code of every card before signing, so neither the relay nor the founder can
//! put a key of their own into the roster. Servers hear the code of the cluster.

mod cards;
mod description;
mod signature;

use self::{
    description::{Description, EXAMPLE},
    signature::Signature,
};
use super::{
    cluster::init::bundle::CONFIG,
    party::keygen::{self, Keygen},
    relay::{Join, Meeting, NewIdentity, failed, flush},
};
use crate::{
    context::Context,
    error::Failure,
    io::{
        output::{Report, print_line},
        text_file,
    },
    timing,
};
use clap::Args;
use quorate_client::{Role, founding::OPERATOR_CARD};
use quorate_crypto::{IdentityKey, PublicKey};
use quorate_host::new_home;
use quorate_rpc::room::{Letters, Room, topic};
use quorate_types::{
    Cluster, ClusterBundle, Format, Millis, OperatorCard, PartyName, Roster, RosterChain,
    SignedRoster,
    armor::Title,
    cluster_bundle::founders_of,
    invitation::{Guest, Invitation, Occasion, code},
};
use serde_json::json;
use std::path::{Path, PathBuf};

/// The operator can sign a roster that states the homes' settings, which release 0.1.2 cannot. A party's
/// letters leave in the order of their topics, so this one precedes the card.
const ABILITIES: &str = "abilities";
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
    /// Make new invitations, in place of those of an earlier run; only until all operators have signed
    #[arg(long)]
    anew: bool,
    /// Do not ask for confirmation; codes are still asked for
    #[arg(long)]
    yes: bool,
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
    let (earlier, is_founded) = (signed_before(&dir, &description)?, dir.join(CONFIG).exists());
    if is_founded && !Meeting::file(&dir, Occasion::Founding).exists() {
        return Err(home_is_taken(&dir));
    }
    if is_founded && (args.anew || earlier.is_none()) {
        return Err(Failure::usage(
            "all operators have signed this home's cluster, and servers may have joined it. To finish that \
             founding, run this with the same description and without --anew. To abandon it, every \
             operator and server needs an empty home",
        ));
    }
    description.open_risks().for_each(|risk| eprintln!("warning: {risk}"));
    let (key, card) = identity(&dir, founder.name(), &args.identity)?;
    let relay = guests
        .iter()
        .find_map(|guest| if let Guest::Coordinator(_, at) = guest { Some(at) } else { None });
    let relay = relay.ok_or_else(|| Failure::usage("a founding needs a coordinator"))?;
    let mut meeting =
        Meeting::open((&dir, &key), relay, Occasion::Founding, guests.to_vec(), args.anew)?;
    show_card(&mut meeting.room, &card)?;
    let since = meeting.since;
    let earlier = earlier.filter(|(_, own)| is_founded || own.roster.written_at == since);
    let (description, own) = match earlier {
        Some(earlier) => earlier,
        None => {
            let description = fit_to_operators(&mut meeting, &description).await?;
            meeting.room.send(DESCRIPTION, description.letter());
            let cards = cards::confirm(&mut meeting.room, &description, founder, card).await?;
            let roster = description.roster(&cards.keys, cards.operators, since);
            let own = Signature::new(cx, &description, (roster, cards.custodians), &key, args.yes)?;
            (description, own)
        }
    };
    meeting.room.send(SIGNED, own.signed.to_bytes());
    let whole = if is_founded {
        cx.home()?.cluster().chain()[0].clone()
    } else {
        meeting.room.send(DESCRIPTION, description.letter());
        collect_signatures(&mut meeting, own.signed.clone()).await?
    };
    let report = own.finish(cx, &description, whole.clone())?;
    deliver(meeting, &description, &own, whole).await?;
    Ok(report)
}

/// Returns the form of the description that an earlier run has signed, with that signature.
fn signed_before(
    dir: &Path,
    description: &Description,
) -> Result<Option<(Description, Signature)>, Failure> {
    let fitted = description.parties.iter().filter_map(|p| description.for_earlier_release(p));
    for form in std::iter::once(description.clone()).chain(fitted) {
        if let Some(own) = Signature::read(dir, &form)? {
            return Ok(Some((form, own)));
        }
    }
    Ok(None)
}

/// Waits for the operators, and returns the form of the description that all their releases can sign.
async fn fit_to_operators(
    meeting: &mut Meeting,
    description: &Description,
) -> Result<Description, Failure> {
    let operators = meeting.guests(|guest| matches!(guest, Guest::Operator(_)));
    meeting.collect(&operators, topic::CARD, operators.len()).await?;
    let find = |letters: &Letters| {
        Some(operators.iter().find(|(_, key)| !letters.contains_key(&(*key, ABILITIES.into()))))
    };
    let earlier = meeting.room.wait(&|own| own == ABILITIES, find).await.map_err(failed)?;
    let Some((operator, _)) = earlier else { return Ok(description.clone()) };
    let fitted = description.for_earlier_release(operator);
    let (lack, remedy) = match fitted {
        Some(_) => {
            ("settings for later operators", "to have them, begin with --anew once all have")
        }
        None => ("waivers and accepted risks", "that operator repeats `join` once they have"),
    };
    eprintln!(
        "warning: {operator} has release 0.1.2, which cannot sign {lack}: {remedy} upgraded quorate"
    );
    Ok(fitted.unwrap_or_else(|| description.clone()))
}

async fn collect_signatures(
    meeting: &mut Meeting,
    mut signed: SignedRoster,
) -> Result<SignedRoster, Failure> {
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
    Ok(signed)
}

/// Brings the roster to all parties, and ends the meeting.
async fn deliver(
    mut meeting: Meeting,
    description: &Description,
    own: &Signature,
    whole: SignedRoster,
) -> Result<(), Failure> {
    let codes: Vec<String> = own.custodians.iter().map(|card| code(&card.to_bytes())).collect();
    meeting.room.send(topic::CUSTODIANS, codes.join("\n"));
    let bundle = ClusterBundle { rosters: RosterChain(vec![whole]), orders: Vec::new() };
    meeting.room.send(topic::ROSTER, bundle.to_text());
    eprintln!("All operators have signed. A party that is awaited can repeat its command.");
    // An operator who repeats `join` must find the roster as soon as the description.
    flush(&mut meeting.room).await?;
    meeting.room.send(DESCRIPTION, description.letter());
    let is_custodian = |guest: &Guest| matches!(guest, Guest::Custodian(..));
    let (custodians, members) =
        (meeting.guests(is_custodian), meeting.guests(|g| !is_custodian(g)));
    meeting.collect(&members, topic::DONE, members.len()).await?;
    // A custodian needs no roster, and may have left.
    let are_done = |letters: &Letters| {
        custodians
            .iter()
            .all(|(_, key)| letters.contains_key(&(*key, topic::DONE.into())))
            .then_some(())
    };
    meeting.room.wait_briefly(&|own| own == topic::DONE, are_done).await.map_err(failed)?;
    meeting.room.send(topic::END, []);
    meeting.room.try_flush().await.map_err(failed)?;
    meeting.end()
}

/// Takes the part of an operator whom the founder has invited.
pub(super) async fn sign(
    cx: &Context,
    args: &Join,
    invitation: &Invitation,
    room: &mut Room,
) -> Result<Report, Failure> {
    let (dir, host) = (cx.new_home_dir()?, invitation.host);
    if dir.join(CONFIG).exists() {
        let cluster = cx.home()?.cluster().clone();
        if !founders_of(&cluster).contains(&host) {
            return Err(home_is_taken(&dir));
        }
        if !room.try_flush().await.map_err(failed)? {
            let text = format!(
                "Cluster {} is founded, and this home belongs to it.",
                cluster.roster().cluster
            );
            return Ok(Report::new(
                text,
                json!({ "fingerprint": cluster.fingerprint().to_string() }),
            ));
        }
    }
    let (key, card) = identity(&dir, invitation.guest.name(), &args.identity)?;
    room.send(ABILITIES, []);
    show_card(room, &card)?;
    let (description, is_founded) = await_description(room, host).await?;
    let since = Millis(invitation.until.0.saturating_sub(timing::INVITATION_MILLIS));
    let is_current = |own: &Signature| {
        own.roster.is_operator(&host) && (is_founded || own.roster.written_at == since)
    };
    let own = match Signature::read(&dir, &description)?.filter(is_current) {
        Some(earlier) => earlier,
        // Otherwise a relay could cost the roster its settings, by dropping one letter.
        None if description.is_for_earlier_release(&invitation.guest) => {
            return Err(Failure::verification(
                "the founder has taken your quorate for release 0.1.2: nothing is signed. Either you have \
                 upgraded since, or the relay has dropped a letter. The founder begins with --anew",
            ));
        }
        None => {
            let cards = cards::confirm(room, &description, &invitation.guest, card).await?;
            let roster = description.roster(&cards.keys, cards.operators, since);
            check_draft(&room.letter(host, SIGNED).await.map_err(failed)?, &roster, &host)?;
            Signature::new(cx, &description, (roster, cards.custodians), &key, args.yes)?
        }
    };
    room.send(SIGNED, own.signed.to_bytes());
    let text = room.letter(host, topic::ROSTER).await.map_err(failed)?;
    let bundle =
        ClusterBundle::from_text(&String::from_utf8_lossy(&text)).map_err(Failure::verification)?;
    let cluster = Cluster::from_genesis(&bundle.rosters.0).map_err(Failure::verification)?;
    let report = own.finish(cx, &description, cluster.chain()[0].clone())?;
    room.send(topic::DONE, []);
    room.try_flush().await.map_err(failed)?;
    Ok(report)
}

/// Returns the founder's description, and whether the complete roster has arrived too.
async fn await_description(
    room: &mut Room,
    host: PublicKey,
) -> Result<(Description, bool), Failure> {
    let find = |letters: &Letters| {
        let text = String::from_utf8_lossy(letters.get(&(host, DESCRIPTION.into()))?).into_owned();
        Some((text, letters.contains_key(&(host, topic::ROSTER.into()))))
    };
    let is_wanted = |own: &str| own == DESCRIPTION || own == topic::ROSTER;
    let (text, has_roster) = room.wait(&is_wanted, find).await.map_err(failed)?;
    Ok((Description::from_letter(&text)?, has_roster))
}

/// Checks that the founder has signed this very roster, and with its nonce the description.
fn check_draft(letter: &[u8], roster: &Roster, host: &PublicKey) -> Result<(), Failure> {
    let draft = SignedRoster::from_bytes(letter).map_err(Failure::verification)?;
    let draft = Cluster::from_genesis(&[draft]).map_err(Failure::verification)?;
    if draft.roster() == roster && founders_of(&draft).contains(host) {
        return Ok(());
    }
    Err(Failure::verification(
        "the founder's roster has other cards or settings than you have seen: nothing is signed. If the \
         founder has changed the description, run this again",
    ))
}

fn show_card(room: &mut Room, card: &[u8]) -> Result<(), Failure> {
    room.send(topic::CARD, card);
    print_line(format_args!("code {}: read it to the other operators", code(card)))
}

fn home_is_taken(dir: &Path) -> Failure {
    Failure::usage(format!("{} has a cluster already: name another --home", dir.display()))
}

/// Returns the home's key and card, which it makes unless an earlier run has.
fn identity(
    dir: &Path,
    name: &PartyName,
    new: &NewIdentity,
) -> Result<(IdentityKey, Vec<u8>), Failure> {
    let (passphrase, ssh_key) = (new.passphrase, new.ssh_key.clone());
    let args = Keygen {
        dir: dir.into(),
        name: name.to_string(),
        passphrase,
        ssh_key,
        ..Keygen::default()
    };
    new_home::create(dir, &[keygen::IDENTITY, OPERATOR_CARD], || {
        keygen::run(&args, Role::Operator)
    })
    .map_err(|error| Failure::io(dir.display(), &error))??;
    let card: OperatorCard = text_file::read_armored(Title::OPERATOR, &dir.join(OPERATOR_CARD))?;
    if card.entry.plain_name() != *name {
        return Err(Failure::usage(format!(
            "{} is the home of {}, not of {name}",
            dir.display(),
            card.entry.plain_name()
        )));
    }
    // An earlier run may have made the identity without the protection that this one asks for.
    let unprotected = |option: &str| {
        let dir = dir.display();
        Failure::usage(format!(
            "{option} has no effect: {dir} has an identity without it; name another --home"
        ))
    };
    if passphrase
        && !quorate_types::keyfile::is_sealed(&text_file::read(&dir.join(keygen::IDENTITY))?)
    {
        return Err(unprotected("--passphrase"));
    }
    if let Some(file) = &new.ssh_key
        && card.entry.ssh_key() != Some(keygen::read_ssh_key(file)?)
    {
        return Err(unprotected("--ssh-key"));
    }
    Ok((keygen::own_key(dir, Role::Operator)?, card.to_bytes()))
}
