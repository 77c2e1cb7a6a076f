//! The places where platforms offer a workload its token.

use crate::{disk::file, timing::TOKEN_TIMEOUT};
use quorate_rpc::web::WebTarget;
use serde::Deserialize;
use std::path::PathBuf;
use zeroize::Zeroizing;

/// The environment variable with a token's file, which replaces the source in a workload's home.
pub const OIDC_TOKEN_VARIABLE: &str = "QUORATE_OIDC_TOKEN_FILE";

/// The size limit of a token, in bytes.
const MAX_TOKEN: u64 = 16 * 1024;

/// The source of a workload's OIDC token. Each renewal asks it again.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TokenSource {
    /// A file that the platform keeps fresh, such as a projected token of Kubernetes.
    File(PathBuf),
    /// The token endpoint of a job that has the permission `id-token: write`.
    GitHubActions {
        /// The audience that the issuer's rule demands.
        audience: String,
    },
}

impl TokenSource {
    pub(super) async fn read(&self) -> Result<Zeroizing<String>, String> {
        let text = match self {
            Self::File(path) => {
                let path = path.clone();
                let read = tokio::task::spawn_blocking(move || file::read_text(&path, MAX_TOKEN));
                read.await.map_err(|e| e.to_string())?.map_err(|e| e.to_string())?
            }
            Self::GitHubActions { audience } => from_github(audience).await?,
        };
        Ok(Zeroizing::new(text.trim().to_owned()))
    }
}

async fn from_github(audience: &str) -> Result<Zeroizing<String>, String> {
    #[derive(Deserialize)]
    struct Answer {
        value: String,
    }
    let variable = |name| {
        let missing =
            |_| format!("{name} is not set: give the job the permission `id-token: write`");
        std::env::var(name).map(Zeroizing::new).map_err(missing)
    };
    let url = variable("ACTIONS_ID_TOKEN_REQUEST_URL")?;
    let bearer =
        Zeroizing::new(["Bearer ", &*variable("ACTIONS_ID_TOKEN_REQUEST_TOKEN")?].concat());
    let audience: String = audience.bytes().map(|byte| format!("%{byte:02X}")).collect();
    let separator = if url.contains('?') { '&' } else { '?' };
    let target = WebTarget::new(&format!("{}{separator}audience={audience}", *url), None);
    let target = target.map_err(|error| format!("ACTIONS_ID_TOKEN_REQUEST_URL: {error}"))?;
    if !target.is_protected() {
        return Err("ACTIONS_ID_TOKEN_REQUEST_URL does not use https".into());
    }
    let target = target.with_retries();
    let response = target.get(&[("authorization", bearer.as_str())], TOKEN_TIMEOUT).await;
    let response = response.map_err(|error| format!("{target}: {error}"))?;
    let (status, body) = (response.status, Zeroizing::new(response.body));
    // The parser's error could quote the token.
    let answer = serde_json::from_slice::<Answer>(&body).ok().filter(|_| status == 200);
    let answer = answer.ok_or_else(|| format!("{target} gives no token (status {status})"))?;
    Ok(Zeroizing::new(answer.value))
}
