//! Responses and their bodies, either whole or in chunks.

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{Response, StatusCode};
use services::statements::Chunk;
use tokio::sync::mpsc;

/// A response to the client.
pub type Answer = Response<AnswerBody>;

/// The body of a response.
#[derive(Debug)]
pub enum AnswerBody {
    Whole(Option<Bytes>),
    Chunks {
        ready: Option<Bytes>,
        chunks: mpsc::Receiver<Chunk>,
    },
}

/// Creates a response with a body of the given media type.
#[must_use]
pub fn respond(status: StatusCode, kind: &'static str, body: impl Into<AnswerBody>) -> Answer {
    let mut answer = Response::new(body.into());
    *answer.status_mut() = status;
    answer
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    answer
}

/// A response without a body.
pub fn no_content() -> Answer {
    // InfluxDB sets the content type even on empty responses, and some clients check it.
    respond(
        StatusCode::NO_CONTENT,
        "application/json",
        AnswerBody::empty(),
    )
}

/// A JSON response.
pub fn json(status: StatusCode, value: &serde_json::Value) -> Answer {
    respond(status, "application/json", format!("{value}\n"))
}

impl AnswerBody {
    #[must_use]
    pub fn empty() -> Self {
        AnswerBody::Whole(None)
    }
}

impl From<Bytes> for AnswerBody {
    fn from(bytes: Bytes) -> Self {
        AnswerBody::Whole(Some(bytes))
    }
}

impl From<Vec<u8>> for AnswerBody {
    fn from(bytes: Vec<u8>) -> Self {
        AnswerBody::Whole(Some(Bytes::from(bytes)))
    }
}

impl From<String> for AnswerBody {
    fn from(text: String) -> Self {
        AnswerBody::Whole(Some(Bytes::from(text)))
    }
}

impl Body for AnswerBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        match self.get_mut() {
            AnswerBody::Whole(bytes) => {
                Poll::Ready(bytes.take().map(|bytes| Ok(Frame::data(bytes))))
            }
            AnswerBody::Chunks { ready, chunks } => {
                if let Some(bytes) = ready.take() {
                    return Poll::Ready(Some(Ok(Frame::data(bytes))));
                }
                chunks.poll_recv(context).map(|chunk| {
                    chunk.map(|chunk| match chunk {
                        Chunk::Part(bytes) | Chunk::Last(bytes) => Ok(Frame::data(bytes)),
                        // Only possible as the first chunk, which was handled before.
                        Chunk::Unavailable(_) => Ok(Frame::data(Bytes::new())),
                    })
                })
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        matches!(self, AnswerBody::Whole(None))
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            AnswerBody::Whole(bytes) => {
                SizeHint::with_exact(bytes.as_ref().map_or(0, |bytes| bytes.len() as u64))
            }
            AnswerBody::Chunks { .. } => SizeHint::default(),
        }
    }
}
