//! The parts of a node other than its HTTP routes: the write and query services, the layers around them, and the
//! background workers.

pub mod cardinality;
pub mod first_start;
pub mod memory;
pub mod migration;
pub mod monitor;
pub mod prometheus;
pub mod statements;
pub mod subscriber;
pub mod summary;
pub mod udp;
pub mod write;
