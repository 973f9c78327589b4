//! ClickHouse's HTTP interface, which has a port of its own.
//!
//! Its requests pass through the same instance of the middleware stack as those of the main port, so they have the
//! same protections and share the same limits. No layer knows about it. Instead, the stack is wrapped at both ends:
//!
//! ```text
//! ClickHouseService ──▶ layers ──▶ ClickHouseSwitch ──▶ statement::handle
//!         main port ──▶        ──▶                  ──▶ Dispatcher
//! ```
//!
//! [`ClickHouseService`] replaces the path and the query string of every request. The layers see `/ping`, `/api/v1/sql`
//! or a path that does not exist, so no other route can be reached. A statement also gets an extension, by which
//! [`ClickHouseSwitch`] recognizes it. Clients cannot set extensions, so the main port cannot reach this interface. On
//! the way back, [`ClickHouseService`] gives every error ClickHouse's form.

mod listener;
mod response;
mod statement;

pub use listener::ClickHouseService;
pub use statement::{ClickHouseBackends, ClickHouseSwitch};
