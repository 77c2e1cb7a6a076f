//! The operations of a client. `quorate/_native.pyi` has their types.

use crate::{
    call::Call,
    data_keys::DataKeyCache,
    each,
    failure::Failure,
    holder::Holder,
    process::Threads,
    session::Session,
    settings::Settings,
    signing::{Batch, rsa_message},
    streams,
    values::{
        Handle, Label, Named, OaepFields, Opened, Reading, Secret, decode, deriver, encode, kept,
        key_version, look_up, nodes, reader, records, target, versions_to_try,
    },
};
use pyo3::{exceptions::PyValueError, prelude::*};
use quorate_sdk::{
    AskApproval, CacheLimits, Claims, EncryptionKey, Format, Key, KeySummary, ToUnwrap, ToWrap,
    Wrapped, types::RosterChain,
};
use serde_json::{Value, json};
use std::time::Duration;

/// The SDK's `Client`.
#[pyclass(frozen, module = "quorate._native")]
pub(crate) struct Engine(Session);

#[pymethods]
impl Engine {
    #[new]
    fn new(settings: Settings) -> Self {
        Self(Session::new(settings))
    }

    fn with_claims(&self, claims: Vec<(String, String)>) -> PyResult<Self> {
        let claims =
            Claims::from_pairs(claims).map_err(|e| PyValueError::new_err(e.to_string()))?;
        let mut session = self.0.clone();
        session.claims = claims;
        Ok(Self(session))
    }

    fn with_approvals(&self, reason: String, life: Duration, patience: Duration) -> Self {
        let mut session = self.0.clone();
        session.approval = Some(AskApproval::new(reason).valid_for(life).wait_at_most(patience));
        Self(session)
    }

    fn holder(&self) -> Holder {
        Holder(self.0.clone())
    }

    fn data_key_cache(&self, max_age: f64, max_uses: u64, max_entries: usize) -> DataKeyCache {
        let max_age = Duration::try_from_secs_f64(max_age).unwrap_or_default();
        DataKeyCache::new(self.0.clone(), CacheLimits { max_age, max_uses, max_entries })
    }

    /// Returns the text of the roster chain, unless its newest roster has this hash.
    fn other_rosters(&self, py: Python<'_>, known: &[u8]) -> Option<String> {
        let cluster = self.0.cluster(py)?;
        (encode(&cluster.roster_hash()) != known)
            .then(|| RosterChain(cluster.chain().to_vec()).to_text())
    }

    fn close(&self, py: Python<'_>) {
        self.0.close(py);
    }

    /// Reads the home, without connecting.
    fn open(&self, py: Python<'_>) -> PyResult<Call> {
        self.0.start(py, |_| async { Ok(()) })
    }

    fn refresh_roster(&self, py: Python<'_>) -> PyResult<Call> {
        self.0.start(py, |task| async move { Ok(task.client.refresh_roster().await?) })
    }

    fn key(&self, py: Python<'_>, key: Named) -> PyResult<Call> {
        let (name, version) = key;
        self.0.start(py, move |task| async move {
            Ok(records(&match key_version(version) {
                Some(version) => task.client.key_version(&name, version).await?,
                None => task.client.key(&name).await?,
            }))
        })
    }

    fn signing_key(&self, py: Python<'_>, name: String) -> PyResult<Call> {
        self.0.start(py, |task| async move { Ok(records(&task.client.signing_key(&name).await?)) })
    }

    fn verification_key(&self, py: Python<'_>, key: Named) -> PyResult<Call> {
        let (name, version) = key;
        self.0.start(py, move |task| async move {
            Ok(records(&task.client.verification_key(&name, key_version(version)).await?))
        })
    }

    /// Returns the version that signs, and whether it is retired.
    fn signer_with_status(&self, py: Python<'_>, name: String) -> PyResult<Call> {
        self.0.start(py, |task| async move {
            let (key, status) = task.client.key_with_status(&name, None).await?;
            Ok((records(&key), status.is_retired))
        })
    }

    /// Returns the versions before the named one or, if `is_later`, after it.
    fn other_versions(&self, py: Python<'_>, key: Named, is_later: bool) -> PyResult<Call> {
        let (name, version) = key;
        self.0.start(py, move |task| async move {
            let known = look_up(&task.client, &name, version).await?;
            let versions = match is_later {
                true => task.client.later_versions(&known).await?,
                false => task.client.earlier_versions(&known).await?,
            };
            Ok(versions.iter().map(records).collect::<Vec<_>>())
        })
    }

