//! Code shared by all subcommands: a connection to a node or an InfluxDB, terminal output and exit statuses.

pub mod body_limit;
pub mod connection;
pub mod download;
pub mod failure;
pub mod influx_login;
pub mod login;
pub mod output;
pub mod point_body;
pub mod point_pipeline;
pub mod progress;
pub mod retry;
pub mod rows;
pub mod server_url;
pub mod user_directories;
pub mod write;
