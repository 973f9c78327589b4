//! What tells one client from another.

use std::borrow::Cow;
use std::hash::{Hash, Hasher};
use std::net::IpAddr;

use auth::Identity;
use storage::{Bucket, ResourceId, Schema};

/// The most bytes that are kept of each text.
pub(super) const MAX_TEXT_BYTES: usize = 128;
/// An unknown name of this length is hidden if it has only the characters of a token.
const MIN_TOKEN_BYTES: usize = 32;

/// The protocol of a write, which decides how it names its database and its precision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    V1,
    V2,
    V3,
    Prometheus,
    Udp,
    Graphite,
    Collectd,
}

/// With what a client has logged in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SenderLogin<'a> {
    /// Authentication is off, the credentials were refused, or a limit has refused the request without knowing its user.
    Nobody,
    User(Cow<'a, str>),
    Token(ResourceId),
}

impl SenderLogin<'_> {
    /// The name of the user and the id of the token, of which at most one is set.
    #[must_use]
    pub fn for_log(&self) -> (Option<&str>, Option<String>) {
        match self {
            Self::User(name) => (Some(name), None),
            Self::Token(id) => (None, Some(id.to_string())),
            Self::Nobody => (None, None),
        }
    }
}

impl<'a> From<&'a Identity> for SenderLogin<'a> {
    fn from(identity: &'a Identity) -> Self {
        match (identity.token_id(), identity.name()) {
            (Some(id), _) => Self::Token(id),
            (None, Some(name)) => Self::User(name.into()),
            (None, None) => Self::Nobody,
        }
    }
}

/// The sender of a write. It borrows its texts from the request, until the list has to keep them.
#[derive(Debug, Clone)]
pub struct Sender<'a> {
    /// `None` on the Unix socket.
    pub address: Option<IpAddr>,
    /// The client's address according to a proxy. Any client can claim one.
    pub forwarded_for: Option<IpAddr>,
    pub login: SenderLogin<'a>,
    pub agent: Cow<'a, [u8]>,
    pub protocol: Protocol,
    /// The path of the route, or the name of the listener.
    pub route: Cow<'a, str>,
    /// The database or the bucket, as the client has named it.
    pub database: Cow<'a, str>,
    /// Empty if the client names none.
    pub policy: Cow<'a, str>,
}

/// The retention policy to which a sender's names lead.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Destination {
    pub database: String,
    pub policy: String,
    /// 0 if it keeps its points forever.
    pub duration_ns: i64,
}

impl From<Bucket<'_>> for Destination {
    fn from(bucket: Bucket<'_>) -> Self {
        Self {
            database: bucket.database.name.clone(),
            policy: bucket.policy.name.clone(),
            duration_ns: bucket.policy.duration_ns,
        }
    }
}

pub(super) fn shorten(text: &str) -> &str {
    &text[..text.floor_char_boundary(MAX_TEXT_BYTES)]
}

