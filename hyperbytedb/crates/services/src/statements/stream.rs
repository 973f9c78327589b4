//! Sends an encoded response in chunks to a client that may be slow or gone.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::runtime::Handle;
use tokio::sync::mpsc;

use super::admission::Permit;

/// The number of bytes that are buffered before they are sent.
pub const CHUNK_BYTES: usize = 64 << 10;
/// The number of chunks that may wait for a slow client.
pub const CHUNKS_AHEAD: usize = 4;
/// The interval at which a query that waits for its client checks for cancellation.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// A part of the encoded response.
#[derive(Debug)]
pub enum Chunk {
    Part(Bytes),
    Last(Bytes),
    /// Nothing was executed, for a temporary reason.
    Unavailable(String),
}

/// Streams a response to its client. Must be used on threads that may block.
pub struct ResultStream {
    pub buffer: Vec<u8>,
    pub cancelled: Arc<AtomicBool>,
    /// `None` if the whole response is buffered.
    chunks: Option<mpsc::Sender<Chunk>>,
    /// The limit of a buffered response in bytes.
    bytes_max: usize,
    /// The time without reads after which a client counts as gone.
    patience: Duration,
    /// The time spent waiting for the client.
    waited: Duration,
    /// The permit of the request. It is released while the request waits for its client, so that slow readers do not
    /// block other queries.
    permit: Option<Permit>,
}

impl ResultStream {
    #[must_use]
    pub fn new(
        chunks: mpsc::Sender<Chunk>,
        cancelled: Arc<AtomicBool>,
        patience: Duration,
        permit: Option<Permit>,
    ) -> Self {
        Self {
            buffer: Vec::with_capacity(4096),
            cancelled,
            chunks: Some(chunks),
            bytes_max: usize::MAX,
            patience,
            waited: Duration::ZERO,
            permit,
        }
    }

    /// Reports that the request cannot be answered now. Later writes are ignored.
    pub fn refuse(&self, reason: &str) {
        if let Some(chunks) = &self.chunks {
            // No chunk was sent before, so either the channel has room or the receiver is gone.
            let _gone = chunks.try_send(Chunk::Unavailable(reason.to_string()));
        }
    }

    /// Buffers about `bytes_max` bytes and sends nothing.
    #[must_use]
    pub fn collecting(bytes_max: usize, cancelled: Arc<AtomicBool>) -> Self {
        Self {
            buffer: Vec::with_capacity(4096),
            cancelled,
            chunks: None,
            bytes_max,
            patience: Duration::MAX,
            waited: Duration::ZERO,
            permit: None,
        }
    }

