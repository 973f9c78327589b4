//! The commands of `hyperbytedb` other than the server.

// Clippy allows `unwrap` in tests, but not in their helpers.
#![allow(clippy::unwrap_used)]
// Tests may use `Path::exists`.
#![allow(clippy::disallowed_methods)]

mod addresses;
mod advice;
mod backup;
mod backup_expiry;
mod backup_history;
mod backup_repair;
mod broken_export;
mod certificates;
mod commands;
mod convert;
mod correct;
mod demo;
mod doctor;
mod export_destinations;
mod first_start;
mod first_visit;
mod flux;
mod import;
mod influx;
mod influx_2;
mod influxd;
mod inspect;
mod killed_recover;
mod letter_case;
mod login;
mod machine_takeover;
mod merge;
mod migrate;
mod migrate_model;
mod moved_node;
mod node_directories;
mod output;
mod prompt;
mod proxy;
mod proxy_exports;
mod repair;
mod repairs;
mod repairs_by_root;
mod restore_in_place;
mod round_trip;
mod skip_missing;
mod sql;
mod stored_login;
mod takeover;
mod unreadable_files;
mod waiting;
mod wrong_server;
