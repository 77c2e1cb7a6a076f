//! The subcommands of `quorate key` as the holder of a mandate runs them, without operators.

use super::{
    Key,
    access::{self, ChangeReport, GrantArgs, KeyUngrant},
    create::{Create, new_key},
    rotate::KeyRotate,
    state::{self, KeyAble, KeyDelete, KeyDescribe, StateReport},
    version,
};
use crate::{
    context::Context,
    error::{Failure, code},
    io::output::{Render, Report},
    ordering::OrderOut,
    render::rotation,
};
use quorate_client::{
    Client, MandateError, Mandated, Role,
    admin::internal::{sort_state, withdraw},
    board::{MandateStage, MandateStatus},
};
use quorate_types::{
    Disabled, Grantee, GroupName, KeyGrant, KeyVersion, Millis, PartyName, Purpose, SetAccess,
    SetKeyState, authority::proof::Claim, ids::parse_public_key,
};

impl Key {
    /// Returns the options about orders, if a holder may run this command.
    fn holders_options(&self) -> Option<&OrderOut> {
        Some(match self {
            Self::Create(args) => &args.key.order,
            Self::Rotate(args) => &args.order,
            Self::Grant(args) => &args.order,
            Self::Ungrant(args) => &args.order,
            Self::Disable(args) | Self::Enable(args) => &args.order,
            Self::Describe(args) => &args.order,
            Self::ScheduleDeletion(args) => &args.order,
            Self::CancelDeletion(args) => &args.order,
            _ => return None,
        })
    }
}

/// Runs a command under a mandate. Returns `None` unless the home is a client's that holds one.
pub(super) async fn run(cx: &Context, command: &Key) -> Result<Option<Report>, Failure> {
    // Any home may write an order to a file, for operators to sign.
    let is_direct = command.holders_options().is_some_and(|out| out.order_out.is_none());
    if !is_direct || cx.home()?.config().role != Role::Client {
        return Ok(None);
    }
    let client = cx.client()?;
    if client.cluster().roster().is_operator(&client.identity()) {
        return Ok(None);
    }
    let holder = client.mandated();
    match client.mandates().await {
        Ok(mandates) if !mandates.is_empty() => holder.learn_from(&mandates)?,
        Err(error) if !error.is_denied() => return Err(error.into()),
        _ => return Ok(None),
    }
    Ok(Some(match command {
        Key::Create(args) => create(&client, args).await?,
        Key::Rotate(args) => rotate(&client, args).await?,
        Key::Grant(args) => grant(&client, args).await?,
        Key::Ungrant(args) => ungrant(&holder, args).await?,
        Key::Disable(args) => set_disabled(&client, args, true).await?,
        Key::Enable(args) => set_disabled(&client, args, false).await?,
        Key::Describe(args) => describe(&holder, args).await?,
        Key::ScheduleDeletion(args) => delete(&holder, args).await?,
        Key::CancelDeletion(args) => {
            refuse_fixed(&[(!args.version.is_empty(), "--version")])?;
            let edit = |state: &mut SetKeyState, _: Millis| state.deletion = None;
            StateReport::Cancelled(holder.revise_state(&args.name, Claim::Cancels, &edit).await?)
                .report()
        }
        _ => return Ok(None),
    }))
}

impl From<MandateError> for Failure {
    fn from(error: MandateError) -> Self {
        let code = match error {
            MandateError::Call(error) => return error.into(),
            MandateError::Unproven { .. } => code::NO_QUORUM,
            MandateError::Exists(_) | MandateError::NoKey(_) | MandateError::Contended(_) => {
                code::FAILED
            }
            _ => code::REFUSED,
        };
        Self::with_code(code, &error).diagnosed(error.diagnostic())
    }
}

/// Refuses the options whose values the mandate fixes, since ignoring one could weaken a key.
fn refuse_fixed(options: &[(bool, &str)]) -> Result<(), Failure> {
    match options.iter().find(|(is_stated, _)| *is_stated) {
        Some((_, option)) => Err(Failure::usage(format!(
            "{option} is for operators; under a mandate, see `quorate mandate show`"
        ))),
        None => Ok(()),
    }
}