    /// Returns true if the buffer exceeds its limit.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.buffer.len() > self.bytes_max
    }

    /// Sends the buffer if `full` is true.
    pub fn send_if(&mut self, full: bool) {
        if full && self.chunks.is_some() && !self.buffer.is_empty() {
            let chunk = Bytes::from(std::mem::take(&mut self.buffer));
            self.buffer = Vec::with_capacity(CHUNK_BYTES + 4096);
            self.send(Chunk::Part(chunk));
        }
    }

    /// Sends the rest.
    pub fn finish(&mut self) {
        let rest = Bytes::from(std::mem::take(&mut self.buffer));
        self.send(Chunk::Last(rest));
    }

    /// The time spent waiting for the client since the last call.
    pub fn take_waited(&mut self) -> Duration {
        std::mem::take(&mut self.waited)
    }

    fn send(&mut self, chunk: Chunk) {
        let Some(chunks) = self.chunks.clone() else {
            return;
        };
        let Err(mpsc::error::TrySendError::Full(chunk)) = chunks.try_send(chunk) else {
            if chunks.is_closed() {
                self.stop();
            }
            return;
        };
        let since = Instant::now();
        self.wait_for_room(&chunks, chunk, since);
        self.waited += since.elapsed();
    }

    fn wait_for_room(&mut self, chunks: &mpsc::Sender<Chunk>, chunk: Chunk, since: Instant) {
        let runtime = Handle::current();
        while !self.cancelled.load(Ordering::Relaxed) {
            let place = async { tokio::time::timeout(LOOK_EVERY, chunks.reserve()).await };
            match runtime.block_on(place) {
                Ok(Ok(place)) => {
                    place.send(chunk);
                    return self.resume(&runtime);
                }
                Ok(Err(_closed)) => self.stop(),
                Err(_waited) if since.elapsed() > self.patience => self.stop(),
                Err(_waited) => self.permit.iter_mut().for_each(Permit::pause),
            }
        }
    }

    /// Waits for the permit that was released, unless the query is cancelled.
    fn resume(&mut self, runtime: &Handle) {
        let Some(permit) = &mut self.permit else {
            return;
        };
        while !self.cancelled.load(Ordering::Relaxed) {
            let resumed = async { tokio::time::timeout(LOOK_EVERY, permit.resume()).await };
            if runtime.block_on(resumed).is_ok() {
                return;
            }
        }
    }

    /// Cancels the query, because nobody reads its result.
    fn stop(&self) {
        self.cancelled.store(true, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::statements::admission::Admission;

    fn out(patience: Duration) -> (ResultStream, mpsc::Receiver<Chunk>) {
        let (chunks, answer) = mpsc::channel(1);
        (
            ResultStream::new(chunks, Arc::default(), patience, None),
            answer,
        )
    }

    async fn send_twice(mut out: ResultStream) -> bool {
        let sent = tokio::task::spawn_blocking(move || {
            for _ in 0..2 {
                out.buffer.push(1);
                out.send_if(true);
            }
            out.cancelled.load(Ordering::Relaxed)
        });
        sent.await.unwrap()
    }

    #[test]
    fn what_is_collected_is_not_handed_on_and_has_a_limit() {
        let mut out = ResultStream::collecting(2, Arc::default());
        out.buffer.extend_from_slice(b"ab");
        out.send_if(true);
        assert!(!out.is_full());
        out.buffer.push(b'c');
        assert!(out.is_full());
        assert_eq!(out.buffer, b"abc");
    }

    #[tokio::test]
    async fn a_client_that_reads_gets_everything() {
        let (out, mut answer) = out(Duration::MAX);
        let sent = tokio::spawn(send_twice(out));
        let mut chunks = 0;
        while answer.recv().await.is_some() {
            chunks += 1;
        }
        assert_eq!((chunks, sent.await.unwrap()), (2, false));
    }

    #[tokio::test]
    async fn a_turn_is_given_back_while_the_client_reads_and_taken_again() {
        let admission = Admission::new(1, None);
        let permit = admission.admit().await.unwrap();
        let (chunks, mut answer) = mpsc::channel(1);
        let out = ResultStream::new(chunks, Arc::default(), Duration::MAX, Some(permit));
        let sent = tokio::spawn(send_twice(out));
        // The second chunk finds no room, so another request can get the permit.
        let other = admission.admit().await.unwrap();
        assert!(answer.recv().await.is_some());
        assert!(answer.recv().await.is_some());
        assert!(!sent.is_finished());
        drop(other);
        assert!(!sent.await.unwrap());
        assert_eq!(admission.load().running, 0);
    }

    #[tokio::test]
    async fn a_killed_query_does_not_wait_for_its_client() {
        let (out, _unread) = out(Duration::MAX);
        let cancelled = out.cancelled.clone();
        let sent = tokio::spawn(send_twice(out));
        cancelled.store(true, Ordering::Relaxed);
        assert!(sent.await.unwrap());
    }

    #[tokio::test]
    async fn patience_with_a_client_ends() {
        let (out, _unread) = out(Duration::ZERO);
        assert!(send_twice(out).await);
    }

    #[tokio::test]
    async fn a_client_that_is_gone_stops_the_query() {
        let (out, answer) = out(Duration::MAX);
        drop(answer);
        assert!(send_twice(out).await);
    }
}
