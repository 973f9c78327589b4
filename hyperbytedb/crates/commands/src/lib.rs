//! The subcommands that operate a node, one module each. `import` and `migrate` have crates of their own.

pub mod backup;
pub mod chart;
pub mod check;
pub mod cluster;
pub mod compact;
pub mod convert;
pub mod demo;
pub mod doctor;
pub mod export;
pub mod files;
mod go_flags;
pub mod health;
pub mod influx;
pub mod influxd;
pub mod inspect;
mod line_editor;
pub mod manual;
pub mod node_directories;
pub mod password;
pub mod query;
mod rate_limit;
pub mod restore;
mod shell;
pub mod sql;
pub mod store;
mod synced_file;
