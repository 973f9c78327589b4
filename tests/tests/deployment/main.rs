//! The packages and container images, as users install them. These tests need root.

// Clippy allows `unwrap` in tests, but not in their helpers.
#![allow(clippy::unwrap_used)]

mod compose;
mod drop_in;
mod helm;
mod packaging;
mod sql;
