//! Tests of the engine's program against a fake node.

#![allow(clippy::unwrap_used)]
// Tests may use `Path::exists`.
#![allow(clippy::disallowed_methods)]

mod catalog;
mod corrections;
mod node;
mod pushdown;
mod random;
mod sandbox;
mod statements;
mod tables;
