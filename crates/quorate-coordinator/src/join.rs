//! A new coordinator's part of a founding or a recovery. If the invitation names it as the relay, it also
//! carries everybody's letters, until the host has ended the meeting. Not a stable interface.

use crate::{
    home::{
        config::{Config, FILE},
        init::{CARD, Init, init},
        start::{read, read_key},
    },
    rooms::Rooms,
};
use quorate_host::new_home;
use quorate_rpc::{
    Server, everywhere,
    room::{Enrolment, Room, topic},
};
use quorate_types::{
    CoordinatorCard, Endpoint, Format, Roster,
    armor::{self, Title},
    invitation::{Guest, Invitation, code},
};
use std::{
    error::Error,
    io::ErrorKind,
    net::{Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
};

/// The usage error of an address that an existing home would not take.
#[derive(Debug, thiserror::Error)]
#[error("--listen has no effect: {} exists, and listens on {kept}", .home.display())]
pub struct ListenWithoutEffect {
    home: PathBuf,
    kept: SocketAddr,
}

/// Creates the home unless an interrupted run has done so, and gives it the cluster's roster.
///
/// # Errors
/// Fails if the invitation is another party's, the home is in use, or the code is not confirmed.
pub async fn join(
    home: &Path,
    invitation: Invitation,
    listen: Option<SocketAddr>,
) -> Result<(), Box<dyn Error>> {
    let Guest::Coordinator(name, endpoint) = invitation.guest.clone() else {
        return Err(invitation.guest.elsewhere().into());
    };
    new_home::become_owner(home, "quorate-coordinator")?;
    println!("This machine is {}.", invitation.guest);
    let address = listen.unwrap_or_else(|| everywhere(endpoint.as_str(), endpoint.port()));
    let options = Init { name: name.clone(), endpoint: endpoint.clone(), listen: address };
    new_home::create(home, &["tls.key", FILE, CARD], || init(home, &options))??;
    let (config, host) = (Config::read(home)?, invitation.host);
    let card: CoordinatorCard = armor::read(Title::COORDINATOR, &read(&home.join(CARD))?)?;
    if (&card.entry.name, &card.entry.endpoint) != (&name, &endpoint) {
        return Err(format!("{} is the home of another coordinator", home.display()).into());
    }
    if listen.is_some_and(|listen| listen != config.listen) {
        return Err(ListenWithoutEffect { home: home.to_owned(), kept: config.listen }.into());
    }
    let enrolment = Enrolment::open(&invitation, home, config.roster.clone())?;
    let (mut relay, mut entrance) = (None, invitation.clone());
    let listener = match (invitation.relay == endpoint).then(|| quorate_rpc::listen(config.listen))
    {
        // The service has been started, and relays in this command's place.
        Some(Err(error)) if error.kind() == ErrorKind::AddrInUse && enrolment.is_repeated() => None,
        other => other
            .transpose()
            .map_err(|error| format!("cannot listen on {}: {error}", config.listen))?,
    };
    if let Some(listener) = listener {
        let port = Rooms::new(move |key| *key == host)
            .add_to(Server::builder(&read_key(&config.tls_key)?)?);
        let server = relay.insert(port.serve(listener, std::future::pending())?);
        // A machine cannot always reach itself under its public name.
        let mut own = server.local_addr();
        if own.ip().is_unspecified() {
            own.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        entrance.relay = Endpoint::new(own.to_string())?;
        println!("It is the relay: keep this command running until it ends.");
    }
    let mut room = Room::enter(&entrance)?;
    room.send(topic::CARD, card.to_bytes());
    println!("code {}: read it to every operator", code(&card.to_bytes()));
    let has_card = |roster: &Roster| roster.coordinators.contains(&card.entry);
    let (cluster, is_open) = enrolment.complete(&mut room, "coordinator", has_card).await?;
    let cluster_name = &cluster.roster().cluster;
    if let Some(server) = relay.filter(|_| is_open) {
        room.letter(host, topic::END).await?;
        server.drain().await;
    }
    println!(
        "This coordinator belongs to {cluster_name}. Start it; with systemd: systemctl enable --now quorate-coordinator"
    );
    Ok(())
}
