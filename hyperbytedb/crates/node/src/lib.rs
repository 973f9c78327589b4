//! The parts of a node other than its HTTP routes: the write and query services, the layers around them, and the
//! background workers.

pub mod auth;
pub mod cardinality;
pub mod continuous;
pub mod export;
pub mod feed;
pub mod first_start;
mod labelled;
pub mod layers;
pub mod memory;
pub mod migration;
pub mod mirror;
pub mod monitor;
pub mod outlive;
pub mod prometheus;
pub mod server;
pub mod statements;
pub mod subscriber;
pub mod summary;
pub mod udp;
pub mod write;
