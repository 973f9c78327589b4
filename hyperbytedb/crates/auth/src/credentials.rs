//! Extracts credentials from requests.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use hyper::header::AUTHORIZATION;
use hyper::http::request::Parts;

use super::AuthError;

/// The credentials of a request.
#[derive(Clone, PartialEq, Eq)]
pub enum Credentials {
    Password {
        user: String,
        password: String,
    },
    /// A JSON Web Token.
    Bearer(String),
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Credentials::Password { user, .. } => write!(f, "Password({user:?}, …)"),
            Credentials::Bearer(_) => write!(f, "Bearer(…)"),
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
            .or_else(|| parse_header(request.headers.get(AUTHORIZATION)?.to_str().ok()?))
            .ok_or(AuthError::Missing)
    }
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
    match scheme {
        // InfluxDB 3's clients send any token this way. A JSON Web Token never contains a colon.
        "Bearer" => parse_pair(rest).or_else(|| Some(Credentials::Bearer(rest.to_string()))),
        "Token" => parse_pair(rest),
        _ => None,
    }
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
        for header in ["Basic !!!", "Digest x", "Token me", "Basic", ""] {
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
