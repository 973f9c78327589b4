//! The HTTP interface. Its modules, from the lowest level to the highest:
//!
//! - `common` defines requests, responses and errors.
//! - `route_table` describes every route.
//! - `v1`, `v2`, `v3`, `flux`, `promql`, `sql`, `iceberg_catalog`, `admin`, `console` and `replicate` contain the handlers.
//! - `client_writes` enters the writes into the list of clients.
//! - `proxied` decides what the clients of a proxy may do on an open node.
//! - `dispatch` calls the handlers.
//! - `layers` is the middleware that runs before `dispatch`.
//! - `clickhouse` serves ClickHouse's HTTP interface through the same middleware.

mod admin;
mod clickhouse;
mod client_writes;
mod common;
mod console;
mod dispatch;
mod flux;
mod iceberg_catalog;
mod layers;
mod promql;
mod proxied;
mod refused_changes;
mod replicate;
pub mod route_table;
mod service;
mod sql;
mod v1;
mod v2;
mod v3;

pub use admin::backup::ActiveBackups;
pub use admin::compaction::CompactionQueue;
pub use admin::precautions::Precautions;
pub use clickhouse::{ClickHouseBackends, ClickHouseService, ClickHouseSwitch};
pub use client_writes::ClientWrites;
pub use common::client::ClientKind;
pub use common::compress::{COMPRESSION_LEVEL, MIN_COMPRESSED_BYTES, allow_plain_response};
pub use common::error::HttpError;
pub use common::format::ResponseFormat;
pub use common::request::{Admission, RequestParameters};
pub use common::response::{HttpResponse, ResponseBody};
pub use common::version::VersionRule;
pub use dispatch::{Dispatcher, RouteBackends};
pub use layers::access::HttpGate;
pub use layers::access_log::AccessLog;
pub use layers::error_response::{HandleError, HandleErrorLayer};
pub use layers::origin::HttpOriginGuard;
pub use layers::peer_filter::{client_refusal, serve_only_peers};
pub use layers::refused_writes::{LogRefusedWrites, LogRefusedWritesLayer};
pub use layers::response_headers::ResponseHeaders;
pub use layers::start_gate::{GateOpener, StartAnswers, StartGate};
pub use proxied::ProxyGuard;
pub use route_table::{metric_label, request_class};
pub use service::HttpService;
