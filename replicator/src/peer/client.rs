//! HTTP client of a peer's database. It has one connection, and reopens it after an error.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http1;
use hyper::header::HeaderValue;
use hyper::{Method, Request, StatusCode};
use hyper_util::rt::TokioIo;
use proto::config::{PeerAddress, has_host_name};
use proto::frame::{self, EncodedBody, header};

use super::connect::{CONNECT_TIMEOUT, connect};
use super::directory::PeerDirectory;
use super::tls::SharedTls;
use crate::replication::state::EntryBatch;
use crate::sockets::Sockets;

/// Largest accepted response, in bytes.
const MAX_RESPONSE_BYTES: usize = 1 << 20;
/// The slowest acceptable transfer rate.
const MIN_BYTES_PER_SECOND: u64 = 64 << 10;

/// Identifies the sender in every request.
#[derive(Debug, Clone)]
pub struct RequestOrigin {
    pub node_id: u32,
    pub wal_id: String,
    /// Empty until the cluster id is known.
    pub cluster_id: String,
    pub secret: String,
}

/// The header in which a database repeats the message of each of its errors.
pub const DATABASE_ERROR_HEADER: &str = "x-influxdb-error";

/// The response to a request with entries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerResponse {
    pub status: u16,
    pub watermark: Option<u64>,
    pub db_id: Option<u64>,
    pub node_id: Option<u32>,
    pub dropped_through: Option<u64>,
    pub retry_after: Option<Duration>,
    /// True if the peer's database itself has failed. A proxy in between may answer with the same status, but the fault
    /// then lies in the link.
    pub is_database_failure: bool,
    /// The response body.
    pub body: String,
}

/// The reason why a request to a peer's database failed.
#[derive(Debug, thiserror::Error)]
pub enum PeerRequestError {
    #[error(transparent)]
    InvalidRequest(#[from] hyper::http::Error),
    /// Nothing was sent.
    #[error("{address}: {error}{}", connect_advice(address, error))]
    Connect { address: String, error: io::Error },
    #[error(transparent)]
    Http(#[from] hyper::Error),
    /// The body of the response is incomplete or too large.
    #[error("{0}")]
    Body(Box<dyn std::error::Error + Send + Sync>),
    #[error("no response within {} s", .0.as_secs())]
    Timeout(Duration),
    #[error("{path}: {status} {body}")]
    Status {
        path: String,
        status: u16,
        body: String,
    },
}

fn connect_advice(address: &str, error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::ConnectionRefused if has_host_name(address) => {
            "; if its database is running, check its server.bind_address, the firewall, and that its /etc/hosts \
             does not give its own name a loopback address"
        }
        io::ErrorKind::ConnectionRefused | io::ErrorKind::TimedOut => {
            "; if its database is running, check its server.bind_address and the firewall"
        }
        _ => "",
    }
}

/// A connection to a peer's database.
pub struct PeerClient {
    peer: PeerAddress,
    tls: SharedTls,
    sockets: Arc<dyn Sockets>,
    connection: Option<http1::SendRequest<Full<Bytes>>>,
}

impl PeerClient {
    #[must_use]
    pub fn new(peer: PeerAddress, directory: &PeerDirectory) -> Self {
        Self {
            peer,
            tls: directory.tls().clone(),
            sockets: directory.sockets().clone(),
            connection: None,
        }
    }

    /// Sends entries and waits for the response, which arrives once they are on the peer's disk.
    ///
    /// # Errors
    /// When there is no response. The peer may have stored the entries anyway.
    pub async fn send(
        &mut self,
        origin: &RequestOrigin,
        batch: &EntryBatch,
        body: EncodedBody,
    ) -> Result<PeerResponse, PeerRequestError> {
        let mut request = Request::builder()
            .method(Method::POST)
            .uri("/write")
            .header(hyper::header::HOST, &self.peer.address)
            .header(hyper::header::CONTENT_TYPE, frame::CONTENT_TYPE)
            .header(header::REPLICATED, "true")
            .header(header::ORIGIN_NODE, origin.node_id)
            .header(header::ORIGIN_WAL, &origin.wal_id)
            .header(header::AFTER, batch.after)
            .header(header::THROUGH, batch.through);
        if body.is_compressed {
            request = request.header(hyper::header::CONTENT_ENCODING, frame::ZSTD);
        }
        if batch.declares_gap {
            request = request.header(header::GAP, "true");
        }
        for (name, value) in [
            (header::CLUSTER, &origin.cluster_id),
            (header::CLUSTER_SECRET, &origin.secret),
        ] {
            if !value.is_empty() {
                request = request.header(name, value);
            }
        }
        let timeout = Duration::from_secs(10 + body.bytes.len() as u64 / MIN_BYTES_PER_SECOND);
        let request = request.body(Full::new(body.bytes))?;
        self.call(request, timeout).await
    }