    /// Returns a key's own name, and the versions that may have made a bare ciphertext.
    fn versions_to_try(&self, py: Python<'_>, name: String) -> PyResult<Call> {
        self.0.start(py, |task| async move {
            let found = versions_to_try(&task.client, &(name, None)).await?;
            let name = found.keys[0].name();
            let versions =
                found.keys.iter().map(Key::version).chain(found.unreachable.iter().copied());
            Ok(versions.map(|version| (name.to_string(), version.get())).collect::<Vec<_>>())
        })
    }

    /// Encrypts under a handle, if the client's knowledge of its key allows that.
    fn encrypt_under(
        &self,
        py: Python<'_>,
        key: Handle,
        plaintext: Secret,
        label: Label,
    ) -> PyResult<Call> {
        self.0.start(py, |task| async move {
            Ok(kept(&task.client, &key).await?.encrypt(&plaintext.0, &decode(&label)?)?)
        })
    }

    fn check_encryption(&self, py: Python<'_>, key: Handle) -> PyResult<Call> {
        self.0.start(
            py,
            |task| async move { Ok(kept(&task.client, &key).await?.check_encryption()?) },
        )
    }

    fn check_verification(&self, py: Python<'_>, key: Handle) -> PyResult<Call> {
        self.0.start(
            py,
            |task| async move { Ok(kept(&task.client, &key).await?.check_verification()?) },
        )
    }

    fn key_state(&self, py: Python<'_>, name: String) -> PyResult<Call> {
        self.0
            .start(py, |task| async move { Ok(encode(&task.client.key_state(&name).await?.state)) })
    }

    /// Returns a JSON array of objects with the fields of Python's `KeySummary`.
    fn list_keys(&self, py: Python<'_>) -> PyResult<Call> {
        self.0.start(py, |task| async move {
            Ok(task.client.list_keys().await?.iter().map(summary).collect::<Value>().to_string())
        })
    }

    fn ciphertext_key(&self, py: Python<'_>, ciphertext: Secret) -> PyResult<Call> {
        self.0.start(py, |task| async move {
            let (name, version) = task.client.ciphertext_key(ciphertext.as_ref())?;
            Ok((name.to_string(), version.get()))
        })
    }

    fn jwks(&self, py: Python<'_>, name: String, algorithm: Option<String>) -> PyResult<Call> {
        self.0.start(py, |task| async move {
            Ok(task.client.jwks(&name, algorithm.as_deref()).await?.to_string())
        })
    }

    fn encrypt_batch(
        &self,
        py: Python<'_>,
        key: Named,
        plaintexts: Vec<Secret>,
        label: Label,
    ) -> PyResult<Call> {
        self.0.start(py, |task| async move {
            let (context, key) = (decode(&label)?, target(&task.client, &key).await?);
            let (sealed, report) = task.client.encrypt_batch(&key, &plaintexts, &context).await?;
            Ok((sealed, nodes(&report)))
        })
    }

    fn decrypt(&self, py: Python<'_>, ciphertext: Secret, reading: Reading) -> PyResult<Call> {
        let (label, required) = reading;
        self.0.start(py, |task| async move {
            let (context, client) =
                (decode(&label)?, reader(&task.client, required.as_deref()).await?);
            Ok(Secret(client.decrypt(ciphertext.as_ref(), &context).await?))
        })
    }

    fn decrypt_batch(
        &self,
        py: Python<'_>,
        sealed: Vec<Secret>,
        reading: Reading,
    ) -> PyResult<Call> {
        let (label, required) = reading;
        self.0.start(py, |task| async move {
            let (context, client) =
                (decode(&label)?, reader(&task.client, required.as_deref()).await?);
            let (results, report) = client.decrypt_batch_with_report(&sealed, &context).await?;
            let opened = results.into_iter().map(Opened::new).collect::<Result<Vec<_>, _>>()?;
            Ok((opened, nodes(&report)))
        })
    }

    fn reencrypt(
        &self,
        py: Python<'_>,
        ciphertext: Secret,
        reading: Reading,
        key: Named,
        label: Label,
    ) -> PyResult<Call> {
        let (from_label, required) = reading;
        self.0.start(py, |task| async move {
            let (context, to_context) = (decode(&from_label)?, decode(&label)?);
            let key = target(&task.client, &key).await?;
            let client = reader(&task.client, required.as_deref()).await?;
            Ok(client.reencrypt(ciphertext.as_ref(), &context, &key, &to_context).await?)
        })
    }

    fn encrypt_each(&self, py: Python<'_>, items: Vec<(Named, Secret, Label)>) -> PyResult<Call> {
        self.0.start(py, |task| async move { Ok(each::encrypt(&task.client, &items).await) })
    }

