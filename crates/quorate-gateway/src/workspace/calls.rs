//! The calls that use the key: who may make each, and what the nodes are told.

use super::{
    Service,
    access::AccessFile,
    blob::{Header, WrappedKey},
    denied, migration,
    request::{Document, Fields},
    route::Operation,
    tokens::{Authorization, User, verify_service},
};
use crate::base::{Failure, FailureKind, Peer, json::Blob, json_response, log_liars, refuse_alias};
use axum::response::Response;
use hmac::{Hmac, KeyInit, Mac};
use http::StatusCode;
use quorate_sdk::{Client, EncryptionContext, Key, Purpose, ToUnwrap, ToWrap};
use serde::Serialize;
use sha2::Sha256;

/// A request that has been read, but whose tokens are not yet checked.
pub(super) struct Call<'a> {
    pub(super) service: &'a Service,
    pub(super) access: &'a AccessFile,
    pub(super) operation: Operation,
    pub(super) peer: &'a Peer,
    pub(super) fields: &'a Fields,
}

/// Claims about a caller, by name.
type Caller<'a> = Vec<(&'static str, &'a str)>;

/// The fields of all answers.
#[derive(Default, Serialize)]
struct Answer {
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<Blob>,
    #[serde(skip_serializing_if = "Option::is_none")]
    wrapped_key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    resource_key_hash: Option<Blob>,
    #[serde(skip_serializing_if = "Option::is_none")]
    perimeter_id: Option<String>,
}

