//! The KMS v2 plugin of Kubernetes (docs/gateways/kubernetes.md).
//!
//! An API server encrypts its resources under keys that it derives from a seed, and asks the plugin
//! only to protect that seed. So calls are rare, and a seed that cannot be decrypted is very costly.

use crate::base::{Door, Failure, FailureKind, Peer, Protocol, Socket, StartError, refuse_oaep};
use prost::bytes::Bytes;
use quorate_sdk::{Client, Fingerprint, Key, KeyName, KeyVersion, Purpose};
use tonic::{Request, Response, Status, service::Routes};
use v2::{
    DecryptRequest, DecryptResponse, EncryptRequest, EncryptResponse, StatusRequest,
    StatusResponse,
    key_management_service_server::{KeyManagementService, KeyManagementServiceServer},
};

#[allow(unreachable_pub)] // generated code
mod v2 {
    tonic::include_proto!("v2");
}

/// The settings of the Kubernetes gateway.
#[derive(Debug, clap::Args, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Settings {
    #[command(flatten)]
    #[serde(flatten)]
    socket: Socket,
    /// The key for new data. Old data is decrypted with the key that it names [default: kubernetes]
    #[arg(long, value_name = "NAME")]
    key: Option<String>,
    /// An earlier key with the purpose decrypt whose data still opens although --key wraps; repeatable
    #[arg(long, value_name = "NAME")]
    #[serde(default)]
    old_key: Vec<String>,
}

/// Checks the settings and starts to serve.
pub(crate) async fn serve(settings: Settings, door: Door) -> Result<(), StartError> {
    let key =
        settings.key.as_deref().unwrap_or("kubernetes").parse().map_err(StartError::config)?;
    let old_keys = settings.old_key.iter().map(|name| name.parse().map_err(StartError::config));
    let plugin = Plugin { door: door.clone(), key, old_keys: old_keys.collect::<Result<_, _>>()? };
    let service =
        KeyManagementServiceServer::new(plugin.clone()).max_decoding_message_size(MAX_MESSAGE);
    let router = Routes::new(service).into_axum_router();
    let router = router.route_layer(axum::middleware::from_fn(crate::base::grpc::keep_protocol));
    door.serve_http(settings.socket.bind()?, router);
    // This fills the cache for the first status call, and reports a mistyped key at once.
    door.spawn(async move {
        if let Err(error) = plugin.usable_key().await {
            tracing::warn!(key = %plugin.key, %error, "the key for Kubernetes is not usable yet");
        }
    });
    Ok(())
}

#[derive(Clone)]
struct Plugin {
    door: Door,
    key: KeyName,
    old_keys: Vec<KeyName>,
}

#[tonic::async_trait]
impl KeyManagementService for Plugin {
    async fn status(&self, _: Request<StatusRequest>) -> Result<Response<StatusResponse>, Status> {
        // An API server that sees a known id keeps writing under its seed, even if the plugin is
        // unhealthy. That is right while the seed can be decrypted. Without an id it stops after
        // three minutes, as the protocol intends.
        let mut key_id = String::new();
        let check = async {
            let key = self.usable_key().await?;
            key_id = self.own_id(&key);
            self.door.backend().require_journal()?;
            let health = self.door.backend().health().await;
            health.require_clock()?;
            health.require_wrapping(&key)
        };
        let checked = self.door.observe("status", check).await;
        // The API server takes any text but "ok" for a failure.
        let healthz = checked.map_or_else(|failure| failure.message, |()| "ok".to_owned());
        Ok(Response::new(StatusResponse { version: "v2".into(), healthz, key_id }))
    }

    async fn encrypt(
        &self,
        request: Request<EncryptRequest>,
    ) -> Result<Response<EncryptResponse>, Status> {
        let client = self.client(&request, &request.get_ref().uid)?;
        let seed = &request.get_ref().plaintext;
        let work = self.door.backend().looking_again(|| self.encrypt_seed(&client, seed));
        Ok(Response::new(self.door.observe("encrypt", work).await?))
    }

    async fn decrypt(
        &self,
        request: Request<DecryptRequest>,
    ) -> Result<Response<DecryptResponse>, Status> {
        let client = self.client(&request, &request.get_ref().uid)?;
        let request = request.get_ref();
        let work = self.door.backend().looking_again(|| self.decrypt_seed(&client, request));
        Ok(Response::new(self.door.observe("decrypt", work).await?))
    }
}

impl Plugin {
    /// Returns the current key if the cached state of the cluster says that it decrypts.
    async fn usable_key(&self) -> Result<Key, Failure> {
        let backend = self.door.backend();
        let key = backend.key(self.key.as_str()).await?;
        let name = key.name();
        let purpose = key.public().purpose;
        if !matches!(purpose, Purpose::Decrypt | Purpose::Wrap) {
            let reason = format!("key {name} cannot encrypt: its purpose is {purpose}");
            return Err(Failure::new(FailureKind::WrongPurpose, reason));
        }
        refuse_oaep(&key)?;
        refuse_long_ciphertexts(&key)?;
        // Status is polled all the time, so it reads the cached health and uses no share.
        let quorum = backend.health().await.quorum(&key);
        if !quorum.is_available() {
            let reason = format!(
                "no quorum: key {name} needs {} nodes, and {} can be reached",
                quorum.needed, quorum.serving
            );
            return Err(Failure::new(FailureKind::Unavailable, reason));
        }
        if !backend.is_enabled(&key).await? {
            let reason = format!("key {name} is disabled or awaits deletion");
            return Err(Failure::new(FailureKind::Disabled, reason));
        }
        Ok(key)
    }

