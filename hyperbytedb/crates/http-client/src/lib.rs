//! HTTP connections to other servers.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use url::Url;

/// Includes the TLS handshake.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The host and port of a URL. The port defaults to the scheme's default port, or else to InfluxDB's.
///
/// # Errors
/// When the URL has no host.
pub fn host_and_port(url: &Url) -> Result<(&str, u16), String> {
    let host = url.host_str().ok_or("the URL has no host")?;
    Ok((host, url.port_or_known_default().unwrap_or(8086)))
}

/// Connects to the server of a URL, over TLS if a TLS configuration is given.
///
/// # Errors
/// When the server does not respond within [`CONNECT_TIMEOUT`], or its certificate is not trusted.
pub async fn connect(
    url: &Url,
    tls: Option<Arc<ClientConfig>>,
) -> Result<SendRequest<Full<Bytes>>, String> {
    let connecting = async {
        let (host, port) = host_and_port(url)?;
        let host = host.trim_matches(['[', ']']);
        let stream = TcpStream::connect((host, port)).await;
        let stream = stream.map_err(|error| error.to_string())?;
        let Some(tls) = tls else {
            return handshake(stream).await;
        };
        let name = ServerName::try_from(host.to_string()).map_err(|error| error.to_string())?;
        let tls_stream = TlsConnector::from(tls).connect(name, stream).await;
        handshake(tls_stream.map_err(|error| error.to_string())?).await
    };
    tokio::time::timeout(CONNECT_TIMEOUT, connecting)
        .await
        .map_err(|_| "connection timed out")?
}

/// Performs the HTTP handshake on a connection.
///
/// # Errors
/// When the other side closes the connection.
pub async fn handshake<S>(stream: S) -> Result<SendRequest<Full<Bytes>>, String>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let (sender, connection) = http1::handshake(TokioIo::new(stream))
        .await
        .map_err(|error| error.to_string())?;
    // The task ends when the connection is no longer used.
    tokio::spawn(connection);
    Ok(sender)
}
