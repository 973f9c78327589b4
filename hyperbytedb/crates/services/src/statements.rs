//! InfluxQL and SQL requests: admission, dispatch of each statement to its executor, and delivery of the encoded result to
//! clients that may read slowly. The crate `query` reads the points and encodes the results.

mod admission;
pub mod backfills;
mod continuous_queries;
mod delete;
mod error;
mod into;
mod measurements;
mod names;
mod query_thread;
mod renames;
mod request;
mod row_limit;
mod running;
mod schema;
mod service;
pub mod shards;
mod sql;
mod stream;
mod subscriptions;
mod users;

pub use self::sql::{EngineReaper, SqlRequest, SqlResponse, SqlService};
pub use error::StatementError;
pub use names::check_name;
pub use query_thread::spawn as spawn_query;
pub use service::{QueryLimits, QueryRequest, QueryService, QueryServiceParts};
pub use stream::ResponseChunk;
