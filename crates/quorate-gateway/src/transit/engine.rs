//! The Transit engine: it takes an authenticated request to the handler of its route.

use super::{
    catalog::{Catalog, Source},
    cipher,
    fields::Fields,
    ignored, keys,
    kv::Secrets,
    managers::Managers,
    mounts::MountRequest,
    names_namespace,
    old::OldKeys,
    orders::OrderFolder,
    reply::Reply,
    route::{self, KeyOperation, Protected},
    signature_options, signing, tools, unknown_path, unsupported,
};
use crate::base::{Backend, Door, Failure, Peer};
use http::request::Parts;
use quorate_sdk::Client;

/// All mounts of the door.
pub(super) struct Engine {
    pub(super) door: Door,
    pub(super) catalog: Catalog,
    pub(super) orders: Option<OrderFolder>,
    pub(super) managers: Managers,
    pub(super) secrets: Option<Secrets>,
    pub(super) old_keys: OldKeys,
}

/// An authenticated request.
#[derive(Clone, Copy)]
pub(super) struct Call<'a> {
    pub(super) head: &'a Parts,
    pub(super) peer: &'a Peer,
    /// The claims that name the caller.
    pub(super) claims: &'a [(&'a str, &'a str)],
    pub(super) fields: Fields<'a>,
}

/// An authenticated request about one key.
pub(super) struct KeyRequest<'a> {
    pub(super) backend: &'a Backend,
    pub(super) catalog: &'a Catalog,
    pub(super) orders: Option<&'a OrderFolder>,
    pub(super) old_keys: &'a OldKeys,
    pub(super) peer: &'a Peer,
    /// A client whose requests name the caller in their claims.
    pub(super) client: Client,
    pub(super) claims: &'a [(&'a str, &'a str)],
    /// The refusal, if the caller may change nothing.
    pub(super) manager: Result<(), Failure>,
    pub(super) mount: &'a str,
    /// The key's name or alias, from the path.
    pub(super) name: &'a str,
    /// Whether the path names the hash function `none` after the key.
    pub(super) ends_in_none: bool,
    pub(super) query: Option<&'a str>,
    pub(super) fields: Fields<'a>,
}

impl Engine {
    /// Returns the mount by which a normalized path is routed. It need not be enabled.
    pub(super) fn mount<'a>(&'a self, path: &'a str) -> &'a str {
        let home = self.catalog.home();
        if self.catalog.manages_keys() { route::find_mount(path, home) } else { home }
    }

    /// Returns whether a normalized path is below a mount of this engine.
    pub(super) async fn serves(&self, path: &str) -> Result<bool, Failure> {
        let mount = self.mount(path);
        if mount != self.catalog.home() {
            return Ok(self.catalog.mount(mount, Source::Cache).await?.is_enabled);
        }
        let rest = path.strip_prefix("v1/").and_then(|path| path.strip_prefix(mount));
        Ok(rest.is_some_and(|rest| rest.starts_with('/')))
    }

    pub(super) async fn perform(
        &self,
        route: Protected<'_>,
        call: Call<'_>,
    ) -> Result<Reply, Failure> {
        let has_namespace = names_namespace(&call.head.headers);
        // Clients that rely on namespaces would rotate and delete one another's keys.
        if has_namespace && self.catalog.manages_keys() {
            return Err(unsupported(
                "X-Vault-Namespace is not supported: use a mount for each tenant",
            ));
        }
        let path = route::normalize(call.head.uri.path());
        let mount = self.mount(&path);
        // The mount of `--mount` serves the operators' keys even when it is disabled.
        if mount != self.catalog.home()
            && !self.catalog.mount(mount, Source::Cache).await?.is_enabled
        {
            return Ok(Reply::no_handler());
        }
        if route.changes() {
            log_change(route.label(), &path, call.claims);
        }
        let mut reply = self.handle(route, mount, call).await?;
        let mut warning = ignored::warning(route, call.fields, false);
        if let Protected::Key(_, name) = route
            && warning.is_some()
            && let Ok(Some(entry)) = self.catalog.find(mount, name, Source::Cache).await
        {
            let may_be_rsa = entry.is_oaep() || self.old_keys.get(entry.key.name()).is_some();
            warning = ignored::warning(route, call.fields, may_be_rsa);
        }
        if let Some(warning) = warning {
            reply.warn(&warning);
        }
        if has_namespace {
            reply.warn("X-Vault-Namespace is ignored: all namespaces have the same keys");
        }
        Ok(reply)
    }

