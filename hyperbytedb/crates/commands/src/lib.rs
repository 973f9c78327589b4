//! The commands of `hyperbytedb` other than the server, one file each.

pub mod backup;
pub mod chart;
pub mod check;
pub mod cluster;
pub mod compact;
pub mod convert;
mod copied_file;
pub mod demo;
pub mod doctor;
pub mod export;
pub mod files;
pub mod health;
pub mod inspect;
pub mod manual;
pub mod migrate;
pub mod query;
mod rate_limit;
pub mod restore;
pub mod store;
