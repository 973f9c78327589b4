//! Sends points to a single destination over HTTP or UDP.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use http_common::client::{self as http_client, HttpClientError, KeptConnection};
use http_common::write_response::{WriteOutcome, WriteResponse};
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST};
use hyper::{Method, Request, StatusCode};
use points::line_protocol::split_lines;
use rustls::ClientConfig;
use tokio::net::UdpSocket;
use url::Url;

use super::DELIVERED_BY_HEADER;

/// The largest datagram in bytes, chosen to fit into an Ethernet frame.
const MAX_DATAGRAM_BYTES: usize = 1_400;
/// The most bytes that UDP can carry in one datagram over IPv4.
const MAX_UDP_PAYLOAD_BYTES: usize = 65_507;

/// The reason why points were not delivered.
#[derive(Debug, thiserror::Error)]
pub enum DeliveryError {
    /// A retry may succeed.
    #[error(transparent)]
    Temporary(DeliveryCause),
    /// The destination refuses the request whatever its points are, for example with 401 or 404.
    #[error(transparent)]
    Refused(DeliveryCause),
    /// The destination refuses a request of this size.
    #[error(transparent)]
    TooLarge(DeliveryCause),
    /// The destination refuses these points, or some of them.
    #[error("{cause}")]
    InvalidPoints {
        cause: DeliveryCause,
        /// How many it refuses, if it says so. It has stored the others.
        rejected: Option<u64>,
    },
}

/// What went wrong in a delivery.
#[derive(Debug, thiserror::Error)]
pub enum DeliveryCause {
    #[error(transparent)]
    Transport(#[from] HttpClientError),
    #[error("{0}")]
    Status(StatusCode),
    #[error("the URL is invalid: drop the subscription and create it again")]
    InvalidUrl,
    #[error("the system has no CA certificates: set subscriptions.ca_path")]
    NoCaCertificates,
}

/// Points for a destination.
pub struct DeliveryRequest<'a> {
    pub database: &'a str,
    pub policy: &'a str,
    /// Line protocol with times in nanoseconds.
    pub lines: Bytes,
    /// The [`DELIVERED_BY_HEADER`] header.
    pub delivered_by: &'a str,
}

/// A destination of a subscription.
pub struct SubscriptionDestination {
    url: Url,
    tls: Option<Arc<ClientConfig>>,
    timeout: Duration,
    connection: KeptConnection,
}

impl SubscriptionDestination {
    #[must_use]
    pub fn new(url: Url, tls: Option<Arc<ClientConfig>>, timeout: Duration) -> Self {
        Self {
            tls: if url.scheme() == "https" { tls } else { None },
            url,
            timeout,
            connection: KeptConnection::default(),
        }
    }

    /// The address for log messages, without credentials.
    #[must_use]
    pub fn name(&self) -> String {
        let (host, port) = http_client::host_and_port(&self.url).unwrap_or_default();
        format!("{}://{host}:{port}", self.url.scheme())
    }

    /// Sends points. Returns the number of lines that were left out because they do not fit into a datagram.
    ///
    /// # Errors
    /// When the destination cannot be reached or refuses the points.
    pub async fn send(&mut self, request: &DeliveryRequest<'_>) -> Result<u64, DeliveryError> {
        let timeout = self.timeout;
        if self.url.scheme() == "udp" {
            return with_timeout(timeout, self.send_datagrams(&request.lines)).await;
        }
        if self.url.scheme() == "https" && self.tls.is_none() {
            return Err(DeliveryError::Refused(DeliveryCause::NoCaCertificates));
        }
        let request = self
            .build_request(request)
            .map_err(|error| DeliveryError::Refused(error.into()))?;
        let response = with_timeout(timeout, self.send_request(request)).await?;
        check_response(&response)?;
        Ok(0)
    }

    async fn send_request(
        &mut self,
        request: Request<Full<Bytes>>,
    ) -> Result<WriteResponse, HttpClientError> {
        // Taken out of `self`, so that a failed connection is not reused.
        let mut connection = std::mem::take(&mut self.connection);
        let response = connection
            .open(&self.url, self.tls.clone())
            .await?
            .send_request(request)
            .await?;
        let response = WriteResponse::read(response).await;
        // After 413, the destination may never read the rest of the body.
        if response.outcome != WriteOutcome::TooLarge {
            self.connection = connection;
        }
        Ok(response)
    }

    fn build_request(
        &self,
        points: &DeliveryRequest<'_>,
    ) -> Result<Request<Full<Bytes>>, HttpClientError> {
        let parameters = [
            ("consistency", "one"),
            ("precision", "ns"),
            ("db", points.database),
            ("rp", points.policy),
        ];
        // As in InfluxDB, these replace parameters of the same name in the URL, and its other parameters are kept.
        let is_replaced = |name: &str| parameters.iter().any(|(key, _)| *key == name);
        let mut query = url::form_urlencoded::Serializer::new(String::new());
        query.extend_pairs(parameters);
        query.extend_pairs(
            self.url
                .query_pairs()
                .filter(|(name, _)| !is_replaced(name)),
        );
        let path = self.url.path().trim_end_matches('/');
        let (host, port) = http_client::host_and_port(&self.url)?;
        let mut request = Request::builder()
            .method(Method::POST)
            .uri(format!("{path}/write?{}", query.finish()))
            .header(HOST, format!("{host}:{port}"))
            .header(CONTENT_TYPE, "text/plain; charset=utf-8")
            .header(DELIVERED_BY_HEADER, points.delivered_by);
        if let Some(authorization) = http_client::basic_authorization(&self.url) {
            request = request.header(AUTHORIZATION, authorization);
        }
        Ok(request.body(Full::new(points.lines.clone()))?)
    }

