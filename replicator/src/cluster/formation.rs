//! Bootstraps or joins a cluster automatically.

pub mod founding;
pub mod plan;
pub mod standalone;
pub mod task;
