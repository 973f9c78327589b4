//! Responses and their bodies, either complete or streamed in chunks.

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{Response, StatusCode};
use services::statements::ResponseChunk;
use tokio::sync::mpsc;

/// A response to the client.
pub type HttpResponse = Response<ResponseBody>;

/// The body of a response.
#[derive(Debug)]
pub enum ResponseBody {
    Full(Option<Bytes>),
    Chunks {
        first_chunk: Option<Bytes>,
        chunks: mpsc::Receiver<ResponseChunk>,
    },
}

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

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        match self.get_mut() {
            ResponseBody::Full(bytes) => {
                Poll::Ready(bytes.take().map(|bytes| Ok(Frame::data(bytes))))
            }
            ResponseBody::Chunks {
                first_chunk,
                chunks,
            } => {
                if let Some(bytes) = first_chunk.take() {
                    return Poll::Ready(Some(Ok(Frame::data(bytes))));
                }
                chunks.poll_recv(context).map(|chunk| {
                    chunk.map(|chunk| match chunk {
                        ResponseChunk::Part(bytes) | ResponseChunk::Last(bytes) => {
                            Ok(Frame::data(bytes))
                        }
                        // This variant can only be the first chunk, which the handler has already consumed.
                        ResponseChunk::Unavailable(_) => Ok(Frame::data(Bytes::new())),
                    })
                })
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        matches!(self, ResponseBody::Full(None))
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            ResponseBody::Full(bytes) => {
                SizeHint::with_exact(bytes.as_ref().map_or(0, |bytes| bytes.len() as u64))
            }
            ResponseBody::Chunks { .. } => SizeHint::default(),
        }
    }
}
