//! Tests the head reader with arbitrary bytes that are split at arbitrary offsets. Also checks that the HTTP library
//! finds the same requests in the reader's output as a reference parser finds in its input.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use proptest::prelude::*;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};

use super::{AnnotationQueue, HeadLimits, HeadReader, RequestAnnotation};
use crate::layers::HeadError;

const LIMITS: HeadLimits = HeadLimits {
    max_bytes: 8 << 10,
    max_headers: 100,
};

/// Returns its chunks one at a time, then the end of the stream.
struct ChunkedInput(VecDeque<Vec<u8>>);

impl AsyncRead for ChunkedInput {
    fn poll_read(
        mut self: Pin<&mut Self>,
        _context: &mut Context<'_>,
        out: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Some(mut chunk) = self.0.pop_front() else {
            return Poll::Ready(Ok(()));
        };
        let rest = chunk.split_off(chunk.len().min(out.remaining()));
        out.put_slice(&chunk);
        if !rest.is_empty() {
            self.0.push_front(rest);
        }
        Poll::Ready(Ok(()))
    }
}

/// The output for the HTTP library, how it ended, and the annotations.
#[derive(Debug, PartialEq)]
struct ReaderOutput {
    bytes: Vec<u8>,
    end: &'static str,
    annotations: Vec<String>,
}

/// Reads everything into buffers of `buffer_size` bytes.
fn read_chunks(chunks: Vec<Vec<u8>>, buffer_size: usize) -> ReaderOutput {
    let annotations = Arc::<AnnotationQueue>::default();
    let chunks = ChunkedInput(chunks.into());
    let mut reader = HeadReader::new(chunks, LIMITS, Duration::from_secs(1), annotations.clone());
    let mut context = Context::from_waker(Waker::noop());
    let mut bytes = Vec::new();
    let mut buffer = vec![0; buffer_size];
    let end = loop {
        let mut out = ReadBuf::new(&mut buffer);
        match Pin::new(&mut reader).poll_read(&mut context, &mut out) {
            Poll::Pending => break "refused",
            Poll::Ready(Err(_)) => break "broken",
            Poll::Ready(Ok(())) if out.filled().is_empty() => break "end",
            Poll::Ready(Ok(())) => bytes.extend_from_slice(out.filled()),
        }
    };
    // The range is an upper bound on the number of requests in the output.
    let queued = (0..bytes.len() + 2).filter_map(|_| annotations.begin_request());
    let annotations = queued.map(|annotation| format!("{annotation:?}")).collect();
    ReaderOutput {
        bytes,
        end,
        annotations,
    }
}

fn read_unsplit(bytes: &[u8]) -> ReaderOutput {
    read_chunks(vec![bytes.to_vec()], 64 << 10)
}

/// Splits bytes at the given offsets.
fn split_at_offsets(bytes: &[u8], mut offsets: Vec<usize>) -> Vec<Vec<u8>> {
    offsets
        .iter_mut()
        .for_each(|offset| *offset %= bytes.len() + 1);
    offsets.sort_unstable();
    offsets.dedup();
    let mut chunks = Vec::new();
    let mut start = 0;
    for offset in offsets.into_iter().chain([bytes.len()]) {
        if offset > start {
            chunks.push(bytes[start..offset].to_vec());
            start = offset;
        }
    }
    chunks
}

