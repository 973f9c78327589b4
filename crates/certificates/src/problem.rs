//! Explains the errors of the TLS library, whose own texts are names such as `UnsupportedCertVersion`.

use std::error::Error;
use std::io;

use rustls::{AlertDescription, CertificateError};

const SUPPORTED_KEYS: &str = "RSA with 2048 to 4096 bits, P-256, P-384 or Ed25519";

/// The reason why a certificate is refused.
#[derive(Debug, thiserror::Error)]
pub enum CertificateProblem {
    /// No setting helps, so the text has the remedy.
    #[error(transparent)]
    Unsupported(#[from] UnsupportedCertificate),
    #[error("neither it nor its CA is known here")]
    UnknownIssuer,
    /// `openssl req -x509` marks a self-signed certificate in this way.
    #[error("it is marked as a CA")]
    MarkedAsCa,
    #[error("{0}")]
    Other(CertificateError),
}

/// A certificate that InfluxDB may accept, but that must be replaced here.
#[derive(Debug, thiserror::Error)]
pub enum UnsupportedCertificate {
    #[error(
        "X.509 version 1 is not supported; issue the certificate again as version 3, by giving it a subjectAltName \
         (openssl's -addext or -extfile)"
    )]
    Version,
    #[error(
        "the key is invalid or of an unsupported type, such as P-521; issue a certificate whose key is {SUPPORTED_KEYS}"
    )]
    Key,
    #[error(
        "the certificate or its CA uses an unsupported algorithm, such as P-521 or SHA-1; issue it again with SHA-256 \
         and keys that are {SUPPORTED_KEYS}"
    )]
    Signature,
    /// The server sends no certificate then, so the cause is not certain.
    #[error(
        "the server refused the TLS handshake, as it does if its key is P-521; it needs a certificate for this name \
         whose key is {SUPPORTED_KEYS}, must offer a current cipher, and must not require a client certificate"
    )]
    Handshake,
}

impl CertificateProblem {
    /// Searches an error and its causes. Returns `None` if it is not about a certificate.
    #[must_use]
    pub fn find(error: &(dyn Error + 'static)) -> Option<Self> {
        // The `source` of an I/O error skips the error that it wraps.
        if let Some(error) = error.downcast_ref::<io::Error>() {
            return Self::find(error.get_ref()?);
        }

        match error.downcast_ref::<rustls::Error>() {
            Some(rustls::Error::InvalidCertificate(cause)) => Some(Self::classify(cause)),
            Some(rustls::Error::AlertReceived(AlertDescription::HandshakeFailure)) => {
                Some(UnsupportedCertificate::Handshake.into())
            }
            _ => Self::find(error.source()?),
        }
    }

    fn classify(error: &CertificateError) -> Self {
        match error {
            CertificateError::UnknownIssuer | CertificateError::BadSignature => Self::UnknownIssuer,
            CertificateError::UnsupportedSignatureAlgorithmContext { .. }
            | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
                UnsupportedCertificate::Signature.into()
            }
            CertificateError::Other(cause) => match cause.0.downcast_ref::<webpki::Error>() {
                Some(webpki::Error::UnsupportedCertVersion) => {
                    UnsupportedCertificate::Version.into()
                }
                Some(webpki::Error::CaUsedAsEndEntity) => Self::MarkedAsCa,
                _ => Self::Other(error.clone()),
            },
            _ => Self::Other(error.clone()),
        }
    }
}

/// Explains why a process cannot present a certificate with its key.
pub(crate) fn explain_identity_error(error: &rustls::Error) -> String {
    match (error, CertificateProblem::find(error)) {
        (rustls::Error::General(_), _) => UnsupportedCertificate::Key.to_string(),
        (_, Some(CertificateProblem::Unsupported(reason))) => reason.to_string(),
        _ => error.to_string(),
    }
}
