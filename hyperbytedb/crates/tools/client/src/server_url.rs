//! Parses the URLs of servers on the command line, where `host` and `host:port` stand for `http://host:port`.

use std::net::Ipv6Addr;

use url::{ParseError, Url};

/// The node on this machine, with the default configuration.
pub const DEFAULT_URL: &str = "http://127.0.0.1:8086";
/// The default port of a node, and of an InfluxDB.
const DATABASE_PORT: u16 = 8086;
const GRAFANA_PORT: u16 = 3000;

/// An invalid server URL. The message does not quote the input, because it may contain a password.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ServerUrlError {
    #[error("{0}; expected http://HOST:PORT, HOST:PORT or HOST")]
    Invalid(#[from] ParseError),
    #[error("a port needs a host, as in localhost:8086")]
    PortWithoutHost,
}

/// Parses the URL of a node or an InfluxDB.
///
/// # Errors
/// When the text is neither a URL nor a host with an optional port.
pub fn parse_database_url(text: &str) -> Result<Url, ServerUrlError> {
    parse(text, DATABASE_PORT)
}

/// Parses the URL of a Grafana.
///
/// # Errors
/// When the text is neither a URL nor a host with an optional port.
pub fn parse_grafana_url(text: &str) -> Result<Url, ServerUrlError> {
    parse(text, GRAFANA_PORT)
}

/// Returns true if an address without a scheme includes a port, as `host:8086` does.
#[must_use]
pub fn has_port(text: &str) -> bool {
    // Parse with the scheme `tcp`, because with `http` the parser would drop an explicit port 80.
    Url::parse(&format!("tcp://{text}")).is_ok_and(|url| url.port().is_some())
}

fn parse(text: &str, default_port: u16) -> Result<Url, ServerUrlError> {
    let scheme = text.split_once(':').map(|(scheme, _)| scheme);
    let is_http = scheme.is_some_and(|scheme| {
        scheme.eq_ignore_ascii_case("http") || scheme.eq_ignore_ascii_case("https")
    });
    if is_http || text.contains("://") {
        return Ok(text.parse()?);
    }
    // The parser would mistake the first directory of a path for the host, and a number for an IPv4 address.
    if text.is_empty() || text.starts_with(['/', '\\', '.']) {
        return Err(ParseError::EmptyHost.into());
    }
    if text.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(ServerUrlError::PortWithoutHost);
    }
    if text.parse::<Ipv6Addr>().is_ok() {
        return parse(&format!("[{text}]"), default_port);
    }
    let mut url = Url::parse(&format!("http://{text}"))?;
    if !has_port(text) {
        url.set_port(Some(default_port))
            .map_err(|()| ParseError::EmptyHost)?;
    }
    Ok(url)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_without_scheme_gets_http_and_default_port() {
        for (text, expected) in [
            ("db1:9000", "http://db1:9000/"),
            ("db1:80", "http://db1/"),
            ("db1", "http://db1:8086/"),
            ("127.0.0.1", "http://127.0.0.1:8086/"),
            ("[::1]:9000", "http://[::1]:9000/"),
            ("[::1]", "http://[::1]:8086/"),
            ("::1", "http://[::1]:8086/"),
            ("user:secret@db1", "http://user:secret@db1:8086/"),
            ("proxy:81/influx", "http://proxy:81/influx"),
            ("http://db1", "http://db1/"),
            ("HTTPS://db1:9000", "https://db1:9000/"),
        ] {
            assert_eq!(parse_database_url(text).unwrap().as_str(), expected);
        }
        assert_eq!(parse_grafana_url("g").unwrap().as_str(), "http://g:3000/");
    }

    #[test]
    fn text_without_valid_host_and_port_is_rejected() {
        for text in [
            "",
            "8086",
            ":8086",
            "db1:port",
            "db1:70000",
            "/run/socket",
            "./data",
            "a b",
            "http://",
        ] {
            assert!(parse_database_url(text).is_err(), "{text}");
        }
    }
}
