//! Identifies the user of a request by its credentials.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use hyper::HeaderMap;
use hyper::header::ORIGIN;
use hyper::http::request::Parts;
use storage::{Engine, ResourceId, TaskOwner, TokenUses};

use super::credentials::{header_session_keys, header_token, session_key, split_session_keys};
use super::equal_logins::EqualLogins;
use super::rights_cache::RightsCache;
use super::sessions::Sessions;
use super::token::{find_token, hash_token};
use super::token_uses::TokenUseTracker;
use super::{AuthError, AuthenticatedUser, Credentials, Identity, Login, PasswordChecker, jwt};

/// What the log and a standalone node's `/health` say while authentication is on and no admin exists.
pub const NO_ADMIN_WARNING: &str = "no admin exists, so anybody can become one, or only a user of this machine if the \
    node has points: create the first with CREATE USER … WITH ALL PRIVILEGES, or restart with INFLUXDB_ADMIN_USER and \
    INFLUXDB_ADMIN_PASSWORD";

/// What a password check needs of a login that has the name of a user.
struct NamesakeLogin {
    /// The name under which it is stored.
    name: String,
    hash: String,
    id: ResourceId,
}

/// The settings of the `[auth]` section.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AuthSettings {
    /// `None` for a node that is open only until it is [secured](Engine::is_secured).
    pub enabled: Option<bool>,
    /// If empty, JSON Web Tokens are refused.
    pub jwt_secret: String,
    /// The number of passwords that may be checked concurrently.
    pub password_checks_max: usize,
    pub local_login: Option<LocalLogin>,
}

/// A name and a key that give the rights of the server itself. The node hands them only to those who can read its files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalLogin {
    name: &'static str,
    /// Comparing hashes takes a time that says nothing about the key.
    key_hash: String,
}

impl LocalLogin {
    #[must_use]
    pub fn new(name: &'static str, key: &str) -> Self {
        let key_hash = hash_token(key);
        Self { name, key_hash }
    }

    fn accepts(&self, credentials: &Credentials) -> bool {
        matches!(credentials, Credentials::Password { user, password }
            if user == self.name && hash_token(password) == self.key_hash)
    }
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
    /// For names that a user and a login share. Even a right password fails the check of one of them.
    namesake_logins: EqualLogins,
    sessions: Arc<Sessions>,
    token_rights: RightsCache,
    token_uses: TokenUseTracker,
    /// True while the server itself is about to create the first admin, so clients must not.
    expects_admin: AtomicBool,
}

impl Authenticator {
    /// `store_hash` receives a new hash when a user imported from InfluxDB logs in for the first time.
    #[must_use]
    pub fn new(
        engine: Arc<Engine>,
        settings: AuthSettings,
        token_uses: TokenUses,
        store_hash: impl Fn(RehashedPassword) + Send + Sync + 'static,
    ) -> Self {
        Self {
            engine,
            store_hash: Arc::new(store_hash),
            passwords: PasswordChecker::new(settings.password_checks_max),
            namesake_logins: EqualLogins::default(),
            sessions: Arc::default(),
            token_rights: RightsCache::default(),
            token_uses: TokenUseTracker::new(token_uses),
            settings,
            expects_admin: AtomicBool::new(false),
        }
    }

