//! The certificates that a process presents to its clients.

use std::path::PathBuf;
use std::sync::Arc;

use rustls::server::{ServerConfig, WebPkiClientVerifier};

use crate::expiry::CertificateExpiry;
use crate::files::{PemContents, TlsError};
use crate::problem::explain_identity_error;

/// The paths of the certificates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerTlsFiles {
    /// The server's certificate, followed by the intermediate certificates that lead to a root.
    pub certificates: PathBuf,
    /// The key: PKCS#8, PKCS#1 or SEC1, without a passphrase.
    pub key: PathBuf,
    /// The CAs that sign client certificates. If unset, clients are not asked for a certificate.
    pub client_authorities: Option<PathBuf>,
}

impl ServerTlsFiles {
    /// The paths of all files to read.
    #[must_use]
    pub fn paths(&self) -> Vec<PathBuf> {
        let required = [self.certificates.clone(), self.key.clone()];
        required
            .into_iter()
            .chain(self.client_authorities.clone())
            .collect()
    }

    /// Builds a server configuration from the files that were read: HTTP/2 and HTTP/1.1, TLS 1.2 and 1.3.
    ///
    /// # Errors
    /// When a file has invalid content. The error names the file.
    pub fn config(&self, contents: &PemContents) -> Result<Arc<ServerConfig>, TlsError> {
        let chain = contents.certificates(&self.certificates)?;
        let key = contents.private_key(&self.key)?;
        let provider = crate::crypto_provider();
        let builder = ServerConfig::builder_with_provider(provider.clone())
            .with_safe_default_protocol_versions()
            .map_err(|error| TlsError::invalid_content(&self.certificates, error))?;
        let builder = match &self.client_authorities {
            None => builder.with_no_client_auth(),
            Some(path) => {
                // Clients without a certificate, such as a metrics scraper, may connect as well.
                let roots = Arc::new(contents.roots(path)?);
                let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider)
                    .allow_unauthenticated()
                    .build()
                    .map_err(|error| TlsError::invalid_content(path, error))?;
                builder.with_client_cert_verifier(verifier)
            }
        };
        let mut config = builder.with_single_cert(chain, key).map_err(|error| {
            if matches!(error, rustls::Error::InconsistentKeys(_)) {
                return TlsError::Mismatch {
                    certificates: self.certificates.clone(),
                    key: self.key.clone(),
                };
            }
            // The library reports a problem with the key as a general error. All other errors concern the chain.
            let path = match error {
                rustls::Error::General(_) => &self.key,
                _ => &self.certificates,
            };
            TlsError::invalid_content(path, explain_identity_error(&error))
        })?;
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Ok(Arc::new(config))
    }

    /// When the server's certificates expire.
    #[must_use]
    pub fn expiry(&self, contents: &PemContents) -> CertificateExpiry {
        let chain = contents
            .certificates(&self.certificates)
            .unwrap_or_default();
        CertificateExpiry::new(&self.certificates, &chain)
    }
}
