//! Sends spans to an OpenTelemetry collector as OTLP/HTTP with JSON. It has its own thread and runtime, so that a slow
//! collector never delays a request.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body_util::Full;
use hyper::Request;
use hyper::header::{CONTENT_TYPE, HOST};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::net::TcpStream;

use crate::otlp::Ended;

/// The maximum number of spans that wait to be sent. Further spans are dropped and counted.
const QUEUE: usize = 8192;
/// The maximum number of spans in one request.
const BATCH: usize = 512;
/// The maximum time that a span waits for a batch to fill.
const WAIT: Duration = Duration::from_secs(1);
/// The timeout for a collector's response.
const LIMIT: Duration = Duration::from_secs(5);
/// The maximum number of attempts to send spans.
const TRIES: usize = 5;
/// The pause after the first failed attempt. It doubles with each further one.
const AGAIN: Duration = Duration::from_secs(1);

/// The queue for completed spans. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Spans {
    queue: SyncSender<Ended>,
    /// The number of spans that were not sent.
    pub(crate) dropped: Arc<AtomicU64>,
}

impl Spans {
    pub(crate) fn new(waiting_max: usize) -> (Self, Receiver<Ended>) {
        let (queue, ended) = sync_channel(waiting_max);
        let dropped = Arc::default();
        (Self { queue, dropped }, ended)
    }

    /// Never blocks: tracing must not slow down the traced code.
    pub(crate) fn hand_on(&self, span: Ended) {
        if self.queue.try_send(span).is_err() {
            self.dropped.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// A collector's address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Target {
    /// The host and port.
    authority: String,
    path: String,
}

impl Target {
    /// Parses `http://host[:port][/path]`. Traces are sent to `/v1/traces` below the path.
    pub(crate) fn parse(endpoint: &str) -> Result<Self, String> {
        let wrong = |what: &str| Err(format!("{:?} {what}", crate::secrets::redact_url(endpoint)));
        let uri: hyper::Uri = match endpoint.parse() {
            Ok(uri) => uri,
            Err(_) => return wrong("is not a URL such as http://127.0.0.1:4318"),
        };
        if uri.scheme_str() != Some("http") {
            return wrong("must begin with http:// (TLS to collectors is not supported)");
        }
        let Some(host) = uri.host().filter(|host| !host.is_empty()) else {
            return wrong("has no host");
        };
        Ok(Self {
            authority: format!("{host}:{}", uri.port_u16().unwrap_or(4318)),
            path: format!("{}/v1/traces", uri.path().trim_end_matches('/')),
        })
    }
}

/// The thread that sends spans.
pub(crate) struct Exporter {
    target: Target,
    service: &'static str,
    ended: Receiver<Ended>,
    dropped: Arc<AtomicU64>,
    /// Whether the last attempt failed, so that the failure is logged once and not every second.
    failing: bool,
}

impl Exporter {
    /// Starts the thread and returns the queue for spans.
    pub(crate) fn start(target: Target, service: &'static str) -> std::io::Result<Spans> {
        let (spans, ended) = Spans::new(QUEUE);
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let mut exporter = Exporter {
            target,
            service,
            ended,
            dropped: spans.dropped.clone(),
            failing: false,
        };
        std::thread::Builder::new()
            .name("otlp".to_string())
            .spawn(move || {
                while let Some(batch) = exporter.batch() {
                    exporter.send(&runtime, batch);
                }
            })?;
        Ok(spans)
    }

    /// The next spans to send, or `None` if there will be no more.
    fn batch(&self) -> Option<Vec<Ended>> {
        let mut batch = vec![self.ended.recv().ok()?];
        let until = Instant::now() + WAIT;
        while batch.len() < BATCH {
            let left = until.saturating_duration_since(Instant::now());
            match self.ended.recv_timeout(left) {
                Ok(span) => batch.push(span),
                Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => break,
            }
        }
        Some(batch)
    }

    fn send(&mut self, runtime: &tokio::runtime::Runtime, batch: Vec<Ended>) {
        let count = batch.len() as u64;
        let document = document(self.service, batch);
        let body = Bytes::from(document.to_string());
        let sent = runtime.block_on(async {
            let mut pause = AGAIN;
            for _ in 1..TRIES {
                match post_in_time(&self.target, &body).await {
                    Err(refused) if refused.may_pass => tokio::time::sleep(pause).await,
                    sent => return sent,
                }
                pause *= 2;
            }
            post_in_time(&self.target, &body).await
        });
        match sent.map_err(|refused| refused.reason) {
            Ok(()) => self.failing = false,
            Err(error) => {
                self.dropped.fetch_add(count, Ordering::Relaxed);
                if !std::mem::replace(&mut self.failing, true) {
                    let dropped = self.dropped.load(Ordering::Relaxed);
                    ::tracing::warn!(error, dropped, "spans not sent to the collector");
                }
            }
        }
    }
}

fn document(service: &str, spans: Vec<Ended>) -> Value {
    json!({ "resourceSpans": [{
        "resource": { "attributes": [
            { "key": "service.name", "value": { "stringValue": service } },
        ] },
        "scopeSpans": [{ "scope": { "name": service }, "spans": spans }],
    }] })
}

/// The reason why a collector has not accepted spans.
struct Refused {
    reason: String,
    /// Whether a retry may help, because the collector says so or does not respond.
    may_pass: bool,
}

impl Refused {
    fn unanswered(error: impl ToString) -> Self {
        Self {
            reason: error.to_string(),
            may_pass: true,
        }
    }
}

async fn post_in_time(target: &Target, body: &Bytes) -> Result<(), Refused> {
    let sent = tokio::time::timeout(LIMIT, post(target, body.clone())).await;
    sent.unwrap_or_else(|_| Err(Refused::unanswered(format!("no response within {LIMIT:?}"))))
}

async fn post(target: &Target, body: Bytes) -> Result<(), Refused> {
    let stream = TcpStream::connect(&target.authority)
        .await
        .map_err(Refused::unanswered)?;
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream))
        .await
        .map_err(Refused::unanswered)?;
    // The request itself returns the errors of the connection.
    let driver = tokio::spawn(connection);
    let request = Request::post(&target.path)
        .header(HOST, &target.authority)
        .header(CONTENT_TYPE, "application/json")
        .body(Full::new(body))
        .map_err(Refused::unanswered)?;
    let answer = sender.send_request(request).await;
    driver.abort();
    match answer {
        Ok(answer) if answer.status().is_success() => Ok(()),
        Ok(answer) => Err(Refused {
            reason: format!("the collector returned {}", answer.status()),
            // The status codes that OTLP defines as retryable.
            may_pass: [429, 502, 503, 504].contains(&answer.status().as_u16()),
        }),
        Err(error) => Err(Refused::unanswered(error)),
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};

