//! The contents of a request: its body, and its parameters from the URL and from a form body.

use std::net::IpAddr;

use auth::Identity;
use bytes::Bytes;
use change_log::{Actor, ClientActor};
use http_server::layers::{
    BodyMemory, ClientAddress, DecodedMemory, OriginError, Replicated, RequestId, UnknownPage,
    query_string,
};
use hyper::header::{CONTENT_ENCODING, CONTENT_TYPE, HeaderMap, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Method, Request, Uri};
use services::clients::Receipt;
use storage::Engine;

use super::client::ClientKind;
use super::error::HttpError;
use super::gzip::inflate;
use super::prometheus_path::PrometheusPath;

/// Bodies of at least this size are inflated on blocking threads, not on those that serve connections.
const BLOCKING_INFLATE_BYTES: usize = 16 << 10;

const URL_ENCODED_FORM: &str = "application/x-www-form-urlencoded";

/// The prefix of parameters that bind a `{name:Type}` placeholder in SQL.
pub const BOUND_PARAMETER_PREFIX: &str = "param_";

pub const FORWARDED_FOR: &str = "x-forwarded-for";

/// The first bytes of a gzip file.
const GZIP_MAGIC: &[u8] = &[0x1f, 0x8b];

/// The identity and the URL parameters of an admitted request.
#[derive(Debug, Clone)]
pub struct Admission {
    pub identity: Identity,
    pub client: ClientKind,
    pub parameters: RequestParameters,
    /// True if a proxy has forwarded it from another machine, although the node is open only to its own.
    pub is_proxied: bool,
}

/// A request together with the identity of its sender.
#[derive(Clone)]
pub struct HttpRequest {
    pub method: Method,
    pub uri: Uri,
    pub headers: HeaderMap,
    pub parameters: RequestParameters,
    /// The identity of the sender.
    pub identity: Identity,
    pub client: ClientKind,
    /// The request id in logs.
    pub id: Option<RequestId>,
    /// True if an authenticated peer has already accepted this data.
    pub replicated: bool,
    /// `None` on the Unix socket.
    pub address: Option<IpAddr>,
    /// What has become of the request's points. The handler of a write fills it in.
    pub receipt: Receipt,
    /// See [`Admission::is_proxied`].
    pub is_proxied: bool,
    unknown_page: Option<UnknownPage>,
    body: Bytes,
    max_decompressed_bytes: usize,
    /// The memory budget shared by all request bodies.
    memory: Option<BodyMemory>,
}

impl HttpRequest {
    /// Splits an admitted request into its parts. Its body may have at most `max_decompressed_bytes` bytes after
    /// decompression.
    pub fn new(request: Request<Bytes>, max_decompressed_bytes: usize) -> Self {
        let (mut head, body) = request.into_parts();
        let admission = head.extensions.remove().unwrap_or_else(|| Admission {
            identity: Identity::default(),
            client: ClientKind::V1,
            parameters: RequestParameters::from_request(&head),
            is_proxied: false,
        });
        Self {
            parameters: admission.parameters,
            identity: admission.identity,
            client: admission.client,
            id: head.extensions.get::<RequestId>().cloned(),
            replicated: head.extensions.get::<Replicated>().is_some(),
            address: head
                .extensions
                .get::<ClientAddress>()
                .map(|address| address.0),
            receipt: Receipt::default(),
            is_proxied: admission.is_proxied,
            unknown_page: head.extensions.get().copied(),
            method: head.method,
            uri: head.uri,
            headers: head.headers,
            memory: head.extensions.get::<BodyMemory>().cloned(),
            body,
            max_decompressed_bytes,
        }
    }

    /// The sender, for the log of changes.
    pub fn actor(&self) -> Actor {
        client_actor(&self.identity, self.address, &self.headers)
    }

    /// # Errors
    /// When the layers have admitted a query only on condition that it changes nothing.
    pub fn check_may_change(&self) -> Result<(), HttpError> {
        if self.unknown_page.is_some() {
            Err(OriginError::for_change(&self.headers).into())
        } else if self.is_proxied {
            Err(HttpError::Proxied)
        } else {
            Ok(())
        }
    }

