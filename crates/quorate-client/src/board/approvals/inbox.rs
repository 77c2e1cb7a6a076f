//! Uses as entries of their approvers' inboxes, and the findings about rules.

use crate::{
    admin::{Finding, Severity},
    board::{ApprovalRule, Papers, Pending, Stage, replacing_command},
    error::Error,
    operator::Operator,
};
use quorate_board::{
    Notice, Posting, Sheet, SignedPosting,
    approvals::{Approver, Rejection, Use, binding_of, rejection_of},
    notice::Remark,
};
use quorate_crypto::{PublicKey, hash::Label};
use quorate_types::{Grantee, KeyName, NodeIndex};

impl Pending {
    /// Returns whether it asks approvers for a single use of a key. Its requester makes the use, and
    /// nobody submits it: it is [`Stage::Open`] until then, and [`Stage::Submitted`] afterwards.
    #[must_use]
    pub fn is_use(&self) -> bool {
        matches!(&self.papers, Papers::Posting(p) if matches!(p.notice(), Notice::Use(_)))
    }

    /// Puts a use's approvers in the place of the operators.
    pub(in crate::board) fn take_use(&mut self, asked: &Use) -> Stage {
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
    pub(in crate::board) fn with_fate(mut self, sheet: &Sheet) -> Self {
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
    pub(in crate::board) async fn reject_use(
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

    /// Returns the findings about rules that some nodes lack, or that nobody can meet.
    pub(crate) async fn approval_findings(&self) -> Vec<Finding> {
        // Other findings report an outage.
        let rules = self.client().approval_rules(None).await.unwrap_or_default();
        if rules.is_empty() {
            return Vec::new();
        }
        let (cluster, clients) = (self.cluster(), self.known_clients().await.unwrap_or_default());
        let is_revoked = |key: &PublicKey| clients.iter().any(|c| c.client == *key && c.revoked);
        let is_present = |approver: &&Approver| {
            !is_revoked(&approver.key)
                && (!approver.is_operator || cluster.roster().is_operator(&approver.key))
        };
        let mut findings = Vec::new();
        for rule in &rules {
            let mut warn = |text, mend| {
                findings.push(Finding::new(Severity::Warning, "approvals", text, mend))
            };
            let key = &rule.key;
            if !rule.lacking.is_empty() {
                let nodes: Vec<String> = rule.lacking.iter().map(NodeIndex::to_string).collect();
                warn(
                    format!("key {key} demands approvals, but not at node {}", nodes.join(", ")),
                    "upgrade those nodes, and run a coordinator, which brings them the rule"
                        .to_owned(),
                );
            }
            if let Some(Grantee::Client { client, name }) = &rule.grantee
                && is_revoked(client)
            {
                // The rule needs no approvers any more, but reports still show it under this name.
                let successor =
                    clients.iter().find(|c| !c.revoked && c.name.as_ref() == Some(name));
                let is_free = successor.is_some_and(|c| !is_covered(&rules, key, c.client));
                if is_free && !rule.is_replaced {
                    warn(
                        format!(
                            "key {key} demands approvals of a revoked client {name}, and not of today's"
                        ),
                        format!(
                            "{}; if that is meant, quorate key require-approval {key} --client {client} --none",
                            replacing_command(&rule.rule)
                        ),
                    );
                }
                continue;
            }
            let left = rule.rule.approvers.iter().filter(is_present).count();
            if left < rule.needed && !rule.is_replaced {
                warn(
                    format!(
                        "key {key} needs {} approvals, and {left} approvers are left",
                        rule.needed
                    ),
                    replacing_command(&rule.rule),
                );
            }
        }
        findings
    }
}

/// Returns whether a key has a rule about everybody, or about this client.
fn is_covered(rules: &[ApprovalRule], key: &KeyName, party: PublicKey) -> bool {
    rules.iter().filter(|rule| rule.key == *key).any(|rule| match &rule.grantee {
        None => true,
        Some(Grantee::Client { client, .. }) => *client == party,
        Some(Grantee::Group(_)) => false,
    })
}
