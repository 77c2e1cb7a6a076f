//! The calls that manage keys under a mandate. The proto file documents them.

use super::{
    caller::Caller,
    error::{CallError, Result},
    operations::rfc3339,
    proto::*,
};
use crate::base::note_order;
use crate::base::{Created, Failure, FailureKind, Scheme, rsa_creation_refusal};
use quorate_sdk::{
    Key, KeyName, KeySummary, KeyVersion, Millis, Operation, Purpose, Suite,
    error_codes::{self as codes, Diagnostic},
    types::Grantee,
    types::{
        Disabled, SetAccess, SetKeyState, Tag, TagName, TagValue,
        authority::proof::Claim,
        key_state::{DELETION_WAIT, MAX_DESCRIPTION, MAX_TAGS},
    },
};
use std::{
    collections::HashMap,
    sync::atomic::{AtomicBool, Ordering},
};

impl Caller {
    pub(super) async fn create_key(&self, request: CreateKeyRequest) -> Result<KeyDescription> {
        let CreateKeyRequest { key, purpose, algorithm, description, tags, allow_digests } =
            request;
        let name = self.managed_name(&key)?;
        // All checks come first, so that a refused field leaves no key behind.
        if purpose.is_empty() {
            let message = format!("a new key needs a `purpose`. {}", Purpose::ADVICE);
            return Err(CallError::invalid(message));
        }
        let purpose: Purpose = purpose.parse().map_err(CallError::invalid)?;
        let suite = suite(&name, purpose, &algorithm)?;
        if allow_digests && suite.curve().is_none() {
            return Err(CallError::invalid(ONLY_ECDSA));
        }
        let labels = Labels::new(Some(description).filter(|text| !text.is_empty()), tags, &[])?;
        self.change("create_key", name, move |caller, name| async move {
            let created = caller.backend().create_key(name.as_str(), purpose, suite).await?;
            let Created::New(key) = created else { return Err(CallError::exists(name.as_str())) };
            // A crash here leaves a bare key. The repeated call reports that it exists.
            let state = caller.apply(&name, &labels, allow_digests).await.map_err(|error| {
                error.after("the key was created, and needs UpdateKey for its settings")
            })?;
            Ok(describe(&key, &state.unwrap_or_else(|| SetKeyState::initial(name))))
        })
        .await
    }

    pub(super) async fn describe_key(&self, request: DescribeKeyRequest) -> Result<KeyDescription> {
        let name = self.managed_name(&request.key)?;
        let (state, _) = self.backend().client().mandated().inspect(name.as_str()).await?;
        Ok(describe(&self.backend().fresh_key(name.as_str()).await?, &state))
    }

    pub(super) async fn list_managed_keys(
        &self,
        request: ListManagedKeysRequest,
    ) -> Result<ListManagedKeysResponse> {
        let prefix = self.shared.managers.prefix_for(self.client.claims())?;
        let after = if request.after.is_empty() { prefix } else { &request.after };
        if !after.starts_with(prefix) || KeyName::new(after).is_err() {
            return Err(CallError::invalid("after must be `next` of the previous page"));
        }
        let page = self.backend().client().list_keys_after(after).await?;
        let is_listed = |key: &KeySummary| key.name.starts_with(prefix) && !key.is_destroyed();
        let keys = page.keys.into_iter().filter(is_listed).map(|key| ListedKey {
            state: key.state_name().to_owned(),
            name: key.name,
            version: key.version,
            purpose: key.purpose,
            tags: key.tags.into_iter().collect(),
        });
        let next = page.next.filter(|next| next.starts_with(prefix)).unwrap_or_default();
        Ok(ListManagedKeysResponse { keys: keys.collect(), next })
    }

