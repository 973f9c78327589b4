//! The life cycle of a server process: file modes, sockets, readiness for systemd, background workers, repeated errors
//! and shutdown signals.

pub mod private_files;
pub mod program;
pub mod shutdown;
pub mod sockets;
pub mod supervisor;
pub mod throttle;
pub mod worker;