impl Call<'_> {
    pub(super) async fn perform(&self) -> Result<Response, Failure> {
        let answer = match self.operation {
            Operation::Wrap => self.wrap().await,
            Operation::Unwrap => self.unwrap().await,
            // These are rare, and their futures would enlarge that of every call.
            Operation::PrivilegedWrap => Box::pin(self.privileged_wrap()).await,
            Operation::PrivilegedUnwrap => Box::pin(self.privileged_unwrap()).await,
            Operation::Digest => Box::pin(self.digest()).await,
            Operation::Rewrap => Box::pin(self.rewrap()).await,
        };
        Ok(json_response(StatusCode::OK, &answer?))
    }

    async fn wrap(&self) -> Result<Answer, Failure> {
        let (user, google) = self.both_tokens().await?;
        user.require_perimeter(self.access, &google.document)?;
        let client = self.client(&google.document, holder_claims(&user, &google), UNPRIVILEGED)?;
        let wrapped_key = self.seal(&client, &google.document, self.fields.key()?).await?;
        Ok(Answer { wrapped_key: Some(wrapped_key), ..Answer::default() })
    }

    async fn unwrap(&self) -> Result<Answer, Failure> {
        let (user, google) = self.both_tokens().await?;
        let stored = self.stored(&google.document)?;
        // The perimeter of the wrapping holds, whatever Google's token says today.
        let document = &stored.header.document;
        user.require_perimeter(self.access, document)?;
        // A migration loses the perimeter unless the old service returns it.
        if document.perimeter().is_empty() {
            user.require_perimeter(self.access, &google.document)?;
        }
        let client = self.client(document, holder_claims(&user, &google), UNPRIVILEGED)?;
        Ok(Answer { key: Some(self.open(&client, &stored).await?), ..Answer::default() })
    }

    async fn privileged_wrap(&self) -> Result<Answer, Failure> {
        let user = self.administrator().await?;
        let (document, key) = (self.fields.document()?, self.fields.key()?);
        user.require_perimeter(self.access, &document)?;
        let client = self.privileged_client(&document, user_claims(&user)).await?;
        let wrapped_key = self.seal(&client, &document, key).await?;
        Ok(Answer { wrapped_key: Some(wrapped_key), ..Answer::default() })
    }

    async fn privileged_unwrap(&self) -> Result<Answer, Failure> {
        if self.access.new_services.is_named_by(self.fields.authentication()?) {
            return self.hand_over().await;
        }
        let user = self.administrator().await?;
        let stored = self.stored(&self.fields.document()?)?;
        user.require_perimeter(self.access, &stored.header.document)?;
        let client = self.privileged_client(&stored.header.document, user_claims(&user)).await?;
        Ok(Answer { key: Some(self.open(&client, &stored).await?), ..Answer::default() })
    }

    /// Answers the `privilegedunwrap` of a key service that takes the documents over.
    async fn hand_over(&self) -> Result<Answer, Failure> {
        let (token, named) = (self.fields.authentication()?, self.fields.document()?);
        let service = verify_service(self.access, token, &self.service.url, &named).await?;
        let stored = self.stored(&named)?;
        let document = &stored.header.document;
        let caller = vec![("workspace.service", service.as_str())];
        let client = self.privileged_client(document, caller).await?;
        // The resource key hash covers the perimeter, which Google's token for `rewrap` lacks.
        let perimeter_id = Some(document.perimeter().to_owned()).filter(|id| !id.is_empty());
        let key = Some(self.open(&client, &stored).await?);
        Ok(Answer { key, perimeter_id, ..Answer::default() })
    }

    /// Google's token is enough here and in `rewrap`, because neither answer reveals a key.
    async fn digest(&self) -> Result<Answer, Failure> {
        let google = self.authorization().await?;
        let stored = self.stored(&google.document)?;
        let document = &stored.header.document;
        let client = self.client(document, migration_claims(&google), UNPRIVILEGED)?;
        let hash = resource_key_hash(&self.open(&client, &stored).await?, document);
        Ok(Answer { resource_key_hash: Some(hash), ..Answer::default() })
    }

    async fn rewrap(&self) -> Result<Answer, Failure> {
        let google = self.authorization().await?;
        let old = migration::old_service(self.access, self.fields.original_kacls_url()?)?;
        let (mut caller, url) = (migration_claims(&google), old.url.to_string());
        caller.push(("workspace.service", url.as_str()));
        let signer = self.client(&google.document, caller.clone(), UNPRIVILEGED)?;
        let (key, document) = old.unwrap(self, &signer, &google.document).await?;
        let client = self.client(&document, caller, UNPRIVILEGED)?;
        Ok(Answer {
            wrapped_key: Some(self.seal(&client, &document, &key).await?),
            resource_key_hash: Some(resource_key_hash(&key, &document)),
            ..Answer::default()
        })
    }

    async fn both_tokens(&self) -> Result<(User<'_>, Authorization), Failure> {
        let user = User::verify(self.access, self.fields.authentication()?).await?;
        let google = self.authorization().await?;
        user.require_holder(&google)?;
        Ok((user, google))
    }

    async fn authorization(&self) -> Result<Authorization, Failure> {
        let token = self.fields.authorization()?;
        Authorization::verify(self.access, token, &self.service.url, self.operation).await
    }

    async fn administrator(&self) -> Result<User<'_>, Failure> {
        let user = User::verify(self.access, self.fields.authentication()?).await?;
        user.require_administrator()?;
        Ok(user)
    }

    /// Returns the request's wrapped key, if it is that of the permitted document.
    fn stored(&self, permitted: &Document) -> Result<WrappedKey, Failure> {
        let stored = WrappedKey::from_text(self.fields.wrapped_key()?)?;
        if stored.header.document.name() != permitted.name() {
            let name = permitted.name();
            return Err(denied(format!("wrapped_key belongs to another document than {name}")));
        }
        if stored.header.key.as_str() != self.service.key {
            let reason = format!("wrapped_key is under the key {}: see --key", stored.header.key);
            return Err(Failure::new(FailureKind::BadCiphertext, reason));
        }
        Ok(stored)
    }

    /// Returns the client for a privileged call, once the approvers, if any, have approved it.
    async fn privileged_client(
        &self,
        document: &Document,
        caller: Caller<'_>,
    ) -> Result<Client, Failure> {
        let client = self.client(document, caller.clone(), "yes")?;
        let Some(approvals) = &self.service.approvals else { return Ok(client) };
        let id = approvals.spend(self, &client, &context(document)?).await?.to_string();
        self.client(
            document,
            [caller, vec![("workspace.approval", id.as_str())]].concat(),
            "approved",
        )
    }

    /// Returns a client that states the call as claims. Empty ones are left out.
    fn client(
        &self,
        document: &Document,
        caller: Caller<'_>,
        privileged: &str,
    ) -> Result<Client, Failure> {
        let call = [
            ("workspace.call", self.operation.name()),
            ("workspace.document", document.name()),
            ("workspace.perimeter", document.perimeter()),
            ("workspace.privileged", privileged),
            ("workspace.reason", self.fields.reason()),
        ];
        let claims = call.into_iter().chain(caller).filter(|(_, value)| !value.is_empty());
        self.service.door.client(self.peer, claims)
    }

    async fn seal(
        &self,
        client: &Client,
        document: &Document,
        plaintext: &[u8],
    ) -> Result<String, Failure> {
        let attempt = || async {
            let key = wrapping_key(self.service).await?;
            let header = Header {
                key: key.name().clone(),
                version: key.version(),
                document: document.clone(),
            };
            let item = ToWrap { plaintext, other_data: &header.to_bytes() };
            let (mut wrapped, report) = client.wrap(&key, &[item], &context(document)?).await?;
            log_liars(&report);
            let wrapped = wrapped.pop().expect("one result for each item");
            Ok::<_, Failure>(WrappedKey { header, wrapped }.to_text())
        };
        self.service.door.backend().looking_again(attempt).await
    }

    async fn open(&self, client: &Client, stored: &WrappedKey) -> Result<Blob, Failure> {
        let (backend, header) = (self.service.door.backend(), &stored.header);
        let changed = || Failure::new(FailureKind::BadCiphertext, "wrapped_key was changed");
        let attempt = || async {
            // An unknown key and an unknown version of a known key are different errors.
            wrapping_key(self.service).await?;
            let key = match backend.key_version(&self.service.key, header.version.get()).await {
                Err(failure) if failure.kind == FailureKind::NotFound => return Err(changed()),
                other => other?,
            };
            let item = ToUnwrap { wrapped: &stored.wrapped, other_data: &header.to_bytes() };
            let context = context(&header.document)?;
            let (mut results, report) = client.unwrap(&key, &[item], &context).await?;
            log_liars(&report);
            results.pop().and_then(Result::ok).map(Blob).ok_or_else(changed)
        };
        backend.looking_again(attempt).await
    }
}

