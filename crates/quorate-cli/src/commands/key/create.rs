//! `quorate key create`.

use super::{dealer, oaep, version};
use crate::{
    context::Context,
    error::Failure,
    io::output::Render,
    ordering::{
        self, Fate, OrderOut,
        checks::{warn_of_few_liars, warn_of_rotation},
        compose::tolerance,
        drafter,
        inbox::{add_clients, give_between},
        life,
    },
    render::{self, ordered::Ordered},
};
use clap::Args;
use quorate_client::{
    CarriedOut, Operator,
    admin::{Clients, NewKey, Nodes, Threshold, internal::end_of_grants},
};
use quorate_types::{
    Action, Grant, KeyName, KeyVersion, Order, Purpose, Revised, Rights, Scheme, Suite, VerifiedKey,
};
use serde_json::Value;
use std::io::IsTerminal;

#[derive(Debug, Default, Args)]
pub(crate) struct Create {
    #[command(flatten)]
    pub(crate) key: KeyCreate,
    /// Choose N nodes (default: 5) by load, within the rules for providers and jurisdictions
    #[arg(long, value_name = "N", num_args = 0..=1, default_missing_value = "5")]
    // Without `=`, `--place payroll` would take the key's name for the number.
    #[arg(require_equals = true, conflicts_with = "committee")]
    #[arg(value_parser = clap::value_parser!(u16).range(2..=64))]
    pub(crate) place: Option<u16>,
    /// Add this client and grant it the key, in one approval (repeat)
    #[arg(long, value_name = "NAME=KEY", conflicts_with_all = ["order_out", "no_client"])]
    pub(crate) new_client: Vec<String>,
    /// For a certificate authority: an ecdsa-p256 key that refuses presignatures, in one approval
    #[arg(long, conflicts_with_all = ["purpose", "suite", "hybrid", "order_out"])]
    pub(crate) authority: bool,
}

#[derive(Debug, Args)]
pub(crate) struct KeyCreate {
    /// The key's name
    pub(crate) name: String,
    /// The key's permanent purpose, required unless --suite implies it: wrap (granted clients
    /// encrypt and decrypt), decrypt (anybody can encrypt), sign or derive
    #[arg(long)]
    pub(crate) purpose: Option<Purpose>,
    #[command(flatten)]
    pub(crate) suite: SuiteOption,
    /// Give the key's data post-quantum protection: for decrypt and wrap, on at most 7 nodes
    #[arg(long)]
    pub(crate) hybrid: bool,
    /// Number of nodes needed to use the key (default: the operator's setting)
    #[arg(long)]
    pub(crate) threshold: Option<u16>,
    /// Node names or indices, separated by commas (default: all of the roster)
    #[arg(long, value_delimiter = ',', value_name = "NODES")]
    pub(crate) committee: Vec<u16>,
    /// Number of nodes that may be offline during creation, and get their shares by a repair or the
    /// refresh rule; also in all later refreshes, reshares and rotations; not for hybrid keys
    #[arg(long, default_value_t = 0, value_name = "K")]
    pub(crate) allow_absent: u16,
    /// Number of nodes that may be offline during this creation only; not for hybrid keys
    #[arg(long, value_name = "K", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) allow_absent_once: Option<u16>,
    /// Grant the key to this client (repeat)
    #[arg(long, value_name = "NAME")]
    pub(crate) client: Vec<String>,
    /// Grant the key to nobody for now; `key grant` grants it later
    #[arg(long, conflicts_with_all = ["client", "grant_days"])]
    pub(crate) no_client: bool,
    /// Days until the grants expire (default: no expiry; `key grant` renews them)
    #[arg(long, value_name = "N")]
    pub(crate) grant_days: Option<u64>,
    /// The version to create; raise it after a creation that cannot be finished
    #[arg(long, default_value_t = 1)]
    pub(crate) version: u32,
    /// Let one provider or jurisdiction hold enough shares to use the key. Development only
    #[arg(long)]
    pub(crate) danger_concentrated: bool,
    /// Accept that losing one jurisdiction may make the key unavailable
    #[arg(long)]
    pub(crate) acknowledge_fragile: bool,
    /// Allow operators to export the key later
    #[arg(long)]
    pub(crate) exportable: bool,
    /// Allow operators to delete the key with less than seven days' notice
    #[arg(long)]
    pub(crate) quick_deletion: bool,
    /// Take the name of a key that a recovery has lost; if that key turns up, only one can be kept
    #[arg(long)]
    pub(crate) reuse_lost_name: bool,
    /// Continue even if the order tolerates fewer than t - 1 malicious nodes
    #[arg(long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) order: OrderOut,
}

