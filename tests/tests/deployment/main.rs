//! The packages and container images, as users install them.

// Clippy allows `unwrap` in tests, but not in their helpers.
#![allow(clippy::unwrap_used)]
// Tests may use `Path::exists`.
#![allow(clippy::disallowed_methods)]

mod compose;
mod drop_in;
mod fresh_clone;
mod helm;
#[cfg(target_arch = "x86_64")]
mod old_processors;
mod packaging;
mod plain_systems;
mod setup;
mod sql;
