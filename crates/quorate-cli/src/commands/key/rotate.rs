//! `quorate key rotate`: creates a new version of a key, with fresh key material.

use super::{
    create::{announce_creation, announce_rotation, born},
    dealer,
    follow_rotation::{self, Covered},
    oaep,
};
use crate::{
    commands::schedules::rotation::RotationStatus,
    context::Context,
    error::Failure,
    io::output::Render,
    ordering::{
        Fate, OrderOut,
        checks::{warn_of_few_liars, warn_of_rotation},
        compose::tolerance,
        drafter, give,
    },
    render::{self, ordered::Ordered},
};
use clap::Args;
use quorate_client::{
    Key,
    admin::{AdminError, Rotation},
};
use quorate_types::{CreateKey, Disabled, KeyName, Purpose, Scheme, VerifiedKey};
use serde_json::{Value, json};

#[derive(Debug, Default, Args)]
pub(crate) struct KeyRotate {
    /// The key's name
    pub(crate) name: String,
    /// Skip a version whose creation cannot be finished, and create the next one
    #[arg(long)]
    pub(crate) past_failed: bool,
    /// Number of nodes that may be offline during this rotation only; not for hybrid keys
    #[arg(long, value_name = "K", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) allow_absent_once: Option<u16>,
    #[command(flatten)]
    pub(crate) new: NewVersion,
    #[command(flatten)]
    pub(crate) order: OrderOut,
}

/// The parameters of a new version.
#[derive(Debug, Default, Args)]
pub(crate) struct NewVersion {
    /// Give the new version's data post-quantum protection (default: as the newest)
    #[arg(long)]
    pub(crate) hybrid: bool,
    /// Give up post-quantum protection for new data, which is necessary on more than 7 nodes
    #[arg(long, conflicts_with = "hybrid")]
    pub(crate) no_hybrid: bool,
    /// Number of nodes needed to use the new version (default: as the newest)
    #[arg(long)]
    pub(crate) threshold: Option<u16>,
    /// Node names or indices, separated by commas (default: as the newest)
    #[arg(long, value_delimiter = ',', value_name = "NODES")]
    pub(crate) committee: Vec<u16>,
    #[command(flatten)]
    pub(crate) allow_absent: VersionAbsences,
    /// Grant the version to this client (repeat; default: as the newest). Refused once `key grant`
    /// was used, whose grants cover all versions
    #[arg(long, value_name = "NAME")]
    pub(crate) client: Vec<String>,
    /// Days until these grants expire (default: as the newest version's, but at least one interval
    /// after a schedule ends)
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=3660))]
    pub(crate) grant_days: Option<u64>,
    /// Let one provider or jurisdiction hold enough shares to use the key. Development only
    #[arg(long)]
    pub(crate) danger_concentrated: bool,
    /// Accept that losing one jurisdiction may make the key unavailable
    #[arg(long)]
    pub(crate) acknowledge_fragile: bool,
    /// Do not ask about a signing key, a short interval, or an order that tolerates fewer than t -
    /// 1 malicious nodes
    #[arg(long)]
    pub(crate) yes: bool,
}

/// The absences that a command states for a new version, if any.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct VersionAbsences {
    /// Number of nodes that may be offline during creation, and get their shares by a repair or the
    /// refresh rule; also in all later ceremonies; not for hybrid keys (default: as the newest)
    #[arg(id = "allow_absent", long = "allow-absent", value_name = "K")]
    pub(crate) stated: Option<u16>,
}

/// Released argument types have only a number, which keeps its meaning.
impl From<u16> for VersionAbsences {
    fn from(number: u16) -> Self {
        Self { stated: Some(number) }
    }
}

impl From<VersionAbsences> for u16 {
    fn from(absences: VersionAbsences) -> Self {
        absences.stated.unwrap_or(0)
    }
}

/// Orders the version after the newest.
///
/// # Errors
/// Fails if the parameters are invalid or the ceremony fails.
pub(crate) async fn run(cx: &Context, args: &KeyRotate) -> Result<Ordered<Rotated>, Failure> {
    let operator = cx.up_to_date().await?;
    let name = KeyName::new(args.name.as_str()).map_err(Failure::usage)?;
    let mut new = new_version(&args.new);
    new.past_failed = args.past_failed;
    new.tolerance.allow_absent_once = args.allow_absent_once.unwrap_or(0);
    let admin = drafter(&operator, &args.order);
    let (outline, fetched) =
        tokio::join!(Box::pin(admin.outline(&name)), Box::pin(operator.key_state(&name)));
    let mut outline = outline?;
    // Until they have destroyed the key, nodes would create the version and refuse each of its uses.
    let kept = fetched.ok().filter(|fetched| !fetched.is_destroyed());
    let disabled = kept.as_ref().map(|kept| kept.state.disabled.clone());
    if let Some(at) = kept.and_then(|kept| kept.state.deletion) {
        return Err(AdminError::PendingDeletion(name, at).into());
    }
    let scheme = outline.newest.scheme();
    if scheme.is_rsa_oaep() {
        oaep::refuse_hybrid(&operator, args.new.hybrid).await?;
    }
    let generated = match scheme {
        // An imported key may have a size between those that can be generated.
        Scheme::Rsa { bits } | Scheme::RsaOaep { bits } => {
            Some(dealer::generate(bits.next_multiple_of(1024), &args.order)?)
        }
        _ => None,
    };
    if generated.is_some() {
        // Finding primes can take minutes.
        outline = admin.outline(&name).await?;
    }
    let has_access_order = outline.access.order.is_some();
    let access = outline.access.access.clone();
    let Rotation { order, previous, refresh: schedule, heads, .. } =
        Box::pin(admin.rotation(outline, &new, generated.as_ref())).await?;
    warn_of_rotation(&order.action, args.new.yes)?;
    // Absences that a key keeps need no second consent.
    let states_absences = !new.keep_absences || args.allow_absent_once.is_some();
    warn_of_few_liars(&order.action, args.new.yes || !states_absences)?;
    let mut fate = match generated {
        Some(owned) => dealer::give(&operator, &order, &owned, &args.order).await?,
        None => give(&operator, &order, &args.order).await?,
    };
    if let Fate::Written(text) = &mut fate {
        *text = render::under_access(text, &order, &access);
        text.extend(schedule.map(|_| format!("\n{}", follow_rotation::LATER)));
    }
    let key = match born(fate) {
        Ordered::Pending(text) => return Ok(Ordered::Pending(text)),
        Ordered::Done(key) => key,
    };
    let mut ahead = None;
    if previous.public().purpose == Purpose::Sign
        && let Ok(fetched) = operator.client().key_state(name.as_str()).await
        && fetched.state.demands().holds_back(key.create().version)
    {
        ahead = Some(!fetched.state.disabled.includes(previous.version()));
    }
    let refresh = follow_rotation::cover(&operator, &key, schedule, args).await;
    let rotation = RotationStatus::from_heads(&heads, Some(key.create().version));
    Ok(Ordered::Done(Rotated {
        key,
        previous,
        disabled,
        ahead,
        has_access_order,
        refresh,
        rotation,
    }))
}