    /// Gives the sender the privileges that it has now.
    pub fn refresh_identity(&mut self, engine: &Engine) {
        if self.identity.name().is_some() {
            self.identity = engine.with_schema(|schema| self.identity.refreshed(schema));
        }
    }

    /// Returns true if a parameter is `true`.
    pub fn is_param_true(&self, name: &str) -> bool {
        self.parameters.get(name) == Some("true")
    }

    /// Returns the body as it was sent, or an empty one on later calls.
    pub fn take_body(&mut self) -> Bytes {
        std::mem::take(&mut self.body)
    }

    /// Returns the body, decompressed if the client labels it as gzip.
    ///
    /// # Errors
    /// When the body has another encoding, is not valid gzip, inflates beyond the limit, or the memory budget is
    /// exhausted.
    pub async fn decompressed_body(&mut self) -> Result<Bytes, HttpError> {
        let is_compressed = is_gzip(&self.headers)?;
        self.decompress_if(is_compressed).await
    }

    /// Like [`HttpRequest::decompressed_body`], for a route whose bodies are smaller than those of writes.
    ///
    /// # Errors
    /// Like [`HttpRequest::decompressed_body`], and when the body has more than `max_bytes` bytes.
    pub async fn body_within(&mut self, max_bytes: usize) -> Result<Bytes, HttpError> {
        if self.body.len() > max_bytes {
            return Err(HttpError::BodyTooLargeForRoute(max_bytes));
        }
        if self.max_decompressed_bytes < max_bytes {
            return self.decompressed_body().await;
        }
        self.max_decompressed_bytes = max_bytes;
        self.decompressed_body().await.map_err(|error| match error {
            HttpError::BodyOverSetting(_) => HttpError::BodyTooLargeForRoute(max_bytes),
            other => other,
        })
    }

    /// Like [`HttpRequest::decompressed_body`], but also detects gzip by its magic bytes, because browsers upload
    /// compressed files without a `Content-Encoding`.
    ///
    /// # Errors
    /// Like [`HttpRequest::decompressed_body`].
    pub async fn decompressed_file(&mut self) -> Result<Bytes, HttpError> {
        let is_compressed = is_gzip(&self.headers)? || self.body.starts_with(GZIP_MAGIC);
        self.decompress_if(is_compressed).await
    }

    async fn decompress_if(&mut self, is_compressed: bool) -> Result<Bytes, HttpError> {
        let body = self.take_body();
        if !is_compressed {
            return Ok(body);
        }
        let limit = self.max_decompressed_bytes;
        let memory = self.memory.clone();
        if body.len() < BLOCKING_INFLATE_BYTES {
            return inflate(&body, limit, memory.as_ref());
        }
        let task = tokio::task::spawn_blocking(move || inflate(&body, limit, memory.as_ref()));
        task.await.unwrap_or(Err(HttpError::Internal))
    }

    /// The memory for the points of a body, of which `kept_bytes` stay reserved meanwhile. `None` if there is no body.
    pub fn decoded_memory(&self, kept_bytes: usize) -> Option<DecodedMemory> {
        Some(DecodedMemory {
            memory: self.memory.clone()?,
            bytes_max: self.max_decompressed_bytes.saturating_sub(kept_bytes),
        })
    }

    /// The maximum size of a body after decompression, in bytes.
    pub fn max_decompressed_bytes(&self) -> usize {
        self.max_decompressed_bytes
    }
}

/// The sender of a request with these headers.
pub fn client_actor(identity: &Identity, address: Option<IpAddr>, headers: &HeaderMap) -> Actor {
    Actor::Client(ClientActor {
        identity: identity.clone(),
        address,
        forwarded_for: forwarded_for(headers),
    })
}

/// The client that the nearest proxy names.
pub fn forwarded_for(headers: &HeaderMap) -> Option<IpAddr> {
    last_address(headers.get_all(FORWARDED_FOR).iter().next_back()?)
}

/// The address that the nearest proxy has appended to `X-Forwarded-For`.
pub fn last_address(list: &HeaderValue) -> Option<IpAddr> {
    list.to_str().ok()?.rsplit(',').next()?.trim().parse().ok()
}