/// A request as a client library sends it, with an arbitrary body.
fn valid_request() -> impl Strategy<Value = Vec<u8>> {
    let body = prop::collection::vec(any::<u8>(), 0..60);
    let fields = prop::collection::vec("[A-Za-z-]{1,8}: [ -~]{0,20}", 0..4);
    let target = "/[a-zA-Z0-9/._~-]{0,12}(\\?[a-z]{1,3}=([a-z0-9+]|%2[0-9A-F]){0,20})?";
    (target, fields, body, 0..3_u8).prop_map(|(target, fields, body, framing)| {
        let mut text = format!("POST {target} HTTP/1.1\r\nHost: x\r\n").into_bytes();
        for field in fields {
            text.extend_from_slice(format!("X-{field}\r\n").as_bytes());
        }
        match framing {
            0 => text.extend_from_slice(b"\r\n"),
            1 => {
                let length = format!("Content-Length: {}\r\n\r\n", body.len());
                text.extend_from_slice(length.as_bytes());
                text.extend(body);
            }
            _ => {
                text.extend_from_slice(b"Transfer-Encoding: chunked\r\n\r\n");
                for chunk in body.chunks(7) {
                    text.extend_from_slice(format!("{:x}\r\n", chunk.len()).as_bytes());
                    text.extend_from_slice(chunk);
                    text.extend_from_slice(b"\r\n");
                }
                text.extend_from_slice(b"0\r\n\r\n");
            }
        }
        text
    })
}

/// Fragments of requests and of smuggling attempts.
fn fragment() -> impl Strategy<Value = Vec<u8>> {
    const FRAGMENTS: &[&str] = &[
        "GET /n HTTP/1.1\r\n",
        "POST /n?q=\"a b\"<\u{e4}> HTTP/1.1\r\n",
        "POST /n HTTP/1.0\r\n",
        "POST /n HTTP/1.1\n",
        "Host: x\r\n",
        "Content-Length: 5\n",
        "Connection: keep-alive\r\n",
        "Content-Length: 5\r\n",
        "Content-Length: 0\r\n",
        "Content-Length:\t30 \r\n",
        "content-length : 5\r\n",
        "Transfer-Encoding: chunked\r\n",
        "transfer-encoding: Chunked\r\n",
        "Transfer-Encoding: x, chunked\r\n",
        "Expect: 100-continue\r\n",
        "Connection: close\r\n",
        " folded\r\n",
        "\r\n",
        "\r\n\r\n",
        "\n",
        "\r",
        "5\r\nabcde\r\n",
        "1e\r\nGET /smuggled HTTP/1.1\r\n\r\nabcd\r\n",
        "0\r\n\r\n",
        "0\r\nTrailer: x\r\n\r\n",
        "abcde",
        "GET /smuggled HTTP/1.1\r\n\r\n",
        "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
        "\0",
        ":",
        ";",
    ];
    prop_oneof![
        12 => prop::sample::select(FRAGMENTS).prop_map(|part| part.as_bytes().to_vec()),
        2 => valid_request(),
        1 => prop::collection::vec(any::<u8>(), 0..4),
    ]
}

fn fragments() -> impl Strategy<Value = Vec<u8>> {
    prop::collection::vec(fragment(), 1..14).prop_map(|parts| parts.concat())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2_000, ..ProptestConfig::default() })]

    #[test]
    fn valid_requests_pass_byte_for_byte(
        requests in prop::collection::vec(valid_request(), 1..4),
        offsets in prop::collection::vec(any::<usize>(), 0..12),
        buffer_size in 1_usize..200,
    ) {
        let bytes = requests.concat();
        let output = read_chunks(split_at_offsets(&bytes, offsets), buffer_size);
        prop_assert_eq!(output.end, "end");
        prop_assert!(output.annotations.is_empty());
        prop_assert_eq!(output.bytes, bytes);
    }

    #[test]
    fn output_is_independent_of_read_boundaries(
        bytes in fragments(),
        offsets in prop::collection::vec(any::<usize>(), 0..20),
        buffer_size in 1_usize..200,
    ) {
        prop_assert_eq!(read_chunks(split_at_offsets(&bytes, offsets), buffer_size), read_unsplit(&bytes));
    }

    #[test]
    fn arbitrary_bytes_do_not_cause_a_hang_or_panic(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
        read_unsplit(&bytes);
    }
}

/// Both directions of a connection: reads return the chunks, writes are discarded.
struct MockConnection(HeadReader<ChunkedInput>);

impl AsyncRead for MockConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        out: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, out)
    }
}