/// `--suite`. The released arguments mirror it as an optional [`Suite`].
#[derive(Clone, Copy, Debug, Default, Args)]
#[group(skip)]
pub(crate) struct SuiteOption {
    /// The scheme, which implies a purpose: frost-ed25519, ecdsa-p256, ecdsa-secp256k1, rsa-2048,
    /// rsa-3072 or rsa-4096 (sign), tdh2-ristretto255, rsa-oaep-2048, rsa-oaep-3072 or
    /// rsa-oaep-4096 (decrypt), voprf-ristretto255 (derive),
    /// hybrid-tdh2-ristretto255 (decrypt), hybrid-voprf-ristretto255 (wrap)
    #[arg(long = "suite", id = "suite", value_name = "SUITE")]
    pub(crate) scheme: Option<Scheme>,
}

impl From<Option<Suite>> for SuiteOption {
    fn from(suite: Option<Suite>) -> Self {
        Self { scheme: suite.map(Scheme::Suite) }
    }
}

impl From<SuiteOption> for Option<Suite> {
    fn from(option: SuiteOption) -> Self {
        option.scheme.map(Scheme::suite)
    }
}

impl Default for KeyCreate {
    fn default() -> Self {
        Self {
            name: String::new(),
            purpose: None,
            suite: SuiteOption::default(),
            hybrid: false,
            threshold: None,
            committee: Vec::new(),
            allow_absent: 0,
            allow_absent_once: None,
            client: Vec::new(),
            no_client: false,
            grant_days: None,
            version: 1,
            danger_concentrated: false,
            acknowledge_fragile: false,
            exportable: false,
            quick_deletion: false,
            reuse_lost_name: false,
            yes: false,
            order: OrderOut { order_out: None, order_days: 7 },
        }
    }
}

/// What a new key does, and with which mathematics.
#[derive(Clone, Copy)]
pub(crate) struct Kind {
    purpose: Purpose,
    suite: Suite,
    is_hybrid: bool,
}

impl KeyCreate {
    /// Returns the kind of key that `--purpose`, `--suite` and `--hybrid` state.
    ///
    /// # Errors
    /// Fails if they state neither a purpose nor a suite.
    pub(crate) fn kind(&self) -> Result<Kind, Failure> {
        let scheme = self.scheme();
        let Some(suite) = scheme.map(Scheme::suite).or(self.purpose.map(Purpose::suite)) else {
            return Err(Failure::usage(format!(
                "a new key needs --purpose or --suite, and keeps that choice permanently. {}",
                Purpose::ADVICE
            )));
        };
        let is_hybrid = self.hybrid || scheme.is_some_and(Scheme::is_hybrid);
        let implied = if is_hybrid { Scheme::Hybrid(suite).purpose() } else { suite.purpose() };
        // `--suite` alone states the purpose too. The parser has refused a contradiction.
        let purpose = self.purpose.filter(|purpose| suite.allows(*purpose)).unwrap_or(implied);
        Ok(Kind { purpose, suite, is_hybrid })
    }

    /// Returns the scheme of `--suite`. With `--purpose decrypt`, an RSA suite means RSA-OAEP.
    pub(super) fn scheme(&self) -> Option<Scheme> {
        let scheme = self.suite.scheme?;
        Some(self.purpose.map_or(scheme, |purpose| scheme.for_purpose(purpose)))
    }

    /// Returns whether the options say who gets the key.
    pub(crate) fn states_clients(&self) -> bool {
        self.no_client || !self.client.is_empty()
    }
}

