//! The options `--legal-*` of the commands that use a key.

use crate::error::Failure;
use clap::Args;
use quorate_client::{Client, Key};
use quorate_types::{LegalProcess, Purpose};

/// The legal process that demands a use.
// Authority and reference require each other, so a process is never half stated.
#[derive(Debug, Default, Args)]
#[command(next_help_heading = "Legal process")]
pub(crate) struct Legal {
    /// The court or agency that demands this operation; nodes log it
    #[arg(long, value_name = "NAME", requires = "legal_reference")]
    legal_authority: Option<String>,
    /// Its case or file number
    #[arg(long, value_name = "TEXT", requires = "legal_authority")]
    legal_reference: Option<String>,
    /// Record that the legal process includes a gag order; the logs show it regardless
    #[arg(long, requires = "legal_authority")]
    legal_gagged: bool,
}

impl Legal {
    /// Refuses a process that no node would log, since encryption to a public key asks none.
    pub(crate) fn check_logged(&self, key: &Key) -> Result<(), Failure> {
        if self.legal_authority.is_some() && key.public().purpose == Purpose::Decrypt {
            let name = key.name();
            return Err(Failure::usage(format!(
                "--legal-authority has no effect: encrypting to {name} asks no node"
            )));
        }
        Ok(())
    }

    /// Makes a client state the process, if there is one.
    pub(crate) fn attach(&self, client: Client) -> Result<Client, Failure> {
        let (Some(authority), Some(reference)) = (&self.legal_authority, &self.legal_reference)
        else {
            return Ok(client);
        };
        let process = LegalProcess::new(authority, reference, !self.legal_gagged);
        client.with_legal_process(&process).map_err(Failure::usage)
    }
}
