//! Resolves a key's grants and its rules about approvals.

use super::{
    Mistake, Resolver, Word,
    file::{self, ANY_VALUE},
    names::WHOM,
};
use crate::snapshot::Snapshot;
use quorate_board::approvals::{self, Approver};
use quorate_crypto::PublicKey;
use quorate_types::{
    Grantee, KeyGrant, KeyName, Operation, PartyName, Purpose, Required, RequiredClaim, SetAccess,
};
use std::collections::BTreeMap;
use toml::Value;

impl Resolver<'_> {
    pub(super) fn access(
        &self,
        name: &KeyName,
        purpose: Purpose,
        stated: &file::Key,
    ) -> Result<SetAccess, Mistake> {
        let clients = stated.clients.iter().map(|w| Ok((KeyGrant::new(self.client(w)?), w.span())));
        let groups = stated
            .groups
            .iter()
            .map(|w| Ok((KeyGrant::new(Grantee::Group(self.group_name(w)?)), w.span())));
        let others = stated
            .grants
            .iter()
            .map(|grant| Ok::<_, Mistake>((self.grant(grant, purpose)?, grant.span())));
        let mut access = SetAccess { name: name.clone(), revision: 0, grants: Vec::new() };
        for grant in clients.chain(groups).chain(others) {
            let (grant, at) = grant?;
            if access.grants.iter().any(|other| other.to.matches(&grant.to)) {
                return Err(self
                    .source
                    .mistake(at, format!("{name} is granted to {} twice", grant.to)));
            }
            access.put(grant);
        }
        Ok(access)
    }

    fn grant(
        &self,
        placed: &toml::Spanned<file::Grant>,
        purpose: Purpose,
    ) -> Result<KeyGrant, Mistake> {
        let (source, stated) = (self.source, placed.get_ref());
        let to = self.grantee(stated.client.as_ref(), stated.group.as_ref())?;
        let mut grant = KeyGrant::new(to.ok_or_else(|| source.mistake(placed.span(), WHOM))?);
        for word in stated.operations.as_deref().unwrap_or_default() {
            let allowed = Operation::ALL.iter().filter(|operation| purpose.allows(**operation));
            grant.operations.push(source.choose(
                word,
                "such operation of this key:",
                allowed.map(|o| (o.to_string(), *o)),
            )?);
        }
        for word in &stated.context {
            let (name, value) = word
                .get_ref()
                .split_once('=')
                .map_or((&word.get_ref()[..], None), |(n, v)| (n, Some(v)));
            grant.required.push(Required { name: name.into(), value: value.map(Into::into) });
        }
        for (name, values) in &stated.claims {
            grant.claims.push(self.claim(name, values)?);
        }
        grant.operations.sort();
        grant.operations.dedup();
        grant.required.sort();
        grant.required.dedup();
        grant.claims.sort();
        grant.until = self.end(stated.until.as_ref())?;
        (grant.limits.per_minute, grant.limits.per_day) =
            (stated.per_minute.map(Into::into), stated.per_day.map(Into::into));
        Ok(grant)
    }

    fn claim(&self, name: &Word, stated: &Value) -> Result<RequiredClaim, Mistake> {
        let mistake = |text| self.source.mistake(name.span(), text);
        let values: Option<Vec<&str>> = match stated {
            Value::String(word) if word == ANY_VALUE => {
                return self.source.value(name, RequiredClaim::any);
            }
            Value::Array(values) if values.is_empty() => {
                return Err(mistake(
                    "this list must not be empty: remove the grant to accept no caller, or write \
                     \"any\" in place of the list to accept every value",
                ));
            }
            Value::Array(values) => values.iter().map(Value::as_str).collect(),
            _ => None,
        };
        let values = values
            .ok_or_else(|| mistake("expected a list in brackets of words in quotes, or \"any\""))?;
        self.source.value(name, |name| RequiredClaim::new(name, &values))
    }

    pub(super) fn approval(
        &self,
        key: &KeyName,
        stated: &file::Approval,
    ) -> Result<approvals::Rule, Mistake> {
        let current = eligible_approvers(self.snapshot, &self.desired.clients);
        // A rule in force can name somebody who has left, and a file must be able to state that rule.
        let rules = self.snapshot.approvals.iter().flatten().filter(|rule| rule.value.key == *key);
        let named: Vec<_> = rules.flat_map(|rule| &rule.value.approvers).collect();
        let approver = |word: &Word| {
            let exact = named.iter().find(|approver| with_key(approver) == *word.get_ref());
            let all = current.iter().chain(named.iter().copied()).map(|a| (a.name.as_str(), a));
            exact
                .copied()
                .map_or_else(|| self.source.choose(word, "operator or client", all), Ok)
                .cloned()
        };
        Ok(approvals::Rule {
            key: key.clone(),
            grantee: self.grantee(stated.client.as_ref(), stated.group.as_ref())?,
            needed: stated.needed.map_or(1, Into::into),
            approvers: stated.approvers.iter().map(approver).collect::<Result<_, _>>()?,
            replaces: Vec::new(),
        })
    }
}

/// Returns those whom a file can name as approvers. Of two with one name, the first is meant.
pub(super) fn eligible_approvers(
    snapshot: &Snapshot,
    clients: &BTreeMap<PartyName, PublicKey>,
) -> Vec<Approver> {
    let operators = snapshot.roster.operators.iter().map(|o| (o.key, o.plain_name(), true));
    let clients = clients.iter().map(|(name, key)| (*key, name.clone(), false));
    operators
        .chain(clients)
        .map(|(key, name, is_operator)| Approver { key, name, is_operator })
        .collect()
}

/// Spells an approver whose name alone means nobody, or somebody else.
pub(super) fn with_key(approver: &Approver) -> String {
    format!("{}={}", approver.name, approver.key)
}
