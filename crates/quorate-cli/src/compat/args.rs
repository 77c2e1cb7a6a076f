//! The released types of the command line.

#![allow(
    unreachable_patterns,
    clippy::large_enum_variant,
    clippy::needless_update,
    clippy::unnecessary_fallible_conversions,
    clippy::useless_conversion,
    reason = "the macros treat all fields and variants alike"
)]

use super::{findings::Severity, mirror::Unmatched, own, signature::minisign::KeyId};
use crate::commands::sign::{Digest, rsa::RsaOptions};
use crate::context::Context;
use clap::ValueEnum;
use clap_complete::Shell;
use quorate_crypto::PublicKey;
use quorate_types::{Operation, Purpose, Suite};
use std::path::{Path, PathBuf};

pub use super::line::{Cli, CommandLine};
// These types can grow, or are plain values, so they need no mirror.
pub use crate::{
    commands::{
        audit::{
            archive::AuditArchive, event::EventFormat, export::AuditExport, filter::AuditFilter,
            query::AuditQuery, reconcile::AuditReconcile, verify::AuditVerify, watch::AuditWatch,
        },
        data::derive::Encoding,
        key::{list::KeyWord, schedule_rotation::When},
        sign::{
            Message,
            x509::{Ca, CaCrl, CaIssue, CaList, CaRevoke, CaRoot, Csr},
        },
        who_owns::WhoOwns,
    },
    console::Console,
    io::output::Output,
    lab::{
        bench::Workload,
        drill::{Drill, DrillScope, lose::DrillLose, restore::DrillRestore, seize::DrillSeize},
    },
};

subcommands! {
    Command = own::Command {
        Demo(args: Demo),
        Dev(args: Dev),
        Cluster(args: Cluster),
        Operator(args: Operator),
        Client(args: Client),
        Group(args: Group),
        Key(args: Key),
        Share(args: Share),
        Order(args: Order),
        Encrypt(args: Encrypt),
        Reencrypt(args: Reencrypt),
        Datakey(args: DataKey),
        Derive(args: Derive),
        Verify(args: Verify),
        Csr(args: Box<Csr>),
        Ca(args: Box<Ca>),
        Canary(args: Canary),
        Audit(args: Audit),
        Console(args: Console),
        Drill(args: Drill),
        Bench(args: Bench),
        Man { dir: PathBuf } = own::ManPages,
    }
    other {
        Completions { shell: Shell },
        Decrypt(Crypt),
        Sign(Sign),
        SignWith { args: Sign, options: SignOptions },
        Custody(WhoOwns),
        WhoOwns { key: String },
    }
    to_own {
        Command::Completions { shell } => Own::Completions(own::Completions { shell }),
        Command::Decrypt(args) => Own::Decrypt(args.into()),
        Command::Sign(args) => Own::Sign(args.into()),
        Command::SignWith { args, options } => Own::Sign(options.add_to(args)),
        Command::Custody(args) => Own::WhoOwns(args),
        Command::WhoOwns { .. } => return Err(Unmatched),
    }
    from_own {
        Own::Completions(args) => Command::Completions { shell: args.shell },
        Own::Decrypt(args) => Command::Decrypt(args.input.crypt.into()),
        Own::Sign(args) => SignOptions::split(args),
        Own::WhoOwns(args) => Command::Custody(args),
    }
}

subcommands! {
    Audit = own::Audit {
        Query(args: AuditQuery),
        Reconcile(args: AuditReconcile),
        Export(args: AuditExport),
        Watch(args: AuditWatch),
        Verify(args: AuditVerify),
        Witnesses,
        Tail { index: u16, count: u32 } = own::AuditTail,
        Archive(args: AuditArchive),
    }
}

subcommands! {
    #[non_exhaustive]
    Canary = own::CanaryCommand {
        Appoint { index: u16, administrator: String, out: Option<PathBuf> } = own::CanaryAppoint,
        Approve { file: PathBuf, yes: bool } = own::CanaryApprove,
        Sign { index: u16, valid_for: u32, yes: bool } = own::CanarySign,
        Withdraw { index: u16, out: Option<PathBuf>, yes: bool } = own::CanaryWithdraw,
        Submit { file: PathBuf } = own::CanarySubmit,
        List,
    }
}

