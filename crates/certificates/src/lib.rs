//! Loads the TLS certificates for the database process, the replicator and the command-line tools.
//!
//! - `files` reads certificates and keys. Its errors name the file that cannot be used.
//! - `server` and `client` turn them into TLS configurations.
//! - `trust` decides which servers a client trusts.
//! - `problem` explains why a certificate is refused.
//! - `reload` reloads files that were replaced while a process runs.
//! - `expiry` reads when a certificate expires, and words the warning of it.

mod client;
mod expiry;
mod files;
mod problem;
mod reload;
mod server;
mod trust;

pub use client::{ClientIdentity, ClientTlsFiles};
pub use expiry::{CertificateExpiry, ExpiryReminder};
pub use files::{PemContents, TlsError, read_checked_authorities};
pub use problem::{CertificateProblem, UnsupportedCertificate};
pub use reload::{Reloadable, ignore_hangups};
pub use server::ServerTlsFiles;
pub use trust::accept_any_certificate;

/// The cryptography of every TLS connection.
#[expect(
    deprecated,
    reason = "rustls prefers aws-lc-rs for its post-quantum key exchange, but ring builds in seconds"
)]
fn crypto_provider() -> std::sync::Arc<rustls::crypto::CryptoProvider> {
    rustls::crypto::ring::default_provider().into()
}
