//! The names of the layers' metrics.

pub const HTTP_REQUESTS: &str = "hyperbytedb_http_requests_total";
pub const HTTP_SECONDS: &str = "hyperbytedb_http_request_duration_seconds";
pub const HTTP_IN_FLIGHT: &str = "hyperbytedb_http_requests_in_flight";
pub const HTTP_REQUESTS_LIMIT: &str = "hyperbytedb_http_requests_limit";
pub const HTTP_WAITING: &str = "hyperbytedb_http_requests_waiting";
/// Incremented when a rejection is mapped to a response.
pub const HTTP_REJECTED: &str = "hyperbytedb_http_requests_refused_total";
pub const BODY_BYTES: &str = "hyperbytedb_http_body_bytes";
pub const BODY_LIMIT_BYTES: &str = "hyperbytedb_http_body_limit_bytes";
pub const ACCESS_LOG_DROPPED: &str = "hyperbytedb_http_access_log_dropped_lines_total";