    /// Returns true if authentication is on. It may turn on while the node runs, but never off.
    #[must_use]
    pub fn is_enabled(&self) -> bool {
        self.settings
            .enabled
            .unwrap_or_else(|| self.engine.is_secured())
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
        if !self.is_enabled() {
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
        let credentials = match Credentials::from_request(request, query) {
            Err(missing) => {
                return self
                    .resume_header_session(&request.headers)
                    .or_else(|| self.resume_cookie_session(request))
                    .unwrap_or(Err(missing));
            }
            Ok(credentials) => credentials,
        };
        if let Some(login) = &self.settings.local_login
            && login.accepts(&credentials)
        {
            return Ok(Identity::Server);
        }
        if let Some(identity) = self.log_in_with_token(&credentials, request) {
            return identity;
        }
        match credentials {
            // Boxed, because this future is part of every request, even if authentication is off.
            Credentials::Password { user, password } => {
                let user = Box::pin(self.log_in_user_or_login(&user, &password)).await?;
                Ok(Identity::User(Arc::new(user)))
            }
            Credentials::Bearer(token) => self.log_in_with_jwt(&token),
            Credentials::Token(_) => Err(AuthError::UnknownToken),
        }
    }

    /// Returns true if a request carries a stored token or the cookie of a session. This tells a client of InfluxDB 2.x
    /// from others while authentication is off.
    #[must_use]
    pub fn has_v2_login(&self, request: &Parts, query: &str) -> bool {
        match Credentials::from_request(request, query) {
            Ok(credentials) => self.log_in_with_token(&credentials, request).is_some(),
            Err(_) => matches!(self.resume_cookie_session(request), Some(Ok(_))),
        }
    }

    /// Checks the password of a request and returns the key of a new session. A token opens none, since the session
    /// would have all rights of its user.
    ///
    /// # Errors
    /// When the password is missing or wrong.
    pub async fn sign_in(&self, credentials: &Credentials) -> Result<String, AuthError> {
        let Credentials::Password { user, password } = credentials else {
            return Err(AuthError::Missing);
        };
        let (hash, user) = self.log_in(user, password).await?;
        let sessions = &self.sessions;
        Ok(sessions.open(&user.name, user.created, hash, Instant::now()))
    }

    /// Finds the key of an open session of `user` among keys that commas separate.
    #[must_use]
    pub fn find_session<'a>(&self, keys: &'a str, user: &Identity) -> Option<&'a str> {
        split_session_keys(keys).find(|key| {
            self.resume_session(key, Login::Password)
                .is_some_and(|identity| identity.is_same_user(user))
        })
    }

    /// Ends the sessions in the header `Authorization` of a request, or else that of its cookie.
    ///
    /// # Errors
    /// When this node has none of them.
    pub fn sign_out(&self, headers: &HeaderMap) -> Result<(), AuthError> {
        let keys: Vec<&str> = match header_session_keys(headers) {
            Some(keys) => keys.collect(),
            None => session_key(headers).into_iter().collect(),
        };

        let closed_count = keys.iter().filter(|key| self.sessions.close(key)).count();
        if closed_count > 0 {
            Ok(())
        } else {
            Err(AuthError::UnknownToken)
        }
    }

    /// When each token was last used on this node, by a request or a task.
    #[must_use]
    pub fn token_uses(&self) -> TokenUses {
        self.token_uses.list()
    }

    /// The identity of a user by name, for work done later on behalf of that user.
    ///
    /// # Errors
    /// When the user does not exist ([`AuthError::UserNotFound`]).
    pub fn identity_by_name(&self, name: Option<&str>) -> Result<Identity, AuthError> {
        match name {
            Some(name) if self.is_enabled() => {
                let authenticated = self.find_user(name).ok_or(AuthError::UserNotFound)?.1;
                Ok(Identity::User(Arc::new(authenticated)))
            }
            _ => Ok(Identity::Server),
        }
    }

    /// The identity with which a task runs now.
    ///
    /// # Errors
    /// When its user has been dropped, or its token has been deleted or is inactive.
    pub fn task_owner_identity(&self, owner: &TaskOwner) -> Result<Identity, AuthError> {
        let user = match owner {
            TaskOwner::User { name, created } if self.is_enabled() => {
                let user = self.find_user(name).map(|(_, user)| user);
                let user = user.filter(|user| user.created == *created);
                user.ok_or(AuthError::UserNotFound)
            }
            TaskOwner::Token(id) if self.is_enabled() => self.engine.with_schema(|schema| {
                let token = schema
                    .organization
                    .token(ResourceId(*id))
                    .ok_or(AuthError::UnknownToken)?;
                let user =
                    AuthenticatedUser::for_token(token, schema).ok_or(AuthError::InactiveToken)?;
                self.token_uses
                    .record(token.id, self.engine.now_ns(), &schema.organization);
                Ok(user)
            }),
            _ => return Ok(Identity::Server),
        };
        Ok(Identity::User(Arc::new(user?)))
    }

    /// A login for 1.x clients may have the name of a user. The password tells which of them is meant, or that both are.
    async fn log_in_user_or_login(
        &self,
        name: &str,
        password: &str,
    ) -> Result<AuthenticatedUser, AuthError> {
        let login = self.engine.with_schema(|schema| {
            let login = schema.user_by_login_name(name);
            let login = login.filter(|login| login.name != name && schema.may_log_in(login))?;
            Some(NamesakeLogin {
                name: login.name.clone(),
                hash: login.hash.clone(),
                id: login.id(),
            })
        });
        let Some(login) = login else {
            return Ok(self.log_in(name, password).await?.1);
        };

        let key = self.passwords.credentials_key(name, password);
        let check = self.log_in_namesakes(name, password, &login);
        self.namesake_logins.check_after_first(key, check).await
    }

    /// Checks a password against the user `name`, and against the `login` that clients know by the same name.
    async fn log_in_namesakes(
        &self,
        name: &str,
        password: &str,
        login: &NamesakeLogin,
    ) -> Result<AuthenticatedUser, AuthError> {
        // In a fixed order, each request of the second would pay for a failed check.
        let [first, second] = if self.passwords.is_known(&login.name, password, &login.hash) {
            [login.name.as_str(), name]
        } else {
            [name, login.name.as_str()]
        };
        let first_hash = self.find_user(first).map(|(hash, _)| hash);
        let (hash, authenticated) = match self.log_in(first, password).await {
            Err(AuthError::Failed) => {
                let (hash, authenticated) = self.log_in(second, password).await?;
                // Otherwise all the requests that wait would repeat the failed check at once.
                if let Some(first_hash) = first_hash {
                    self.passwords.record_mismatch(second, &hash, &first_hash);
                }
                return Ok(authenticated);
            }
            outcome => outcome?,
        };
        let Some((other_hash, other)) = self.find_user(second) else {
            return Ok(authenticated);
        };
        let is_shared = self
            .passwords
            .check_namesake(first, &hash, password, second, &other_hash)
            .await?;
        if !is_shared {
            return Ok(authenticated);
        }

        let created = if first == name {
            authenticated.created
        } else {
            other.created
        };
        let shared = self.engine.with_schema(|schema| {
            let user = schema.user(name).ok();
            let user = user.filter(|user| user.created == created)?;
            let login = Login::SharedPassword { login_id: login.id };
            Some(AuthenticatedUser::for_user(user, login, schema))
        });

        let mut shared = shared.ok_or(AuthError::Failed)?;
        shared.password = authenticated.password;
        shared.password.add(second, password, &other_hash);
        Ok(shared)
    }

    /// Returns the hash that the password matched, and the user.
    async fn log_in(
        &self,
        user: &str,
        password: &str,
    ) -> Result<(String, AuthenticatedUser), AuthError> {
        if user.is_empty() {
            return Err(AuthError::UsernameRequired);
        }
        let account = self.find_user(user);
        let hash = account.as_ref().map(|(hash, _)| hash.as_str());
        let is_valid = self.passwords.check(user, password, hash).await?;
        if !is_valid {
            return Err(AuthError::Failed);
        }
        let Some((hash, mut authenticated)) = account else {
            return Err(AuthError::Failed);
        };
        authenticated.password.add(user, password, &hash);

        if self.passwords.try_begin_rehash(user, password, &hash) {
            let name = user.to_string();
            let password = password.to_string();
            let old_hash = hash.clone();
            let store_hash = self.store_hash.clone();
            let sessions = self.sessions.clone();
            tokio::task::spawn_blocking(move || {
                if let Ok(new_hash) = super::hash_password(&password) {
                    sessions.record_rehash(&old_hash, &new_hash);
                    store_hash(RehashedPassword {
                        name,
                        old_hash,
                        new_hash,
                    });
                }
            });
        }
        Ok((hash, authenticated))
    }

    /// Returns `None` unless the credentials hold a stored token, which may also be the password of any user name.
    fn log_in_with_token(
        &self,
        credentials: &Credentials,
        request: &Parts,
    ) -> Option<Result<Identity, AuthError>> {
        let texts = match credentials {
            Credentials::Bearer(text) | Credentials::Token(text) => [Some(text.as_str()), None],
            // A token with a colon looks like a user and a password.
            Credentials::Password { user, password } => {
                let pair = Some((user.as_str(), password.as_str()));
                let whole = header_token(&request.headers);
                let whole = whole.filter(|text| text.split_once(':') == pair);
                [Some(password.as_str()), whole]
            }
        };
        self.engine.with_schema(|schema| {
            let mut texts = texts.into_iter().flatten();
            let token = texts.find_map(|text| find_token(&schema.organization, text))?;
            let user = self.token_rights.resolve(token, schema);
            if user.is_some() {
                self.token_uses
                    .record(token.id, self.engine.now_ns(), &schema.organization);
            }
            Some(user.map(Identity::User).ok_or(AuthError::InactiveToken))
        })
    }

    /// Returns `None` if the header has no session. No browser adds this header by itself, so it counts on all routes. It
    /// stands for the console's password, and so gets the answers of 1.x as a password does.
    fn resume_header_session(&self, headers: &HeaderMap) -> Option<Result<Identity, AuthError>> {
        let identity =
            header_session_keys(headers)?.find_map(|key| self.resume_session(key, Login::Password));
        Some(identity.ok_or(AuthError::SessionEnded))
    }

    /// Returns `None` if the request has no cookie that counts. Browsers send a cookie also for pages on other ports of
    /// the same host, so it does not count if a page made the request.
    fn resume_cookie_session(&self, request: &Parts) -> Option<Result<Identity, AuthError>> {
        let key = session_key(&request.headers)?;
        let headers = &request.headers;
        let is_from_page = headers.contains_key(ORIGIN) || headers.contains_key("sec-fetch-site");
        if is_from_page || !request.uri.path().starts_with("/api/v2/") {
            return None;
        }

        let identity = self.resume_session(key, Login::Session);
        Some(identity.ok_or(AuthError::UnknownToken))
    }

    /// Returns `None` if the session has ended.
    fn resume_session(&self, key: &str, login: Login) -> Option<Identity> {
        let session = self.sessions.renew(key, Instant::now())?;

        self.engine.with_schema(|schema| {
            let user = schema.user(&session.user).ok().filter(|user| {
                schema.may_log_in(user) && self.sessions.belongs_to(&session, user)
            })?;
            let mut user = AuthenticatedUser::for_user(user, login, schema);
            user.password.add_session(session, self.sessions.clone());
            Some(Identity::User(Arc::new(user)))
        })
    }

    fn log_in_with_jwt(&self, token: &str) -> Result<Identity, AuthError> {
        if self.settings.jwt_secret.is_empty() {
            return Err(AuthError::BearerDisabled);
        }
        let name = jwt::verify_token(token, &self.settings.jwt_secret)?;
        let (_, authenticated) = self.find_user(&name).ok_or(AuthError::UserNotFound)?;
        Ok(Identity::User(Arc::new(authenticated)))
    }

    fn find_user(&self, name: &str) -> Option<(String, AuthenticatedUser)> {
        self.engine.with_schema(|schema| {
            let user = schema
                .user(name)
                .ok()
                .filter(|user| schema.may_log_in(user))?;
            let authenticated = AuthenticatedUser::for_user(user, Login::Password, schema);
            Some((user.hash.clone(), authenticated))
        })
    }
}