impl Sender<'_> {
    fn short_agent(&self) -> &[u8] {
        &self.agent[..self.agent.len().min(MAX_TEXT_BYTES)]
    }

    /// A copy whose texts are bounded.
    #[must_use]
    pub fn to_kept(&self) -> Sender<'static> {
        let keep = |text: &str| Cow::Owned(shorten(text).to_string());

        Sender {
            address: self.address,
            forwarded_for: self.forwarded_for,
            login: match &self.login {
                SenderLogin::Nobody => SenderLogin::Nobody,
                SenderLogin::User(name) => SenderLogin::User(keep(name)),
                SenderLogin::Token(id) => SenderLogin::Token(*id),
            },
            agent: self.short_agent().to_vec().into(),
            protocol: self.protocol,
            route: keep(&self.route),
            database: keep(&self.database),
            policy: keep(&self.policy),
        }
    }

    /// Returns true if this is the client that the list has `kept`.
    pub(super) fn is(&self, kept: &Sender<'_>) -> bool {
        let has_same_login = match (&self.login, &kept.login) {
            (SenderLogin::User(name), SenderLogin::User(kept_name)) => shorten(name) == kept_name,
            (login, kept_login) => login == kept_login,
        };

        has_same_login
            && self.address == kept.address
            && self.forwarded_for == kept.forwarded_for
            && self.short_agent() == kept.short_agent()
            && self.route == kept.route
            && shorten(&self.database) == kept.database
            && shorten(&self.policy) == kept.policy
    }

    /// The names of the database and of the policy. Some routes have both in one parameter.
    fn split_names(&self) -> (&str, Option<&str>) {
        let policy = Some(&*self.policy).filter(|name| !name.is_empty());
        match self.database.split_once('/') {
            Some((database, policy)) if matches!(self.protocol, Protocol::V2 | Protocol::V3) => {
                (database, Some(policy))
            }
            _ => (&self.database, policy),
        }
    }

    pub(super) fn names_policy(&self) -> bool {
        self.split_names().1.is_some()
    }

    /// The bucket to which the names lead, also through a mapping or a former name.
    #[must_use]
    pub fn bucket<'s>(&self, schema: &'s Schema, now_ns: i64) -> Option<Bucket<'s>> {
        let (database, policy) = self.split_names();
        let named = match self.protocol {
            Protocol::V2 => schema.bucket(&self.database),
            Protocol::V1 | Protocol::V3 | Protocol::Prometheus => {
                schema.resolve_names(database, policy)
            }
            Protocol::Udp | Protocol::Graphite | Protocol::Collectd => None,
        };

        named.or_else(|| schema.write_target(database, now_ns).ok()?.bucket(policy))
    }

    /// The current name of the database, even if its retention policy is missing.
    #[must_use]
    pub fn existing_database<'s>(&self, schema: &'s Schema, now_ns: i64) -> Option<&'s str> {
        let database = match self.bucket(schema, now_ns) {
            Some(bucket) => bucket.database,
            None => schema.write_target(self.split_names().0, now_ns).ok()?,
        };
        Some(&database.name)
    }

    /// Hides what may be a secret in names that lead nowhere.
    pub(super) fn hide_secrets(&mut self) {
        self.database = without_secrets(&self.database).into();
        self.policy = without_secrets(&self.policy).into();
    }
}

/// Takes only what tells most clients apart, because each write pays for it.
impl Hash for Sender<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.address.hash(state);
        self.forwarded_for.hash(state);
        state.write(self.short_agent());
        state.write(shorten(&self.database).as_bytes());
    }
}

/// A URL with a wrong separator makes its credentials a part of the name, and a form may have the token in the wrong field.
fn without_secrets(name: &str) -> String {
    let (first_part, rest) = name.split_at(
        name.find(['?', '&', ';', ':', '=', '%'])
            .unwrap_or(name.len()),
    );
    let has_token = first_part
        .split(|character: char| !character.is_ascii_alphanumeric() && !"-_+/".contains(character))
        .any(|word| {
            word.len() >= MIN_TOKEN_BYTES
                && word.contains(|character: char| character.is_ascii_digit())
        });
    if has_token {
        return "… (hidden, because it looks like a token)".to_string();
    }

    match rest.chars().next() {
        Some(separator) => format!("{first_part}{separator}…"),
        None => first_part.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_name_keeps_its_spelling_but_no_credentials() {
        for (name, shown) in [
            ("gardne", "gardne"),
            ("my home/one_week", "my home/one_week"),
            (
                "home_assistant_long_term_statistics",
                "home_assistant_long_term_statistics",
            ),
            ("home?u=ann&p=secret", "home?…"),
            ("home;p=secret", "home;…"),
        ] {
            assert_eq!(without_secrets(name), shown);
        }

        let token = auth::generate_token();
        assert!(!without_secrets(&format!("Token {token}")).contains(&token[..8]));
    }
}
