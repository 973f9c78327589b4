//! The handlers of HyperbyteDB's own API for operators, subcommands and the console.

pub mod backup;
pub mod cardinality;
pub mod clients;
pub mod cluster;
pub mod compaction;
pub mod correct;
mod current_admin;
pub mod files;
pub mod iceberg;
pub mod import;
pub mod merge;
pub mod migration;
pub mod monitoring;
pub mod precautions;
pub mod repair;
pub mod session;
pub mod takeover;
pub mod warnings;
