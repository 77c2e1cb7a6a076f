//! The providers, jurisdictions and ports of a cluster on one machine.

use crate::failure::Failure;
use std::net::TcpListener;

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

/// Finds `count` distinct loopback ports that are free now.
///
/// # Errors
/// Fails if loopback has no free port.
pub fn free_ports(count: usize) -> Result<Vec<u16>, Failure> {
    let bind = || TcpListener::bind(("127.0.0.1", 0));
    // All listeners stay open until the end, or the system could return a port twice.
    let held: Vec<TcpListener> = (0..count)
        .map(|_| bind())
        .collect::<Result<_, _>>()
        .map_err(|e| Failure::io("no free loopback port", &e))?;
    held.iter()
        .map(|l| l.local_addr().map(|a| a.port()))
        .collect::<Result<_, _>>()
        .map_err(|e| Failure::io("no free loopback port", &e))
}