impl AsyncWrite for MockConnection {
    fn poll_write(
        self: Pin<&mut Self>,
        _context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

/// The requests that the HTTP library finds, each as path, annotation and body.
async fn requests_seen_by_hyper(chunks: Vec<Vec<u8>>) -> Vec<(String, Option<String>, Vec<u8>)> {
    let annotations = Arc::<AnnotationQueue>::default();
    let chunks = ChunkedInput(chunks.into());
    let reader = HeadReader::new(chunks, LIMITS, Duration::from_secs(1), annotations.clone());
    let requests = Arc::new(Mutex::new(Vec::new()));
    let service = {
        let requests = requests.clone();
        hyper::service::service_fn(move |request: Request<Incoming>| {
            let annotation = annotations
                .begin_request()
                .map(|annotation| format!("{annotation:?}"));
            let requests = requests.clone();
            async move {
                let path = request.uri().path().to_string();
                let body = request.into_body().collect().await;
                if let Ok(body) = body {
                    requests
                        .lock()
                        .push((path, annotation, body.to_bytes().to_vec()));
                }
                Ok::<_, Infallible>(Response::new(Full::<Bytes>::default()))
            }
        })
    };
    let connection = hyper::server::conn::http1::Builder::new()
        .serve_connection(TokioIo::new(MockConnection(reader)), service);
    // The connection ends with an error when the input is cut off.
    let _result = connection.await;
    std::mem::take(&mut requests.lock())
}

/// The requests that a strict reference parser finds, each as path and body. It stops at the first request that is
/// incomplete or has ambiguous framing, and after one with a bare LF in its head. Compare [`requests_seen_by_hyper`].
fn reference_requests(bytes: &[u8]) -> Vec<(String, Vec<u8>)> {
    let mut requests = Vec::new();
    let mut rest = bytes;
    loop {
        while let [b'\r' | b'\n', stripped @ ..] = rest {
            rest = stripped;
        }
        let is_head =
            |end: &usize| rest[..*end].ends_with(b"\n\n") || rest[..*end].ends_with(b"\n\r\n");
        let Some(end) = (0..=rest.len()).find(is_head) else {
            break;
        };
        let head = String::from_utf8_lossy(&rest[..end]).into_owned();
        let mut body = &rest[end..];
        let path = head
            .split([' ', '?'])
            .nth(1)
            .unwrap_or_default()
            .to_string();
        let field = |name: &str| {
            let lines = head.lines().skip(1);
            let mut headers = lines.filter_map(|line| line.split_once(':'));
            let header = headers.find(|(header_name, _)| header_name.eq_ignore_ascii_case(name));
            header.map(|(_, value)| value.trim().to_ascii_lowercase())
        };
        let mut content = Vec::new();
        if field("transfer-encoding").is_some() {
            loop {
                let Some(line_end) = body.windows(2).position(|window| window == b"\r\n") else {
                    return requests;
                };
                let size = String::from_utf8_lossy(&body[..line_end]).into_owned();
                let size = size
                    .split(';')
                    .next()
                    .unwrap_or_default()
                    .trim()
                    .to_string();
                let Ok(size) = usize::from_str_radix(&size, 16) else {
                    return requests;
                };
                body = &body[line_end + 2..];
                if size == 0 {
                    break;
                }
                if body.len() < size + 2 {
                    return requests;
                }
                content.extend_from_slice(&body[..size]);
                body = &body[size + 2..];
            }
            // The trailer fields after the last chunk.
            loop {
                let Some(line_end) = body.windows(2).position(|window| window == b"\r\n") else {
                    return requests;
                };
                body = &body[line_end + 2..];
                if line_end == 0 {
                    break;
                }
            }
        } else if let Some(length) = field("content-length") {
            let Ok(length) = length.parse::<usize>() else {
                return requests;
            };
            if body.len() < length {
                return requests;
            }
            content.extend_from_slice(&body[..length]);
            body = &body[length..];
        }
        requests.push((path, content));
        if head.matches('\n').count() > head.matches("\r\n").count() {
            break;
        }
        rest = body;
    }
    requests
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2_000, ..ProptestConfig::default() })]

    /// The HTTP library must find the same requests as a strict reference parser, and never one inside a body.
    #[test]
    fn hyper_sees_no_smuggled_requests(
        bytes in fragments(),
        offsets in prop::collection::vec(any::<usize>(), 0..6),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| TestCaseError::fail(error.to_string()))?;
        let requests = runtime.block_on(async {
            // After a refused head, the connection only waits for its response, which nobody reads here.
            let serving = requests_seen_by_hyper(split_at_offsets(&bytes, offsets));
            tokio::time::timeout(Duration::from_secs(20), serving).await
        });
        let requests = requests.map_err(|_| TestCaseError::fail("the connection never ended"))?;
        let expected = reference_requests(&bytes);
        for (index, (path, annotation, body)) in requests.iter().enumerate() {
            if annotation.is_some() {
                // A rejected request must be the last one on the connection.
                prop_assert_eq!(index + 1, requests.len());
                continue;
            }
            prop_assert_eq!(Some(&(path.clone(), body.clone())), expected.get(index));
        }
    }
}

