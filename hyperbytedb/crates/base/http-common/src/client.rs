//! HTTP connections to other servers.

mod addresses;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use http_body_util::Full;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use percent_encoding::percent_decode_str;
use rustls::ClientConfig;
use rustls::pki_types::{InvalidDnsNameError, ServerName};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::task::AbortHandle;
use tokio_rustls::TlsConnector;
use url::Url;

use self::addresses::{connect_to_any, look_up};

/// The time limit for finding the addresses of a host. The C library waits five seconds for each dead name server, of
/// up to three.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(15);
/// The time limit for connecting once the addresses are known, including the TLS handshake.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The reason why a server could not be reached, or did not respond.
#[derive(Debug, thiserror::Error)]
pub enum HttpClientError {
    #[error("the URL has no host")]
    NoHost,
    #[error(transparent)]
    InvalidServerName(#[from] InvalidDnsNameError),
    #[error(transparent)]
    InvalidRequest(#[from] hyper::http::Error),
    /// An error of the socket or of TLS.
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Http(#[from] hyper::Error),
    #[error("the look-up of the host's name timed out; check the name servers")]
    LookupTimeout,
    #[error("connection timed out")]
    ConnectTimeout,
    #[error("the request timed out")]
    RequestTimeout,
}

/// The host and port of a URL. The port defaults to the scheme's default port, or else to InfluxDB's.
///
/// # Errors
/// When the URL has no host.
pub fn host_and_port(url: &Url) -> Result<(&str, u16), HttpClientError> {
    let host = url.host_str().ok_or(HttpClientError::NoHost)?;
    Ok((host, url.port_or_known_default().unwrap_or(8086)))
}

/// The header `Authorization` for the user and the password in a URL; `None` if it has neither.
#[must_use]
pub fn basic_authorization(url: &Url) -> Option<String> {
    if url.username().is_empty() && url.password().is_none() {
        return None;
    }

    let encoded = format!("{}:{}", url.username(), url.password().unwrap_or_default());
    let credentials: Vec<u8> = percent_decode_str(&encoded).collect();
    Some(format!("Basic {}", BASE64_STANDARD.encode(credentials)))
}

/// Connects to the server of a URL, over TLS if a TLS configuration is given.
///
/// # Errors
/// When the host is not found, the server does not respond within [`CONNECT_TIMEOUT`], or its certificate is not
/// trusted.
pub async fn connect(
    url: &Url,
    tls: Option<Arc<ClientConfig>>,
) -> Result<SendRequest<Full<Bytes>>, HttpClientError> {
    let (sender, _task) = connect_with_task(url, tls).await?;
    Ok(sender)
}

/// A connection, and the task that owns its socket.
type SenderAndTask = (SendRequest<Full<Bytes>>, AbortHandle);

async fn connect_with_task(
    url: &Url,
    tls: Option<Arc<ClientConfig>>,
) -> Result<SenderAndTask, HttpClientError> {
    let (host, port) = host_and_port(url)?;
    let host = host.trim_matches(['[', ']']);
    connect_after_lookup(host, look_up(host, port), tls).await
}

/// The look-up has a time limit of its own, so that a slow one takes no time from the server.
async fn connect_after_lookup(
    host: &str,
    lookup: impl Future<Output = io::Result<Vec<SocketAddr>>>,
    tls: Option<Arc<ClientConfig>>,
) -> Result<SenderAndTask, HttpClientError> {
    let addresses = tokio::time::timeout(LOOKUP_TIMEOUT, lookup)
        .await
        .map_err(|_| HttpClientError::LookupTimeout)??;

    let connecting = async {
        let stream = connect_to_any(addresses).await?;
        // Otherwise the kernel keeps sending an abandoned request after the socket is closed or the process has ended.
        // When a dead link returns, that request would land after newer ones.
        stream.set_zero_linger()?;

        let Some(tls) = tls else {
            return handshake_with_task(stream).await;
        };
        let name = ServerName::try_from(host.to_string())?;
        let tls_stream = TlsConnector::from(tls).connect(name, stream).await?;
        handshake_with_task(tls_stream).await
    };
    tokio::time::timeout(CONNECT_TIMEOUT, connecting)
        .await
        .map_err(|_| HttpClientError::ConnectTimeout)?
}

/// A connection to one server that is kept from request to request, and opened again when it has failed. Dropping it
/// discards what has not been sent yet.
#[derive(Default)]
pub struct KeptConnection(Option<OpenConnection>);

struct OpenConnection {
    sender: SendRequest<Full<Bytes>>,
    task: AbortHandle,
}

impl Drop for OpenConnection {
    /// Left alone, the task would close the connection in order, and so wait for a dead link to return.
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl KeptConnection {
    /// Connects, unless the connection is still open.
    ///
    /// # Errors
    /// As [`connect`].
    pub async fn open(
        &mut self,
        url: &Url,
        tls: Option<Arc<ClientConfig>>,
    ) -> Result<&mut SendRequest<Full<Bytes>>, HttpClientError> {
        if let Some(mut kept) = self.0.take()
            && kept.sender.ready().await.is_ok()
        {
            return Ok(&mut self.0.insert(kept).sender);
        }

        let (sender, task) = connect_with_task(url, tls).await?;
        let mut new = OpenConnection { sender, task };
        new.sender.ready().await?;
        Ok(&mut self.0.insert(new).sender)
    }
}

/// Performs the HTTP handshake on a connection.
///
/// # Errors
/// When the other side closes the connection.
pub async fn handshake<S>(stream: S) -> Result<SendRequest<Full<Bytes>>, HttpClientError>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let (sender, _task) = handshake_with_task(stream).await?;
    Ok(sender)
}

async fn handshake_with_task<S>(stream: S) -> Result<SenderAndTask, HttpClientError>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    // The task ends when the connection is no longer used.
    Ok((sender, tokio::spawn(connection).abort_handle()))
}

#[cfg(test)]
mod tests {
    use std::io::{ErrorKind, Read};
    use std::net::TcpListener;

    use hyper::Request;

    use super::*;

    /// An orderly end would mean that the kernel delivers the rest whenever it can.
    #[tokio::test]
    async fn abandoned_request_is_discarded_with_a_reset() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let mut connection = KeptConnection::default();
        let sender = connection.open(&url.parse().unwrap(), None).await.unwrap();
        let request = Request::post("/write").body(Full::from("m v=1")).unwrap();
        let response = sender.send_request(request);

        let (mut server, _) = listener.accept().unwrap();
        let arrival = tokio::task::spawn_blocking(move || {
            server.read_exact(&mut [0]).unwrap();
            server
        });
        let mut server = arrival.await.unwrap();
        drop((response, connection));

        let rest = tokio::task::spawn_blocking(move || server.read_to_end(&mut Vec::new()));
        let error = rest.await.unwrap().unwrap_err();
        assert_eq!(error.kind(), ErrorKind::ConnectionReset);
    }

    #[tokio::test]
    async fn lookup_may_wait_for_two_dead_name_servers() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let lookup = async {
            tokio::time::pause();
            tokio::time::sleep(Duration::from_secs(11)).await;
            tokio::time::resume();
            Ok(vec![listener.local_addr()?])
        };

        connect_after_lookup("host", lookup, None).await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn endless_lookup_fails_with_an_error_of_its_own() {
        let connecting = connect_after_lookup("host", std::future::pending(), None);
        let error = connecting.await.unwrap_err();

        assert!(matches!(error, HttpClientError::LookupTimeout), "{error}");
    }
}
