//! `quorate ca crl`, with its guards against a list that undoes revocations.

use super::{
    Signer, Signing, logged, read,
    records::{LastList, Place, Reason, Records, Revocation, Revocations, overtaken, serial_text},
};
use crate::{
    context::Context,
    error::Failure,
    io::{
        destination::{Content, is_terminal, protect_input, replaced_file},
        output::Output,
    },
    render,
    time::now,
};
use clap::Args;
use quorate_client::{
    Key, Millis,
    x509::{Authority, MAX_BUNDLE, MAX_LIST, RevocationList, Scope},
};
use serde_json::json;
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

#[derive(Debug, Clone, Args)]
pub struct CaCrl {
    #[command(flatten)]
    signing: Signing,
    /// The certificate of the CA's key
    #[arg(long, value_name = "FILE")]
    issuer: PathBuf,
    /// Days until the next list is due; verifiers refuse this one afterwards
    #[arg(long, value_name = "N", default_value_t = 7)]
    days: u32,
    /// Write DER instead of PEM, as the address in certificates must serve it
    #[arg(long)]
    der: bool,
    /// An earlier list of this key, whose revocations are taken over; so is one at --out (repeat)
    #[arg(long, value_name = "FILE")]
    previous: Vec<PathBuf>,
    /// Confirm that the CA has signed no list yet; not needed after `ca root` with these records
    #[arg(long)]
    first: bool,
    /// Sign although revocations may be lost: an earlier list is partial, or the nodes' logs show one
    /// that is not given, or cannot rule one out
    #[arg(long)]
    accept_incomplete: bool,
    #[command(flatten)]
    place: Place,
}

pub(super) async fn run(cx: &Context, args: &CaCrl) -> Result<(), Failure> {
    let out = args.signing.out.as_deref();
    protect_input(Some(&args.issuer), out)?;
    if args.der && (cx.output == Output::Json || is_terminal(out)) {
        return Err(Failure::usage("--der is binary: use --out FILE, and no --output json"));
    }
    let authority = read(Some(&args.issuer), MAX_BUNDLE, Authority::parse)?;
    let mut signer = Signer::open(cx, &args.signing).await?;
    let records = Records::find(cx, &args.place, &signer.client, &signer.key)?;
    // A list from the wrong machine would make every revoked certificate valid again.
    // An imported key may have signed lists before any root was made here.
    let began_here =
        records.origin().await?.is_some() && signer.key.verified().order().import().is_none();
    let is_new = !began_here && records.last_list().await?.is_none() && !args.first;
    if is_new && earlier_files(args).is_empty() {
        return Err(Failure::usage(format!(
            "{records} records no earlier list: name the authority's records with --records, or its \
             last list with --previous; if it has never signed one, say --first"
        )));
    }
    let _turn = records.take_turn().await?;
    signer.output.contend(Content::Public)?;
    let Signer { client, key, context, output } = &signer;
    let own = records.revocations().await?;
    let mut revocations = own.clone();
    let mut left = records.left_behind(cx).await?;
    left.retain(|serial, _| !revocations.contains_key(serial));
    records.revoke(&left, None).await?;
    revocations.append(&mut left);
    let recorded = records.last_list().await?;
    let last = recorded.unwrap_or_default();
    let output_state = || replaced_file(out).map(|file| (file.len(), file.modified().ok()));
    let replaced = output_state();
    let mut given = BTreeSet::new();
    for file in earlier_files(args) {
        let earlier = read_earlier(args, file, key)?;
        given.insert(earlier.number);
        take_over(&earlier, &records, &mut revocations).await?;
    }
    // The records' origin is no start for the search, because a root can be made again.
    let search = logged::lists_after(client, key, recorded.map(|last| last.at), &given).await;
    let risk = risk(&search, &records, [&own, &revocations]);
    if let Some(Risk { finding, remedy }) = risk.as_ref().filter(|_| !args.accept_incomplete) {
        return Err(Failure::usage(format!("{finding}: {remedy}")));
    }

    let at = now();
    // The time keeps the numbers rising when the records are restored from a copy.
    let known = given.into_iter().fold(last.number, u64::max);
    let number = at.0.max(known.saturating_add(1));
    let mut list = RevocationList::new(number);
    list.days = args.days;
    list.allows_digest = true;
    let listed = revocations.iter().filter(|(_, entry)| !has_lapsed(entry, last.at.min(at)));
    list.revoked.extend(listed.map(|(serial, revocation)| revocation.to_entry(serial)));
    let client = client.with_claims(logged::claims(number, &revocations));
    let document = client.revocation_list(key, &authority, &list, context).await?;
    if let Some(Risk { finding, .. }) = risk {
        eprintln!("warning: {finding}");
    }
    if is_new {
        eprintln!(
            "warning: {records} has recorded no list before. If the authority has records elsewhere, \
             this list may lack their newest revocations: name them with --records, and sign again"
        );
    }
    // A crash before this leaves a list that nobody has, and one after it a gap in the numbers.
    let next_update = at.plus(u64::from(args.days) * Millis::DAY);
    let new = LastList { number, at, next_update };
    let rivals = output.rivals();
    records.note_list(new, recorded, &revocations).await?;
    // No transaction spans the records and the output. A command that has noted an earlier list may
    // be stalled just before its rename, which fails once its temporary file is gone.
    for rival in rivals {
        let _ = fs::remove_file(rival);
    }
    if output_state() != replaced {
        return Err(overtaken("the file of --out"));
    }
    let written = if args.der {
        signer.write_bytes(document.der())
    } else {
        let revoked = list.revoked.len();
        let facts = json!({ "number": number, "revoked": revoked, "next_update": next_update.0 });
        signer.write(cx, &document, facts)
    };
    // Nothing takes back a list that has gone to a stream.
    if records.last_list().await? == Some(new) { written } else { Err(overtaken(&records)) }
}

