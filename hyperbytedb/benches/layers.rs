//! Measures the overhead of the middleware layers by sending the same requests alternately to the full stack and to the
//! bare routes. It measures once over HTTP, which is what a client sees, and once with direct calls, which excludes the
//! cost of the sockets and the client.
//!
//! `cargo bench --workspace --bench layers`
//!
//! With `COST_ONLY=KIND,routes|layers,COUNT`, it sends COUNT requests of one kind and measures no time. Two such runs
//! with different counts under `valgrind --tool=callgrind` give the instruction count per request.

// A bench prints its results, and panics if it cannot run.
#![allow(clippy::print_stdout, clippy::unwrap_used)]

use std::convert::Infallible;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use auth::Identity;
use bytes::Bytes;
use config::Config;
use daemon::sockets::listen;
use daemon::worker::Workers;
use http_body_util::{BodyExt, Full};
use http_server::layers::InFlightRequests;
use http_server::server::{Listeners, Server};
use hyper::body::{Body, Incoming};
use hyper::{Request, Response};
use hyperbytedb::app::{NodeServices, settings, stack};
use hyperbytedb::http::{Admission, Dispatcher, HttpService, RequestParameters, ResponseBody};
use mirror::MirrorStatus;
use services::memory::MemoryPurger;
use tower::{BoxError, Service, ServiceExt};

/// The same allocator as in a node.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const START_TIME: i64 = 1_704_067_200_000_000_000;
/// The number of lines in a large batch, as collectors send them.
const BATCH_LINES: i64 = 5_000;

/// Creates the nth request of a kind.
type RequestFactory = Box<dyn Fn(i64) -> Request<Bytes>>;

/// Sends a request and returns the time until its response is complete.
async fn time_request<S, In, Out>(service: &S, request: Request<In>) -> Duration
where
    S: Service<Request<In>, Response = Response<Out>, Error = Infallible> + Clone,
    Out: Body<Data = Bytes, Error: Into<BoxError>>,
{
    let started = Instant::now();
    let Ok(response) = service.clone().oneshot(request).await;
    let status = response.status();
    let body = response.into_body().collect().await.map_err(Into::into);
    let elapsed = started.elapsed();
    let body = body.unwrap().to_bytes();
    assert!(status.is_success(), "{status}: {body:?}");
    elapsed
}

/// Adds the extensions that the layers would set, for the bare routes.
fn with_admission<B>(request: Request<B>) -> Request<B> {
    let (mut head, body) = request.into_parts();
    let admission = Admission {
        identity: Identity::Server,
        client: hyperbytedb::http::ClientKind::V1,
        parameters: RequestParameters::from_request(&head),
        is_proxied: false,
    };
    head.extensions.insert(admission);
    Request::from_parts(head, body)
}

fn get(path: &str) -> Request<Bytes> {
    with_admission(Request::get(path).body(Bytes::new()).unwrap())
}

fn post(path: &str, body: String) -> Request<Bytes> {
    with_admission(Request::post(path).body(Bytes::from(body)).unwrap())
}

fn lines(first: i64, count: i64) -> String {
    let line = |n: i64| {
        let time = START_TIME + (first + n) * 1_000_000_000;
        format!(
            "cpu,host=h{} usage={}i,idle={}i {time}\n",
            n % 10,
            n % 97,
            n % 89
        )
    };
    (0..count).map(line).collect()
}

fn median_micros(mut times: Vec<Duration>) -> f64 {
    times.sort_unstable();
    times[times.len() / 2].as_secs_f64() * 1e6
}

