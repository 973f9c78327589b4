//! Passwords. They are hashed with Argon2id and checked on blocking threads, not on those that serve connections.
//! Successful checks are cached. Hashes imported from InfluxDB use bcrypt.

use std::collections::HashMap;
use std::sync::Arc;

use argon2::password_hash::phc::PasswordHash;
use argon2::password_hash::{PasswordHasher, PasswordVerifier};
use argon2::{Argon2, Params};
use blake2::Blake2sMac256;
use blake2::digest::{FixedOutput, KeyInit, Mac};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use super::AuthError;
use super::equal_logins::{CredentialsKey, EqualLogins};
use super::token::random_bytes;

/// The maximum number of users with a cached check.
const MAX_CACHED_USERS: usize = 10_000;
/// The maximum number of pending checks.
const MAX_PENDING_CHECKS: usize = 256;

/// Hashes a password with Argon2id and a random salt. Returns a PHC string.
///
/// # Errors
/// When hashing fails, for instance for lack of memory.
pub fn hash_password(password: &str) -> Result<String, String> {
    Argon2::default()
        .hash_password(password.as_bytes())
        .map(|hash| hash.to_string())
        .map_err(|error| error.to_string())
}

/// A hash that takes as long to check as one from [`hash_password`]. Its salt and output are zeros, because computing a
/// real one would cost each start 19 MiB and the time of a check.
fn dummy_hash() -> String {
    let memory = Params::DEFAULT_M_COST;
    let passes = Params::DEFAULT_T_COST;
    let lanes = Params::DEFAULT_P_COST;
    // 16 and 32 bytes in Base64.
    let salt = "A".repeat(22);
    let output = "A".repeat(43);
    format!("$argon2id$v=19$m={memory},t={passes},p={lanes}${salt}${output}")
}

/// The highest accepted bcrypt cost, at which a check takes a few seconds. InfluxDB uses 10.
const MAX_BCRYPT_COST: u32 = 15;

/// Returns true if `hash` is a bcrypt hash, which is what InfluxDB stores.
#[must_use]
pub fn is_bcrypt(hash: &str) -> bool {
    hash.starts_with("$2")
}

/// bcrypt reads this many bytes of a password.
const BCRYPT_MAX_BYTES: usize = 72;

/// Returns true if a successful bcrypt check proves that `password` is exactly the password that was hashed.
///
/// bcrypt appends a NUL byte and then repeats or truncates the result to 72 bytes. As a result, it ignores everything
/// after the first 72 bytes, and `a\0a` matches the hash of `a`.
fn is_unambiguous_in_bcrypt(password: &str) -> bool {
    password.len() < BCRYPT_MAX_BYTES && !password.contains('\0')
}

/// Returns true if `hash` is in a supported format.
#[must_use]
pub fn is_supported_hash(hash: &str) -> bool {
    if is_bcrypt(hash) {
        let parts = hash.parse::<bcrypt::HashParts>();
        parts.is_ok_and(|parts| parts.get_cost() <= MAX_BCRYPT_COST)
    } else {
        hash.starts_with("$argon2id$") && PasswordHash::new(hash).is_ok()
    }
}