    fn decrypt_each(&self, py: Python<'_>, items: Vec<(Secret, Reading)>) -> PyResult<Call> {
        self.0.start(py, |task| async move { Ok(each::decrypt(&task.client, &items).await) })
    }

    fn reencrypt_each(
        &self,
        py: Python<'_>,
        items: Vec<(Secret, Reading, Named, Label)>,
    ) -> PyResult<Call> {
        self.0.start(py, |task| async move { Ok(each::reencrypt(&task.client, &items).await) })
    }

    fn derive_each(&self, py: Python<'_>, items: Vec<(Named, Secret, Label)>) -> PyResult<Call> {
        self.0.start(py, |task| async move { Ok(each::derive(&task.client, &items).await) })
    }

    fn encrypt_stream(&self, py: Python<'_>, key: Named, label: Label) -> PyResult<Call> {
        self.0.start(py, |task| async move {
            let (client, source, sink) = streams::open(task);
            let (context, key) = (decode(&label)?, target(&client, &key).await?);
            Ok(nodes(&client.encrypt_async_stream(&key, source, sink, &context).await?.report))
        })
    }

    fn decrypt_stream(&self, py: Python<'_>, reading: Reading) -> PyResult<Call> {
        let (label, required) = reading;
        self.0.start(py, |task| async move {
            let ((client, source, sink), context) = (streams::open(task), decode(&label)?);
            let client = reader(&client, required.as_deref()).await?;
            Ok(nodes(&client.decrypt_async_stream(source, sink, &context).await?.report))
        })
    }

    fn reencrypt_stream(
        &self,
        py: Python<'_>,
        reading: Reading,
        key: Named,
        label: Label,
    ) -> PyResult<Call> {
        let (from_label, required) = reading;
        self.0.start(py, |mut task| async move {
            let (context, to_context) = (decode(&from_label)?, decode(&label)?);
            let key = target(&task.client, &key).await?;
            task.client = reader(&task.client, required.as_deref()).await?;
            Ok(nodes(&streams::reencrypt(streams::open(task), &context, &key, &to_context).await?))
        })
    }

    fn wrap_batch(
        &self,
        py: Python<'_>,
        key: Named,
        items: Vec<(Secret, Secret)>,
        label: Label,
    ) -> PyResult<Call> {
        let (name, version) = key;
        self.0.start(py, move |task| async move {
            let (context, key) = (decode(&label)?, look_up(&task.client, &name, version).await?);
            let items: Vec<_> = (items.iter())
                .map(|(plain, other)| ToWrap { plaintext: &plain.0, other_data: &other.0 })
                .collect();
            let (wrapped, report) = task.client.wrap(&key, &items, &context).await?;
            Ok((wrapped.iter().map(Wrapped::to_bytes).collect::<Vec<_>>(), nodes(&report)))
        })
    }

    fn unwrap_batch(
        &self,
        py: Python<'_>,
        key: Named,
        items: Vec<(Secret, Secret)>,
        label: Label,
    ) -> PyResult<Call> {
        let (name, version) = key;
        self.0.start(py, move |task| async move {
            let (context, key) = (decode(&label)?, look_up(&task.client, &name, version).await?);
            let parsed: Vec<_> =
                items.iter().map(|(bytes, _)| Wrapped::from_bytes(&bytes.0)).collect();
            let mut whole = Vec::new();
            for (wrapped, (_, other)) in parsed.iter().zip(&items) {
                whole.extend(
                    wrapped.iter().map(|wrapped| ToUnwrap { wrapped, other_data: &other.0 }),
                );
            }
            let (results, report) = task.client.unwrap(&key, &whole, &context).await?;
            let mut results = results.into_iter();
            let opened = parsed.iter().map(|wrapped| match wrapped {
                Ok(_) => Opened::new(results.next().ok_or_else(Failure::unfinished)?),
                Err(error) => Ok(Opened::Failed(Failure::ciphertext(error))),
            });
            Ok((opened.collect::<Result<Vec<_>, _>>()?, nodes(&report)))
        })
    }

    fn encrypt_oaep(
        &self,
        py: Python<'_>,
        key: Named,
        oaep: OaepFields,
        plaintext: Secret,
    ) -> PyResult<Call> {
        let (name, version) = key;
        self.0.start(py, move |task| async move {
            let oaep = oaep.parse()?;
            let key = task.client.key_with_state(&name, key_version(version)).await?;
            Ok(key.encrypt_oaep(&oaep, &plaintext.0)?)
        })
    }

