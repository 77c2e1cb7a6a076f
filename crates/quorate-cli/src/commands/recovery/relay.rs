//! `quorate recovery lead`, and a signer's `quorate join`: the steps of a recovery, with its folder carried by
//! a relay. Each step is the command that people run when they carry the folder themselves.

use super::{
    confirm::{self, RecoveryConfirm},
    outlook::word,
    plan::{self, RecoveryPlan},
    run::{self, RecoveryRun},
    sign::{self, RecoverySign},
};
use crate::{
    commands::relay::{self, Awaited, Join, Meeting, failed, flush},
    context::{self, Context},
    error::{Failure, code},
    io::{
        output::{Render, Report, print_line, tell},
        text_file,
    },
    ordering::effect,
    time::now,
    timing,
};
use clap::Args;
use quorate_client::{
    Home,
    recovery::{Dealings, Folder, Proposal, Sources},
};
use quorate_crypto::{IdentityKey, PublicKey};
use quorate_recovery::{Manifest, Remains, SignedBerth};
use quorate_rpc::room::{Letters, Room, topic};
use quorate_types::{
    Cluster, CoordinatorCard, Endpoint, Format, Hash, Jurisdiction, PartyName, RosterChain,
    armor::{self, Title},
    invitation::{self, Guest, Invitation, Occasion, Site},
};
use std::{
    io::{IsTerminal, stdin},
    path::{Path, PathBuf},
};

/// The host has run the recovery, and has confirmed access.
const CONFIRM: &str = "confirm";
/// The attempts to run a recovery on nodes that have only just started.
const RUNS: usize = 10;

#[derive(Debug, Args)]
pub(crate) struct RecoveryLead {
    #[command(flatten)]
    plan: RecoveryPlan,
    /// Invite this custodian, if a backup is among the sources (repeat)
    #[arg(long, value_name = "NAME")]
    custodian: Vec<PartyName>,
    /// If no coordinator is left: invite a new one, which is also the relay
    #[arg(long, value_name = "NAME=HOST:PORT", value_parser = new_coordinator)]
    new_coordinator: Option<Guest>,
    /// Reinstate this freeze or rule, which no source has with enough signatures (repeat)
    #[arg(long, value_name = "ORDER")]
    keep: Vec<String>,
    /// Do not reinstate this earlier freeze or rule (repeat)
    #[arg(long, value_name = "ORDER")]
    drop: Vec<String>,
    /// Make new invitations, in place of those of an earlier run
    #[arg(long)]
    anew: bool,
    /// Do not ask for confirmation; codes are still asked for
    #[arg(long)]
    yes: bool,
}

