//! `quorate jwt`: a JSON Web Token that a quorum signs.

use super::warn_of_suspects;
use crate::{
    commands::data::crypt::context,
    context::Context,
    error::Failure,
    io::input::Input,
    io::output::Report,
    time::{now, seconds},
};
use clap::Args;
use quorate_client::{
    MAX_SIGN_MESSAGE,
    jws::{Object, check_times},
};
use quorate_types::text;
use serde_json::json;
use std::{io::Read, path::PathBuf};

#[derive(Debug, Args)]
pub(crate) struct Jwt {
    /// The claims, a JSON object (default or -: stdin)
    #[arg(value_name = "FILE")]
    claims: Option<PathBuf>,
    /// The key's name
    #[arg(long)]
    key: String,
    /// Add the claims iat and exp for this lifetime, such as 10m
    #[arg(long, value_name = "TIME", value_parser = seconds)]
    expires: Option<u32>,
    /// The algorithm: EdDSA (default) or Ed25519; for RSA RS256 (default), RS384, RS512, PS256,
    /// PS384 or PS512
    #[arg(long, value_name = "NAME")]
    alg: Option<String>,
    /// The token's type, such as at+jwt
    #[arg(long, value_name = "TYPE", default_value = "JWT")]
    typ: String,
    /// Context as NAME=VALUE (repeat); nodes log it, but the signature does not cover it
    #[arg(long, value_name = "NAME=VALUE")]
    context: Vec<String>,
}

pub(crate) async fn run(cx: &Context, args: &Jwt) -> Result<Report, Failure> {
    let context = context(&args.context)?;
    let payload = payload(&read_claims(args)?, args.expires)?;
    let mut header = Object::from_iter([("typ".to_owned(), json!(args.typ))]);
    header.extend(args.alg.iter().map(|name| ("alg".to_owned(), json!(name))));
    let client = cx.client()?;
    let mut key = client.signing_record(&args.key).await?;
    let (client, header, payload, context) = (&client, &header, payload.as_bytes(), &context);
    let sign = |key| async move { client.sign_jws(&key, header, payload, context).await };
    let token = client.following_rotations(&mut key, sign).await?;
    warn_of_suspects(client, &key);
    let json =
        json!({ "key": key.name().as_str(), "version": key.version().get(), "token": token });
    Ok(Report::new(token, json))
}

fn read_claims(args: &Jwt) -> Result<String, Failure> {
    let mut bytes = Vec::new();
    let mut reader = Input::open(args.claims.as_deref(), None)?.take(MAX_SIGN_MESSAGE as u64 + 1);
    reader.read_to_end(&mut bytes).map_err(|e| Failure::io("input", &e))?;
    if bytes.len() > MAX_SIGN_MESSAGE {
        return Err(Failure::usage(format!("a token has at most {MAX_SIGN_MESSAGE} bytes")));
    }
    text::decode(&bytes).map_err(|error| Failure::usage(format!("the claims: {error}")))
}

/// Keeps the text of the claims, since parsing would turn a long number into a float.
fn payload(text: &str, lifetime: Option<u32>) -> Result<String, Failure> {
    let text = text.trim();
    let claims: Object = serde_json::from_str(text).map_err(|error| {
        let (line, column) = (error.line(), error.column());
        Failure::usage(format!("the claims are no JSON object: see line {line}, column {column}"))
    })?;
    check_times(&claims).map_err(Failure::usage)?;
    let Some(lifetime) = lifetime else {
        if !claims.contains_key("exp") {
            eprintln!("warning: this token never expires: add --expires, or the claim exp");
        }
        return Ok(text.to_owned());
    };
    if claims.contains_key("exp") || claims.contains_key("iat") {
        return Err(Failure::usage("--expires sets iat and exp: remove them from the claims"));
    }
    let start = now().0 / 1000;
    let end = start + u64::from(lifetime);
    let comma = if claims.is_empty() { "" } else { "," };
    Ok(format!(r#"{{"iat":{start},"exp":{end}{comma}{}"#, &text[1..]))
}
