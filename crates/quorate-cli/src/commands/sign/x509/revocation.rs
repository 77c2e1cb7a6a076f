//! `quorate ca revoke`.

use super::{
    read,
    records::{Place, Reason, Records, Revocation, serial_text},
};
use crate::{context::Context, error::Failure, io::output::Report, render, time::now};
use clap::Args;
use quorate_client::{
    Key,
    x509::{Authority, MAX_BUNDLE, Summary},
};
use serde_json::json;
use std::path::PathBuf;

#[derive(Debug, Clone, Args)]
pub struct CaRevoke {
    /// The certificate's file, or its serial number in hexadecimal digits
    #[arg(value_name = "FILE|SERIAL")]
    certificate: PathBuf,
    /// The name of the CA's key
    #[arg(long)]
    key: String,
    /// The certificate of the CA's key, to revoke a file that the records lack
    #[arg(long, value_name = "FILE")]
    issuer: Option<PathBuf>,
    /// Revoke a serial number that the records lack; it stays on the CRLs permanently
    #[arg(long, conflicts_with = "issuer")]
    unrecorded: bool,
    /// The reason that revocation lists state (default: none)
    #[arg(long, value_enum, value_name = "WORD")]
    reason: Option<Reason>,
    #[command(flatten)]
    place: Place,
}

pub(super) async fn revoke(cx: &Context, args: &CaRevoke) -> Result<Report, Failure> {
    let client = cx.client()?;
    let key = client.signing_key(&args.key).await?;
    let records = Records::find(cx, &args.place, &client, &key)?;
    let (serial, certificate) = identify(args, &key, &records).await?;
    let is_root = match &certificate {
        Some(certificate) => is_own_root(certificate, &key, &records).await?,
        None => false,
    };
    if is_root && !matches!(args.reason, Some(Reason::CaCompromise)) {
        return Err(Failure::usage(format!(
            "{serial} is the root of {} itself, and a revocation cannot be undone. If you mean it, \
             say --reason ca-compromise, and remove the root from all verifiers",
            key.name()
        )));
    }
    let _turn = records.take_turn().await?;
    let earlier = records.revocation(&serial).await?;
    // A second revocation can correct the reason. The first time stays.
    let revocation = Revocation {
        at: earlier.as_ref().map_or_else(now, |earlier| earlier.at),
        reason: args.reason.or(earlier.and_then(|earlier| earlier.reason)),
        // A renewed root can keep its serial number, and outlive this certificate.
        not_after: certificate
            .as_ref()
            .filter(|_| !is_root)
            .map(|certificate| certificate.not_after),
    };
    records.revoke(&[(serial.clone(), revocation)].into(), earlier).await?;
    let subject = certificate.map(|certificate| certificate.subject);
    let text = format!(
        "{serial} ({}) is recorded as revoked since {}\nverifiers learn of it only from the next \
         list: publish that of `quorate ca crl`",
        subject.as_deref().unwrap_or("unrecorded"),
        render::time(revocation.at)
    );
    let reason = revocation.reason.map(Reason::word);
    let at = revocation.at.0;
    Ok(Report::new(
        text,
        json!({ "serial": serial, "subject": subject, "revoked_at": at, "reason": reason }),
    ))
}

/// Returns whether the key has issued a recorded certificate to itself.
async fn is_own_root(certificate: &Summary, key: &Key, records: &Records) -> Result<bool, Failure> {
    if !certificate.is_authority {
        return Ok(false);
    }
    let itself = records.certificate(&serial_text(&certificate.serial), Authority::parse).await?;
    let public = key.verifying_key()?;
    Ok(itself.is_some_and(|itself| itself.is_issuer(&public, certificate)))
}

/// Returns the serial number to revoke, and its certificate if that is known.
async fn identify(
    args: &CaRevoke,
    key: &Key,
    records: &Records,
) -> Result<(String, Option<Summary>), Failure> {
    let unrecorded = |serial: &str, cure: &str| {
        let name = key.name();
        Failure::usage(format!("{records} records no certificate {serial} of {name}: {cure}"))
    };
    let typed = args.certificate.to_str().and_then(parse_serial);
    if let Some(serial) = typed.filter(|_| !args.certificate.is_file()) {
        let certificate = records.certificate(&serial, Summary::parse).await?;
        // A mistyped number would leave the real certificate valid.
        if certificate.is_none() && !args.unrecorded {
            return Err(unrecorded(&serial, "check the number, or say --unrecorded"));
        }
        return Ok((serial, certificate));
    }
    let certificate = read(Some(&args.certificate), MAX_BUNDLE, Summary::parse)?;
    if !matches!(certificate.serial[..], [0..0x80, ..]) || certificate.serial.len() > MAX_SERIAL {
        return Err(Failure::new(
            "a list can state only a positive serial number of up to 32 bytes",
        ));
    }
    let serial = serial_text(&certificate.serial);
    if let Some(recorded) = records.certificate(&serial, Summary::parse).await? {
        return Ok((serial, Some(recorded)));
    }
    let Some(issuer) = &args.issuer else {
        return Err(unrecorded(&serial, "if it was issued elsewhere, add --issuer FILE"));
    };
    let authority = read(Some(issuer), MAX_BUNDLE, Authority::parse)?;
    if !authority.is_issuer(&key.verifying_key()?, &certificate) {
        return Err(Failure::new(format!("{serial} has another issuer than {}", key.name())));
    }
    Ok((serial, Some(certificate)))
}

/// Reads a serial number as OpenSSL, keytool and Windows print it.
fn parse_serial(text: &str) -> Option<String> {
    let text = text.trim().trim_start_matches("serial=").trim_start_matches("0x");
    let digits = text.replace([':', ' '], "");
    let bytes = hex::decode(format!("{}{digits}", "0".repeat(digits.len() % 2))).ok()?;
    (1..=MAX_SERIAL).contains(&bytes.len()).then(|| serial_text(&bytes))
}

/// The most bytes of a serial number. RFC 5280 allows 20, and some authorities exceed that.
const MAX_SERIAL: usize = 32;