/// Runs `quorate key create`.
///
/// # Errors
/// Fails if the parameters are invalid or the ceremony fails.
pub(crate) async fn create(cx: &Context, args: &Create) -> Result<Ordered<Created>, Failure> {
    let Create { key: args, place, new_client, authority } = args;
    let kind = if *authority { AUTHORITY } else { args.kind()? };
    let asks = !args.states_clients() && new_client.is_empty();
    if asks && (args.yes || !std::io::stdin().is_terminal()) {
        return Err(Failure::usage(NO_CLIENTS));
    }
    let generated = match args.scheme() {
        Some(scheme) if scheme.is_rsa() && !new_client.is_empty() => {
            return Err(Failure::usage(
                "--new-client cannot be used with an RSA key: run `quorate client add` first",
            ));
        }
        Some(Scheme::Rsa { bits } | Scheme::RsaOaep { bits }) => {
            Some(dealer::generate(bits, &args.order)?)
        }
        _ => None,
    };
    let operator = cx.up_to_date().await?;
    if args.scheme().is_some_and(Scheme::is_rsa_oaep) {
        oaep::refuse_hybrid(&operator, args.hybrid).await?;
    }
    let mut key = new_key(args, kind, cx.home()?.config().threshold)?;
    if let Some(size) = *place {
        key.nodes = Nodes::Placed(size);
    }
    if asks {
        key.clients = ask_for_clients(&operator).await?;
    }
    let added = add_clients(&operator, new_client, &args.order).await?;
    let mut order = drafter(&operator, &args.order).create_key(&key).await?;
    if let Action::CreateKey(create) = &mut order.action {
        let expires_at = end_of_grants(args.grant_days, order.issued_at);
        let new = added.clients.into_iter();
        create.grants.extend(new.map(|(name, client)| Grant { client, name, expires_at }));
        create.grants.sort_by_key(|grant| grant.client);
        create.grants.dedup_by_key(|grant| grant.client);
    }
    if let (Some(owned), Action::CreateKey(create)) = (&generated, &order.action) {
        order.action = ordering::admin(&operator).import_action(create.clone(), owned)?;
    }
    warn_of_rotation(&order.action, args.yes)?;
    warn_of_few_liars(&order.action, args.yes)?;
    let demand = match authority {
        true => Some(refuse_presignatures(&operator, &key.name, &args.order).await?),
        false => None,
    };
    let fate = match generated {
        Some(owned) => dealer::give(&operator, &order, &owned, &args.order).await?,
        None => {
            give_between(&operator, &added.orders, &order, demand.as_ref(), &args.order).await?
        }
    };
    Ok(match born(fate) {
        Ordered::Pending(text) => Ordered::Pending(text),
        Ordered::Done(key) => Ordered::Done(Created(key)),
    })
}

/// Drafts the order of `key require --no-presignatures` for a key that is about to be created.
async fn refuse_presignatures(
    operator: &Operator,
    name: &KeyName,
    out: &OrderOut,
) -> Result<Order, Failure> {
    let current = operator.current(&Revised::KeyState(name.clone())).await?;
    let Action::SetKeyState(mut state) = current.value.clone() else {
        return Err(Failure::new("the state of a key is another kind of value"));
    };
    let mut demands = state.demands();
    demands.no_presignatures = true;
    state.set_demands(demands);
    state.revision = current.next_revision();
    Ok(operator.draft_change(&current, Action::SetKeyState(state), life(out)))
}

/// Returns the version that an order has created, if it has come so far.
pub(super) fn born(fate: Fate) -> Ordered<Box<VerifiedKey>> {
    match fate {
        Fate::Written(text) => Ordered::Pending(text),
        Fate::Done(CarriedOut::Born(key)) => Ordered::Done(key),
        // With `--node` the order reaches one node, and nobody conducts the ceremony.
        Fate::Done(_) => Ordered::Pending(
            "the order was applied; a coordinator must conduct the ceremony: submit it there"
                .into(),
        ),
    }
}

pub(crate) struct Created(Box<VerifiedKey>);

impl Render for Created {
    fn text(&self) -> String {
        let announcement = announce_creation(&self.0);
        match self.0.order().import() {
            Some(_) => format!("{announcement}\n{}", dealer::FORGOTTEN),
            None => announcement,
        }
    }

    fn json(&self) -> Value {
        version::new_json(&self.0)
    }
}

