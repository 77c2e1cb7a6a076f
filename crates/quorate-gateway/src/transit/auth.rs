//! The authentication of callers: tokens from a file, and tokens from AppRole logins.
//!
//! The gateway stores no login. A login token is its time with an HMAC under the role's
//! credentials. So it survives a restart, works at every gateway with the same file, and ends when
//! the role's line is removed. Like OpenBao's batch tokens it can be neither renewed nor revoked.

use crate::{
    base::{SecretFile, StartError, secrets_equal},
    timing::LOGIN_LIFE,
};
use hmac::{Hmac, KeyInit, Mac};
use http::{HeaderMap, header::AUTHORIZATION};
use quorate_client::Millis;
use sha2::Sha256;
use std::path::Path;
use zeroize::Zeroizing;

/// The credentials that the gateway accepts. Changes to their files need no restart.
pub(super) struct Authenticator {
    tokens: Option<SecretFile<Vec<Token>>>,
    roles: Option<SecretFile<Vec<Role>>>,
}

/// An authenticated caller.
pub(super) struct Caller {
    /// The name of the token or the role.
    pub(super) name: String,
    pub(super) token: Zeroizing<String>,
    /// The time of the AppRole login; `None` for a token from the file.
    pub(super) logged_in_at: Option<Millis>,
}

struct Token {
    name: String,
    secret: Zeroizing<String>,
}

struct Role {
    name: String,
    role_id: Zeroizing<String>,
    secret_id: Zeroizing<String>,
}

impl Authenticator {
    pub(super) fn open(tokens: Option<&Path>, roles: Option<&Path>) -> Result<Self, StartError> {
        if tokens.is_none() && roles.is_none() {
            return Err(StartError::config("transit needs --token-file or --approle-file"));
        }
        let tokens = tokens.map(|path| SecretFile::open(path, parse_tokens)).transpose()?;
        let roles = roles.map(|path| SecretFile::open(path, parse_roles)).transpose()?;
        // Empty files are a mistake only at the start. Later they revoke the last credential.
        if tokens.iter().all(|file| file.current().is_empty())
            && roles.iter().all(|file| file.current().is_empty())
        {
            return Err(StartError::config("the files of transit contain no token and no role"));
        }
        Ok(Self { tokens, roles })
    }

    /// Returns the caller whose valid token the headers contain.
    pub(super) fn caller(&self, headers: &HeaderMap, now: Millis) -> Option<Caller> {
        let token = presented_token(headers)?;
        let listed = self.tokens.as_ref().and_then(|file| find_token(&file.current(), token));
        listed.or_else(|| find_login(&self.roles.as_ref()?.current(), token, now))
    }

    pub(super) fn reload_fails(&self) -> bool {
        self.tokens.as_ref().is_some_and(SecretFile::reload_fails)
            || self.roles.as_ref().is_some_and(SecretFile::reload_fails)
    }

    /// Issues a token for the credentials of a role.
    pub(super) fn login(&self, role_id: &str, secret_id: &str, now: Millis) -> Option<Caller> {
        let roles = self.roles.as_ref()?.current();
        // `&` compares both, so the time does not reveal that the role ID alone was right.
        let role = roles
            .iter()
            .find(|role| equal(&role.role_id, role_id) & equal(&role.secret_id, secret_id))?;
        Some(role.issue(now))
    }
}

impl Caller {
    /// Returns the claim that names this caller to the nodes.
    pub(super) fn claim(&self) -> (&'static str, &str) {
        (if self.logged_in_at.is_some() { "transit.role" } else { "transit.token" }, &self.name)
    }
}

impl Role {
    /// Returns the caller of a login at `time`, with the token `qrt1:NAME:TIME:MAC`.
    fn issue(&self, time: Millis) -> Caller {
        let head = format!("{LOGIN_PREFIX}{}:{}:", self.name, time.0);
        // The MAC covers the name and the time, so a holder can change neither.
        let mac = Hmac::<Sha256>::new_from_slice(self.secret_id.as_bytes())
            .expect("HMAC takes keys of any length")
            .chain_update(&head)
            .chain_update(self.role_id.as_bytes());
        let token = Zeroizing::new(head + &hex::encode(mac.finalize().into_bytes()));
        Caller { name: self.name.clone(), token, logged_in_at: Some(time) }
    }
}

fn presented_token(headers: &HeaderMap) -> Option<&str> {
    if let Some(token) = headers.get("x-vault-token").filter(|token| !token.is_empty()) {
        return token.to_str().ok();
    }
    let (scheme, token) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
}

fn find_token(tokens: &[Token], presented: &str) -> Option<Caller> {
    let token = tokens.iter().find(|token| equal(&token.secret, presented))?;
    Some(Caller { name: token.name.clone(), token: token.secret.clone(), logged_in_at: None })
}

fn find_login(roles: &[Role], presented: &str, now: Millis) -> Option<Caller> {
    let mut parts = presented.strip_prefix(LOGIN_PREFIX)?.split(':');
    let name = parts.next()?;
    let time = Millis(parts.next()?.parse().ok()?);
    // Without the second bound, a clock that once ran ahead would have issued long-lived tokens.
    if now >= time.plus(LOGIN_LIFE) || time > now.plus(CLOCK_SKEW) {
        return None;
    }
    // A role has two lines while its secret ID is being replaced.
    let candidates = roles.iter().filter(|role| role.name == name);
    // Verify by issuing the token again, and comparing in constant time.
    candidates.map(|role| role.issue(time)).find(|caller| equal(&caller.token, presented))
}

fn equal(secret: &str, presented: &str) -> bool {
    secrets_equal(secret.as_bytes(), presented.as_bytes())
}

