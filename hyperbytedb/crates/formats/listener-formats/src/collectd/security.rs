//! Verifies signatures and decrypts encrypted parts. The algorithms are fixed by collectd's protocol.

use aes::Aes256;
use aes::cipher::{KeyIvInit, StreamCipher};
use hmac::digest::CtOutput;
use hmac::{Hmac, KeyInit, Mac};
use ofb::Ofb;
use sha1::Sha1;
use sha2::{Digest, Sha256};
use thiserror::Error;

use super::auth_file::Passwords;
use super::excerpt;

const SIGNATURE_BYTES: usize = 32;
const IV_BYTES: usize = 16;
const CHECKSUM_BYTES: usize = 20;

/// The reason why a signed or encrypted part is refused. User names are no secret: they are sent in the clear.
#[derive(Debug, Error)]
pub(super) enum SecurityError {
    #[error("the datagram has a truncated signature or encrypted part")]
    Truncated,
    #[error("the user {0:?} is not in collectd.auth_file")]
    UnknownUser(String),
    #[error(
        "the datagram of user {0:?} was altered, or its password differs from that in collectd.auth_file"
    )]
    WrongPassword(String),
}

/// Checks the content of a signature part: an HMAC-SHA256 of the user and `signed`, followed by the user.
pub(super) fn verify(
    content: &[u8],
    signed: &[u8],
    passwords: &Passwords,
) -> Result<(), SecurityError> {
    let (signature, user) = content
        .split_at_checked(SIGNATURE_BYTES)
        .ok_or(SecurityError::Truncated)?;
    let password = find_password(passwords, user)?;
    let is_valid = Hmac::<Sha256>::new_from_slice(password).is_ok_and(|mac| {
        // `verify_slice` compares in constant time.
        let mac = mac.chain_update(user).chain_update(signed);
        mac.verify_slice(signature).is_ok()
    });
    if !is_valid {
        return Err(SecurityError::WrongPassword(excerpt(user)));
    }
    Ok(())
}

/// Decrypts the content of an encrypted part in place, and returns the parts inside it.
pub(super) fn decrypt<'a>(
    content: &'a mut [u8],
    passwords: &Passwords,
) -> Result<&'a mut [u8], SecurityError> {
    let (user, iv, encrypted) = split_encrypted(content).ok_or(SecurityError::Truncated)?;
    let key = Sha256::digest(find_password(passwords, user)?);
    Ofb::<Aes256>::new(&key, &iv.into()).apply_keystream(encrypted);
    let (checksum, parts) = encrypted
        .split_first_chunk_mut::<CHECKSUM_BYTES>()
        .ok_or(SecurityError::Truncated)?;
    // `CtOutput` compares in constant time.
    if CtOutput::<Sha1>::new((*checksum).into()) != CtOutput::new(Sha1::digest(&*parts)) {
        return Err(SecurityError::WrongPassword(excerpt(user)));
    }
    Ok(parts)
}

/// Returns the user, the initialization vector and the encrypted bytes.
fn split_encrypted(content: &mut [u8]) -> Option<(&[u8], [u8; IV_BYTES], &mut [u8])> {
    let (user_bytes, rest) = content.split_first_chunk_mut()?;
    let (user, rest) = rest.split_at_mut_checked(usize::from(u16::from_be_bytes(*user_bytes)))?;
    let (iv, encrypted) = rest.split_first_chunk_mut()?;
    Some((user, *iv, encrypted))
}

fn find_password<'a>(passwords: &'a Passwords, user: &[u8]) -> Result<&'a [u8], SecurityError> {
    passwords
        .get(user)
        .ok_or_else(|| SecurityError::UnknownUser(excerpt(user)))
}
