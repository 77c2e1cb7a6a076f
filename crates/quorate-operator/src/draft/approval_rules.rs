//! Drafts the rules that demand approvals for single uses.

use crate::operator::Operator;
use quorate_board::{Notice, approvals::Rule};
use quorate_sdk::{Error, board::ApprovalRule};
use quorate_types::Hash;

impl Operator {
    /// Returns the notice that puts `rule` in the place of the rules about the same key and grantee.
    /// Not a stable interface.
    ///
    /// # Errors
    /// Fails if no node answers, or the rule would end others and there are none.
    #[doc(hidden)]
    pub async fn approval_notice(&self, mut rule: Rule) -> Result<Notice, Error> {
        let known = self.client().approval_rules(Some(rule.key.as_str())).await?;
        let is_same = |known: &&ApprovalRule| known.rule.has_subject_of(&rule);
        let replaces: Vec<Hash> = known.iter().filter(is_same).map(|known| known.id).collect();
        if rule.needed == 0 && replaces.is_empty() {
            let whom = rule.grantee.map_or_else(|| "everybody".into(), |to| to.to_string());
            let key = rule.key;
            return Err(Error::Invalid(format!(
                "{key} has no rule about {whom}; `quorate key show {key}` lists its rules"
            )));
        }
        rule.replaces = replaces;
        Ok(Notice::ApprovalRule(rule))
    }
}

/// Returns the command that replaces a rule. Without the rule's grantee it would add one for everybody.
pub(crate) fn replacing_command(rule: &Rule) -> String {
    let whom = rule.grantee.as_ref().map(|grantee| format!(" --{grantee}")).unwrap_or_default();
    let needed = (rule.needed > 1).then(|| format!(" --needed {}", rule.needed));
    let needed = needed.unwrap_or_default();
    format!("quorate key require-approval {}{whom}{needed} --approver NAME", rule.key)
}
