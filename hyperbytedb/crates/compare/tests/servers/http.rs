//! Real servers behind the traits of an examination.

use std::io::Cursor;
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use compare::examine::{NoReply, Server, Surroundings};
use compare::request::{Reply, Request};
use process_tests::Client;
use ureq::SendBody;

/// A server that is reached over HTTP.
pub struct Http(pub Client);

impl Server for Http {
    fn ask(&mut self, request: &Request) -> Result<Reply, NoReply> {
        let is_chunked =
            |(name, _): &&(String, String)| name.eq_ignore_ascii_case("transfer-encoding");
        let headers: Vec<(&str, &str)> = request
            .headers
            .iter()
            .filter(|header| !is_chunked(header))
            .map(|(name, value)| (name.as_str(), value.as_str()))
            .collect();
        let began = Instant::now();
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
        let reply = reply.map_err(|error| NoReply::Silent(error.to_string()))?;
        let text = |value: &[u8]| String::from_utf8_lossy(value).into_owned();
        let headers = reply.headers.iter();
        Ok(Reply {
            status: reply.status,
            headers: headers
                .map(|(name, value)| (name.to_string(), text(value.as_bytes())))
                .collect(),
            body: reply.body,
            took: began.elapsed(),
        })
    }
}

/// The clock of this machine.
pub struct Wall;

impl Surroundings for Wall {
    fn now(&self) -> i64 {
        let now = SystemTime::UNIX_EPOCH.elapsed().expect("a time after 1970");
        i64::try_from(now.as_nanos()).expect("a time before 2262")
    }

    fn wait(&mut self, time: Duration) {
        thread::sleep(time);
    }
}
