//! Boxed futures.

use std::pin::Pin;

/// A boxed future for functions that other crates await. Without the box, each of those crates would compile the
/// future's code again.
pub type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send>>;
