//! The commands of `hyperbytedb` other than the server, one file each.

pub mod backup;
pub mod chart;
pub mod check;
pub mod cluster;
pub mod compact;
pub mod connection;
pub mod convert;
mod copied_file;
mod delivery;
pub mod demo;
pub mod doctor;
pub mod export;
pub mod files;
pub mod health;
pub mod import;
pub mod influx_login;
pub mod inspect;
pub mod manual;
pub mod migrate;
pub mod output;
pub mod progress;
pub mod query;
mod rate_limit;
pub mod restore;
mod rows;
mod server_url;
pub mod store;
