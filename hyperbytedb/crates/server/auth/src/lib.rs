//! Authentication and authorization.
//!
//! [`Authenticator`] identifies the user from the credentials of a request, [`privileges`] determines the privileges
//! that a statement requires, and [`authorize`] compares the two. A [`Permit`] repeats the check when the statement
//! runs. No other code makes access decisions.
//!
//! The authentication layer records the sender's identity before a request reaches any service. A request without a
//! recorded identity counts as `Anonymous`, which may do nothing. Queries and writes pass through the authorization
//! layer; any other code that reads or writes points must call `may_read`, `may_write` or `may_use_policy`.
//!
//! A token is an identity with its user's name but rights of its own, which may cover single policies. Checks of whole
//! databases deny such a token, so code that does not know policies lets nobody in.

mod authorize;
mod checked_password;
mod credentials;
mod equal_logins;
mod error;
mod identity;
mod jwt;
mod password;
mod permit;
pub mod privileges;
mod public_routes;
mod rights;
mod rights_cache;
mod scope;
mod sessions;
mod slots;
mod token;
mod token_limits;
mod token_uses;
mod users;

pub use authorize::{
    Forbidden, authorize, authorize_statement, may_read, may_see_query, may_use_policy, may_write,
};
pub use checked_password::CheckedPassword;
pub use credentials::{
    Credentials, SESSION_COOKIE, header_session_keys, header_token, session_key,
};
pub use error::AuthError;
pub use identity::{AuthenticatedUser, Identity, Login};
pub use password::{PasswordChecker, hash_password, is_supported_hash, verify_password};
pub use permit::{Permit, removes_something};
pub use public_routes::PublicRoutes;
pub use rights::Rights;
pub use scope::{
    RequestNames, Scope, ScopedStatement, default_policy_name, deletes_from_default_bucket,
    is_about_points,
};
pub use slots::{FairSlots, Slot, SlotShare};
pub use token::{generate_id, generate_token, hash_token, is_token_hash};
pub use token_limits::{is_token_held_back, token_is_meant_for, token_loses_rights};
pub use users::{AuthSettings, Authenticator, LocalLogin, NO_ADMIN_WARNING, RehashedPassword};
