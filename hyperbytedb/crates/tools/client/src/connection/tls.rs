//! The TLS configuration of a connection, and the messages for certificates that it refuses.

use std::io;
use std::path::Path;
use std::sync::Arc;

use certificates::{
    CertificateProblem, ClientTlsFiles, PemContents, TlsError, UnsupportedCertificate,
    accept_any_certificate,
};
use http_common::client::HttpClientError;
use rustls::{ClientConfig, InvalidMessage};

use super::{Connection, ConnectionError, ServerKind};

impl Connection {
    /// Trusts the certificates of `--ca`, or else those of the stored login or the system, and the configured node's.
    pub(super) fn tls_config(&self) -> Result<Arc<ClientConfig>, TlsError> {
        let stored_ca = self.stored_login().and_then(|login| login.ca.as_deref());
        let files = ClientTlsFiles {
            authorities: self.ca.as_deref().or(stored_ca).map(Path::to_path_buf),
        };
        let contents = PemContents::read(&files.paths())?;
        // The configuration may be that of another machine, and name a file that this one neither has nor needs.
        let read = |path: &Path| {
            PemContents::read(&[path.into()])
                .ok()?
                .certificates(path)
                .ok()
        };
        let other = match (&self.ca, self.server) {
            (None, _) => self.configured_certificate.as_deref(),
            // These commands have no `--ca`. They read SSL_CERT_FILE, which many systems set for all programs.
            (Some(_), ServerKind::NodeWithAdvice(_)) => stored_ca,
            (Some(_), _) => None,
        };
        let mut config = files.config_also_trusting(
            &contents,
            None,
            other.and_then(read).unwrap_or_default(),
        )?;
        if self.accepts_any_certificate {
            accept_any_certificate(&mut config);
        }
        Ok(Arc::new(config))
    }

    /// The error for a failure of [`Connection::tls_config`].
    pub(super) fn tls_config_error(&self, error: &TlsError) -> ConnectionError {
        if self.ca.is_none() && self.stored_login().is_some_and(|login| login.ca.is_some()) {
            return ConnectionError::Untrusted(format!(
                "{error}; `hyperbytedb login` has stored this path, so put the file back or log in again"
            ));
        }
        self.unreachable_error(error)
    }

    /// The error for a failure to connect, with advice if the cause is the scheme or the server's certificate.
    pub(super) fn connect_error(&self, error: &HttpClientError) -> ConnectionError {
        let HttpClientError::Io(cause) = error else {
            return self.unreachable_error(error);
        };
        let url = self.redacted_url();
        if is_plain_text(cause) && self.stored_login().is_some() {
            let advice = "the port has no TLS, unlike at the time of `hyperbytedb login`; log in again with http://";
            return self.wrong_server_error(advice.to_string());
        }
        if is_plain_text(cause) {
            return self.wrong_server_error("the port has no TLS; use http:// in place of https://, or turn TLS on at the server".to_string());
        }

        let problem = match CertificateProblem::find(cause) {
            None => return self.unreachable_error(error),
            // This one may pass, so writes are tried again.
            Some(CertificateProblem::Unsupported(reason @ UnsupportedCertificate::Handshake)) => {
                return self.unreachable_error(reason);
            }
            Some(CertificateProblem::Unsupported(reason)) => {
                return ConnectionError::Untrusted(format!("cannot connect to {url}: {reason}"));
            }
            // Commands accept such a certificate once it is among the trusted ones.
            Some(CertificateProblem::MarkedAsCa) => CertificateProblem::UnknownIssuer,
            Some(problem) => problem,
        };

        let advice = match self.server {
            ServerKind::Node => "pass the certificate or its CA with --ca FILE",
            ServerKind::InfluxDb => "pass the certificate or its CA with --from-ca FILE",
            ServerKind::NodeWithAdvice(_) => {
                "set SSL_CERT_FILE to a file with the certificate or its CA"
            }
            ServerKind::Other => "add the certificate or its CA to those of the system",
        };
        ConnectionError::Untrusted(format!(
            "the certificate of {url} is not trusted: {problem}; {advice}"
        ))
    }
}

/// Returns true if the answer to a handshake was no TLS at all.
fn is_plain_text(error: &io::Error) -> bool {
    matches!(
        error.get_ref().and_then(|cause| cause.downcast_ref()),
        Some(rustls::Error::InvalidMessage(
            InvalidMessage::InvalidContentType
        ))
    )
}