    async fn handle(
        &self,
        route: Protected<'_>,
        mount: &str,
        call: Call<'_>,
    ) -> Result<Reply, Failure> {
        let (catalog, fields, manager) =
            (&self.catalog, call.fields, self.check_manager(route, call.claims));
        match route {
            Protected::Key(operation, path) => {
                let mut name = path;
                if matches!(operation, KeyOperation::Sign(None) | KeyOperation::Verify(None)) {
                    name = signature_options::key_name(catalog, mount, path, fields).await;
                }
                let (backend, orders) = (self.door.backend(), self.orders.as_ref());
                let claims = call.claims;
                let client = self.door.client(call.peer, claims.iter().copied())?;
                let request = KeyRequest {
                    backend,
                    catalog,
                    orders,
                    old_keys: &self.old_keys,
                    peer: call.peer,
                    client,
                    claims,
                    manager,
                    mount,
                    name,
                    ends_in_none: name != path,
                    query: call.head.uri.query(),
                    fields,
                };
                backend.looking_again(|| use_key(operation, &request)).await
            }
            Protected::Mount(operation, path) => {
                let path = if path.is_empty() { mount } else { path };
                let request =
                    MountRequest { catalog, path, fields, manager, secrets: self.secrets.as_ref() };
                Box::pin(request.perform(operation)).await
            }
            Protected::ListKeys => keys::list(catalog, mount, call.head.uri.query()).await,
            Protected::Random(path) => tools::random(path, fields),
            Protected::Hash(algorithm) => tools::hash(algorithm, fields),
            _ => Ok(unknown_path()),
        }
    }

    fn check_manager(&self, route: Protected<'_>, claims: &[(&str, &str)]) -> Result<(), Failure> {
        let may_change_secrets = self.secrets.is_some() && matches!(route, Protected::Mount(..));
        // A gateway without managers has no mandate, so a request can only ask operators for a change.
        if matches!(self.managers, Managers::Nobody) && !may_change_secrets {
            return Ok(());
        }
        self.managers.check(claims)
    }
}

/// Logs who asks for a change, since orders name only the gateway. The line comes before the order,
/// which takes effect even if the caller hangs up.
pub(super) fn log_change(operation: &str, path: &str, claims: &[(&str, &str)]) {
    let pairs: Vec<_> = claims.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let caller = pairs.join(" ");
    // No longer path names a key.
    let path = format!("{path:.256}");
    tracing::info!(operation, path, caller, "a caller asks for a change");
}

async fn use_key(operation: KeyOperation, request: &KeyRequest<'_>) -> Result<Reply, Failure> {
    if !request.old_keys.is_empty() {
        Box::pin(request.old_keys.refuse_overlap(operation, request)).await?;
    }
    // The futures of changes are large, and would make every request's future as large.
    match operation {
        KeyOperation::Encrypt => cipher::encrypt(request).await,
        KeyOperation::Decrypt => cipher::decrypt(request).await,
        KeyOperation::Rewrap => cipher::rewrap(request).await,
        KeyOperation::DataKey { reveal } => cipher::data_key(request, reveal).await,
        KeyOperation::Sign(algorithm) => signing::sign(request, algorithm).await,
        KeyOperation::Hmac(algorithm) => signing::hmac(request, algorithm).await,
        KeyOperation::Verify(algorithm) => signing::verify(request, algorithm).await,
        KeyOperation::Read => keys::read(request).await,
        KeyOperation::ExportPublic(versions) => Box::pin(keys::export(request, versions)).await,
        KeyOperation::Create => Box::pin(keys::create(request)).await,
        KeyOperation::Rotate => Box::pin(keys::rotate(request)).await,
        KeyOperation::Configure => Box::pin(keys::configure(request)).await,
        KeyOperation::Trim => Box::pin(keys::trim(request)).await,
        KeyOperation::Delete => Box::pin(keys::delete(request)).await,
        KeyOperation::SoftDelete { restore } => Box::pin(keys::soft_delete(request, restore)).await,
    }
}
