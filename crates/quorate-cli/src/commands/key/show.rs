//! `quorate key show`: the verified facts about one key.

use super::{
    access::{self, Checked},
    age, backups,
    copies::{Exports, imported_line, is_imported},
    oaep, rights, version,
};
use crate::{
    commands::schedules::{
        end_findings,
        rotation::{RotationStatus, read_rotation},
        rule::RefreshRule,
        times::{RefreshReports, Refreshes},
    },
    context::{Context, Reader},
    error::Failure,
    io::{
        destination::is_terminal,
        output::{Render, Report, joined},
    },
    ordering::revision::{OTHER_STATE, in_effect},
    render::{
        self,
        destruction::{self, Destruction, Receipts},
        engine::FirstEngine,
        key_state::{reported_json, reported_lines},
        version_deletions,
    },
    time::now,
};
use clap::Args;
use quorate_client::{
    Client, Error, Key, KeyState, Operator, VerifyingKey,
    admin::internal::{Backups, KeyBackups},
    board::{ApprovalRule, Frozen},
    minisign,
    operator::NEVER,
};
use quorate_types::{Cluster, Grantee, KeyGrant, KeyVersion, Revised, SetAccess};
use serde_json::{Value, json};
use std::{io::Write, sync::Arc};

#[derive(Debug, Default, Args)]
pub(crate) struct KeyShow {
    /// The key's name
    pub(crate) name: String,
    /// The key's version (default: the newest; for a public key, the one that signs)
    #[arg(long, value_name = "N")]
    pub(crate) version: Option<u32>,
    /// Print only the public key of a signing or RSA key, as PEM (SubjectPublicKeyInfo)
    #[arg(long, group = "form")]
    pub(crate) pem: bool,
    /// Print the public key as a line for authorized_keys
    #[arg(long, group = "form")]
    pub(crate) ssh: bool,
    /// Print the public key as a minisign file
    #[arg(long, group = "form")]
    pub(crate) minisign: bool,
    /// Print the public key as raw bytes: 32 of Ed25519, an uncompressed point of 65, or RSA's PKCS#1
    #[arg(long, group = "form")]
    pub(crate) raw: bool,
    /// Print the recipient to which age, rage and SOPS encrypt
    #[arg(long, group = "form")]
    pub(crate) age: bool,
    /// Print the identity with which age, rage and SOPS decrypt; it holds no secret
    #[arg(long, group = "form")]
    pub(crate) age_identity: bool,
    /// Print the public key as a JSON Web Key
    #[arg(long, group = "form")]
    pub(crate) jwk: bool,
    /// Print all enabled versions as a JSON Web Key Set, for verifiers of tokens
    #[arg(long, group = "form", conflicts_with = "version")]
    pub(crate) jwks: bool,
    /// With --jwk or --jwks, the algorithm: EdDSA (default) or Ed25519; for RSA
    /// RS256 (default), RS384, RS512, PS256, PS384 or PS512; for RSA-OAEP RSA-OAEP-256 (default) or RSA-OAEP
    #[arg(long, value_name = "NAME")]
    pub(crate) alg: Option<String>,
    /// Print the public key or recipient even if its version is disabled, scheduled for deletion or destroyed
    #[arg(long, requires = "form", conflicts_with_all = ["jwks", "age_identity"])]
    pub(crate) allow_retired: bool,
}

