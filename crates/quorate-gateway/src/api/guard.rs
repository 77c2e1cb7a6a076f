//! Admits a request before its body is read.

use super::{
    caller::{Caller, Shared},
    managers::Managers,
    routes::error_response,
};
use crate::base::{
    Door, Failure, FailureKind, Peer, SecretFile, StartError, Tokens, bearer_token,
    is_from_browser, name_caller,
};
use axum::{
    Extension,
    extract::{Request, State},
    middleware::Next,
    response::Response,
};
use http::{HeaderMap, header::CONTENT_ENCODING};
use std::{path::Path, sync::Arc};

/// Decides who may use the door.
pub(super) struct Guard {
    door: Door,
    tokens: Option<SecretFile<Tokens>>,
    shared: Arc<Shared>,
}

/// Refuses the request, or attaches the [`Caller`] without which no operation can run.
pub(super) async fn admit(
    State(guard): State<Arc<Guard>>,
    Extension(peer): Extension<Peer>,
    mut request: Request,
    next: Next,
) -> Response {
    let caller = guard.caller(&peer, request.headers()).map_err(|failure| ("auth", failure));
    let unread = refuse_unread(&request).map_err(|failure| ("other", failure));
    match caller.and_then(|caller| unread.map(|()| caller)) {
        Ok(caller) => {
            request.extensions_mut().insert(caller);
            next.run(request).await
        }
        Err((operation, failure)) => {
            let logged = format!("{:.200}: {failure}", request.uri().path());
            guard.door.refuse(operation, &Failure::new(failure.kind, logged));
            error_response(request.headers(), failure)
        }
    }
}

impl Guard {
    pub(super) fn new(
        door: Door,
        token_file: Option<&Path>,
        managers: Managers,
    ) -> Result<Self, StartError> {
        let tokens = token_file.map(Tokens::open).transpose()?;
        // Later, an empty file revokes all tokens. At the start it is a mistake.
        if tokens.as_ref().is_some_and(|tokens| tokens.current().is_empty()) {
            return Err(StartError::config("the token file contains no token"));
        }
        Ok(Self { door, tokens, shared: Arc::new(Shared::new(managers)) })
    }

    pub(super) fn reload_fails(&self) -> bool {
        self.tokens.as_ref().is_some_and(SecretFile::reload_fails)
    }

    fn caller(&self, peer: &Peer, headers: &HeaderMap) -> Result<Caller, Failure> {
        // A door on loopback may have no tokens, and any web page can send requests to it.
        if is_from_browser(headers) {
            return Err(Failure::new(FailureKind::Denied, "web pages may not use this API"));
        }
        let tokens = self.tokens.as_ref().map(SecretFile::current);
        let mut claim = None;
        if let Some(tokens) = &tokens {
            let Some(token) = bearer_token(headers).and_then(|token| tokens.find(token)) else {
                let message = "the bearer token is missing or wrong";
                return Err(Failure::new(FailureKind::Unauthenticated, message));
            };
            name_caller(format!("token {}", token.name));
            claim = Some(("api.token", token.name.as_str()));
        }
        let client = self.door.client(peer, claim)?;
        let (door, shared) = (self.door.clone(), Arc::clone(&self.shared));
        Ok(Caller { door, client, shared, asking: Arc::default() })
    }
}

/// Refuses options that the call would not read. A caller would take its data for bound by them.
fn refuse_unread(request: &Request) -> Result<(), Failure> {
    if request.uri().query().is_some_and(|query| !query.is_empty()) {
        return Err(Failure::invalid("a call has no query: put its fields into the body"));
    }
    let headers = request.headers();
    if headers.get(CONTENT_ENCODING).is_some_and(|encoding| encoding != "identity") {
        return Err(Failure::invalid("Content-Encoding is not supported: send the plain body"));
    }
    let is_stream = matches!(request.uri().path(), "/v1/encrypt-stream" | "/v1/decrypt-stream");
    for name in STREAM_HEADERS {
        if headers.get_all(name).iter().count() > usize::from(is_stream) {
            return Err(Failure::invalid(format!(
                "only a stream over plain HTTP takes the header {name}, and once: use the field"
            )));
        }
    }
    match headers.keys().find(|name| is_misspelt_header(name.as_str())) {
        Some(name) => Err(Failure::invalid(format!(
            "unknown header {name}: a stream takes {}",
            STREAM_HEADERS.join(", ")
        ))),
        None => Ok(()),
    }
}

/// Returns whether a header, named in lower case, looks like one of a stream and is none.
fn is_misspelt_header(name: &str) -> bool {
    let is_ours = name.strip_prefix("x-").unwrap_or(name).starts_with("quorate");
    is_ours && !STREAM_HEADERS.iter().any(|known| known.eq_ignore_ascii_case(name))
}

const STREAM_HEADERS: [&str; 4] =
    ["Quorate-Key", "Quorate-Context", "Quorate-Claims", "Quorate-Approval"];
