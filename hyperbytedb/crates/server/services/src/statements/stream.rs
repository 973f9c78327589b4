//! Sends an encoded response in chunks to a client that may be slow or disconnected.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::runtime::Handle;
use tokio::sync::mpsc;

use super::admission::QueryPermit;
use super::stack::{Read, RequestRecord, RunningRead};

/// The number of bytes that are buffered before they are sent.
pub const CHUNK_BYTES: usize = 64 << 10;
/// A response that is wanted promptly is sent at most this often, unless a chunk is full. Waking the connection's thread
/// costs more than encoding a small series.
const PROMPT_INTERVAL: Duration = Duration::from_millis(5);
/// The number of chunks that may wait for a slow client.
const MAX_PENDING_CHUNKS: usize = 4;
/// A client that leaves its pending chunks unread for this long is treated as disconnected. A stalled connection is
/// closed sooner than this, but a stalled HTTP/2 stream has no other timeout.
const CLIENT_READ_TIMEOUT: Duration = Duration::from_secs(300);
/// The interval at which a waiting query checks for cancellation.
pub const CANCEL_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The client timeout of a query that keeps others waiting, which it does only while memory is low.
const BLOCKING_CLIENT_TIMEOUT: Duration = Duration::from_secs(1);

/// A part of the encoded response. A response that ends without `Last` is incomplete.
#[derive(Debug)]
pub enum ResponseChunk {
    Part(Bytes),
    Last(Bytes),
}

/// Streams a response to its client. Must be used on threads that may block.
pub struct ResultStream {
    pub buffer: Vec<u8>,
    pub cancelled: Arc<AtomicBool>,
    /// `None` if the whole response is buffered.
    sender: Option<mpsc::Sender<ResponseChunk>>,
    /// Kept free for [`ResultStream::break_off`].
    reason_slot: Option<mpsc::OwnedPermit<ResponseChunk>>,
    /// When the last chunk was sent. The status goes with the first.
    last_sent: Option<Instant>,
    is_abandoned: bool,
    /// The limit of a buffered response in bytes.
    max_bytes: usize,
    /// A client that reads nothing for this long is treated as disconnected.
    client_timeout: Duration,
    /// The time spent waiting for the client.
    wait_time: Duration,
    /// The permit of the request. It is released while the request waits for its client, so that slow readers do not
    /// block other queries.
    permit: Option<QueryPermit>,
    /// Is ended before the last chunk is sent, so that a client that has its result finds it in the summary.
    record: Option<Arc<RequestRecord>>,
}

impl ResultStream {
    /// Returns a stream and the receiver of its chunks.
    #[must_use]
    pub fn open(
        running: &RunningRead<impl Read>,
        permit: Option<QueryPermit>,
    ) -> (Self, mpsc::Receiver<ResponseChunk>) {
        let (sender, receiver) = mpsc::channel(MAX_PENDING_CHUNKS + 1);
        let stream = Self {
            reason_slot: sender.clone().try_reserve_owned().ok(),
            record: running.request_record(),
            ..Self::new(
                sender,
                running.cancelled.clone(),
                CLIENT_READ_TIMEOUT,
                permit,
            )
        };
        (stream, receiver)
    }

    fn new(
        sender: mpsc::Sender<ResponseChunk>,
        cancelled: Arc<AtomicBool>,
        client_timeout: Duration,
        permit: Option<QueryPermit>,
    ) -> Self {
        Self {
            buffer: Vec::with_capacity(4096),
            cancelled,
            sender: Some(sender),
            reason_slot: None,
            last_sent: None,
            is_abandoned: false,
            max_bytes: usize::MAX,
            client_timeout,
            wait_time: Duration::ZERO,
            permit,
            record: None,
        }
    }

    /// Returns true if a chunk was sent, so that an error can no longer become a status.
    #[must_use]
    pub fn has_started(&self) -> bool {
        self.last_sent.is_some()
    }

    /// Buffers about `max_bytes` bytes and sends nothing.
    #[must_use]
    pub fn buffered(max_bytes: usize, cancelled: Arc<AtomicBool>) -> Self {
        Self {
            buffer: Vec::with_capacity(4096),
            cancelled,
            sender: None,
            reason_slot: None,
            last_sent: None,
            is_abandoned: false,
            max_bytes,
            client_timeout: Duration::MAX,
            wait_time: Duration::ZERO,
            permit: None,
            record: None,
        }
    }

