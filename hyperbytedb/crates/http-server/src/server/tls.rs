//! The current certificates of the server.

use std::sync::Arc;

use certificates::{Reloadable, ServerTlsFiles, TlsError, ignore_hangups};
use metrics::gauge;
use rustls::ServerConfig;

use super::metrics::CERTIFICATE_EXPIRY;

/// The TLS configuration for new connections.
#[derive(Clone)]
pub struct TlsState {
    pub config: Arc<ServerConfig>,
    /// The expiry time of the certificates, in seconds since 1970.
    expires_at: i64,
}

pub type SharedTls = Arc<Reloadable<TlsState>>;

/// # Errors
/// When a file cannot be used; the error contains its path.
pub fn load(files: ServerTlsFiles) -> Result<SharedTls, TlsError> {
    let tls = Reloadable::load(files.paths(), move |content| {
        Ok(TlsState {
            config: files.config(content)?,
            expires_at: files.earliest_expiry(content),
        })
    });
    Ok(Arc::new(tls?))
}

/// Reloads the files when they are replaced, and reports their expiry as a metric. Never returns.
pub async fn watch(tls: Option<SharedTls>) {
    match tls {
        Some(tls) => {
            tls.watch(|tls| gauge!(CERTIFICATE_EXPIRY).set(tls.expires_at as f64))
                .await;
        }
        None => ignore_hangups().await,
    }
}
