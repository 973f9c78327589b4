//! The response of the read service.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use bytes::Bytes;
use query::error::QueryError;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use super::stream::ResponseChunk;

/// An encoded result.
#[derive(Debug)]
pub enum ReadResponse {
    Complete(Bytes),
    /// The request is still running. It has failed if `chunks` closes without a [`ResponseChunk::Last`].
    Streaming {
        first_chunk: Bytes,
        chunks: ResponseChunks,
    },
}

/// The rest of a result. Dropping it cancels the request, unless that outlasts its client.
#[derive(Debug)]
pub struct ResponseChunks {
    receiver: mpsc::Receiver<ResponseChunk>,
    pub(super) guard: Option<CancelOnDrop>,
    pub(super) outlasts_client: bool,
}

/// Sets the flag that stops a request.
#[derive(Debug)]
pub struct CancelOnDrop(pub Arc<AtomicBool>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl Drop for ResponseChunks {
    /// A request stops when a chunk cannot be sent, so the chunks of one that outlasts its client are discarded.
    fn drop(&mut self) {
        if self.outlasts_client
            && !self.receiver.is_closed()
            && let Ok(runtime) = Handle::try_current()
        {
            let mut receiver = std::mem::replace(&mut self.receiver, mpsc::channel(1).1);
            runtime.spawn(async move { while receiver.recv().await.is_some() {} });
        }
    }
}

impl ResponseChunks {
    pub async fn recv(&mut self) -> Option<ResponseChunk> {
        self.receiver.recv().await
    }

    pub fn poll_recv(&mut self, context: &mut Context<'_>) -> Poll<Option<ResponseChunk>> {
        self.receiver.poll_recv(context)
    }
}

impl From<mpsc::Receiver<ResponseChunk>> for ResponseChunks {
    fn from(receiver: mpsc::Receiver<ResponseChunk>) -> Self {
        Self {
            receiver,
            guard: None,
            outlasts_client: false,
        }
    }
}

impl ReadResponse {
    /// A response whose head is sent before any of its result exists.
    #[must_use]
    pub fn pending(chunks: mpsc::Receiver<ResponseChunk>) -> Self {
        Self::Streaming {
            first_chunk: Bytes::new(),
            chunks: chunks.into(),
        }
    }

    /// Waits for the first chunk of `thread`. If it ends without one, its error can still become a status.
    pub(super) async fn started<E>(
        mut chunks: mpsc::Receiver<ResponseChunk>,
        thread: JoinHandle<Result<(), E>>,
        on_panic: impl FnOnce() -> E,
    ) -> Result<Self, E> {
        match chunks.recv().await {
            Some(ResponseChunk::Last(bytes)) => Ok(Self::Complete(bytes)),
            Some(ResponseChunk::Part(first_chunk)) => Ok(Self::Streaming {
                first_chunk,
                chunks: chunks.into(),
            }),
            None => Err(thread
                .await
                .ok()
                .and_then(Result::err)
                .unwrap_or_else(on_panic)),
        }
    }
}

/// The error of a request whose thread has panicked.
pub fn panic_error<E: From<QueryError>>() -> E {
    QueryError::Internal("the statement failed; see the server log".to_string()).into()
}
