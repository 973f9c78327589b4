//! The leader adds, promotes and removes members, and hands over its leadership when another member should lead.

pub mod handover;
pub mod leadership;
pub mod observe;
pub mod plan;
pub mod task;
pub mod verdicts;
