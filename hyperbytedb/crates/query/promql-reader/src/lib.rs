//! Answers the selectors and lists of PromQL with the node's reader and series index.
//!
//! Each numeric field of a measurement is a metric (`metrics`). A selector is divided among the measurements (`selection`),
//! and becomes a scan of series (`samples`), or a lookup in the index (`listing`).
//!
//! The caller must check the client's rights.

mod listing;
mod metrics;
mod samples;
mod selection;

use query::context::QueryContext;
use query::read::DirectReader;
use query::schema::SchemaView;

pub use listing::ListRequest;
pub use samples::NodeStorage;

/// Reads one retention policy.
#[derive(Clone, Copy)]
pub struct PolicyReader<'a> {
    pub reader: &'a DirectReader,
    pub schema: &'a dyn SchemaView,
    pub context: &'a QueryContext,
    pub database: &'a str,
    pub policy: &'a str,
}
