//! An ssh-agent whose keys are the quorum's signing keys (docs/gateways/ssh-agent.md).
//!
//! The agent lists keys and signs. It answers requests to change them with a failure, as the protocol
//! (draft-ietf-sshm-ssh-agent) prescribes. A failure has no text, so its reason goes to the log.

mod certificate;
#[cfg(any(test, feature = "fuzzing"))]
pub(crate) mod fuzz;
mod purpose;
mod wire;

use crate::{
    base::{Door, Failure, FailureKind, Peer, Socket, StartError, Stream},
    timing::{AGENT_FIRST_LIST_FACTOR, AGENT_LIST_DIVISOR, AGENT_TRANSFER},
};
use certificate::Certificate;
use quorate_host::sync;
use quorate_sdk::{
    EncryptionContext, Key, KeyName, Purpose, Suite, ecdsa::Input, ssh::RsaAlgorithm, types::Scheme,
};
use std::{
    io,
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    sync::watch,
    time::{Instant, timeout, timeout_at},
};
use wire::Request;
use zeroize::Zeroizing;

/// The settings of the ssh-agent.
#[derive(Debug, clap::Args, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Settings {
    #[command(flatten)]
    #[serde(flatten)]
    socket: Socket,
    /// Offer only this key (repeat) [default: every signing key that is granted to the gateway]
    #[arg(long, value_name = "NAME")]
    #[serde(default)]
    key: Vec<String>,
    /// Offer this certificate of a key too; each listing reads the file anew (repeat)
    #[arg(long, value_name = "FILE")]
    #[serde(default)]
    certificate: Vec<PathBuf>,
}

/// Checks the settings and starts to serve.
pub(crate) async fn serve(settings: Settings, door: Door) -> Result<(), StartError> {
    for name in &settings.key {
        name.parse::<KeyName>().map_err(StartError::config)?;
        door.check_key(name, Purpose::Sign);
    }
    for path in &settings.certificate {
        Certificate::read(path).map_err(StartError::config)?;
    }
    let listener = settings.socket.bind()?;
    let agent = Arc::new(Agent {
        door: door.clone(),
        configured: settings.key,
        certificates: settings.certificate,
        offered: Mutex::default(),
        update: Mutex::default(),
    });
    // The first login then finds a list, even if an outage has begun since.
    agent.begin_update();
    door.serve_streams(listener, move |stream, peer| Arc::clone(&agent).converse(stream, peer));
    Ok(())
}

struct Agent {
    door: Door,
    configured: Vec<String>,
    certificates: Vec<PathBuf>,
    /// The keys of the last listing. A request to sign names a key only by its public key.
    offered: Mutex<Vec<Identity>>,
    /// The last update of `offered`, which may still run.
    update: Mutex<Option<Update>>,
}

/// A listing of the cluster's keys, which runs in the background. Concurrent requests share it.
#[derive(Clone)]
struct Update {
    start: Instant,
    result: watch::Receiver<Option<Result<(), Failure>>>,
}

impl Update {
    async fn finish(mut self) -> Result<(), Failure> {
        let result = self.result.wait_for(Option::is_some).await.ok().and_then(|end| end.clone());
        result.unwrap_or_else(|| {
            Err(Failure::new(FailureKind::Unavailable, "the gateway is stopping"))
        })
    }
}

/// The caller at one connection.
struct Connection {
    peer: Peer,
    /// Whether ssh has forwarded the connection. It says so first, so the far side cannot undo it.
    is_forwarded: bool,
}

/// A key that the agent offers.
struct Identity {
    key: Key,
    /// The public key in SSH's encoding.
    blob: Vec<u8>,
}

impl Identity {
    /// Returns `None` for a key that does not sign, or whose curve OpenSSH lacks.
    fn new(key: Key) -> Option<Self> {
        Some(Self { blob: key.verifying_key().ok()?.to_ssh_blob()?, key })
    }
}

impl Agent {
    /// Answers the requests of one connection in turn.
    async fn converse(self: Arc<Self>, mut stream: Stream, peer: Peer) -> io::Result<()> {
        let mut connection = Connection { peer, is_forwarded: false };
        loop {
            // There is no time limit here: an SSH authority keeps its connection for months.
            let length = tokio::select! {
                length = stream.read_u32() => length,
                () = self.door.stopping() => return Ok(()),
            };
            let length = match length {
                // The client has closed the connection, which is how every session ends.
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(()),
                length => length? as usize,
            };
            if length > MAX_MESSAGE {
                let reason = format!("a message has at most {MAX_MESSAGE} bytes: sign a digest");
                self.door.refuse("other", &Failure::new(FailureKind::TooLarge, reason));
                // Close the connection: the next message would begin only after all these bytes.
                return Err(io::Error::other("the message is too long"));
            }
            // `ssh-add FILE` sends a private key, which must be wiped although it is refused.
            let mut message = Zeroizing::new(vec![0; length]);
            timeout(AGENT_TRANSFER, stream.read_exact(&mut message)).await??;
            let response = self.respond(&message, &mut connection).await;
            let response = response.unwrap_or_else(wire::failure);
            timeout(AGENT_TRANSFER, stream.write_all(&response)).await??;
        }
    }

