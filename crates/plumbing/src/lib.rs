//! Small functions that any crate of the three programs may use. A function belongs here only if no library has it as
//! one call, and this crate must stay light, because nearly all others wait for it.

pub mod backoff;
pub mod files;
pub mod shell;
