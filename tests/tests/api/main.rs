//! The HTTP and UDP interfaces of one node: writes, queries and their limits. These tests need no other program.

// Clippy allows `unwrap` in tests, but not in their helpers.
#![allow(clippy::unwrap_used)]
// Tests may use `Path::exists`.
#![allow(clippy::disallowed_methods)]

mod altered_fields;
mod api_v2;
mod api_v3;
mod broken_responses;
mod chunk_boundaries;
mod client_list;
mod clock_changes;
mod compat;
mod correction_steps;
mod delete_slips;
mod devices;
mod error_size;
mod extreme_input;
mod failure_codes;
mod field_types;
mod flux;
mod harness;
mod http;
mod http_settings;
mod influxdb_bugs;
mod kill_query;
mod limits;
mod many_series;
mod meters;
mod narrow_deletes;
mod overlapping_sources;
mod page_skipping;
mod patterns;
mod pod_series;
mod remote_read;
mod remote_write;
mod request_heads;
mod scans;
mod select_into;
mod series_memory;
mod shortened_retention;
mod small_answers;
mod snapshots;
mod special_samples;
mod statements;
mod subqueries;
mod system_names;
mod tag_listings;
mod udp;
mod unix_socket;
mod wide_aggregates;
mod zone_rules;
