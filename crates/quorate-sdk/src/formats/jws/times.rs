//! The claims of a token that are times (RFC 7519, §2: NumericDate).

use super::Object;
use crate::error::Error;
use serde_json::Value;

/// Refuses claims with a time that verifiers would skip or misread, so that the token would never expire.
/// Not a stable interface.
///
/// # Errors
/// [`Error::Invalid`] for an `exp`, `nbf` or `iat` that is no number, or can only be milliseconds.
#[doc(hidden)]
pub fn check_times(claims: &Object) -> Result<(), Error> {
    for name in ["exp", "nbf", "iat"] {
        let fault = match claims.get(name).map(Value::as_f64) {
            Some(None) => "is no number",
            Some(Some(seconds)) if seconds > MAX_SECONDS => "is too large, probably milliseconds",
            _ => continue,
        };
        return Err(Error::Invalid(format!("the claim {name} {fault}: pass seconds since 1970")));
    }
    Ok(())
}

/// Does [`check_times`] for a payload that verifiers would take for claims: a JSON object, unless the
/// header gives it another type than that of a token.
pub(super) fn check_payload(header: &Object, payload: &[u8]) -> Result<(), Error> {
    let stated = header.get("typ").and_then(Value::as_str);
    if stated.is_some_and(|name| !name.to_ascii_lowercase().ends_with("jwt")) {
        return Ok(());
    }
    serde_json::from_slice(payload).map_or(Ok(()), |claims| check_times(&claims))
}

/// The end of the year 9999, which some issuers write for "never". In milliseconds it is a day of 1978.
const MAX_SECONDS: f64 = 253_402_300_799.0;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_numbers_of_seconds() {
        let check = |header: &str, payload: String| {
            check_payload(&serde_json::from_str(header).unwrap(), payload.as_bytes())
        };
        for name in ["exp", "nbf", "iat"] {
            let claims = |time: &str| format!(r#"{{"{name}":{time}}}"#);
            for time in ["0", "1800000000", "1800000000.5", "253402300799"] {
                check("{}", claims(time)).unwrap();
            }
            for time in ["null", "true", r#""1800000000""#, "[1]", "253402300800", "1.8e12"] {
                for header in ["{}", r#"{"typ":"JWT"}"#, r#"{"typ":"at+jwt"}"#] {
                    assert!(check(header, claims(time)).unwrap_err().to_string().contains(name));
                }
                check(r#"{"typ":"JOSE"}"#, claims(time)).unwrap();
            }
        }
        check("{}", "no claims".into()).unwrap();
    }
}
