//! Authentication by JSON Web Tokens (RFC 7519), signed with a shared secret.

use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Algorithm, DecodingKey, Validation, decode, get_current_timestamp};
use serde_json::Value;

use super::AuthError;

/// How far the issuer's clock may be ahead, in seconds. Issuers usually set `nbf` to their present time.
const MAX_CLOCK_SKEW_SECONDS: f64 = 60.0;

/// Verifies a token and returns its username.
///
/// # Errors
/// When the signature is wrong, the expiry is missing or past, `nbf` lies ahead, or the username is missing. The messages
/// are InfluxDB's.
pub fn verify_token(token: &str, secret: &str) -> Result<String, AuthError> {
    let token_error = |message: &str| AuthError::Token(message.to_string());
    let mut validation = Validation::new(Algorithm::HS256);
    validation.algorithms = vec![Algorithm::HS256, Algorithm::HS384, Algorithm::HS512];
    validation.required_spec_claims.clear();
    validation.validate_aud = false;
    // The library has one leeway for both times, which would prolong every token.
    validation.validate_exp = false;
    let key = DecodingKey::from_secret(secret.as_bytes());
    let claims = decode::<Value>(token, &key, &validation)
        .map_err(|error| match error.kind() {
            ErrorKind::InvalidSignature => token_error("signature is invalid"),
            _ => token_error("token is malformed"),
        })?
        .claims;

    let now = get_current_timestamp() as f64;
    let Some(expiry) = claims["exp"].as_f64() else {
        return Err(token_error("token expiration required"));
    };
    if expiry < now {
        return Err(token_error("Token is expired"));
    }
    let start = claims["nbf"].as_f64();
    if start.is_some_and(|start| start > now + MAX_CLOCK_SKEW_SECONDS) {
        return Err(token_error("Token is not valid yet"));
    }

    match &claims["username"] {
        Value::String(name) if name.is_empty() => Err(token_error("token must contain a username")),
        Value::String(name) => Ok(name.clone()),
        _ => Err(token_error("username in token must be a string")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use jsonwebtoken::{EncodingKey, Header, encode};
    use serde_json::json;

    fn sign_and_verify(claims: &Value, secret: &str) -> Result<String, String> {
        let key = EncodingKey::from_secret(secret.as_bytes());
        let token = encode(&Header::default(), claims, &key).unwrap();
        verify_token(&token, "sekrit").map_err(|error| error.to_string())
    }

    #[test]
    fn accepts_only_signed_expiring_token_with_username() {
        let future = 4_000_000_000_u64;
        let valid = json!({"username": "me", "exp": future});
        assert_eq!(sign_and_verify(&valid, "sekrit"), Ok("me".into()));
        let error_for = |claims: Value, secret: &str| sign_and_verify(&claims, secret).unwrap_err();
        assert_eq!(error_for(valid, "guess"), "signature is invalid");
        let expired = json!({"username": "me", "exp": 1000});
        assert_eq!(error_for(expired, "sekrit"), "Token is expired");
        let no_expiry = json!({"username": "me"});
        assert_eq!(error_for(no_expiry, "sekrit"), "token expiration required");
        let no_username = json!({"exp": future});
        assert!(error_for(no_username, "sekrit").contains("must be a string"));
        let empty = json!({"username": "", "exp": future});
        assert!(error_for(empty, "sekrit").contains("must contain a username"));
    }

    #[test]
    fn issuers_clock_may_be_a_minute_ahead_but_no_token_outlives_its_expiry() {
        let now = get_current_timestamp().cast_signed();
        for (start, expiry, expected) in [
            (now + 50, now + 7200, Ok("me")),
            (now + 3600, now + 7200, Err("Token is not valid yet")),
            (now - 3600, now - 2, Err("Token is expired")),
            (now - 3600, -1, Err("Token is expired")),
        ] {
            let claims = json!({"username": "me", "nbf": start, "exp": expiry});
            let outcome = sign_and_verify(&claims, "sekrit");
            assert_eq!(outcome.as_deref().map_err(String::as_str), expected);
        }
    }

    #[test]
    fn rejects_unsigned_token() {
        // {"alg":"none"}.{"username":"me","exp":4000000000}.
        let token = "eyJhbGciOiJub25lIn0.eyJ1c2VybmFtZSI6Im1lIiwiZXhwIjo0MDAwMDAwMDAwfQ.";
        assert!(verify_token(token, "sekrit").is_err());
        assert!(verify_token("abc", "sekrit").is_err());
    }
}
