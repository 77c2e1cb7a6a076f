//! Issued tokens, and their text: `qrt2.CONTENT.MAC`.
//!
//! The content is JSON in base64. The MAC is HMAC-SHA256 (RFC 2104) over the text before it, under
//! the secret of the token's origin. So a token ends when that secret leaves the gateway's files.
//! Whoever knows the secret can make tokens of that origin, and gains nothing by it. An accessor
//! has the same content after another prefix, and so another MAC. This format is our own.

use super::{binding::Binding, terms::Terms};
use crate::base::secrets_equal;
use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD};
use hmac::{Hmac, KeyInit, Mac};
use quorate_sdk::Millis;
use serde::{Deserialize, Serialize};
use sha2::Sha256;
use std::{collections::BTreeMap, fmt};
use zeroize::Zeroizing;

/// A text that is wiped on drop.
pub(super) type Secret = Zeroizing<String>;

/// The content of an issued token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Token {
    pub(super) origin: Origin,
    pub(super) id: u64,
    /// In milliseconds since 1970.
    pub(super) issued_at: u64,
    pub(super) terms: Terms,
    /// The details of a token that another has created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) child: Option<Child>,
    /// Whether this token or an ancestor was created with the policy `default` alone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_narrowed: bool,
    /// The store that has its renewals and its revocation, and those of its ancestors.
    #[serde(default, skip_serializing_if = "Binding::is_unnamed")]
    pub(super) store: Binding,
}

/// The credential from which a token descends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Origin {
    pub(super) method: Method,
    /// The name of the role, or of the token in the file.
    pub(super) name: String,
    /// The login's path below `auth/`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) path: String,
    /// The service account, the certificate's name, or the name in a JSON web token.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) subject: String,
}

/// A kind of credential.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Method {
    Token,
    AppRole,
    Kubernetes,
    Jwt,
    Cert,
}

/// What the creator of a token has chosen, and the tokens with which it ends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Child {
    /// The id and the first end of each issued token above this one.
    pub(super) ancestors: Vec<(u64, u64)>,
    pub(super) display_name: String,
    pub(super) meta: BTreeMap<String, String>,
    pub(super) explicit_max_ttl: u64,
    pub(super) is_orphan: bool,
    pub(super) is_batch: bool,
}

/// The two texts of a token. An accessor names it, and admits nobody.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Token,
    Accessor,
}

impl Token {
    pub(super) fn new(origin: Origin, terms: Terms, store: Binding, now: Millis) -> Self {
        // Ids are not secret. They only must differ among the live tokens of one origin.
        let id = rand::random();
        Self { origin, id, issued_at: now.0, terms, child: None, is_narrowed: false, store }
    }

    /// Returns the token of a text, with the one among its origin's secrets that authenticates it.
    pub(super) fn read(
        text: &str,
        kind: Kind,
        secrets: impl FnOnce(&Origin) -> Vec<Secret>,
    ) -> Option<(Self, Secret)> {
        let (head, _) = text.rsplit_once('.').filter(|_| text.len() <= MAX_TEXT)?;
        let content = BASE64_URL_SAFE_NO_PAD.decode(head.strip_prefix(kind.prefix())?).ok()?;
        let token: Self = serde_json::from_slice(&content).ok()?;
        let fits = |secret: &Secret| secrets_equal(seal(head, secret).as_bytes(), text.as_bytes());
        let secret = secrets(&token.origin).into_iter().find(fits)?;
        Some((token, secret))
    }

    pub(super) fn text(&self, kind: Kind, secret: &str) -> Secret {
        let content = serde_json::to_vec(self).expect("a token has string keys");
        seal(&format!("{}{}", kind.prefix(), BASE64_URL_SAFE_NO_PAD.encode(content)), secret)
    }

    /// Returns the end of the token, unless it is renewed or revoked.
    pub(super) fn first_end(&self) -> Millis {
        Millis(self.issued_at.saturating_add(self.terms.lease(0, 0).1.saturating_mul(1000)))
    }

    pub(super) fn ancestors(&self) -> &[(u64, u64)] {
        self.child.as_ref().map_or(&[], |child| &child.ancestors)
    }
}

