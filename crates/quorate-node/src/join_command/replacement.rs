//! A new machine takes the place of a lost node. Its roster may wait for days, so this command only
//! leaves the confirmed cluster in the home, and the started node fetches the rest.

use super::{JoinArgs, failed, first_card};
use crate::Failure;
use quorate_board::sequel::long_code;
use quorate_host::ask;
use quorate_node::founding::expect_roster;
use quorate_rpc::room::{Room, topic};
use quorate_types::{
    Cluster, Format, RosterChain,
    invitation::{Invitation, Site, code, is_code},
};

const NEW_HOME: &str = "A replacement needs a new identity: move the home's contents aside, keep \
                        them until the keys have moved, and run this again";

pub(super) async fn join(
    args: &JoinArgs,
    invitation: &Invitation,
    site: &Site,
    room: &mut Room,
) -> Result<(), Failure> {
    let home = &args.home;
    // An identity that has lost its store would pass for that of an interrupted run.
    if home.join(quorate_node::enrol::PIN).exists() {
        let home = home.display();
        return Err(Failure::config(format!(
            "the node in {home} has joined a cluster. If this invitation made it, nothing is left \
             to do here. {NEW_HOME}"
        )));
    }
    let is_used = home.join(quorate_node::config::FILE).exists();
    let card = first_card(args, site).map_err(|failure| match is_used {
        true => Failure::config(format!("{}. {NEW_HOME}", failure.0)),
        false => failure,
    })?;
    println!("code {}: read it to every signer", long_code(&card.entry.identity));
    let text = room.letter(invitation.host, topic::ROSTER).await.map_err(failed)?;
    let chain = RosterChain::from_text(&String::from_utf8_lossy(&text)).map_err(failed)?;
    let cluster = Cluster::from_genesis(&chain.0).map_err(failed)?;
    // The fingerprint would let a relay cut the chain back to operators who have left.
    let (name, expected) = (&cluster.roster().cluster, code(cluster.roster_hash().as_bytes()));
    let question = format!("Code of cluster {name}, as an operator reads it to you");
    ask::code(&question, |typed| is_code(typed, &expected)).map_err(failed)?;
    if cluster.entry_of(&card.entry.identity).is_some() {
        return Err(Failure::config(format!("{name} has had this identity before. {NEW_HOME}")));
    }
    args.write_archive(home)?;
    expect_roster(home, &chain).map_err(Failure::config)?;
    // The card leaves last, so no roster names a node that could not start.
    room.send(topic::CARD, card.to_bytes());
    room.letter(invitation.host, &topic::received(&site.name)).await.map_err(failed)?;
    println!(
        "This node joins {name} as soon as its roster is in effect. Start it now; with systemd: \
         systemctl enable --now quorate-node"
    );
    Ok(())
}
