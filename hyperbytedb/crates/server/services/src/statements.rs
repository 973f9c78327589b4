//! Requests that read, and InfluxQL's other statements. `stack` has the layers that they share, and `influxql_read`,
//! `continuous_run`, `flux`, `promql`, `sql` and `export` connect each kind to them. `stream` delivers a result to a client that
//! may read slowly. The crate `query` reads the points and encodes the results.

mod admission;
pub mod backfills;
mod continuous_queries;
mod continuous_run;
mod delete;
mod delete_watch;
mod dependents;
mod earlier_writes;
mod error;
mod export;
mod flux;
mod influxql_read;
mod into;
mod mapped_names;
mod measurements;
mod names;
mod permissions;
mod promql;
mod query_thread;
mod renames;
mod request;
mod response;
mod row_limit;
mod running;
mod schema;
mod service;
mod shards;
mod shortfall;
mod sql;
mod stack;
mod stream;
mod subscriptions;
mod users;
mod warnings;

pub use self::flux::{
    Deliveries, FluxError, FluxRequest, FluxScript, Footprint, NotificationSettings, Notifier,
    PointKeys, PostError, RunKind, TaskRun, check_secret_right, find_bucket,
};
pub use self::promql::{ListKind, PromqlError, PromqlQuestion, PromqlRequest};
pub use self::sql::{EngineReaper, SqlRequest};
pub(crate) use admission::QueryPermit;
pub use continuous_run::ContinuousRun;
pub use delete_watch::DeleteWatch;
pub use error::StatementError;
pub use export::{ExportRead, ExportWriter};
pub use influxql_read::QueryRequest;
pub use into::selection::SelectionOrigin;
pub use names::check_name;
pub use query_thread::spawn as spawn_query;
pub(crate) use query_thread::spawn_in_span;
pub use renames::rename_database;
pub(crate) use response::panic_error;
pub use response::{ReadResponse, ResponseChunks};
pub(crate) use running::{RunningQueries, RunningText};
pub use service::{QueryLimits, QueryService, QueryServiceParts};
pub use shortfall::{check_shortening, retention_shortfall};
pub use stack::{Read, ReadService};
pub(crate) use stack::{ReadOrigin, RunningRead, SlotPools, SummaryUnit};
pub use stream::ResponseChunk;
pub use warnings::preview_warnings;