pub(super) async fn lead(cx: &Context, args: &RecoveryLead) -> Result<Report, Failure> {
    let (home, dir) = (cx.home()?, args.plan.out.clone().unwrap_or_else(|| "recovery".into()));
    let (identity, folder) = (context::identity(&home)?, Folder::new(&dir));
    let roster = home.cluster().roster();
    let me = roster
        .operator(&identity.public())
        .ok_or_else(|| Failure::usage("an operator leads a recovery"))?
        .plain_name();
    // A sole signer's confirmation is in the folder before it takes effect, and may have been interrupted.
    let may_resume = roster.quorum == 1 && Meeting::file(home.dir(), Occasion::Recovery).exists();
    if !may_resume && folder.is_finished(home.cluster()) {
        return Err(Failure::usage(format!(
            "the folder {0} has a finished recovery. Keep it, and lead the next one with --out and \
             a new folder. If its keys are still disabled, run `quorate recovery confirm {0}`",
            word(&dir)
        )));
    }
    let relay = match &args.new_coordinator {
        Some(Guest::Coordinator(_, endpoint)) => endpoint.clone(),
        _ => relay::choose(cx, &home)
            .await
            .map_err(|f| f.reworded(|why| format!("{why}: see --new-coordinator")))?,
    };
    // A late disk needs a recovery of its own, and the first one's folder may still be there.
    if !args.plan.adopt.is_empty()
        && let Ok(earlier) = folder.recovery(home.cluster())
        && args.plan.adopt.iter().any(|key| !earlier.plan().choices().adopted.contains(key))
    {
        folder.check_unused()?;
    }
    if folder.check_unused().is_err() {
        check_repetition(&args.plan, &folder, &home)?;
    } else {
        plan::check_early(&args.plan, &home)?;
    }
    let guests = args.guests(&home, &me)?;
    // A recovery that was finished offline has left its invitations, which have served.
    let are_spent = folder.check_unused().is_ok()
        && Meeting::kept(home.dir(), Occasion::Recovery)
            .is_some_and(|(_, since)| (since..now()).contains(&roster.written_at));
    let anew = args.anew || are_spent;
    let mut meeting =
        Meeting::open((home.dir(), &identity), &relay, Occasion::Recovery, guests, anew)?;
    if folder.check_unused().is_ok() {
        Box::pin(write_plan(cx, args, &dir, &mut meeting)).await?;
    }
    let cluster = collect_signatures(&mut meeting.room, &folder, &home, &me).await?;
    meeting.room.send(topic::ROSTER, RosterChain(cluster.chain().to_vec()).to_text());
    if args.new_coordinator.is_some() {
        print_line(format_args!(
            "code {} of the cluster: read it to the new coordinator's administrator",
            invitation::code(cluster.fingerprint().as_bytes())
        ))?;
    }
    // The home gets the new roster only when the keys are run onto the new nodes.
    if home.cluster().roster().version < cluster.roster().version {
        collect_dealings(&mut meeting, &folder, &home).await?;
    }
    await_new_coordinator(&meeting, &identity).await?;
    Box::pin(run_on_new_nodes(cx, &dir, &cluster, &mut meeting.room)).await?;
    let own = RecoveryConfirm::new(&dir, args.yes, false).choosing(&args.keep, &args.drop);
    let confirming = || Box::pin(confirm::run(cx, &own));
    // That others have yet to sign is no failure here, since the relay brings them.
    let confirmed =
        if roster.quorum > 1 { effect::watch(confirming).await.0 } else { confirming().await };
    let mut report = confirmed?.report();
    send_own(&mut meeting.room, &dir, &me, &["confirm/{}.qvol", "refresh/{}.qvol"])?;
    flush(&mut meeting.room).await?;
    meeting.room.send(CONFIRM, []);
    let (operators, others) = (
        meeting.guests(|guest| matches!(guest, Guest::Operator(_))),
        usize::from(roster.quorum) - 1,
    );
    if others > 0 {
        meeting.collect(&operators, topic::DONE, others).await?;
        save(&mut meeting.room, &dir, |topic| {
            topic.starts_with("file/confirm/") || topic.starts_with("file/refresh/")
        })
        .await?;
        // With all signatures in one folder, this run shows whether the keys serve.
        report = Box::pin(confirm::run(
            cx,
            &RecoveryConfirm::new(&dir, args.yes, true).choosing(&args.keep, &args.drop),
        ))
        .await?
        .report();
    }
    meeting.end()?;
    Ok(report)
}

impl RecoveryLead {
    fn guests(&self, home: &Home, me: &PartyName) -> Result<Vec<Guest>, Failure> {
        let roster = home.cluster().roster();
        let nodes =
            roster.nodes.iter().filter(|node| !self.plan.without.contains(&node.index.get()));
        let operators =
            roster.operators.iter().map(|operator| operator.plain_name()).filter(|name| name != me);
        // A seed's place plays no part in a recovery.
        let nowhere = Jurisdiction::new("ZZ").map_err(Failure::new)?;
        let custodians =
            self.custodian.iter().map(|name| Guest::Custodian(name.clone(), nowhere.clone()));
        let servers = self
            .new_coordinator
            .clone()
            .into_iter()
            .chain(nodes.map(|node| Guest::Node(Site::from(node))));
        Ok(servers.chain(operators.map(Guest::Operator)).chain(custodians).collect())
    }
}

/// Refuses to wait for signatures on a plan that lacks some of the given sources or choices.
fn check_repetition(args: &RecoveryPlan, folder: &Folder, home: &Home) -> Result<(), Failure> {
    let mut sources = Sources::new(home.cluster().clone());
    let read = args.sources.iter().try_for_each(|path| sources.add(path));
    let (has_sources, dir) = (sources.are_in_plan(folder)?, word(folder.path()));
    // A recovery with its quorum cannot be given up, so nothing may stop it.
    if folder.recovery(home.cluster()).is_ok() {
        if read.is_err() || !has_sources {
            tell(format_args!(
                "WARNING: the plan in {dir} has its quorum, and goes on WITHOUT what these sources \
                 add. A further recovery can take them, with another --out"
            ));
        }
        return Ok(());
    }
    read?;
    let proposal = Proposal::read(folder, home)?;
    let planned = proposal.plan().choices();
    let has_choices = args.adopt.iter().all(|key| planned.adopted.contains(key))
        && args.revive.iter().all(|key| planned.revived.contains(key))
        && args.choose.iter().all(|id| planned.chosen.contains(id))
        && args.without.iter().all(|node| planned.without.iter().any(|n| n.get() == *node));
    if has_sources && has_choices {
        return Ok(());
    }
    Err(Failure::usage(format!(
        "{dir} has a plan that you signed without some of these sources or options. To go on with \
         that plan, leave them out. To plan with them, first make sure that it never reached its \
         quorum, and destroy all copies of its folder. Then add --anew --abandon {:.16}, and have \
         everybody join with the new invitations",
        proposal.hash().to_string()
    )))
}

