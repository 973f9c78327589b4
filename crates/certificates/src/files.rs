//! Certificates and keys in PEM files.

use std::io::Read;
use std::path::{Path, PathBuf};

use rustls::RootCertStore;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

/// The maximum number of bytes read from a file. A certificate chain takes a few kilobytes, and a system's bundle of
/// trusted roots takes a few hundred kilobytes.
const MAX_FILE_BYTES: u64 = 4 << 20;

/// The reason why certificates cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error("TLS: {path}: {error}")]
    Read {
        path: PathBuf,
        error: std::io::Error,
    },
    #[error("TLS: {path}: file is larger than {MAX_FILE_BYTES} bytes")]
    TooLarge { path: PathBuf },
    #[error("TLS: {path}: {message}")]
    InvalidContent { path: PathBuf, message: String },
    #[error("TLS: the key {key} does not match the certificate {certificates}")]
    Mismatch { certificates: PathBuf, key: PathBuf },
}

impl TlsError {
    pub(crate) fn invalid_content(path: &Path, message: impl std::fmt::Display) -> Self {
        TlsError::InvalidContent {
            path: path.to_path_buf(),
            message: message.to_string(),
        }
    }
}

/// A snapshot of the contents of several PEM files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PemContents(Vec<(PathBuf, Vec<u8>)>);

impl PemContents {
    /// Reads files.
    ///
    /// # Errors
    /// When a file cannot be read. The error names the file.
    pub fn read(paths: &[PathBuf]) -> Result<Self, TlsError> {
        let read = |path: &PathBuf| Ok((path.clone(), read_file(path)?));
        paths.iter().map(read).collect::<Result<_, _>>().map(Self)
    }

    pub(crate) fn bytes(&self, path: &Path) -> &[u8] {
        let entry = self.0.iter().find(|(file_path, _)| file_path == path);
        entry.map_or(&[], |(_, bytes)| bytes)
    }

    /// The certificates in a file that was read.
    ///
    /// # Errors
    /// When the file contains no certificate, or an invalid one.
    pub fn certificates(&self, path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
        let parsed = CertificateDer::pem_slice_iter(self.bytes(path));
        match parsed.collect::<Result<Vec<_>, pem::Error>>() {
            Ok(certificates) if certificates.is_empty() => Err(TlsError::invalid_content(
                path,
                "no certificate found (PEM: -----BEGIN CERTIFICATE-----)",
            )),
            Ok(certificates) => Ok(certificates),
            Err(error) => Err(TlsError::invalid_content(path, error)),
        }
    }

    /// The key in a file that was read.
    ///
    /// # Errors
    /// When the file contains no key, or one with a passphrase.
    pub fn private_key(&self, path: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
        let bytes = self.bytes(path);
        PrivateKeyDer::from_pem_slice(bytes).map_err(|error| {
            let message = match error {
                pem::Error::NoItemsFound if contains(bytes, b"ENCRYPTED") => {
                    "the key has a passphrase, which is not supported".to_string()
                }
                pem::Error::NoItemsFound => {
                    "no private key found (PEM: PRIVATE KEY, RSA PRIVATE KEY or EC PRIVATE KEY)"
                        .to_string()
                }
                error => error.to_string(),
            };
            TlsError::invalid_content(path, message)
        })
    }

    /// Loads the certificates in a file as trust anchors. Certificates that cannot be parsed are skipped.
    ///
    /// # Errors
    /// Like [`PemContents::certificates`].
    pub(crate) fn roots(&self, path: &Path) -> Result<RootCertStore, TlsError> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(self.certificates(path)?);
        Ok(roots)
    }
}

/// Reads a file of trusted certificates, for a library that takes its text and panics if one of them is malformed.
///
/// # Errors
/// When the file cannot be read, or has such a certificate.
pub fn read_checked_authorities(path: &Path) -> Result<Vec<u8>, TlsError> {
    let bytes = read_file(path)?;

    for (number, certificate) in (1..).zip(CertificateDer::pem_slice_iter(&bytes)) {
        if !certificate.is_ok_and(|der| webpki::anchor_from_trusted_cert(&der).is_ok()) {
            let message = format!("certificate {number} is malformed; replace or remove it");
            return Err(TlsError::invalid_content(path, message));
        }
    }
    Ok(bytes)
}

fn read_file(path: &Path) -> Result<Vec<u8>, TlsError> {
    let read_error = |error| TlsError::Read {
        path: path.to_path_buf(),
        error,
    };
    let file = std::fs::File::open(path).map_err(read_error)?;
    let mut bytes = Vec::new();
    file.take(MAX_FILE_BYTES + 1)
        .read_to_end(&mut bytes)
        .map_err(read_error)?;
    if bytes.len() as u64 > MAX_FILE_BYTES {
        return Err(TlsError::TooLarge {
            path: path.to_path_buf(),
        });
    }
    Ok(bytes)
}

fn contains(bytes: &[u8], needle: &[u8]) -> bool {
    bytes.windows(needle.len()).any(|window| window == needle)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pem_contents(text: &str) -> (PathBuf, PemContents) {
        let path = PathBuf::from("some.pem");
        (path.clone(), PemContents(vec![(path, text.into())]))
    }

    #[test]
    fn error_includes_path_when_file_is_missing_or_invalid() {
        let error = PemContents::read(&["/nowhere/chain.pem".into()]).unwrap_err();
        assert!(error.to_string().contains("/nowhere/chain.pem"), "{error}");
        let (path, empty) = pem_contents("nothing");
        let error = empty.certificates(&path).unwrap_err().to_string();
        assert!(error.contains("some.pem: no certificate found"), "{error}");
        let (path, invalid) =
            pem_contents("-----BEGIN CERTIFICATE-----\n!!!\n-----END CERTIFICATE-----\n");
        let error = invalid.certificates(&path).unwrap_err().to_string();
        assert!(error.contains("some.pem"), "{error}");
    }

    #[test]
    fn encrypted_key_and_missing_key_have_distinct_errors() {
        let (path, encrypted) = pem_contents(
            "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n",
        );
        let error = encrypted.private_key(&path).unwrap_err().to_string();
        assert!(error.contains("some.pem: the key has a passphrase"));
        let (path, empty) = pem_contents("");
        let error = empty.private_key(&path).unwrap_err().to_string();
        assert!(error.contains("some.pem: no private key found"));
    }
}