    /// Sends as many whole lines in each datagram as fit. Returns the number of lines that fit into none.
    async fn send_datagrams(&self, lines: &[u8]) -> Result<u64, HttpClientError> {
        let (host, port) = http_client::host_and_port(&self.url)?;
        let socket = if host.starts_with('[') {
            UdpSocket::bind("[::]:0").await?
        } else {
            UdpSocket::bind("0.0.0.0:0").await?
        };
        socket
            .connect((host.trim_matches(['[', ']']), port))
            .await?;
        let mut oversized = 0;
        for datagram in split_datagrams(lines) {
            if datagram.len() > MAX_UDP_PAYLOAD_BYTES {
                oversized += 1;
            } else {
                socket.send(datagram).await?;
            }
        }
        Ok(oversized)
    }
}

/// Waits for a transfer. All its failures are temporary.
async fn with_timeout<T>(
    timeout: Duration,
    transfer: impl Future<Output = Result<T, HttpClientError>>,
) -> Result<T, DeliveryError> {
    let result = tokio::time::timeout(timeout, transfer).await;
    result
        .unwrap_or(Err(HttpClientError::RequestTimeout))
        .map_err(|error| DeliveryError::Temporary(error.into()))
}

fn check_response(response: &WriteResponse) -> Result<(), DeliveryError> {
    let cause = DeliveryCause::Status(response.status);
    match (response.status.as_u16(), response.outcome) {
        // As in InfluxDB, a destination need not be a database.
        (200..=299, _) => Ok(()),
        (_, WriteOutcome::TooLarge) => Err(DeliveryError::TooLarge(cause)),
        (_, WriteOutcome::Partial { rejected }) => Err(DeliveryError::InvalidPoints {
            cause,
            rejected: Some(rejected),
        }),
        (_, WriteOutcome::InvalidLines | WriteOutcome::BadRequest) => {
            Err(DeliveryError::InvalidPoints {
                cause,
                rejected: None,
            })
        }
        // The points have come back to a stream's source, which will never take them.
        (508, _) => Err(DeliveryError::Refused(cause)),
        (408 | 429 | 500..=599, _) => Err(DeliveryError::Temporary(cause)),
        _ => Err(DeliveryError::Refused(cause)),
    }
}

/// Splits lines into datagrams of at most [`MAX_DATAGRAM_BYTES`]. A longer line gets a datagram of its own.
fn split_datagrams(lines: &[u8]) -> Vec<&[u8]> {
    let mut datagrams = Vec::new();
    let mut start = 0;
    let mut end = 0;
    for line in split_lines(lines) {
        if end > start && end + line.len() - start > MAX_DATAGRAM_BYTES {
            datagrams.push(&lines[start..end]);
            start = end;
        }
        end += line.len();
    }
    if end > start {
        datagrams.push(&lines[start..end]);
    }
    datagrams
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn datagrams_contain_complete_lines() {
        let line = format!("{}\n", "x".repeat(600));
        let lines = line.repeat(5);
        let datagrams = split_datagrams(lines.as_bytes());
        let lengths: Vec<usize> = datagrams.iter().map(|datagram| datagram.len()).collect();
        assert_eq!(lengths, [1202, 1202, 601]);
        assert!(split_datagrams(b"").is_empty());
    }

    #[test]
    fn datagrams_do_not_end_inside_a_string() {
        let line = format!("m,t=\"a s=\"{}\\\\\" 1\n", "x=\\\"\n".repeat(120));
        let lines = line.repeat(3);
        let datagrams = split_datagrams(lines.as_bytes());
        assert_eq!(datagrams, [line.repeat(2).as_bytes(), line.as_bytes()]);
    }

    #[test]
    fn request_uses_url_credentials_path_and_query() {
        let url = "http://u:p%40ss@relay:9096/influx/?p=a%26b&db=other&precision=s#top";
        let destination =
            SubscriptionDestination::new(url.parse().unwrap(), None, Duration::from_secs(1));
        let points = DeliveryRequest {
            database: "my db",
            policy: "autogen",
            lines: Bytes::new(),
            delivered_by: "a",
        };
        let request = destination.build_request(&points).unwrap();
        let query = "consistency=one&precision=ns&db=my+db&rp=autogen&p=a%26b";
        assert_eq!(request.uri().to_string(), format!("/influx/write?{query}"));
        assert_eq!(request.headers()[AUTHORIZATION], "Basic dTpwQHNz");
        assert_eq!(destination.name(), "http://relay:9096");
    }
}
