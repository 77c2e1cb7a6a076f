//! The `requestMetadata`, in which AWS states who asked for an operation, and its form as claims.

use super::Call;
use crate::base::Failure;
use quorate_sdk::Client;
use serde::Deserialize;

/// The body of a request without further parameters.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct BareRequest {
    pub(super) request_metadata: RequestMetadata,
}

/// The metadata of a request. All values are opaque, and AWS may add fields.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RequestMetadata {
    kms_request_id: String,
    kms_operation: String,
    aws_principal_arn: Option<String>,
    kms_key_arn: Option<String>,
    kms_via_service: Option<String>,
    aws_source_vpc: Option<String>,
    aws_source_vpce: Option<String>,
}

impl RequestMetadata {
    /// Checks for the field that all operations except the health check must have.
    pub(super) fn require_principal(&self) -> Result<(), Failure> {
        require("awsPrincipalArn", self.aws_principal_arn.as_deref())
    }

    /// Checks for the fields that an encryption or decryption must have.
    pub(super) fn require_principal_and_key(&self) -> Result<(), Failure> {
        self.require_principal()?;
        require("kmsKeyArn", self.kms_key_arn.as_deref())
    }

    /// Returns a client that states the metadata as claims.
    pub(super) fn client(&self, call: &Call) -> Result<Client, Failure> {
        let principal = self.aws_principal_arn.as_deref();
        // Only the shared secret vouches for these values, and the nodes cannot verify them.
        let claims = [
            ("aws.credential", Some(call.request.credential.as_str())),
            ("aws.request-id", Some(self.kms_request_id.as_str())),
            ("aws.operation", Some(self.kms_operation.as_str())),
            ("aws.principal", principal),
            ("aws.account", principal.and_then(account)),
            ("aws.key-arn", self.kms_key_arn.as_deref()),
            ("aws.via-service", self.kms_via_service.as_deref()),
            ("aws.source-vpc", self.aws_source_vpc.as_deref()),
            ("aws.source-vpce", self.aws_source_vpce.as_deref()),
        ];
        let stated = claims.into_iter().filter_map(|(name, value)| Some((name, value?)));
        call.door.client(&call.peer, stated)
    }
}

/// Appends the id under which CloudTrail lists the request. A request that fails may be in no
/// node's log, so the gateway's log needs the id.
pub(super) fn with_request_id(failure: Failure, call: &Call) -> Failure {
    let Ok(request) = crate::base::json::parse::<BareRequest>(&call.request.body) else {
        return failure;
    };
    // The id is the caller's text, so it is escaped and cut before it reaches the log.
    let id: String = request.request_metadata.kms_request_id.escape_default().take(64).collect();
    Failure::new(failure.kind, format!("{failure} (kmsRequestId {id})"))
}

fn require(name: &str, value: Option<&str>) -> Result<(), Failure> {
    value.map(drop).ok_or_else(|| Failure::invalid(format!("requestMetadata lacks {name}")))
}

/// Returns the account in `arn:partition:service:region:account:resource`. A service principal, such
/// as `ec2.amazonaws.com`, has none.
fn account(principal: &str) -> Option<&str> {
    principal.strip_prefix("arn:")?.split(':').nth(3).filter(|account| !account.is_empty())
}
