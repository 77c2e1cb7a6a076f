//! `quorate cluster operator hardware`: the next roster, in which an operator has another SSH key.

use super::roster::{Changing, change_as, report::RosterReport};
use crate::{commands::party::keygen::read_ssh_key, context::Context, error::Failure};
use clap::Args;
use quorate_client::{admin::NewOperator, ssh_agent::SshAgent};
use quorate_types::OperatorCard;
use std::path::PathBuf;

#[derive(Debug, Default, Args)]
pub(crate) struct OperatorHardware {
    /// The operator's name or public key
    operator: String,
    /// The SSH public key that must sign from now on: ed25519, ecdsa, ed25519-sk or ecdsa-sk
    #[arg(long, value_name = "FILE", required_unless_present = "none")]
    ssh_key: Option<PathBuf>,
    /// Let the operator's identity file sign alone again
    #[arg(long, conflicts_with = "ssh_key")]
    none: bool,
    #[command(flatten)]
    how: Changing,
}

pub(super) async fn run(cx: &Context, args: &OperatorHardware) -> Result<RosterReport, Failure> {
    let id = args.ssh_key.as_deref().map(read_ssh_key).transpose()?;
    let operator = cx.operator()?;
    change_as(&operator, &args.how.out, !args.how.yes, |next| {
        let before = next.operator(&args.operator)?;
        let entry = before.with_ssh_key(id).map_err(Failure::usage)?;
        if entry == *before {
            let name = entry.plain_name();
            return Err(Failure::usage(format!("{name} signs like that already")));
        }
        // Only the own keys can be tried. Another's are accepted if the rest can sign a correction.
        let new = if entry.key == operator.identity().public() {
            SshAgent::from_env().try_key(&entry)?;
            NewOperator::from_card(OperatorCard::sign(entry, operator.identity()))
        } else {
            NewOperator::unproven(entry.name, entry.key)
        };
        Ok(next.replace_operator(&args.operator, new)?)
    })
    .await
}
