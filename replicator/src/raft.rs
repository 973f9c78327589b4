//! The Raft building blocks that do not depend on the `Node` state: the types, the log on disk, and the adapter that
//! makes the database Raft's state machine.

pub mod append;
pub mod disk;
pub mod error;
pub mod identity;
pub mod log_store;
pub mod runtime;
pub mod state_machine;
pub mod types;
pub mod view;

pub use view::RaftView;
