//! Key policies and grants. Only Quorate's grants decide who may use a key, so the one true policy is
//! AWS's default: the whole account may do everything. A caller may word it in its own way.

use super::{
    call::{Call, done, reply},
    error::KmsError,
    key_id::ArnPrefix,
    keys::Listing,
    lifecycle::{change, managed_key},
    tags,
};
use crate::base::FailureKind;
use axum::response::Response;
use quorate_sdk::types::{SetKeyState, TagValue, authority::proof::Claim};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Request {
    key_id: String,
    policy_name: Option<String>,
    policy: Option<String>,
}

impl Request {
    fn from_call(call: &Call) -> Result<Self, KmsError> {
        let request: Self = call.parameters()?;
        if request.policy_name.as_deref().is_some_and(|name| name != NAME) {
            return Err(KmsError::new(FailureKind::NotFound, "the only PolicyName is default"));
        }
        Ok(request)
    }
}

pub(super) async fn get(call: &Call) -> Result<Response, KmsError> {
    let named = call.own_key(&Request::from_call(call)?.key_id).await?;
    let state = call.state(&named).await?;
    // Terraform waits until it reads its own `Id` and `Sid` again.
    let mut policy: String = PARTS.iter().filter_map(|part| tags::get(&state, part)).collect();
    if policy.is_empty() {
        let statement = json!({
            "Sid": "Enable IAM User Permissions",
            "Effect": "Allow",
            "Principal": { "AWS": named.prefix.root() },
            "Action": "kms:*",
            "Resource": "*",
        });
        policy =
            json!({ "Version": "2012-10-17", "Id": "key-default-1", "Statement": [statement] })
                .to_string();
    }
    Ok(reply(&json!({ "Policy": policy, "PolicyName": NAME })))
}

pub(super) async fn put(call: &Call) -> Result<Response, KmsError> {
    let request = Request::from_call(call)?;
    let text = request.policy.as_deref().ok_or_else(|| KmsError::invalid("Policy is missing"))?;
    let named = managed_key(call, &request.key_id).await?;
    change(call, &named, Claim::Gives, &|state, _| store(state, text, &named.prefix)).await?;
    Ok(done())
}

pub(super) async fn list(call: &Call) -> Result<Response, KmsError> {
    let listing: Listing = call.parameters()?;
    call.own_key(listing.key_id.as_deref().unwrap_or_default()).await?;
    listing.page("PolicyNames", [(NAME.to_owned(), json!(NAME))].into())
}

/// Stores a policy, unless it would have to be enforced.
pub(super) fn store(state: &mut SetKeyState, text: &str, own: &ArnPrefix) -> Result<(), KmsError> {
    let policy: Value = serde_json::from_str(text).unwrap_or_default();
    if !policy["Statement"].is_array() && !policy["Statement"].is_object() {
        let text = "Policy must be a JSON object with a Statement";
        return Err(KmsError::named(
            "MalformedPolicyDocumentException",
            FailureKind::Invalid,
            text,
        ));
    }
    if !every(&policy["Statement"], |statement| allows_all(statement, own)) {
        let reason = format!(
            "the gateway enforces none, so each statement must allow kms:* on * to {}; operators \
             restrict a key with `quorate key grant --claim aws.credential=NAME`",
            own.root()
        );
        return Err(KmsError::unsupported("A Policy that restricts or names callers", &reason));
    }
    let text = policy.to_string();
    let is_printable = text.bytes().all(|byte| matches!(byte, b' '..=b'~'));
    if !is_printable || text.len() > PARTS.len() * TagValue::MAX {
        let most = PARTS.len() * TagValue::MAX;
        return Err(KmsError::limit(format!("Policy has at most {most} characters, all ASCII")));
    }
    let (first, second) = text.split_at(text.len().min(TagValue::MAX));
    tags::set(state, PARTS[0], Some(first))?;
    tags::set(state, PARTS[1], Some(second).filter(|rest| !rest.is_empty()))
}

fn allows_all(statement: &Value, own: &ArnPrefix) -> bool {
    let is_known = |field: &String| FIELDS.contains(&field.as_str());
    let (principal, root) = (&statement["Principal"], own.root());
    let is_everybody = |name: &Value| {
        name.as_str().is_some_and(|name| name == "*" || name == root || name == own.account)
    };
    let is_one_kind = principal.as_object().is_some_and(|kinds| kinds.len() == 1);
    statement.as_object().is_some_and(|fields| fields.keys().all(is_known))
        && statement["Effect"] == "Allow"
        && every(&statement["Action"], |action| matches!(action.as_str(), Some("kms:*" | "*")))
        && every(&statement["Resource"], |resource| resource.as_str() == Some("*"))
        && (principal.as_str() == Some("*")
            || (is_one_kind && every(&principal["AWS"], is_everybody)))
}

/// Tests an element of a policy, which is one value or a list of some.
fn every(element: &Value, test: impl Fn(&Value) -> bool) -> bool {
    match element.as_array() {
        Some(values) => !values.is_empty() && values.iter().all(test),
        None => test(element),
    }
}

/// Lists the grants of AWS, of which there are none: CreateGrant is refused.
pub(super) async fn list_grants(call: &Call) -> Result<Response, KmsError> {
    let listing: Listing = call.parameters()?;
    if let Some(id) = &listing.key_id {
        call.own_key(id).await?;
    }
    listing.page("Grants", BTreeMap::new())
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct RevokeRequest {
    key_id: String,
    grant_id: String,
}

pub(super) async fn revoke_grant(call: &Call) -> Result<Response, KmsError> {
    let request: RevokeRequest = call.parameters()?;
    call.own_key(&request.key_id).await?;
    let id: String = request.grant_id.escape_default().take(128).collect();
    Err(KmsError::new(FailureKind::NotFound, format!("Grant ID {id} not found")))
}

const NAME: &str = "default";
/// The fields of a statement that restrict nothing by their presence, as `Condition` would.
const FIELDS: [&str; 5] = ["Sid", "Effect", "Principal", "Action", "Resource"];
/// The tags that hold the text of a policy.
const PARTS: [&str; 2] = ["aws-kms:policy-1", "aws-kms:policy-2"];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_statements_that_restrict_nothing_pass() {
        let own = ArnPrefix::for_region("eu-west-1");
        let open = json!({
            "Effect": "Allow", "Principal": { "AWS": [own.root()] }, "Action": "kms:*", "Resource": "*",
        });
        assert!(allows_all(&open, &own));
        for (field, value) in [
            ("Effect", json!("Deny")),
            ("Principal", json!({ "AWS": "arn:aws:iam::111122223333:root" })),
            ("Principal", json!({ "AWS": "*", "Service": "s3.amazonaws.com" })),
            ("Principal", json!({ "AWS": [] })),
            ("Action", json!(["kms:Decrypt"])),
            ("Resource", Value::Null),
            ("Condition", json!({})),
        ] {
            let mut statement = open.clone();
            statement[field] = value;
            assert!(!allows_all(&statement, &own), "{statement}");
        }
    }
}
