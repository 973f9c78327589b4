//! An HTTP proxy that fails like a cloud service.

use std::io::{BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use crate::random::SeededRng;

/// The time that a stalled connection stays open, unless the client gives up earlier.
const STALL_DURATION: Duration = Duration::from_secs(8);
const MAX_HEAD_BYTES: usize = 64 << 10;

/// The status with which an interceptor answers as a node that lacks a route. Its second line is a header of every node.
pub const NOT_FOUND_ON_NODE: &str = "404 Not Found\r\nX-Influxdb-Build: OSS";

/// The fault to inject into a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum HttpFault {
    None,
    /// Responds with this status and does not forward the request.
    Reject(&'static str),
    /// Forwards the request but drops the response.
    DropResponse,
    /// Closes the connection after this many bytes of the response.
    Truncate(usize),
    Delay(Duration),
    /// Sends nothing and keeps the connection open.
    Stall,
}

/// Gets the head and body of a request, and may return a status and a body to respond with instead of the service.
type Interceptor = dyn Fn(&str, &[u8]) -> Option<(&'static str, &'static str)> + Send + Sync;

struct ProxyState {
    target: String,
    interceptor: Box<Interceptor>,
    rng: Mutex<SeededRng>,
    faults_enabled: AtomicBool,
    is_down: AtomicBool,
    lists_blocked: AtomicBool,
    stopping: AtomicBool,
    requests: AtomicU64,
    failed: AtomicU64,
}

/// Forwards requests until it is dropped.
pub struct HttpFaultProxy {
    address: String,
    shared: Arc<ProxyState>,
}

impl HttpFaultProxy {
    /// Starts a proxy for the service at `target` (host and port). Faults are initially disabled. The seed determines
    /// which faults are injected.
    #[must_use]
    pub fn start(target: &str, seed: u64) -> Self {
        Self::with_interceptor(target, seed, Box::new(|_, _| None))
    }

    /// Like [`HttpFaultProxy::start`], but shows every request to `interceptor` first.
    #[must_use]
    pub fn with_interceptor(target: &str, seed: u64, interceptor: Box<Interceptor>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("an address for the proxy");
        let address = listener.local_addr().expect("its address").to_string();
        let shared = Arc::new(ProxyState {
            target: target.to_string(),
            interceptor,
            rng: Mutex::new(SeededRng::new(seed)),
            faults_enabled: AtomicBool::new(false),
            is_down: AtomicBool::new(false),
            lists_blocked: AtomicBool::new(false),
            stopping: AtomicBool::new(false),
            requests: AtomicU64::new(0),
            failed: AtomicU64::new(0),
        });
        let listener_state = shared.clone();
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                if listener_state.stopping.load(Ordering::SeqCst) {
                    return;
                }
                let shared = listener_state.clone();
                // Broken connections are expected here.
                thread::spawn(move || serve(&shared, &client).is_ok());
            }
        });
        Self { address, shared }
    }

    #[must_use]
    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Turns faults on or off. They affect about one request in three.
    pub fn enable_faults(&self, enabled: bool) {
        self.shared.faults_enabled.store(enabled, Ordering::SeqCst);
    }

    /// Rejects all requests with 503 while set.
    pub fn set_outage(&self, outage: bool) {
        self.shared.is_down.store(outage, Ordering::SeqCst);
    }

    /// Holds back all object listings while set.
    pub fn block_lists(&self, blocked: bool) {
        self.shared.lists_blocked.store(blocked, Ordering::SeqCst);
    }

    /// The total number of requests, and the number with an injected fault.
    #[must_use]
    pub fn counts(&self) -> (u64, u64) {
        let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        (count(&self.shared.requests), count(&self.shared.failed))
    }
}

impl Drop for HttpFaultProxy {
    fn drop(&mut self) {
        self.shared.stopping.store(true, Ordering::SeqCst);
        self.block_lists(false);
        // Unblocks the accept loop.
        let _ignored = TcpStream::connect(&self.address);
    }
}

