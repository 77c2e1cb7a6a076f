//! `sys/mounts`, and the settings of one engine: `config/keys` and `cache-config`.

use super::{
    catalog::{Catalog, MAX_CACHE, Mount, Source},
    fields::Fields,
    kv::{self, Secrets},
    reply::Reply,
    route::{self, MountOperation},
    unsupported,
};
use crate::base::Failure;
use quorate_sdk::types::key_state::MAX_DESCRIPTION;
use serde_json::{Map, Value, json};
use sha2::{Digest, Sha256};

/// An authenticated request about a mount.
pub(super) struct MountRequest<'a> {
    pub(super) catalog: &'a Catalog,
    pub(super) path: &'a str,
    pub(super) fields: Fields<'a>,
    /// The refusal, if the caller may change nothing.
    pub(super) manager: Result<(), Failure>,
    pub(super) secrets: Option<&'a Secrets>,
}

impl MountRequest<'_> {
    pub(super) async fn perform(&self, operation: MountOperation) -> Result<Reply, Failure> {
        use MountOperation as Op;
        if let Some(secrets) = self.secrets
            && let Some(reply) = kv::manage(secrets, operation, self).await?
        {
            return Ok(reply);
        }
        match operation {
            Op::List => self.list().await,
            Op::Read => Ok(flat_reply(describe(&self.enabled().await?))),
            Op::Enable => self.enable().await,
            Op::Disable => self.disable().await,
            Op::ReadTuning => Ok(flat_reply(tuning(&self.enabled().await?))),
            Op::Tune => self
                .change(&|mount| tune(mount, self.fields, &[]))
                .await
                .map(|_| Reply::no_content()),
            Op::KeysConfig { writes } => {
                let edit = |mount: &mut Mount| {
                    mount.disable_upsert = self.fields.flag("disable_upsert")?;
                    Ok(())
                };
                // Without a mandate no encryption creates a key, which is what this asks for.
                let is_fixed = !self.catalog.manages_keys();
                if is_fixed && (!writes || self.fields.flag("disable_upsert")?) {
                    return Ok(Reply::data(json!({ "disable_upsert": true })));
                } else if is_fixed {
                    return Err(unsupported(super::catalog::NO_MANDATE));
                }
                let mount = if writes { self.change(&edit).await? } else { self.enabled().await? };
                Ok(Reply::data(json!({ "disable_upsert": mount.disable_upsert })))
            }
            Op::CacheConfig { writes } => {
                let edit = |mount: &mut Mount| {
                    mount.cache_size = self.fields.number("size")?.unwrap_or(0);
                    if !matches!(mount.cache_size, 0 | 10..=MAX_CACHE) {
                        let reason = format!("size must be 0 or from 10 to {MAX_CACHE}");
                        return Err(Failure::invalid(reason));
                    }
                    Ok(())
                };
                let mount = if writes { self.change(&edit).await? } else { self.enabled().await? };
                Ok(Reply::data(json!({ "size": mount.cache_size })))
            }
        }
    }

    async fn list(&self) -> Result<Reply, Failure> {
        let mounts = self.catalog.mounts().await?;
        let mut listed: Map<String, Value> =
            mounts.iter().map(|mount| (format!("{}/", mount.path), describe(mount))).collect();
        if let Some(secrets) = self.secrets {
            let mounts = secrets.mounts().await?;
            listed.extend(
                mounts.iter().map(|mount| (format!("{}/", mount.path()), mount.describe())),
            );
        }
        Ok(flat_reply(Value::Object(listed)))
    }

    async fn enable(&self) -> Result<Reply, Failure> {
        if self.fields.text("type")? != Some("transit") {
            return Err(unsupported(
                "the only type of engine that can be enabled is transit, and with --kv-key also kv",
            ));
        }
        route::check_new_mount(self.path, self.catalog.home()).map_err(Failure::invalid)?;
        let edit = |mount: &mut Mount| {
            if mount.is_marked && mount.is_enabled {
                return Err(Failure::invalid(format!("path is already in use at {}/", self.path)));
            }
            let generation = mount.generation.saturating_add(u32::from(mount.is_marked));
            *mount = Mount::new(self.path, true, generation);
            tune(mount, self.fields, &[])?;
            tune(mount, self.fields.object("config")?, &[])
        };
        let current = self.catalog.mount(self.path, Source::Cluster).await?;
        let mut wanted = current.clone();
        edit(&mut wanted)?;
        // The mount of `--mount` is there from the start, so a script's first step asks for nothing.
        if wanted != current {
            self.manager.clone()?;
            if current.is_marked {
                // A request that disabled the mount may have been interrupted.
                self.catalog.retire_keys(&current).await?;
            }
            self.catalog.revise_mount(self.path, &edit).await?;
        }
        Ok(Reply::no_content())
    }

    async fn disable(&self) -> Result<Reply, Failure> {
        let mount = self.catalog.mount(self.path, Source::Cluster).await?;
        // As in OpenBao, a path without a mount is no error.
        if !mount.is_enabled && !mount.is_marked {
            return Ok(Reply::no_content());
        }
        self.manager.clone()?;
        let edit = |mount: &mut Mount| {
            mount.is_enabled = false;
            Ok(())
        };
        // After a crash here the mount is gone, and the next request about it retires its keys.
        let mount = self.catalog.revise_mount(self.path, &edit).await?;
        let kept = self.catalog.retire_keys(&mount).await?;
        let mut reply = Reply::no_content();
        if kept > 0 {
            reply.warn(&format!(
                "keys without deletion_allowed are disabled and not destroyed ({kept}): they count \
                 against the quota until `quorate key schedule-deletion`"
            ));
        }
        Ok(reply)
    }

    async fn enabled(&self) -> Result<Mount, Failure> {
        let mount = self.catalog.mount(self.path, Source::Cluster).await?;
        require_enabled(&mount)?;
        Ok(mount)
    }

    /// Changes an enabled mount. A request that changes nothing needs no authority.
    async fn change(
        &self,
        edit: &(dyn Fn(&mut Mount) -> Result<(), Failure> + Sync),
    ) -> Result<Mount, Failure> {
        let current = self.enabled().await?;
        let mut wanted = current.clone();
        edit(&mut wanted)?;
        if wanted == current {
            return Ok(current);
        }
        self.manager.clone()?;
        let edit = |mount: &mut Mount| require_enabled(mount).and_then(|()| edit(mount));
        self.catalog.revise_mount(self.path, &edit).await
    }
}