pub(crate) struct Rotated {
    key: Box<VerifiedKey>,
    previous: Key,
    /// `None` if the key's state is not known.
    disabled: Option<Disabled>,
    /// If the new version is only published: whether the previous one is enabled, and so signs.
    ahead: Option<bool>,
    /// An access order overrides the grants in the version's order.
    has_access_order: bool,
    /// `None` if the key has no refresh schedule.
    refresh: Option<Covered>,
    rotation: Option<RotationStatus>,
}

impl Render for Rotated {
    fn text(&self) -> String {
        let Self { key, previous, has_access_order, .. } = self;
        let first = if *has_access_order { announce_rotation(key) } else { announce_creation(key) };
        let CreateKey { name, version, .. } = key.create();
        let mut lines = match &self.disabled {
            Some(Disabled::All) => vec![format!(
                "{name} version {version} is created, and the key stays disabled: no version works \
                 until quorate key enable {name}"
            )],
            Some(some) if some.includes(previous.version()) && self.ahead.is_none() => {
                vec![first, format!("version {} stays disabled", previous.version())]
            }
            _ => vec![first, remaining_use(previous, self.ahead)],
        };
        lines.extend(key.order().import().map(|_| dealer::FORGOTTEN.to_owned()));
        lines.extend(newcomers(previous, key.create()).filter(|_| !has_access_order));
        lines.extend(self.refresh.as_ref().map(|covered| follow_rotation::line(key, covered)));
        lines.extend(self.rotation.iter().flat_map(RotationStatus::lines));
        lines.extend(self.rotation.as_ref().and_then(RotationStatus::delay_line));
        lines.join("\n")
    }

    fn json(&self) -> Value {
        let create = self.key.create();
        json!({
            "done": true, "name": create.name.as_str(), "version": create.version.get(),
            "before": self.previous.version().get(),
            "schedule_ended": matches!(self.refresh, Some(Err(_))),
        })
    }
}

/// Warns about clients that may use the new version but not the previous one.
fn newcomers(before: &Key, create: &CreateKey) -> Option<String> {
    let new = create.grants.iter().filter(|g| before.ordered().grant(&g.client).is_none());
    let names: Vec<&str> = new.map(|g| g.name.as_str()).collect();
    // The same names as options, for a command that can be pasted.
    let clients: String = names.iter().map(|name| format!(" --client {name}")).collect();
    (!names.is_empty()).then(|| {
        format!(
            "{} may use this version and not the older ones; all of them: quorate key grant {}{clients}",
            names.join(", "),
            create.name,
        )
    })
}

/// States what the previous version is still used for.
fn remaining_use(before: &Key, ahead: Option<bool>) -> String {
    let version = before.version();
    match before.public().purpose {
        Purpose::Decrypt if before.scheme().is_rsa_oaep() => format!(
            "version {version} still decrypts, with --key-version {version}; senders need the new \
             public key: quorate key show {} --pem",
            before.name()
        ),
        Purpose::Decrypt => format!("version {version} still decrypts what it has encrypted"),
        Purpose::Sign if ahead == Some(false) => format!(
            "no version signs: the new one is published ahead, and version {version} is disabled; \
             rotate again"
        ),
        Purpose::Sign if ahead == Some(true) => {
            format!("version {version} signs until the next rotation; publish the new one now")
        }
        Purpose::Sign => {
            format!("signatures of version {version} still verify, and it signs no more")
        }
        Purpose::Wrap => format!("version {version} still unwraps what it has wrapped"),
        Purpose::Derive => format!("version {version} still derives what it has derived"),
    }
}

/// The options of `key rotate` and `key schedule-rotation`.
pub(crate) fn new_version(args: &NewVersion) -> quorate_client::admin::NewVersion {
    let mut new = quorate_client::admin::NewVersion::default();
    new.nodes.clone_from(&args.committee);
    new.threshold = args.threshold;
    new.hybrid = (args.hybrid || args.no_hybrid).then_some(args.hybrid);
    new.tolerance =
        tolerance(args.allow_absent.into(), args.danger_concentrated, args.acknowledge_fragile);
    new.keep_absences = args.allow_absent.stated.is_none();
    new.clients.clone_from(&args.client);
    new.grant_days = args.grant_days;
    new
}