/// Confirms each new node and coordinator by its code, and plans with their offers.
async fn write_plan(
    cx: &Context,
    args: &RecoveryLead,
    dir: &Path,
    meeting: &mut Meeting,
) -> Result<(), Failure> {
    let offers = tempfile::tempdir().map_err(|error| Failure::io("a temporary folder", &error))?;
    // A script that feeds the codes through a pipe has no answer to a further question.
    let asks = !args.yes && stdin().is_terminal();
    let mut plan = RecoveryPlan { out: Some(dir.into()), asks, ..args.plan.clone() };
    let (nodes, coordinators) =
        (meeting.guests(is_node), meeting.guests(|g| matches!(g, Guest::Coordinator(..))));
    let cards = meeting.collect(&coordinators, topic::CARD, coordinators.len()).await?;
    let arrived = meeting.collect(&nodes, topic::OFFER, nodes.len()).await?;
    eprintln!("All offers are here. Type each code as its administrator reads it to you.");
    for (node, offer) in arrived {
        let mut frames = Remains::default();
        frames.add_volume(&offer);
        let berths: Vec<SignedBerth> = frames.all().collect();
        let own = berths
            .first()
            .filter(|own| berths.len() == 1 && Guest::Node(Site::from(&own.body().entry)) == node);
        let own =
            own.ok_or_else(|| Failure::verification(format!("the offer is not that of {node}")))?;
        relay::confirm(&node, &[invitation::code(&offer_code(own, frames).0)])?;
        let path = offers.path().join(format!("{}.qvol", node.name()));
        std::fs::write(&path, offer).map_err(|error| Failure::io(path.display(), &error))?;
        plan.sources.push(path);
    }
    for (coordinator, bytes) in cards {
        relay::confirm(&coordinator, &[invitation::code(&bytes)])?;
        let (card, path) = (
            CoordinatorCard::from_bytes(&bytes).map_err(Failure::verification)?,
            offers.path().join("coordinator.card"),
        );
        text_file::write(&path, &armor::write(Title::COORDINATOR, &card))?;
        plan.coordinator_file.push(path);
    }
    // The plan is not in effect yet, which must not decide the exit code of the whole recovery.
    shown(effect::watch(|| Box::pin(plan::run(cx, &plan))).await.0?.report())
}

/// Returns the code of exactly what has arrived. Without its own manifest an offer has its berth's code,
/// which only an earlier release prints.
fn offer_code(berth: &SignedBerth, mut frames: Remains) -> Hash {
    let stated: Vec<Manifest> = frames.all().collect();
    frames.remove::<Manifest>();
    let actual = Manifest::new(berth.body().code(), &frames);
    if matches!(&stated[..], [only] if *only == actual) { actual.code() } else { actual.subject }
}

/// Returns the new roster's chain, once a quorum has signed the plan.
async fn collect_signatures(
    room: &mut Room,
    folder: &Folder,
    home: &Home,
    me: &PartyName,
) -> Result<Cluster, Failure> {
    send_own(room, folder.path(), me, &["plan.qvol", "{}.signed.qvol"])?;
    eprintln!("waiting for the other operators' signatures");
    loop {
        save(room, folder.path(), |topic| topic.ends_with(".signed.qvol")).await?;
        if let Ok(recovery) = folder.recovery(home.cluster()) {
            // Signers may have left by the time that a node asks for their files.
            let operators = recovery.cluster().roster().operators.iter();
            operators
                .map(|o| o.plain_name())
                .try_for_each(|name| send_own(room, folder.path(), &name, &["{}.signed.qvol"]))?;
            flush(room).await?;
            let hash = recovery.decree().hash().to_string();
            let (digits, more) = hash[..32].split_at(16);
            print_line(format_args!(
                "recovery {digits}: read it to every administrator and custodian, and then {more}"
            ))?;
            return Ok(recovery.cluster().clone());
        }
        tokio::time::sleep(timing::RECOVERY_POLL).await;
    }
}