/// Runs `quorate key show`. Returns `None` if it has already printed the public key alone.
///
/// # Errors
/// Fails if the key does not verify, nobody answers, or the key's suite has no such public key
/// format.
pub(crate) async fn run(cx: &Context, args: &KeyShow) -> Result<Option<Report>, Failure> {
    let reader = cx.reader()?;
    if args.alg.is_some() && !args.jwk && !args.jwks {
        return Err(Failure::usage("--alg belongs to --jwk and --jwks"));
    }
    if args.jwks {
        return key_set(&reader.client, args).await.map(Some);
    }
    let key = named_key(&reader.client, args).await?;
    // Whoever gets a public key can never learn that its version is retired.
    if args.is_public_key() && !args.allow_retired {
        let advice = "to print the public key anyway, add --allow-retired";
        key.check_encryption().map_err(|error| Failure::from(error).advising(advice))?;
    }
    if args.jwk {
        let jwk = match key.scheme().is_rsa_oaep() {
            true => oaep::jwk(&key, args.alg.as_deref())?,
            false => verifying_key(&key)?.to_jwk_with(args.alg.as_deref())?,
        };
        return Ok(Some(Report::new(jwk.to_string(), jwk)));
    }
    // Some options ask for just the key, in another program's format.
    let encoded = match args {
        KeyShow { age: true, .. } => Some(format!("{}\n", age::recipient(&key)?).into_bytes()),
        KeyShow { age_identity: true, .. } => {
            Some(format!("{}\n", age::identity(cx, &key)?).into_bytes())
        }
        _ => encode_public_key(&reader.client, &key, args).await?,
    };
    if let Some(encoded) = encoded {
        std::io::stdout().write_all(&encoded).map_err(|e| Failure::io("stdout", &e))?;
        return Ok(None);
    }
    Ok(Some(ShowReport::read(cx, &reader, key, args).await?.report()))
}

impl KeyShow {
    fn is_public_key(&self) -> bool {
        self.pem || self.ssh || self.minisign || self.raw || self.age || self.jwk
    }
}

async fn key_set(client: &Client, args: &KeyShow) -> Result<Report, Failure> {
    let set = client.jwks(&args.name, args.alg.as_deref()).await?;
    // An empty set is the truth, and makes verifiers drop the retired keys.
    if set["keys"][0].is_null() {
        eprintln!("warning: every version of {} is disabled or scheduled for deletion", args.name);
    }
    Ok(Report::new(set.to_string(), set))
}

async fn named_key(client: &Client, args: &KeyShow) -> Result<Key, Failure> {
    let version = match args.version {
        Some(version) => version,
        None if args.is_public_key() => return Ok(client.signing_key(&args.name).await?),
        None => return Ok(client.key(&args.name).await?),
    };
    let version = KeyVersion::new(version).ok_or_else(|| Failure::usage("versions begin at 1"))?;
    Ok(client.key_version(&args.name, version).await?)
}

fn verifying_key(key: &Key) -> Result<VerifyingKey, Failure> {
    // A ristretto255 key has 32 bytes too, and other programs would mistake it for Ed25519.
    key.verifying_key().map_err(|_| unsuitable(key, "an Ed25519 key or an ECDSA key"))
}

/// Returns the key for the formats that state no purpose.
fn public_key(key: &Key) -> Result<VerifyingKey, Failure> {
    key.oaep_public_key().map(VerifyingKey::Rsa).or_else(|_| verifying_key(key))
}

fn unsuitable(key: &Key, expected: &str) -> Failure {
    let name = key.name();
    let suite = key.scheme();
    Failure::new(format!("the public key of {name} is not {expected}: its suite is {suite}"))
}

/// Encodes the public key for other programs, if an option asks for that.
async fn encode_public_key(
    client: &Client,
    key: &Key,
    args: &KeyShow,
) -> Result<Option<Vec<u8>>, Failure> {
    let encoded = match args {
        KeyShow { pem: true, .. } => public_key(key)?.to_pem().into_bytes(),
        KeyShow { ssh: true, .. } => {
            let line = verifying_key(key)?.to_openssh(key.name().as_str());
            // OpenSSH has no key type for secp256k1.
            (line.ok_or_else(|| unsuitable(key, "one that OpenSSH knows"))? + "\n").into_bytes()
        }
        KeyShow { minisign: true, .. } => {
            let VerifyingKey::Ed25519(public) = verifying_key(key)? else {
                return Err(unsuitable(key, "an Ed25519 key"));
            };
            minisign::public_file_with(&public, client.minisign_id(key).await?).into_bytes()
        }
        KeyShow { raw: true, .. } => public_key(key)?.to_bytes(),
        _ => return Ok(None),
    };
    if args.raw && is_terminal(None) {
        let text = "raw bytes are not written to a terminal: redirect them, or use --pem";
        return Err(Failure::usage(text));
    }
    Ok(Some(encoded))
}

