//! Connects the generic middleware of `http_server` to the routes, users and errors of this server.

pub mod access;
pub mod access_log;
pub mod error_response;
mod first_admin;
mod flight;
pub mod origin;
pub mod peer_filter;
pub mod refused_writes;
pub mod response_headers;
pub mod start_gate;