fn is_rejected(output: &ReaderOutput, error: HeadError) -> bool {
    output.end == "refused"
        && output
            .bytes
            .ends_with(b"GET / HTTP/1.1\r\nconnection: close\r\n\r\n")
        && output.annotations == [format!("{:?}", RequestAnnotation::Rejected(error))]
}

#[test]
fn malformed_head_is_rejected_after_earlier_requests_and_nothing_follows() {
    let output = read_unsplit(
        b"GET /a HTTP/1.1\r\n\r\nGET /b HTTP/1.1\r\nA : b\r\n\r\nGET /c HTTP/1.1\r\n\r\n",
    );
    assert!(
        output
            .bytes
            .starts_with(b"GET /a HTTP/1.1\r\n\r\nGET / HTTP")
    );
    assert!(is_rejected(
        &output,
        HeadError::Malformed("empty or invalid header name")
    ));
}

#[test]
fn unterminated_head_is_rejected_at_size_limit() {
    for bytes in [
        vec![b'a'; LIMITS.max_bytes],
        b"\r\n".repeat(LIMITS.max_bytes),
    ] {
        let output = read_unsplit(&bytes);
        assert_eq!(output.end, "refused");
    }
    let long_head = format!("GET /?{} HTTP/1.1\r\n\r\n", "x".repeat(LIMITS.max_bytes));
    let output = read_chunks(
        split_at_offsets(long_head.as_bytes(), (0..long_head.len()).collect()),
        10,
    );
    assert!(is_rejected(&output, HeadError::TooLarge(LIMITS.max_bytes)));
}

#[test]
fn http2_passes_untouched() {
    let mut bytes = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    bytes.extend([0, 0, 0, 4, 0, 0, 0, 0, 0, b'\n', b'\n', 0xff]);
    for buffer_size in [1, 7, 100] {
        let output = read_chunks(
            split_at_offsets(&bytes, vec![1, 5, 23, 24, 30]),
            buffer_size,
        );
        assert_eq!((output.bytes, output.end), (bytes.clone(), "end"));
    }
}

#[tokio::test]
async fn client_input_is_drained_when_the_connection_is_closed() {
    let (mut client, server) = tokio::io::duplex(64);
    let annotations = Arc::<AnnotationQueue>::default();
    let mut reader = HeadReader::new(server, LIMITS, Duration::from_secs(1), annotations);
    client.write_all(b"nonsense\r\n\r\n").await.unwrap();
    let mut placeholder = [0; 8];
    reader.read_exact(&mut placeholder).await.unwrap();
    let send = async {
        client.write_all(&[b'x'; 10_000]).await.unwrap();
        drop(client);
    };
    let (shutdown, ()) = tokio::join!(reader.shutdown(), send);
    shutdown.unwrap();
}
