//! A KMIP server, versions 1.0 to 2.1, for keys, certificates and secrets.
//!
//! A request passes through `ttlv` (bytes), `message` (header and batch) and `session` (operations).
//! `store` keeps each object's attributes. No key is stored in the clear: `material` has a quorum
//! derive or unwrap it for every use.

mod attribute;
mod cipher;
mod derivation;
mod error;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) mod fuzz;
mod hash;
mod identifier;
mod locate;
mod material;
mod message;
mod object;
mod operation;
mod pair;
mod secret;
mod session;
mod store;
mod tag;
#[cfg(test)]
mod tests;
mod ttlv;

use crate::{
    base::{Access, Door, Listen, Peer, StartError, StoreSettings, Stream},
    timing::KMIP_TRANSFER,
};
use error::{Error, Reason};
use quorate_records::{Error as StoreError, Location};
use quorate_sdk::{KeyName, Purpose};
use std::{io, sync::Arc};
use store::Store;
pub(crate) use store::note_needs;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::timeout,
};
use ttlv::Item;
use zeroize::Zeroizing;

/// The settings of the door.
#[derive(Debug, clap::Args, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Settings {
    #[command(flatten)]
    #[serde(flatten)]
    listen: Listen,
    /// The key, with the purpose derive, from which created keys are derived
    #[arg(long, value_name = "NAME")]
    key: String,
    /// The key, with the purpose wrap, that protects all objects but created AES keys; without it they are refused
    #[arg(long, value_name = "NAME")]
    wrap_key: Option<String>,
    /// The directory or the postgres:// database for the objects' attributes and for wrapped keys
    #[arg(long, value_name = "DIR|URL")]
    store: Location,
    #[command(flatten)]
    #[serde(flatten)]
    store_settings: StoreSettings,
    /// Let every accepted client use the objects of all others
    #[arg(long)]
    #[serde(default)]
    share_objects: bool,
    /// After a loss of the store: restore a created key when its owner asks for its identifier
    #[arg(long)]
    #[serde(default)]
    recover: bool,
}

/// The state that all connections share.
struct Server {
    door: Door,
    store: Arc<Store>,
    settings: Settings,
}

impl Server {
    /// Counts and logs a request that names no operation of this server, and returns its error.
    fn refuse(&self, label: &'static str, error: Error) -> Error {
        self.door.refuse(label, &error);
        error
    }
}

/// Opens the door.
pub(crate) async fn serve(settings: Settings, door: Door) -> Result<(), StartError> {
    for name in [&settings.key].into_iter().chain(&settings.wrap_key) {
        name.parse::<KeyName>().map_err(StartError::config)?;
    }
    // The name in the client's certificate decides which objects the client owns.
    let listener = settings.listen.bind(Access::Certificate)?;
    let (location, key) = (settings.store.clone(), settings.wrap_key.as_deref());
    let records = settings.store_settings.open(&door, location, key, settings.recover)?;
    let store = Arc::new(Store::new(records.clone()));
    let watched = Arc::clone(&store);
    let refresh = move || {
        let store = Arc::clone(&watched);
        async move { store.refresh().await }
    };
    match door.watch_store(&records, refresh).await {
        // A lost store may come back, and the gateway is not ready until then.
        Ok(()) | Err(StoreError::Lost(_)) => {}
        Err(error) => return Err(StartError::config(error)),
    }
    door.check_key(&settings.key, Purpose::Derive);
    if let Some(name) = &settings.wrap_key {
        door.check_key(name, Purpose::Wrap);
    }
    let server = Arc::new(Server { door: door.clone(), store, settings });
    door.serve_streams(listener, move |stream, peer| converse(Arc::clone(&server), stream, peer));
    Ok(())
}

/// Answers the requests of one connection, one after the other.
async fn converse(server: Arc<Server>, mut stream: Stream, peer: Peer) -> io::Result<()> {
    loop {
        // Databases keep a connection for days between two requests, so waiting has no limit.
        let first_byte = tokio::select! {
            byte = stream.read_u8() => byte,
            () = server.door.stopping() => break,
        };
        // Clients often close without ending TLS, so an error between requests is a normal end.
        let Ok(first_byte) = first_byte else { break };
        match timeout(KMIP_TRANSFER, receive(first_byte, &mut stream)).await?? {
            Ok(request) => {
                send(&mut stream, message::answer(&server, &peer, &request).await).await?
            }
            Err(error) => {
                let error = server.refuse("message", error);
                send(&mut stream, message::rejection(error)).await?;
                // After malformed bytes nobody knows where the next message begins.
                break;
            }
        }
    }
    timeout(KMIP_TRANSFER, stream.shutdown()).await?
}

async fn receive(first_byte: u8, stream: &mut Stream) -> io::Result<error::Result<Item>> {
    let mut header = [first_byte; ttlv::HEADER];
    stream.read_exact(&mut header[1..]).await?;
    let (tag, _, length) = ttlv::parse_header(header);
    // The client chooses the length, so check it before allocating.
    if tag != tag::REQUEST_MESSAGE || length > MAX_REQUEST {
        let message = format!("expected a Request Message in TTLV of at most {MAX_REQUEST} bytes");
        return Ok(Err(Error::new(Reason::InvalidMessage, message)));
    }
    // The body of a Register contains a key.
    let mut bytes = Zeroizing::new(header.to_vec());
    bytes.resize(ttlv::HEADER + length, 0);
    stream.read_exact(&mut bytes[ttlv::HEADER..]).await?;
    Ok(Item::decode(&bytes))
}

async fn send(stream: &mut Stream, response: Item) -> io::Result<()> {
    timeout(KMIP_TRANSFER, stream.write_all(&response.encode())).await??;
    // TLS buffers its output, and the client sends nothing more until it has the response.
    timeout(KMIP_TRANSFER, stream.flush()).await?
}

/// Bytes of a request: room for any key or password with its attributes.
const MAX_REQUEST: usize = 64 * 1024;
