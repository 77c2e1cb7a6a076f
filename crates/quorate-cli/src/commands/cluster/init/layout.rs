//! The providers, jurisdictions, key files and ports of a cluster on one machine.

use crate::failure::Failure;
use quorate_node::KekSource;
use std::{
    io,
    net::{Ipv4Addr, TcpListener, TcpStream},
};

/// Invented providers in distinct jurisdictions. Larger clusters repeat the list with numbered
/// providers.
const CAST: [(&str, &str); 15] = [
    ("Rheinland Rechenzentrum", "DE"),
    ("Helvetia Hosting", "CH"),
    ("Nordlys Cloud", "NO"),
    ("Maple Compute", "CA"),
    ("Straits Data", "SG"),
    ("Kansai Systems", "JP"),
    ("Aotearoa Online", "NZ"),
    ("Geysir Servers", "IS"),
    ("Pampa Cloud", "AR"),
    ("Tasman Racks", "AU"),
    ("Lowland Hosting", "NL"),
    ("Armor Serveurs", "FR"),
    ("Cape Compute", "ZA"),
    ("Baltic Bits", "EE"),
    ("Ganga Data", "IN"),
];

/// Provider and jurisdiction of the `i`th local node, counted from 0.
#[must_use]
pub fn cast(i: usize) -> (String, String) {
    let (provider, jurisdiction) = CAST[i % CAST.len()];
    // When the list is used up, jurisdictions repeat and providers get a number.
    let round = i / CAST.len();
    let provider =
        if round == 0 { provider.to_owned() } else { format!("{provider} {}", round + 1) };
    (provider, jurisdiction.to_owned())
}

/// Returns the key-encryption key of a local node. It lies in the home, since one disk has all
/// shares of a trial cluster anyway.
pub(crate) fn trial_kek() -> KekSource {
    KekSource::File("kek".into())
}

/// Finds `count` distinct loopback ports on which servers can listen.
///
/// For a minute, Linux gives none of them to another program that asks for any free port.
///
/// # Errors
/// Fails if loopback has no free port.
pub fn free_ports(count: usize) -> Result<Vec<u16>, Failure> {
    // All listeners stay open until the end, or the system could return a port twice.
    let held: io::Result<Vec<_>> =
        (0..count).map(|_| TcpListener::bind((Ipv4Addr::LOCALHOST, 0))).collect();
    held.and_then(|held| held.iter().map(reserve).collect())
        .map_err(|e| Failure::io("no free loopback port", &e))
}

/// Leaves the listener's port in `TIME_WAIT`, which outlasts this process and hinders no server
/// that sets `SO_REUSEADDR`.
fn reserve(listener: &TcpListener) -> io::Result<u16> {
    let address = listener.local_addr()?;
    let client = TcpStream::connect(address)?;
    // The side that closes first gets that state.
    drop(listener.accept()?);
    drop(client);
    Ok(address.port())
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn ports_stay_reserved_for_their_servers() {
        for port in free_ports(3).unwrap() {
            let address = (Ipv4Addr::LOCALHOST, port).into();
            let stranger = tokio::net::TcpSocket::new_v4().unwrap().bind(address);
            assert_eq!(stranger.unwrap_err().kind(), io::ErrorKind::AddrInUse);
            TcpListener::bind(address).unwrap();
        }
    }
}
