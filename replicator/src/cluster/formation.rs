//! Bootstraps or joins a cluster automatically.

pub mod founding;
mod lost_majority;
pub mod plan;
pub mod rebuild;
pub mod standalone;
pub mod task;
