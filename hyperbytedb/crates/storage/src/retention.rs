//! Removes points older than their retention policy from disk. Whole files are removed as soon as their partition has
//! expired completely; readers have not seen the points since they expired. Files whose points are all deleted are
//! removed in the same way, which needs no space and reads nothing.

mod expire;
pub(crate) mod worker;

pub(crate) use expire::{RemovalScope, expire};
