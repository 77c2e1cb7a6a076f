//! `quorate order show|sign DIR`: reviews and signs the orders of many keys together.

use super::file::{OrderShow, OrderSign};
use crate::{
    commands::review::{ask, cautions, summary::Summary},
    context::{Context, require_operator},
    error::Failure,
    io::output::{Render, Report, count, joined},
    ordering::{self, effect, ordering},
};
use quorate_client::{board::Papers, ordering::Review};
use quorate_types::SignedOrder;
use serde_json::json;
use std::path::{Path, PathBuf};

/// Maximum number of orders in a directory, far above any cluster's number of keys.
const MAX_FILES: usize = 100_000;
/// Maximum number of invalid orders to list.
const SHOWN: usize = 10;

/// Returns the files of a directory by name, and their orders.
///
/// # Errors
/// Fails if none exists, or one of its `.order` files is damaged.
pub(super) fn read(dir: &Path) -> Result<(Vec<PathBuf>, Vec<SignedOrder>), Failure> {
    let failed = |e: std::io::Error| Failure::io(dir.display(), &e);
    let mut files = Vec::new();
    for entry in std::fs::read_dir(dir).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        // macOS keeps a file's attributes in `._NAME` on the sticks and archives that carry orders.
        let is_sidecar = quorate_host::stray::is_litter(&path);
        if path.extension().is_some_and(|e| e == "order") && !is_sidecar && path.is_file() {
            files.push(path);
        }
        // Checked inside the loop, so that a huge directory is refused early.
        if files.len() > MAX_FILES {
            return Err(Failure::usage(format!("{}: more than {MAX_FILES} orders", dir.display())));
        }
    }
    if files.is_empty() {
        return Err(Failure::usage(format!("{}: no file NAME.order is there", dir.display())));
    }
    files.sort();
    files.into_iter().map(|file| ordering::read(&file).map(|(order, _)| (file, order))).collect()
}

pub(crate) async fn show(cx: &Context, args: &OrderShow) -> Result<Report, Failure> {
    let (operator, (files, orders)) = (cx.up_to_date().await?, read(&args.file)?);
    let review = ordering(&operator).review(Papers::Orders(orders)).await;
    let summary = Summary::new(&review);
    let lines = [vec![summary.text()], cautions(&review), faults(&files, &review)].concat();
    Ok(Report::new(lines.join("\n"), summary.json()))
}

/// Signs all orders after one question. An invalid one prevents all signatures; a stale one is marked,
/// and refused at its submission.
pub(crate) async fn sign(cx: &Context, args: &OrderSign) -> Result<Report, Failure> {
    let (operator, (files, orders)) = (cx.up_to_date().await?, read(&args.file)?);
    let (ordering, total) = (ordering(&operator), orders.len());
    let review = ordering.review(Papers::Orders(orders.clone())).await;
    let faults = faults(&files, &review).join("\n");
    if !faults.is_empty() {
        return Err(Failure::usage(faults + "\nnothing is signed: take them out of the directory"));
    }
    require_operator(&operator)?;
    let (summary, needed) = (Summary::new(&review), usize::from(review.cluster.roster().quorum));
    let question = format!("Sign {}", count(total, "order", "orders"));
    ask(&[vec![summary.text()], cautions(&review)].concat(), &question, args.yes)?;
    let (mut newly, mut ready) = (0, 0);
    for (file, mut order) in files.iter().zip(orders) {
        let (is_new, papers) = (ordering.sign_order(&mut order)?, Papers::Orders(vec![order]));
        if is_new {
            ordering::rewrite(file, &papers)?;
            newly += 1;
        }
        ready += usize::from(papers.signers(&review.cluster).0.len() >= needed);
    }
    effect::note_unsubmitted(review.papers(), None);
    let (signatures, dir) = (count(needed, "signature", "signatures"), args.file.display());
    let rest = match ready {
        _ if ready == total => {
            format!("all have the {signatures} needed; next: quorate order submit {dir}")
        }
        1 => format!("1 of {total} has the {signatures} needed"),
        _ => format!("{ready} of {total} have the {signatures} needed"),
    };
    let (signed, already) = (count(newly, "order", "orders"), count(total - newly, "was", "were"));
    let json =
        joined([summary.json(), json!({ "signed": newly, "ready": ready, "needed": needed })]);
    Ok(Report::new(format!("{signed} signed, {already} already; {rest}"), json))
}

fn faults(files: &[PathBuf], review: &Review) -> Vec<String> {
    let mut faults = files.iter().zip(&review.orders).filter_map(|(file, reviewed)| {
        Some(format!("{}: {}", file.file_name()?.display(), reviewed.objection.as_ref()?))
    });
    let mut lines: Vec<String> = faults.by_ref().take(SHOWN).collect();
    let more = faults.count();
    lines.extend((more > 0).then(|| format!("and {more} more that cannot be carried out")));
    lines
}
