//! A custodian's `quorate join` in a founding.
//!
//! The seed exists only on paper. The computer keeps its card, so that a repeated run makes no other.

use super::{
    keygen::{CLEAR, new_card},
    seed::SeedSource,
};
use crate::{
    commands::relay::{Join, failed, flush},
    context::Context,
    error::{self, Failure},
    io::{
        output::{Report, print_line, shell_word},
        text_file,
    },
};
use quorate_client::backup::{Custodian, CustodianCard, custodian::short_key};
use quorate_host::durable;
use quorate_rpc::room::{Letters, Room, topic};
use quorate_types::{
    ClusterBundle, Format, Jurisdiction, PartyName, armor,
    invitation::{Invitation, code},
};
use serde_json::json;
use std::{
    fs::DirBuilder,
    io::{IsTerminal, stdin},
    os::unix::fs::DirBuilderExt,
    path::Path,
};

/// A custodian's name, and the place of the seed.
type Holder<'a> = (&'a PartyName, &'a Jurisdiction);

pub(crate) async fn join(
    cx: &Context,
    args: &Join,
    invitation: &Invitation,
    holder: Holder<'_>,
    room: &mut Room,
) -> Result<Report, Failure> {
    // A founder's key founds one cluster, and stays the same with new invitations.
    let name = format!("custodian-{}-{}.card", holder.0, short_key(&invitation.host));
    let path = cx.new_home_dir().unwrap_or_default().join(name);
    let card = if path.exists() && !args.new_seed {
        if !room.try_flush().await.map_err(failed)? {
            let text = "the founding does not run. If the operators have signed the cluster, you are done: keep \
                        your page. Otherwise run this again when the founder asks you to";
            return Err(Failure::with_code(error::code::NO_QUORUM, text));
        }
        earlier_card(args, holder, &path)?
    } else if args.paper.is_some() {
        card_from_paper(args, holder)?
    } else {
        refuse_second_seed(invitation, room).await?;
        eprintln!(
            "This makes a new seed. A page from an earlier attempt will not open this cluster's backup."
        );
        new_card(holder.0, holder.1, |card| keep(&path, card))?
    };
    let own = code(&card.to_bytes());
    room.send(topic::CARD, card.to_bytes());
    // A custodian who has read out the code may leave, so the card goes first.
    flush(room).await?;
    keep(&path, &card);
    print_line(format_args!("code {own}: read it to every operator; never read them the seed"))?;
    await_roster(invitation, room, &own).await?;
    room.send(topic::DONE, []);
    room.try_flush().await.map_err(failed)?;
    Ok(Report::new("The operators have your card. Keep the page safe.", json!({ "done": true })))
}

/// Returns the card of an earlier run. A person types the seed, since that run may have ended before
/// the page was written down.
fn earlier_card(args: &Join, holder: Holder<'_>, path: &Path) -> Result<CustodianCard, Failure> {
    let earlier: CustodianCard = text_file::read_armored(Custodian::TITLE, path)?;
    let seed = short_key(earlier.author());
    eprintln!(
        "You have made seed {seed} for this founding, and it stays. If you lack its page, stop and add --new-seed."
    );
    if args.paper.is_none() && !stdin().is_terminal() && earlier.body().jurisdiction == *holder.1 {
        eprintln!("check the page: quorate custodian check --card {}", shell_word(path));
        return Ok(earlier);
    }
    let card = card_from_paper(args, holder)?;
    if card.author() != earlier.author() {
        return Err(Failure::usage(format!("this is not the page of seed {seed}")));
    }
    Ok(card)
}

fn card_from_paper(args: &Join, (name, place): Holder<'_>) -> Result<CustodianCard, Failure> {
    let seed = SeedSource { paper: args.paper.clone() }.read()?;
    if args.paper.is_none() && stdin().is_terminal() {
        eprint!("{CLEAR}");
    }
    Ok(seed.card(name.clone(), place.clone()))
}

/// Waits for the relay, and refuses before anybody writes down a seed that the operators cannot take.
async fn refuse_second_seed(invitation: &Invitation, room: &mut Room) -> Result<(), Failure> {
    let roster = (invitation.host, topic::ROSTER.to_owned());
    let is_signed = |letters: &Letters| Some(letters.contains_key(&roster));
    let advice = if room.wait(&|own| own == topic::ROSTER, is_signed).await.map_err(failed)? {
        "The cluster is signed, so keep your page. If it is lost, run `quorate custodian keygen`, and have \
         the operators put that card into cluster.toml"
    } else if room.has_own_card() {
        "If you have its page, add --paper FILE. Otherwise the founder makes new invitations with --anew"
    } else {
        return Ok(());
    };
    Err(Failure::new(format!(
        "this invitation has served another card, and no new seed is made. {advice}"
    )))
}

/// Stores the card. A custodian's computer need not have a disk, so a failure only warns.
fn keep(path: &Path, card: &CustodianCard) {
    let text = armor::write(Custodian::TITLE, card);
    let folder = path
        .parent()
        .map_or(Ok(()), |home| DirBuilder::new().recursive(true).mode(0o700).create(home));
    if let Err(error) = folder.and_then(|()| Ok(durable::replace(path, text.as_bytes(), 0o644)?)) {
        eprintln!(
            "warning: the card is not stored ({error}); to repeat this command, you will need --paper"
        );
    }
}

/// Waits for a roster that the founder has signed, and checks that the founder has this card.
async fn await_roster(invitation: &Invitation, room: &mut Room, own: &str) -> Result<(), Failure> {
    let find = |letters: &Letters| {
        let text = |topic: &str| {
            Some(
                String::from_utf8_lossy(letters.get(&(invitation.host, topic.to_owned()))?)
                    .into_owned(),
            )
        };
        Some((text(topic::ROSTER)?, text(topic::CUSTODIANS)))
    };
    let is_wanted = |own: &str| own == topic::ROSTER || own == topic::CUSTODIANS;
    let (roster, codes) = room.wait(&is_wanted, find).await.map_err(failed)?;
    let bundle = ClusterBundle::from_text(&roster).map_err(Failure::verification)?;
    bundle.cluster(&[invitation.host]).map_err(Failure::verification)?;
    // A founder with release 0.1.2 sends no list.
    if codes.is_some_and(|codes| codes.lines().all(|code| code != own)) {
        return Err(Failure::verification(
            "the operators have the card of another seed: keep all your pages, and tell them",
        ));
    }
    Ok(())
}
