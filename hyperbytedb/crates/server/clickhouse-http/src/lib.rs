//! The wire format of ClickHouse's HTTP interface, without any I/O.
//!
//! [`RequestHead`] reads what is needed before a request is authenticated, and then turns its body into a [`Statement`].
//! [`Exception`] is the form of every error. [`frames`] implements `compress=1` and `decompress=1`.

mod error;
mod exception;
mod format;
pub mod frames;
mod greeting;
mod multipart;
mod parameters;
mod request;
mod response;

pub use error::RequestError;
pub use exception::{Exception, code};
pub use format::content_type;
pub use request::{BODY_BYTES_MAX, Login, RequestHead, Statement};
pub use response::{DISPLAY_NAME, Summary, header};
