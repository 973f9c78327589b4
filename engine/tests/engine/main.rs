//! Tests of the engine's program against a fake node.

#![allow(clippy::unwrap_used)]

mod catalog;
mod corrections;
mod node;
mod pushdown;
mod random;
mod sandbox;
mod statements;
mod tables;
