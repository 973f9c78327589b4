//! Random numbers, seeds, settings, ports, waits, commands and Bolt files for the tests of all crates. This crate is
//! separate from the process-test harness, so that a change to the harness does not recompile the unit tests.

pub mod bolt;
pub mod environment;
pub mod ports;
pub mod random;
pub mod setting;
pub mod wait;