/// Returns true if a password matches a hash.
#[must_use]
pub fn verify_password(password: &str, hash: &str) -> bool {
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
pub struct PasswordChecker {
    /// Random for each process, so that the cached MACs are useless elsewhere.
    key: [u8; 32],
    /// The cached checks by user. A new hash invalidates the entry.
    cache: Mutex<HashMap<String, CachedCheck>>,
    /// Bounds the concurrent checks, each of which takes a core and 19 MiB.
    running_checks: Arc<Semaphore>,
    /// Bounds the pending checks.
    pending_checks: Semaphore,
    equal_logins: EqualLogins,
    /// The hash to compare with if the user is unknown.
    dummy_hash: String,
}

struct CachedCheck {
    hash: String,
    mac: Blake2sMac256,
    /// A caller has already started to replace the hash with a stronger one.
    rehash_started: bool,
    /// The hash of a namesake, which the password does not match.
    mismatch: Option<String>,
}

impl PasswordChecker {
    /// Allows `running_max` concurrent checks, at least one.
    #[must_use]
    pub fn new(running_max: usize) -> Self {
        let key = random_bytes();
        Self {
            key,
            cache: Mutex::default(),
            running_checks: Arc::new(Semaphore::new(running_max.max(1))),
            pending_checks: Semaphore::new(MAX_PENDING_CHECKS),
            equal_logins: EqualLogins::default(),
            dummy_hash: dummy_hash(),
        }
    }

    /// Returns true if `password` matches the `hash` of `user`. For an unknown user, pass `None`: the check takes just
    /// as long and fails, so that timing does not reveal which users exist.
    ///
    /// # Errors
    /// When too many checks are pending ([`AuthError::Busy`]).
    pub async fn check(
        &self,
        user: &str,
        password: &str,
        hash: Option<&str>,
    ) -> Result<bool, AuthError> {
        if hash.is_some_and(|hash| self.is_known(user, password, hash)) {
            return Ok(true);
        }

        let key = self.credentials_key(user, password);
        let check = self.check_in_queue(user, password, hash);
        self.equal_logins.check_after_first(key, check).await
    }

    /// Takes a place among the pending checks, unless the password has been cached by now.
    async fn check_in_queue(
        &self,
        user: &str,
        password: &str,
        hash: Option<&str>,
    ) -> Result<bool, AuthError> {
        let mac = self.mac(user, password);
        let is_cached = || hash.is_some_and(|hash| self.is_cached(user, hash, &mac));
        if is_cached() {
            return Ok(true);
        }

        let _pending_permit = self
            .pending_checks
            .try_acquire()
            .map_err(|_| AuthError::Busy)?;
        let permit = self.running_checks.clone().acquire_owned().await;
        let permit = permit.map_err(|_| AuthError::Busy)?;
        // Another request with this password may have been checked during the wait.
        if is_cached() {
            return Ok(true);
        }

        let user_exists = hash.is_some();
        let expected_hash = hash.unwrap_or(&self.dummy_hash).to_string();
        let owned_password = password.to_string();
        let owned_hash = expected_hash.clone();
        let task = tokio::task::spawn_blocking(move || {
            (verify_password(&owned_password, &owned_hash), permit)
        });
        // The permit is kept until the cache has the result, so that the next in line finds it.
        let Ok((is_match, _permit)) = task.await else {
            return Ok(false);
        };

        let is_valid = is_match && user_exists;
        if is_valid {
            self.cache_check(user, expected_hash, mac);
        }
        Ok(is_valid)
    }

    /// Returns true for the first caller that wants to rehash the password after a successful check. Rehashing costs
    /// as much as a check, and the new hash may be rejected.
    ///
    /// Only bcrypt hashes are replaced, and only if the check verified all of `password`. Hashing a mistyped password
    /// would lock the user out.
    #[must_use]
    pub fn try_begin_rehash(&self, user: &str, password: &str, hash: &str) -> bool {
        if !is_bcrypt(hash) || !is_unambiguous_in_bcrypt(password) {
            return false;
        }
        let mut cache = self.cache.lock();
        let entry = cache.get_mut(user).filter(|entry| entry.hash == hash);
        entry.is_some_and(|entry| !std::mem::replace(&mut entry.rehash_started, true))
    }

    /// Returns true if a check of this password has succeeded before, so that repeating it costs nothing.
    pub(crate) fn is_known(&self, user: &str, password: &str, hash: &str) -> bool {
        self.is_cached(user, hash, &self.mac(user, password))
    }

    /// Returns true if `password`, which has just matched `hash` of `user`, also matches the hash of a namesake. Unlike
    /// other failed checks, a failure is cached, since each request of the user would repeat it.
    pub(crate) async fn check_namesake(
        &self,
        user: &str,
        hash: &str,
        password: &str,
        namesake: &str,
        namesake_hash: &str,
    ) -> Result<bool, AuthError> {
        let is_known_mismatch = self.cache.lock().get(user).is_some_and(|entry| {
            entry.hash == hash && entry.mismatch.as_deref() == Some(namesake_hash)
        });
        if is_known_mismatch {
            return Ok(false);
        }
        if self.check(namesake, password, Some(namesake_hash)).await? {
            return Ok(true);
        }

        self.record_mismatch(user, hash, namesake_hash);
        Ok(false)
    }

    /// Records that the password which has matched `hash` of `user` does not match the hash of a namesake.
    pub(crate) fn record_mismatch(&self, user: &str, hash: &str, namesake_hash: &str) {
        let mut cache = self.cache.lock();
        if let Some(entry) = cache.get_mut(user).filter(|entry| entry.hash == hash) {
            entry.mismatch = Some(namesake_hash.to_string());
        }
    }

    /// The number of users with a cached check.
    #[must_use]
    pub fn cached_count(&self) -> usize {
        self.cache.lock().len()
    }

    pub(crate) fn credentials_key(&self, user: &str, password: &str) -> CredentialsKey {
        self.mac(user, password).finalize_fixed().into()
    }

    fn mac(&self, user: &str, password: &str) -> Blake2sMac256 {
        // The key has the length that the algorithm requires.
        let mut mac = <Blake2sMac256 as KeyInit>::new((&self.key).into());
        mac.update(&(user.len() as u64).to_le_bytes());
        mac.update(user.as_bytes());
        mac.update(password.as_bytes());
        mac
    }

    fn is_cached(&self, user: &str, hash: &str, mac: &Blake2sMac256) -> bool {
        let cache = self.cache.lock();
        let Some(entry) = cache.get(user).filter(|entry| entry.hash == hash) else {
            return false;
        };
        // The comparison takes constant time.
        mac.clone()
            .verify(&entry.mac.clone().finalize_fixed())
            .is_ok()
    }

    fn cache_check(&self, user: &str, hash: String, mac: Blake2sMac256) {
        let mut cache = self.cache.lock();
        if cache.len() >= MAX_CACHED_USERS && !cache.contains_key(user) {
            cache.clear();
        }
        // A concurrent check for the same user may already have started a rehash, so keep its flag.
        let entry = cache.get(user).filter(|entry| entry.hash == hash);
        let rehash_started = entry.is_some_and(|entry| entry.rehash_started);
        let new_entry = CachedCheck {
            hash,
            mac,
            rehash_started,
            mismatch: None,
        };
        cache.insert(user.to_string(), new_entry);
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;
    use tokio::task::JoinHandle;

    use super::*;

    #[test]
    fn hash_is_salted_and_matches_only_its_password() {
        let first = hash_password("secret").unwrap();
        assert!(first.starts_with("$argon2id$"));
        assert!(verify_password("secret", &first));
        assert!(!verify_password("Secret", &first));
        assert!(!verify_password("secret", "no hash"));
        assert_ne!(first, hash_password("secret").unwrap());
    }

    #[test]
    fn verifies_influxdb_bcrypt_hashes() {
        let hash = bcrypt::hash("secret", 4).unwrap();
        // Go's library uses an older prefix for the same algorithm.
        let hash = hash.replace("$2b$", "$2a$");
        assert!(is_supported_hash(&hash) && verify_password("secret", &hash));
        assert!(!verify_password("Secret", &hash));
        assert!(!is_supported_hash(&hash.replace("$04$", "$31$")));
        assert!(!is_supported_hash("$2a$10$short") && !is_supported_hash("plain"));
        assert!(is_supported_hash(&super::hash_password("x").unwrap()));
    }

    #[tokio::test]
    async fn new_hash_invalidates_cached_password() {
        let passwords = PasswordChecker::new(2);
        let old = hash_password("old").unwrap();
        assert_eq!(passwords.check("me", "old", Some(&old)).await, Ok(true));
        assert_eq!(passwords.cached_count(), 1);
        assert_eq!(passwords.check("me", "old", Some(&old)).await, Ok(true));
        assert_eq!(passwords.check("me", "new", Some(&old)).await, Ok(false));
        let new = hash_password("new").unwrap();
        assert_eq!(passwords.check("me", "old", Some(&new)).await, Ok(false));
        assert_eq!(passwords.check("me", "new", Some(&new)).await, Ok(true));
    }

    #[tokio::test]
    async fn waiting_login_uses_the_check_that_succeeded_meanwhile_only_for_the_same_password() {
        let passwords = PasswordChecker::new(1);
        // No password matches this, so only the cache can let anybody in.
        let hash = "no hash";
        let permit = passwords.running_checks.acquire().await.unwrap();

        let (same, other, unknown, ()) = tokio::join!(
            biased;
            passwords.check("me", "secret", Some(hash)),
            passwords.check("me", "Secret", Some(hash)),
            passwords.check("me", "secret", None),
            async {
                passwords.cache_check("me", hash.to_string(), passwords.mac("me", "secret"));
                drop(permit);
            },
        );
        assert_eq!((same, other, unknown), (Ok(true), Ok(false), Ok(false)));
    }

    /// Starts a check of each password while none can run, and returns when all wait or have been refused.
    async fn start_checks(
        passwords: &Arc<PasswordChecker>,
        attempts: impl Iterator<Item = String>,
    ) -> Vec<JoinHandle<Result<bool, AuthError>>> {
        let hash = bcrypt::hash("secret", 4).unwrap();
        let _permit = passwords.running_checks.acquire().await.unwrap();

        let mut checks = Vec::new();
        for attempt in attempts {
            let passwords = passwords.clone();
            let hash = hash.clone();
            let (started, has_started) = oneshot::channel();
            checks.push(tokio::spawn(async move {
                started.send(()).unwrap();
                passwords.check("me", &attempt, Some(&hash)).await
            }));
            has_started.await.unwrap();
        }
        checks
    }

    async fn outcomes(
        checks: Vec<JoinHandle<Result<bool, AuthError>>>,
    ) -> Vec<Result<bool, AuthError>> {
        let mut outcomes = Vec::new();
        for check in checks {
            outcomes.push(check.await.unwrap());
        }
        outcomes
    }

    #[tokio::test]
    async fn equal_logins_take_one_place_even_if_the_first_is_cancelled() {
        let passwords = Arc::new(PasswordChecker::new(1));
        let attempts = std::iter::repeat_n("secret".to_string(), 2 * MAX_PENDING_CHECKS);
        let mut checks = start_checks(&passwords, attempts).await;
        assert_eq!(
            passwords.pending_checks.available_permits(),
            MAX_PENDING_CHECKS - 1
        );

        checks.remove(0).abort();
        assert_eq!(
            outcomes(checks).await,
            vec![Ok(true); 2 * MAX_PENDING_CHECKS - 1]
        );
    }

    #[tokio::test]
    async fn different_wrong_passwords_beyond_the_limit_are_refused() {
        let passwords = Arc::new(PasswordChecker::new(1));
        let attempts = (0..=MAX_PENDING_CHECKS).map(|number| number.to_string());
        let checks = start_checks(&passwords, attempts).await;

        let mut expected = vec![Ok(false); MAX_PENDING_CHECKS];
        expected.push(Err(AuthError::Busy));
        assert_eq!(outcomes(checks).await, expected);
    }

    #[tokio::test]
    async fn equal_wrong_passwords_each_need_a_place_of_their_own() {
        let passwords = Arc::new(PasswordChecker::new(1));
        let attempts = std::iter::repeat_n("wrong".to_string(), MAX_PENDING_CHECKS + 2);
        let mut checks = start_checks(&passwords, attempts).await;

        // This gets its turn after the first check, and holds up the others until the last has found no place.
        let permit = passwords.running_checks.acquire().await.unwrap();
        assert_eq!(checks.pop().unwrap().await.unwrap(), Err(AuthError::Busy));
        drop(permit);
        assert_eq!(
            outcomes(checks).await,
            vec![Ok(false); MAX_PENDING_CHECKS + 1]
        );
    }

    #[tokio::test]
    async fn password_is_rehashed_only_once_for_concurrent_logins() {
        let passwords = PasswordChecker::new(2);
        let old = bcrypt::hash("secret", 4).unwrap();
        assert!(!passwords.try_begin_rehash("me", "secret", &old));
        let mut rehash_count = 0;
        for _ in 0..2 {
            let log_in = || passwords.check("me", "secret", Some(&old));
            let (first, second) = tokio::join!(log_in(), log_in());
            assert_eq!((first, second), (Ok(true), Ok(true)));
            for _ in 0..2 {
                rehash_count += u32::from(passwords.try_begin_rehash("me", "secret", &old));
            }
        }
        assert_eq!(rehash_count, 1);
        let next = bcrypt::hash("next", 4).unwrap();
        assert_eq!(passwords.check("me", "next", Some(&next)).await, Ok(true));
        assert!(passwords.try_begin_rehash("me", "next", &next));
    }

    #[tokio::test]
    async fn password_is_not_rehashed_when_bcrypt_match_is_ambiguous() {
        let prefix = "é".repeat(BCRYPT_MAX_BYTES / 2);
        let long = format!("{prefix}right");
        let longest_exact = "x".repeat(BCRYPT_MAX_BYTES - 1);
        for (password, attempt, expected) in [
            (long.as_str(), format!("{prefix}wrong"), false),
            (&long, prefix.clone(), false),
            (&long, long.clone(), false),
            (&prefix, long.clone(), false),
            ("secret", "secret\0secret".to_string(), false),
            (&longest_exact, longest_exact.clone(), true),
        ] {
            let passwords = PasswordChecker::new(2);
            let hash = bcrypt::hash(password, 4).unwrap();
            assert_eq!(passwords.check("me", &attempt, Some(&hash)).await, Ok(true));
            let rehash_started = passwords.try_begin_rehash("me", &attempt, &hash);
            assert_eq!(rehash_started, expected, "{attempt:?}");
        }
    }

    #[test]
    fn dummy_hash_has_the_parameters_of_a_real_hash() {
        let cost = |text: &str| {
            let hash = PasswordHash::new(text).unwrap();
            let salt_bytes = hash.salt.unwrap().len();
            let params = Params::try_from(&hash).unwrap();
            (hash.algorithm.to_string(), hash.version, params, salt_bytes)
        };
        assert_eq!(cost(&dummy_hash()), cost(&hash_password("a").unwrap()));
    }

    #[tokio::test]
    async fn password_check_fails_for_unknown_user() {
        let passwords = PasswordChecker::new(2);
        assert_eq!(passwords.check("who", "", None).await, Ok(false));
        assert_eq!(passwords.cached_count(), 0);
    }
}
