//! The command of each decision, as the manual gives it.

use super::Life;
use crate::{
    failure::{Check, Failure, Result},
    model::{COOLING_OFF, Risk},
    step::{
        Committee,
        Decision::{self, *},
        Demand, Grantee, Name, Party, Scheme, Scope, Target,
    },
    world::{list, text},
};
use std::{fs, io::Write, os::unix::fs::OpenOptionsExt};

const CONDITIONS: &str = "--context app --per-day 1000000 --per-minute 100000 --operations decrypt";
pub(super) const REUSE: &str = "--reuse-lost-name";
pub(super) const CUSTODIANS: [&str; 3] = ["nz", "br", "za"];

impl Life {
    /// Makes the cards and files that a decision needs, and returns its arguments.
    pub(super) fn command(&self, decision: Decision) -> Result<String> {
        let of_key =
            |name: Option<Name>| name.map_or(String::new(), |name| format!("--key {name}"));
        let identity = |party: Party| &self.identities[&party.to_string()];
        let absent = if self.model.does_without_member(decision) { "--allow-absent 1" } else { "" };
        let reuse =
            if decision.key().is_some_and(|name| self.model.is_lost(name)) { REUSE } else { "" };
        Ok(match decision {
            Create(name, scheme, committee) => {
                format!("key create {name} {absent} {reuse} {}", terms(scheme, committee))
            }
            Import(name, scheme, committee) => {
                // Small enough for every group, in both byte orders.
                let scalar = format!("00{:060x}00", rand::random::<u128>());
                let mut file = fs::File::options();
                file.create(true)
                    .write(true)
                    .mode(0o600)
                    .open(self.world.path("secret"))?
                    .write_all(scalar.as_bytes())?;
                format!(
                    "key import {name} --from secret --scalar {absent} {reuse} {}",
                    terms(scheme, committee)
                )
            }
            Rotate(name) => format!("key rotate {name} {absent} --yes"),
            ScheduleRotation(name) => {
                format!("key schedule-rotation {name} --every 30d --times 1 --allow-absent 0 --yes")
            }
            Refresh(name) => {
                let absent =
                    self.model.keys[&name].newest().committee.nodes.minus(self.model.running());
                format!("share refresh {name} --allow-absent {} --yes", absent.count())
            }
            ScheduleRefresh(name) => format!("share schedule {name} --every 30d --yes"),
            Move(name, to) => format!("share reshare {name} {} --yes", placed(to)),
            Drain(from, to) => format!("share drain {from} --to {to} --yes"),
            Repair => match self.model.node_to_repair() {
                Some(node) => format!("share repair {node} --yes"),
                None => "cluster apply --yes".into(),
            },
            Export(name) => {
                let made = self
                    .world
                    .run(&format!(
                        "quorate --output json key export-keygen --out {}",
                        self.file("recipient")
                    ))
                    .ok()?;
                format!(
                    "key export {name} --recipient {} --danger-no-cooling-off",
                    text(&made.json()["recipient"])
                )
            }
            CloseExport(name) => {
                let orders = self.read(&format!("order list --key {name} --all"))?;
                let exports = list(&orders).filter(|order| order["action"] == "export-key");
                let newest = exports.max_by_key(|order| order["issued_at"].as_u64());
                format!(
                    "key export {name} --close {}",
                    newest.map_or("", |order| text(&order["hash"]))
                )
            }
            Disable(name) => format!("key disable {name}"),
            Enable(name) => format!("key enable {name}"),
            Alias(name) => format!("key describe {name} --alias {}", self.file("alias")),
            Delete(name) => format!("key schedule-deletion {name} --days 7 --yes"),
            CancelDeletion(name) => format!("key cancel-deletion {name}"),
            DeleteVersion(name) => {
                format!("key schedule-deletion {name} --version 1 --days 7 --yes")
            }
            AddClient(party) => format!("client add {}", identity(party)),
            Revoke(party) => format!("client revoke {party} --yes"),
            Grant(name, to) => {
                let claim =
                    to.caller().map_or(String::new(), |caller| format!("--claim caller={caller}"));
                // A change of a grant keeps the conditions that it does not name.
                let key = self.model.keys.get(&name).filter(|key| has_conditions(key.scheme, to));
                let is_new = key.is_some_and(|key| {
                    self.model.is_earlier_release || key.grants.iter().all(|g| g.caller().is_none())
                });
                let conditions = if is_new { CONDITIONS } else { "" };
                let end = if self.model.is_short(name, to) { "--days 39" } else { "" };
                format!("key grant {name} {} {claim} {conditions} {end}", grantee(to))
            }
            // Release 0.1.1 has only the long form.
            AddCaller(name, to)
                if !self.world.run("quorate key grant --help").stdout.contains("--add-claim") =>
            {
                format!(
                    "key grant {name} {} --claim caller=billing --claim caller=reports",
                    grantee(to)
                )
            }
            AddCaller(name, to) => format!(
                "key grant {name} {} --add-claim caller={}",
                grantee(to),
                to.caller().unwrap_or_default()
            ),
            Ungrant(name, from) => format!("key ungrant {name} {}", grantee(from)),
            Join(Party::Issuer) => format!("group issuer web {}", identity(Party::Issuer)),
            Leave(Party::Issuer) => {
                format!("group issuer web {} --revoke", identity(Party::Issuer))
            }
            Join(party) => format!("group add web {party}"),
            Leave(party) => format!("group remove web {party}"),
            Freeze(target) | FreezeAlone(target) => {
                let what = match target {
                    Target::All => "all".into(),
                    Target::Key(name) => format!("key {name}"),
                    // A recovery obeys a revocation that was only signed, which frees the name.
                    // Nobody revokes Ann.
                    Target::Client(party)
                        if party != Party::Ann && self.model.may_have_revoked_clients() =>
                    {
                        format!("client {}", identity(party).split_once('=').expect("NAME=KEY").1)
                    }
                    Target::Client(party) => format!("client {party}"),
                    Target::Dealings(node) => format!("dealings {node}"),
                };
                format!("freeze {what} --for 3d --reason {target:?}")
            }
            Thaw(target) => format!("freeze lift {}", self.freeze_of(target)?),
            CoolOff(name) => format!("cooling-off set {COOLING_OFF}h {}", of_key(name)),
            EndCoolingOff(name) => format!("cooling-off set 0s {}", of_key(name)),
            RequireApproval(name, scope) => {
                format!("key require-approval {name} --approver approver {}", scoped(scope))
            }
            EndApproval(name, scope) => {
                format!("key require-approval {name} --none {}", scoped(scope))
            }
            ApproveUse(name) => {
                let data = &self.data[&self.model.keys[&name].newest().birth];
                fs::write(self.world.path("sealed"), data.bytes.as_deref().unwrap_or_default())?;
                format!("decrypt sealed --context app=life --ask-approval {}", self.file("audit"))
            }
            RequireHybrid => "cluster hybrid --require".into(),
            EndHybrid => "cluster hybrid --end".into(),
            NameOwner => "cluster owner --own 1,2,3 --threshold 4".into(),
            EndOwner => "cluster owner --end".into(),
            StartRotation(_) | EndRotation(_) | StartRefreshRule | EndRefreshRule | NameReader
            | EndReader => {
                unreachable!("only a plan makes it")
            }
            GiveMandate(committee) => format!(
                "mandate give shop/ --client client --quota 20 --grant-within web {} --allow-absent {}",
                placed(committee),
                committee.mandated_absences()
            ),
            RenewMandate => "mandate renew shop/".into(),
            EndMandate => "mandate end shop/".into(),
            StartBackups => {
                format!("backup start --threshold 2 --custodian {}", self.make_seeds()?)
            }
            RenewBackups => "backup cover".into(),
            StopBackups => "backup stop".into(),
            AddNode(node) => format!("cluster add --node-file {}", self.make_node(node)?),
            RemoveNode(node) => format!("cluster remove {node} {}", self.loss_consent()),
            ReplaceNode(node) => {
                format!(
                    "cluster replace {node} --node-file {} {}",
                    self.make_node(node)?,
                    self.loss_consent()
                )
            }
            RenewNode(node) => {
                let (code, risk) =
                    (self.make_next_identity(node)?, self.model.shortage(node, |_| 1));
                let consent = if risk == Risk::Absent { "" } else { "--accept-no-spare" };
                format!("cluster renew {node} --node-file next.card --code {code} {consent} --yes")
            }
            ReplaceOperator(seat) => {
                let (leaver, successor) =
                    (self.model.operators[seat], self.model.after(decision).operators[seat]);
                self.discard("successor")?;
                let roster = format!("{}/roster.json", self.operator());
                self.world.run(&format!("quorate operator keygen --dir successor --name operator-{successor} --roster {roster}")).ok()?;
                format!("cluster operator replace operator-{leaver} successor/operator.card --yes")
            }
            Seal => "cluster seal --yes".into(),
            Require(name, Demand::Canaries) => format!("key require {name} --canaries"),
            Require(name, Demand::Cosignatures(peers)) => {
                format!("key require {name} --cosignatures {peers}")
            }
            EndDemand(name) => match self.model.keys[&name].demand {
                Some(Demand::Canaries) => format!("key require {name} --no-canaries"),
                _ => format!("key require {name} --cosignatures 0"),
            },
        })
    }