struct ShowReport {
    cluster: Arc<Cluster>,
    key: Key,
    grants: Grants,
    /// `None` if no node can be asked.
    state: Option<State>,
    /// The versions up to the key's own, ascending.
    versions: Vec<Key>,
    /// All versions in today's epochs. Empty with `--version`, or if they were not read.
    in_force: Vec<Key>,
    /// `None` with `--version`.
    history: Option<History>,
    backups: Backups,
    /// `None` if no node can be asked.
    approvals: Option<Vec<ApprovalRule>>,
    /// The freezes that cover the key. Only operators see any.
    freezes: Vec<Frozen>,
    refreshes: RefreshReports,
}

/// The grants of the newest access order, or else of the order that created the version.
struct Grants {
    access: SetAccess,
    /// `None` if later changes could not be read.
    checked: Option<Checked>,
}

struct State {
    reported: KeyState,
    receipts: Receipts,
    /// The deleted versions, in their last epochs.
    deleted: Vec<Key>,
    /// The reasons why it may not be in effect.
    doubts: Vec<String>,
}

#[derive(PartialEq, Eq)]
enum Deletion {
    Pending,
    /// Today's nodes cannot use the version, but holders who have left may be a quorum.
    Unproven,
    Proven,
}

struct History {
    rotation: Option<RotationStatus>,
    /// The schedules that run out, for an operator.
    ends: Vec<quorate_client::admin::Finding>,
    /// The cluster's refresh rule, for an operator.
    rule: Option<RefreshRule>,
    exports: Exports,
}

impl ShowReport {
    async fn read(
        cx: &Context,
        reader: &Reader,
        key: Key,
        args: &KeyShow,
    ) -> Result<Self, Failure> {
        let client = &reader.client;
        let asker = Operator::from_client(client)?;
        // A named version comes from its pin, which keeps the epoch of its last use. Operators
        // get today's epoch in any case, since the nodes date that one.
        let fetch = async {
            if args.version.is_none() && reader.operator.is_none() {
                return None;
            }
            asker.version_in_force(key.name(), key.version()).await.ok()
        };
        // Only an operator's own coordinator relays the question about refreshes to the nodes.
        let direct = cx.direct.then(|| cx.operator().ok()).flatten();
        let relayed = direct.as_ref().or(reader.operator.as_ref()).unwrap_or(&asker);
        let rotation =
            async { if args.version.is_none() { read_rotation(cx, &key).await } else { None } };
        let ends = async {
            let operator = reader.operator.as_ref().filter(|_| args.version.is_none())?;
            let scope = quorate_client::operator::ScheduleScope::Key(key.name());
            // A pinned key is also shown offline.
            end_findings(operator, scope).await.ok()
        };
        let rule = async {
            RefreshRule::read(reader.operator.as_ref().filter(|_| args.version.is_none())?).await
        };
        let (grants, today, state, rotation, ends, rule, backups, approvals, freezes, refreshes) = tokio::join!(
            Box::pin(Grants::read(reader, &key)),
            Box::pin(fetch),
            Box::pin(State::read(reader, &key)),
            Box::pin(rotation),
            Box::pin(ends),
            Box::pin(rule),
            Box::pin(Backups::read(&asker, Some(key.name()), &[])),
            Box::pin(client.approval_rules(Some(key.name().as_str()))),
            Box::pin(asker.freezes()),
            Box::pin(RefreshReports::read(relayed, key.name())),
        );
        let (grants, key) = (grants?, today.unwrap_or(key));
        let mut freezes = freezes.map_or(Vec::new(), |list| list.freezes);
        freezes.retain(|freeze| freeze.target.covers(Some(key.name()), None));
        let mut state = state?;
        // Pins keep the epoch of a version's last use, and operators want to see today's.
        let is_deleted = state.as_ref().is_some_and(State::is_deleted);
        let is_needed = key.version().get() > 1 || is_deleted && args.version.is_none();
        let mut in_force = Vec::new();
        if let Some(operator) = reader.operator.as_ref().filter(|_| is_needed) {
            let read = operator.versions_in_force(key.name()).await;
            in_force = read.ok().filter(|_| args.version.is_none()).unwrap_or_default();
        }
        let versions = match (client.versions(&key).await, args.version) {
            // A pinned version can be shown offline, even if its predecessors are unavailable.
            (Err(error @ Error::Party { .. }), Some(_)) => {
                eprintln!(
                    "older versions are unavailable, so the rights shown are this version's: {error}"
                );
                vec![key.clone()]
            }
            (versions, _) => versions?,
        };
        if args.version.is_none() {
            render::unreachable::warn(client, &versions).await;
        }
        if let Some(state) = &mut state {
            state.deleted = match Box::pin(client.last_epochs(&state.reported.state)).await {
                Err(error @ Error::Verification { .. }) => return Err(error.into()),
                Err(error) => {
                    eprintln!(
                        "receipts are matched with pinned holders, who may be stale: {error}"
                    );
                    versions.clone()
                }
                Ok(deleted) => deleted,
            };
        }
        let mut history = None;
        if args.version.is_none() {
            let ends = ends.unwrap_or_default();
            history = Some(History {
                rotation,
                ends,
                rule,
                exports: Exports::read(client, &versions).await,
            });
        }
        Ok(Self {
            cluster: client.cluster(),
            key,
            grants,
            state,
            versions,
            in_force,
            history,
            backups,
            approvals: approvals.ok(),
            freezes,
            refreshes,
        })
    }

