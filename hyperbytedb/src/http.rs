//! The HTTP interface. From bottom to top: `common` has requests, responses and errors, `route_table` describes every
//! route, `v1`, `v2`, `admin`, `console` and `replicate` have the handlers, `dispatch` calls them, and `layers` runs
//! before it.

mod admin;
mod common;
mod console;
mod dispatch;
mod layers;
mod replicate;
pub mod route_table;
mod service;
mod v1;
mod v2;

pub use admin::backup::Backups;
pub use admin::compaction::Compactions;
pub use common::compress::{COMPRESSED_BYTES_MIN, COMPRESSION_LEVEL};
pub use common::error::HttpError;
pub use common::format::Format;
pub use common::request::{Admitted, Parameters};
pub use common::response::{Answer, AnswerBody};
pub use dispatch::{Backends, Routes};
pub use layers::access::HttpGate;
pub use layers::error_response::{Rescue, RescueLayer};
pub use layers::origin::HttpOriginGuard;
pub use route_table::{class_of, label_of};
pub use service::HttpService;
