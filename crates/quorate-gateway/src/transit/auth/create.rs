//! Child tokens, which have the name of their parent, and end with it.

use super::{
    Caller,
    binding::Binding,
    terms::{DURATION, Terms, first_given, read_duration},
    token::{Child, Kind, MAX_TEXT, Secret, Token},
};
use crate::{
    base::{Failure, FailureKind},
    timing::TOKEN_MAX_LIFE,
    transit::{fields::Fields, now},
};
use serde_json::Value;
use std::collections::BTreeMap;

impl Caller {
    /// Returns the holder of a new token.
    pub(super) fn issue(token: Token, secret: Secret) -> Result<Self, Failure> {
        let text = token.text(Kind::Token, &secret);
        if text.len() > MAX_TEXT {
            let reason =
                format!("a token has at most {MAX_TEXT} bytes: shorten meta or display_name");
            return Err(Failure::new(FailureKind::TooLarge, reason));
        }
        let (origin, end) = (token.origin.clone(), token.first_end());
        Ok(Self { origin, text, secret, issued: Some((token, end)) })
    }

    /// Creates a token as `auth/token/create` asks. Only a token from the file can create one that
    /// is periodic or an orphan, as only Vault's root can.
    pub(super) fn create_child(
        &self,
        body: &Value,
        is_orphan: bool,
        store: Binding,
    ) -> Result<Self, Failure> {
        let fields = Fields::new(body)?;
        let parent = self.issued.as_ref().map(|(token, _)| token);
        refuse_limits(body, parent.is_none())?;
        let is_batch = match fields.text("type")?.unwrap_or_default() {
            "" | "service" => false,
            "batch" => true,
            _ => return Err(Failure::invalid("type must be service or batch")),
        };
        let is_orphan = is_orphan || fields.flag("no_parent")?;
        let period = duration(body, "period")?;
        let explicit_max_ttl = duration(body, "explicit_max_ttl")?;
        if parent.is_some() && (is_orphan || period > 0) {
            return Err(Failure::invalid(
                "only a token of --token-file can use no_parent or period",
            ));
        }
        if is_batch && period > 0 {
            return Err(Failure::invalid("batch tokens cannot have period set"));
        }
        let longest = TOKEN_MAX_LIFE / 1000;
        let terms = Terms {
            ttl: match period {
                0 => first_given([duration(body, "ttl")?, duration(body, "lease")?, longest]),
                _ => period.min(longest),
            },
            max_ttl: match period {
                0 => first_given([explicit_max_ttl, longest]).min(longest),
                _ => explicit_max_ttl,
            },
            is_periodic: period > 0,
            is_renewable: !is_batch && (body["renewable"].is_null() || fields.flag("renewable")?),
        };
        let child = Child {
            ancestors: parent.map(lineage).transpose()?.unwrap_or_default(),
            display_name: fields.text("display_name")?.unwrap_or_default().into(),
            meta: read_meta(&body["meta"])?,
            explicit_max_ttl,
            is_orphan,
            is_batch,
        };
        let token = Token {
            child: Some(child),
            is_narrowed: self.is_narrowed() || is_only_default(&body["policies"]),
            ..Token::new(self.origin.clone(), terms, store, now())
        };
        Self::issue(token, self.secret.clone())
    }
}

/// Returns a duration in seconds, which is zero if the field is missing.
pub(super) fn duration(body: &Value, name: &str) -> Result<u64, Failure> {
    read_duration(&body[name]).ok_or_else(|| Failure::invalid(format!("{name}: {DURATION}")))
}

fn is_only_default(policies: &Value) -> bool {
    match policies {
        Value::Array(names) => !names.is_empty() && names.iter().all(|name| name == "default"),
        name => name == "default",
    }
}

/// Refuses the fields with which a creator would expect a token to have fewer rights than it gets.
fn refuse_limits(body: &Value, is_root: bool) -> Result<(), Failure> {
    let fields = Fields::new(body)?;
    let unsupported = |name: &str, cure: &str| {
        Err(Failure::new(FailureKind::Unsupported, format!("{name} is not supported: {cure}")))
    };
    if let Some(name) = fields.names().find(|name| !FIELDS.split(' ').any(|known| known == *name)) {
        return unsupported(&format!("{name:.64}"), "leave it out");
    }
    let is_inherited = |policy: &Value| policy == "default" || (is_root && policy == "root");
    let has_own_policy = match &body["policies"] {
        Value::Null => false,
        Value::Array(policies) => !policies.iter().all(is_inherited),
        policy => policy != "" && !is_inherited(policy),
    };
    if has_own_policy {
        return unsupported("policies", SAME_RIGHTS);
    }
    if fields.flag("no_default_policy")? {
        return unsupported("no_default_policy", SAME_RIGHTS);
    }
    if fields.number("num_uses")?.is_some_and(|uses| uses > 0) {
        return unsupported("num_uses", "give a short ttl, or set a limit in the key's grant");
    }
    for name in ["id", "entity_alias", "role_name"] {
        if fields.text(name)?.is_some_and(|text| !text.is_empty()) {
            return unsupported(name, "add a line with a name of its own to --token-file");
        }
    }
    Ok(())
}

/// Returns the ancestors of a parent's child.
fn lineage(parent: &Token) -> Result<Vec<(u64, u64)>, Failure> {
    if parent.child.as_ref().is_some_and(|child| child.is_batch) {
        return Err(Failure::invalid("batch tokens cannot create more tokens"));
    }
    if parent.ancestors().len() >= MAX_ANCESTORS {
        return Err(Failure::invalid(format!("a token has at most {MAX_ANCESTORS} ancestors")));
    }
    Ok([parent.ancestors(), &[(parent.id, parent.first_end().0)][..]].concat())
}

fn read_meta(meta: &Value) -> Result<BTreeMap<String, String>, Failure> {
    let meta: Option<_> = serde_json::from_value(meta.clone())
        .map_err(|_| Failure::invalid("meta must be an object of strings"))?;
    Ok(meta.unwrap_or_default())
}

/// Any other field could be a limit that the token would not have.
const FIELDS: &str = "id policies meta no_parent no_default_policy renewable lease ttl type \
                      explicit_max_ttl display_name num_uses period entity_alias role_name";
const SAME_RIGHTS: &str =
    "a child has its parent's rights; add a token or role, and require its name in grants";
/// Issued tokens above a token. Each costs two looks at the folder in every request.
const MAX_ANCESTORS: usize = 8;
