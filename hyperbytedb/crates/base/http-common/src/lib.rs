//! The parts of HTTP that need no server: [`client`] connects to other servers, and [`origins`] has the rules for web
//! origins that the configuration and the server share.

pub mod client;
pub mod origins;
