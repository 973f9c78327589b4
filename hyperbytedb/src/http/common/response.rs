//! Responses and their bodies, either complete or streamed in chunks.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{Response, StatusCode};
use services::statements::{ReadResponse, ResponseChunk, ResponseChunks};

/// A response to the client.
pub type HttpResponse = Response<ResponseBody>;

/// The body of a response.
#[derive(Debug)]
pub enum ResponseBody {
    Full(Option<Bytes>),
    Chunks {
        first_chunk: Option<Bytes>,
        chunks: ResponseChunks,
    },
    /// The chunks ended before their last one.
    Incomplete,
}

/// Breaks the connection. Once the status is sent, nothing else tells a client that it has only part of a result.
#[derive(Debug, thiserror::Error)]
#[error("the response is incomplete")]
pub struct IncompleteResponse;

/// Creates a response with a body of the given media type.
#[must_use]
pub fn respond(
    status: StatusCode,
    content_type: &'static str,
    body: impl Into<ResponseBody>,
) -> HttpResponse {
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

/// A response without a body.
pub fn no_content() -> HttpResponse {
    // InfluxDB sets the content type even on empty responses, and some clients check it.
    respond(
        StatusCode::NO_CONTENT,
        "application/json",
        ResponseBody::empty(),
    )
}

/// A JSON response.
pub fn json(status: StatusCode, value: &serde_json::Value) -> HttpResponse {
    respond(status, "application/json", format!("{value}\n"))
}

impl ResponseBody {
    #[must_use]
    pub fn empty() -> Self {
        ResponseBody::Full(None)
    }
}

impl From<Bytes> for ResponseBody {
    fn from(bytes: Bytes) -> Self {
        ResponseBody::Full(Some(bytes))
    }
}

impl From<Vec<u8>> for ResponseBody {
    fn from(bytes: Vec<u8>) -> Self {
        ResponseBody::Full(Some(Bytes::from(bytes)))
    }
}

impl From<String> for ResponseBody {
    fn from(text: String) -> Self {
        ResponseBody::Full(Some(Bytes::from(text)))
    }
}

impl From<ReadResponse> for ResponseBody {
    fn from(response: ReadResponse) -> Self {
        match response {
            ReadResponse::Complete(bytes) => bytes.into(),
            ReadResponse::Streaming {
                first_chunk,
                chunks,
            } => Self::Chunks {
                first_chunk: Some(first_chunk).filter(|chunk| !chunk.is_empty()),
                chunks,
            },
        }
    }
}

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = IncompleteResponse;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, IncompleteResponse>>> {
        let body = self.get_mut();
        let bytes = match body {
            ResponseBody::Full(bytes) => bytes.take(),
            ResponseBody::Chunks {
                first_chunk: first_chunk @ Some(_),
                ..
            } => first_chunk.take(),
            ResponseBody::Chunks { chunks, .. } => match ready!(chunks.poll_recv(context)) {
                Some(ResponseChunk::Part(bytes)) => Some(bytes),
                Some(ResponseChunk::Last(bytes)) => {
                    *body = ResponseBody::empty();
                    Some(bytes)
                }
                None => {
                    // Yielding first lets the connection flush the last chunk, which may state the reason.
                    *body = ResponseBody::Incomplete;
                    context.waker().wake_by_ref();
                    return Poll::Pending;
                }
            },
            ResponseBody::Incomplete => return Poll::Ready(Some(Err(IncompleteResponse))),
        };
        Poll::Ready(bytes.map(|bytes| Ok(Frame::data(bytes))))
    }

    fn is_end_stream(&self) -> bool {
        matches!(self, ResponseBody::Full(None))
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            ResponseBody::Full(bytes) => {
                SizeHint::with_exact(bytes.as_ref().map_or(0, |bytes| bytes.len() as u64))
            }
            ResponseBody::Chunks { .. } | ResponseBody::Incomplete => SizeHint::default(),
        }
    }
}