subcommands! {
    Client = own::Client {
        Keygen(args: Keygen),
        Backup { out: Option<PathBuf> } = own::Backup,
        Restore(args: Restore),
        Add { name: String, key: Option<String>, order: OrderOut } = own::ClientAdd,
        Revoke { client: String, yes: bool, order: OrderOut } = own::ClientRevoke,
        Issue(args: Issue),
        Id,
        TlsRoot { name: Option<String> } = own::ClientTlsRoot,
        Pass { name: Option<String> } = own::ClientPass,
    }
    other {
        List,
    }
    to_own {
        Client::List => Own::List(Default::default()),
    }
    from_own {
        Own::List(_) => Client::List,
    }
}

impl From<NodeFile> for Option<own::NodeFile> {
    fn from(file: NodeFile) -> Self {
        Some(file.into())
    }
}

impl TryFrom<Option<own::NodeFile>> for NodeFile {
    type Error = Unmatched;

    fn try_from(file: Option<own::NodeFile>) -> Result<Self, Unmatched> {
        file.map(Self::from).ok_or(Unmatched)
    }
}

subcommands! {
    Cluster = own::Cluster {
        Init(args: Box<ClusterInit>),
        Show,
        Check {
            threshold: Option<u16>, committee: Vec<u16>, check: Option<Severity>,
        } = own::ClusterCheck,
        Status { check: Option<Severity> } = own::ClusterStatus,
        Add { node: NodeFile, out: RosterOut } = own::ClusterAdd,
        Remove { index: u16, losing: Losing, out: RosterOut } = own::ClusterRemove,
        Replace {
            index: u16, node: NodeFile, losing: Losing, out: RosterOut,
        } = own::ClusterReplace,
        Endpoint { index: u16, endpoint: String, out: RosterOut } = own::ClusterEndpoint,
        Operator(args: ClusterOperator),
        Coordinator(args: ClusterCoordinator),
        Resolve { stays: Option<String>, how: Changing } = own::ClusterResolve,
        Sign { file: PathBuf, yes: bool } = own::ClusterSign,
        Submit { file: PathBuf } = own::ClusterSubmit,
        Plan,
        Apply(args: Box<ClusterApply>),
    }
}

subcommands! {
    ClusterCoordinator = own::ClusterCoordinator {
        Add { file: CoordinatorFile, how: Changing } = own::CoordinatorAdd,
        Remove { name: String, how: Changing } = own::CoordinatorRemove,
        Replace { name: String, file: CoordinatorFile, how: Changing } = own::CoordinatorReplace,
        Endpoint { name: String, endpoint: String, how: Changing } = own::CoordinatorEndpoint,
    }
}

subcommands! {
    ClusterOperator = own::ClusterOperator {
        Add { operators: Vec<String>, quorum: Quorum, how: Changing } = own::OperatorAdd,
        Remove { operator: String, quorum: Quorum, how: Changing } = own::OperatorRemove,
        Replace { operator: String, by: String, how: Changing } = own::OperatorReplace,
        Threshold { quorum: u16, how: Changing } = own::OperatorThreshold,
    }
}

subcommands! {
    Group = own::Group {
        Add { name: String, client: Vec<String>, order: OrderOut } = own::GroupAdd,
        Remove { name: String, client: Vec<String>, order: OrderOut } = own::GroupRemove,
        Issuer {
            name: String, key: String, longest: u32, revoke: bool, order: OrderOut,
        } = own::GroupIssuer,
        List,
    }
}

subcommands! {
    Key = own::Key {
        Rotate(args: KeyRotate),
        ScheduleRotation(args: Box<KeyScheduleRotation>),
        Grant(args: KeyGrant),
        Ungrant(args: KeyUngrant),
        Access { name: String } = own::ShowAccess,
        Disable(args: KeyAble),
        Enable(args: KeyAble),
        Describe(args: KeyDescribe),
        Require(args: KeyRequire),
        ScheduleDeletion(args: KeyDelete),
        CancelDeletion(args: KeyNamed),
        Import(args: Box<KeyImport>),
        List(args: KeyList),
        Export(args: KeyExport),
        ExportKeygen { out: PathBuf } = own::KeyExportKeygen,
        Combine(args: KeyCombine),
    }
    other {
        Create(KeyCreate),
        CreatePlaced { args: KeyCreate, size: u16 },
        Show(KeyShow),
        ShowJwk(KeyShow),
    }
    to_own {
        Key::Create(args) => Own::Create(args.into()),
        Key::CreatePlaced { args, size } => {
            Own::Create(own::Create { place: Some(size), ..args.into() })
        },
        Key::Show(args) => Own::Show(args.into()),
        Key::ShowJwk(args) => Own::Show(own::KeyShow { jwk: true, ..args.into() }),
    }
    from_own {
        Own::Create(args) => match args.place {
            Some(size) => Key::CreatePlaced { args: args.key.into(), size },
            None => Key::Create(args.key.into()),
        },
        Own::Show(args) if args.jwk => Key::ShowJwk(args.into()),
        Own::Show(args) => Key::Show(args.into()),
    }
}

