//! Words the errors of a recovery in terms of commands and options.

use crate::{
    error::{Failure, code},
    io::output::count,
};
use quorate_client::{
    Error,
    recovery::{PlanError, RecoveryError},
};

impl From<RecoveryError> for Failure {
    fn from(error: RecoveryError) -> Self {
        let (code, advice) = match error {
            RecoveryError::Call(error) => return call(error),
            RecoveryError::Agent(error) => return error.into(),
            RecoveryError::LosesKeys(lost) => {
                return Self::usage(format!(
                    "nothing is signed: {} would be lost. Look for more disks, snapshots and backups, \
                     and plan with them; or say --accept-lost-keys",
                    count(lost, "key version", "key versions")
                ));
            }
            RecoveryError::Pledged { is_complete: true, .. } => (
                code::USAGE,
                "It has its quorum: finish it with `quorate recovery run`, or give its folder as a \
                 source of a new plan, which then follows it",
            ),
            RecoveryError::Pledged { .. } => (
                code::USAGE,
                "Finish that one; or give its fully signed folder as a source, so that the new plan \
                 follows it; or, if it never reached its quorum, destroy all copies of its folder and \
                 say --abandon with those 16 digits",
            ),
            RecoveryError::LosesSeal => (code::USAGE, LOST_SEAL),
            RecoveryError::Unconfirmed(_) => (
                code::USAGE,
                "Nothing is signed. Ask each administrator for the code that `quorate-node recovery \
                 prepare` or `join` has printed, and give them with --node-codes. If a code still \
                 differs, the plan names a node that is not theirs, or lacks a part of their offer",
            ),
            RecoveryError::Undecided(_) => (
                code::USAGE,
                "Nothing is signed. Ask the other operators, and repeat this command with --keep ID \
                 or --drop ID for each",
            ),
            RecoveryError::IncompleteBackup(_) => (
                code::VERIFICATION,
                "Nothing is signed. Add another copy to the sources. If there is none, remove \
                 fetched.qvol from the backup, and review the access and the restrictions with care",
            ),
            RecoveryError::OtherBackup(_) => (
                code::VERIFICATION,
                "Nothing is signed. The plan's copy is of another time, or has lost a part: plan with \
                 the copy that has this code",
            ),
            RecoveryError::OlderBackup { .. } => (
                code::VERIFICATION,
                "Nothing is signed. Plan with the newer copy. If that is lost, say \
                 --accept-older-backup, and review the access and the restrictions with care",
            ),
            RecoveryError::Plan(PlanError::LostSeal(_)) => (code::USAGE, LOST_SEAL),
            RecoveryError::Untimely(_) => (code::FAILED, EXPIRED),
            RecoveryError::AwaitsDealers => (
                code::NO_QUORUM,
                "Nothing was changed. Copy the awaited .dealt.qvol files into the folder, and run this \
                 command again. If custodians have lost their seeds, plan again without the backup",
            ),
            RecoveryError::NothingBack => (
                code::FAILED,
                "Nothing was enabled. Keep every disk, snapshot and seed, and run `quorate recovery \
                 run` first",
            ),
            RecoveryError::Refused(_) => (
                code::REFUSED,
                "Mend that and run this command again, or stop such a node and say --allow-absent K",
            ),
            RecoveryError::Unproven(_) => (
                code::NO_QUORUM,
                "Nothing was enabled. Start the new nodes, run `quorate recovery run`, and confirm again",
            ),
            RecoveryError::Plan(ref error) => plan(error),
            RecoveryError::Exists(_) | RecoveryError::NotOperator => return Self::usage(error),
            _ => return Self::new(error),
        };
        Self::with_code(code, format!("{error}. {advice}"))
    }
}

fn plan(error: &PlanError) -> (u8, &'static str) {
    match error {
        PlanError::Nothing => (
            code::NO_QUORUM,
            "Add the backup folder or further disks. `quorate recovery plan` without --out is a guide",
        ),
        PlanError::NoBerth(_) => (
            code::USAGE,
            "Its administrator runs `quorate-node recovery prepare --home NEW --out FILE`; give FILE \
             as a source, or leave the node out with --without NODE",
        ),
        PlanError::Unsigned { .. } => {
            (code::USAGE, "Another operator runs `quorate recovery sign`")
        }
        PlanError::Stale(_) => {
            (code::FAILED, "Plan again, with this home's roster.json among the sources")
        }
        PlanError::Differs => (code::VERIFICATION, "Do not sign it; ask its author for a new plan"),
        PlanError::Incomplete(_) => {
            (code::VERIFICATION, "Nothing is signed. Have its administrator send it again")
        }
        PlanError::Clash(_) => (code::USAGE, "Nothing is signed. Say which with --choose ID"),
        PlanError::NoPlan => {
            (code::USAGE, "Name the folder that `quorate recovery plan --out` wrote")
        }
        _ => (code::USAGE, "See `quorate recovery plan --help`"),
    }
}

fn call(error: Error) -> Failure {
    let advice = match error {
        Error::NoQuorum { .. } => Some(
            "start the new nodes from their new homes and repeat the command; `recovery run \
             --allow-absent K` goes on without K of them",
        ),
        Error::Party { .. } => Some(
            "start the new nodes and a coordinator (a new one needs the recovery's roster.json), or \
             repeat the command with --direct",
        ),
        _ => None,
    };
    let mut failure = Failure::from(error);
    failure.details.advice = advice.or(failure.details.advice);
    failure
}

const LOST_SEAL: &str = "Plan with a newer disk, backup or home among the sources; or say \
    --accept-lost-seal, and review the access with care";
const EXPIRED: &str = "Check the clock. After 30 days a recovery needs new offers and a new plan, \
                       with this folder among its sources";
