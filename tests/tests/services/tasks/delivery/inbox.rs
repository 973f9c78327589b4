//! A receiver whose answers the test chooses.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use process_tests::wait;
use serde_json::json;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Answer {
    Status(u16),
    /// A status, and the value of `Retry-After`.
    Later(u16, &'static str),
    /// A status, and the value of `Location`.
    Redirect(u16, &'static str),
    /// Closes the connection at once.
    Close,
    /// Waits until the node closes the connection.
    Hang,
}

#[derive(Debug, Clone)]
pub struct Received {
    /// The request line and the headers.
    pub head: String,
    pub body: String,
    pub time: Instant,
}

/// Gets the body, and the number of earlier requests with the same one.
type Choice = dyn Fn(&str, usize) -> Answer + Send + Sync;

pub struct Inbox {
    pub url: String,
    requests: Arc<Mutex<Vec<Received>>>,
}

impl Inbox {
    pub fn accepting() -> Self {
        Self::start(|_, _| Answer::Status(200))
    }

    pub fn start(choose: impl Fn(&str, usize) -> Answer + Send + Sync + 'static) -> Self {
        Self::start_at("127.0.0.1:0", choose)
    }

    pub fn start_at(
        address: &str,
        choose: impl Fn(&str, usize) -> Answer + Send + Sync + 'static,
    ) -> Self {
        let listener = TcpListener::bind(address).unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let requests = Arc::<Mutex<Vec<Received>>>::default();
        let choose: Arc<Choice> = Arc::new(choose);

        let shared = requests.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let requests = shared.clone();
                let choose = choose.clone();
                // The node resets its connections, so errors are normal.
                std::thread::spawn(move || serve(&stream, &requests, &*choose));
            }
        });
        Self { url, requests }
    }

    /// The value for `notifications.allowed_origins`.
    pub fn origins(&self) -> String {
        json!([self.url]).to_string()
    }

    pub fn requests(&self) -> Vec<Received> {
        self.requests.lock().unwrap().clone()
    }

    pub fn bodies(&self) -> Vec<String> {
        let requests = self.requests().into_iter();
        requests.map(|request| request.body).collect()
    }

    pub fn wait_for(&self, count: usize) -> Vec<String> {
        wait::until(&format!("{count} requests"), || {
            Some(self.bodies()).filter(|bodies| bodies.len() >= count)
        })
    }
}

fn serve(
    mut stream: &TcpStream,
    requests: &Mutex<Vec<Received>>,
    choose: &Choice,
) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if reader.read_line(&mut head)? == 0 {
            return Ok(());
        }
    }
    let length = head
        .lines()
        .find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut body = String::new();
    reader.take(length.unwrap_or(0)).read_to_string(&mut body)?;

    let earlier = {
        let mut requests = requests.lock().unwrap();
        let earlier = requests.iter().filter(|other| other.body == body).count();
        requests.push(Received {
            head,
            body: body.clone(),
            time: Instant::now(),
        });
        earlier
    };

    let response = match choose(&body, earlier) {
        Answer::Status(status) => format!("HTTP/1.1 {status} X\r\n\r\n"),
        Answer::Redirect(status, location) => {
            format!("HTTP/1.1 {status} X\r\nlocation: {location}\r\n\r\n")
        }
        Answer::Later(status, when) => {
            format!("HTTP/1.1 {status} X\r\nretry-after: {when}\r\n\r\n")
        }
        Answer::Close => return Ok(()),
        Answer::Hang => return stream.read_to_end(&mut Vec::new()).map(drop),
    };
    stream.write_all(response.as_bytes())
}