subcommands! {
    Operator = own::Operator {
        Keygen(args: Keygen),
        Backup { out: Option<PathBuf> } = own::Backup,
        Restore(args: Restore),
    }
}

subcommands! {
    Order = own::Order {
        Show { file: PathBuf } = own::OrderShow,
        Sign { file: PathBuf, yes: bool } = own::OrderSign,
        Submit { file: PathBuf, at_once: u16 } = own::OrderSubmit,
        Resolve { stays: String, falls: String, order: OrderOut } = own::OrderResolve,
    }
    other {
        List,
    }
    to_own {
        Order::List => Own::List(Default::default()),
    }
    from_own {
        Own::List(_) => Order::List,
    }
}

subcommands! {
    Share = own::Share {
        Reshare(args: Box<ShareReshare>),
        Schedule(args: Box<ShareSchedule>),
        Repair(args: Box<ShareRepair>),
        Drain(args: Box<ShareDrain>),
    }
    other {
        Refresh(Box<ShareRefresh>),
        RefreshPaced { args: Box<ShareRefresh>, pace: u16 },
        Inspect(ShareInspect),
        Status(ShareStatus),
    }
    to_own {
        Share::Refresh(args) => Own::Refresh(args.into()),
        Share::RefreshPaced { args, pace } => {
            Own::Refresh(Box::new(own::ShareRefresh { pace: Some(pace), ..(*args).into() }))
        },
        Share::Inspect(args) => Own::Status(args.into()),
        Share::Status(status) => Own::Status(ShareInspect { status, prove: false }.into()),
    }
    from_own {
        Own::Refresh(args) => match args.pace {
            Some(pace) => Share::RefreshPaced { args: args.into(), pace },
            None => Share::Refresh(args.into()),
        },
        Own::Status(args) => Share::Inspect(args.into()),
    }
}

