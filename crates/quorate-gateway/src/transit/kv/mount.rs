//! The mounts of key/value engines: those that callers enable, and the built-in one, which serves
//! version 1 at `kv` unless they have enabled version 2 there.

use super::{
    Secrets, Target,
    path::{encode, from_url},
};
use crate::{
    base::{Failure, FailureKind},
    transit::{
        catalog,
        mounts::{self, MountRequest},
        reply::Reply,
        route::{self, MountOperation, Verb},
        unsupported,
    },
};
use quorate_records::{Change, Kind, Record, Turn};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// A mount, and the content of its record.
#[derive(Clone, Serialize, Deserialize)]
pub(in crate::transit) struct Mount {
    format: u32,
    pub(super) path: String,
    /// It begins the names of the secrets' records. The built-in mount has none.
    pub(super) id: Option<u32>,
    pub(super) has_versions: bool,
    pub(super) max_versions: u32,
    pub(super) cas_required: bool,
    description: String,
    default_lease_ttl: u32,
    max_lease_ttl: u32,
    /// Whether no request has stated the version. Terraform would keep removing an option that it has not set.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    omits_version: bool,
}

impl Mount {
    fn new(path: &str, id: Option<u32>, has_versions: bool) -> Self {
        Self {
            format: FORMAT,
            path: path.to_owned(),
            id,
            has_versions,
            max_versions: 0,
            cas_required: false,
            description: String::new(),
            default_lease_ttl: 0,
            max_lease_ttl: 0,
            omits_version: false,
        }
    }

    pub(super) fn prefix(&self) -> String {
        self.id.map(|id| format!("{id:08x}=")).unwrap_or_default()
    }

    pub(super) fn suffix(&self) -> &'static str {
        if self.has_versions { ".kv" } else { ".qrt" }
    }

    pub(in crate::transit) fn path(&self) -> &str {
        &self.path
    }

    /// Returns the mount as `sys/mounts` shows it.
    pub(in crate::transit) fn describe(&self) -> Value {
        let mut described = mounts::describe(&self.settings());
        described["type"] = "kv".into();
        described["accessor"] = self.id.map_or("kv".into(), |id| format!("kv_{id:08x}")).into();
        described["options"] = self.options().into();
        described
    }

    fn options(&self) -> Option<Value> {
        (!self.omits_version)
            .then(|| json!({ "version": if self.has_versions { "2" } else { "1" } }))
    }

    /// Returns the settings that every type of engine has.
    fn settings(&self) -> catalog::Mount {
        let mut settings = catalog::Mount::new(&self.path, true, self.id.unwrap_or(1));
        settings.description.clone_from(&self.description);
        (settings.default_lease_ttl, settings.max_lease_ttl) =
            (self.default_lease_ttl, self.max_lease_ttl);
        settings
    }

    fn tune(&mut self, request: &MountRequest<'_>) -> Result<(), Failure> {
        let mut settings = self.settings();
        for fields in [request.fields, request.fields.object("config")?] {
            mounts::tune(&mut settings, fields, &["options"])?;
        }
        if version(request)?.is_some_and(|has_versions| has_versions != self.has_versions) {
            return Err(unsupported(
                "a mount keeps its version: enable another, and copy the secrets",
            ));
        }
        self.omits_version &= version(request)?.is_none();
        self.description = settings.description;
        (self.default_lease_ttl, self.max_lease_ttl) =
            (settings.default_lease_ttl, settings.max_lease_ttl);
        Ok(())
    }

    fn parse(name: &str, value: &[u8]) -> Result<Self, Failure> {
        let is_valid = |mount: &Self| {
            mount.format == FORMAT
                && mount.id.is_some()
                && record_name(&mount.path).as_deref() == Some(name)
        };
        let damaged = || {
            Failure::new(
                FailureKind::Internal,
                format!("{name} is damaged, or from a later release"),
            )
        };
        serde_json::from_slice(value).ok().filter(is_valid).ok_or_else(damaged)
    }

    fn to_change(&self) -> Change {
        let name = record_name(&self.path).expect("the path was checked");
        Change::put(name, serde_json::to_vec(self).expect("a mount contains no map"))
    }
}

