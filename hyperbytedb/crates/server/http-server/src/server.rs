//! The network side of the server: listeners, TLS, and connection limits.
//!
//! `accept` accepts connections and passes each to the connection service, around which `tls` is a layer. `connection`
//! serves a connection and closes it when `activity` reports a timeout. `request_head` parses request heads before the
//! HTTP library does, `transport` lets writes outlast their sender, and `connection_limit` bounds the number of
//! connections. None of these modules depends on the service that handles the requests.
//!
//! The timeouts for an incomplete head, an idle connection and an unread response are enforced here rather than in a
//! layer, because layers only see parsed requests and not the raw bytes of the connection.

mod accept;
mod activity;
mod connection;
mod connection_limit;
mod metrics;
mod open_files;
mod request_head;
mod reset;
mod response_body;
mod tls;
mod transport;
mod unix;
mod wake_filter;

pub use accept::{DrainingServer, Listeners, Server, ServerError, ServerSettings};
pub use activity::ConnectionTimeouts;
pub use metrics::{CERTIFICATE_EXPIRY, CONNECTIONS, CONNECTIONS_MAX, LAST_BACKUP_TIME};
pub use open_files::raise_open_file_limit;
pub use tls::certificate_warning;
pub use unix::{SocketAccess, UnixSocket, resolve_group};
