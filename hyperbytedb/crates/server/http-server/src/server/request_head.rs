//! Parses request heads before the HTTP library does. Hand-written clients send URLs that contain illegal bytes or are
//! very long. InfluxDB accepts such URLs, but the library would reject them. Heads that really must be rejected get a
//! JSON error response.
//!
//! This parser and the library must agree on where a body ends. Otherwise a body could be taken for another request
//! (request smuggling). Any head that is ambiguous is therefore refused and the connection closed (RFC 9112, sections
//! 2.2, 5.1 and 6.3). A head with a bare LF as a line end is accepted, but as the last one of its connection: a proxy
//! may have read it differently, so nothing behind its body is taken for a request.
//!
//! Bytes that the library rejects in a URL are percent-encoded, and a query string that is too long for it is attached
//! to the request as a `LongQuery`. A rejected head is replaced by a placeholder request, so that its error is sent in
//! order and passes through the same layers as any other response.

mod annotations;
mod chunked_body;
mod framing;
mod parse;
mod reader;
mod target;

pub use annotations::{AnnotationQueue, RequestAnnotation};
pub use framing::HeadLimits;
pub use reader::HeadReader;
pub use target::MAX_TARGET_BYTES;

#[cfg(test)]
mod tests;
