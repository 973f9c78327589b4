//! The harness of the process-level tests. It starts the real release binary in a directory of its own, talks to it
//! over HTTP like any client, kills and restarts it, and runs real client libraries against it.
//!
//! Functions panic on failure, because they are only used in tests.

// Tests may use `Path::exists`.
#![allow(clippy::disallowed_methods)]

// It is a dependency only for its features; see Cargo.toml.
use rand_features as _;

pub mod advice;
pub mod binary;
pub mod bucket_snapshot;
pub mod checkout;
pub mod client;
pub mod clock;
pub mod cluster;
pub mod compare;
pub mod compose;
pub mod disk;
pub mod export_marks;
pub mod fault_proxy;
pub mod first_pages;
pub mod http_faults;
pub mod https;
pub mod influxdb;
mod logs;
pub mod machines;
pub mod manual;
pub mod mirror;
pub mod network;
pub mod node;
pub mod privileges;
pub mod process;
pub mod prometheus;
pub mod protobuf;
pub mod raw;
pub mod s3_service;
pub mod snapshot;
pub mod tools;
pub mod troubles;
pub mod writers;

pub use checkout::Checkout;
pub use client::{Client, Reply};
pub use cluster::Cluster;
pub use influxdb::InfluxDb;
pub use machines::MachineGroup;
pub use node::{Node, Sandbox};
pub use prometheus::Prometheus;
pub use s3_service::S3Service;
pub use snapshot::DiskSnapshot;
pub use test_support::{environment, random, setting, wait};
pub use writers::WriterPool;

/// Resolves a path relative to this crate's directory. The directory is determined at run time because several
/// checkouts can share one target directory. With a compile-time path, a test binary built by another checkout would
/// read that checkout's files.
#[must_use]
pub fn tests_path(relative: &str) -> std::path::PathBuf {
    let compile_time_dir = env!("CARGO_MANIFEST_DIR").to_string();
    let directory = std::env::var("CARGO_MANIFEST_DIR").unwrap_or(compile_time_dir);
    std::path::Path::new(&directory).join(relative)
}
