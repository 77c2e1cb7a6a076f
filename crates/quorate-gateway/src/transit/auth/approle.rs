//! The file of AppRoles.

use super::{
    binding::Binding,
    terms::{DURATION, Terms, parse_duration},
    token::{FIRST_PREFIX, Method, Origin, Secret, Token, mac},
};
use crate::{
    base::{MIN_SECRET, check_caller_name, parse_lines, secrets_equal},
    timing::LOGIN_LIFE,
};

/// A line of the file. A role has two while its secret ID is being replaced.
pub(super) struct AppRole {
    pub(super) name: String,
    pub(super) terms: Terms,
    role_id: Secret,
    secret_id: Secret,
}

impl AppRole {
    /// Returns the secret that authenticates the tokens of this line.
    pub(super) fn secret(&self) -> Secret {
        [self.secret_id.as_str(), " ", self.role_id.as_str()].concat().into()
    }
}

pub(super) fn parse(text: &str) -> Result<Vec<AppRole>, String> {
    parse_lines(text, |words| {
        let [name, role_id, secret_id, ref options @ ..] = *words else { return Err(EXPECTED) };
        // Anyone who sees a login token can test guesses of the secret ID offline.
        if secret_id.len() < MIN_SECRET {
            return Err("a secret ID needs at least 16 random characters");
        }
        let mut durations = [None; 3];
        for option in options {
            let (key, value) = option.split_once('=').ok_or(EXPECTED)?;
            let place = ["ttl", "max_ttl", "period"].iter().position(|known| *known == key);
            let place = place.filter(|place| durations[*place].is_none()).ok_or(EXPECTED)?;
            durations[place] = Some(parse_duration(value).ok_or(DURATION)?);
        }
        let [ttl, max_ttl, period] = durations.map(Option::unwrap_or_default);
        Ok(AppRole {
            name: check_caller_name(name)?,
            terms: Terms::from_role(ttl, max_ttl, period)?,
            role_id: role_id.to_owned().into(),
            secret_id: secret_id.to_owned().into(),
        })
    })
}

/// Returns the line with these credentials.
pub(super) fn find<'a>(
    roles: &'a [AppRole],
    role_id: &str,
    secret_id: &str,
) -> Option<&'a AppRole> {
    // `&` compares both, so the time does not reveal that the role ID alone was right.
    roles.iter().find(|role| equal(&role.role_id, role_id) & equal(&role.secret_id, secret_id))
}

pub(super) fn secrets(roles: &[AppRole], name: &str) -> Vec<Secret> {
    roles.iter().filter(|role| role.name == name).map(AppRole::secret).collect()
}

/// Reads a token of an earlier release, `qrt1:NAME:TIME:MAC`, which lives for a day and is not renewable.
pub(super) fn read_first_format(roles: &[AppRole], text: &str) -> Option<(Token, Secret)> {
    let (name, rest) = text.strip_prefix(FIRST_PREFIX)?.split_once(':')?;
    let (time, presented) = rest.split_once(':')?;
    let head = [FIRST_PREFIX, name, ":", time, ":"].concat();
    let role = roles.iter().filter(|role| role.name == name).find(|role| {
        equal(&mac(&role.secret_id, &[head.as_str(), role.role_id.as_str()]), presented)
    })?;
    let ttl = LOGIN_LIFE / 1000;
    let issued_at = time.parse().ok()?;
    let token = Token {
        origin: Origin { path: "approle".into(), ..Origin::new(Method::AppRole, name) },
        id: issued_at,
        issued_at,
        terms: Terms { ttl, max_ttl: ttl, is_periodic: false, is_renewable: false },
        child: None,
        is_narrowed: false,
        store: Binding::Unnamed,
    };
    Some((token, role.secret()))
}

fn equal(secret: &str, presented: &str) -> bool {
    secrets_equal(secret.as_bytes(), presented.as_bytes())
}

const EXPECTED: &str =
    "expected NAME ROLE_ID SECRET_ID, and then at most one each of ttl=, max_ttl= and period=";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mutation::text_mutants;

    const ROLES: &str = "web id 0123456789abcdef ttl=1h\nweb id fedcba9876543210 period=1d\n\
                         web2 id fedcba9876543210";
    const RELEASED: &str =
        "qrt1:web:1800000000000:722f075c2fa9e0b35ed3ab38ea70a8e7c132a97ceae6896c1a6bfad44bb63775";

    #[test]
    fn released_tokens_end_with_time_or_role() {
        let roles = parse(ROLES).unwrap();
        let (token, _) = read_first_format(&roles, RELEASED).unwrap();
        assert_eq!(token.first_end().0, 1_800_000_000_000 + LOGIN_LIFE);
        assert!(read_first_format(&roles[..1], RELEASED).is_none());
        assert!(read_first_format(&roles, &RELEASED.replace("web", "web2")).is_none());
        for mutant in text_mutants(RELEASED).filter(|mutant| mutant != RELEASED) {
            assert!(read_first_format(&roles, &mutant).is_none());
        }
    }

    #[test]
    fn mutated_files_admit_and_quote_nothing_new() {
        assert!(parse("web id short").err().unwrap().contains("at least 16"));
        for text in text_mutants(ROLES) {
            match parse(&text) {
                Ok(roles) => assert!(roles.iter().all(|role| role.secret_id.len() >= 16)),
                Err(error) => assert!(!error.contains("abcdef"), "{error}"),
            }
        }
    }
}
