//! Repeats a request that has missed a database, bucket or task which another node may have just created.

use hyper::StatusCode;
use replication::Cluster;

use super::error::HttpError;
use super::request::HttpRequest;

/// A copy of a request from before its first attempt. That attempt must change nothing if it fails with 404.
pub struct RetryAfterMiss<'a> {
    cluster: &'a Cluster,
    seen_index: u64,
    request: HttpRequest,
}

impl<'a> RetryAfterMiss<'a> {
    /// Returns `None` on a standalone node, whose schema is always current.
    pub fn prepare(cluster: Option<&'a Cluster>, request: &HttpRequest) -> Option<Box<Self>> {
        cluster.map(|cluster| {
            Box::new(Self {
                cluster,
                seen_index: cluster.applied_index(),
                request: request.clone(),
            })
        })
    }

    /// Catches up with the cluster if `error` is a miss, and returns the request if it may succeed now.
    ///
    /// # Errors
    /// When the cluster cannot confirm the miss.
    pub async fn request_after(
        self: Box<Self>,
        error: &HttpError,
    ) -> Result<Option<Box<HttpRequest>>, HttpError> {
        let Self {
            cluster,
            seen_index,
            mut request,
        } = *self;
        // `NotFound` is about paths and files of this node.
        let is_miss =
            error.status() == StatusCode::NOT_FOUND && !matches!(error, HttpError::NotFound);
        if !is_miss || !cluster.catch_up_after_miss(seen_index).await? {
            return Ok(None);
        }
        request.refresh_identity(&cluster.engine);
        Ok(Some(Box::new(request)))
    }
}
