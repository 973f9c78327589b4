//! Authentication by JSON Web Tokens (RFC 7519), signed with a shared secret.

use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Algorithm, DecodingKey, Validation, decode};
use serde_json::Value;

use super::AuthError;

/// Verifies a token and returns its username.
///
/// # Errors
/// When the signature is wrong, the expiry is missing or past, or the username is missing. The messages are InfluxDB's.
pub fn verify_token(token: &str, secret: &str) -> Result<String, AuthError> {
    let token_error = |message: &str| AuthError::Token(message.to_string());
    let mut validation = Validation::new(Algorithm::HS256);
    validation.algorithms = vec![Algorithm::HS256, Algorithm::HS384, Algorithm::HS512];
    validation.required_spec_claims.clear();
    validation.validate_aud = false;
    validation.leeway = 0;
    let key = DecodingKey::from_secret(secret.as_bytes());
    let claims = decode::<Value>(token, &key, &validation)
        .map_err(|error| match error.kind() {
            ErrorKind::InvalidSignature => token_error("signature is invalid"),
            ErrorKind::ExpiredSignature => token_error("Token is expired"),
            ErrorKind::ImmatureSignature => token_error("Token is not valid yet"),
            _ => token_error("token is malformed"),
        })?
        .claims;
    if !claims["exp"].is_number() {
        return Err(token_error("token expiration required"));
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
    fn rejects_unsigned_token() {
        // {"alg":"none"}.{"username":"me","exp":4000000000}.
        let token = "eyJhbGciOiJub25lIn0.eyJ1c2VybmFtZSI6Im1lIiwiZXhwIjo0MDAwMDAwMDAwfQ.";
        assert!(verify_token(token, "sekrit").is_err());
        assert!(verify_token("abc", "sekrit").is_err());
    }
}
