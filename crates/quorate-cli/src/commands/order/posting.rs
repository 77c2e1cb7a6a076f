//! `quorate order show|sign|submit` for the file of an order that lives on the board.

use crate::{
    context::Context,
    failure::Failure,
    io::{output::Report, prompt::confirmed, text_file},
    ordering::posting::{Outcome, post},
    render,
    time::now,
};
use quorate_board::{SignedPosting, VerifiedPosting, posting::TITLE};
use quorate_client::Operator;
use quorate_crypto::hash::Label;
use quorate_types::{Cluster, armor};
use serde_json::json;
use std::path::Path;

/// Returns whether a file has a posting. A stream is not read, since it could not be read again.
pub(super) fn is_posting(file: &Path) -> bool {
    let begin = format!("-----BEGIN {}-----", TITLE.0);
    file.is_file() && text_file::read(file).is_ok_and(|text| text.contains(&begin))
}

fn read(file: &Path, cluster: &Cluster) -> Result<VerifiedPosting, Failure> {
    let signed: SignedPosting = text_file::read_armored(TITLE, file)?;
    VerifiedPosting::verify(cluster, &signed)
        .map_err(|error| Failure::verification(format!("{}: {error}", file.display())))
}

pub(super) async fn show(cx: &Context, file: &Path) -> Result<Report, Failure> {
    let cluster = cx.up_to_date().await?.cluster();
    let posting = read(file, &cluster)?;
    let (mut lines, needed) =
        (render::postings::lines(&posting, &cluster), cluster.roster().quorum);
    lines.push(format!("  {} of the {needed} operators needed", posting.operators().len()));
    let objection = posting.posting().check_fresh(now()).err().map(|error| error.to_string());
    lines.extend(objection.iter().map(|reason| format!("  WILL BE REFUSED: {reason}")));
    let signers = posting.operators().iter().map(|key| render::postings::signer(&cluster, key));
    let json = json!({
        "hash": posting.hash().to_string(), "says": lines, "needed": needed,
        "signed_by": signers.collect::<Vec<_>>(), "objection": objection,
    });
    Ok(Report::new(lines.join("\n"), json))
}

pub(super) async fn sign(cx: &Context, file: &Path, yes: bool) -> Result<Report, Failure> {
    let operator = cx.up_to_date().await?;
    let cluster = operator.cluster();
    let posting = read(file, &cluster)?;
    check(&operator, &posting)
        .map_err(|why| Failure::usage(format!("nothing is signed: {why}")))?;
    // Printed even with `--yes`, so that a script's log records what it signed.
    eprintln!("{}", render::postings::lines(&posting, &cluster).join("\n"));
    if !yes && !confirmed("Sign this order? [y/N] ")? {
        return Err(Failure::new("not signed"));
    }
    let mut signed = posting.signed().clone();
    operator.sign(&mut signed.0, Label::SIG_POSTING)?;
    text_file::write(file, &armor::write(TITLE, &signed))?;
    let signed = VerifiedPosting::verify(&cluster, &signed).map_err(Failure::verification)?;
    let (signatures, needed) = (signed.operators().len(), cluster.roster().quorum);
    let json = json!({ "signatures": signatures, "needed": needed });
    Ok(Report::new(format!("signed: {signatures} of {needed}"), json))
}

fn check(operator: &Operator, posting: &VerifiedPosting) -> Result<(), String> {
    let own = operator.identity().public();
    if !operator.cluster().roster().is_operator(&own) && !posting.notice().parties().contains(&own)
    {
        return Err("this home's key is no operator's of the cluster".into());
    }
    posting.posting().check_fresh(now()).map_err(|error| error.to_string())
}

pub(super) async fn submit(cx: &Context, file: &Path) -> Result<Outcome, Failure> {
    let operator = cx.up_to_date().await?;
    post(&operator, read(file, &operator.cluster())?.signed()).await
}
