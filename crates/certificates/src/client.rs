//! TLS for connections to other processes.

use std::path::{Path, PathBuf};

use rustls::ClientConfig;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::files::{PemContents, TlsError};
use crate::problem::explain_identity_error;
use crate::server::ServerTlsFiles;
use crate::trust::server_verifier;

/// The files in which operating systems store their trusted root certificates.
const SYSTEM_CA_BUNDLES: [&str; 3] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/cert.pem",
];

/// The certificates that a client trusts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClientTlsFiles {
    /// A file with trusted CA certificates, or with the peers' own certificates. `None` selects the system's CAs.
    pub authorities: Option<PathBuf>,
}

/// The client's own certificate and its key.
pub type ClientIdentity = (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>);

impl ClientTlsFiles {
    /// The paths of all files to read.
    #[must_use]
    pub fn paths(&self) -> Vec<PathBuf> {
        let system_bundle = || {
            SYSTEM_CA_BUNDLES
                .map(PathBuf::from)
                .into_iter()
                .find(|path| path.is_file())
        };
        self.authorities
            .clone()
            .or_else(system_bundle)
            .into_iter()
            .collect()
    }

    /// Builds a client configuration from the loaded files. If no CA file is set, a node also trusts its own
    /// certificate, because other nodes may use the same one.
    ///
    /// # Errors
    /// When a file has invalid content. The error names the file.
    pub fn config(
        &self,
        contents: &PemContents,
        identity: Option<ClientIdentity>,
    ) -> Result<ClientConfig, TlsError> {
        self.config_also_trusting(contents, identity, Vec::new())
    }

    /// Like [`ClientTlsFiles::config`], with further certificates to trust.
    ///
    /// # Errors
    /// When a file has invalid content. The error names the file.
    pub fn config_also_trusting(
        &self,
        contents: &PemContents,
        identity: Option<ClientIdentity>,
        mut trusted: Vec<CertificateDer<'static>>,
    ) -> Result<ClientConfig, TlsError> {
        let path = self.paths().into_iter().next().unwrap_or_default();
        if !path.as_os_str().is_empty() {
            trusted.extend(contents.certificates(&path)?);
        }
        if self.authorities.is_none()
            && let Some((chain, _)) = &identity
        {
            trusted.extend(chain.iter().cloned());
        }
        let provider = crate::crypto_provider();
        let verifier = server_verifier(trusted, provider.clone());
        let verifier = verifier.map_err(|error| TlsError::invalid_content(&path, error))?;
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| TlsError::invalid_content(&path, error))?
            .dangerous()
            .with_custom_certificate_verifier(verifier);
        match identity {
            None => Ok(builder.with_no_client_auth()),
            Some((chain, key)) => builder.with_client_auth_cert(chain, key).map_err(|error| {
                TlsError::invalid_content(
                    Path::new("client certificate"),
                    explain_identity_error(&error),
                )
            }),
        }
    }
}

impl ServerTlsFiles {
    /// The process's own certificate and its key, for servers that request a client certificate.
    ///
    /// # Errors
    /// When a file has invalid content. The error names the file.
    pub fn client_identity(&self, contents: &PemContents) -> Result<ClientIdentity, TlsError> {
        let chain = contents.certificates(&self.certificates)?;
        Ok((chain, contents.private_key(&self.key)?))
    }
}
