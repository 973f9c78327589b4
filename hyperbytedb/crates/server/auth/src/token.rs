//! Generates and hashes tokens. A token is random enough for a fast hash, so checking one needs no cache.

use std::ops::Bound;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE;
use sha2::{Digest, Sha256, Sha512};
use storage::{Organization, ResourceId, Token};

/// The prefixes are InfluxDB's, so that its tokens can be imported without their text.
const SHA256_PREFIX: &str = "$influxdb2-sha256$";
const SHA512_PREFIX: &str = "$influxdb2-sha512$";

/// 64 random bytes in URL-safe base64, as in InfluxDB.
#[must_use]
pub fn generate_token() -> String {
    BASE64_URL_SAFE.encode(random_bytes::<64>())
}

pub(crate) fn random_bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).expect("Linux always has random bytes");
    bytes
}

/// A random id. It is never 0, which clients take for a missing one.
#[must_use]
pub fn generate_id() -> ResourceId {
    ResourceId(u64::from_ne_bytes(random_bytes()).max(1))
}

/// The hash under which a token is stored.
#[must_use]
pub fn hash_token(text: &str) -> String {
    format_hash(SHA256_PREFIX, &Sha256::digest(text.as_bytes()))
}

fn format_hash(prefix: &str, digest: &[u8]) -> String {
    let mut hash = String::with_capacity(prefix.len() + 2 * digest.len());
    hash.push_str(prefix);
    BASE64_URL_SAFE.encode_string(digest, &mut hash);
    hash
}

/// Returns true if `hash` is in a format that some token can match.
#[must_use]
pub fn is_token_hash(hash: &str) -> bool {
    [(SHA256_PREFIX, 32), (SHA512_PREFIX, 64)]
        .into_iter()
        .any(|(prefix, length)| {
            let digest = hash.strip_prefix(prefix);
            let digest = digest.and_then(|digest| BASE64_URL_SAFE.decode(digest).ok());
            digest.is_some_and(|digest| digest.len() == length)
        })
}

/// The stored token with this text. The time of the search depends only on hashes, so it reveals nothing of a token.
pub(crate) fn find_token<'a>(organization: &'a Organization, text: &str) -> Option<&'a Token> {
    let tokens = &organization.tokens;
    if tokens.is_empty() || text.is_empty() {
        return None;
    }
    tokens.get(&hash_token(text)).or_else(|| {
        // Only imported tokens have such hashes, which sort last.
        let from = (Bound::Included(SHA512_PREFIX), Bound::Unbounded);
        tokens.range::<str, _>(from).next()?;
        let digest = Sha512::digest(text.as_bytes());
        tokens.get(&format_hash(SHA512_PREFIX, &digest))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The digests of `abc` are those of FIPS 180.
    #[test]
    fn token_is_found_by_either_of_influxdbs_hashes() {
        for hash in [
            "$influxdb2-sha256$ungWv48Bz-pBQUDeXa4iI7ADYaOWF3qctBD_YfIAFa0=",
            "$influxdb2-sha512$3a81oZNherrMQXNJriBBMRLm-k6JqX6iCp7u5ktV05ohkpkqJ0_BqDa6PCOj_uu9RU1EI2Q86A4qmslPpUyknw==",
        ] {
            assert!(is_token_hash(hash));
            let token = Token {
                id: generate_id(),
                hash: hash.into(),
                user: "u".into(),
                is_limited_by_user: false,
                is_active: true,
                description: String::new(),
                permissions: Vec::new(),
                created_ns: 0,
                updated_ns: 0,
            };
            let mut organization = Organization::default();
            organization.tokens.insert(hash.into(), token.clone());
            assert_eq!(find_token(&organization, "abc"), Some(&token));
            for text in ["abd", "", hash] {
                assert_eq!(find_token(&organization, text), None, "{text}");
            }
        }
        assert!(!is_token_hash("$influxdb2-sha256$YWJj"));
    }
}
