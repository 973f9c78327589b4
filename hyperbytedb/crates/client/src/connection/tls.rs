//! The TLS configuration of a connection.

use std::path::PathBuf;
use std::sync::Arc;

use certificates::{ClientTlsFiles, PemContents, TlsError, accept_any_certificate};
use rustls::ClientConfig;

/// Trusts the certificates in the file `authorities`, or else the system's CAs.
pub(super) fn client_config(
    authorities: Option<PathBuf>,
    accepts_any_certificate: bool,
) -> Result<Arc<ClientConfig>, TlsError> {
    let files = ClientTlsFiles { authorities };
    let contents = PemContents::read(&files.paths())?;
    let mut config = files.config(&contents, None)?;
    if accepts_any_certificate {
        accept_any_certificate(&mut config);
    }
    Ok(Arc::new(config))
}
