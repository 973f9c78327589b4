//! The sessions of users who signed in. As in InfluxDB, they live in the memory of one node.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use storage::{User, Version};

use super::token::{generate_token, hash_token};

/// A session ends after this time without a request, as in InfluxDB.
const IDLE_TIMEOUT: Duration = Duration::from_secs(3600);
/// The maximum number of sessions of one user. A further one ends the least recently used.
const MAX_SESSIONS_PER_USER: usize = 1000;

/// The user of a session, as of the sign-in.
#[derive(Clone)]
pub(crate) struct Session {
    pub user: String,
    created: Version,
    password_hash: String,
    last_used: Instant,
}

#[derive(Default)]
pub(crate) struct Sessions {
    /// By the hash of their key.
    open: Mutex<HashMap<String, Session>>,
    /// Maps imported password hashes to the stronger ones that this node computed for the same passwords.
    rehashed: Mutex<HashMap<String, String>>,
}

impl Sessions {
    /// Opens a session for a user whose password matched `password_hash`, and returns its key.
    pub fn open(
        &self,
        user: &str,
        created: Version,
        password_hash: String,
        now: Instant,
    ) -> String {
        let mut open = self.open.lock();
        open.retain(|_, session| now - session.last_used < IDLE_TIMEOUT);
        let user_sessions = open.iter().filter(|(_, session)| session.user == user);
        if user_sessions.clone().count() >= MAX_SESSIONS_PER_USER {
            let oldest = user_sessions.min_by_key(|(_, session)| session.last_used);
            if let Some(hash) = oldest.map(|(hash, _)| hash.clone()) {
                open.remove(&hash);
            }
        }
        let key = generate_token();
        let session = Session {
            user: user.to_string(),
            created,
            password_hash,
            last_used: now,
        };
        open.insert(hash_token(&key), session);
        key
    }

    /// Finds a session and extends it.
    pub fn renew(&self, key: &str, now: Instant) -> Option<Session> {
        let mut open = self.open.lock();
        let session = open.get_mut(&hash_token(key))?;
        if now - session.last_used >= IDLE_TIMEOUT {
            return None;
        }
        session.last_used = now;
        Some(session.clone())
    }

    /// Returns false if there was no such session.
    pub fn close(&self, key: &str) -> bool {
        self.open.lock().remove(&hash_token(key)).is_some()
    }

    pub fn record_rehash(&self, old_hash: &str, new_hash: &str) {
        let mut rehashed = self.rehashed.lock();
        rehashed.insert(old_hash.to_string(), new_hash.to_string());
    }

    /// Returns true if `user` is the one who signed in, and still has the same password.
    pub fn belongs_to(&self, session: &Session, user: &User) -> bool {
        user.created == session.created
            && (user.hash == session.password_hash
                || self.rehashed.lock().get(&session.password_hash) == Some(&user.hash))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn session_ends_after_an_hour_without_use() {
        let (sessions, start) = (Sessions::default(), Instant::now());
        let key = sessions.open("u", Version::ZERO, String::new(), start);
        let is_open_after = |minutes: u64| {
            let now = start + Duration::from_secs(60 * minutes);
            sessions.renew(&key, now).is_some()
        };
        assert_eq!([59, 118, 178].map(is_open_after), [true, true, false]);
    }

    #[test]
    fn too_many_sessions_end_only_the_oldest_of_that_user() {
        let (sessions, start) = (Sessions::default(), Instant::now());
        let open = |user: &str, now| sessions.open(user, Version::ZERO, String::new(), now);
        let (other, first) = (open("other", start), open("u", start));
        let later = start + Duration::from_secs(1);
        let rest: Vec<_> = (0..MAX_SESSIONS_PER_USER)
            .map(|_| open("u", later))
            .collect();
        let is_open = |key: &String| sessions.renew(key, later).is_some();
        assert!(is_open(&other) && !is_open(&first) && rest.iter().all(is_open));
    }
}
