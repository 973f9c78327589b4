//! Finds out how large a request may be. A proxy does not say so, and nginx allows only 1 MiB by default.

use std::sync::atomic::{AtomicUsize, Ordering};

use super::failure::FailureCode;

/// The status of a request that is too large.
pub const TOO_LARGE: u16 = 413;

/// The size up to which a batch is sent whole. It falls with each refusal, so that later batches are divided before they
/// are sent.
#[derive(Debug)]
pub struct BodyLimit(AtomicUsize);

impl Default for BodyLimit {
    fn default() -> Self {
        Self(AtomicUsize::new(usize::MAX))
    }
}

impl BodyLimit {
    #[must_use]
    pub fn max_bytes(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }

    /// Records that a body of this size has got [`TOO_LARGE`].
    pub fn record_refusal(&self, bytes: usize) {
        // The halves of a batch are not exactly half its size, and should not be divided again untried.
        self.0.fetch_min(bytes - bytes / 4, Ordering::Relaxed);
    }
}

/// Explains a refusal for size that comes from a proxy. A node adds a code, and InfluxDB answers in JSON.
pub(crate) fn proxy_limit_message(
    status: u16,
    code: Option<FailureCode>,
    body: &[u8],
) -> Option<String> {
    let is_from_proxy = status == TOO_LARGE && code.is_none() && !body.starts_with(b"{");
    is_from_proxy.then(|| {
        "a proxy in front of the server refuses a request of this size, and the request cannot be divided further: \
         raise the proxy's limit, which is client_max_body_size in nginx"
            .to_string()
    })
}
