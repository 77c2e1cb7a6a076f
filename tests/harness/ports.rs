//! Loopback ports that no other test can get.
//!
//! A port that is merely free may go to another test while its node is down. A socket that is bound
//! but never listens prevents that: the kernel assigns the port to nobody else, refuses connections
//! to it, and still lets a server with `SO_REUSEADDR` listen there.

use std::{
    fs, io,
    net::{Ipv4Addr, SocketAddr},
    path::Path,
    sync::Mutex,
};
use tokio::net::TcpSocket;

/// Returns a loopback address that stays reserved until the tests end.
///
/// # Panics
/// If loopback has no free port.
#[must_use]
pub fn reserved_address() -> SocketAddr {
    static RESERVED: Mutex<Vec<TcpSocket>> = Mutex::new(Vec::new());
    let socket = reserve((Ipv4Addr::LOCALHOST, 0).into()).expect("a free port");
    let address = socket.local_addr().expect("a bound socket has an address");
    if SHARES_PORTS {
        RESERVED.lock().expect("pushing does not panic").push(socket);
    }
    address
}

/// Reserves the addresses of all nodes and coordinators under `root`, until the result is dropped.
///
/// # Panics
/// If one of them is taken.
#[must_use]
pub fn reserve_configured(root: &Path) -> Vec<TcpSocket> {
    if !SHARES_PORTS {
        return Vec::new();
    }
    let homes = fs::read_dir(root).expect("the cluster is laid out").flatten();
    homes
        .flat_map(|home| ["node.toml", "coordinator.toml"].map(|file| home.path().join(file)))
        .filter_map(|config| listen_address(&fs::read_to_string(config).ok()?))
        .map(|address| reserve(address).expect("`cluster init` reserves its ports for a minute"))
        .collect()
}

fn listen_address(config: &str) -> Option<SocketAddr> {
    config.lines().find_map(|line| line.strip_prefix("listen = "))?.trim_matches('"').parse().ok()
}

/// Reserves an address until the result is dropped.
///
/// # Errors
/// If it is taken.
pub fn reserve(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    Ok(socket)
}

/// Other kernels refuse a second socket at the same address.
const SHARES_PORTS: bool = cfg!(target_os = "linux");