    fn backups(&self) -> KeyBackups<'_> {
        let account = self.backups.about(self.key.name(), backups::least_threshold(&self.versions));
        let Some(state) = self.state.as_ref().filter(|_| self.is_deleted()) else { return account };
        // A pinned epoch may name a former committee. Without committees, no generation is left out.
        let committees: Vec<_> = self.in_force.iter().map(|v| &v.public().committee).collect();
        account.after_destruction(&committees, |member| {
            // A replacement's receipt says nothing about the share of the node that it replaced.
            let report = state.reported.nodes.iter().find(|report| {
                report.node == member.index && self.cluster.names(member.index, &member.identity)
            });
            Some(report?.destroyed.as_ref()?.at)
        })
    }

    fn is_deleted(&self) -> bool {
        self.state.as_ref().is_some_and(State::is_deleted)
    }

    fn first_engine(&self) -> Option<FirstEngine> {
        let state = self.state.as_ref().map(|state| &state.reported.state);
        FirstEngine::new(&self.cluster, &self.key, state)
    }

    fn backup_lines(&self) -> Vec<String> {
        let backups = self.backups();
        let mut lines =
            if self.is_deleted() { backups.deletion_lines() } else { backups.status_lines() };
        let has_receipts = self.state.as_ref().is_some_and(|state| !state.receipts.1.is_empty());
        if has_receipts && !self.is_deleted() && !backups.is_unrecoverable() {
            lines.push(
                "destroyed versions stay in earlier backups until those seeds are gone".into(),
            );
        }
        lines.iter().map(|line| format!("backup      {line}")).collect()
    }

    /// Returns whether the shown version waits for a successor before it signs.
    fn holds_back(&self) -> bool {
        let demands = self.state.as_ref().map(|state| state.reported.state.demands());
        demands.is_some_and(|demands| demands.holds_back(self.key.version()))
    }

    fn deletion_of(&self, version: &Key) -> Option<Deletion> {
        self.state.as_ref()?.deletion_of(&self.cluster, version.version())
    }

    /// Returns whether a version counts as destroyed, alone or with its key, while a quorum may be left.
    fn may_survive(&self, version: &Key) -> bool {
        let Some(state) = self.state.as_ref().filter(|state| state.reported.is_destroyed()) else {
            return self.deletion_of(version) == Some(Deletion::Unproven);
        };
        !state.destruction(&self.cluster, version.version()).is_some_and(|found| found.is_proven)
    }

    fn standing(&self, version: &Key) -> &'static str {
        let number = version.version();
        if let Some(deletion) = self.deletion_of(version) {
            if deletion == Deletion::Pending { "pending-deletion" } else { "destroyed" }
        } else if self.state.as_ref().is_some_and(|s| s.reported.state.disabled.has(number)) {
            "disabled"
        } else if number == self.key.version() && self.holds_back() {
            "published"
        } else if number == self.key.version() {
            "newest"
        } else {
            "older"
        }
    }

    /// For example: `version     2 newest`, plus marks for an import and rights.
    fn version_line(&self, version: &Key) -> String {
        format!(
            "version     {} {}{}{}{}{}",
            version.version(),
            self.standing(version),
            match self.deletion_of(version) {
                _ if !self.may_survive(version) => "",
                Some(_) => " UNPROVEN",
                None => " DESTRUCTION UNPROVEN",
            },
            if version.scheme().is_hybrid() { " hybrid" } else { "" },
            if is_imported(version) { " IMPORTED" } else { "" },
            rights::mark(version)
        )
    }

    /// Returns `None` for a destroyed version, and for one whose epoch may be outdated.
    fn refreshes(&self, version: KeyVersion) -> Option<Refreshes> {
        // If no node can be asked, the key comes from its pin.
        let state = self.state.as_ref()?;
        let key = self.in_force.iter().chain([&self.key]).find(|key| key.version() == version)?;
        let is_destroyed = state.reported.is_destroyed()
            || self.deletion_of(key).is_some_and(|deletion| deletion != Deletion::Pending);
        (!is_destroyed).then(|| self.refreshes.of(key, self.cluster.roster()))
    }

    /// Two lines for the shown version, and one for each older version.
    fn refresh_lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if let Some(shown) = self.refreshes(self.key.version()) {
            lines.push(format!("refreshed   {}", shown.last_text()));
            lines.push(format!("  next      {}", shown.next_text()));
        }
        let older = self.in_force.iter().map(Key::version).filter(|v| *v != self.key.version());
        lines.extend(older.filter_map(|version| {
            Some(format!("  older     version {version}, {}", self.refreshes(version)?.line()))
        }));
        lines
    }

    fn version_json(&self, version: &Key) -> Value {
        json!({
            "version": version.version().get(), "epoch": version.public().epoch.number,
            "state": self.standing(version), "imported": is_imported(version),
            "destruction_unproven": self.may_survive(version),
            "hybrid": version.scheme().is_hybrid(),
            "exportable": version.ordered().rights.exportable,
            "quick_deletion": version.ordered().rights.quick_deletion,
            "public_key": render::public_key(version.public()),
            "refresh": self.refreshes(version.version()).as_ref().map(Refreshes::json),
        })
    }
}

