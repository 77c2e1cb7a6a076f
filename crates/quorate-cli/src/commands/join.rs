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
