//! Passwords. They are hashed with Argon2id and checked on blocking threads, not on those that serve connections.
//! Successful checks are cached. Hashes imported from InfluxDB use bcrypt.

use std::collections::HashMap;
use std::sync::Arc;

use argon2::Argon2;
use argon2::password_hash::rand_core::{OsRng, RngCore};
use argon2::password_hash::{PasswordHash, PasswordHasher, PasswordVerifier, SaltString};
use blake2::Blake2sMac256;
use blake2::digest::{FixedOutput, KeyInit, Mac};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::AuthError;

/// The maximum number of users with a cached check.
const REMEMBERED_MAX: usize = 10_000;
/// The maximum number of pending checks.
const WAITING_MAX: usize = 256;

/// Hashes a password with Argon2id and a random salt. Returns a PHC string.
///
/// # Errors
/// When hashing fails, for instance for lack of memory.
pub fn hash(password: &str) -> Result<String, String> {
    let salt = SaltString::generate(&mut OsRng);
    Argon2::default()
        .hash_password(password.as_bytes(), &salt)
        .map(|hash| hash.to_string())
        .map_err(|error| error.to_string())
}

/// The highest accepted bcrypt cost, at which a check takes a few seconds. InfluxDB uses 10.
const COST_MAX: u32 = 15;

/// Returns true if `hash` is a bcrypt hash, which is what InfluxDB stores.
#[must_use]
pub fn is_bcrypt(hash: &str) -> bool {
    hash.starts_with("$2")
}

/// bcrypt reads this many bytes of a password.
const BCRYPT_BYTES: usize = 72;

/// Returns true if a password that matches a bcrypt hash must be the one that was hashed. bcrypt appends a NUL byte and
/// then repeats or truncates the result to 72 bytes, so a longer password matches with any ending or none, and `a\0a`
/// matches the hash of `a`.
fn is_unambiguous_in_bcrypt(password: &str) -> bool {
    password.len() < BCRYPT_BYTES && !password.contains('\0')
}

/// Returns true if passwords can be compared with `hash`.
#[must_use]
pub fn is_hash(hash: &str) -> bool {
    match is_bcrypt(hash) {
        true => {
            let parts = hash.parse::<bcrypt::HashParts>();
            parts.is_ok_and(|parts| parts.get_cost() <= COST_MAX)
        }
        false => hash.starts_with("$argon2id$") && PasswordHash::new(hash).is_ok(),
    }
}

/// Returns true if a password matches a hash.
#[must_use]
pub fn verify(password: &str, hash: &str) -> bool {
    if is_bcrypt(hash) {
        return bcrypt::verify(password, hash).unwrap_or(false);
    }
    PasswordHash::new(hash).is_ok_and(|hash| {
        Argon2::default()
            .verify_password(password.as_bytes(), &hash)
            .is_ok()
    })
}

/// Checks passwords and caches successful checks.
pub struct Passwords {
    /// Random for each process, so that the cached MACs are useless elsewhere.
    key: [u8; 32],
    /// The cached checks by user. A new hash invalidates the entry.
    right: Mutex<HashMap<String, Remembered>>,
    /// Allows one concurrent check per core.
    turns: Arc<Semaphore>,
    /// Bounds the pending checks.
    places: Semaphore,
    /// The hash to compare with if the user is unknown.
    nobody: String,
}

struct Remembered {
    hash: String,
    mac: Blake2sMac256,
    /// A caller has already started to replace the hash with a stronger one.
    is_replaced: bool,
}

impl Default for Passwords {
    fn default() -> Self {
        let mut key = [0; 32];
        OsRng.fill_bytes(&mut key);
        let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        Self {
            key,
            right: Mutex::default(),
            turns: Arc::new(Semaphore::new(cores)),
            places: Semaphore::new(WAITING_MAX),
            nobody: hash("").unwrap_or_default(),
        }
    }
}

