//! The load generator of `make bench`. It sends the lines of a file as writes over a fixed number of connections and
//! prints the measurements as JSON. Each connection waits for a response before it sends its next request.
//!
//!     bench-client URL FILE CONNECTIONS LINES [gzip]   POST, LINES lines of FILE per request
//!     bench-client URL - CONNECTIONS REQUESTS          GET, to measure the limit of the client itself
//!     bench-client URL FILE CONNECTIONS 1 paths        GET each line of FILE; accepts gzip and decompresses it
//!
//! Requests are created before the measurement starts. The output includes the client's CPU time, which shows whether
//! the client or the server was the bottleneck.

use std::error::Error;
use std::fs;
use std::io::{BufRead, BufReader, IoSlice, Read, Write};
use std::net::TcpStream;
use std::process::ExitCode;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Barrier, Mutex};
use std::time::{Duration, Instant};

use flate2::Compression;
use flate2::bufread::GzDecoder;
use flate2::write::GzEncoder;
use serde_json::json;

type BoxResult<T> = Result<T, Box<dyn Error + Send + Sync>>;

/// The run fails if a response takes longer than this.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(120);
/// The unit of CPU time in Linux.
const TICKS_PER_SECOND: f64 = 100.0;

/// The requests to send, and their target.
struct Workload {
    authority: String,
    /// The head and body of each request.
    requests: Vec<(String, Vec<u8>)>,
    next_request: AtomicUsize,
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let result = run(&arguments).map(|report| writeln!(std::io::stdout(), "{report}"));
    match result {
        Ok(Ok(())) => ExitCode::SUCCESS,
        Ok(Err(_closed)) => ExitCode::FAILURE,
        Err(error) => {
            let _ignored = writeln!(std::io::stderr(), "bench-client: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &[String]) -> BoxResult<String> {
    let [url, file, connections, count, rest @ ..] = arguments else {
        return Err(
            "usage: bench-client URL FILE|- CONNECTIONS LINES|REQUESTS [gzip|paths]".into(),
        );
    };
    let (connections, count): (usize, usize) = (connections.parse()?, count.parse()?);
    let text = if file == "-" {
        Vec::new()
    } else {
        fs::read(file)?
    };
    let lines = text.iter().filter(|byte| **byte == b'\n').count();
    let address = url
        .strip_prefix("http://")
        .ok_or("the URL is not http://")?;
    let (authority, path) = address.split_once('/').unwrap_or((address, ""));
    let build_request = |request_line: &str, header: &str, body: Vec<u8>| {
        let length = body.len();
        (
            format!(
                "{request_line} HTTP/1.1\r\nHost: {authority}\r\nContent-Length: {length}\r\n{header}\r\n"
            ),
            body,
        )
    };
    let requests: Vec<(String, Vec<u8>)> = match rest.first().map(String::as_str) {
        _ if file == "-" => vec![build_request(&format!("GET /{path}"), "", Vec::new()); count],
        Some("paths") => {
            let get = |path| {
                build_request(
                    &format!("GET {path}"),
                    "Accept-Encoding: gzip\r\n",
                    Vec::new(),
                )
            };
            str::from_utf8(&text)?.lines().map(get).collect()
        }
        mode => {
            let gzip = mode == Some("gzip");
            let header = if gzip {
                "Content-Encoding: gzip\r\n"
            } else {
                ""
            };
            let post = |body| build_request(&format!("POST /{path}"), header, body);
            split_into_bodies(&text, count, gzip)?
                .into_iter()
                .map(post)
                .collect()
        }
    };
    drop(text);
    let bytes: usize = requests.iter().map(|(_, body)| body.len()).sum();
    let workload = Workload {
        authority: authority.to_string(),
        requests,
        next_request: AtomicUsize::new(0),
    };
    let (seconds, client_cpu_seconds, mut latencies) = send_all(&workload, connections)?;
    latencies.sort_unstable();
    let latency_ms = |quantile: f64| {
        let index = (latencies.len().saturating_sub(1)) as f64 * quantile;
        latencies
            .get(index as usize)
            .map(|latency| latency.as_secs_f64() * 1e3)
    };
    let report = json!({
        "seconds": seconds,
        "requests": workload.requests.len(),
        "lines": lines,
        "bytes": bytes,
        "p50_ms": latency_ms(0.5),
        "p99_ms": latency_ms(0.99),
        "client_cpu_seconds": client_cpu_seconds,
    });
    Ok(report.to_string())
}

/// Splits the text into bodies of `lines` lines.
fn split_into_bodies(text: &[u8], lines: usize, gzip: bool) -> BoxResult<Vec<Vec<u8>>> {
    let mut bodies = Vec::new();
    let mut rest = text;
    while !rest.is_empty() {
        let mut newlines = rest.iter().enumerate().filter(|(_, byte)| **byte == b'\n');
        let end = newlines
            .nth(lines.max(1) - 1)
            .map_or(rest.len(), |(offset, _)| offset + 1);
        let (body, tail) = rest.split_at(end);
        rest = tail;
        bodies.push(if gzip {
            let mut encoder = GzEncoder::new(Vec::new(), Compression::new(6));
            encoder.write_all(body)?;
            encoder.finish()?
        } else {
            body.to_vec()
        });
    }
    Ok(bodies)
}

/// Sends all bodies. Returns the elapsed seconds, the client's CPU seconds and the latency of each response.
fn send_all(workload: &Workload, connections: usize) -> BoxResult<(f64, f64, Vec<Duration>)> {
    let latencies = Mutex::new(Vec::with_capacity(workload.requests.len()));
    let failure: Mutex<Option<Box<dyn Error + Send + Sync>>> = Mutex::new(None);
    let ready = Barrier::new(connections + 1);
    let mut streams = Vec::new();
    for _ in 0..connections {
        let stream = TcpStream::connect(&workload.authority)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(RESPONSE_TIMEOUT))?;
        stream.set_write_timeout(Some(RESPONSE_TIMEOUT))?;
        streams.push(stream);
    }
    let cpu_before = cpu_seconds()?;
    let start = std::thread::scope(|scope| {
        for stream in streams {
            scope.spawn(|| {
                ready.wait();
                let mut thread_latencies = Vec::new();
                if let Err(error) = send_on_connection(workload, stream, &mut thread_latencies) {
                    *failure
                        .lock()
                        .unwrap_or_else(|poisoned| poisoned.into_inner()) = Some(error);
                }
                let mut all_latencies = latencies
                    .lock()
                    .unwrap_or_else(|poisoned| poisoned.into_inner());
                all_latencies.extend(thread_latencies);
            });
        }
        ready.wait();
        Instant::now()
    });
    let seconds = start.elapsed().as_secs_f64();
    let cpu = cpu_seconds()? - cpu_before;
    match failure
        .into_inner()
        .unwrap_or_else(|poisoned| poisoned.into_inner())
    {
        Some(error) => Err(error),
        None => Ok((
            seconds,
            cpu,
            latencies
                .into_inner()
                .unwrap_or_else(|poisoned| poisoned.into_inner()),
        )),
    }
}

/// Sends bodies over one connection until none are left.
fn send_on_connection(
    workload: &Workload,
    stream: TcpStream,
    latencies: &mut Vec<Duration>,
) -> BoxResult<()> {
    let mut reader = BufReader::new(stream.try_clone()?);
    let mut writer = stream;
    while let Some((head, body)) = workload
        .requests
        .get(workload.next_request.fetch_add(1, Ordering::Relaxed))
    {
        let start = Instant::now();
        // Small requests are sent in one TCP segment, like those of real clients.
        let sent = writer.write_vectored(&[IoSlice::new(head.as_bytes()), IoSlice::new(body)])?;
        if sent < head.len() {
            writer.write_all(&head.as_bytes()[sent..])?;
            writer.write_all(body)?;
        } else {
            writer.write_all(&body[sent - head.len()..])?;
        }
        read_response(&mut reader)?;
        latencies.push(start.elapsed());
    }
    Ok(())
}

/// Reads a whole response; fails unless its status is 2xx.
fn read_response(reader: &mut BufReader<TcpStream>) -> BoxResult<()> {
    let mut line = String::new();
    let mut status = String::new();
    let (mut length, mut is_chunked, mut is_gzip) = (0, false, false);
    loop {
        line.clear();
        if reader.read_line(&mut line)? == 0 {
            return Err("the server closed the connection".into());
        }
        let trimmed = line.trim_end();
        if status.is_empty() {
            status = trimmed.to_string();
        } else if trimmed.is_empty() {
            break;
        } else if let Some((name, value)) = trimmed.split_once(':') {
            match name.to_ascii_lowercase().as_str() {
                "content-length" => length = value.trim().parse()?,
                "transfer-encoding" => is_chunked = value.trim().eq_ignore_ascii_case("chunked"),
                "content-encoding" => is_gzip = value.trim() == "gzip",
                _ => {}
            }
        }
    }
    let body = if is_chunked {
        read_chunks(reader)?
    } else {
        let mut body = vec![0; length];
        reader.read_exact(&mut body)?;
        body
    };
    if is_gzip {
        std::io::copy(&mut GzDecoder::new(&body[..]), &mut std::io::sink())?;
    }
    if status
        .split(' ')
        .nth(1)
        .is_some_and(|code| code.starts_with('2'))
    {
        return Ok(());
    }
    Err(format!("{status}: {}", String::from_utf8_lossy(&body)).into())
}

/// Reads a chunked body, which InfluxDB uses for query results.
fn read_chunks(reader: &mut impl BufRead) -> BoxResult<Vec<u8>> {
    let (mut body, mut line) = (Vec::new(), String::new());
    loop {
        line.clear();
        reader.read_line(&mut line)?;
        let length = usize::from_str_radix(line.trim_end(), 16)?;
        let start = body.len();
        body.resize(start + length, 0);
        reader.read_exact(&mut body[start..])?;
        // The line break after each chunk.
        line.clear();
        reader.read_line(&mut line)?;
        if length == 0 {
            return Ok(body);
        }
    }
}

/// The user and system CPU time of this process.
fn cpu_seconds() -> BoxResult<f64> {
    let stat = fs::read_to_string("/proc/self/stat")?;
    // Skip the program name. It is in parentheses and may contain any character, so look for the last `)`.
    let fields = stat.rsplit_once(')').map_or("", |(_, rest)| rest);
    let ticks = fields.split_ascii_whitespace().skip(11).take(2);
    let ticks: f64 = ticks.filter_map(|field| field.parse::<f64>().ok()).sum();
    Ok(ticks / TICKS_PER_SECOND)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_chunks_stops_at_end_of_body() {
        let mut input: &[u8] = b"3\r\na\nb\r\nA\r\n0123456789\r\n0\r\n\r\nHTTP";
        assert_eq!(read_chunks(&mut input).unwrap(), b"a\nb0123456789");
        assert_eq!(input, b"HTTP");
    }

    #[test]
    fn bodies_are_split_at_line_boundaries() {
        let text = b"a 1\nb 2\nc 3\nd 4\ne 5";
        let bodies = split_into_bodies(text, 2, false).unwrap();
        assert_eq!(bodies.concat(), text);
        let lengths: Vec<usize> = bodies.iter().map(Vec::len).collect();
        assert_eq!(lengths, [8, 8, 3]);
    }
}
