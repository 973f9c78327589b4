//! Connections to other nodes, with or without TLS.

use std::sync::Arc;
use std::time::Duration;

use proto::config::{UrlScheme, host_part};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio_rustls::TlsConnector;
use tokio_util::either::Either;

use crate::sockets::{Sockets, Stream};

/// The timeout for a connection attempt, including the TLS handshake.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A byte stream to a peer, with or without TLS.
pub type PeerStream = Either<Stream, tokio_rustls::client::TlsStream<Stream>>;

/// Connects to an address.
///
/// # Errors
/// When there is no response, or the certificate is not trusted.
pub async fn connect(
    sockets: &dyn Sockets,
    address: &str,
    scheme: UrlScheme,
    tls: &Arc<ClientConfig>,
) -> std::io::Result<PeerStream> {
    let timeout_error =
        |_| std::io::Error::new(std::io::ErrorKind::TimedOut, "no response within 5 s");
    let connecting = async {
        let stream = sockets.connect(address).await?;
        if scheme == UrlScheme::Http {
            return Ok(Either::Left(stream));
        }
        let host = host_part(address)
            .trim_start_matches('[')
            .trim_end_matches(']');
        let name = ServerName::try_from(host.to_string())
            .map_err(|error| std::io::Error::new(std::io::ErrorKind::InvalidInput, error))?;
        let stream = TlsConnector::from(tls.clone())
            .connect(name, stream)
            .await?;
        Ok(Either::Right(stream))
    };
    tokio::time::timeout(CONNECT_TIMEOUT, connecting)
        .await
        .map_err(timeout_error)?
}
