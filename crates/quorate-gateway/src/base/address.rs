//! Addresses to listen on, in flags and in the file.

use serde::{Deserialize, Deserializer, de::Error};
use std::net::{Ipv4Addr, SocketAddr};

/// Parses `IP:PORT` or `localhost:PORT`.
pub(crate) fn parse(text: &str) -> Result<SocketAddr, &'static str> {
    let address = match text.split_once(':') {
        // No resolver is asked: its answer would decide whether a door is open to the network.
        Some((host, port)) if host.eq_ignore_ascii_case("localhost") => {
            port.parse().ok().map(|port| (Ipv4Addr::LOCALHOST, port).into())
        }
        _ => text.parse().ok(),
    };
    address.ok_or("invalid socket address: expected IP:PORT or localhost:PORT")
}

/// Reads an optional setting with [`parse`].
pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
    input: D,
) -> Result<Option<SocketAddr>, D::Error> {
    parse(&String::deserialize(input)?).map(Some).map_err(D::Error::custom)
}
