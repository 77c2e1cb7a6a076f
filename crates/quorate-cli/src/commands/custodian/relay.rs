//! A custodian's `quorate join` in a recovery.

use super::{
    deal::{self, CustodianDeal},
    seed::SeedSource,
};
use crate::{
    commands::relay::{Join, failed, flush},
    error::Failure,
    io::output::{Render, Report},
};
use quorate_rpc::room::{Letters, Room, topic};
use quorate_types::invitation::{Invitation, code};

pub(crate) async fn deal(
    invitation: &Invitation,
    join: &Join,
    room: &mut Room,
) -> Result<Report, Failure> {
    eprintln!("waiting until the operators have signed the recovery");
    room.letter(invitation.host, topic::ROSTER).await.map_err(failed)?;
    room.wait(&|topic| topic == "file/plan.qvol" || topic.ends_with(".signed.qvol"), |_| Some(()))
        .await
        .map_err(failed)?;
    let folder = tempfile::tempdir().map_err(|error| Failure::io("a temporary folder", &error))?;
    room.save_files(folder.path()).map_err(failed)?;
    let args = CustodianDeal {
        dir: folder.path().into(),
        seed: SeedSource { paper: join.paper.clone() },
        roster: join.roster.clone(),
        consent: None,
    };
    let dealt = deal::run_asking(&args, |restore| {
        let question =
            "The 16 digits of the recovery, as an operator whom you know reads them to you";
        let fits = |typed: &str| restore.check_digits(typed).is_ok();
        quorate_host::ask::recovery_digits(question, fits).map_err(Failure::verification)
    })?;
    let name = dealt.dealt.file.file_name().unwrap_or_default().to_string_lossy().into_owned();
    room.send_file(folder.path(), &name).map_err(failed)?;
    flush(room).await?;
    room.send(topic::DONE, code(&std::fs::read(&dealt.dealt.file).map_err(failed)?));
    // The leader stops collecting once it has enough dealings, and then sends no further receipt.
    let receipt = topic::received(invitation.guest.name());
    let outcome = |letters: &Letters| {
        let has = |topic: &str| letters.contains_key(&(invitation.host, topic.to_owned()));
        (has(&receipt) || has(topic::END)).then(|| has(&receipt))
    };
    let is_wanted = |topic: &str| topic == receipt || topic == topic::END;
    let text = if room.wait(&is_wanted, outcome).await.map_err(failed)? {
        format!("The operators have your dealing of {} key versions.", dealt.dealt.versions)
    } else {
        "The operators have enough dealings, and collect no more.".to_owned()
    };
    Ok(Report { text, ..dealt.report() })
}