    use super::*;

    /// Responds to requests one by one.
    fn collector(answers: &'static [&'static str]) -> Target {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let target = Target::parse(&format!("http://{}", listener.local_addr().unwrap()));
        std::thread::spawn(move || {
            for answer in answers {
                let (mut client, _) = listener.accept().unwrap();
                let mut head = BufReader::new(client.try_clone().unwrap()).lines();
                while !head.next().unwrap().unwrap().is_empty() {}
                write!(client, "HTTP/1.1 {answer}\r\nContent-Length: 0\r\n\r\n").unwrap();
            }
        });
        target.unwrap()
    }

    #[test]
    fn what_may_pass_is_told_from_what_does_not() {
        let runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = { runtime }.enable_all().build().unwrap();
        let target = collector(&["503 Busy", "400 Bad Request", "200 OK"]);
        let sent = || {
            let sent = runtime.block_on(post_in_time(&target, &Bytes::from_static(b"{}")));
            sent.map_err(|refused| refused.may_pass)
        };
        assert_eq!([sent(), sent(), sent()], [Err(true), Err(false), Ok(())]);
    }

    #[test]
    fn endpoints_are_plain_http_urls() {
        let target = |authority: &str, path: &str| Target {
            authority: authority.to_string(),
            path: path.to_string(),
        };
        for (endpoint, wanted) in [
            (
                "http://127.0.0.1:4318",
                target("127.0.0.1:4318", "/v1/traces"),
            ),
            ("http://otel/", target("otel:4318", "/v1/traces")),
            ("http://[::1]:9/a/", target("[::1]:9", "/a/v1/traces")),
        ] {
            assert_eq!(Target::parse(endpoint), Ok(wanted));
        }
        for wrong in ["", "otel:4318", "https://otel:4318", "http://", "/v1"] {
            assert!(Target::parse(wrong).is_err(), "{wrong}");
        }
    }
}