arguments! {
    Bench = own::Bench {
        workload: Workload, key: String, rate: f64, seconds: f64, batch: usize, size: usize,
        in_flight: usize,
    }
    Changing = own::Changing { out: RosterOut, yes: bool }
    ClusterApply = own::ClusterApply { many: Many, how: ShareHow }
    ClusterInit = own::ClusterInit {
        cards: Vec<PathBuf>, local: Option<u16>, node_file: Vec<PathBuf>,
        coordinator_file: Vec<PathBuf>, operator: Vec<String>, operators: Option<u16>,
        coordinators: Option<u16>, quorum: Option<u16>, threshold: u16, dir: PathBuf, name: String,
        operator_name: String, client_name: String, roster_out: Option<PathBuf>,
        orders_out: Option<PathBuf>,
    }
    CoordinatorFile = own::CoordinatorFile { coordinator_file: PathBuf }
    Crypt = own::Crypt {
        key: Option<String>, context: Vec<String>, positional: Option<PathBuf>,
        input: Option<PathBuf>, out: Option<PathBuf>, jsonl: bool,
    }
    DataKey = own::DataKey {
        key: String = Option::unwrap_or_default,
        context: Vec<String>, count: u32, wrapped_only: bool, out: Option<PathBuf>,
    }
    Demo = own::Demo { file: Option<PathBuf>, keep: bool }
    Derive = own::Derive {
        key: String = Option::unwrap_or_default,
        key_version: Option<u32>, context: Vec<String>, positional: Option<PathBuf>,
        input: Option<PathBuf>, out: Option<PathBuf>, encoding: Option<Encoding>, jsonl: bool,
    }
    Dev = own::Dev { nodes: u16, threshold: u16 }
    Encrypt = own::Encrypt { crypt: Crypt, symmetric: bool, armor: bool }
    Global = Context {
        home: Option<PathBuf>, coordinator: Option<String>, direct: bool, node: Option<String>,
        output: Output, verbose: u8,
    }
    Issue = own::Issue {
        group: String, client: String, name: Option<String>, life: u32, into: Option<PathBuf>,
    }
    KeyAble = own::KeyAble { name: String, version: Option<u32>, order: OrderOut }
    KeyCombine = own::KeyCombine {
        name: String, order: Option<PathBuf>, recipient_key: PathBuf, out: PathBuf,
    }
    KeyCreate = own::KeyCreate {
        name: String, purpose: Option<Purpose>, suite: Option<Suite>, threshold: Option<u16>,
        committee: Vec<u16>, allow_absent: u16, client: Vec<String>, no_client: bool,
        grant_days: Option<u64>, version: u32, danger_concentrated: bool, acknowledge_fragile: bool,
        exportable: bool, quick_deletion: bool, yes: bool, order: OrderOut,
    }
    KeyDelete = own::KeyDelete {
        name: String, days: u32, after: Option<u32>, yes: bool, order: OrderOut,
    }
    KeyDescribe = own::KeyDescribe {
        name: String, description: Option<String>, tag: Vec<String>, untag: Vec<String>,
        alias: Vec<String>, unalias: Vec<String>, order: OrderOut,
    }
    KeyExport = own::KeyExport {
        name: String, version: Option<u32>, recipient: Option<String>, danger_no_cooling_off: bool,
        close: Option<String>, order: OrderOut,
    }
    KeyGrant = own::GrantArgs {
        name: String, client: Vec<String>, group: Vec<String>, operations: Vec<Operation>,
        context: Vec<String>, claim: Vec<String>, per_minute: Option<u32>, per_day: Option<u32>,
        until: Option<String>, days: Option<u32>, afresh: bool, order: OrderOut,
    }
    KeyImport = own::KeyImport {
        create: KeyCreate, from: PathBuf, seed: bool, scalar: bool, minisign_key_id: Option<KeyId>,
        signed: Option<PathBuf>,
    }
    KeyList = own::KeyList {
        prefix: String, state: Option<KeyWord>, purpose: Option<Purpose>, tag: Vec<String>,
        limit: Option<u32>, after: String, check: Option<Severity>,
    }
    KeyNamed = own::KeyNamed { name: String, order: OrderOut }
    #[non_exhaustive]
    KeyRequire = own::KeyRequire {
        name: String, cosignatures: Option<u16>, canaries: bool, no_canaries: bool, order: OrderOut,
    }
    KeyRotate = own::KeyRotate { name: String, past_failed: bool, new: NewVersion, order: OrderOut }
    KeyScheduleRotation = own::KeyScheduleRotation {
        name: String, every: Option<u32>, from: Option<When>, times: Option<u16>, days: u64,
        again: bool, end: bool, new: NewVersion, order: OrderOut,
    }
    KeyShow = own::KeyShow {
        name: String, version: Option<u32>, pem: bool, ssh: bool, minisign: bool, raw: bool,
        age: bool, age_identity: bool,
    }
    KeyUngrant = own::KeyUngrant {
        name: String, client: Vec<String>, group: Vec<String>, order: OrderOut,
    }
    Keygen = own::Keygen {
        dir: PathBuf, name: String, roster: Option<PathBuf>, fingerprint: Option<String>,
        founder: Vec<PublicKey>, passphrase: bool,
    }
    Losing = own::Losing { accept_lost_keys: bool }
    Many = own::Many { skip_moved_within: Option<u64>, at_once: u16 }
    NewVersion = own::NewVersion {
        threshold: Option<u16>, committee: Vec<u16>, allow_absent: u16, client: Vec<String>,
        grant_days: Option<u64>, danger_concentrated: bool, acknowledge_fragile: bool, yes: bool,
    }
    NodeFile = own::NodeFile { node_file: PathBuf }
    #[derive(Default)]
    OrderOut = own::OrderOut { order_out: Option<PathBuf>, order_days: u64 }
    Quorum = own::Quorum { quorum: Option<u16> }
    Reencrypt = own::Reencrypt {
        key: String = Option::unwrap_or_default,
        context: Vec<String>, to_context: Vec<String>, positional: Option<PathBuf>,
        input: Option<PathBuf>, out: Option<PathBuf>, armor: bool, jsonl: bool,
    }
    Restore = own::Restore { page: Option<PathBuf>, home: Keygen }
    RosterOut = own::RosterOut { roster_out: Option<PathBuf> }
    ShareDrain = own::ShareDrain { index: u16, to: Option<u16>, many: Many, how: ShareHow }
    #[derive(Default)]
    ShareHow = own::ShareHow {
        allow_absent: u16, grace: u32, version: Option<u32>, end_schedule: bool,
        danger_concentrated: bool, acknowledge_fragile: bool, yes: bool, order: OrderOut,
    }
    #[non_exhaustive]
    ShareInspect = own::ShareInspect { status: ShareStatus, prove: bool }
    ShareRefresh = own::ShareRefresh { key: Option<String>, all: bool, many: Many, how: ShareHow }
    ShareRepair = own::ShareRepair { index: u16, many: Many, how: ShareHow }
    ShareReshare = own::ShareReshare {
        key: String, committee: Vec<u16>, threshold: Option<u16>, how: ShareHow,
    }
    ShareSchedule = own::ShareSchedule {
        key: Option<String>, all: bool, ended: bool, every: Option<u32>, times: u16, days: u64,
        many: Many, how: ShareHow,
    }
    ShareStatus = own::ShareStatus {
        key: Option<String>, all: bool, limit: u32, check: Option<Severity>,
    }
    Sign = own::Sign {
        key: String, key_version: Option<u32>, context: Vec<String>, message: Message,
        out: Option<PathBuf>, format: SignatureForm, namespace: String,
        trusted_comment: Option<String>, jsonl: bool,
    }
    Verify = own::Verify {
        key: String, key_version: Option<u32>, signature: Option<PathBuf>, message: Message,
        namespace: String, jsonl: bool,
    }
}