impl Render for ShowReport {
    fn text(&self) -> String {
        let key = &self.key;
        let mut lines = version::lines(&self.cluster, key.verified(), key.epoch());
        lines.extend(self.grants.lines());
        let rules = self.approvals.iter().flatten();
        lines.extend(rules.map(|rule| render::approvals::in_force(rule, &self.cluster)));
        lines
            .extend(self.freezes.iter().map(|freeze| format!("  FROZEN        {}", freeze.line())));
        if let Some(state @ State { reported, deleted, doubts, .. }) = &self.state {
            let committees = deleted.iter().map(|version| &version.public().committee);
            lines.extend(reported_lines(reported, &self.cluster, committees));
            if !reported.is_destroyed() {
                let listed = reported.state.version_deletions();
                let mut single = state.destructions(&self.cluster);
                single.retain(|destruction| listed.contains_key(&destruction.version));
                lines.extend(destruction::lines(&self.cluster, &single));
            }
            lines.extend(doubts.iter().map(|line| format!("  UNPROVEN      {line}")));
        }
        lines.extend(self.first_engine().as_ref().map(FirstEngine::line));
        lines.extend(self.backup_lines());
        lines.extend(rights::lines(&self.versions));
        lines.extend(self.refresh_lines());
        if let Some(History { rotation, ends, rule, exports }) = &self.history {
            // The lines above already describe an only version, and mark the newest if imported.
            if key.version().get() > 1 {
                lines.extend(self.versions.iter().map(|version| self.version_line(version)));
            }
            lines.extend(rotation.iter().flat_map(RotationStatus::lines));
            let demands = self.state.as_ref().map(|state| state.reported.state.demands());
            let newest = self.versions.last().unwrap_or(key).version();
            if demands.is_some_and(|demands| demands.holds_back(newest)) {
                lines.extend(rotation.as_ref().and_then(|status| status.publication_line(newest)));
            }
            lines.extend(ends.iter().map(|end| format!("schedule    {}", end.line())));
            if self.is_deleted() {
                lines.extend(rotation.as_ref().and_then(RotationStatus::pause_line));
            } else if let Some(rule) = rule {
                let line = rule.line(self.in_force.iter().chain([key]), self.cluster.roster());
                lines.push(format!("refresh     {line}"));
            }
            let older =
                self.versions.iter().filter(|v| is_imported(v) && v.version() != key.version());
            lines.extend(older.map(|version| imported_line(key, version)));
            lines.extend(exports.lines());
        }
        lines.join("\n")
    }

