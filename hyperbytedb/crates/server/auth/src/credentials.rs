//! Extracts credentials from requests.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use http_common::CONSOLE_HEADER;
use hyper::HeaderMap;
use hyper::header::{AUTHORIZATION, COOKIE};
use hyper::http::request::Parts;

use super::AuthError;

/// The cookie that holds the key of a session, as InfluxDB names it.
pub const SESSION_COOKIE: &str = "influxdb-oss-session";

/// The most keys that are read from one request. Each costs a hash.
const MAX_LISTED_SESSIONS: usize = 12;

/// The credentials of a request.
#[derive(Clone, PartialEq, Eq)]
pub enum Credentials {
    Password {
        user: String,
        password: String,
    },
    /// A token or a JSON Web Token.
    Bearer(String),
    Token(String),
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Credentials::Password { user, .. } => write!(f, "Password({user:?}, …)"),
            Credentials::Bearer(_) => write!(f, "Bearer(…)"),
            Credentials::Token(_) => write!(f, "Token(…)"),
        }
    }
}

impl Credentials {
    /// Looks for credentials in the same places and order as InfluxDB 1.8: the URL parameters `u` and `p`, then the
    /// header `Authorization` with the scheme Bearer, Token or Basic. Credentials in the request's extensions come first;
    /// the listener of another protocol puts them there. `query` is the query string, which the URI lacks if it is very
    /// long.
    ///
    /// # Errors
    /// When there are no credentials in a known format ([`AuthError::Missing`]).
    pub fn from_request(request: &Parts, query: &str) -> Result<Self, AuthError> {
        if let Some(credentials) = request.extensions.get::<Self>() {
            return Ok(credentials.clone());
        }
        parse_query_string(query)
            .or_else(|| Self::from_headers(&request.headers))
            .ok_or(AuthError::Missing)
    }

    /// The credentials in the header `Authorization`.
    #[must_use]
    pub fn from_headers(headers: &HeaderMap) -> Option<Self> {
        parse_header(authorization(headers)?)
    }
}

fn authorization(headers: &HeaderMap) -> Option<&str> {
    std::str::from_utf8(headers.get(AUTHORIZATION)?.as_bytes()).ok()
}

/// The text after `Token` or `Bearer` in the header `Authorization`. It may also be `user:password`.
#[must_use]
pub fn header_token(headers: &HeaderMap) -> Option<&str> {
    let (scheme, rest) = authorization(headers)?.split_once(' ')?;
    (scheme.eq_ignore_ascii_case("token") || scheme.eq_ignore_ascii_case("bearer")).then_some(rest)
}

/// The keys after `Session` in the header `Authorization`. A session is valid only on its node, so behind a load
/// balancer the console sends one for each member.
pub fn header_session_keys(headers: &HeaderMap) -> Option<impl Iterator<Item = &str>> {
    let (scheme, keys) = authorization(headers)?.split_once(' ')?;
    scheme
        .eq_ignore_ascii_case("session")
        .then(|| split_session_keys(keys))
}

pub(crate) fn split_session_keys(keys: &str) -> impl Iterator<Item = &str> {
    keys.split(',').take(MAX_LISTED_SESSIONS)
}

/// The key in the cookie of a session. The console sends the browser's cookies only for the sake of a proxy, and another
/// page of the same host may have set this one, so it does not count there.
#[must_use]
pub fn session_key(headers: &HeaderMap) -> Option<&str> {
    let lines = headers.get_all(COOKIE).into_iter();
    let mut cookies = lines.flat_map(|line| line.to_str().unwrap_or_default().split(';'));
    let value = cookies.find_map(|cookie| {
        cookie
            .trim()
            .strip_prefix(SESSION_COOKIE)?
            .strip_prefix('=')
    })?;
    if headers.contains_key(CONSOLE_HEADER) {
        return None;
    }

    // RFC 6265 allows double quotes, and aiohttp adds them.
    let unquoted = value
        .strip_prefix('"')
        .and_then(|rest| rest.strip_suffix('"'));
    Some(unquoted.unwrap_or(value))
}

fn parse_query_string(query: &str) -> Option<Credentials> {
    let mut user = None;
    let mut password = None;
    for (key, value) in url::form_urlencoded::parse(query.as_bytes()) {
        match key.as_ref() {
            "u" if user.is_none() => user = Some(value),
            "p" if password.is_none() => password = Some(value),
            _ => {}
        }
    }
    Some(Credentials::Password {
        user: user.filter(|user| !user.is_empty())?.into_owned(),
        password: password.filter(|text| !text.is_empty())?.into_owned(),
    })
}

fn parse_header(header: &str) -> Option<Credentials> {
    let (scheme, rest) = header.split_once(' ')?;
    let parse_pair = |text: &str| {
        let (user, password) = text.split_once(':')?;
        Some(Credentials::Password {
            user: user.to_string(),
            password: password.to_string(),
        })
    };
    if scheme.eq_ignore_ascii_case("basic") {
        let text = BASE64_STANDARD.decode(rest.trim()).ok()?;
        return parse_pair(&String::from_utf8(text).ok()?);
    }
    // InfluxDB 3's clients send any token this way. A JSON Web Token never contains a colon.
    if scheme.eq_ignore_ascii_case("bearer") {
        return parse_pair(rest).or_else(|| Some(Credentials::Bearer(rest.to_string())));
    }
    let token = || parse_pair(rest).unwrap_or_else(|| Credentials::Token(rest.to_string()));
    scheme.eq_ignore_ascii_case("token").then(token)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn credentials(url: &str, header: Option<&str>) -> Result<Credentials, AuthError> {
        let mut request = hyper::Request::builder().uri(url);
        if let Some(header) = header {
            request = request.header(AUTHORIZATION, header);
        }
        let (request, ()) = request.body(()).unwrap().into_parts();
        Credentials::from_request(&request, request.uri.query().unwrap_or_default())
    }

    fn password(user: &str, password: &str) -> Result<Credentials, AuthError> {
        Ok(Credentials::Password {
            user: user.into(),
            password: password.into(),
        })
    }

    #[test]
    fn url_credentials_override_header() {
        // "u:p"
        let basic = Some("Basic dTpw");
        assert_eq!(
            credentials("/query?u=a&p=b%26c", basic),
            password("a", "b&c")
        );
        assert_eq!(credentials("/query?u=a", basic), password("u", "p"));
        assert_eq!(credentials("/query?u=a&p=", None), Err(AuthError::Missing));
    }

    #[test]
    fn parses_all_influxdb_auth_schemes() {
        assert_eq!(
            credentials("/", Some("Token me:a:b")),
            password("me", "a:b")
        );
        assert_eq!(
            credentials("/", Some("Bearer me:a.b:c")),
            password("me", "a.b:c")
        );
        assert_eq!(credentials("/", Some("basic dTpw")), password("u", "p"));
        assert_eq!(
            credentials("/", Some("Bearer a.b.c")),
            Ok(Credentials::Bearer("a.b.c".into()))
        );
        assert_eq!(
            credentials("/", Some("token me")),
            Ok(Credentials::Token("me".into()))
        );
        for header in ["Basic !!!", "Digest x", "Basic", ""] {
            assert_eq!(
                credentials("/", Some(header)),
                Err(AuthError::Missing),
                "{header}"
            );
        }
    }

    #[test]
    fn debug_output_hides_password() {
        let printed = format!("{:?}", credentials("/", Some("Token me:secret")).unwrap());
        assert!(!printed.contains("secret"));
    }
}
