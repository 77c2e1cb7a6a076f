//! Remembers the order of a command that ended without proof, so that the same command continues it.
//!
//! Once such a withdrawal has spread, the command finds nothing to take away. That must not read like
//! a mistyped name, and a mistyped name must not read like a success.

use super::{read, step};
use crate::{
    context::Context,
    error::{Failure, code},
    io::text_file,
};
use quorate_client::Operator;
use quorate_types::{
    Fingerprint, SignedOrder, VerifiedOrder,
    armor::{self, Title},
    order::order_hash,
};
use std::path::PathBuf;

/// The file in which one command line keeps its order.
pub(crate) struct Unfinished(PathBuf);

impl Unfinished {
    /// `command` has the words that make two runs the same command.
    pub(crate) fn new(cx: &Context, command: &str) -> Result<Self, Failure> {
        // The hash only makes a file name of any text.
        let name = order_hash(&Fingerprint([0; 32]), command.as_bytes());
        Ok(Self(cx.home_dir()?.join("unfinished").join(format!("{name}.order"))))
    }

    /// Keeps the order if too few nodes have acknowledged it, and passes the outcome on.
    pub(crate) fn note<T>(
        &self,
        order: &SignedOrder,
        outcome: Result<T, Failure>,
    ) -> Result<T, Failure> {
        match &outcome {
            Err(failure) if failure.code == code::NO_QUORUM => {
                let folder = self.0.parent().map(std::fs::create_dir_all);
                if folder.is_none_or(|made| made.is_err())
                    || text_file::write(&self.0, &armor::write(Title::ORDER, order)).is_err()
                {
                    eprintln!("warning: {} cannot be written", self.0.display());
                }
            }
            Err(_) => {}
            Ok(_) => self.forget(),
        }
        outcome
    }

    /// Completes the kept order. Without one, returns `failure`.
    pub(crate) async fn resume(
        &self,
        operator: &Operator,
        failure: Failure,
    ) -> Result<(), Failure> {
        let kept = read(&self.0).ok();
        let kept =
            kept.and_then(|(signed, _)| VerifiedOrder::verify(&operator.cluster(), &signed).ok());
        step::complete(operator, &kept.ok_or(failure)?).await?;
        self.forget();
        Ok(())
    }

    pub(crate) fn forget(&self) {
        // Usually there is no file. One that stays only makes a later repetition succeed.
        let _ = std::fs::remove_file(&self.0);
    }
}