/// Stores what nodes and custodians deal, until all nodes have, and enough custodians.
async fn collect_dealings(
    meeting: &mut Meeting,
    folder: &Folder,
    home: &Home,
) -> Result<(), Failure> {
    let mut open = meeting.guests(|guest| !matches!(guest, Guest::Operator(_)));
    let mut awaited = Awaited::default();
    while !open.is_empty() {
        let done = |letters: &Letters| {
            let (done, rest): (Vec<_>, Vec<_>) =
                open.iter().cloned().partition(|(_, key)| has_dealt(letters, *key));
            awaited.show(&open.iter().map(|(guest, _)| guest).collect::<Vec<_>>());
            (!done.is_empty()).then_some((done, rest))
        };
        let (done, rest) = meeting
            .room
            .wait(&|t| t == topic::DONE || t.ends_with(".dealt.qvol"), done)
            .await
            .map_err(failed)?;
        meeting.room.save_files(folder.path()).map_err(failed)?;
        done.iter().for_each(|(guest, _)| meeting.room.send(&topic::received(guest.name()), []));
        open = rest;
        if open.iter().all(|(guest, _)| matches!(guest, Guest::Custodian(..))) {
            let dealings = Dealings::read(folder, home.cluster())?;
            open.retain(|_| dealings.readiness().ready < dealings.readiness().versions);
        }
    }
    flush(&mut meeting.room).await?;
    // The last guests must find their receipts before a new coordinator ends its relay.
    tokio::time::sleep(2 * timing::RECOVERY_POLL).await;
    meeting.room.send(topic::END, []);
    flush(&mut meeting.room).await
}

/// Returns whether a guest has finished, and the files whose codes it names have arrived.
fn has_dealt(letters: &Letters, guest: PublicKey) -> bool {
    letters.get(&(guest, topic::DONE.into())).is_some_and(|named| {
        let own = letters.iter().filter(|((sender, _), _)| *sender == guest);
        let arrived: Vec<String> = own.map(|(_, file)| invitation::code(file)).collect();
        String::from_utf8_lossy(named).lines().all(|named| arrived.iter().any(|own| own == named))
    })
}

/// Waits until a new coordinator's service has taken the place of its `join`, which only relays. Both answer
/// at one address, but only the relay has the letters of that `join`.
async fn await_new_coordinator(meeting: &Meeting, host: &IdentityKey) -> Result<(), Failure> {
    for (coordinator, key) in meeting.guests(|guest| matches!(guest, Guest::Coordinator(..))) {
        eprintln!("waiting until {} is started", coordinator.name());
        let is_relay = |letters: &Letters| Some(letters.contains_key(&(key, topic::CARD.into())));
        loop {
            // A room remembers the letters that it has once fetched.
            let mut room = Room::open(host, &meeting.invitations).map_err(failed)?;
            if !room.wait(&|own| own == topic::CARD, is_relay).await.map_err(failed)? {
                break;
            }
            tokio::time::sleep(timing::RECOVERY_POLL).await;
        }
    }
    Ok(())
}

async fn run_on_new_nodes(
    cx: &Context,
    dir: &Path,
    cluster: &Cluster,
    room: &mut Room,
) -> Result<(), Failure> {
    for node in &cluster.roster().nodes {
        let mut is_told = false;
        while !relay::listens(&node.endpoint).await {
            if !std::mem::replace(&mut is_told, true) {
                eprintln!(
                    "waiting until {} is started; without it: quorate recovery run {} --allow-absent 1\n\
                     After that the other operators stop `join`, and confirm with a copy of that folder",
                    node.name,
                    word(dir)
                );
            }
            room.exchange(&|_| false).await.map_err(failed)?;
            tokio::time::sleep(timing::RECOVERY_POLL).await;
        }
    }
    // A new coordinator has none of the earlier letters.
    flush(room).await?;
    for attempt in 1.. {
        match run::run(cx, &RecoveryRun::new(dir)).await.and_then(|report| shown(report.report())) {
            Err(failure) if failure.code == code::NO_QUORUM && attempt < RUNS => {
                tell(format_args!("{failure}; trying again"))
            }
            result => return result,
        }
        tokio::time::sleep(timing::RECOVERY_POLL).await;
    }
    Ok(())
}

