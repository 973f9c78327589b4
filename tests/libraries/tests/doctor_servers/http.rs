//! Implements the `Server` and `Environment` traits with real HTTP servers and the system clock.

use std::io::Cursor;
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use doctor::examine::{Environment, RequestFailure, Server};
use doctor::request::{Request, Response};
use process_tests::Client;
use ureq::SendBody;

/// A server that is reached over HTTP.
pub struct HttpServer(pub Client);

impl Server for HttpServer {
    fn send(&mut self, request: &Request) -> Result<Response, RequestFailure> {
        let is_chunked =
            |(name, _): &&(String, String)| name.eq_ignore_ascii_case("transfer-encoding");
        let headers: Vec<(&str, &str)> = request
            .headers
            .iter()
            .filter(|header| !is_chunked(header))
            .map(|(name, value)| (name.as_str(), value.as_str()))
            .collect();
        let started = Instant::now();
        let reply = match request.headers.iter().find(is_chunked) {
            Some(_) => {
                let body = SendBody::from_owned_reader(Cursor::new(request.body.clone()));
                self.0
                    .send(&request.method, &request.target, &headers, body)
            }
            None if request.method == "GET" => self.0.send("GET", &request.target, &headers, ()),
            None => self.0.send(
                &request.method,
                &request.target,
                &headers,
                &request.body[..],
            ),
        };
        let reply = reply.map_err(|error| RequestFailure::NoResponse(error.to_string()))?;
        let to_text = |value: &[u8]| String::from_utf8_lossy(value).into_owned();
        let headers = reply.headers.iter();
        Ok(Response {
            status: reply.status,
            headers: headers
                .map(|(name, value)| (name.to_string(), to_text(value.as_bytes())))
                .collect(),
            body: reply.body,
            elapsed: started.elapsed(),
        })
    }
}

/// The clock of this machine.
pub struct SystemClock;

impl Environment for SystemClock {
    fn now(&self) -> i64 {
        let now = SystemTime::UNIX_EPOCH.elapsed().expect("a time after 1970");
        i64::try_from(now.as_nanos()).expect("a time before 2262")
    }

    fn sleep(&mut self, duration: Duration) {
        thread::sleep(duration);
    }
}