    pub(super) async fn update_key(&self, request: UpdateKeyRequest) -> Result<UpdateKeyResponse> {
        let name = self.managed_name(&request.key)?;
        let description = match (request.description.is_empty(), request.remove_description) {
            (true, false) => None,
            (false, true) => return Err(CallError::invalid("set or remove the description")),
            _ => Some(request.description),
        };
        let labels = Labels::new(description, request.tags, &request.remove_tags)?;
        let allow_digests = request.allow_digests;
        if labels.is_empty() && !allow_digests {
            return Err(CallError::invalid("the request has nothing to change"));
        }
        if allow_digests && !Scheme::from_key(&self.backend().key(name.as_str()).await?)?.is_ecdsa()
        {
            return Err(CallError::invalid(ONLY_ECDSA));
        }
        self.change("update_key", name, move |caller, name| async move {
            caller.apply(&name, &labels, allow_digests).await.map(|_| UpdateKeyResponse {})
        })
        .await
    }

    pub(super) async fn rotate_key(&self, request: RotateKeyRequest) -> Result<RotateKeyResponse> {
        let (name, from) = (self.managed_name(&request.key)?, request.from_version);
        if from != 0 {
            let version = self.backend().fresh_key(name.as_str()).await?.version().get();
            if version > from {
                return Ok(RotateKeyResponse { version });
            }
            if version < from {
                let message = format!("from_version is {from}, and the newest is {version}");
                return Err(CallError::invalid(message));
            }
        }
        self.change("rotate_key", name, move |caller, name| async move {
            let key = caller.backend().rotate_key(name.as_str(), KeyVersion::new(from)).await?;
            Ok(RotateKeyResponse { version: key.version().get() })
        })
        .await
    }

    pub(super) async fn disable_key(
        &self,
        request: DisableKeyRequest,
    ) -> Result<DisableKeyResponse> {
        let edit = |state: &mut SetKeyState, _| state.disabled = Disabled::All;
        self.revise("disable_key", &request.key, Claim::Withdraws, edit).await?;
        Ok(DisableKeyResponse {})
    }

    pub(super) async fn enable_key(&self, request: EnableKeyRequest) -> Result<EnableKeyResponse> {
        let edit = |state: &mut SetKeyState, _| {
            if state.deletion.is_none() {
                state.disabled = Disabled::Versions(Vec::new());
            }
        };
        // A success would tell the caller that the key works again.
        if self.revise("enable_key", &request.key, Claim::Gives, edit).await?.deletion.is_some() {
            let message = format!("key {} is scheduled for deletion: cancel that", request.key);
            let cause = Diagnostic::new(&codes::PENDING_DELETION).with("key", request.key.as_str());
            return Err(Failure::new(FailureKind::Disabled, message).diagnosed(cause).into());
        }
        Ok(EnableKeyResponse {})
    }

    pub(super) async fn schedule_key_deletion(
        &self,
        request: ScheduleKeyDeletionRequest,
    ) -> Result<ScheduleKeyDeletionResponse> {
        let longest = *DELETION_WAIT.end();
        let wait = match u64::from(request.after_seconds) * 1000 {
            0 => longest,
            wait if wait <= longest => wait,
            _ => return Err(CallError::invalid("a deletion waits for 30 days at most")),
        };
        let edit = move |state: &mut SetKeyState, now: Millis| {
            state.deletion = state.deletion.or(Some(now.plus(wait)));
        };
        let state =
            self.revise("schedule_key_deletion", &request.key, Claim::Withdraws, edit).await?;
        let deletion_time = state.deletion.map(rfc3339).unwrap_or_default();
        Ok(ScheduleKeyDeletionResponse { deletion_time })
    }

    pub(super) async fn cancel_key_deletion(
        &self,
        request: CancelKeyDeletionRequest,
    ) -> Result<CancelKeyDeletionResponse> {
        let edit = |state: &mut SetKeyState, _| state.deletion = None;
        self.revise("cancel_key_deletion", &request.key, Claim::Cancels, edit).await?;
        Ok(CancelKeyDeletionResponse {})
    }

    /// Refuses a caller who is no manager, and a name outside the prefix.
    fn managed_name(&self, name: &str) -> Result<KeyName> {
        let prefix = self.shared.managers.prefix_for(self.client.claims())?;
        let name = KeyName::new(name).map_err(CallError::invalid)?;
        // The client may hold further mandates, for other doors.
        if name.as_str().strip_prefix(prefix).is_none_or(str::is_empty) {
            let message = format!("this gateway manages only the keys under {prefix}");
            return Err(Failure::new(FailureKind::Denied, message).into());
        }
        Ok(name)
    }

