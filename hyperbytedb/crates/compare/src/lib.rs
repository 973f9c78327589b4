//! Says whether two servers answer the same, so that one can take the place of the other.
//!
//! Pure but for the clock: whoever examines brings the connections ([`examine::Server`]) and prints the report.
//!
//! | file | contents |
//! |---|---|
//! | `verdict.rs` | compares two replies: `document` parses them, `table.rs` matches rows, `number.rs` cells |
//! | `difference.rs`, `rules` | one difference; which ones are harmless, and why |
//! | `probe.rs` | what clients ask, from the tables in `probes/` |
//! | `dashboard`, `access_log.rs` | what dashboards ask, and what was asked before |
//! | `fixed_time.rs` | lets statements end at one instant |
//! | `examine`, `report` | sends the queries to both servers; the counts and the conclusion |
//!
//! Input that cannot be replayed is named in the report, never skipped silently.

pub mod access_log;
pub mod dashboard;
pub mod difference;
mod document;
pub mod examine;
pub mod fixed_time;
mod number;
pub mod probe;
pub mod report;
pub mod request;
pub mod rules;
pub mod skipped;
mod table;
mod verdict;

pub use verdict::{Asked, Verdict, compare};