fn parse_tokens(text: &str) -> Result<Vec<Token>, String> {
    parse_lines(text, |words| {
        let (name, secret) = match *words {
            [secret] => ("default", secret),
            [name, secret] => (name, secret),
            _ => return Err("expected TOKEN, or NAME TOKEN"),
        };
        // No word can be both, so a blanked token or swapped columns never make a name a token.
        if secret.len() < MIN_SECRET || name.len() >= MIN_SECRET {
            return Err("a token needs at least 16 characters, and the name before it at most 15");
        }
        if !secret.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err("a token must be printable ASCII, because it travels in a header");
        }
        Ok(Token { name: check_name(name)?, secret: secret.to_owned().into() })
    })
}

fn parse_roles(text: &str) -> Result<Vec<Role>, String> {
    parse_lines(text, |words| {
        let [name, role_id, secret_id] = *words else {
            return Err("expected NAME ROLE_ID SECRET_ID");
        };
        // Anyone who sees a login token can test guesses of the secret ID offline.
        if secret_id.len() < MIN_SECRET {
            return Err("a secret ID needs at least 16 random characters");
        }
        Ok(Role {
            name: check_name(name)?,
            role_id: role_id.to_owned().into(),
            secret_id: secret_id.to_owned().into(),
        })
    })
}

/// Parses the words of each line up to a comment. Errors name the line and never quote it.
fn parse_lines<T>(
    text: &str,
    parse: fn(&[&str]) -> Result<T, &'static str>,
) -> Result<Vec<T>, String> {
    let mut entries = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        // Otherwise `TOKEN #old` would make the token a name, and the comment a token.
        let words: Vec<_> =
            line.split_whitespace().take_while(|word| !word.starts_with('#')).collect();
        if !words.is_empty() {
            entries.push(parse(&words).map_err(|reason| format!("line {number}: {reason}"))?);
        }
    }
    Ok(entries)
}

fn check_name(name: &str) -> Result<String, &'static str> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    // This excludes the colon, which separates the fields of a login token.
    if name.len() > 64 || !name.bytes().all(is_allowed) {
        return Err("a name has at most 64 letters, digits and . _ -");
    }
    Ok(name.to_owned())
}

/// The tolerated lead of another gateway's clock, in milliseconds.
const CLOCK_SKEW: u64 = 5 * 60 * 1000;
/// The fewest characters of a token or a secret ID. Attempts to guess one are not limited.
const MIN_SECRET: usize = 16;
const LOGIN_PREFIX: &str = "qrt1:";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mutation::text_mutants;

    const ROLES: &str =
        "web id 0123456789abcdef\nweb id fedcba9876543210\nweb2 id fedcba9876543210";
    const NOW: Millis = Millis(1_800_000_000_000);

    #[test]
    fn only_listed_tokens_are_accepted() {
        let tokens =
            parse_tokens("# staff\r\n\r\nthe-first-of-two #old\r\n  crm\tthe-second-of-two  \r\n")
                .unwrap();
        let name = |token| find_token(&tokens, token).map(|caller| caller.name);
        assert_eq!(name("the-first-of-two").unwrap(), "default");
        assert_eq!(name("the-second-of-two").unwrap(), "crm");
        assert!(
            ["", "crm", "#old", "staff", "the-first-of-tw", "the-first-of-two1"]
                .map(name)
                .iter()
                .all(Option::is_none)
        );
    }

    #[test]
    fn errors_name_the_line_without_quoting_it() {
        assert_eq!(
            parse_tokens("# a\nb c d").err().unwrap(),
            "line 2: expected TOKEN, or NAME TOKEN"
        );
        assert!(parse_roles("web id short").err().unwrap().contains("at least 16"));
    }

    #[test]
    fn login_ends_with_its_time_or_role() {
        let roles = parse_roles(ROLES).unwrap();
        let token = roles[1].issue(NOW).token;
        assert!(find_login(&roles, &token, NOW.plus(LOGIN_LIFE - 1)).is_some());
        assert!(find_login(&roles, &token, NOW.plus(LOGIN_LIFE)).is_none());
        assert!(find_login(&roles, &token, Millis(NOW.0 - CLOCK_SKEW - 1)).is_none());
        assert!(find_login(&roles[..1], &token, NOW).is_none());
    }

    #[test]
    fn changed_login_tokens_are_refused() {
        let roles = parse_roles(ROLES).unwrap();
        let token = roles[1].issue(NOW).token;
        assert!(find_login(&roles, &token.replace("web", "web2"), NOW).is_none());
        for position in 0..token.len() {
            let mut changed = token.as_bytes().to_vec();
            changed[position] ^= 1;
            assert!(find_login(&roles, &String::from_utf8(changed).unwrap(), NOW).is_none());
            assert!(find_login(&roles, &token[..position], NOW).is_none());
        }
    }

    #[test]
    fn a_name_never_becomes_a_token() {
        for text in [
            "crm",
            "crm #0123456789abcdef",
            "0123456789abcdef crm",
            "0123456789abcdef billing-production",
        ] {
            assert!(parse_tokens(text).is_err(), "{text}");
        }
    }

    #[test]
    fn mutated_files_admit_and_quote_nothing_new() {
        for text in text_mutants("crm hunter2-0123456789 #old\nhunter2-9876543210\n") {
            match parse_tokens(&text) {
                Ok(tokens) => assert!(
                    ["", "crm", "old"].iter().all(|word| find_token(&tokens, word).is_none())
                ),
                Err(error) => assert!(!error.contains("hunter2"), "{error}"),
            }
        }
        for text in text_mutants(ROLES) {
            match parse_roles(&text) {
                Ok(roles) => assert!(roles.iter().all(|role| role.secret_id.len() >= 16)),
                Err(error) => assert!(!error.contains("abcdef"), "{error}"),
            }
        }
    }
}
