//! The TLS certificates of both processes and of the commands.
//!
//! `files` reads certificates and names the file that cannot be used, `server` and `client` turn them into TLS
//! configurations, `trust` decides which servers a client trusts, `renewal` reloads files that were replaced while a
//! process runs, and `expiry` reads when a certificate expires.

mod client;
mod expiry;
mod files;
mod renewal;
mod server;
mod trust;

pub use client::{ClientFiles, Own};
pub use files::{Content, TlsError};
pub use renewal::{Renewed, ignore_hangups};
pub use server::ServerFiles;
