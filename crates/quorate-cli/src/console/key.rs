//! The page of one key, fetched on request. Unlike the list, all of it comes from signed records.

use super::{sources::Sources, uses};
use crate::{
    commands::who_owns::{owners::Owners, served::Served, stated, ways::Ways},
    io::output::joined,
    render::{
        self,
        backups::{Recovered, least_threshold},
        destruction::Destruction,
        key_state::state_json,
    },
    time::now,
};
use quorate_client::{
    Error,
    admin::internal::{Backups, KeyBackups},
    custody::KeyCustody,
};
use quorate_types::{
    Cluster, Exposure, Grantee, KeyGrant, KeyName, Member, PartyName, VerifiedEpoch, VerifiedKey,
};
use serde_json::{Value, json};

pub(super) async fn fetch(sources: &Sources, name: &KeyName) -> Result<Value, Error> {
    let client = sources.operator.client();
    let last = async {
        let mut filter = uses::visible_uses(client).await?;
        filter.key = Some(name.clone());
        Ok::<_, Error>((client.last_uses(&filter, LAST_USES).await?, filter.client.is_some()))
    };
    // The lookups are independent, so they run concurrently.
    let (custody, state, last, backups, rule) = tokio::join!(
        client.custody(name.as_str()),
        client.key_state(name.as_str()),
        Box::pin(last),
        Box::pin(Backups::read_signed(&sources.operator, &[])),
        Box::pin(client.owner_rule_among(&|_| true)),
    );
    let (custody, state) = (custody?, state?);
    // The custody has just brought the pins up to date that this reads.
    let owners = match rule {
        Some(_) => Box::pin(Owners::read(client, name.as_str())).await.ok(),
        None => None,
    };
    let receipts = client.destruction_receipts(&state.state).await?;
    let destructions = Destruction::in_custody(&custody, &receipts);
    let is_destroyed = state.is_destroyed() && !destructions.iter().any(|d| d.is_outstanding);
    let operator = sources.is_operator.then_some(&*sources.operator);
    let served = Box::pin(Served::read(client, operator, &custody)).await;
    let cluster = client.cluster();
    let public = custody.epoch().public();
    let exposure = Exposure::new(cluster.roster(), &public.committee);
    // Nodes of an earlier release cannot search their logs, and the rest is still worth showing.
    let last = match last {
        Ok((last, only_own)) => json!({
            "only_own": only_own,
            "recent": uses::list_json(&last.uses, sources.orders.value().as_deref()),
            "unread": uses::unread_json(&last.unread),
            "departed": last.departed.map(|logs| logs.to_string()),
        }),
        Err(error) => json!({ "error": error.to_string() }),
    };
    let holders = public.committee.members().iter().map(|member| holder(&cluster, member));
    let epochs = || custody.versions.iter().map(|(_, epoch)| epoch.public());
    let account = backups.about(custody.name(), least_threshold(versions(&custody)));
    // A mistake in the file leaves its parties unknown, and is shown.
    let declarations = stated::declarations(None, &sources.home);
    let mistake = declarations.as_ref().err().map(|failure| failure.message.clone());
    let stated = stated::read(client, &custody, &account, declarations.unwrap_or_default()).await;
    let ways = Ways::from_custody(&custody, &served.access, now(), &stated, &destructions);
    Ok(json!({
        "ways": {
            "headline": ways.headline(public.key.as_str()), "columns": Ways::COLUMNS,
            "rows": ways.rows(), "mistake": mistake,
        },
        "protection": render::hybrid::protection(epochs()),
        "seats": render::hybrid::seat_sentences(&cluster, epochs()),
        "at": now().0, "name": public.key.as_str(), "purpose": public.purpose.as_str(),
        "suite": public.scheme().to_string(), "threshold": public.committee.threshold().get(),
        "holders": holders.collect::<Vec<_>>(),
        "coalitions": exposure.coalition_sentence(), "losses": exposure.loss_sentence(),
        "state": state_json(&state.state), "destroyed": is_destroyed,
        "exported": custody.orders.iter().any(|order| order.export().is_some()),
        "confirmed": custody.confirmed_at().is_some(), "unproven": served.doubts,
        "grants": served.access.grants.iter().map(|g| grant(g, &custody)).collect::<Vec<_>>(),
        "decided_by": custody.decided_by().iter().map(PartyName::as_str).collect::<Vec<_>>(),
        "versions": custody.versions.iter().rev().map(|v| version(v, &destructions)).collect::<Vec<_>>(),
        "uses": last, "backup": backup(&account, &custody),
        "owner": owners.as_ref().and_then(Owners::answer_json),
    }))
}

/// Returns the sentences of `who-owns` and `key show` about custodians and recoveries.
fn backup(account: &KeyBackups<'_>, custody: &KeyCustody) -> Value {
    let recovered = Recovered::find(&custody.cluster, versions(custody));
    let cautions = [account.headline(), account.unknown_line(), recovered.map(|r| r.sentence())];
    json!({
        "cautions": cautions.into_iter().flatten().collect::<Vec<_>>(),
        "coalitions": account.coalition_sentences(), "deletion": account.deletion_lines(),
        "generations": account.json()["generations"],
    })
}

fn versions(custody: &KeyCustody) -> impl Iterator<Item = (&VerifiedKey, &VerifiedEpoch)> {
    custody.versions.iter().map(|(birth, epoch)| (birth, epoch))
}

/// Finds the holder by identity, since a replacement inherits the index but not the share.
fn holder(cluster: &Cluster, member: &Member) -> Value {
    let entry = cluster.entry_of(&member.identity);
    let departed = !cluster.names(member.index, &member.identity);
    joined([entry.map(super::state::node).into(), json!({ "departed": departed })])
}

fn grant(grant: &KeyGrant, custody: &KeyCustody) -> Value {
    let (kind, name) = match &grant.to {
        Grantee::Client { name, client } if custody.is_revoked(client) => {
            ("revoked client", name.as_str())
        }
        Grantee::Client { name, .. } => ("client", name.as_str()),
        Grantee::Group(name) => ("group", name.as_str()),
    };
    json!({ "kind": kind, "name": name, "terms": render::access::terms(grant, now()) })
}

fn version((key, epoch): &(VerifiedKey, VerifiedEpoch), destructions: &[Destruction]) -> Value {
    let public = epoch.public();
    let destruction = destructions.iter().find(|d| d.version == public.version);
    json!({
        "destruction": destruction.map(Destruction::sentence),
        "version": public.version.get(), "epoch": public.epoch.number,
        "threshold": public.committee.threshold().get(), "nodes": public.committee.size(),
        "ordered": key.order().order().issued_at.0, "public_key": crate::render::public_key(public),
        "hybrid": public.scheme().is_hybrid(),
        "imported": key.order().import().is_some(), "exportable": key.create().rights.exportable,
    })
}

/// The uses on a key's page.
const LAST_USES: usize = 20;
