//! Rejects requests that exceed a rate per second.

use std::future::{Ready, ready};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use futures_util::TryFutureExt;
use futures_util::future::{Either, ErrInto};
use hyper::Request;
use parking_lot::Mutex;
use tower::{BoxError, Layer, Service};

use super::{Classify, PerClass};

/// The request's class has exceeded its rate limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("rate limit exceeded (rate_limit.max_requests_per_second); try again in {} s", .retry_after.as_secs())]
pub struct RateLimited {
    /// The time until the next request will be accepted, rounded up to whole seconds. It is at least one second.
    pub retry_after: Duration,
}

/// A token bucket that holds one second's worth of tokens.
#[derive(Debug)]
struct TokenBucket {
    per_second: f64,
    /// The number of tokens, and the time of the last refill.
    level: Mutex<(f64, Instant)>,
}

impl TokenBucket {
    fn new(per_second: u64, now: Instant) -> Self {
        let per_second = per_second as f64;
        Self {
            per_second,
            level: Mutex::new((per_second, now)),
        }
    }

    fn take(&self, now: Instant) -> Result<(), RateLimited> {
        let mut level = self.level.lock();
        let refill = now.saturating_duration_since(level.1).as_secs_f64() * self.per_second;
        let tokens = (level.0 + refill).min(self.per_second);
        if tokens >= 1.0 {
            *level = (tokens - 1.0, now);
            return Ok(());
        }
        *level = (tokens, now);
        let seconds = ((1.0 - tokens) / self.per_second).ceil().max(1.0);
        Err(RateLimited {
            retry_after: Duration::from_secs(seconds as u64),
        })
    }
}

/// Wraps services in [`RateLimit`].
#[derive(Clone)]
pub struct RateLimitLayer {
    classify: Classify,
    buckets: Option<Arc<PerClass<TokenBucket>>>,
}

impl RateLimitLayer {
    /// Accepts at most `per_second` requests of each class, averaged over a second; `None` disables the limit.
    #[must_use]
    pub fn new(per_second: Option<u64>, classify: Classify) -> Self {
        let now = Instant::now();
        let new_buckets = |per_second: u64| {
            let bucket = || TokenBucket::new(per_second.max(1), now);
            Arc::new(PerClass::new(bucket))
        };
        Self {
            classify,
            buckets: per_second.map(new_buckets),
        }
    }
}

impl<S> Layer<S> for RateLimitLayer {
    type Service = RateLimit<S>;

    fn layer(&self, inner: S) -> RateLimit<S> {
        RateLimit {
            inner,
            settings: self.clone(),
        }
    }
}

/// See [`RateLimitLayer`].
#[derive(Clone)]
pub struct RateLimit<S> {
    inner: S,
    settings: RateLimitLayer,
}

impl<S, B> Service<Request<B>> for RateLimit<S>
where
    S: Service<Request<B>>,
    S::Error: Into<BoxError>,
{
    type Response = S::Response;
    type Error = BoxError;
    type Future = Either<ErrInto<S::Future, BoxError>, Ready<Result<S::Response, BoxError>>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.inner.poll_ready(context).map_err(Into::into)
    }

    fn call(&mut self, request: Request<B>) -> Self::Future {
        let classify = self.settings.classify;
        if let Some(buckets) = &self.settings.buckets
            && let Some(bucket) = buckets.get(classify(request.uri().path(), request.headers()))
            && let Err(error) = bucket.take(Instant::now())
        {
            return Either::Right(ready(Err(error.into())));
        }
        Either::Left(self.inner.call(request).err_into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layers::RequestClass;
    use std::convert::Infallible;

    #[test]
    fn bucket_allows_burst_then_refills_evenly() {
        let start = Instant::now();
        let bucket = TokenBucket::new(4, start);
        for _ in 0..4 {
            bucket.take(start).unwrap();
        }
        let error = bucket.take(start).unwrap_err();
        assert_eq!(error.retry_after, Duration::from_secs(1));
        let later = |milliseconds| start + Duration::from_millis(milliseconds);
        bucket.take(later(250)).unwrap();
        bucket.take(later(400)).unwrap_err();
        bucket.take(later(500)).unwrap();
        for _ in 0..4 {
            bucket.take(later(60_000)).unwrap();
        }
        bucket.take(later(60_000)).unwrap_err();
    }

    #[tokio::test]
    async fn classes_have_separate_limits_and_probes_are_exempt() {
        let classify: Classify = |path, _| match path {
            "/write" => RequestClass::Write,
            "/ping" => RequestClass::Probe,
            _ => RequestClass::Other,
        };
        let inner = tower::service_fn(|_request: Request<()>| async { Ok::<_, Infallible>(()) });
        let mut service = RateLimitLayer::new(Some(1), classify).layer(inner);
        let mut send = |path: &str| service.call(Request::get(path).body(()).unwrap());
        assert!(send("/write").await.is_ok());
        let error = send("/write").await.unwrap_err();
        assert!(error.is::<RateLimited>());
        assert!(send("/query").await.is_ok());
        assert!(send("/query").await.is_err());
        for _ in 0..10 {
            assert!(send("/ping").await.is_ok());
        }
    }
}