/// Serves a service on a port of its own and returns the address.
async fn serve(service: HttpService) -> SocketAddr {
    let tcp = listen(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
    let address = tcp.local_addr().unwrap();
    let settings = settings::connections(&Config::default().server, 1_024);
    let server = Server::new(Listeners::from(tcp), &settings).unwrap();
    tokio::spawn(server.run(service, std::future::pending()));
    address
}

/// Calls the routes directly, without any layer except for reading the body.
async fn call_bare_routes(
    routes: Dispatcher,
    request: Request<Incoming>,
) -> Result<Response<ResponseBody>, Infallible> {
    let (head, body) = with_admission(request).into_parts();
    let body = body.collect().await.unwrap().to_bytes();
    routes.oneshot(Request::from_parts(head, body)).await
}

/// A persistent connection.
struct Client {
    stream: TcpStream,
    response: Vec<u8>,
}

impl Client {
    fn connect(address: SocketAddr) -> Self {
        let stream = TcpStream::connect(address).unwrap();
        stream.set_nodelay(true).unwrap();
        let response = Vec::new();
        Self { stream, response }
    }

    fn time_request(&mut self, request: &Request<Bytes>) -> Duration {
        let (method, uri, body) = (request.method(), request.uri(), request.body());
        let length = body.len();
        let mut bytes =
            format!("{method} {uri} HTTP/1.1\r\nhost: h\r\ncontent-length: {length}\r\n\r\n")
                .into_bytes();
        bytes.extend_from_slice(body);
        let started = Instant::now();
        self.stream.write_all(&bytes).unwrap();
        self.response.clear();
        while !self.is_response_complete() {
            let mut chunk = [0; 16 << 10];
            let read_len = self.stream.read(&mut chunk).unwrap();
            assert!(read_len > 0, "{}", String::from_utf8_lossy(&self.response));
            self.response.extend_from_slice(&chunk[..read_len]);
        }
        let elapsed = started.elapsed();
        assert!(self.response.starts_with(b"HTTP/1.1 20"));
        elapsed
    }

    /// Relies on every response in this bench being a 204, a JSON body or a chunked body.
    fn is_response_complete(&self) -> bool {
        let is_empty =
            self.response.starts_with(b"HTTP/1.1 204") && self.response.ends_with(b"\r\n\r\n");
        is_empty || self.response.ends_with(b"}\n") || self.response.ends_with(b"0\r\n\r\n")
    }
}

fn print_row(name: &str, bare: Vec<Duration>, layered: Vec<Duration>) {
    let (bare, layered) = (median_micros(bare), median_micros(layered));
    println!(
        "{name:<42} {bare:>10.1} {layered:>10.1} {:>7.3}",
        layered / bare
    );
}

/// The benchmark cases: a name, the number of request pairs to time, and a factory for the requests.
fn bench_cases() -> [(&'static str, usize, RequestFactory); 6] {
    let query = |select: &str, tags: &str, hours: i64| {
        let end = START_TIME + hours * 3_600_000_000_000;
        format!(
            "/query?db=d&q=SELECT+{select}+FROM+cpu+WHERE+time%3E={START_TIME}+AND+time%3C{end}+{tags}"
        )
    };
    let hour_query = query("max(usage)", "AND+host='h1'+GROUP+BY+time(1m)", 1);
    let day_query = query("mean(usage),mean(idle)", "GROUP+BY+time(10m),host", 24);
    [
        ("ping", 20_000, Box::new(|_| get("/ping"))),
        (
            "values of a tag",
            10_000,
            Box::new(|_| get("/query?db=d&q=SHOW+TAG+VALUES+FROM+cpu+WITH+KEY=host")),
        ),
        (
            "query of one series and an hour",
            10_000,
            Box::new(move |_| get(&hour_query)),
        ),
        (
            "query of ten series and a day",
            1_000,
            Box::new(move |_| get(&day_query)),
        ),
        (
            "write of one line",
            3_000,
            Box::new(|n| post("/write?db=d", lines(n, 1))),
        ),
        (
            "write of 5,000 lines",
            300,
            Box::new(|n| post("/write?db=d", lines(n, BATCH_LINES))),
        ),
    ]
}

/// A configuration with all directories below the given one.
fn config(directory: &std::path::Path) -> Config {
    let mut config = Config::default();
    for (setting, name) in [
        (&mut config.storage.data_dir, "data"),
        (&mut config.storage.meta_dir, "meta"),
        (&mut config.storage.wal_dir, "wal"),
    ] {
        *setting = directory.join(name).to_string_lossy().into_owned();
    }
    config
}

/// Prints the timings but does not assert on their ratio, because timings on a loaded machine are unreliable.
#[tokio::main]
async fn main() {
    let directory = tempfile::tempdir().unwrap();
    let config = config(directory.path());
    observability::tracing::init(&config.tracing()).unwrap();
    daemon::allocator::configure();
    // Run the memory purger, as a node does. It also keeps a timer pending. Without that timer, each write's timeout
    // would become the earliest timer, and registering it would wake a thread.
    let mut workers = Workers::default();
    workers.start(MemoryPurger::default());
    let services = NodeServices::open(&config, storage::Environment::default()).unwrap();
    let routes = services
        .routes(
            &config,
            &mut workers,
            MirrorStatus::default(),
            Default::default(),
        )
        .unwrap();
    let gate = services.gate(&config);
    let full_stack = stack(
        &config,
        InFlightRequests::default(),
        gate.clone(),
        routes.clone(),
    );
    let create_request = post("/query?q=CREATE+DATABASE+d", String::new());
    time_request(&routes, create_request).await;
    time_request(&routes, post("/write?db=d", lines(0, 100_000))).await;
    gate.engine.flush().unwrap();

    if let Ok(spec) = std::env::var("COST_ONLY") {
        let mut spec = spec.split(',');
        let kind = spec.next().unwrap();
        let is_layered = spec.next() == Some("layers");
        let count: i64 = spec.next().unwrap().parse().unwrap();
        let cases = bench_cases();
        let (_, _, make_request) = cases.iter().find(|(name, ..)| *name == kind).unwrap();
        for n in 0..count {
            if is_layered {
                time_request(&full_stack, make_request(n).map(Full::new)).await
            } else {
                time_request(&routes, make_request(n)).await
            };
        }
        return;
    }
    let bare_routes = routes.clone();
    let bare = tower::service_fn(move |request| call_bare_routes(bare_routes.clone(), request));
    let served_stack = stack(&config, InFlightRequests::default(), gate, routes.clone());
    let addresses = [
        serve(HttpService::new(bare)).await,
        serve(HttpService::new(served_stack)).await,
    ];
    println!(
        "{:<42} {:>10} {:>10} {:>7}",
        "median, us", "routes", "layers", "ratio"
    );
    for (name, pair_count, make_request) in bench_cases() {
        let [bare, layered] =
            tokio::task::block_in_place(|| time_over_http(addresses, pair_count, &make_request));
        print_row(&format!("HTTP, {name}"), bare, layered);

        let (mut bare, mut layered) = (Vec::new(), Vec::new());
        for n in 0..pair_count as i64 {
            for variant in [n % 2, (n + 1) % 2] {
                match variant {
                    0 => bare.push(time_request(&routes, make_request(n)).await),
                    _ => layered
                        .push(time_request(&full_stack, make_request(n).map(Full::new)).await),
                }
            }
        }
        print_row(&format!("called, {name}"), bare, layered);
    }
}

/// Alternates between two servers; each goes first in every other pair.
fn time_over_http(
    addresses: [SocketAddr; 2],
    pair_count: usize,
    make_request: &RequestFactory,
) -> [Vec<Duration>; 2] {
    let mut clients = addresses.map(Client::connect);
    let mut times = [Vec::new(), Vec::new()];
    for n in 0..2 * pair_count as i64 {
        let server_index = ((n + n / 2) % 2) as usize;
        times[server_index].push(clients[server_index].time_request(&make_request(n / 2)));
    }
    times
}
