//! The life cycle of a server process: file modes and owners, sockets, readiness for systemd, background workers,
//! repeated errors, free memory and shutdown signals.

pub mod allocator;
pub mod directory_owners;
pub mod private_files;
pub mod program;
pub mod shutdown;
pub mod sockets;
pub mod supervisor;
pub mod throttle;
pub mod worker;
