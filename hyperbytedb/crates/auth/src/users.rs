//! Identifies the user of a request by its credentials.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use hyper::http::request::Parts;
use storage::Engine;

use super::{AuthError, Credentials, Identity, Passwords, Person, jwt};

/// `[auth]`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AuthSettings {
    pub enabled: bool,
    /// If empty, tokens are refused.
    pub jwt_secret: String,
}

/// A new hash of a user's password, in place of a weaker one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rehashed {
    pub name: String,
    pub old: String,
    pub new: String,
}

/// Stores a new hash. May block.
type Store = Arc<dyn Fn(Rehashed) + Send + Sync>;

/// Authenticates the users of a node.
pub struct Users {
    engine: Arc<Engine>,
    store: Store,
    settings: AuthSettings,
    passwords: Passwords,
    /// The server itself creates the first admin, not a client.
    expects_admin: AtomicBool,
}

impl Users {
    /// `store` receives a new hash when a user imported from InfluxDB logs in for the first time.
    #[must_use]
    pub fn new(
        engine: Arc<Engine>,
        settings: AuthSettings,
        store: impl Fn(Rehashed) + Send + Sync + 'static,
    ) -> Self {
        Self {
            engine,
            store: Arc::new(store),
            settings,
            passwords: Passwords::default(),
            expects_admin: AtomicBool::new(false),
        }
    }

    /// Returns true if authentication is on.
    #[must_use]
    pub fn are_required(&self) -> bool {
        self.settings.enabled
    }

    /// While the server is about to create the first admin, clients may not create one.
    pub fn expect_admin(&self, is_expected: bool) {
        self.expects_admin.store(is_expected, Ordering::Relaxed);
    }

    /// Identifies the user of a request. Without authentication, every request has the identity of the server. Without
    /// an admin, nobody can authenticate, and the only permitted statement creates an admin.
    ///
    /// # Errors
    /// When the credentials are missing or wrong.
    pub async fn identify(&self, request: &Parts) -> Result<Identity, AuthError> {
        if !self.settings.enabled {
            return Ok(Identity::Server);
        }
        let has_admin = self.engine.with_schema(|schema| schema.has_admin());
        if !has_admin {
            if self.expects_admin.load(Ordering::Relaxed) {
                let reason = "the first admin is being created".to_string();
                return Err(AuthError::NoAdminYet(reason));
            }
            return Ok(Identity::Nobody);
        }
        match Credentials::of(request)? {
            Credentials::Password { user, password } => self.log_in(&user, &password).await,
            Credentials::Bearer(token) => self.trust(&token),
        }
    }

    /// The identity of a user by name, for work done later on behalf of that user.
    ///
    /// # Errors
    /// When the user does not exist ([`AuthError::UserNotFound`]).
    pub fn named(&self, name: Option<&str>) -> Result<Identity, AuthError> {
        match name {
            Some(name) if self.settings.enabled => {
                let person = self.person(name).ok_or(AuthError::UserNotFound)?.1;
                Ok(Identity::Person(Arc::new(person)))
            }
            _ => Ok(Identity::Server),
        }
    }

    async fn log_in(&self, user: &str, password: &str) -> Result<Identity, AuthError> {
        if user.is_empty() {
            return Err(AuthError::UsernameRequired);
        }
        let known = self.person(user);
        let hash = known.as_ref().map(|(hash, _)| hash.as_str());
        let right = self.passwords.check(user, password, hash).await?;
        let Some((hash, person)) = known.filter(|_| right) else {
            return Err(AuthError::Failed);
        };
        if self.passwords.begins_replacement(user, password, &hash) {
            let (name, password) = (user.to_string(), password.to_string());
            let store = self.store.clone();
            tokio::task::spawn_blocking(move || {
                if let Ok(new) = super::hash(&password) {
                    let old = hash;
                    store(Rehashed { name, old, new });
                }
            });
        }
        Ok(Identity::Person(Arc::new(person)))
    }

    fn trust(&self, token: &str) -> Result<Identity, AuthError> {
        if self.settings.jwt_secret.is_empty() {
            return Err(AuthError::BearerDisabled);
        }
        let name = jwt::user_of(token, &self.settings.jwt_secret)?;
        let (_, person) = self.person(&name).ok_or(AuthError::UserNotFound)?;
        Ok(Identity::Person(Arc::new(person)))
    }

    fn person(&self, name: &str) -> Option<(String, Person)> {
        self.engine.with_schema(|schema| {
            let user = schema.user(name).ok()?;
            Some((user.hash.clone(), Person::from(user)))
        })
    }
}