/// Returns true if a body is gzip. Other encodings are rejected, because the body would be misread.
fn is_gzip(headers: &HeaderMap) -> Result<bool, HttpError> {
    let mut is_gzip = false;
    for value in headers.get_all(CONTENT_ENCODING) {
        let text = String::from_utf8_lossy(value.as_bytes()).to_ascii_lowercase();
        for encoding in text.split(',').map(str::trim) {
            match encoding {
                "" | "identity" => {}
                "gzip" | "x-gzip" if !is_gzip => is_gzip = true,
                _ => return Err(HttpError::UnsupportedEncoding(text)),
            }
        }
    }
    Ok(is_gzip)
}

/// The parameters of a request. Form parameters come before URL parameters. If a name occurs more than once, its first
/// non-empty value wins.
#[derive(Debug, Clone, Default)]
pub struct RequestParameters(Vec<(String, String)>);

impl RequestParameters {
    /// The parameters in a request's URL.
    #[must_use]
    pub fn from_request(request: &Parts) -> Self {
        let query = query_string(&request.uri, &request.extensions);
        Self::from_url(request.uri.path(), query)
    }

    /// The parameters in a URL. Below `/prometheus/`, only the path names the database and the policy, because a proxy may
    /// expose just that path.
    #[must_use]
    pub fn from_url(path: &str, query: &str) -> Self {
        let mut parameters = Self::from_query_string(query);
        if let Some(path) = PrometheusPath::parse(path) {
            parameters
                .0
                .retain(|(name, _)| name != "db" && name != "rp");
            parameters.0.push(("db".to_string(), path.database()));
            parameters
                .0
                .extend(path.policy().map(|policy| ("rp".to_string(), policy)));
        }
        parameters
    }

    /// The parameters in a query string.
    #[must_use]
    pub fn from_query_string(query: &str) -> Self {
        let pairs = url::form_urlencoded::parse(query.as_bytes());
        Self(pairs.into_owned().collect())
    }

    /// Adds the parameters of a form body, which override those of the URL.
    ///
    /// # Errors
    /// When a multipart body is invalid.
    pub fn add_form(&mut self, headers: &HeaderMap, body: &Bytes) -> Result<(), HttpError> {
        let content_type = content_type(headers);
        if is_url_encoded(content_type) {
            let form = url::form_urlencoded::parse(body).into_owned();
            // Clients send empty values for unset parameters. A bound value, however, may be the empty string.
            let is_set = |(name, value): &(String, String)| {
                !value.is_empty() || name.starts_with(BOUND_PARAMETER_PREFIX)
            };
            self.0.splice(0..0, form.filter(is_set));
        } else if let Some(boundary) = multipart_boundary(content_type) {
            let parts = parse_multipart(body, boundary)?;
            self.0.splice(0..0, parts);
        }
        Ok(())
    }

    /// The value of a parameter, unless it is missing or empty.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0
            .iter()
            .find(|(key, value)| key == name && !value.is_empty())
            .map(|(_, value)| value.as_str())
    }

    /// Returns true if any value of the parameter is `true`. A form body therefore cannot turn off a flag that a proxy
    /// has added to the URL.
    ///
    /// # Errors
    /// When a value is neither `true` nor `false`.
    pub fn flag(&self, name: &str) -> Result<bool, HttpError> {
        self.get_all(name)
            .try_fold(false, |is_set, value| match value {
                "true" => Ok(true),
                "false" => Ok(is_set),
                _ => Err(HttpError::Parameter(format!(
                    "{name} must be true or false, not {value:?}"
                ))),
            })
    }

    /// # Errors
    /// When the parameter is missing.
    pub fn required(&self, name: &str) -> Result<&str, HttpError> {
        self.get(name)
            .ok_or_else(|| HttpError::Parameter(format!("missing required parameter {name:?}")))
    }

    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|(name, _)| name.as_str())
    }

    /// All names with their values, including empty ones.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// All values of a parameter, including empty ones in the URL.
    pub fn get_all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        let pairs = self.0.iter().filter(move |(key, _)| key == name);
        pairs.map(|(_, value)| value.as_str())
    }
}

/// Returns true if the body of a request holds parameters.
pub fn is_form(headers: &HeaderMap) -> bool {
    let content_type = content_type(headers);
    is_url_encoded(content_type) || multipart_boundary(content_type).is_some()
}