/// Returns the newest version of the door's key.
pub(super) async fn wrapping_key(service: &Service) -> Result<Key, Failure> {
    let key = refuse_alias(&service.key, service.door.backend().key(&service.key).await?)?;
    match key.public().purpose {
        Purpose::Wrap => Ok(key),
        other => {
            let reason = format!("key {} has the purpose {other}; --key needs wrap", key.name());
            Err(Failure::new(FailureKind::WrongPurpose, reason))
        }
    }
}

/// Returns the encryption context. The one-time key depends on it, so even a thief of the gateway's
/// identity must name the true document to the nodes.
pub(super) fn context(document: &Document) -> Result<EncryptionContext, Failure> {
    Ok(EncryptionContext::from_pairs([("quorate.workspace", document.name())])?)
}

fn user_claims<'a>(user: &'a User<'_>) -> Caller<'a> {
    vec![("workspace.user", user.email.as_str()), ("workspace.provider", user.issuer())]
}

fn holder_claims<'a>(user: &'a User<'_>, google: &'a Authorization) -> Caller<'a> {
    let mut claims = user_claims(user);
    claims.extend([
        ("workspace.role", google.role.as_str()),
        ("workspace.guest", google.guest.as_deref().unwrap_or_default()),
        ("workspace.delegate", user.delegate.as_deref().unwrap_or_default()),
    ]);
    claims
}

fn migration_claims(google: &Authorization) -> Caller<'_> {
    vec![("workspace.user", google.email.as_str()), ("workspace.role", google.role.as_str())]
}

/// Returns the value by which Google compares two wrappings of a key that it does not know.
fn resource_key_hash(key: &[u8], document: &Document) -> Blob {
    let text = format!("ResourceKeyDigest:{}:{}", document.name(), document.perimeter());
    let mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes keys of any length");
    Blob::new(mac.chain_update(text).finalize().into_bytes().to_vec())
}

/// The claim `workspace.privileged` of other calls. A grant cannot require that a claim is absent.
const UNPRIVILEGED: &str = "no";