impl Secrets {
    /// Returns the mount above a path that begins after `v1/`.
    pub(in crate::transit) async fn find(
        &self,
        path: &str,
        verb: Verb,
    ) -> Result<Option<Target>, Failure> {
        let first = path.split('/').next().unwrap_or_default();
        if first != BUILT_IN && route::RESERVED_MOUNTS.contains(&first) {
            return Ok(None);
        }
        let ends = path.match_indices('/').map(|(at, _)| at).chain([path.len()]);
        let ends = ends.take_while(|end| *end <= route::MAX_MOUNT);
        let names: Vec<String> = ends.filter_map(|end| record_name(&path[..end])).collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let mount = match self.store.get_all(&names).await?.pop() {
            Some(Record { name, value, .. }) => Mount::parse(&name, &value)?,
            None if first == BUILT_IN => Mount::new(BUILT_IN, None, false),
            None => return Ok(None),
        };
        let path = from_url(path[mount.path.len()..].trim_start_matches('/'))?;
        Ok(Some(Target { mount, path, verb }))
    }

    pub(in crate::transit) async fn mounts(&self) -> Result<Vec<Mount>, Failure> {
        let (_, records) = self.store.changes(Kind::Mounts, None).await?;
        let enabled = records.iter().map(|record| Mount::parse(&record.name, &record.value));
        let mut mounts = enabled.collect::<Result<Vec<_>, _>>()?;
        if mounts.iter().all(|mount| mount.path != BUILT_IN) {
            mounts.push(Mount::new(BUILT_IN, None, false));
        }
        Ok(mounts)
    }

    /// Waits for the other writers, one of whom may have disabled or replaced the mount since it was read.
    pub(super) async fn turn(&self, mount: &Mount) -> Result<Turn<'_>, Failure> {
        let mut turn = self.store.turn().await?;
        self.key_check.confirm(&mut turn).await?;
        let name = record_name(&mount.path).expect("the path was checked");
        let stored = turn.get(&name).await?.map(|value| Mount::parse(&name, &value)).transpose()?;
        if stored.and_then(|stored| stored.id) != mount.id {
            return Err(Failure::invalid("the mount is gone"));
        }
        Ok(turn)
    }

    /// Changes a mount's record, unless another request has removed it.
    pub(super) async fn revise(
        &self,
        mount: &Mount,
        edit: impl FnOnce(&mut Mount) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let name = record_name(&mount.path).expect("the path was checked");
        let mut turn = self.turn(mount).await?;
        let mut mount = Mount::parse(&name, &turn.get(&name).await?.unwrap_or_default())?;
        edit(&mut mount)?;
        turn.commit(&[mount.to_change()]).await?;
        Ok(())
    }
}

/// Answers a request below `sys/mounts`, unless it is about a Transit engine.
pub(in crate::transit) async fn manage(
    secrets: &Secrets,
    operation: MountOperation,
    request: &MountRequest<'_>,
) -> Result<Option<Reply>, Failure> {
    use MountOperation as Op;
    let is_enabling = operation == Op::Enable;
    if is_enabling && matches!(request.fields.text("type")?, Some("kv" | "kv-v1" | "kv-v2")) {
        return enable(secrets, request).await.map(Some);
    }
    let is_transit = matches!(operation, Op::List | Op::KeysConfig { .. } | Op::CacheConfig { .. });
    if is_transit || request.path == request.catalog.home() {
        return Ok(None);
    }
    if is_enabling {
        let mounts = secrets.mounts().await?;
        return refuse_overlap(request.path, mounts.iter().map(Mount::path)).map(|()| None);
    }
    let target = secrets.find(request.path, Verb::Read).await?;
    let Some(Target { mount, .. }) = target.filter(|target| target.path.is_empty()) else {
        return Ok(None);
    };
    Ok(Some(match operation {
        Op::Read => mounts::flat_reply(mount.describe()),
        Op::ReadTuning => {
            let mut tuning = mounts::tuning(&mount.settings());
            if let Some(options) = mount.options() {
                tuning["options"] = options;
            }
            mounts::flat_reply(tuning)
        }
        Op::Tune if mount.id.is_none() && version(request)? == Some(true) => {
            enable(secrets, request).await?
        }
        _ if mount.id.is_none() => {
            return Err(unsupported(
                "the mount kv is fixed; to disable the key/value engine, remove --kv-key",
            ));
        }
        Op::Disable => disable(secrets, &mount, request).await?,
        _ => {
            request.manager.clone()?;
            secrets.revise(&mount, |mount| mount.tune(request)).await?;
            Reply::no_content()
        }
    }))
}