/// Returns true if the body is declared to be of this type, with or without parameters.
pub fn has_media_type(headers: &HeaderMap, media_type: &str) -> bool {
    strip_prefix_ignoring_case(content_type(headers), media_type).is_some()
}

fn content_type(headers: &HeaderMap) -> &str {
    let value = headers.get(CONTENT_TYPE);
    value
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default()
}

/// Media types and the names of their parameters are case-insensitive (RFC 9110, section 8.3.1).
fn strip_prefix_ignoring_case<'a>(text: &'a str, prefix: &str) -> Option<&'a str> {
    let (start, rest) = text.split_at_checked(prefix.len())?;
    start.eq_ignore_ascii_case(prefix).then_some(rest)
}

fn is_url_encoded(content_type: &str) -> bool {
    strip_prefix_ignoring_case(content_type, URL_ENCODED_FORM).is_some()
}

fn multipart_boundary(content_type: &str) -> Option<&str> {
    let rest = strip_prefix_ignoring_case(content_type, "multipart/form-data")?;
    let boundary = rest
        .split(';')
        .find_map(|part| strip_prefix_ignoring_case(part.trim(), "boundary="))?;
    Some(boundary.trim_matches('"'))
}

/// Parses a multipart body into the name and content of each part.
fn parse_multipart(body: &[u8], boundary: &str) -> Result<Vec<(String, String)>, HttpError> {
    let text = std::str::from_utf8(body)
        .map_err(|_| HttpError::Body("a multipart body must be UTF-8".to_string()))?;
    let delimiter = format!("--{boundary}");
    let mut parts = Vec::new();
    for part in text.split(delimiter.as_str()).skip(1) {
        let Some((head, content)) = part.split_once("\r\n\r\n") else {
            continue;
        };
        let name = head
            .split(';')
            .find_map(|item| strip_prefix_ignoring_case(item.trim(), "name="))
            .map(|name| name.split('\r').next().unwrap_or(name).trim_matches('"'));
        if let Some(name) = name {
            let content = content.strip_suffix("\r\n").unwrap_or(content);
            parts.push((name.to_string(), content.to_string()));
        }
    }
    Ok(parts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_gzip_and_identity_encodings_are_accepted() {
        let check = |values: &[&'static str]| {
            let mut headers = HeaderMap::new();
            for value in values {
                headers.append(CONTENT_ENCODING, value.parse().unwrap());
            }
            is_gzip(&headers).map_err(|error| error.status().as_u16())
        };
        for plain in [&[][..], &[""], &["identity"]] {
            assert_eq!(check(plain), Ok(false));
        }
        for gzip in [["gzip"], ["GZip"], ["x-gzip"], ["identity, gzip"]] {
            assert_eq!(check(&gzip), Ok(true));
        }
        for other in [
            &["snappy"][..],
            &["zstd"],
            &["lz4"],
            &["gzip, gzip"],
            &["gzip", "br"],
        ] {
            assert_eq!(check(other), Err(415));
        }
    }

    #[test]
    fn non_empty_form_values_override_url_values() {
        let mut headers = HeaderMap::new();
        headers.insert(
            CONTENT_TYPE,
            "application/x-www-form-urlencoded".parse().unwrap(),
        );
        let mut parameters = RequestParameters::from_query_string("db=a&epoch=ms&rp=&q=x%20y");
        parameters
            .add_form(&headers, &Bytes::from("q=SELECT+1&db="))
            .unwrap();
        assert_eq!(parameters.get("q"), Some("SELECT 1"));
        assert_eq!(parameters.get("db"), Some("a"));
        assert_eq!(parameters.get("rp"), None);
    }

    #[test]
    fn query_is_read_from_multipart_file() {
        let mut headers = HeaderMap::new();
        headers.insert(
            CONTENT_TYPE,
            "multipart/form-data; boundary=XX".parse().unwrap(),
        );
        let body = "--XX\r\nContent-Disposition: form-data; name=\"q\"; filename=\"f\"\r\nContent-Type: text/plain\r\n\r\nSHOW DATABASES\r\n--XX--\r\n";
        let mut parameters = RequestParameters::default();
        parameters.add_form(&headers, &Bytes::from(body)).unwrap();
        assert_eq!(parameters.get("q"), Some("SHOW DATABASES"));
    }
}