/// Asks who may use a new key.
async fn ask_for_clients(operator: &Operator) -> Result<Clients, Failure> {
    let known = match operator.known_clients().await {
        // Any home may write an order to a file, also one that the cluster does not know.
        Err(error) if error.is_denied() => Vec::new(),
        known => known?,
    };
    let active = known.into_iter().filter(|client| !client.revoked);
    let names: Vec<String> = active.filter_map(|client| Some(client.name?.to_string())).collect();
    if names.is_empty() {
        return Err(Failure::usage(NO_CLIENTS));
    }
    eprintln!("Clients: {}", names.join(", "));
    eprint!("Who may use it? Names with spaces between, or none: ");
    let mut line = String::new();
    quorate_host::bounded::read_answer(&mut line).map_err(|e| Failure::io("stdin", &e))?;
    let chosen: Vec<String> =
        line.split([' ', ',', '\n']).filter(|w| !w.is_empty()).map(str::to_owned).collect();
    match &chosen[..] {
        [] => Err(Failure::usage(NO_CLIENTS)),
        // A client that is really called "none" takes precedence.
        [word] if word == "none" && !names.contains(word) => Ok(Clients::Nobody),
        _ => Ok(Clients::Named(chosen)),
    }
}

/// Announces a new version of a key whose grants cover all versions.
pub(super) fn announce_rotation(key: &VerifiedKey) -> String {
    let create = key.create();
    format!(
        "{} version {} is created{}: {} of {} nodes use it; who may use it is unchanged: quorate key access {}",
        create.name,
        create.version,
        if create.scheme().is_hybrid() { ", hybrid" } else { "" },
        create.committee.threshold(),
        create.committee.size(),
        create.name,
    )
}

/// Announces a new version with the grants in its order.
pub(super) fn announce_creation(key: &VerifiedKey) -> String {
    let create = key.create();
    let issued_at = key.order().order().issued_at;
    let clients: Vec<String> = create
        .grants
        .iter()
        .map(|g| format!("{} {}", g.name, render::until(g, issued_at)))
        .collect();
    // A key without grants is unusable, so show the command that grants it.
    let clients = if clients.is_empty() {
        format!("nobody (quorate key grant {} --client NAME)", create.name)
    } else {
        clients.join(", ")
    };
    format!(
        "{} version {} is created{}: {} of {} nodes use it; granted to {clients}",
        create.name,
        create.version,
        if create.scheme().is_hybrid() { ", hybrid" } else { "" },
        create.committee.threshold(),
        create.committee.size(),
    )
}

/// The options of `key create` and `key import`. `--threshold` overrides the home's default.
pub(crate) fn new_key(
    args: &KeyCreate,
    kind: Kind,
    default_threshold: Option<u16>,
) -> Result<NewKey, Failure> {
    let mut key = NewKey::new(KeyName::new(&args.name).map_err(Failure::usage)?, kind.purpose);
    key.suite = kind.suite;
    key.hybrid = kind.is_hybrid;
    key.reuse_lost_name = args.reuse_lost_name;
    key.version =
        KeyVersion::new(args.version).ok_or_else(|| Failure::usage("--version begins at 1"))?;
    if !args.committee.is_empty() {
        key.nodes = Nodes::Indices(args.committee.clone());
    }
    key.threshold =
        args.threshold.or(default_threshold).map_or(Threshold::AsOtherKeys, Threshold::Exactly);
    key.tolerance =
        tolerance(args.allow_absent, args.danger_concentrated, args.acknowledge_fragile);
    key.tolerance.allow_absent_once = args.allow_absent_once.unwrap_or(0);
    key.clients = Clients::Named(args.client.clone());
    key.grant_days = args.grant_days;
    key.rights = Rights { exportable: args.exportable, quick_deletion: args.quick_deletion };
    Ok(key)
}

/// The refusal of a command that does not say who gets its key.
pub(crate) const NO_CLIENTS: &str = "a new key is granted only to the clients that you name: add \
    --client NAME for each, or --no-client to grant it later with `quorate key grant`";

const AUTHORITY: Kind = Kind { purpose: Purpose::Sign, suite: Suite::EcdsaP256, is_hybrid: false };