/// Takes the part of an operator whom the leader has invited: signs the plan, and later confirms access.
pub(crate) async fn sign(
    cx: &Context,
    args: &Join,
    invitation: &Invitation,
    room: &mut Room,
) -> Result<Report, Failure> {
    let (home, me, host) = (cx.home()?, invitation.guest.name(), invitation.host);
    eprintln!("waiting for the plan");
    let plan = room.letter(host, "file/plan.qvol").await.map_err(failed)?;
    // Each plan has a folder of its own, so that no file of an earlier one counts.
    let dir: PathBuf = home.dir().join(format!("recovery-{}", &invitation::code(&plan)[..4]));
    let is_plan = |topic: &str| topic == "file/plan.qvol" || topic.ends_with(".signed.qvol");
    let has_signature = |letters: &Letters| {
        letters
            .keys()
            .any(|(from, topic)| *from == host && topic.ends_with(".signed.qvol"))
            .then_some(())
    };
    room.wait(&is_plan, has_signature).await.map_err(failed)?;
    room.save_files(&dir).map_err(failed)?;
    if !dir.join(format!("{me}.signed.qvol")).exists() {
        let (folder, mut codes) = (Folder::new(&dir), Vec::new());
        let proposal = Proposal::read(&folder, &home)?;
        // Codes cover only the offers. Coordinators and the choice of keys rest on the leader's signature.
        if !proposal.is_signed_by(&folder, &host) {
            return Err(Failure::verification(
                "the plan that has arrived is not signed by the operator who invited you: nothing is signed",
            ));
        }
        for berth in proposal.plan().berths() {
            let own = proposal.plan().codes(berth);
            let spoken: Vec<_> = own.iter().map(|code| invitation::code(&code.0)).collect();
            let heard = relay::confirm(&Guest::Node(Site::from(&berth.entry)), &spoken)?;
            codes.push(own[heard].to_string());
        }
        let signing = RecoverySign::new(&dir, codes, args);
        // As in `write_plan`, only the confirmation decides the exit code.
        shown(effect::watch(|| async { sign::run(cx, &signing) }).await.0?.report())?;
    }
    send_own(room, &dir, me, &["{}.signed.qvol"])?;
    eprintln!("waiting until the keys are back; then you confirm who may use them");
    room.letter(host, CONFIRM).await.map_err(failed)?;
    save(room, &dir, |topic| {
        is_plan(topic) || topic.starts_with("file/confirm/") || topic.starts_with("file/refresh/")
    })
    .await?;
    let own = RecoveryConfirm::new(&dir, args.yes, false).choosing(&args.keep, &args.drop);
    let mut report = Box::pin(confirm::run(cx, &own)).await?.report();
    report.text = without_advice(&report);
    send_own(room, &dir, me, &["confirm/{}.qvol", "refresh/{}.qvol"])?;
    flush(room).await?;
    room.send(topic::DONE, []);
    flush(room).await?;
    Ok(report)
}

/// Sends those of an operator's files that exist. `{}` stands for the name.
fn send_own(
    room: &mut Room,
    dir: &Path,
    name: &PartyName,
    patterns: &[&str],
) -> Result<(), Failure> {
    let files = patterns.iter().map(|pattern| pattern.replace("{}", name.as_str()));
    files
        .filter(|file| dir.join(file).exists())
        .try_for_each(|file| room.send_file(dir, &file).map_err(failed))
}

async fn save(
    room: &mut Room,
    dir: &Path,
    wanted: impl Fn(&str) -> bool + Sync,
) -> Result<(), Failure> {
    room.wait(&wanted, |_| Some(())).await.map_err(failed)?;
    room.save_files(dir).map_err(failed)
}

fn shown(report: Report) -> Result<(), Failure> {
    tell(without_advice(&report));
    report.ends.map_or(Ok(()), Err)
}

/// Returns a step's text without its advice, which is for people who carry the folder.
fn without_advice(report: &Report) -> String {
    let is_advice = |line: &&str| report.ends.is_none() && line.starts_with("Next");
    report.text.lines().take_while(|line| !is_advice(line)).collect::<Vec<_>>().join("\n")
}

fn is_node(guest: &Guest) -> bool {
    matches!(guest, Guest::Node(_))
}

fn new_coordinator(text: &str) -> Result<Guest, String> {
    let (name, endpoint) = text.split_once('=').ok_or("expected NAME=HOST:PORT")?;
    Ok(Guest::Coordinator(
        PartyName::new(name).map_err(|e| e.to_string())?,
        Endpoint::new(endpoint).map_err(|e| e.to_string())?,
    ))
}
