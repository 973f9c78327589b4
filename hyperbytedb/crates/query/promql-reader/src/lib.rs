//! Answers the selectors and lists of PromQL with the node's reader and series index.
//!
//! Each numeric field of a measurement is a metric (`metrics`). A selector is divided among the measurements (`selection`),
//! and becomes a lookup in the index (`listing`) or a read (`node_storage`). That turns rows into `samples`, on several threads
//! if they are many (`workers`), and refuses series that have the same labels (`duplicates`).
//!
//! The caller must check the client's rights.

mod duplicates;
mod failure;
mod listing;
mod metrics;
mod node_storage;
mod samples;
mod selection;
mod workers;

use query::context::QueryContext;
use query::read::DirectReader;
use query::schema::SchemaView;
use storage::Engine;

pub use listing::ListRequest;
pub use node_storage::NodeStorage;

/// Reads one retention policy.
#[derive(Clone, Copy)]
pub struct PolicyReader<'a> {
    pub engine: &'a Engine,
    pub reader: &'a DirectReader,
    pub schema: &'a dyn SchemaView,
    pub context: &'a QueryContext,
    pub database: &'a str,
    pub policy: &'a str,
}
