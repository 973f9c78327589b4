//! Parses request heads before the HTTP library does. Hand-written clients put bytes into URLs that the library
//! refuses, or send URLs that are too long for it, and InfluxDB answers such requests. Heads that must be refused get a
//! response in JSON.
//!
//! This parser and the library must agree on where a body ends. Otherwise a body could be taken for another request
//! (request smuggling). Any head that is ambiguous is therefore refused and the connection closed (RFC 9112, sections
//! 2.2, 5.1 and 6.3).
//!
//! Bytes that the library refuses in a URL are percent-encoded, and a query string that is too long for it travels
//! beside the request as a `LongQuery`. A refused head is replaced by a placeholder request, so that its error is sent
//! in order and passes the same layers as any other response.

mod annotations;
mod chunked_body;
mod framing;
mod parse;
mod reader;
mod target;

pub use annotations::{AnnotationQueue, RequestAnnotation};
pub use framing::HeadLimits;
pub use reader::HeadReader;
pub use target::TARGET_BYTES_MAX;

#[cfg(test)]
mod tests;