    async fn revise(
        &self,
        operation: &'static str,
        name: &str,
        claim: Claim,
        edit: impl Fn(&mut SetKeyState, Millis) + Send + Sync + 'static,
    ) -> Result<SetKeyState> {
        self.change(operation, self.managed_name(name)?, move |caller, name| async move {
            Ok(caller.backend().revise_key(name.as_str(), claim, &edit).await?)
        })
        .await
    }

    /// Runs a change in a task of its own. It can take several orders, and a caller that leaves
    /// must not stop it between them.
    async fn change<T: Send + 'static, F: Future<Output = Result<T>> + Send + 'static>(
        &self,
        operation: &'static str,
        name: KeyName,
        work: impl FnOnce(Self, KeyName) -> F,
    ) -> Result<T> {
        let place = self.shared.changes.take()?;
        // Orders carry no claims, so the nodes know only the gateway.
        let (key, caller) = (name.as_str(), self.client.claims().to_string());
        tracing::info!(operation, key, caller, "a caller asks to change a key");
        // The task cannot note that this request must not be repeated.
        note_order();
        let work = Box::pin(work(self.clone(), name));
        let task = tokio::spawn(async move {
            let _place = place;
            work.await
        });
        task.await.map_err(|error| Failure::new(FailureKind::Internal, error))?
    }

    /// Orders the settings of a key. Returns its state if that was among them.
    async fn apply(
        &self,
        name: &KeyName,
        labels: &Labels,
        allow_digests: bool,
    ) -> Result<Option<SetKeyState>> {
        let mut state = None;
        if !labels.is_empty() {
            let has_fitted = AtomicBool::new(true);
            let edit = |state: &mut SetKeyState, _: Millis| {
                has_fitted.store(labels.apply(state), Ordering::Relaxed);
            };
            state = Some(self.backend().revise_key(name.as_str(), Claim::Gives, &edit).await?);
            if !has_fitted.load(Ordering::Relaxed) {
                return Err(too_many_tags());
            }
        }
        if allow_digests {
            // A grant that lists no operations has all but this one. Operators' lists stay.
            let me = self.backend().client().identity();
            let is_other_client =
                |to: &Grantee| matches!(to, Grantee::Client { client, .. } if *client != me);
            let edit = |access: &mut SetAccess| {
                let own = access.grants.iter_mut().filter(|grant| !is_other_client(&grant.to));
                for grant in own.filter(|grant| grant.operations.is_empty()) {
                    grant.operations = vec![Operation::Sign, Operation::SignDigest];
                }
            };
            let mandated = self.backend().client().mandated();
            let access = mandated.revise_access(name.as_str(), Claim::Gives, &edit).await?;
            let mut operations = access.grants.iter().flat_map(|grant| &grant.operations);
            if !operations.any(|operation| *operation == Operation::SignDigest) {
                let message = format!("the grants of {name} were narrowed: ask operators");
                return Err(Failure::new(FailureKind::Denied, message).into());
            }
        }
        Ok(state)
    }
}

/// A change of a key's description and tags.
struct Labels {
    description: Option<String>,
    added: Vec<Tag>,
    removed: Vec<TagName>,
}

impl Labels {
    fn new(
        description: Option<String>,
        tags: HashMap<String, String>,
        removed: &[String],
    ) -> Result<Self> {
        let is_line =
            |text: &String| text.len() <= MAX_DESCRIPTION && !text.contains(char::is_control);
        if !description.iter().all(is_line) {
            return Err(CallError::invalid(format!(
                "a description has at most {MAX_DESCRIPTION} bytes, and no control characters"
            )));
        }
        if tags.len().max(removed.len()) > MAX_TAGS {
            return Err(too_many_tags());
        }
        if removed.iter().any(|name| tags.contains_key(name)) {
            return Err(CallError::invalid("a tag cannot be both set and removed"));
        }
        let tag = |(name, value): (String, String)| {
            let value = TagValue::new(value).map_err(CallError::invalid)?;
            Ok(Tag { name: tag_name(&name)?, value })
        };
        let added = tags.into_iter().map(tag).collect::<Result<_>>()?;
        let removed = removed.iter().map(|name| tag_name(name)).collect::<Result<_>>()?;
        Ok(Self { description, added, removed })
    }

