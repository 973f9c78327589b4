//! Sends points to a single destination over HTTP or UDP.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use http_body_util::Full;
use http_client::HttpClientError;
use hyper::client::conn::http1::SendRequest;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST};
use hyper::{Method, Request, StatusCode};
use percent_encoding::percent_decode_str;
use rustls::ClientConfig;
use tokio::net::UdpSocket;
use url::Url;

use super::{DELIVERED_BY_HEADER, SubscriptionTarget};

/// The largest datagram in bytes, chosen to fit into an Ethernet frame.
const MAX_DATAGRAM_BYTES: usize = 1_400;

/// The reason why points were not delivered.
#[derive(Debug)]
pub enum DeliveryError {
    /// A retry may succeed.
    Temporary(DeliveryCause),
    /// The destination refuses these points.
    Rejected(DeliveryCause),
}

/// What went wrong in a delivery.
#[derive(Debug, thiserror::Error)]
pub enum DeliveryCause {
    #[error(transparent)]
    Transport(#[from] HttpClientError),
    #[error("{0}")]
    Status(StatusCode),
}

/// A destination of a subscription.
pub struct SubscriptionDestination {
    url: Url,
    tls: Option<Arc<ClientConfig>>,
    timeout: Duration,
    connection: Option<SendRequest<Full<Bytes>>>,
}

impl SubscriptionDestination {
    #[must_use]
    pub fn new(url: Url, tls: Option<Arc<ClientConfig>>, timeout: Duration) -> Self {
        Self {
            tls: tls.filter(|_| url.scheme() == "https"),
            url,
            timeout,
            connection: None,
        }
    }

    /// The address for log messages, without credentials.
    #[must_use]
    pub fn name(&self) -> String {
        let (host, port) = http_client::host_and_port(&self.url).unwrap_or_default();
        format!("{}://{host}:{port}", self.url.scheme())
    }

    /// Sends line protocol.
    ///
    /// # Errors
    /// When the destination cannot be reached or refuses the points.
    pub async fn send(
        &mut self,
        target: &SubscriptionTarget,
        lines: Bytes,
        delivered_by: &str,
    ) -> Result<(), DeliveryError> {
        if self.url.scheme() == "udp" {
            return self
                .send_datagrams(&lines)
                .await
                .map_err(|error| DeliveryError::Temporary(error.into()));
        }
        let request = self
            .build_request(target, lines, delivered_by)
            .map_err(|error| DeliveryError::Rejected(error.into()))?;
        let timeout = self.timeout;
        let status = tokio::time::timeout(timeout, self.send_request(request)).await;
        let status = status
            .unwrap_or(Err(HttpClientError::RequestTimeout))
            .map_err(|error| DeliveryError::Temporary(error.into()))?;
        match status {
            status if status.is_success() => Ok(()),
            status if status.is_server_error() || is_temporary(status) => {
                Err(DeliveryError::Temporary(DeliveryCause::Status(status)))
            }
            status => Err(DeliveryError::Rejected(DeliveryCause::Status(status))),
        }
    }

    async fn send_request(
        &mut self,
        request: Request<Full<Bytes>>,
    ) -> Result<StatusCode, HttpClientError> {
        // Taken out of `self`, so that a failed connection is not reused.
        let cached = self.connection.take().filter(|cached| !cached.is_closed());
        let mut connection = match cached {
            Some(cached) => cached,
            None => http_client::connect(&self.url, self.tls.clone()).await?,
        };
        connection.ready().await?;
        let status = connection.send_request(request).await?.status();
        self.connection = Some(connection);
        Ok(status)
    }

    fn build_request(
        &self,
        (database, policy): &SubscriptionTarget,
        lines: Bytes,
        delivered_by: &str,
    ) -> Result<Request<Full<Bytes>>, HttpClientError> {
        let mut query = url::form_urlencoded::Serializer::new(String::new());
        query.extend_pairs([("consistency", "one"), ("precision", "ns")]);
        query.extend_pairs([("db", database), ("rp", policy)]);
        let path = self.url.path().trim_end_matches('/');
        let (host, port) = http_client::host_and_port(&self.url)?;
        let mut request = Request::builder()
            .method(Method::POST)
            .uri(format!("{path}/write?{}", query.finish()))
            .header(HOST, format!("{host}:{port}"))
            .header(CONTENT_TYPE, "text/plain; charset=utf-8")
            .header(DELIVERED_BY_HEADER, delivered_by);
        if !self.url.username().is_empty() {
            let percent_decode =
                |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
            let (user, password) = (self.url.username(), self.url.password().unwrap_or_default());
            let credentials = format!("{}:{}", percent_decode(user), percent_decode(password));
            let credentials = BASE64_STANDARD.encode(credentials);
            request = request.header(AUTHORIZATION, format!("Basic {credentials}"));
        }
        Ok(request.body(Full::new(lines))?)
    }

    /// Sends as many whole lines in each datagram as fit.
    async fn send_datagrams(&self, lines: &[u8]) -> Result<(), HttpClientError> {
        let (host, port) = http_client::host_and_port(&self.url)?;
        let sending = async {
            let socket = if host.starts_with('[') {
                UdpSocket::bind("[::]:0").await?
            } else {
                UdpSocket::bind("0.0.0.0:0").await?
            };
            socket
                .connect((host.trim_matches(['[', ']']), port))
                .await?;
            for datagram in split_datagrams(lines) {
                socket.send(datagram).await?;
            }
            Ok::<_, std::io::Error>(())
        };
        Ok(sending.await?)
    }
}

/// Statuses 408 and 429 are retryable.
fn is_temporary(status: StatusCode) -> bool {
    matches!(
        status,
        StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS
    )
}

/// Splits lines into datagrams of at most [`MAX_DATAGRAM_BYTES`]. A longer line gets a datagram of its own.
fn split_datagrams(lines: &[u8]) -> Vec<&[u8]> {
    let mut datagrams = Vec::new();
    let (mut start, mut end) = (0, 0);
    for line in lines.split_inclusive(|byte| *byte == b'\n') {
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
    fn request_uses_url_credentials_and_path() {
        let url = "http://u:p%40ss@relay:9096/influx/".parse().unwrap();
        let destination = SubscriptionDestination::new(url, None, Duration::from_secs(1));
        let target = ("my db".to_string(), "autogen".to_string());
        let request = destination
            .build_request(&target, Bytes::new(), "a")
            .unwrap();
        let query = "consistency=one&precision=ns&db=my+db&rp=autogen";
        assert_eq!(request.uri().to_string(), format!("/influx/write?{query}"));
        assert_eq!(request.headers()[AUTHORIZATION], "Basic dTpwQHNz");
        assert_eq!(destination.name(), "http://relay:9096");
    }
}
