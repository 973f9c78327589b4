//! HTTP connections to other servers.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::{InvalidDnsNameError, ServerName};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use url::Url;

/// The time limit for connecting, including the TLS handshake.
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
    Io(#[from] std::io::Error),
    #[error(transparent)]
    Http(#[from] hyper::Error),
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

/// Connects to the server of a URL, over TLS if a TLS configuration is given.
///
/// # Errors
/// When the server does not respond within [`CONNECT_TIMEOUT`], or its certificate is not trusted.
pub async fn connect(
    url: &Url,
    tls: Option<Arc<ClientConfig>>,
) -> Result<SendRequest<Full<Bytes>>, HttpClientError> {
    let connecting = async {
        let (host, port) = host_and_port(url)?;
        let host = host.trim_matches(['[', ']']);
        let stream = TcpStream::connect((host, port)).await?;
        let Some(tls) = tls else {
            return handshake(stream).await;
        };
        let name = ServerName::try_from(host.to_string())?;
        let tls_stream = TlsConnector::from(tls).connect(name, stream).await?;
        handshake(tls_stream).await
    };
    tokio::time::timeout(CONNECT_TIMEOUT, connecting)
        .await
        .map_err(|_| HttpClientError::ConnectTimeout)?
}

/// A connection to one server that is kept from request to request, and opened again when it has failed.
#[derive(Default)]
pub struct KeptConnection(Option<SendRequest<Full<Bytes>>>);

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
            && kept.ready().await.is_ok()
        {
            return Ok(self.0.insert(kept));
        }
        let mut new = connect(url, tls).await?;
        new.ready().await?;
        Ok(self.0.insert(new))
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
    let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    // The task ends when the connection is no longer used.
    tokio::spawn(connection);
    Ok(sender)
}