    async fn respond(
        self: &Arc<Self>,
        message: &[u8],
        connection: &mut Connection,
    ) -> Option<Vec<u8>> {
        match Request::parse(message) {
            Ok(Request::List) => self.door.observe("list", self.list()).await.ok(),
            Ok(Request::Sign { public_key, data, flags }) => {
                self.door.observe("sign", self.sign(public_key, data, flags, connection)).await.ok()
            }
            Ok(Request::Query) => Some(wire::extensions()),
            Ok(Request::SessionBind { is_forwarding }) => {
                connection.is_forwarded |= is_forwarding;
                Some(wire::success())
            }
            Err(refusal) => {
                self.door.refuse("other", &refusal);
                None
            }
        }
    }

    async fn list(self: &Arc<Self>) -> Result<Vec<u8>, Failure> {
        let patience = self.door.backend().patience();
        let has_list = !self.offered().is_empty();
        let wait = if has_list {
            patience / AGENT_LIST_DIVISOR
        } else {
            patience * AGENT_FIRST_LIST_FACTOR
        };
        let update = self.begin_update();
        // The wait counts from the update's start, so in a silent outage most listings have none.
        match timeout_at(update.start + wait, update.finish()).await {
            Ok(result) => result?,
            Err(_) if has_list => {}
            Err(_) => {
                return Err(Failure::new(
                    FailureKind::Unavailable,
                    "the cluster has not listed its keys yet",
                ));
            }
        }
        let certificates = self.read_certificates();
        let offered = self.offered();
        let mut listed = Vec::new();
        for Identity { key, blob } in offered.iter() {
            listed.push((blob.as_slice(), key.name().as_str()));
            // A certificate goes with its key, and so is gone once that is disabled or rotated.
            let own = certificates.iter().filter(|certificate| certificate.public_key == *blob);
            listed
                .extend(own.map(|certificate| (certificate.blob.as_slice(), key.name().as_str())));
        }
        Ok(wire::identities(listed.into_iter()))
    }

    /// Reads the files anew, since certificates are renewed within hours.
    fn read_certificates(&self) -> Vec<Certificate> {
        let mut certificates = Vec::new();
        for path in &self.certificates {
            match Certificate::read(path) {
                Ok(certificate) if self.find(&certificate.public_key).is_some() => {
                    certificates.push(certificate);
                }
                Ok(_) => tracing::warn!(?path, "a certificate is not offered, as its key is not"),
                Err(error) => tracing::warn!(error, "a certificate is not offered"),
            }
        }
        certificates
    }

    async fn sign(
        self: &Arc<Self>,
        public_key: &[u8],
        data: &[u8],
        flags: u32,
        connection: &Connection,
    ) -> Result<Vec<u8>, Failure> {
        if flags & !(RSA_SHA2_256 | RSA_SHA2_512) != 0 {
            let message = "the request has an unknown flag for the signature: send none";
            return Err(Failure::new(FailureKind::Unsupported, message));
        }
        // A certificate only names its key here. Whoever gets the signature verifies the rest.
        let certified = wire::certified_key(public_key);
        let public_key = certified.as_deref().unwrap_or(public_key);
        // A client may remember a key from before the gateway's start, and not list keys again.
        if self.find(public_key).is_none() {
            self.begin_update().finish().await?;
        }
        let key = self.find(public_key).ok_or_else(|| {
            let message = "the agent does not offer this key; was it rotated or disabled? \
                           `ssh-add -L` lists those that it offers";
            Failure::new(FailureKind::Denied, message)
        })?;
        // The claims come from the data itself, so a caller cannot misstate its purpose.
        let mut claims = purpose::claims(data);
        claims.push(("ssh.forwarded", connection.is_forwarded.to_string()));
        let peer = &connection.peer;
        let client = self.door.client(peer, claims.iter().map(|(name, value)| (*name, &**value)));
        // OpenSSH shows no reason, so the failure needs a kind that the log shows.
        let client = client.map_err(|failure| Failure::new(FailureKind::Denied, failure))?;
        // This must not follow a rotation: the caller expects the public key that it has named.
        let context = EncryptionContext::default();
        if key.scheme().is_rsa() {
            let algorithm = rsa_algorithm(flags)?;
            let messages = [algorithm.message(data)];
            let (signatures, _) = client.sign_rsa_with_report(&key, &messages, &context).await?;
            return Ok(wire::rsa_signature(algorithm, &signatures[0]));
        }
        if key.public().suite == Suite::EcdsaP256 {
            // SSH hashes with SHA-256 on this curve, as the nodes do, so they get the data itself.
            let (signatures, _) =
                client.sign_ecdsa_with_report(&key, &[Input::Message(data)], &context).await?;
            return Ok(wire::p256_signature(&signatures[0]));
        }
        let (signatures, _) = client.sign_with_report(&key, &[data], &context).await?;
        Ok(wire::ed25519_signature(&signatures[0]))
    }

