//! `quorate join`: finds the part that an invitation gives to an operator or a custodian.

use super::{
    custodian, found, recovery,
    relay::{Join, failed},
};
use crate::{context::Context, error::Failure, io::output::Report, time::now};
use quorate_rpc::room::Room;
use quorate_types::invitation::{Guest, Invitation, Occasion};

pub(crate) async fn run(cx: &Context, args: &Join) -> Result<Report, Failure> {
    let invitation = Invitation::from_text(&args.invitation, now()).map_err(Failure::usage)?;
    check_effect(args, &invitation)?;
    let room = &mut Room::enter(&invitation).map_err(failed)?;
    match (&invitation.guest, invitation.occasion) {
        (Guest::Operator(_), Occasion::Founding) => {
            Box::pin(found::sign(cx, args, &invitation, room)).await
        }
        (Guest::Operator(_), Occasion::Recovery) => {
            Box::pin(recovery::relay::sign(cx, args, &invitation, room)).await
        }
        (Guest::Custodian(name, place), Occasion::Founding) => {
            Box::pin(custodian::founding::join(cx, args, &invitation, (name, place), room)).await
        }
        (Guest::Custodian(..), Occasion::Recovery) => {
            custodian::relay::deal(&invitation, args, room).await
        }
        (guest, _) => Err(Failure::usage(guest.elsewhere())),
    }
}

/// Refuses an option that belongs to another part than the invitation gives.
fn check_effect(args: &Join, invitation: &Invitation) -> Result<(), Failure> {
    let is_custodian = matches!(invitation.guest, Guest::Custodian(..));
    let is_recovery = invitation.occasion == Occasion::Recovery;
    let founder = (!is_custodian && !is_recovery, "an operator in a bootstrap");
    let signer = (!is_custodian && is_recovery, "an operator in a recovery");
    let options = [
        ("passphrase", args.identity.passphrase, founder),
        ("ssh-key", args.identity.ssh_key.is_some(), founder),
        ("paper", args.paper.is_some(), (is_custodian, "a custodian")),
        ("new-seed", args.new_seed, (is_custodian && !is_recovery, "a custodian in a bootstrap")),
        (
            "roster",
            args.roster.is_some(),
            (is_custodian && is_recovery, "a custodian in a recovery"),
        ),
        ("accept-lost-keys", args.accept_lost_keys, signer),
        ("accept-lost-seal", args.accept_lost_seal, signer),
        ("accept-older-backup", args.accept_older_backup, signer),
        ("abandon", args.abandon.is_some(), signer),
        ("backup-code", !args.backup_code.is_empty(), signer),
        ("keep", !args.keep.is_empty(), signer),
        ("drop", !args.drop.is_empty(), signer),
    ];
    match options.into_iter().find(|(_, is_stated, (fits, _))| *is_stated && !fits) {
        Some((option, _, (_, part))) => {
            Err(Failure::usage(format!("--{option} has no effect: it is for {part}")))
        }
        None => Ok(()),
    }
}
