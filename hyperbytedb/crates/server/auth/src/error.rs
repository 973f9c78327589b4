//! Authentication errors.

/// The messages are InfluxDB's, because clients match them.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AuthError {
    /// The credentials are missing or have an unknown format.
    #[error("unable to parse authentication credentials")]
    Missing,
    #[error("username required")]
    UsernameRequired,
    /// The user is unknown or the password wrong; the response does not reveal which.
    #[error("authorization failed")]
    Failed,
    #[error("bearer auth disabled")]
    BearerDisabled,
    /// The token is invalid, with the reason.
    #[error("{0}")]
    Token(String),
    /// The token or session is unknown.
    #[error("unauthorized access")]
    UnknownToken,
    /// The console's session is unknown. No other node can vouch for it, unlike for a token.
    #[error("your session has ended; sign in again")]
    SessionEnded,
    #[error("unauthorized access: token is inactive")]
    InactiveToken,
    #[error("user not found")]
    UserNotFound,
    /// Any client may normally create the first admin. This is refused while an admin might already exist elsewhere.
    #[error("cannot determine yet whether an admin user exists: {0}; try again")]
    NoAdminYet(String),
    /// A stranger who became the first admin would get the node's points.
    #[error(
        "this node has points but no admin, so it accepts the first admin only from its own machine, and not through a \
         proxy: run `hyperbytedb query \"CREATE USER admin WITH PASSWORD '…' WITH ALL PRIVILEGES\"` there, or in its \
         container"
    )]
    FirstAdminMustBeLocal,
    /// The token is unknown to a node that cannot ask its cluster for new ones.
    #[error("this node does not know the token and is cut off from its cluster; try another node")]
    UnconfirmedToken,
    /// The same for the user or the password of a write; the response does not reveal which.
    #[error("this node cannot confirm these credentials with its cluster; try another node")]
    UnconfirmedLogin,
    /// Too many password checks are pending.
    #[error("too many concurrent logins; try again")]
    Busy,
    /// The route is for admins only.
    #[error("{name:?} is not an admin: {path} is for admins only")]
    AdminRequired { name: String, path: String },
}

impl AuthError {
    /// Returns true if a later schema may accept the same credentials. A bearer token that is not stored fails as a JSON
    /// Web Token.
    #[must_use]
    pub fn depends_on_schema(&self) -> bool {
        matches!(
            self,
            Self::Failed
                | Self::BearerDisabled
                | Self::Token(_)
                | Self::UnknownToken
                | Self::InactiveToken
                | Self::UserNotFound
        )
    }
}
