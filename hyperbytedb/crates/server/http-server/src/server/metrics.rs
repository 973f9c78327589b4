//! The names of the server's metrics.

/// Open connections.
pub const CONNECTIONS: &str = "hyperbytedb_http_connections";
/// The maximum number of open connections.
pub const CONNECTIONS_MAX: &str = "hyperbytedb_http_connections_limit";
/// When the last completed backup was taken.
pub const LAST_BACKUP_TIME: &str = "hyperbytedb_backup_taken_timestamp_seconds";
/// When the server's certificate expires.
pub const CERTIFICATE_EXPIRY: &str = "hyperbytedb_tls_certificate_expires_timestamp_seconds";
