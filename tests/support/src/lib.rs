//! Random numbers, seeds and settings for the tests of all crates. Separate from the harness of the process tests, so
//! that a change there does not recompile unit tests.

pub mod random;
pub mod setting;
