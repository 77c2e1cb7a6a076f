//! Uses as entries of their approvers' inboxes.

use crate::{
    operator::Operator,
    submit::{Papers, Pending, Stage},
};
use quorate_board::{
    Notice, Posting, Sheet, SignedPosting,
    approvals::{Rejection, Use, binding_of, rejection_of},
    notice::Remark,
};
use quorate_crypto::hash::Label;
use quorate_sdk::Error;

impl Pending {
    /// Returns whether it asks approvers for a single use of a key. Its requester makes the use, and
    /// nobody submits it: it is [`Stage::Open`] until then, and [`Stage::Submitted`] afterwards.
    #[must_use]
    pub fn is_use(&self) -> bool {
        matches!(&self.papers, Papers::Posting(p) if matches!(p.notice(), Notice::Use(_)))
    }

    /// Puts a use's approvers in the place of the operators.
    pub(in crate::submit) fn take_use(&mut self, asked: &Use) -> Stage {
        let signers = self.held.posting.signers();
        self.signers =
            asked.approvers.iter().copied().filter(|key| signers.contains(key)).collect();
        (self.authors, self.eligible) = (vec![asked.requester], asked.approvers.clone());
        // An operator's reply in the inbox means nothing to the nodes.
        self.rejections.clear();
        self.needed = asked.needed.into();
        Stage::Open
    }

    /// Marks a use that the sheet shows to be rejected or spent.
    pub(in crate::submit) fn with_fate(mut self, sheet: &Sheet) -> Self {
        if !self.is_use() {
            return self;
        }
        if binding_of(sheet, &self.id).is_some_and(|(binding, held)| {
            self.authors == [binding.requester]
                && held.posting.signers().contains(&binding.requester)
        }) {
            self.stage = Stage::Submitted;
        } else if let Some(rejection) = rejection_of(sheet, &self.id) {
            self.note_rejection(rejection);
        }
        self
    }

    fn note_rejection(&mut self, rejection: &Rejection) {
        let is_own = self.authors.contains(&rejection.by);
        self.stage = if is_own { Stage::Withdrawn } else { Stage::Rejected };
        self.rejections = vec![(rejection.by, rejection.reason.as_str().to_owned())];
    }
}

impl Operator {
    /// Ends a use at the nodes, as one of its approvers or as its requester.
    pub(in crate::submit) async fn reject_use(
        &self,
        pending: &Pending,
        reason: Remark,
    ) -> Result<Pending, Error> {
        let (asked, by) = (pending.held.posting.posting(), self.identity().public());
        if !asked.notice.parties().contains(&by) {
            let text = "only its approvers reject a use; any operator can freeze the key";
            return Err(Error::Invalid(text.into()));
        }
        let rejection = Rejection { of: pending.id, by, reason };
        let posting = Posting { notice: Notice::UseRejection(rejection.clone()), ..asked.clone() };
        let mut signed = SignedPosting::unsigned(&posting);
        self.sign(&mut signed.0, Label::SIG_POSTING).map_err(|e| Error::Invalid(e.to_string()))?;
        self.post(&signed).await?;
        let mut pending = pending.clone();
        pending.note_rejection(&rejection);
        Ok(pending)
    }
}