    pub(super) fn loss_consent(&self) -> &'static str {
        // Only a majority of its members can show that a key's deletion is due.
        let is_halved = self.model.overdue().any(|(key, v)| {
            self.model.is_past(key.deletion) && 2 * v.replaced.count() >= v.committee.nodes.count()
        });
        let may_lose = self.model.may_hide_key() || self.model.may_doubt_deletion() || is_halved;
        if may_lose { "--accept-lost-keys" } else { "" }
    }

    /// The mandate fixes most of what operators state.
    pub(super) fn holders_command(&self, decision: Decision) -> Result<String> {
        match decision {
            Create(name, scheme, _) => Ok(format!("key create {name} {}", suite(scheme))),
            Rotate(name) => Ok(format!("key rotate {name}")),
            Grant(name, Grantee::Eve) => {
                Ok(format!("key grant {name} --client {}", self.identities["eve"]))
            }
            _ => self.command(decision),
        }
    }

    /// Returns a name that no other step has.
    pub(super) fn file(&self, stem: &str) -> String {
        format!("{stem}-{}", self.steps.len())
    }

    pub(super) fn discard(&self, folder: &str) -> Result {
        let path = self.world.path(folder);
        if path.exists() {
            fs::remove_dir_all(path)?;
        }
        Ok(())
    }

    fn freeze_of(&self, target: Target) -> Result<String> {
        let freezes = self.read("freeze list")?;
        let freeze = list(&freezes["freezes"])
            .chain(list(&freezes["dealings"]))
            .find(|freeze| text(&freeze["reason"]).contains(&format!("{target:?}")));
        let missing = || Failure::new(Check::Status, format!("no freeze of {target:?} is listed"));
        Ok(text(&freeze.ok_or_else(missing)?["order"]).into())
    }

    fn make_node(&self, node: u8) -> Result<&str> {
        self.discard("successor")?;
        let place = self.world.place(node)?;
        let files = "--home successor --kek-file successor/kek --public-out successor/card";
        self.world.run(&format!("quorate-node init {files} {place}")).ok()?;
        Ok("successor/card")
    }

    pub(super) fn make_seeds(&self) -> Result<String> {
        let folder = self.file("seeds");
        fs::create_dir(self.world.path(&folder))?;
        for name in CUSTODIANS {
            let land = name.to_uppercase();
            let line = format!(
                "quorate custodian keygen --name {name} --jurisdiction {land} --out {folder}/{name}.card"
            );
            fs::write(
                self.world.path(&format!("{folder}/{name}.page")),
                self.world.run(&line).ok()?.stdout,
            )?;
        }
        Ok(CUSTODIANS.map(|name| format!("{folder}/{name}.card")).join(" "))
    }
}