/// Returns `--previous`, and the file that the new list replaces.
fn earlier_files(args: &CaCrl) -> Vec<&Path> {
    let out = args.signing.out.as_deref();
    let replaced = out.filter(|_| replaced_file(out).is_some_and(|old| old.len() > 0));
    args.previous.iter().map(PathBuf::as_path).chain(replaced).collect()
}

fn read_earlier(args: &CaCrl, path: &Path, key: &Key) -> Result<RevocationList, Failure> {
    let public = key.verifying_key()?;
    let (list, scope) = read(Some(path), MAX_LIST, |file| {
        // The file may be the result of `--output json`.
        let json = serde_json::from_slice::<serde_json::Value>(file).unwrap_or_default();
        RevocationList::parse_with_scope(json["pem"].as_str().map_or(file, str::as_bytes), &public)
    })?;
    if let Scope::Partial(reason) = scope
        && !args.accept_incomplete
    {
        return Err(Failure::usage(format!(
            "{} {reason}, and the new list would undo the revocations on any other: give each of the \
             authority's current lists with --previous, and then say --accept-incomplete",
            path.display()
        )));
    }
    Ok(list)
}

/// Records the entries that `revocations` lack, and adds them.
async fn take_over(
    earlier: &RevocationList,
    records: &Records,
    revocations: &mut Revocations,
) -> Result<(), Failure> {
    let (mut new, now) = (Revocations::new(), now());
    for entry in &earlier.revoked {
        let (at, reason) = (entry.at.min(now), Reason::from_entry(entry));
        new.insert(serial_text(&entry.serial), Revocation { at, reason, not_after: None });
    }
    new.retain(|serial, _| !revocations.contains_key(serial));
    let certificates = records.certificates(&new.keys().cloned().collect::<Vec<_>>()).await?;
    for (serial, revocation) in &mut new {
        revocation.not_after = certificates.get(serial).map(|certificate| certificate.not_after);
    }
    records.revoke(&new, None).await?;
    revocations.append(&mut new);
    Ok(())
}

/// A reason why the new list may undo a published revocation.
struct Risk {
    finding: String,
    remedy: &'static str,
}

/// Compares the logged lists with the revocations, before and after this command has added any.
fn risk(search: &logged::Search, records: &Records, known: [&Revocations; 2]) -> Option<Risk> {
    // The newest may be a failed attempt from these records, so all count. So does the records' own
    // last list, which shows if they have lost an entry since.
    let mut lists = search.lists.iter().rev();
    if let Some(list) = lists.find(|list| !known.iter().any(|known| list.is_made_from(known))) {
        return Some(Risk {
            finding: format!(
                "the nodes have signed list {} at {}, whose revocations {records} may lack",
                list.number,
                render::time(list.at)
            ),
            remedy: "give that list with --previous, or name newer records with --records; if both \
                     are lost, say --accept-incomplete",
        });
    }
    let doubt = search.doubt.as_ref()?;
    Some(Risk {
        finding: format!(
            "the nodes' logs cannot show that the records know the last list ({doubt})"
        ),
        remedy: "try again once they can be read, or give the newest published list with \
                 --previous and say --accept-incomplete",
    })
}

/// Returns whether an entry has been on a list after its certificate's end (RFC 5280, §3.3).
fn has_lapsed(revocation: &Revocation, last_list: Millis) -> bool {
    revocation.not_after.is_some_and(|end| end.max(revocation.at) < last_list)
}