    fn is_empty(&self) -> bool {
        self.description.is_none() && self.added.is_empty() && self.removed.is_empty()
    }

    /// Changes a state and returns true, unless it would get too many tags.
    fn apply(&self, state: &mut SetKeyState) -> bool {
        let mut tags = state.tags.clone();
        tags.retain(|tag| {
            !self.removed.contains(&tag.name) && self.added.iter().all(|new| new.name != tag.name)
        });
        tags.extend(self.added.iter().cloned());
        if tags.len() > MAX_TAGS {
            return false;
        }
        tags.sort_by(|a, b| a.name.cmp(&b.name));
        state.tags = tags;
        if let Some(description) = &self.description {
            state.description.clone_from(description);
        }
        true
    }
}

fn tag_name(name: &str) -> Result<TagName> {
    let name = TagName::new(name).map_err(CallError::invalid)?;
    let is_reserved = |prefix: &&str| name.as_str().starts_with(prefix);
    if RESERVED_TAGS.iter().any(is_reserved) {
        let message = format!("the tag {name} is reserved for operators or another door");
        return Err(Failure::new(FailureKind::Denied, message).into());
    }
    Ok(name)
}

fn too_many_tags() -> CallError {
    CallError::invalid(format!("a key has at most {MAX_TAGS} tags"))
}

fn suite(name: &KeyName, purpose: Purpose, algorithm: &str) -> Result<Suite> {
    match (purpose, algorithm) {
        (_, "") | (Purpose::Sign, "ed25519") => Ok(purpose.suite()),
        (Purpose::Sign, "ecdsa-p256") => Ok(Suite::EcdsaP256),
        (Purpose::Sign, "ecdsa-secp256k1") => Ok(Suite::EcdsaSecp256k1),
        (Purpose::Sign, "rsa-2048" | "rsa-3072" | "rsa-4096")
        | (Purpose::Decrypt, "rsa-oaep-2048" | "rsa-oaep-3072" | "rsa-oaep-4096") => {
            Err(CallError::invalid(rsa_creation_refusal(name.as_str(), algorithm)))
        }
        _ => Err(CallError::invalid(
            "algorithm is ed25519, ecdsa-p256 or ecdsa-secp256k1, and only for the purpose sign",
        )),
    }
}

fn describe(key: &Key, state: &SetKeyState) -> KeyDescription {
    let word = match state.deletion {
        Some(_) => "pending-deletion",
        None if state.disabled.includes(key.version()) => "disabled",
        None => "active",
    };
    let algorithm = match Scheme::from_key(key) {
        Ok(scheme) => scheme.to_string(),
        Err(_) if key.scheme().is_rsa_oaep() => key.scheme().to_string(),
        Err(_) => String::new(),
    };
    KeyDescription {
        name: key.name().to_string(),
        version: key.version().get(),
        purpose: key.public().purpose.to_string(),
        algorithm,
        hybrid: key.scheme().is_hybrid(),
        state: word.to_owned(),
        description: state.description.clone(),
        tags: state.tags.iter().map(|tag| (tag.name.to_string(), tag.value.to_string())).collect(),
        deletion_time: state.deletion.map(rfc3339).unwrap_or_default(),
    }
}

/// Changes at a time. Further ones are refused, since each outlives a caller that gives up.
pub(super) const MAX_CHANGES: usize = 64;
/// The beginnings of the tags in which nodes and other doors keep settings.
const RESERVED_TAGS: [&str; 3] = ["quorate:", "transit.", "aws-kms:"];
const ONLY_ECDSA: &str = "allow_digests is for ECDSA keys only";