impl ProxyState {
    fn next_fault(&self) -> HttpFault {
        self.requests.fetch_add(1, Ordering::Relaxed);
        if self.is_down.load(Ordering::SeqCst) {
            return HttpFault::Reject("503 Service Unavailable");
        }
        if !self.faults_enabled.load(Ordering::SeqCst) {
            return HttpFault::None;
        }
        let mut rng = self.rng.lock().unwrap_or_else(PoisonError::into_inner);
        let fault = match rng.below(40) {
            0..=2 => HttpFault::Reject("503 Slow Down"),
            3..=4 => HttpFault::Reject("500 Internal Server Error"),
            5 => HttpFault::Reject("429 Too Many Requests"),
            6..=7 => HttpFault::DropResponse,
            8..=10 => HttpFault::Truncate(rng.below(2000)),
            11..=14 => HttpFault::Delay(Duration::from_millis(rng.between(30, 1500))),
            15 => HttpFault::Stall,
            _ => HttpFault::None,
        };
        let is_fault = u64::from(fault != HttpFault::None);
        self.failed.fetch_add(is_fault, Ordering::Relaxed);
        fault
    }
}

/// The head and body of a request.
struct RawRequest {
    head: String,
    body: Vec<u8>,
}

fn header<'a>(head: &'a str, name: &str) -> Option<&'a str> {
    head.lines().find_map(|line| {
        let (key, value) = line.split_once(':')?;
        key.eq_ignore_ascii_case(name).then_some(value.trim())
    })
}

/// Returns `None` if the client has closed its connection.
fn read_request(mut client: &TcpStream) -> std::io::Result<Option<RawRequest>> {
    let mut reader = BufReader::new(client);
    let mut head = Vec::new();
    let mut byte = [0];
    while !head.ends_with(b"\r\n\r\n") {
        if reader.read(&mut byte)? == 0 || head.len() > MAX_HEAD_BYTES {
            return Ok(None);
        }
        head.push(byte[0]);
    }
    let head = String::from_utf8_lossy(&head).into_owned();
    if header(&head, "expect").is_some() {
        client.write_all(b"HTTP/1.1 100 Continue\r\n\r\n")?;
    }
    let length = header(&head, "content-length").and_then(|length| length.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    reader.read_exact(&mut body)?;
    Ok(Some(RawRequest { head, body }))
}

/// Returns the whole response of the service.
fn forward(target: &str, request: &RawRequest) -> std::io::Result<Vec<u8>> {
    let mut service = TcpStream::connect(target)?;
    let is_dropped_header = |line: &&str| {
        let name = line.split(':').next().unwrap_or_default();
        name.eq_ignore_ascii_case("connection") || name.eq_ignore_ascii_case("expect")
    };
    let lines = request.head.trim_end().split("\r\n");
    let kept: Vec<&str> = lines.filter(|line| !is_dropped_header(line)).collect();
    let head = kept.join("\r\n") + "\r\nConnection: close\r\n\r\n";
    service.write_all(head.as_bytes())?;
    service.write_all(&request.body)?;
    let mut response = Vec::new();
    service.read_to_end(&mut response)?;
    Ok(response)
}

/// Handles one request and closes the connection, so that the client has to reconnect for its next request.
fn serve(shared: &ProxyState, mut client: &TcpStream) -> std::io::Result<()> {
    let Some(request) = read_request(client)? else {
        return Ok(());
    };
    if let Some((status, body)) = (shared.interceptor)(&request.head, &request.body) {
        let length = body.len();
        let head = format!("HTTP/1.1 {status}\r\nContent-Length: {length}\r\nConnection: close");
        return write!(client, "{head}\r\n\r\n{body}");
    }
    let is_list = request.head.contains("list-type=2");
    while is_list && shared.lists_blocked.load(Ordering::SeqCst) {
        thread::sleep(Duration::from_millis(5));
    }
    match shared.next_fault() {
        HttpFault::None => client.write_all(&forward(&shared.target, &request)?)?,
        HttpFault::Reject(status) => {
            let code = status.split_once(' ').map_or("", |(_, text)| text);
            let code = code.replace(' ', "");
            let body = format!("<Error><Code>{code}</Code><Message>no</Message></Error>");
            write!(
                client,
                "HTTP/1.1 {status}\r\nContent-Type: application/xml\r\nContent-Length: {}\r\n\
                 Connection: close\r\n\r\n{body}",
                body.len()
            )?;
        }
        HttpFault::DropResponse => drop(forward(&shared.target, &request)?),
        HttpFault::Truncate(bytes) => {
            let response = forward(&shared.target, &request)?;
            client.write_all(&response[..bytes.min(response.len())])?;
        }
        HttpFault::Delay(delay) => {
            thread::sleep(delay);
            client.write_all(&forward(&shared.target, &request)?)?;
        }
        HttpFault::Stall => thread::sleep(STALL_DURATION),
    }
    client.shutdown(Shutdown::Both)
}
