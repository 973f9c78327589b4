//! The TLS layer of the connection service, and its current certificates.

use std::convert::Infallible;
use std::io;
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll};
use std::time::Duration;

use certificates::{
    CertificateExpiry, ExpiryReminder, Reloadable, ServerTlsFiles, TlsError, ignore_hangups,
};
use metrics::gauge;
use parking_lot::Mutex;
use rustls::ServerConfig;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tower::{Layer, Service, ServiceExt};

use super::connection::{Connection, ConnectionFuture};
use super::metrics::CERTIFICATE_EXPIRY;
use crate::layers::PeerCertificate;

/// The first byte of a TLS connection.
pub(super) const TLS_HANDSHAKE: u8 = 0x16;
/// The response to plain HTTP on a TLS port. It is not JSON, because agents drop a batch when they get a JSON error.
const PLAIN_HTTP_RESPONSE: &[u8] = b"HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: 62\r\nConnection: close\r\n\r\nthis port speaks HTTPS; the request was plain HTTP: use https\n";

/// All ports of a process present the same certificate, so they share its warning, as they share its gauge.
static EXPIRY_WARNING: LazyLock<Mutex<ExpiryWarning>> = LazyLock::new(Mutex::default);

#[derive(Default)]
struct ExpiryWarning {
    text: Option<String>,
    reminder: ExpiryReminder,
}

/// The TLS configuration for new connections.
#[derive(Clone)]
pub struct TlsState {
    config: Arc<ServerConfig>,
    /// Shared, because each connection copies this state.
    expiry: Arc<CertificateExpiry>,
}

pub type SharedTls = Arc<Reloadable<TlsState>>;

/// # Errors
/// When a file cannot be used; the error contains its path.
pub fn load(files: ServerTlsFiles) -> Result<SharedTls, TlsError> {
    let tls = Reloadable::load(files.paths(), move |content| {
        Ok(TlsState {
            config: files.config(content)?,
            expiry: Arc::new(files.expiry(content)),
        })
    });
    Ok(Arc::new(tls?))
}

/// Reloads the files when they are replaced, and reports their expiry. Never returns.
pub async fn watch(tls: Option<SharedTls>) {
    match tls {
        Some(tls) => tls.watch(|tls| report_expiry(&tls.expiry)).await,
        None => ignore_hangups().await,
    }
}

fn report_expiry(expiry: &CertificateExpiry) {
    gauge!(CERTIFICATE_EXPIRY).set(expiry.earliest() as f64);

    let text = expiry.warning();
    let mut warning = EXPIRY_WARNING.lock();
    warning.text.clone_from(&text);
    let due_text = text.filter(|text| warning.reminder.is_due(text));
    // `/health` must not wait for the log.
    drop(warning);

    if let Some(text) = due_text {
        tracing::warn!("{text}");
    }
}

/// A warning if the certificate that this process presents has expired, or is about to.
#[must_use]
pub fn certificate_warning() -> Option<String> {
    EXPIRY_WARNING.lock().text.clone()
}

/// Wraps a connection service in [`Tls`].
#[derive(Clone)]
pub struct TlsLayer {
    tls: SharedTls,
    handshake_timeout: Duration,
}

impl TlsLayer {
    pub fn new(tls: SharedTls, handshake_timeout: Duration) -> Self {
        Self {
            tls,
            handshake_timeout,
        }
    }
}

impl<S> Layer<S> for TlsLayer {
    type Service = Tls<S>;

    fn layer(&self, inner: S) -> Tls<S> {
        Tls {
            inner,
            settings: self.clone(),
        }
    }
}

/// Performs the handshake, and passes on the decrypted connection with its client's certificate.
#[derive(Clone)]
pub struct Tls<S> {
    inner: S,
    settings: TlsLayer,
}

impl<S> Service<Connection<TcpStream>> for Tls<S>
where
    S: Service<Connection<TlsStream<TcpStream>>, Response = (), Error = Infallible>,
    S: Clone + Send + 'static,
    S::Future: Send,
{
    type Response = ();
    type Error = Infallible;
    type Future = ConnectionFuture;

    fn poll_ready(&mut self, _context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, connection: Connection<TcpStream>) -> ConnectionFuture {
        let Connection {
            stream,
            permit,
            client_address,
            ..
        } = connection;
        let inner = self.inner.clone();
        let timeout = self.settings.handshake_timeout;
        let handshake = accept_tls(stream, self.settings.tls.get().config);
        Box::pin(async move {
            let handshake = tokio::select! {
                handshake = tokio::time::timeout(timeout, handshake) => handshake,
                () = permit.activity.close_signal.notified() => return Ok(()),
            };
            match handshake {
                Ok(Ok(Some(stream))) => {
                    let certificate = peer_certificate(&stream);
                    if certificate.is_some() {
                        tracing::debug!("client presented a trusted certificate");
                    }
                    let connection = Connection {
                        stream,
                        permit,
                        client_address,
                        certificate,
                    };
                    return inner.oneshot(connection).await;
                }
                Ok(Ok(None)) => {}
                Ok(Err(error)) => tracing::debug!(%error, "TLS handshake failed"),
                Err(_elapsed) => tracing::debug!("TLS handshake timed out"),
            }
            Ok(())
        })
    }
}

/// Performs the TLS handshake. Returns `None` if the client speaks plain HTTP, after telling it to use HTTPS.
async fn accept_tls(
    mut stream: TcpStream,
    config: Arc<ServerConfig>,
) -> io::Result<Option<TlsStream<TcpStream>>> {
    let mut first_byte = [0];
    if stream.peek(&mut first_byte).await? > 0 && first_byte[0] != TLS_HANDSHAKE {
        stream.write_all(PLAIN_HTTP_RESPONSE).await?;
        stream.shutdown().await?;
        return Ok(None);
    }
    TlsAcceptor::from(config).accept(stream).await.map(Some)
}

/// The client's certificate, already verified by rustls.
fn peer_certificate(stream: &TlsStream<TcpStream>) -> Option<PeerCertificate> {
    let (_, session) = stream.get_ref();
    let certificate = session.peer_certificates()?.first()?;
    Some(PeerCertificate(Arc::from(certificate.as_ref())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_http_response_has_correct_content_length() {
        let text = std::str::from_utf8(PLAIN_HTTP_RESPONSE).unwrap();
        let (head, body) = text.split_once("\r\n\r\n").unwrap();
        assert!(head.contains(&format!("Content-Length: {}\r\n", body.len())));
    }
}
