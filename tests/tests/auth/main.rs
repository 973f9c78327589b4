//! Authentication, authorization, TLS and the privacy of files.

// Clippy allows `unwrap` in tests, but not in their helpers.
#![allow(clippy::unwrap_used)]
// Tests may use `Path::exists`.
#![allow(clippy::disallowed_methods)]

mod auth_states;
mod authorization;
mod certificate_warnings;
mod first_admin;
mod health;
mod late_requests;
mod open_nodes;
mod private_files;
mod proxied;
mod remembered;
mod replaced_credentials;
mod secured_cluster;
mod session;
mod tls;
mod tokens;
