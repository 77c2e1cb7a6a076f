//! Tokens as the replies of Vault describe them.

use super::{
    Caller,
    token::{Kind, Method, Token},
};
use crate::transit::reply::{Reply, timestamp};
use quorate_sdk::Millis;
use serde_json::{Value, json};

impl Caller {
    /// Returns the reply that hands out or renews a token, with the lease that it was due and got.
    pub(super) fn granted(&self, token: &Token, (due, lease): (u64, u64)) -> Reply {
        let auth = json!({
            "client_token": *self.text, "accessor": *token.text(Kind::Accessor, &self.secret),
            "metadata": metadata(token), "token_type": type_name(token),
            "lease_duration": lease, "renewable": token.terms.is_renewable,
            "policies": ["default"], "token_policies": ["default"],
            "entity_id": "", "orphan": is_orphan(token), "mfa_requirement": null, "num_uses": 0,
        });
        let warning =
            format!("TTL of {due}s exceeded the effective max_ttl; it is capped to {lease}s");
        let warnings = if lease < due { json!([warning]) } else { Value::Null };
        Reply::data(Value::Null).with("auth", auth).with("warnings", warnings)
    }

    /// Returns the reply to a lookup.
    pub(super) fn described(&self, now: Millis) -> Reply {
        // The gateway does not know when a token of its file was made. Vault Agent takes a token
        // without a ttl for expired, unless its policy is root.
        let mut data = json!({
            "id": *self.text, "display_name": self.origin.name, "meta": null,
            "type": "service", "path": "auth/token/create", "policies": ["root"],
            "creation_time": 0, "issue_time": timestamp(Millis(0)),
            "creation_ttl": 0, "ttl": 0, "expire_time": null, "explicit_max_ttl": 0,
            "renewable": false, "accessor": "", "entity_id": "", "orphan": true, "num_uses": 0,
        });
        let Some((token, end)) = &self.issued else { return Reply::data(data) };
        data["accessor"] = token.text(Kind::Accessor, &self.secret).as_str().into();
        data["policies"] = json!(["default"]);
        data["type"] = type_name(token).into();
        data["meta"] = metadata(token);
        data["orphan"] = is_orphan(token).into();
        data["renewable"] = token.terms.is_renewable.into();
        data["creation_time"] = (token.issued_at / 1000).into();
        data["issue_time"] = timestamp(Millis(token.issued_at)).into();
        data["creation_ttl"] = token.terms.lease(0, 0).1.into();
        // Zero would mean that the token never expires.
        data["ttl"] = (end.0.saturating_sub(now.0) / 1000).max(1).into();
        data["expire_time"] = timestamp(*end).into();
        if token.terms.is_periodic {
            data["period"] = token.terms.ttl.into();
        }
        match &token.child {
            None => data["path"] = format!("auth/{}/login", token.origin.path).into(),
            Some(child) => {
                data["explicit_max_ttl"] = child.explicit_max_ttl.into();
                data["display_name"] = match child.display_name.as_str() {
                    "" | "token" => "token".into(),
                    name => format!("token-{name}").into(),
                };
            }
        }
        Reply::data(data)
    }
}

fn metadata(token: &Token) -> Value {
    let (name, subject) = (&token.origin.name, &token.origin.subject);
    match (&token.child, token.origin.method) {
        (Some(child), _) if child.meta.is_empty() => Value::Null,
        (Some(child), _) => json!(child.meta),
        (None, Method::Kubernetes) => {
            let (namespace, account) = subject.split_once('/').unwrap_or_default();
            json!({
                "role": name, "service_account_namespace": namespace, "service_account_name": account,
            })
        }
        (None, Method::Jwt) => json!({ "role": name }),
        (None, Method::Cert) => json!({ "cert_name": name, "common_name": subject }),
        (None, Method::AppRole | Method::Token) => json!({ "role_name": name }),
    }
}

fn type_name(token: &Token) -> &'static str {
    if token.child.as_ref().is_some_and(|child| child.is_batch) { "batch" } else { "service" }
}

fn is_orphan(token: &Token) -> bool {
    token.child.as_ref().is_none_or(|child| child.is_orphan)
}