async fn create(client: &Client, args: &Create) -> Result<Report, Failure> {
    let key = &args.key;
    refuse_fixed(&[
        (key.threshold.is_some(), "--threshold"),
        (!key.committee.is_empty(), "--committee"),
        (args.place.is_some(), "--place"),
        (key.allow_absent > 0, "--allow-absent"),
        (key.allow_absent_once.is_some(), "--allow-absent-once"),
        (!key.client.is_empty(), "--client"),
        (key.no_client, "--no-client"),
        (!args.new_client.is_empty(), "--new-client"),
        (args.authority, "--authority"),
        (key.grant_days.is_some(), "--grant-days"),
        (key.version != 1, "--version"),
        (key.danger_concentrated, "--danger-concentrated"),
        (key.acknowledge_fragile, "--acknowledge-fragile"),
        (key.exportable, "--exportable"),
        (key.quick_deletion, "--quick-deletion"),
    ])?;
    if let Some(scheme) = key.scheme().filter(|scheme| scheme.is_rsa()) {
        return Err(Failure::usage(format!(
            "--suite {scheme} is for operators: a mandate makes no RSA keys"
        )));
    }
    let new = new_key(key, key.kind()?, None)?;
    if new.hybrid {
        check_hybrid(client, &key.name, new.purpose).await?;
    }
    Ok(born(&client.mandated().create_with_suite(&key.name, new.purpose, new.suite).await?))
}

async fn rotate(client: &Client, args: &KeyRotate) -> Result<Report, Failure> {
    let new = &args.new;
    refuse_fixed(&[
        (args.past_failed, "--past-failed"),
        (args.allow_absent_once.is_some(), "--allow-absent-once"),
        (new.no_hybrid, "--no-hybrid"),
        (new.threshold.is_some(), "--threshold"),
        (!new.committee.is_empty(), "--committee"),
        (u16::from(new.allow_absent) > 0, "--allow-absent"),
        (!new.client.is_empty(), "--client"),
        (new.grant_days.is_some(), "--grant-days"),
        (new.danger_concentrated, "--danger-concentrated"),
        (new.acknowledge_fragile, "--acknowledge-fragile"),
    ])?;
    if new.hybrid {
        check_hybrid(client, &args.name, client.key(&args.name).await?.public().purpose).await?;
    }
    let key = client.mandated().rotate(&args.name).await?;
    let warnings = rotation::warnings([key.verified().create()]);
    warnings.iter().for_each(|text| eprintln!("warning: {text}"));
    Ok(born(&key))
}

/// Refuses `--hybrid` unless the mandate makes such a key.
async fn check_hybrid(client: &Client, name: &str, purpose: Purpose) -> Result<(), Failure> {
    if !purpose.can_be_hybrid() {
        return Err(Failure::usage("only a key that wraps or decrypts can be hybrid"));
    }
    let is_plain = |mandate: &MandateStatus| {
        mandate.stage == MandateStage::InForce
            && name.starts_with(mandate.prefix.as_str())
            && mandate.committees.iter().any(|committee| committee.seating().is_none())
    };
    if client.mandates().await?.iter().any(is_plain) {
        let text =
            "this mandate makes no hybrid keys; operators give one with `mandate give --hybrid`";
        return Err(Failure::usage(text));
    }
    Ok(())
}

fn born(key: &quorate_client::Key) -> Report {
    let (name, committee) = (key.name(), &key.public().committee);
    let text = format!(
        "{name} version {} is created under its mandate{}: {} of {} nodes use it",
        key.version(),
        if key.scheme().is_hybrid() { ", hybrid" } else { "" },
        committee.threshold(),
        committee.size(),
    );
    for node in quorate_types::absence::awaited(key.verified().epoch()) {
        eprintln!(
            "warning: no share is confirmed at node {node}; without the refresh rule, operators must supply it: quorate share repair {node}"
        );
    }
    Report::new(text, version::new_json(key.verified()))
}

async fn set_disabled(client: &Client, args: &KeyAble, is_off: bool) -> Result<Report, Failure> {
    let mut only = None;
    if let Some(wanted) = args.version {
        let newest = client.key(&args.name).await?.version();
        let unknown = || Failure::usage(format!("{} has versions 1 to {newest}", args.name));
        only =
            Some((KeyVersion::new(wanted).filter(|v| *v <= newest).ok_or_else(unknown)?, newest));
    }
    let edit = |state: &mut SetKeyState, _: Millis| {
        state.disabled = match only {
            None if is_off => Disabled::All,
            None => Disabled::Versions(Vec::new()),
            // Listing the versions would enable future ones.
            Some(_) if is_off && state.disabled == Disabled::All => Disabled::All,
            Some((only, newest)) => {
                let versions = (1..=newest.get()).filter_map(KeyVersion::new);
                let stays =
                    |v: &KeyVersion| if *v == only { is_off } else { state.disabled.has(*v) };
                Disabled::Versions(versions.filter(stays).collect())
            }
        };
    };
    let claim = if is_off { Claim::Withdraws } else { Claim::Gives };
    Ok(changed(client.mandated().revise_state(&args.name, claim, &edit).await?))
}