async fn enable(secrets: &Secrets, request: &MountRequest<'_>) -> Result<Reply, Failure> {
    let (path, home) = (request.path, request.catalog.home());
    request.manager.clone()?;
    let engine = request.fields.text("type")?;
    let mut mount =
        Mount::new(path, None, engine == Some("kv-v2") || version(request)? == Some(true));
    mount.omits_version = engine == Some("kv");
    if path != BUILT_IN || !mount.has_versions {
        refuse_overlap(path, [BUILT_IN, home])?;
        route::check_new_mount(path, home).map_err(Failure::invalid)?;
    }
    refuse_overlap(path, request.catalog.mounts().await?.iter().map(|mount| &*mount.path))?;
    mount.tune(request)?;
    let mut turn = secrets.store.turn().await?;
    let (_, records) = turn.changes(Kind::Mounts, None).await?;
    let others = records.iter().map(|record| Mount::parse(&record.name, &record.value));
    let others = others.collect::<Result<Vec<_>, _>>()?;
    refuse_overlap(path, others.iter().map(Mount::path))?;
    // Only the built-in mount's names lack an identifier. The new mount would hide those secrets.
    if path == BUILT_IN
        && turn.names(Kind::Secrets, "").await?.iter().any(|name| !name.contains('='))
    {
        return Err(Failure::invalid(
            "path is already in use at kv/: move its secrets of version 1 to another mount first",
        ));
    }
    if others.len() >= MAX_MOUNTS {
        return Err(Failure::new(
            FailureKind::TooLarge,
            format!("a store has at most {MAX_MOUNTS} mounts"),
        ));
    }
    while mount.id.is_none() || others.iter().any(|other| other.id == mount.id) {
        mount.id = Some(rand::random());
    }
    turn.commit(&[mount.to_change()]).await?;
    Ok(Reply::no_content())
}

async fn disable(
    secrets: &Secrets,
    mount: &Mount,
    request: &MountRequest<'_>,
) -> Result<Reply, Failure> {
    request.manager.clone()?;
    let mut turn = secrets.turn(mount).await?;
    // Vault would erase them, but no secret goes without the quorum's decision.
    let count = turn.names(Kind::Secrets, &mount.prefix()).await?.len();
    if count > 0 {
        return Err(Failure::invalid(format!(
            "delete the mount's secrets and their metadata first: it has {count}"
        )));
    }
    turn.commit(&[Change::remove(record_name(&mount.path).expect("the path was checked"))]).await?;
    Ok(Reply::no_content())
}

/// Returns whether a request asks for versions, if it says so.
fn version(request: &MountRequest<'_>) -> Result<Option<bool>, Failure> {
    match request.fields.object("options")?.word("version")?.as_deref() {
        None | Some("") => Ok(None),
        Some(version @ ("1" | "2")) => Ok(Some(version == "2")),
        Some(_) => Err(Failure::invalid("the version of a key/value engine is 1 or 2")),
    }
}

fn refuse_overlap<'a>(path: &str, taken: impl IntoIterator<Item = &'a str>) -> Result<(), Failure> {
    let overlaps = |other: &&str| path.split('/').zip(other.split('/')).all(|(a, b)| a == b);
    // Scripts match on this text.
    let refusal = |other| Err(Failure::invalid(format!("path is already in use at {other}/")));
    taken.into_iter().find(overlaps).map_or(Ok(()), refusal)
}

fn record_name(path: &str) -> Option<String> {
    Some(encode(path).ok()? + ".mount")
}

const BUILT_IN: &str = "kv";
const FORMAT: u32 = 1;
/// Mounts that callers may enable. `sys/mounts` reads them all.
const MAX_MOUNTS: usize = 1000;