    fn find(&self, public_key: &[u8]) -> Option<Key> {
        let offered = self.offered();
        Some(offered.iter().find(|identity| identity.blob == public_key)?.key.clone())
    }

    /// Returns the running update, or else a new one.
    fn begin_update(self: &Arc<Self>) -> Update {
        let mut last = sync::lock(&self.update);
        // The task holds the sender, so a closed channel means that it has ended.
        if let Some(running) = last.as_ref().filter(|update| update.result.has_changed().is_ok()) {
            return running.clone();
        }
        let (sender, result) = watch::channel(None);
        let agent = Arc::clone(self);
        self.door.spawn(async move {
            sender.send_replace(Some(agent.update_offered().await));
        });
        last.insert(Update { start: Instant::now(), result }).clone()
    }

    async fn update_offered(&self) -> Result<(), Failure> {
        match self.current_keys().await {
            Ok(keys) => {
                let count = keys.len();
                let before = std::mem::replace(&mut *self.offered(), keys).len();
                if count > MAX_HARMLESS_KEYS && count != before {
                    tracing::warn!(
                        keys = count,
                        "sshd may refuse logins after trying so many keys; choose some with --key"
                    );
                }
            }
            // With an empty list, OpenSSH would report an outage as a missing private key.
            Err(failure)
                if failure.kind == FailureKind::Unavailable && !self.offered().is_empty() => {}
            Err(failure) => return Err(failure),
        }
        Ok(())
    }

    /// Returns the newest version of each key, since nodes sign with no other.
    async fn current_keys(&self) -> Result<Vec<Identity>, Failure> {
        let mut keys = Vec::new();
        for name in self.key_names().await? {
            match self.identity(&name).await {
                Ok(identity) => keys.push(identity),
                // In an outage, a partial list must not replace the last complete one.
                Err(failure) if failure.kind == FailureKind::Unavailable => return Err(failure),
                // One unusable key must not hide the others.
                Err(error) => tracing::warn!(key = name, %error, "the key is not offered"),
            }
        }
        Ok(keys)
    }

    async fn identity(&self, name: &str) -> Result<Identity, Failure> {
        let backend = self.door.backend();
        let key = backend.signer(backend.key(name).await?).await?;
        // Without a grant the state may be unknown. The nodes then name that cause at a signature.
        if let Err(failure) = backend.refuse_retired(&key).await
            && failure.kind == FailureKind::Disabled
        {
            return Err(failure);
        }
        let message = "it cannot sign for SSH, which takes Ed25519, P-256 and RSA";
        Identity::new(key).ok_or_else(|| Failure::new(FailureKind::WrongPurpose, message))
    }

    async fn key_names(&self) -> Result<Vec<String>, Failure> {
        if !self.configured.is_empty() {
            return Ok(self.configured.clone());
        }
        let mut keys = self.door.backend().keys().await?;
        // The lifecycle is empty unless the key is disabled, awaits deletion or is destroyed.
        keys.retain(|key| key.suite.parse().is_ok_and(is_for_ssh) && key.lifecycle.is_empty());
        Ok(keys.into_iter().map(|key| key.name).collect())
    }

    fn offered(&self) -> MutexGuard<'_, Vec<Identity>> {
        sync::lock(&self.offered)
    }
}

/// Returns whether OpenSSH verifies the signatures of a scheme.
fn is_for_ssh(scheme: Scheme) -> bool {
    matches!(scheme, Scheme::Rsa { .. } | Scheme::Suite(Suite::FrostEd25519 | Suite::EcdsaP256))
}

/// Reads the flags of a request to an RSA key. With both, SHA-256 wins, as in OpenSSH's agent.
fn rsa_algorithm(flags: u32) -> Result<RsaAlgorithm, Failure> {
    if flags & RSA_SHA2_256 != 0 {
        return Ok(RsaAlgorithm::Sha256);
    }
    if flags & RSA_SHA2_512 != 0 {
        return Ok(RsaAlgorithm::Sha512);
    }
    let message =
        "ssh-rsa signs with SHA-1, which is refused: ask for rsa-sha2-256 or rsa-sha2-512";
    Err(Failure::new(FailureKind::Unsupported, message))
}

// The flags that choose a hash for RSA, which OpenSSH ignores for other keys.
const RSA_SHA2_256: u32 = 2;
const RSA_SHA2_512: u32 = 4;
/// ssh tries each offered key, and sshd's default `MaxAuthTries` ends a login at the sixth failure.
const MAX_HARMLESS_KEYS: usize = 5;
/// The longest message in bytes, as in OpenSSH's agent.
const MAX_MESSAGE: usize = 256 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn agent_never_signs_with_sha1() {
        assert_eq!(rsa_algorithm(2).ok(), Some(RsaAlgorithm::Sha256));
        assert_eq!(rsa_algorithm(4).ok(), Some(RsaAlgorithm::Sha512));
        assert!(rsa_algorithm(0).is_err_and(|failure| failure.to_string().contains("SHA-1")));
    }
}
