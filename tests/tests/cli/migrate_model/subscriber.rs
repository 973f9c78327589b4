//! A mock subscription destination, standing in for a service such as Kapacitor. It records the lines that nodes
//! deliver.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

type Lines = Mutex<Vec<String>>;

#[derive(Debug)]
pub struct Subscriber {
    address: String,
    lines: Arc<Lines>,
}

impl Subscriber {
    pub fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let lines = Arc::new(Lines::default());
        let weak_lines = Arc::downgrade(&lines);
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let Some(lines) = weak_lines.upgrade() else {
                    return;
                };
                // Errors are expected, because a connection breaks when the sending server is killed.
                thread::spawn(move || serve(&stream, &lines).is_ok());
            }
        });
        Self { address, lines }
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// All lines that did not come from InfluxDB.
    pub fn lines_from_nodes(&self) -> Vec<String> {
        self.lines.lock().unwrap().clone()
    }
}

impl Drop for Subscriber {
    fn drop(&mut self) {
        self.lines = Arc::default();
        // Wakes the accept loop, which then ends.
        let _connection = TcpStream::connect(&self.address);
    }
}

fn serve(mut stream: &TcpStream, lines: &Lines) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if reader.read_line(&mut head)? == 0 {
                return Ok(());
            }
        }
        let head = head.to_lowercase();
        let header = |name: &str| head.lines().find_map(|line| line.strip_prefix(name));
        let length = header("content-length: ").map_or(0, |length| length.parse().unwrap());
        let mut body = vec![0; length];
        reader.read_exact(&mut body)?;
        if header("user-agent: ") != Some("influxdbclient") {
            let body = String::from_utf8_lossy(&body);
            lines.lock().unwrap().extend(body.lines().map(String::from));
        }
        stream.write_all(b"HTTP/1.1 204 No Content\r\n\r\n")?;
    }
}
