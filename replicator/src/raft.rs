//! The parts of Raft that do not depend on this node: its types, its log on disk, and the database as its state
//! machine.

pub mod disk;
pub mod error;
pub mod identity;
pub mod log_store;
pub mod runtime;
pub mod state_machine;
pub mod types;
pub mod view;

pub use view::RaftView;
