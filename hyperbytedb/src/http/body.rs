//! Request bodies with size limits, and response bodies, either whole or in chunks.

use std::convert::Infallible;
use std::io::Read;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use flate2::read::MultiGzDecoder;
use http_server::layers::BodyMemory;
use hyper::body::{Body, Frame, SizeHint};
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{Response, StatusCode};
use services::statements::Chunk;
use tokio::sync::mpsc;

use super::Answer;
use super::error::HttpError;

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

/// The length of a gzip header without optional fields.
const GZIP_HEADER_BYTES: usize = 10;
/// Go's error for truncated data.
const UNEXPECTED_EOF: &str = "unexpected EOF";

/// The number of bytes to inflate between two checks of the memory budget.
const INFLATED_BYTES: usize = 256 << 10;

/// Inflates a gzip body to at most `limit` bytes, which count towards the memory budget of all bodies. An empty body
/// stays empty, because some clients label it as gzip, too.
///
/// # Errors
/// When the body is not gzip, inflates beyond the limit, or the memory budget is exhausted.
pub fn inflate(
    body: &Bytes,
    limit: usize,
    memory: Option<&BodyMemory>,
) -> Result<Bytes, HttpError> {
    if body.is_empty() {
        return Ok(Bytes::new());
    }
    if body.len() < GZIP_HEADER_BYTES {
        return Err(HttpError::Body(UNEXPECTED_EOF.to_string()));
    }
    if !body.starts_with(&[0x1f, 0x8b, 8]) {
        return Err(HttpError::Body("gzip: invalid header".to_string()));
    }
    let mut plain = Vec::with_capacity(body.len().saturating_mul(4).min(INFLATED_BYTES));
    let mut held = memory.map(BodyMemory::nothing);
    let mut decoder = MultiGzDecoder::new(body.as_ref());
    loop {
        let room = (limit - plain.len()).saturating_add(1).min(INFLATED_BYTES);
        let part = decoder.by_ref().take(room as u64).read_to_end(&mut plain);
        let inflated = part.map_err(|error| {
            HttpError::Body(match error.kind() {
                std::io::ErrorKind::UnexpectedEof => UNEXPECTED_EOF.to_string(),
                _ => format!("gzip: {error}"),
            })
        })?;
        if plain.len() > limit {
            return Err(HttpError::BodyTooLarge);
        }
        if let Some(held) = &mut held {
            held.grow(plain.len())?;
        }
        if inflated < room {
            break;
        }
    }
    let plain = Bytes::from(plain);
    Ok(match held {
        Some(held) => held.keep(plain),
        None => plain,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use flate2::Compression;
    use flate2::write::GzEncoder;
    use std::io::Write;

    fn gzip(text: &[u8]) -> Bytes {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(text).unwrap();
        Bytes::from(encoder.finish().unwrap())
    }

    #[test]
    fn gzip_is_inflated_within_the_limit_only() {
        let packed = gzip(&vec![b'x'; 100_000]);
        assert_eq!(inflate(&packed, 100_000, None).unwrap().len(), 100_000);
        assert!(matches!(
            inflate(&packed, 99_999, None),
            Err(HttpError::BodyTooLarge)
        ));
        assert!(matches!(
            inflate(&Bytes::from("cpu v=1"), 10, None),
            Err(HttpError::Body(_))
        ));
        assert!(inflate(&Bytes::new(), 10, None).unwrap().is_empty());
    }
}
