//! The current certificates of the server.

use std::sync::Arc;

use certificates::{Renewed, ServerFiles, TlsError, ignore_hangups};
use metrics::gauge;
use rustls::ServerConfig;

use super::metrics::CERTIFICATE_EXPIRES;

/// TLS for new connections.
#[derive(Clone)]
pub struct Tls {
    pub config: Arc<ServerConfig>,
    /// In seconds since 1970.
    expires: i64,
}

pub type SharedTls = Arc<Renewed<Tls>>;

/// # Errors
/// When a file cannot be used; the error contains its path.
pub fn load(files: ServerFiles) -> Result<SharedTls, TlsError> {
    let tls = Renewed::load(files.paths(), move |content| {
        Ok(Tls {
            config: files.config(content)?,
            expires: files.expires(content),
        })
    });
    Ok(Arc::new(tls?))
}

/// Reloads the files when they are replaced, and reports their expiry as a metric. Never returns.
pub async fn watch(tls: Option<SharedTls>) {
    match tls {
        Some(tls) => {
            tls.watch(|tls| gauge!(CERTIFICATE_EXPIRES).set(tls.expires as f64))
                .await;
        }
        None => ignore_hangups().await,
    }
}