    /// Sends a `GET` request to the peer's database and returns the body.
    ///
    /// # Errors
    /// When there is no response, or its status is not 200.
    pub async fn get(&mut self, path: &str, secret: &str) -> Result<String, PeerRequestError> {
        let mut request = Request::builder()
            .uri(path)
            .header(hyper::header::HOST, &self.peer.address);
        if !secret.is_empty() {
            request = request
                .header(header::CLUSTER_SECRET, secret)
                .header(header::REPLICATED, "true");
        }
        let request = request.body(Full::default())?;
        let response = self.call(request, Duration::from_secs(3)).await?;
        match response.status {
            200 => Ok(response.body),
            status => Err(PeerRequestError::Status {
                path: path.to_owned(),
                status,
                body: response.body,
            }),
        }
    }

    /// Checks that the port of the peer's database can be reached.
    ///
    /// # Errors
    /// When there is no response. Its status does not matter.
    pub async fn ping(&mut self, secret: &str) -> Result<(), PeerRequestError> {
        match self.get("/ping", secret).await {
            Ok(_) | Err(PeerRequestError::Status { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Whether the database accepts the credentials for a path.
    ///
    /// # Errors
    /// When there is no response.
    pub async fn accepts_credentials(
        &mut self,
        path: &str,
        authorization: &HeaderValue,
    ) -> Result<bool, PeerRequestError> {
        let request = Request::builder()
            .method(Method::HEAD)
            .uri(path)
            .header(hyper::header::HOST, &self.peer.address)
            .header(hyper::header::AUTHORIZATION, authorization)
            .body(Full::default())?;
        let exchange = async {
            let mut connection = self.open().await?;
            let response = connection.send_request(request).await;
            response.map_err(PeerRequestError::Http)
        };
        let response = tokio::time::timeout(CONNECT_TIMEOUT, exchange).await;
        let status = response
            .map_err(|_| PeerRequestError::Timeout(CONNECT_TIMEOUT))??
            .status();
        Ok(status.is_success())
    }

    async fn call(
        &mut self,
        request: Request<Full<Bytes>>,
        timeout: Duration,
    ) -> Result<PeerResponse, PeerRequestError> {
        // Take the connection out of `self`, so that it is dropped if the request fails.
        let mut connection = match self.connection.take() {
            Some(connection) if !connection.is_closed() => connection,
            _ => self.open().await?,
        };
        let exchange = async {
            connection.ready().await?;
            let response = connection.send_request(request).await;
            let (head, body) = response?.into_parts();
            let body = Limited::new(body, MAX_RESPONSE_BYTES).collect().await;
            let body = body.map_err(PeerRequestError::Body)?.to_bytes();
            Ok::<_, PeerRequestError>(parse_response(&head, &body))
        };
        let response = tokio::time::timeout(timeout, exchange)
            .await
            .map_err(|_| PeerRequestError::Timeout(timeout))??;
        self.connection = Some(connection);
        Ok(response)
    }

    async fn open(&self) -> Result<http1::SendRequest<Full<Bytes>>, PeerRequestError> {
        let connect_error = |error| PeerRequestError::Connect {
            address: self.peer.address.clone(),
            error,
        };
        let address = &self.peer.address;
        let scheme = self.peer.scheme;
        let tls = self.tls.get().http1;
        let stream = connect(self.sockets.as_ref(), address, scheme, &tls);
        let stream = stream.await.map_err(connect_error)?;
        let (sender, connection) = http1::handshake(TokioIo::new(stream))
            .await
            .map_err(|error| connect_error(io::Error::other(error)))?;
        tokio::spawn(async move {
            if let Err(error) = connection.await {
                tracing::debug!(%error, "a connection to a peer ended");
            }
        });
        Ok(sender)
    }
}

fn parse_response(head: &hyper::http::response::Parts, body: &[u8]) -> PeerResponse {
    let header_text = |name: &str| head.headers.get(name).and_then(|value| value.to_str().ok());
    let header_number = |name: &str| header_text(name).and_then(|value| value.parse().ok());
    let retry_after = match head.status {
        StatusCode::SERVICE_UNAVAILABLE => header_number("retry-after").map(Duration::from_secs),
        _ => None,
    };
    PeerResponse {
        status: head.status.as_u16(),
        watermark: header_number(header::WATERMARK),
        db_id: header_text(header::DB_ID).and_then(|id| u64::from_str_radix(id, 16).ok()),
        node_id: header_text(header::NODE_ID).and_then(|id| id.parse().ok()),
        dropped_through: header_number(header::DROPPED),
        retry_after,
        is_database_failure: head.status.is_server_error()
            && head.headers.contains_key(DATABASE_ERROR_HEADER),
        body: String::from_utf8_lossy(body).into_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_error_is_a_failure_of_the_database_only_if_it_has_the_databases_header() {
        let is_database_failure = |status: u16, header: &str| {
            let response = hyper::Response::builder()
                .status(status)
                .header(header, "no room")
                .body(());
            let (head, ()) = response.unwrap().into_parts();
            parse_response(&head, b"").is_database_failure
        };

        assert!(is_database_failure(503, DATABASE_ERROR_HEADER));
        assert!(!is_database_failure(503, "x-proxy-error"));
        assert!(!is_database_failure(502, "x-proxy-error"));
        assert!(!is_database_failure(400, DATABASE_ERROR_HEADER));
    }
}
