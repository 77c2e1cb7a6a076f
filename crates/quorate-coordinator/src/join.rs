//! A new coordinator's part of a founding or a recovery. If the invitation names it as the relay, it also
//! carries everybody's letters, until the host has ended the meeting. Not a stable interface.

use crate::{
    home::{
        config::{Config, FILE},
        founding::name_founders,
        init::{CARD, Init, init},
        start::{read, read_key},
    },
    rooms::Rooms,
};
use quorate_host::{ask, durable};
use quorate_rpc::{
    Server, everywhere,
    room::{Room, topic},
};
use quorate_types::{
    ClusterBundle, CoordinatorCard, Endpoint, Format,
    armor::{self, Title},
    cluster_bundle,
    invitation::{Guest, Invitation, Occasion, code, is_code},
};
use std::{
    error::Error,
    net::{Ipv4Addr, SocketAddr},
    os::unix::fs::MetadataExt,
    path::Path,
};

/// Creates the home unless an interrupted run has done so, and gives it the cluster's roster.
///
/// # Errors
/// Fails if the invitation is another party's, the home is in use, or the code is not confirmed.
pub async fn join(
    home: &Path,
    mut invitation: Invitation,
    listen: Option<SocketAddr>,
) -> Result<(), Box<dyn Error>> {
    let Guest::Coordinator(name, endpoint) = invitation.guest.clone() else {
        return Err(invitation.guest.elsewhere().into());
    };
    // The service could not read root's files, and systemd hands over only a folder that is root's itself.
    if rustix::process::geteuid().is_root() && home.metadata().is_ok_and(|found| found.uid() != 0) {
        let advice = "such as with sudo -u quorate-coordinator quorate-coordinator join";
        return Err(
            format!("{} is not root's: run this as its owner, {advice}", home.display()).into()
        );
    }
    println!("This machine is {}.", invitation.guest);
    if !home.join(FILE).exists() {
        let listen = listen.unwrap_or_else(|| everywhere(endpoint.as_str(), endpoint.port()));
        init(home, &Init { name: name.clone(), endpoint: endpoint.clone(), listen })?;
    }
    let (config, host) = (Config::read(home)?, invitation.host);
    let card: CoordinatorCard = armor::read(Title::COORDINATOR, &read(&home.join(CARD))?)?;
    if (&card.entry.name, &card.entry.endpoint) != (&name, &endpoint) {
        return Err(format!("{} is the home of another coordinator", home.display()).into());
    }
    let mut relay = None;
    if invitation.relay == endpoint {
        let port = Rooms::new(move |key| *key == host)
            .add_to(Server::builder(&read_key(&config.tls_key)?)?);
        let listener = quorate_rpc::listen(config.listen)
            .map_err(|error| format!("cannot listen on {}: {error}", config.listen))?;
        let server = relay.insert(port.serve(listener, std::future::pending())?);
        // A machine cannot always reach itself under its public name.
        let mut own = server.local_addr();
        if own.ip().is_unspecified() {
            own.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        invitation.relay = Endpoint::new(own.to_string())?;
        println!("It is the relay: keep this command running until it ends.");
    }
    let mut room = Room::enter(&invitation)?;
    room.send(topic::CARD, card.to_bytes());
    println!("code {}: read it to every operator", code(&card.to_bytes()));
    let text = room.letter(host, topic::ROSTER).await?;
    let bundle = ClusterBundle::from_text(&String::from_utf8_lossy(&text))?;
    let cluster = quorate_types::Cluster::from_genesis(&bundle.rosters.0)?;
    if !cluster.roster().coordinators.contains(&card.entry) || !cluster.roster().is_operator(&host)
    {
        return Err(
            "the roster has another card in this coordinator's place: tell the operators".into()
        );
    }
    let (cluster_name, expected) =
        (&cluster.roster().cluster, code(cluster.fingerprint().as_bytes()));
    let question = format!("Code of cluster {cluster_name}, as an operator reads it to you");
    // The relay must serve the others while its administrator types.
    tokio::task::spawn_blocking(move || ask::code(&question, |typed| is_code(typed, &expected)))
        .await??;
    let is_founding = invitation.occasion == Occasion::Founding;
    if is_founding && !home.join(cluster_bundle::FOUNDERS).exists() {
        name_founders(home, &cluster_bundle::founders_of(&cluster))?;
    }
    durable::replace(&config.roster, bundle.rosters.to_text().as_bytes(), 0o644)
        .map_err(std::io::Error::from)?;
    room.send(topic::DONE, []);
    room.wait(&|_| false, |_| Some(())).await?;
    if let Some(server) = relay {
        room.letter(host, topic::END).await?;
        server.drain().await;
    }
    println!(
        "This coordinator belongs to {cluster_name}. Start it; with systemd: systemctl enable --now quorate-coordinator"
    );
    Ok(())
}
