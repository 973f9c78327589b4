//! Line protocol in UDP datagrams, compatible with InfluxDB's UDP service.

mod batch;
mod listener;

pub use listener::{UdpListener, UdpSettings};