    async fn encrypt_seed(&self, client: &Client, seed: &[u8]) -> Result<EncryptResponse, Failure> {
        if !(1..=MAX_PLAINTEXT).contains(&seed.len()) {
            let reason = format!("a plaintext has 1 to {MAX_PLAINTEXT} bytes, got {}", seed.len());
            return Err(Failure::invalid(reason));
        }
        // The status call reads the same cache. The API server requires both to return the same id.
        let key = self.door.backend().key(self.key.as_str()).await?;
        refuse_oaep(&key)?;
        refuse_long_ciphertexts(&key)?;
        let ciphertext = client.encrypt(&key, seed, &Protocol::KUBERNETES.context()).await?;
        // Encryption to a public key succeeds without a grant. Without this trial, the mistake
        // would show only at the API server's next start, when it cannot read its data.
        client.decrypt(&ciphertext, &Protocol::KUBERNETES.context()).await?;
        Ok(EncryptResponse {
            ciphertext: ciphertext.into(),
            key_id: self.own_id(&key),
            annotations: Default::default(),
        })
    }

    async fn decrypt_seed(
        &self,
        client: &Client,
        request: &DecryptRequest,
    ) -> Result<DecryptResponse, Failure> {
        let length = request.ciphertext.len();
        if length > MAX_CIPHERTEXT {
            let reason = format!("a ciphertext has at most {MAX_CIPHERTEXT} bytes, got {length}");
            return Err(Failure::invalid(reason));
        }
        // The API server decides by the id which data to rewrite after a rotation.
        let (name, version) = self.door.backend().ciphertext_key(&request.ciphertext)?;
        let key_id = self.key_id(&name, version);
        let rest = request.key_id.strip_prefix(&key_id);
        if !rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(':')) {
            let reason = format!("wrong key id: the ciphertext belongs to {key_id}");
            return Err(Failure::new(FailureKind::BadCiphertext, reason));
        }
        self.refuse_forgeable(&name, version).await?;
        let seed = client.decrypt(&request.ciphertext, &Protocol::KUBERNETES.context()).await?;
        Ok(DecryptResponse { plaintext: Bytes::from_owner(seed) })
    }

    /// Anybody can encrypt a seed under a public key, and forge Secrets with it. Whoever has chosen a
    /// key that wraps relies on being safe from that.
    async fn refuse_forgeable(&self, name: &KeyName, version: KeyVersion) -> Result<(), Failure> {
        if *name == self.key || self.old_keys.contains(name) {
            return Ok(());
        }
        let backend = self.door.backend();
        let used = backend.client().version_record(name.as_str(), version).await?;
        if used.public().purpose != Purpose::Decrypt
            || backend.key(self.key.as_str()).await?.public().purpose == Purpose::Decrypt
        {
            return Ok(());
        }
        let reason = format!(
            "the seed belongs to key {name}, under which anybody can encrypt, and not to {}: if \
             {name} was this plugin's --key, add --old-key {name} until its data is rewritten",
            self.key
        );
        Err(Failure::new(FailureKind::WrongPurpose, reason))
    }

    fn client<T>(&self, request: &Request<T>, uid: &str) -> Result<Client, Failure> {
        let peer = request.extensions().get::<Peer>().cloned().unwrap_or_default();
        // The uid links the nodes' audit entries to the API server's log of the same call.
        self.door.client(&peer, [("kms2.uid", uid)])
    }

    /// An API server keeps its seed while the id stays, so no version may have the id of a lost one.
    fn own_id(&self, key: &Key) -> String {
        let id = self.key_id(key.name(), key.version());
        if !self.door.backend().client().follows_recovery(key) {
            return id;
        }
        format!("{id}:{}", hex::encode(&key.record().certificate.hash().0[..8]))
    }

    fn key_id(&self, name: &KeyName, version: KeyVersion) -> String {
        key_id(self.door.backend().client().cluster().fingerprint(), name, version)
    }
}

/// Refuses a hybrid key that decrypts, whose slots alone exceed [`MAX_CIPHERTEXT`].
fn refuse_long_ciphertexts(key: &Key) -> Result<(), Failure> {
    if key.slots_len() == 0 {
        return Ok(());
    }
    let reason = format!(
        "key {} is hybrid and has the purpose decrypt, so its ciphertexts exceed the \
         {MAX_CIPHERTEXT} bytes that Kubernetes stores: use a hybrid key with the purpose wrap",
        key.name()
    );
    Err(Failure::new(FailureKind::WrongPurpose, reason))
}

/// Returns the id that etcd stores with each resource. It omits the epoch, because a move of shares
/// leaves the key as it is.
fn key_id(cluster: &Fingerprint, name: &KeyName, version: KeyVersion) -> String {
    format!("quorate:{}:{name}:{version}", hex::encode(&cluster.as_bytes()[..8]))
}

/// The longest ciphertext in bytes that an API server accepts.
const MAX_CIPHERTEXT: usize = 1024;
/// The longest plaintext in bytes. Its ciphertext fits under any key name. A seed has 32 bytes.
const MAX_PLAINTEXT: usize = 512;
/// The longest request in bytes. The protocol allows 32 KiB of annotations.
const MAX_MESSAGE: usize = 64 * 1024;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_id_is_pinned() {
        let id = key_id(&Fingerprint([0xab; 32]), &"eu/k8s".parse().unwrap(), KeyVersion::FIRST);
        assert_eq!(id, "quorate:abababababababab:eu/k8s:1");
    }
}
