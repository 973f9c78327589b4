//! Lets a request show later that its password still holds.
//!
//! A node checks a password against the users that it knows when the request arrives. If it lags, the cluster may have
//! replaced that password already, which the node learns when it catches up before a change.

use std::sync::Arc;

use parking_lot::Mutex;
use storage::{Engine, User};

use super::sessions::{Session, Sessions};
use super::verify_password;

/// A check takes a core and 19 MiB, and any number of requests may be under way when a password is replaced.
static RUNNING_CHECK: Mutex<()> = Mutex::new(());

/// The password or the session with which a user has logged in. It is empty for a token, and for work that the server
/// does on a user's behalf.
#[derive(Clone, Default)]
pub struct CheckedPassword(Vec<Arc<Proof>>);

enum Proof {
    Password {
        user: String,
        password: String,
        /// The hash that it has matched.
        hash: String,
    },
    Session {
        session: Session,
        sessions: Arc<Sessions>,
    },
}

impl CheckedPassword {
    /// Records a match. A user and a login for 1.x clients may share a name and a password, so there may be two.
    pub(crate) fn add(&mut self, user: &str, password: &str, hash: &str) {
        self.0.push(Arc::new(Proof::Password {
            user: user.to_string(),
            password: password.to_string(),
            hash: hash.to_string(),
        }));
    }

    pub(crate) fn add_session(&mut self, session: Session, sessions: Arc<Sessions>) {
        self.0.push(Arc::new(Proof::Session { session, sessions }));
    }

    /// Returns true if a user who still exists would not be let in by it now. May block.
    pub(crate) fn is_revoked(&self, engine: &Engine) -> bool {
        self.0.iter().any(|proof| {
            let account = engine.with_schema(|schema| {
                let user = schema.user(proof.user()).ok()?;
                Some((user.clone(), schema.may_log_in(user)))
            });
            account.is_some_and(|(user, may_log_in)| !may_log_in || !proof.matches(&user))
        })
    }
}

impl Proof {
    fn user(&self) -> &str {
        match self {
            Self::Password { user, .. } => user,
            Self::Session { session, .. } => &session.user,
        }
    }

    fn matches(&self, user: &User) -> bool {
        match self {
            Self::Password { hash, .. } if *hash == user.hash => true,
            // Any node may have rehashed the password, and a script may have set it to what it was.
            Self::Password { password, .. } => {
                let _running = RUNNING_CHECK.lock();
                verify_password(password, &user.hash)
            }
            Self::Session { session, sessions } => sessions.belongs_to(session, user),
        }
    }
}

/// Two requests of a user have the same identity, whatever they have logged in with.
impl PartialEq for CheckedPassword {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for CheckedPassword {}

impl std::fmt::Debug for CheckedPassword {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "CheckedPassword(…)")
    }
}
