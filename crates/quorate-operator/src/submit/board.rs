//! Signs postings, and sends them to every node.

use crate::operator::Operator;
use quorate_board::{Notice, Posting, SignedPosting};
use quorate_crypto::hash::Label;
use quorate_quorum::Pool;
use quorate_sdk::{Error, board::Posted, internal::BOARD_TIMEOUT};
use std::time::Duration;

impl Operator {
    /// Drafts a posting that is open for `life`, and signs it. Not a stable interface.
    ///
    /// # Errors
    /// Fails if the posting breaks a rule, or this identity is no operator's.
    #[doc(hidden)]
    pub async fn draft_posting(
        &self,
        notice: Notice,
        life: Duration,
    ) -> Result<SignedPosting, Error> {
        let client = self.client();
        let _ = tokio::time::timeout(BOARD_TIMEOUT, client.inner().ask_roster_once()).await;
        let life = u64::try_from(life.as_millis()).unwrap_or(u64::MAX);
        let posting = Posting::new(&self.cluster(), client.inner().now(), life, notice);
        posting.check().map_err(|error| Error::Invalid(error.to_string()))?;
        let mut signed = SignedPosting::unsigned(&posting);
        self.sign_posting(&mut signed)?;
        Ok(signed)
    }

    /// Adds this operator's signature to a posting. Not a stable interface.
    ///
    /// # Errors
    /// Fails if this identity is no operator's.
    #[doc(hidden)]
    pub fn sign_posting(&self, signed: &mut SignedPosting) -> Result<(), Error> {
        let cluster = self.cluster();
        if !cluster.roster().is_operator(&self.identity().public()) {
            let text = "this needs an operator's signature, and this home's key is no operator's";
            return Err(Error::Invalid(text.into()));
        }
        self.sign(&mut signed.0, Label::SIG_POSTING).map_err(|e| Error::Invalid(e.to_string()))
    }

    /// Sends a posting to every node: through all coordinators, and directly where they do not
    /// answer for a node. Not a stable interface.
    ///
    /// # Errors
    /// Fails if the posting is invalid, or no node takes it.
    #[doc(hidden)]
    pub async fn post(&self, signed: &SignedPosting) -> Result<Posted, Error> {
        let posted = self.pass_on(signed).await?;
        self.keep_posted(&posted).await;
        Ok(posted)
    }

    /// Sends a posting as [`Self::post`] does, but keeps no copy in the home.
    pub(crate) async fn pass_on(&self, signed: &SignedPosting) -> Result<Posted, Error> {
        let pool = Pool::from_roster(self.cluster().roster(), self.identity())?;
        self.client().post_beside(signed, Some(&pool)).await
    }
}
