//! The options `--claim` and `--add-claim` of `quorate key grant`.

use crate::error::Failure;
use quorate_types::{Grantee, KeyGrant, RequiredClaim, SetAccess, claims::MAX_CLAIMS};
use std::collections::BTreeMap;

/// Parses `NAME` and `NAME=VALUE`. Several values of one name are alternatives.
pub(super) fn required_claims(options: &[String]) -> Result<Vec<RequiredClaim>, Failure> {
    let mut accepted: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for option in options {
        let (name, value) = match option.split_once('=') {
            Some((name, value)) => (name, Some(value)),
            None => (option.as_str(), None),
        };
        // One of the two options would have no effect.
        if value.is_some() && options.iter().any(|other| other == name) {
            let text = format!("--claim {name} accepts any value: omit it or --claim {option}");
            return Err(Failure::usage(text));
        }
        accepted.entry(name).or_default().extend(value);
    }
    if accepted.len() > MAX_CLAIMS {
        let text = format!("a grant requires at most {MAX_CLAIMS} claims, got {}", accepted.len());
        return Err(Failure::usage(text));
    }
    let claims = accepted.iter().map(|(name, values)| match values[..] {
        // Only `--claim NAME` leaves a list empty.
        [] => RequiredClaim::any(name),
        _ => RequiredClaim::new(name, values),
    });
    claims.collect::<Result<_, _>>().map_err(|error| Failure::usage(format!("--claim: {error}")))
}

/// Warns of each added claim of a new grant whose name may be mistyped.
pub(super) fn warn_of_names(access: &SetAccess, grantees: &[Grantee], added: &[RequiredClaim]) {
    let is_new = |to: &&Grantee| !access.grants.iter().any(|grant| grant.to.matches(to));
    for to in grantees.iter().filter(is_new) {
        for name in added.iter().map(RequiredClaim::name) {
            let has_it = |grant: &KeyGrant| grant.claims.iter().any(|own| own.name() == name);
            if !access.grants.iter().any(has_it) {
                eprintln!(
                    "warning: the new grant of {to} admits only callers with the claim {name}, \
                     which no other grant of {} names: check its spelling",
                    access.name
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_of_one_name_are_alternatives() {
        let claims = required_claims(&["user=bob", "site", "user=a=b"].map(String::from)).unwrap();
        let texts: Vec<_> = claims.iter().map(ToString::to_string).collect();
        assert_eq!(texts, ["site", r#"user="a=b" or user=bob"#]);
    }

    #[test]
    fn contradictory_and_nameless_claims_are_refused() {
        assert!(required_claims(&["user=bob", "user"].map(String::from)).is_err());
        assert!(required_claims(&["=bob".into()]).is_err());
    }
}
