//! Decides which servers a client trusts.

use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};

/// The certificates that a client accepts.
#[derive(Debug)]
enum Trust {
    /// Those that are signed by a trusted certificate or are themselves in the trusted list. A listed certificate is
    /// accepted even if it is marked as a CA, because `openssl req -x509` creates such certificates.
    Listed {
        trusted: Vec<CertificateDer<'static>>,
        chain_verifier: Option<Arc<WebPkiServerVerifier>>,
    },
    Any,
}

/// Checks that a server's certificate is trusted, and that the server has its private key.
#[derive(Debug)]
struct TrustVerifier {
    trust: Trust,
    provider: Arc<CryptoProvider>,
}

/// Makes a client check only that the server has the private key of the certificate that it presents.
pub fn accept_any_certificate(config: &mut ClientConfig) {
    let verifier = Arc::new(TrustVerifier {
        trust: Trust::Any,
        provider: config.crypto_provider().clone(),
    });
    config.dangerous().set_certificate_verifier(verifier);
}

pub fn server_verifier(
    trusted: Vec<CertificateDer<'static>>,
    provider: Arc<CryptoProvider>,
) -> Result<Arc<dyn ServerCertVerifier>, rustls::client::VerifierBuilderError> {
    let mut roots = RootCertStore::empty();
    // Certificates that cannot be parsed are skipped here, but can still match the server's certificate exactly.
    roots.add_parsable_certificates(trusted.iter().cloned());
    let chain_verifier = if roots.is_empty() {
        None
    } else {
        let builder = WebPkiServerVerifier::builder_with_provider(roots.into(), provider.clone());
        Some(builder.build()?)
    };
    Ok(Arc::new(TrustVerifier {
        trust: Trust::Listed {
            trusted,
            chain_verifier,
        },
        provider,
    }))
}

impl ServerCertVerifier for TrustVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let (trusted, chain_verifier) = match &self.trust {
            Trust::Listed {
                trusted,
                chain_verifier,
            } => (trusted, chain_verifier),
            Trust::Any => return Ok(ServerCertVerified::assertion()),
        };
        // A trusted certificate needs no chain verification. The handshake proves that the server has its private key.
        if trusted.iter().any(|certificate| certificate == end_entity) {
            return Ok(ServerCertVerified::assertion());
        }
        match chain_verifier {
            Some(verifier) => verifier.verify_server_cert(
                end_entity,
                intermediates,
                server_name,
                ocsp_response,
                now,
            ),
            None => Err(rustls::Error::InvalidCertificate(
                rustls::CertificateError::UnknownIssuer,
            )),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        rustls::crypto::verify_tls12_signature(message, cert, dss, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        rustls::crypto::verify_tls13_signature(message, cert, dss, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider
            .signature_verification_algorithms
            .supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_certificate_is_accepted_only_on_request() {
        let provider = crate::crypto_provider();
        let accepts = |verifier: &dyn ServerCertVerifier| {
            let certificate = CertificateDer::from(vec![1, 2, 3]);
            let name = ServerName::try_from("example.test").unwrap();
            let result =
                verifier.verify_server_cert(&certificate, &[], &name, &[], UnixTime::now());
            result.is_ok()
        };
        let trusts_none = server_verifier(Vec::new(), provider.clone()).unwrap();
        assert!(!accepts(trusts_none.as_ref()));
        let trust = Trust::Any;
        assert!(accepts(&TrustVerifier { trust, provider }));
    }
}