impl Passwords {
    /// Returns true if `password` matches the `hash` of `user`. For an unknown user, `None` takes equally long and
    /// never matches, so that timing does not reveal which users exist.
    ///
    /// # Errors
    /// When too many checks are pending ([`AuthError::Busy`]).
    pub async fn check(
        &self,
        user: &str,
        password: &str,
        hash: Option<&str>,
    ) -> Result<bool, AuthError> {
        let mac = self.mac(user, password);
        if let Some(hash) = hash
            && self.remembers(user, hash, &mac)
        {
            return Ok(true);
        }
        let _place = self.places.try_acquire().map_err(|_| AuthError::Busy)?;
        let turn = self.turns.clone().acquire_owned().await;
        let turn = turn.map_err(|_| AuthError::Busy)?;
        let known = hash.is_some();
        let against = hash.unwrap_or(&self.nobody).to_string();
        let (given, compared) = (password.to_string(), against.clone());
        let checked = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            verify(&given, &compared)
        });
        let right = checked.await.unwrap_or(false) && known;
        if right {
            self.remember(user, against, mac);
        }
        Ok(right)
    }

    /// Returns true for the first caller that wants to rehash the password after a successful check. Rehashing costs
    /// as much as a check, and the new hash may be rejected.
    ///
    /// Only bcrypt hashes are replaced, and only if the check verified all of `password`. Hashing a mistyped password
    /// would lock the user out.
    #[must_use]
    pub fn begins_replacement(&self, user: &str, password: &str, hash: &str) -> bool {
        if !is_bcrypt(hash) || !is_unambiguous_in_bcrypt(password) {
            return false;
        }
        let mut right = self.right.lock();
        let known = right.get_mut(user).filter(|known| known.hash == hash);
        known.is_some_and(|known| !std::mem::replace(&mut known.is_replaced, true))
    }

    /// The number of users with a cached check.
    #[must_use]
    pub fn remembered(&self) -> usize {
        self.right.lock().len()
    }

    fn mac(&self, user: &str, password: &str) -> Blake2sMac256 {
        // The key has the length that the algorithm requires.
        let mut mac = <Blake2sMac256 as KeyInit>::new((&self.key).into());
        mac.update(&(user.len() as u64).to_le_bytes());
        mac.update(user.as_bytes());
        mac.update(password.as_bytes());
        mac
    }

    fn remembers(&self, user: &str, hash: &str, mac: &Blake2sMac256) -> bool {
        let right = self.right.lock();
        let Some(known) = right.get(user).filter(|known| known.hash == hash) else {
            return false;
        };
        // In constant time.
        mac.clone()
            .verify(&known.mac.clone().finalize_fixed())
            .is_ok()
    }

    fn remember(&self, user: &str, hash: String, mac: Blake2sMac256) {
        let mut right = self.right.lock();
        if right.len() >= REMEMBERED_MAX && !right.contains_key(user) {
            right.clear();
        }
        // Several checks of the same user can run at a time.
        let known = right.get(user).filter(|known| known.hash == hash);
        let is_replaced = known.is_some_and(|known| known.is_replaced);
        let checked = Remembered {
            hash,
            mac,
            is_replaced,
        };
        right.insert(user.to_string(), checked);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_password_itself_passes_and_hashes_differ() {
        let first = hash("secret").unwrap();
        assert!(first.starts_with("$argon2id$"));
        assert!(verify("secret", &first));
        assert!(!verify("Secret", &first));
        assert!(!verify("secret", "no hash"));
        assert_ne!(first, hash("secret").unwrap());
    }

    #[test]
    fn hashes_of_influxdb_are_checked() {
        let hash = bcrypt::hash("secret", 4).unwrap();
        // Go's library writes an older name of the same algorithm.
        let hash = hash.replace("$2b$", "$2a$");
        assert!(is_hash(&hash) && verify("secret", &hash));
        assert!(!verify("Secret", &hash));
        assert!(!is_hash(&hash.replace("$04$", "$31$")));
        assert!(!is_hash("$2a$10$short") && !is_hash("plain"));
        assert!(is_hash(&super::hash("x").unwrap()));
    }

    #[tokio::test]
    async fn a_new_hash_makes_the_old_password_wrong_at_once() {
        let passwords = Passwords::default();
        let old = hash("old").unwrap();
        assert_eq!(passwords.check("me", "old", Some(&old)).await, Ok(true));
        assert_eq!(passwords.remembered(), 1);
        assert_eq!(passwords.check("me", "old", Some(&old)).await, Ok(true));
        assert_eq!(passwords.check("me", "new", Some(&old)).await, Ok(false));
        let new = hash("new").unwrap();
        assert_eq!(passwords.check("me", "old", Some(&new)).await, Ok(false));
        assert_eq!(passwords.check("me", "new", Some(&new)).await, Ok(true));
    }

    #[tokio::test]
    async fn a_hash_is_replaced_once_however_many_log_in() {
        let passwords = Passwords::default();
        let old = bcrypt::hash("secret", 4).unwrap();
        assert!(!passwords.begins_replacement("me", "secret", &old));
        let mut replacements = 0;
        for _ in 0..2 {
            let log_in = || passwords.check("me", "secret", Some(&old));
            let (one, other) = tokio::join!(log_in(), log_in());
            assert_eq!((one, other), (Ok(true), Ok(true)));
            for _ in 0..2 {
                replacements += u32::from(passwords.begins_replacement("me", "secret", &old));
            }
        }
        assert_eq!(replacements, 1);
        let next = bcrypt::hash("next", 4).unwrap();
        assert_eq!(passwords.check("me", "next", Some(&next)).await, Ok(true));
        assert!(passwords.begins_replacement("me", "next", &next));
    }

    #[tokio::test]
    async fn login_that_bcrypt_cannot_tell_from_others_keeps_the_hash() {
        let prefix = "é".repeat(BCRYPT_BYTES / 2);
        let long = format!("{prefix}right");
        let longest_exact = "x".repeat(BCRYPT_BYTES - 1);
        for (password, login, is_replaced) in [
            (long.as_str(), format!("{prefix}wrong"), false),
            (&long, prefix.clone(), false),
            (&long, long.clone(), false),
            (&prefix, long.clone(), false),
            ("secret", "secret\0secret".to_string(), false),
            (&longest_exact, longest_exact.clone(), true),
        ] {
            let passwords = Passwords::default();
            let hash = bcrypt::hash(password, 4).unwrap();
            assert_eq!(passwords.check("me", &login, Some(&hash)).await, Ok(true));
            let begins = passwords.begins_replacement("me", &login, &hash);
            assert_eq!(begins, is_replaced, "{login:?}");
        }
    }

    #[tokio::test]
    async fn an_unknown_user_is_never_right() {
        let passwords = Passwords::default();
        assert_eq!(passwords.check("who", "", None).await, Ok(false));
        assert_eq!(passwords.remembered(), 0);
    }
}
