//! Extends a key's refresh schedule to the version that `key rotate` creates.
//!
//! That takes a second order, because a reshare names the version's public key.

use super::rotate::KeyRotate;
use crate::{
    commands::share::{
        moves::ShareHow,
        single::{MoveReport, move_key},
    },
    error::Failure,
    ordering::{OrderOut, effect},
    render,
};
use quorate_client::{Operator, admin::Change};
use quorate_types::{Repeat, VerifiedKey};

/// The advice for a rotation that other operators have yet to sign.
pub(crate) const LATER: &str = "the key's refresh schedule goes on; once the version exists, \
                                `quorate share schedule --ended` extends it to that version";

/// The schedule that a new version has got, or the reason why it has none.
pub(super) type Covered = Result<Repeat, Failure>;

/// Orders the schedule for a new version.
pub(super) async fn cover(
    operator: &Operator,
    key: &VerifiedKey,
    repeat: Option<Repeat>,
    args: &KeyRotate,
) -> Option<Covered> {
    let repeat = repeat?;
    // The dealer of an RSA key waits for the other signatures, and so gets here alone.
    if key.order().import().is_some() && operator.cluster().roster().quorum > 1 {
        return Some(Err(Failure::new("that needs the other operators too")));
    }
    let (name, version) = (&key.create().name, key.create().version);
    let how = ShareHow {
        version: Some(version.get()),
        allow_absent: u16::from(args.new.allow_absent).into(),
        allow_absent_once: args.allow_absent_once,
        // The operator has just accepted the same committee and `q` for the version itself.
        yes: true,
        order: OrderOut { order_out: None, order_days: 1 },
        ..ShareHow::default()
    };
    let moved = move_key(operator, name.as_str(), &how, &Change::Schedule(repeat)).await;
    let note = |e: &Failure| effect::note(e.code, "the new version's schedule is not in effect");
    Some(moved.inspect_err(note).and_then(|report| match report {
        MoveReport::Pending(next) => Err(Failure::new(next)),
        _ => Ok(repeat),
    }))
}

pub(super) fn line(key: &VerifiedKey, covered: &Covered) -> String {
    let version = key.create().version;
    match covered {
        Ok(repeat) => format!(
            "version {version} is refreshed too: every {} until {}",
            render::span(repeat.every),
            render::time(repeat.until)
        ),
        Err(failure) => format!(
            "version {version} is NOT COVERED by the key's refresh schedule ({failure}): `quorate \
             share schedule --ended`"
        ),
    }
}