    fn decrypt_oaep(
        &self,
        py: Python<'_>,
        key: Named,
        oaep: OaepFields,
        ciphertext: Secret,
        label: Label,
    ) -> PyResult<Call> {
        self.0.start(py, move |task| async move {
            let (oaep, context) = (oaep.parse()?, decode(&label)?);
            let versions = versions_to_try(&task.client, &key).await?;
            let (plaintext, report, _) =
                task.client.decrypt_oaep_trying(&versions, &oaep, &ciphertext.0, &context).await?;
            Ok((vec![Secret(plaintext)], nodes(&report)))
        })
    }

    fn derive_batch(
        &self,
        py: Python<'_>,
        key: Named,
        inputs: Vec<Secret>,
        label: Label,
    ) -> PyResult<Call> {
        self.0.start(py, move |task| async move {
            let (context, key) = (decode(&label)?, deriver(&task.client, &key).await?);
            let (derived, report) = task.client.derive_with_report(&key, &inputs, &context).await?;
            let secrets: Vec<_> =
                derived.iter().map(|secret| Secret::new(secret.expose())).collect();
            Ok((secrets, nodes(&report)))
        })
    }

    fn prepare_signing(&self, py: Python<'_>, key: Named, count: usize) -> PyResult<Call> {
        let (name, version) = key;
        self.0.start(py, move |task| async move {
            let client = &task.client;
            let prepare = |key| async move { client.prepare_signing(&key, count).await };
            Ok(match key_version(version) {
                Some(version) => prepare(client.version_record(&name, version).await?).await,
                None => {
                    client
                        .following_rotations(&mut client.signing_record(&name).await?, prepare)
                        .await
                }
            }?)
        })
    }

    fn sign_batch(
        &self,
        py: Python<'_>,
        key: Named,
        messages: Vec<Secret>,
        label: Label,
    ) -> PyResult<Call> {
        self.sign(py, key, Ok(Batch::Ed25519(messages)), label)
    }

    fn sign_ecdsa_messages(
        &self,
        py: Python<'_>,
        key: Named,
        messages: Vec<Secret>,
        label: Label,
    ) -> PyResult<Call> {
        self.sign(py, key, Ok(Batch::EcdsaMessages(messages)), label)
    }

    fn sign_ecdsa_digests(
        &self,
        py: Python<'_>,
        key: Named,
        digests: Vec<[u8; 32]>,
        label: Label,
    ) -> PyResult<Call> {
        self.sign(py, key, Ok(Batch::EcdsaDigests(digests)), label)
    }

    fn sign_rsa_batch(
        &self,
        py: Python<'_>,
        key: Named,
        messages: Vec<(Secret, String, Option<usize>)>,
        label: Label,
    ) -> PyResult<Call> {
        let messages = messages.into_iter().map(rsa_message).collect::<Result<_, _>>();
        self.sign(py, key, messages.map(Batch::Rsa), label)
    }

    fn sign_jws(
        &self,
        py: Python<'_>,
        key: Named,
        header: &[u8],
        payload: Secret,
        label: Label,
    ) -> PyResult<Call> {
        let header = serde_json::from_slice(header).map_err(|error| {
            Failure::invalid(format!("the header must be a JSON object: {error}"))
        });
        self.sign(py, key, header.map(|header| Batch::Jws(header, payload)), label)
    }
}

impl Engine {
    fn sign(
        &self,
        py: Python<'_>,
        (name, version): Named,
        batch: Result<Batch, Failure>,
        label: Label,
    ) -> PyResult<Call> {
        self.0.start(py, move |task| async move {
            let context = decode(&label)?;
            batch?.sign(task, &name, key_version(version), context).await
        })
    }
}

/// Encrypts to the encoding of an `EncryptionKey`, without a client.
#[pyfunction]
pub(crate) fn encrypt_to(sender: Vec<u8>, plaintext: Secret, label: Label) -> PyResult<Call> {
    Ok(Call::start(Threads::running()?, |_, _| async move {
        Ok(EncryptionKey::from_bytes(&sender)?.encrypt(&plaintext.0, &decode(&label)?)?)
    }))
}

fn summary(key: &KeySummary) -> Value {
    json!({
        "name": key.name,
        "version": key.version,
        "older": key.older.iter().map(|older| older.version).collect::<Vec<_>>(),
        "purpose": key.purpose,
        "suite": key.suite,
        "is_created": key.is_created(),
        "lifecycle": Some(&key.lifecycle).filter(|lifecycle| !lifecycle.is_empty()),
        "tags": key.tags,
        "aliases": key.aliases,
        "deletion": key.deletion,
    })
}