impl ClusterInit {
    pub fn local(dir: PathBuf, n: u16, threshold: u16) -> Self {
        own::ClusterInit::local(dir, n, threshold).into()
    }
}

impl Crypt {
    pub fn path(&self) -> Option<&Path> {
        self.positional.as_deref().or(self.input.as_deref())
    }
}

impl Derive {
    pub fn path(&self) -> Option<&Path> {
        self.positional.as_deref().or(self.input.as_deref())
    }
}

impl Reencrypt {
    pub fn path(&self) -> Option<&Path> {
        self.positional.as_deref().or(self.input.as_deref())
    }
}

impl From<Crypt> for own::Decrypt {
    fn from(args: Crypt) -> Self {
        Self { input: own::Ciphertext { crypt: args.into() }, ..Self::default() }
    }
}

impl From<KeyCreate> for own::Create {
    fn from(args: KeyCreate) -> Self {
        Self { key: args.into(), ..Self::default() }
    }
}

/// The format of a signature.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum SignatureForm {
    /// The bare signature of the message itself.
    Raw,
    /// SSHSIG, for `ssh-keygen -Y verify`.
    Ssh,
    /// A signature file for `minisign -V`.
    Minisign,
}

impl SignatureForm {
    /// The format's name on the command line.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Raw => "raw",
            Self::Ssh => "ssh",
            Self::Minisign => "minisign",
        }
    }
}

impl From<SignatureForm> for Option<own::SignFormat> {
    fn from(form: SignatureForm) -> Self {
        match form {
            // The key's suite decides between raw and DER.
            SignatureForm::Raw => None,
            SignatureForm::Ssh => Some(own::SignFormat::Ssh),
            SignatureForm::Minisign => Some(own::SignFormat::Minisign),
        }
    }
}

impl From<Option<own::SignFormat>> for SignatureForm {
    fn from(format: Option<own::SignFormat>) -> Self {
        match format {
            Some(own::SignFormat::Ssh) => Self::Ssh,
            Some(own::SignFormat::Minisign) => Self::Minisign,
            _ => Self::Raw,
        }
    }
}

/// The options of `sign` for which [`Sign`] has no field.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct SignOptions {
    format: Option<own::SignFormat>,
    digest: Option<Digest>,
    rsa: RsaOptions,
}

impl SignOptions {
    fn split(args: own::Sign) -> Command {
        let format = args.format.filter(|format| format.is_binary());
        match (Self { format, digest: args.digest, rsa: args.rsa }) {
            options if options == Self::default() => Command::Sign(args.into()),
            options => Command::SignWith { args: args.into(), options },
        }
    }

    fn add_to(self, args: Sign) -> own::Sign {
        let args = own::Sign::from(args);
        own::Sign {
            format: args.format.or(self.format),
            digest: self.digest,
            rsa: self.rsa,
            ..args
        }
    }
}
