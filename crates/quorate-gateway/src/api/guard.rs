//! Admits a request before its body is read.

use super::{operations::Caller, routes::error_response, streams::MAX_STREAMS};
use crate::base::{
    Door, Failure, FailureKind, Peer, SecretFile, StartError, is_from_browser, secrets_equal,
};
use axum::{
    Extension,
    extract::{Request, State},
    middleware::Next,
    response::Response,
};
use http::{HeaderMap, header::AUTHORIZATION};
use std::{path::Path, sync::Arc};
use tokio::sync::Semaphore;
use zeroize::Zeroizing;

type Tokens = Vec<Zeroizing<String>>;

/// Decides who may use the door.
pub(super) struct Guard {
    door: Door,
    tokens: Option<SecretFile<Tokens>>,
    streams: Arc<Semaphore>,
}

/// Refuses the request, or attaches the [`Caller`] without which no operation can run.
pub(super) async fn admit(
    State(guard): State<Arc<Guard>>,
    Extension(peer): Extension<Peer>,
    mut request: Request,
    next: Next,
) -> Response {
    match guard.caller(&peer, request.headers()) {
        Ok(caller) => {
            request.extensions_mut().insert(caller);
            next.run(request).await
        }
        Err(failure) => {
            guard.door.count("auth", failure.kind);
            error_response(request.headers(), failure)
        }
    }
}

impl Guard {
    pub(super) fn new(door: Door, token_file: Option<&Path>) -> Result<Self, StartError> {
        let tokens = token_file.map(|path| SecretFile::open(path, parse_tokens)).transpose()?;
        // Later, an empty file revokes all tokens. At the start it is a mistake.
        if tokens.as_ref().is_some_and(|tokens| tokens.current().is_empty()) {
            return Err(StartError::config("the token file contains no token"));
        }
        Ok(Self { door, tokens, streams: Arc::new(Semaphore::new(MAX_STREAMS)) })
    }

    pub(super) fn reload_fails(&self) -> bool {
        self.tokens.as_ref().is_some_and(SecretFile::reload_fails)
    }

    fn caller(&self, peer: &Peer, headers: &HeaderMap) -> Result<Caller, Failure> {
        // A door on loopback may have no tokens, and any web page can send requests to it.
        if is_from_browser(headers) {
            return Err(Failure::new(FailureKind::Denied, "web pages may not use this API"));
        }
        if self.tokens.as_ref().is_some_and(|tokens| !has_token(headers, &tokens.current())) {
            let message = "the bearer token is missing or wrong";
            return Err(Failure::new(FailureKind::Unauthenticated, message));
        }
        let client = self.door.client(peer, [])?;
        Ok(Caller { door: self.door.clone(), client, streams: Arc::clone(&self.streams) })
    }
}

fn has_token(headers: &HeaderMap, tokens: &Tokens) -> bool {
    let header = headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok());
    let Some((scheme, given)) = header.and_then(|value| value.split_once(' ')) else {
        return false;
    };
    scheme.eq_ignore_ascii_case("bearer")
        && tokens.iter().any(|token| secrets_equal(token.as_bytes(), given.trim().as_bytes()))
}

fn parse_tokens(text: &str) -> Result<Tokens, String> {
    let mut tokens = Tokens::new();
    for (line, number) in text.lines().map(str::trim).zip(1..) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        if line.len() < MIN_TOKEN || !line.bytes().all(|byte| byte.is_ascii_graphic()) {
            // The error names only the line's number, since its content is a secret.
            return Err(format!(
                "line {number}: a token has at least {MIN_TOKEN} ASCII characters and no spaces"
            ));
        }
        tokens.push(line.to_owned().into());
    }
    Ok(tokens)
}

/// Characters of a token. Attempts are not limited, so a short one could be guessed.
const MIN_TOKEN: usize = 16;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mutation::text_mutants;

    #[test]
    fn mutated_files_yield_only_long_tokens() {
        for text in text_mutants("# staff\r\nhunter2-0123456789\n\nhunter2-9876543210") {
            match parse_tokens(&text) {
                Ok(tokens) => {
                    assert!(tokens.iter().all(|token| token.len() >= 16 && !token.starts_with('#')))
                }
                Err(error) => assert!(!error.contains("hunter2"), "{error}"),
            }
        }
    }
}
