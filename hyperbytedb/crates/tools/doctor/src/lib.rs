//! Checks whether two servers return the same responses, so that one can replace the other.
//!
//! Does no I/O: the caller supplies the connections ([`examine::Server`]) and the clock, and prints the report.
//!
//! | file | contents |
//! |---|---|
//! | `verdict.rs` | compares two responses; `document` parses them, `table.rs` compares rows and `number.rs` cells |
//! | `difference.rs`, `rules` | describes a difference, and decides which differences are harmless and why |
//! | `probe.rs` | loads the requests that known clients send from the TOML files in `probes/` |
//! | `dashboard`, `access_log.rs` | extracts the queries from dashboards and from an access log |
//! | `fixed_time.rs` | makes statements end at a fixed time |
//! | `examine`, `report` | sends the queries to both servers, then reports the counts and the conclusion |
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

pub use verdict::{Exchange, Verdict, compare};