/// Returns the data also beside the envelope's fields, where older clients read it.
pub(super) fn flat_reply(data: Value) -> Reply {
    let fields = data.as_object().cloned().unwrap_or_default();
    fields.into_iter().fold(Reply::data(data), |reply, (name, value)| reply.with(&name, value))
}

fn require_enabled(mount: &Mount) -> Result<(), Failure> {
    // Terraform matches on this text.
    let missing = || Failure::invalid(format!("No secret engine mount at {}/", mount.path));
    if mount.is_enabled { Ok(()) } else { Err(missing()) }
}

/// Applies the settings that all engines have. The caller reads the options in `own`.
pub(super) fn tune(mount: &mut Mount, fields: Fields<'_>, own: &[&str]) -> Result<(), Failure> {
    let is_refused = |option: &&&str| fields.is_set(option) && !own.contains(option);
    if let Some(option) = UNSUPPORTED_OPTIONS.iter().find(is_refused) {
        return Err(unsupported(format!("{option} is not supported")));
    }
    if !matches!(fields.text("listing_visibility")?, None | Some("" | "hidden")) {
        return Err(unsupported("listing_visibility can only be hidden"));
    }
    if let Some(description) = fields.text("description")? {
        if description.len() > MAX_DESCRIPTION || description.contains(char::is_control) {
            let reason = format!("a description is one line of at most {MAX_DESCRIPTION} bytes");
            return Err(Failure::invalid(reason));
        }
        mount.description = description.to_owned();
    }
    for (name, ttl) in [
        ("default_lease_ttl", &mut mount.default_lease_ttl),
        ("max_lease_ttl", &mut mount.max_lease_ttl),
    ] {
        match fields.text(name) {
            Ok(Some("")) => {}
            Ok(Some("system")) => *ttl = 0,
            _ => *ttl = fields.seconds(name)?.unwrap_or(*ttl),
        }
    }
    Ok(())
}

pub(super) fn describe(mount: &Mount) -> Value {
    // Tools notice by these two that a mount was replaced.
    let digits = hex::encode(Sha256::digest(format!("{}.{}", mount.path, mount.generation)));
    let uuid = [0..8, 8..12, 12..16, 16..20, 20..32].map(|group| &digits[group]).join("-");
    json!({
        "type": "transit", "description": mount.description,
        "accessor": format!("transit_{}", &digits[..8]), "uuid": uuid,
        "config": {
            "default_lease_ttl": mount.default_lease_ttl, "max_lease_ttl": mount.max_lease_ttl,
            "force_no_cache": false,
        },
        "options": null, "local": false, "seal_wrap": false, "external_entropy_access": false,
        "plugin_version": "", "running_plugin_version": "", "running_sha256": "",
        "deprecation_status": "supported",
    })
}

pub(super) fn tuning(mount: &Mount) -> Value {
    let or_default = |ttl: u32| if ttl == 0 { SYSTEM_TTL } else { ttl };
    json!({
        "description": mount.description, "force_no_cache": false,
        "default_lease_ttl": or_default(mount.default_lease_ttl),
        "max_lease_ttl": or_default(mount.max_lease_ttl),
    })
}

/// The seconds that OpenBao reports for a lease time that nobody has set: 32 days.
const SYSTEM_TTL: u32 = 2_764_800;
/// The options of a mount that are refused unless they are empty or false.
pub(super) const UNSUPPORTED_OPTIONS: [&str; 14] = [
    "allowed_managed_keys",
    "allowed_response_headers",
    "audit_non_hmac_request_keys",
    "audit_non_hmac_response_keys",
    "delegated_auth_accessors",
    "external_entropy_access",
    "force_no_cache",
    "identity_token_key",
    "local",
    "options",
    "passthrough_request_headers",
    "plugin_name",
    "plugin_version",
    "seal_wrap",
];