    /// Returns true if the buffer exceeds its limit.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.buffer.len() > self.max_bytes
    }

    /// Returns true if a client that wants its results promptly should get the buffer now.
    #[must_use]
    pub fn is_due(&self) -> bool {
        self.last_sent
            .is_none_or(|time| time.elapsed() >= PROMPT_INTERVAL)
    }

    /// Sends the buffer if the condition holds.
    pub fn send_if(&mut self, condition: bool) {
        if condition && self.sender.is_some() && !self.buffer.is_empty() {
            let chunk = Bytes::from(std::mem::take(&mut self.buffer));
            self.buffer = Vec::with_capacity(CHUNK_BYTES + 4096);
            self.send_part(chunk);
        }
    }

    /// Sends the first `len` bytes of the buffer.
    pub fn send_front(&mut self, len: usize) {
        if self.sender.is_some() {
            let rest = self.buffer.split_off(len);
            self.send_if(true);
            self.buffer.extend_from_slice(&rest);
        }
    }

    /// Sends bytes that precede those of the buffer, without copying them. A buffered response takes them in.
    pub fn send_pieces(&mut self, mut pieces: Vec<Vec<u8>>) {
        if pieces.is_empty() {
            return;
        }
        if self.sender.is_none() {
            pieces.push(std::mem::take(&mut self.buffer));
            self.buffer = pieces.concat();
            return;
        }

        for piece in pieces {
            self.send_part(piece.into());
        }
    }

    /// Sends a chunk that is not in the buffer.
    pub fn send_part(&mut self, chunk: Bytes) {
        self.send(ResponseChunk::Part(chunk));
        self.last_sent = Some(Instant::now());
    }

    /// Ends a failed response with the buffer, which holds `reason`. This never waits, and also follows a lost chunk.
    pub fn break_off(&mut self, reason: &str) {
        self.end_with_reason(reason, ResponseChunk::Part);
    }

    /// As [`ResultStream::break_off`], but the response ends in order. Only for a client that looks for the reason.
    pub fn finish_with_failure(&mut self, reason: &str) {
        self.end_with_reason(reason, ResponseChunk::Last);
    }

    fn end_with_reason(&mut self, reason: &str, to_chunk: fn(Bytes) -> ResponseChunk) {
        if let Some(record) = self.record.take() {
            record.end(Some(reason));
        }
        if let Some(slot) = self.reason_slot.take() {
            slot.send(to_chunk(std::mem::take(&mut self.buffer).into()));
        }
    }

    /// Sends the remaining bytes as the last chunk.
    pub fn finish(&mut self) {
        if let Some(record) = self.record.take() {
            record.end(None);
        }
        let rest = Bytes::from(std::mem::take(&mut self.buffer));
        self.send(ResponseChunk::Last(rest));
    }

    /// The permit of the request, for a statement that waits for something other than its client.
    pub fn permit(&mut self) -> Option<&mut QueryPermit> {
        self.permit.as_mut()
    }

    /// The time spent waiting for the client since the last call.
    pub fn take_wait_time(&mut self) -> Duration {
        std::mem::take(&mut self.wait_time)
    }

    /// Returns true if a chunk was lost, so that nothing more is sent.
    #[must_use]
    pub fn is_abandoned(&self) -> bool {
        self.is_abandoned
    }

    fn send(&mut self, chunk: ResponseChunk) {
        if self.is_abandoned {
            return;
        }
        let Some(sender) = self.sender.clone() else {
            return;
        };
        let Err(mpsc::error::TrySendError::Full(chunk)) = sender.try_send(chunk) else {
            if sender.is_closed() {
                self.cancel();
            }
            return;
        };
        let started = Instant::now();
        self.wait_for_capacity(&sender, chunk, started);
        self.wait_time += started.elapsed();
    }

    fn wait_for_capacity(
        &mut self,
        sender: &mpsc::Sender<ResponseChunk>,
        chunk: ResponseChunk,
        started: Instant,
    ) {
        let runtime = Handle::current();
        // Even a cancelled query waits once, so that a client that keeps reading gets the error message.
        loop {
            let reservation =
                async { tokio::time::timeout(CANCEL_POLL_INTERVAL, sender.reserve()).await };
            match runtime.block_on(reservation) {
                Ok(Ok(slot)) => {
                    slot.send(chunk);
                    return self.resume(&runtime);
                }
                Ok(Err(_closed)) => self.cancel(),
                Err(_elapsed) if started.elapsed() > self.current_timeout() => self.cancel(),
                Err(_elapsed) => self.permit.iter_mut().for_each(QueryPermit::pause),
            }
            if self.cancelled.load(Ordering::Relaxed) {
                // The chunk is lost. If later ones were sent, the response would look complete.
                self.is_abandoned = true;
                return;
            }
        }
    }

    fn current_timeout(&self) -> Duration {
        if self.permit.as_ref().is_some_and(QueryPermit::blocks_others) {
            BLOCKING_CLIENT_TIMEOUT.min(self.client_timeout)
        } else {
            self.client_timeout
        }
    }

    /// Reacquires the released permit, unless the query is cancelled.
    fn resume(&mut self, runtime: &Handle) {
        let Some(permit) = &mut self.permit else {
            return;
        };
        while !self.cancelled.load(Ordering::Relaxed) {
            let resumed =
                async { tokio::time::timeout(CANCEL_POLL_INTERVAL, permit.resume()).await };
            if runtime.block_on(resumed).is_ok() {
                return;
            }
        }
    }

    /// Cancels the query, because nobody reads its result.
    fn cancel(&self) {
        self.cancelled.store(true, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::statements::admission::AdmissionControl;

    fn new_stream(client_timeout: Duration) -> (ResultStream, mpsc::Receiver<ResponseChunk>) {
        let (sender, receiver) = mpsc::channel(1);
        (
            ResultStream::new(sender, Arc::default(), client_timeout, None),
            receiver,
        )
    }

    async fn send_twice(mut stream: ResultStream) -> bool {
        let send_task = tokio::task::spawn_blocking(move || {
            for _ in 0..2 {
                stream.buffer.push(1);
                stream.send_if(true);
            }
            stream.cancelled.load(Ordering::Relaxed)
        });
        send_task.await.unwrap()
    }

    #[test]
    fn buffered_stream_sends_nothing_and_becomes_full_above_its_limit() {
        let mut stream = ResultStream::buffered(2, Arc::default());
        stream.buffer.extend_from_slice(b"ab");
        stream.send_if(true);
        assert!(!stream.is_full());
        stream.buffer.push(b'c');
        assert!(stream.is_full());
        stream.send_front(1);
        stream.send_pieces(vec![b"x".to_vec(), b"y".to_vec()]);
        assert_eq!(stream.buffer, b"xyabc");
    }

    #[tokio::test]
    async fn client_that_keeps_reading_receives_all_chunks() {
        let (stream, mut receiver) = new_stream(Duration::MAX);
        let send_task = tokio::spawn(send_twice(stream));
        let mut chunk_count = 0;
        while receiver.recv().await.is_some() {
            chunk_count += 1;
        }
        assert_eq!((chunk_count, send_task.await.unwrap()), (2, false));
    }

    #[tokio::test]
    async fn permit_is_released_while_waiting_for_client() {
        let admission = AdmissionControl::new(1, None);
        let permit = admission.admit().await.unwrap();
        let (sender, mut receiver) = mpsc::channel(1);
        let stream = ResultStream::new(sender, Arc::default(), Duration::MAX, Some(permit));
        let send_task = tokio::spawn(send_twice(stream));
        // The second chunk blocks on the full channel, so another request can get the permit.
        let other = admission.admit().await.unwrap();
        assert!(receiver.recv().await.is_some());
        assert!(receiver.recv().await.is_some());
        assert!(!send_task.is_finished());
        drop(other);
        assert!(!send_task.await.unwrap());
        assert_eq!(admission.load().running, 0);
    }

    #[tokio::test]
    async fn killed_query_does_not_wait_for_client() {
        let (stream, _unread) = new_stream(Duration::MAX);
        let cancelled = stream.cancelled.clone();
        let send_task = tokio::spawn(send_twice(stream));
        cancelled.store(true, Ordering::Relaxed);
        assert!(send_task.await.unwrap());
    }

    #[tokio::test]
    async fn response_stays_incomplete_after_a_lost_chunk() {
        let (mut stream, mut receiver) = new_stream(Duration::MAX);
        stream.cancel();
        let send_task = tokio::task::spawn_blocking(move || {
            for _ in 0..2 {
                stream.buffer.push(1);
                stream.send_if(true);
            }
            assert!(receiver.try_recv().is_ok());
            stream.finish();
            assert!(receiver.try_recv().is_err());
        });
        send_task.await.unwrap();
    }

    #[tokio::test]
    async fn stalled_query_is_cancelled_instead_of_paused_while_memory_is_low() {
        let admission = AdmissionControl::new(1, None);
        admission.set_memory_low(true);
        let permit = admission.admit().await.unwrap();
        let (sender, _receiver) = mpsc::channel(1);
        let cancelled = Arc::<AtomicBool>::default();
        let stream = ResultStream::new(sender, cancelled.clone(), Duration::MAX, Some(permit));
        let next_query = async {
            let _permit = admission.admit().await.unwrap();
            assert!(cancelled.load(Ordering::Relaxed));
        };
        tokio::join!(send_twice(stream), next_query);
    }

    #[tokio::test]
    async fn stalled_client_times_out() {
        let (stream, _unread) = new_stream(Duration::ZERO);
        assert!(send_twice(stream).await);
    }

    #[tokio::test]
    async fn disconnected_client_cancels_query() {
        let (stream, receiver) = new_stream(Duration::MAX);
        drop(receiver);
        assert!(send_twice(stream).await);
    }
}