async fn describe(holder: &Mandated, args: &KeyDescribe) -> Result<Report, Failure> {
    refuse_fixed(&[(!args.alias.is_empty(), "--alias"), (!args.unalias.is_empty(), "--unalias")])?;
    // Only the options can be at fault, so a trial shows that the edit cannot fail.
    state::apply_description(args, &mut holder.inspect(&args.name).await?.0)?;
    let edit = |state: &mut SetKeyState, _: Millis| {
        let _ = state::apply_description(args, state);
        sort_state(state);
    };
    Ok(changed(holder.revise_state(&args.name, Claim::Gives, &edit).await?))
}

async fn delete(holder: &Mandated, args: &KeyDelete) -> Result<Report, Failure> {
    refuse_fixed(&[(!args.version.is_empty(), "--version")])?;
    let wait = state::confirm_deletion(args, "")?;
    let edit = |state: &mut SetKeyState, now: Millis| {
        state.deletion = state.deletion.or(Some(now.plus(wait)));
    };
    Ok(changed(holder.revise_state(&args.name, Claim::Withdraws, &edit).await?))
}

fn changed(state: SetKeyState) -> Report {
    StateReport::Changed { state, cancels: false }.report()
}

async fn grant(client: &Client, args: &GrantArgs) -> Result<Report, Failure> {
    refuse_fixed(&[(!args.new_client.is_empty(), "--new-client")])?;
    let (holder, terms) = (client.mandated(), access::terms(args)?);
    access::check_terms(client, args).await?;
    let before = holder.inspect(&args.name).await?.1;
    let mut known: Vec<Grantee> = before.grants.iter().map(|grant| grant.to.clone()).collect();
    known.extend(client.mandates().await?.into_iter().map(|mandate| mandate.holder));
    let clients = args.client.iter().map(|text| grantee(&known, text));
    let group = |name: &String| GroupName::new(name).map(Grantee::Group).map_err(Failure::usage);
    let grantees: Vec<_> = clients.chain(args.group.iter().map(group)).collect::<Result<_, _>>()?;
    super::claims::warn_of_names(&before, &grantees, &terms.added_claims);
    let next = |access: &SetAccess| -> Result<Vec<KeyGrant>, _> {
        grantees.iter().map(|to| terms.next_grant(access, to.clone(), crate::time::now())).collect()
    };
    let edit =
        |access: &mut SetAccess| next(access).into_iter().flatten().for_each(|g| access.put(g));
    let after = holder.revise_access(&args.name, Claim::Gives, &edit).await?;
    // An edit that failed has changed nothing, and so fails again.
    next(&after)?;
    Ok(ChangeReport::Ordered { before, after, written: None }.report())
}

/// Resolves a client. A holder reads no list of clients, so it names a new one with its key.
fn grantee(known: &[Grantee], text: &str) -> Result<Grantee, Failure> {
    if let Some((name, key)) = text.split_once('=') {
        let client = parse_public_key(key).map_err(Failure::usage)?;
        return Ok(Grantee::Client { client, name: PartyName::new(name).map_err(Failure::usage)? });
    }
    let is_named = |to: &&Grantee| matches!(to, Grantee::Client { client, name } if name.as_str() == text || client.to_string() == text);
    let unknown = "a holder names a client that has no grant yet as --client NAME=KEY";
    known.iter().find(is_named).cloned().ok_or_else(|| Failure::usage(unknown))
}

async fn ungrant(holder: &Mandated, args: &KeyUngrant) -> Result<Report, Failure> {
    let before = holder.inspect(&args.name).await?.1;
    let mut rest = before.clone();
    withdraw(&mut rest, &[], &args.client, &args.group)?;
    let is_withdrawn = |to: &Grantee| {
        let names = |list: &SetAccess| list.grants.iter().any(|grant| grant.to.matches(to));
        names(&before) && !names(&rest)
    };
    let edit = |access: &mut SetAccess| access.grants.retain(|grant| !is_withdrawn(&grant.to));
    let after = holder.revise_access(&args.name, Claim::Withdraws, &edit).await?;
    Ok(ChangeReport::Ordered { before, after, written: None }.report())
}
