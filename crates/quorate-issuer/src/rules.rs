//! The file of rules: whose tokens count, and which of them admit to which group.

use crate::{
    claims::{self, Condition},
    keys::{KeyCache, KeySet, Source, Web, read_text},
};
use quorate_types::{GroupName, group::STATEMENT_LIFE};
use serde::Deserialize;
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
};

/// The reason why a file of rules is refused.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct RulesError(String);

/// The providers that an issuer trusts, each with its rules.
#[derive(Debug)]
pub struct Rules {
    pub(crate) providers: Vec<Provider>,
    /// The file that has them. A pipe cannot be read again, and is left out.
    pub(crate) file: Option<PathBuf>,
}

/// A signer of tokens.
#[derive(Debug)]
pub(crate) struct Provider {
    /// The exact value of its tokens' `iss`.
    pub(crate) issuer: String,
    pub(crate) keys: Arc<KeySet>,
    pub(crate) rules: Vec<Rule>,
}

/// The conditions under which a token admits its holder to a group.
#[derive(Debug)]
pub(crate) struct Rule {
    pub(crate) audience: String,
    pub(crate) conditions: Vec<Condition>,
    pub(crate) group: GroupName,
    /// The longest validity of a statement, in seconds.
    pub(crate) lifetime: u32,
    /// The claim that names the workload in the nodes' logs.
    pub(crate) name_claim: String,
}

impl Rules {
    /// Reads a file of rules. Paths in it are relative to its folder. No provider is contacted.
    ///
    /// # Errors
    /// [`RulesError`].
    pub fn load(path: &Path) -> Result<Self, RulesError> {
        let text = read_text(path).map_err(RulesError)?;
        Self::from_file(path, &text).map_err(RulesError)
    }

    pub(crate) fn from_file(path: &Path, text: &str) -> Result<Self, String> {
        let rules = Self::parse(text, path.parent().unwrap_or(Path::new("")))
            .map_err(|error| format!("{}: {}", path.display(), error.trim_end()))?;
        Ok(Self { file: path.is_file().then(|| path.to_owned()), ..rules })
    }

    /// Takes over the keys that were fetched for earlier rules, whose provider may be away now.
    pub(crate) fn sharing(mut self, cache: &KeyCache) -> Self {
        for provider in &mut self.providers {
            provider.keys = cache.share(Arc::clone(&provider.keys));
        }
        self
    }

    pub(crate) fn parse(text: &str, dir: &Path) -> Result<Self, String> {
        let file: File = toml::from_str(text).map_err(|error| error.to_string())?;
        let mut providers: Vec<Provider> = Vec::new();
        for entry in file.provider {
            let issuer = entry.issuer.clone();
            if providers.iter().any(|known| known.issuer == issuer) {
                return Err(format!("provider {issuer} stands twice: put its rules under one"));
            }
            providers.push(entry.check(dir).map_err(|e| format!("provider {issuer}: {e}"))?);
        }
        if providers.is_empty() {
            return Err("there is no [[provider]]".into());
        }
        Ok(Self { providers, file: None })
    }

    /// Returns each rule as a line of text.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        let line = |issuer: &str, rule: &Rule| {
            let Rule { group, lifetime, audience, .. } = rule;
            let conditions: Vec<_> = rule.conditions.iter().map(Condition::to_string).collect();
            let conditions = conditions.join(" and ");
            format!("group {group} for {lifetime} s: {issuer}, audience {audience}, {conditions}")
        };
        let rules = self.providers.iter().flat_map(|p| p.rules.iter().map(move |rule| (p, rule)));
        rules.map(|(provider, rule)| line(&provider.issuer, rule)).collect()
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    #[serde(default)]
    provider: Vec<ProviderEntry>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ProviderEntry {
    issuer: String,
    keys_url: Option<String>,
    keys_file: Option<PathBuf>,
    ca_file: Option<PathBuf>,
    bearer_token_file: Option<PathBuf>,
    #[serde(default)]
    rule: Vec<RuleEntry>,
}

impl ProviderEntry {
    fn check(self, dir: &Path) -> Result<Provider, String> {
        let Self { issuer, keys_url, keys_file, ca_file, bearer_token_file, rule } = self;
        require_word("issuer", &issuer)?;
        if rule.is_empty() {
            return Err("there is no [[provider.rule]]".into());
        }
        let rules = (1..).zip(rule).map(|(number, rule)| {
            rule.check(&issuer).map_err(|error| format!("rule {number}: {error}"))
        });
        let rules = rules.collect::<Result<_, _>>()?;
        let web = Web::new(dir, ca_file, bearer_token_file);
        let source = Source::new(keys_file.map(|path| dir.join(path)), keys_url, web)?;
        Ok(Provider { keys: Arc::new(KeySet::new(&issuer, source)?), issuer, rules })
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RuleEntry {
    audience: String,
    #[serde(default)]
    claims: BTreeMap<String, toml::Value>,
    group: String,
    lifetime: Option<String>,
    name_claim: Option<String>,
}

impl RuleEntry {
    fn check(self, issuer: &str) -> Result<Rule, String> {
        require_word("audience", &self.audience)?;
        let conditions = self.claims.into_iter().map(|(claim, value)| Condition::new(claim, value));
        let conditions: Vec<_> = conditions.collect::<Result<_, _>>()?;
        claims::require_owner(issuer, &conditions)?;
        let lifetime = seconds(self.lifetime.as_deref().unwrap_or("1h"))
            .filter(|seconds| STATEMENT_LIFE.contains(seconds))
            .ok_or("lifetime: expected a number with s, m, h or d, from 60s to 366d")?;
        Ok(Rule {
            audience: self.audience,
            conditions,
            group: GroupName::new(&self.group).map_err(|error| error.to_string())?,
            lifetime,
            name_claim: self.name_claim.unwrap_or_else(|| "sub".into()),
        })
    }
}

fn require_word(setting: &str, text: &str) -> Result<(), String> {
    if text.is_empty() || text.contains(char::is_whitespace) {
        return Err(format!("{setting} is empty, or contains white space"));
    }
    Ok(())
}

fn seconds(text: &str) -> Option<u32> {
    let units = [('s', 1), ('m', 60), ('h', 3600), ('d', 86_400)];
    units.into_iter().find_map(|(unit, seconds)| {
        text.trim().strip_suffix(unit)?.trim_end().parse::<u32>().ok()?.checked_mul(seconds)
    })
}
