//! The keys for the Unix socket's permissions, additional response headers and the access log.

use super::Config;
use super::keys::Server;

/// Headers that describe how a response is transferred. A fixed value would corrupt responses.
const FRAMING_HEADERS: [&str; 7] = [
    "connection",
    "content-encoding",
    "content-length",
    "keep-alive",
    "trailer",
    "transfer-encoding",
    "upgrade",
];

impl Server {
    /// The mode of the Unix socket; `None` if the key is invalid, which loading the configuration rules out.
    #[must_use]
    pub fn unix_socket_mode(&self) -> Option<u32> {
        let text = &self.unix_socket_permissions;
        let mode = u32::from_str_radix(text, 8).ok()?;
        (mode <= 0o777 && !text.starts_with('+')).then_some(mode)
    }
}

/// Returns true for a status such as `503`, or a class such as `5xx` or `50x`.
fn is_status_filter(filter: &str) -> bool {
    let digits = filter.trim_end_matches(['x', 'X']);
    filter.len() == 3
        && digits.starts_with(['1', '2', '3', '4', '5'])
        && digits.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_header_name(name: &str) -> bool {
    let is_token = |byte: u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte);
    !name.is_empty() && name.bytes().all(is_token)
}

/// Reports invalid values.
pub fn check_http(config: &Config, check: &mut impl FnMut(bool, String)) {
    let server = &config.server;
    check(
        !server.unix_socket_enabled || !server.unix_socket_path.is_empty(),
        "server.unix_socket_path: must name a file".into(),
    );
    check(
        server.unix_socket_mode().is_some(),
        format!(
            "server.unix_socket_permissions: {:?} is not an octal mode such as \"0770\"",
            server.unix_socket_permissions
        ),
    );
    // Values are left out of the messages, because they may be secrets.
    for (name, value) in &server.response_headers {
        check(
            is_header_name(name),
            format!("server.response_headers: {name:?} is not the name of a header"),
        );
        check(
            !FRAMING_HEADERS.contains(&name.to_ascii_lowercase().as_str()),
            format!("server.response_headers: {name:?} is set by the server; remove it"),
        );
        check(
            !value.contains(|character: char| character.is_control() && character != '\t'),
            format!("server.response_headers: the value of {name:?} has a control character"),
        );
    }
    for filter in &config.logging.access_log_status_filters {
        check(
            is_status_filter(filter),
            format!(
                "logging.access_log_status_filters: {filter:?} is not a status such as 503 or 5xx"
            ),
        );
    }
}

/// A warning for each key that has no effect without another one.
pub fn ineffective_key_warnings(config: &Config) -> Vec<String> {
    const GROUP_MAY_WRITE: u32 = 0o020;
    let server = &config.server;
    let logging = &config.logging;
    let excludes_group = server
        .unix_socket_mode()
        .is_some_and(|mode| mode & GROUP_MAY_WRITE == 0);
    let has_certificate = !server.tls_cert_path.is_empty() || !server.tls_key_path.is_empty();
    let warnings = [
        (
            !server.tls_enabled && has_certificate,
            "server.tls_cert_path, server.tls_key_path: have no effect without server.tls_enabled = true",
        ),
        (
            !config.auth.enabled && !config.auth.jwt_secret.is_empty(),
            "auth.jwt_secret: has no effect without auth.enabled = true",
        ),
        (
            !config.auth.enabled && config.metrics.require_auth,
            "metrics.require_auth: has no effect without auth.enabled = true",
        ),
        (
            !logging.access_log && !logging.access_log_path.is_empty(),
            "logging.access_log_path: has no effect without logging.access_log = true",
        ),
        (
            !logging.access_log && !logging.access_log_status_filters.is_empty(),
            "logging.access_log_status_filters: has no effect without logging.access_log = true",
        ),
        (
            !server.unix_socket_group.is_empty() && excludes_group,
            "server.unix_socket_group: the group cannot connect; set server.unix_socket_permissions = \"0660\"",
        ),
    ];
    let applicable = warnings.into_iter().filter(|(applies, _)| *applies);
    applicable.map(|(_, warning)| warning.to_string()).collect()
}