/// Returns whether a grant has [`CONDITIONS`], which every use in a life meets.
pub(super) fn has_conditions(scheme: Scheme, to: Grantee) -> bool {
    scheme == Scheme::Decrypt && to.caller().is_some()
}

fn terms(scheme: Scheme, committee: Committee) -> String {
    let rights = if scheme == Scheme::Decrypt { "--exportable" } else { "" };
    format!("--client client {} {} {rights} --yes", suite(scheme), placed(committee))
}

fn suite(scheme: Scheme) -> &'static str {
    match scheme {
        Scheme::Decrypt => "--purpose decrypt",
        Scheme::Wrap => "--purpose wrap",
        Scheme::Derive => "--purpose derive",
        Scheme::Hybrid => "--purpose decrypt --hybrid",
        Scheme::HybridWrap => "--purpose wrap --hybrid",
        Scheme::Ed25519 => "--purpose sign",
        Scheme::P256 => "--suite ecdsa-p256",
        Scheme::Secp256k1 => "--suite ecdsa-secp256k1",
        Scheme::Rsa => "--suite rsa-2048",
        Scheme::RsaOaep => "--suite rsa-oaep-2048",
    }
}

fn placed(Committee { threshold, nodes }: Committee) -> String {
    format!("--committee {nodes:?} --threshold {threshold}")
}

fn grantee(grantee: Grantee) -> String {
    grantee.party().map_or("--group web".into(), |party| format!("--client {party}"))
}

fn scoped(scope: Scope) -> &'static str {
    if scope == Scope::Group { "--group web" } else { "" }
}