impl Origin {
    pub(super) fn new(method: Method, name: &str) -> Self {
        Self { method, name: name.into(), path: String::new(), subject: String::new() }
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { method, name, path, subject } = self;
        match method {
            Method::Token => write!(f, "token {name}"),
            Method::AppRole => write!(f, "role {name}"),
            _ => write!(f, "role {name} at auth/{path} as {subject}"),
        }
    }
}

impl Method {
    pub(super) fn as_str(self) -> &'static str {
        match self {
            Self::Token => "token",
            Self::AppRole => "approle",
            Self::Kubernetes => "kubernetes",
            Self::Jwt => "jwt",
            Self::Cert => "cert",
        }
    }
}

impl Kind {
    fn prefix(self) -> &'static str {
        match self {
            Self::Token => "qrt2.",
            Self::Accessor => "qra2.",
        }
    }
}

/// Returns whether a text looks like a token that a gateway has issued.
pub(super) fn is_issued(text: &str) -> bool {
    text.starts_with(Kind::Token.prefix()) || text.starts_with(FIRST_PREFIX)
}

/// Returns HMAC-SHA256 in hex.
pub(super) fn mac(secret: &str, parts: &[&str]) -> Secret {
    let mut mac =
        Hmac::<Sha256>::new_from_slice(secret.as_bytes()).expect("HMAC takes keys of any length");
    parts.iter().for_each(|part| mac.update(part.as_bytes()));
    hex::encode(mac.finalize().into_bytes()).into()
}

fn seal(head: &str, secret: &str) -> Secret {
    [head, ".", mac(secret, &[head]).as_str()].concat().into()
}

/// The beginning of the tokens that earlier releases have issued.
pub(super) const FIRST_PREFIX: &str = "qrt1:";
/// Bytes of a token. Proxies commonly take headers of 8 KiB.
pub(super) const MAX_TEXT: usize = 4096;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mutation::text_mutants;

    const SECRET: &str = "0123456789abcdef";

    fn read(text: &str, kind: Kind) -> Option<Token> {
        let secrets = |_: &Origin| ["other", SECRET].map(|text| Secret::new(text.into())).into();
        Token::read(text, kind, secrets).map(|(token, _)| token)
    }

    #[test]
    fn changed_tokens_and_accessors_are_refused() {
        let terms = Terms::from_role(0, 0, 0).unwrap();
        let store = Binding::Id("a".into());
        let token = Token::new(Origin::new(Method::AppRole, "web"), terms, store, Millis(7));
        let text = token.text(Kind::Token, SECRET);
        assert_eq!(read(&text, Kind::Token), Some(token.clone()));
        for mutant in text_mutants(&text).filter(|mutant| *mutant != *text) {
            assert_eq!(read(&mutant, Kind::Token), None);
        }
        let accessor = token.text(Kind::Accessor, SECRET);
        assert_eq!(read(&accessor, Kind::Accessor), Some(token));
        assert_eq!(read(&accessor, Kind::Token), None);
        assert_eq!(read(&accessor.replace("qra2.", "qrt2."), Kind::Token), None);
    }

    #[test]
    fn second_format_is_pinned() {
        let text = "qrt2.eyJvcmlnaW4iOnsibWV0aG9kIjoiYXBwcm9sZSIsIm5hbWUiOiJ3ZWIifSwiaWQiOjEsImlzc3VlZF9\
            hdCI6NywidGVybXMiOnsidHRsIjo2MCwibWF4X3R0bCI6MCwiaXNfcGVyaW9kaWMiOnRydWUsImlzX3JlbmV\
            3YWJsZSI6dHJ1ZX19.3486b09f1a577b377125d720aadf0807a140893c002557cc832cc01c881f0d00";
        let token = read(text, Kind::Token).unwrap();
        assert_eq!(token.store, Binding::Unnamed);
        assert_eq!(*token.text(Kind::Token, SECRET), text);
        assert_eq!(
            (token.origin.to_string(), token.first_end()),
            ("role web".into(), Millis(60_007))
        );
    }
}
