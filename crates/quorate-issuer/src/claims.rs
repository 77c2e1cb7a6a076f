//! A rule's conditions on the claims of a token.

use serde_json::Value;
use std::fmt;

/// A claim, with the values that it may have.
#[derive(Debug)]
pub struct Condition {
    /// A claim's name, or a JSON pointer (RFC 6901) if it begins with a slash.
    pub claim: String,
    /// The alternatives. A final `*` stands for any rest.
    patterns: Vec<String>,
}

impl Condition {
    /// Reads a condition from its setting.
    pub fn new(claim: String, value: toml::Value) -> Result<Self, String> {
        let values = match value {
            toml::Value::Array(values) => values,
            value => vec![value],
        };
        let patterns: Result<Vec<_>, _> = values.into_iter().map(pattern).collect();
        match patterns {
            Ok(patterns) if patterns.is_empty() => Err(format!("claim {claim}: the list is empty")),
            Ok(patterns) => Ok(Self { claim, patterns }),
            Err(rule) => Err(format!("claim {claim}: {rule}")),
        }
    }

    /// Returns whether the claim, or an element of it, has one of the values.
    pub fn holds(&self, claims: &Value) -> bool {
        texts(claims, &self.claim).iter().any(|text| {
            self.patterns.iter().any(|pattern| match pattern.strip_suffix('*') {
                Some(prefix) => text.starts_with(prefix),
                None => text == pattern,
            })
        })
    }

    /// Returns whether only certain customers of a shared provider can meet the condition.
    fn names_owner(&self, owner_claims: &[&str]) -> bool {
        // An owner's name ends at a slash: `acme*` would admit `acme-evil`, and `repo:*` everybody.
        let is_closed = |pattern: &String| !pattern.ends_with('*') || pattern.contains('/');
        owner_claims.contains(&self.claim.trim_start_matches('/'))
            && self.patterns.iter().all(is_closed)
    }
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} = {}", self.claim, self.patterns.join(" or "))
    }
}

fn pattern(value: toml::Value) -> Result<String, &'static str> {
    let text = match value {
        toml::Value::String(text) => text,
        toml::Value::Integer(number) => number.to_string(),
        toml::Value::Boolean(flag) => flag.to_string(),
        _ => {
            return Err("expected a text, an integer, true, false or a list of them; write a \
                        nested claim as a path in quotes, such as \"/kubernetes.io/namespace\"");
        }
    };
    let prefix = text.strip_suffix('*').unwrap_or(&text);
    if prefix.is_empty() || prefix.contains('*') {
        return Err("a value is not empty, and has * only at its end, after other text");
    }
    if text.trim() != text {
        return Err("the value begins or ends with white space");
    }
    Ok(text)
}

/// Returns whether the claim is an address that the token's own issuer calls unverified, so that its
/// holder may have typed anybody's (OpenID Connect Core 1.0, §5.1). Many providers omit the flag.
pub fn is_disowned(claims: &Value, claim: &str) -> bool {
    let is_true = |flag: &String| flag == "1" || flag.eq_ignore_ascii_case("true");
    matches!(claim, "email" | "/email") && !texts(claims, "email_verified").iter().all(is_true)
}

/// The reason for refusing such an address.
pub const UNVERIFIED_EMAIL: &str =
    "the token's `email_verified` is false, so its address names nobody";

/// Returns a claim's value as text, or those of its elements. An unverified address has none.
pub fn texts(claims: &Value, claim: &str) -> Vec<String> {
    if is_disowned(claims, claim) {
        return Vec::new();
    }
    // Providers disagree on whether `email_verified` or an id is a string.
    let text = |value: &Value| match value {
        Value::String(text) => Some(text.clone()),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        _ => None,
    };
    match if claim.starts_with('/') { claims.pointer(claim) } else { claims.get(claim) } {
        Some(Value::Array(values)) => values.iter().filter_map(text).collect(),
        value => value.and_then(text).into_iter().collect(),
    }
}

/// Refuses conditions that any customer of the provider could meet.
pub fn require_owner(issuer: &str, conditions: &[Condition]) -> Result<(), String> {
    let shared = SHARED.iter().find(|(url, _)| *url == issuer.trim_end_matches('/'));
    match shared {
        Some((_, claims)) if !conditions.iter().any(|c| c.names_owner(claims)) => Err(format!(
            "anybody can get a token of this provider, so `claims` must name your account in one \
             of {} (with * only after a slash)",
            claims.join(", ")
        )),
        // No list of shared providers is complete, and callers often choose the audience.
        _ if conditions.is_empty() => {
            Err("`claims` needs a condition, or every token of the provider would pass".into())
        }
        _ => Ok(()),
    }
}

/// Providers that serve the public, with the claims that tell their customers apart.
const SHARED: [(&str, &[&str]); 3] = [
    (
        "https://token.actions.githubusercontent.com",
        &["repository_id", "repository_owner_id", "repository", "repository_owner", "sub"],
    ),
    (
        "https://gitlab.com",
        &["project_id", "namespace_id", "project_path", "namespace_path", "sub"],
    ),
    ("https://accounts.google.com", &["hd", "email", "sub"]),
];
