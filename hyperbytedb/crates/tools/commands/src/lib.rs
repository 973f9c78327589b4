//! The subcommands that operate a node, one module each. `import`, `migrate` and `correct` have crates of their own.

// Tests may use `Path::exists`.
#![cfg_attr(test, allow(clippy::disallowed_methods))]

pub mod backup;
pub mod chart;
pub mod check;
pub mod clients;
pub mod cluster;
pub mod compact;
pub mod convert;
mod csv_records;
mod delete_hint;
pub mod demo;
pub mod doctor;
pub mod export;
pub mod files;
mod flux;
mod formulas;
mod go_flags;
pub mod health;
pub mod influx;
pub mod influxd;
pub mod inspect;
mod line_editor;
pub mod login;
pub mod manual;
pub mod node_directories;
pub mod password;
pub mod query;
mod rate_limit;
pub mod repair;
pub mod restore;
mod shell;
pub mod sql;
pub mod store;
mod synced_file;
pub mod token;
mod wrong_language;