    fn json(&self) -> Value {
        let key = &self.key;
        let state = self.state.as_ref().map(|state @ State { reported, receipts, doubts, .. }| {
            let destructions = state.destructions(&self.cluster);
            let more = json!({
                "unproven": doubts,
                "version_receipts": version_deletions::receipts_json(&receipts.1, &destructions),
                "destructions": destructions.iter().map(Destruction::json).collect::<Value>(),
                "signed_receipts": destruction::signed_json(&self.cluster, receipts),
            });
            let mut state = joined([reported_json(reported), more]);
            // The cluster's seal makes this demand for every ECDSA key.
            state["no_first_engine"] = (reported.state.demands().no_first_engine
                || matches!(self.first_engine(), Some(FirstEngine::Refused)))
            .into();
            json!({ "state": state })
        });
        let history = match &self.history {
            None => json!({ "imported": is_imported(key) }),
            Some(History { exports, .. }) => json!({
                "imported": self.versions.iter().any(is_imported),
                "versions": self.versions.iter().map(|v| self.version_json(v)).collect::<Value>(),
                "exports": exports.json(),
            }),
        };
        let rotation = self.history.as_ref().and_then(|history| history.rotation.as_ref());
        let approvals = self
            .approvals
            .as_ref()
            .map(|rules| rules.iter().map(render::approvals::in_force_json).collect::<Value>());
        joined([
            version::json(key.verified(), key.epoch()),
            self.grants.json(key),
            json!({ "approvals": approvals }),
            json!({ "freezes": self.freezes.iter().map(Frozen::line).collect::<Vec<_>>() }),
            json!({ "refresh": self.refreshes(key.version()).as_ref().map(Refreshes::json) }),
            state.into(),
            self.first_engine().as_ref().map(FirstEngine::json).into(),
            json!({ "rights": rights::json(&self.versions), "backup": self.backups().json() }),
            history,
            rotation.map(|rotation| json!({ "schedule": rotation.json() })).into(),
        ])
    }
}

impl State {
    fn destructions(&self, cluster: &Cluster) -> Vec<Destruction> {
        let epochs = self.deleted.iter().map(Key::public);
        Destruction::list(cluster, &self.reported.state, &self.receipts, epochs)
    }

