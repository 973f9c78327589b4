//! Identifies the user of a request by its credentials.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use hyper::http::request::Parts;
use storage::Engine;

use super::{AuthError, AuthenticatedUser, Credentials, Identity, PasswordChecker, jwt};

/// The settings of the `[auth]` section.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AuthSettings {
    pub enabled: bool,
    /// If empty, tokens are refused.
    pub jwt_secret: String,
    /// The number of passwords that may be checked concurrently.
    pub password_checks_max: usize,
}

/// A new hash of a user's password, which replaces a weaker one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RehashedPassword {
    pub name: String,
    pub old_hash: String,
    pub new_hash: String,
}

/// Stores a new hash. May block.
type StoreHashFn = Arc<dyn Fn(RehashedPassword) + Send + Sync>;

/// Authenticates the users of a node.
pub struct Authenticator {
    engine: Arc<Engine>,
    store_hash: StoreHashFn,
    settings: AuthSettings,
    passwords: PasswordChecker,
    /// True while the server itself is about to create the first admin, so clients must not.
    expects_admin: AtomicBool,
}

impl Authenticator {
    /// `store_hash` receives a new hash when a user imported from InfluxDB logs in for the first time.
    #[must_use]
    pub fn new(
        engine: Arc<Engine>,
        settings: AuthSettings,
        store_hash: impl Fn(RehashedPassword) + Send + Sync + 'static,
    ) -> Self {
        Self {
            engine,
            store_hash: Arc::new(store_hash),
            passwords: PasswordChecker::new(settings.password_checks_max),
            settings,
            expects_admin: AtomicBool::new(false),
        }
    }

    /// Returns true if authentication is on.
    #[must_use]
    pub fn is_enabled(&self) -> bool {
        self.settings.enabled
    }

    /// Sets whether the server is about to create the first admin. While it is, clients may not create one.
    pub fn expect_admin(&self, is_expected: bool) {
        self.expects_admin.store(is_expected, Ordering::Relaxed);
    }

    /// Identifies the user of a request. Without authentication, every request has the identity of the server. Without
    /// an admin, nobody can authenticate, and the only permitted statement creates an admin. `query` is the
    /// request's query string.
    ///
    /// # Errors
    /// When the credentials are missing or wrong.
    pub async fn identify(&self, request: &Parts, query: &str) -> Result<Identity, AuthError> {
        if !self.settings.enabled {
            return Ok(Identity::Server);
        }
        let has_admin = self.engine.with_schema(|schema| schema.has_admin());
        if !has_admin {
            if self.expects_admin.load(Ordering::Relaxed) {
                let reason = "the first admin is being created".to_string();
                return Err(AuthError::NoAdminYet(reason));
            }
            return Ok(Identity::Anonymous);
        }
        match Credentials::from_request(request, query)? {
            // Boxed, because this future is part of every request, even if authentication is off.
            Credentials::Password { user, password } => {
                Box::pin(self.log_in(&user, &password)).await
            }
            Credentials::Bearer(token) => self.log_in_with_token(&token),
        }
    }

    /// The identity of a user by name, for work done later on behalf of that user.
    ///
    /// # Errors
    /// When the user does not exist ([`AuthError::UserNotFound`]).
    pub fn identity_by_name(&self, name: Option<&str>) -> Result<Identity, AuthError> {
        match name {
            Some(name) if self.settings.enabled => {
                let authenticated = self.find_user(name).ok_or(AuthError::UserNotFound)?.1;
                Ok(Identity::User(Arc::new(authenticated)))
            }
            _ => Ok(Identity::Server),
        }
    }

    async fn log_in(&self, user: &str, password: &str) -> Result<Identity, AuthError> {
        if user.is_empty() {
            return Err(AuthError::UsernameRequired);
        }
        let account = self.find_user(user);
        let hash = account.as_ref().map(|(hash, _)| hash.as_str());
        let is_valid = self.passwords.check(user, password, hash).await?;
        let Some((hash, authenticated)) = account.filter(|_| is_valid) else {
            return Err(AuthError::Failed);
        };
        if self.passwords.try_begin_rehash(user, password, &hash) {
            let (name, password) = (user.to_string(), password.to_string());
            let store_hash = self.store_hash.clone();
            tokio::task::spawn_blocking(move || {
                if let Ok(new_hash) = super::hash_password(&password) {
                    let old_hash = hash;
                    store_hash(RehashedPassword {
                        name,
                        old_hash,
                        new_hash,
                    });
                }
            });
        }
        Ok(Identity::User(Arc::new(authenticated)))
    }

    fn log_in_with_token(&self, token: &str) -> Result<Identity, AuthError> {
        if self.settings.jwt_secret.is_empty() {
            return Err(AuthError::BearerDisabled);
        }
        let name = jwt::verify_token(token, &self.settings.jwt_secret)?;
        let (_, authenticated) = self.find_user(&name).ok_or(AuthError::UserNotFound)?;
        Ok(Identity::User(Arc::new(authenticated)))
    }

    fn find_user(&self, name: &str) -> Option<(String, AuthenticatedUser)> {
        self.engine.with_schema(|schema| {
            let user = schema.user(name).ok()?;
            Some((user.hash.clone(), AuthenticatedUser::from(user)))
        })
    }
}
