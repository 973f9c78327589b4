//! The TLS certificates of both processes and of the commands.
//!
//! `files` reads certificates and names the file that cannot be used, `server` and `client` turn them into TLS
//! configurations, `trust` decides which servers a client trusts, `reload` reloads files that were replaced while a
//! process runs, and `expiry` reads when a certificate expires.

mod client;
mod expiry;
mod files;
mod reload;
mod server;
mod trust;

pub use client::{ClientIdentity, ClientTlsFiles};
pub use files::{PemContents, TlsError};
pub use reload::{Reloadable, ignore_hangups};
pub use server::ServerTlsFiles;