    fn destruction(&self, cluster: &Cluster, version: KeyVersion) -> Option<Destruction> {
        let epoch = self.deleted.iter().map(Key::public).filter(|epoch| epoch.version == version);
        Destruction::list(cluster, &self.reported.state, &self.receipts, epoch).pop()
    }

    /// Returns the stage of a version's own deletion, if operators have ordered one.
    fn deletion_of(&self, cluster: &Cluster, version: KeyVersion) -> Option<Deletion> {
        self.reported.state.version_deletions().get(&version)?;
        let has_receipt = self.receipts.1.iter().any(|receipt| receipt.of(version).is_some());
        Some(match self.destruction(cluster, version) {
            _ if !has_receipt => Deletion::Pending,
            Some(found) if found.is_outstanding => Deletion::Pending,
            Some(found) if found.is_proven => Deletion::Proven,
            _ => Deletion::Unproven,
        })
    }

    fn is_deleted(&self) -> bool {
        self.reported.state.deletion.is_some()
    }

    async fn read(reader: &Reader, key: &Key) -> Result<Option<Self>, Failure> {
        // Operators learn from the nodes themselves whether the reported state is in effect.
        let subject = Revised::KeyState(key.name().clone());
        let (reported, effect) = tokio::join!(
            Box::pin(reader.client.key_state(key.name().as_str())),
            Box::pin(in_effect(reader, &subject))
        );
        let reported = match reported {
            // A pinned key can be shown offline, but only nodes know its state.
            Err(error @ Error::Party { .. }) => {
                eprintln!("the key's state is unavailable: {error}");
                return Ok(None);
            }
            reported => reported?,
        };
        let other = effect.value.filter(|(_, order)| *order != reported.order);
        let doubts = other.map(|_| OTHER_STATE.into()).into_iter().chain(effect.lines).collect();
        let receipts = reader.client.destruction_receipts(&reported.state).await?;
        Ok(Some(Self { reported, receipts, deleted: Vec::new(), doubts }))
    }
}

impl Grants {
    async fn read(reader: &Reader, key: &Key) -> Result<Self, Failure> {
        let (current, checked) = match access::read(reader, key.name().as_str()).await {
            Ok((current, checked)) => (Ok(current), Some(checked)),
            Err(error) => (Err(error), None),
        };
        let access = match current {
            Ok(current) if current.order.is_some() => current.access,
            // No access order exists, or none could be fetched: use the grants of the creation.
            Ok(_) | Err(Error::Party { .. }) => {
                let issued_at = key.verified().order().order().issued_at;
                SetAccess::of_birth(key.ordered(), issued_at)
            }
            Err(error) => return Err(error.into()),
        };
        Ok(Self { access, checked })
    }

    fn lines(&self) -> Vec<String> {
        let caveat = self.checked.is_none().then(|| {
            "grants      as at the key's creation: later changes could not be read".to_owned()
        });
        let grants = self.access.grants.iter().map(grant_line);
        caveat
            .into_iter()
            .chain(grants)
            .chain(self.checked.iter().flat_map(Checked::lines))
            .collect()
    }

    fn json(&self, key: &Key) -> Value {
        let client = |g: &KeyGrant| match &g.to {
            Grantee::Client { client, name } => Some(json!({
                "name": name.as_str(), "key": client.to_string(),
                "expires_at": g.until.unwrap_or(NEVER).0,
            })),
            Grantee::Group(_) => None,
        };
        // An access order supersedes the grants of the creation.
        let grants = match self.access.revision {
            0 => version::first_grants(key.verified()),
            _ => self.access.grants.iter().filter_map(client).collect(),
        };
        json!({
            "grants": grants, "grants_current": self.checked.is_some(),
            "access": render::access::json_of(&self.access),
        })
    }
}

fn grant_line(g: &KeyGrant) -> String {
    let (kind, name) = match &g.to {
        Grantee::Client { name, .. } => ("client", name.as_str()),
        Grantee::Group(name) => ("group", name.as_str()),
    };
    format!("{kind:<12}{name} {}", render::access::terms(g, now()))
}
