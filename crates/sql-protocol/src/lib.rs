//! The protocol between a node and one of its `hyperbytedb-engine` processes.
//!
//! The two share a Unix socket, which is the engine's standard input. The node sends [`Start`], and the engine answers
//! [`Done`] once it has entered its sandbox and passed its self-test. After that the engine runs one statement at a
//! time:
//!
//! ```text
//! node                                engine
//!   ── Run ───────────────────────────▶
//!   ◀─────────────────── EstimateRows ──   any number of times
//!   ── RowEstimate ───────────────────▶
//!   ◀─────────────────────── OpenScan ──   any number of times
//!   ── ScanOpened, with a socket ─────▶    the socket carries an Arrow IPC stream
//!   ◀───────────────────────── Output ──   any number of times
//!   ◀─────────────────────────── Done ──
//! ```
//!
//! There is no message to cancel a statement: the node kills the process. The engine runs user-supplied SQL, so the node
//! treats everything that it sends as untrusted input.

mod frame;
mod messages;

pub use frame::{receive, send};
pub use messages::*;

/// Changes whenever the messages change meaning. The engine refuses to serve a node with another version.
pub const PROTOCOL_VERSION: u32 = 9;

/// The chDB release that the engine is written for; `scripts/setup` downloads it.
pub const CHDB_VERSION: &str = "26.7.3";
