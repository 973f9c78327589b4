//! Wraps the whole middleware stack in a single type, which the server clones for every connection.

use std::convert::Infallible;

use bytes::Bytes;
use http_body_util::BodyExt;
use http_body_util::combinators::UnsyncBoxBody;
use hyper::body::{Body, Incoming};
use hyper::{Request, Response};
use tower::util::BoxCloneSyncService;
use tower::{BoxError, Service, ServiceExt};

/// A type-erased body that can hold the response body of any layer.
pub type BoxedBody = UnsyncBoxBody<Bytes, BoxError>;

type BoxedService = BoxCloneSyncService<Request<Incoming>, Response<BoxedBody>, Infallible>;

/// The type-erased middleware stack. Thanks to it, only `app` needs to know the concrete layers; the server does not.
#[derive(Clone)]
pub struct HttpService(BoxedService);

impl HttpService {
    pub fn new<S, B>(stack: S) -> Self
    where
        S: Service<Request<Incoming>, Response = Response<B>, Error = Infallible>
            + Clone
            + Send
            + Sync
            + 'static,
        S::Future: Send + 'static,
        B: Body<Data = Bytes> + Send + 'static,
        B::Error: Into<BoxError>,
    {
        let boxed = stack.map_response(|response: Response<B>| {
            response.map(|body| body.map_err(Into::into).boxed_unsync())
        });
        Self(BoxCloneSyncService::new(boxed))
    }
}

impl Service<Request<Incoming>> for HttpService {
    type Response = Response<BoxedBody>;
    type Error = Infallible;
    type Future = <BoxedService as Service<Request<Incoming>>>::Future;

    fn poll_ready(
        &mut self,
        context: &mut std::task::Context<'_>,
    ) -> std::task::Poll<Result<(), Infallible>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: Request<Incoming>) -> Self::Future {
        self.0.call(request)
    }
}
