//! The leader adds, promotes and removes members.

pub mod handover;
pub mod plan;
pub mod task;
