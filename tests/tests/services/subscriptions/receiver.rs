//! A destination that records what it receives and responds as the test says.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Condvar, Mutex};

use process_tests::wait;

/// A request that was answered with 204.
#[derive(Debug, Clone)]
pub struct AcceptedRequest {
    /// The path and query.
    pub target: String,
    /// The timestamp of each line, by which the tests tell points apart.
    pub times: Vec<u64>,
}

#[derive(Default)]
struct ReceiverState {
    status: u16,
    is_paused: bool,
    is_dropped: bool,
    accepted: Vec<AcceptedRequest>,
}

#[derive(Default)]
struct SharedState {
    state: Mutex<ReceiverState>,
    resumed: Condvar,
}

/// An HTTP server, which stops on drop.
pub struct Receiver {
    pub url: String,
    shared: Arc<SharedState>,
}

impl Receiver {
    pub fn start(status: u16) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let receiver = Self {
            url: format!("http://{}", listener.local_addr().unwrap()),
            shared: Arc::default(),
        };
        receiver.set_status(status);
        let shared = receiver.shared.clone();
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                if shared.state.lock().unwrap().is_dropped {
                    return;
                }
                let shared = shared.clone();
                // A connection ends with an error when the node closes it.
                std::thread::spawn(move || serve(&shared, client).is_ok());
            }
        });
        receiver
    }

    pub fn set_status(&self, status: u16) {
        self.shared.state.lock().unwrap().status = status;
    }

    /// Holds back all responses while set.
    pub fn pause(&self, is_paused: bool) {
        self.shared.state.lock().unwrap().is_paused = is_paused;
        self.shared.resumed.notify_all();
    }

    pub fn accepted(&self) -> Vec<AcceptedRequest> {
        self.shared.state.lock().unwrap().accepted.clone()
    }

    /// The timestamps of all accepted points, in the order of their arrival.
    pub fn times(&self) -> Vec<u64> {
        let requests = self.accepted().into_iter();
        requests.flat_map(|request| request.times).collect()
    }

    pub fn wait_for(&self, time: u64) {
        wait::until(&format!("point {time} arrives"), || {
            self.times().contains(&time).then_some(())
        });
    }
}

impl Drop for Receiver {
    fn drop(&mut self) {
        self.shared.state.lock().unwrap().is_dropped = true;
        self.pause(false);
        // Unblocks the accept loop.
        let _ignored = TcpStream::connect(self.url.trim_start_matches("http://"));
    }
}

fn serve(shared: &SharedState, client: TcpStream) -> io::Result<()> {
    let mut client = BufReader::new(client);
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if client.read_line(&mut head)? == 0 {
                return Ok(());
            }
        }
        let mut headers = head.lines();
        let length = headers.find_map(|line| line.strip_prefix("content-length: "));
        let mut body = vec![0; length.unwrap().parse().unwrap()];
        client.read_exact(&mut body)?;
        let state = shared.state.lock().unwrap();
        let resumed = shared.resumed.wait_while(state, |state| state.is_paused);
        let mut state = resumed.unwrap();
        let status = state.status;
        if status == 204 {
            let time = |line: &str| line.rsplit(' ').next().unwrap().parse().unwrap();
            state.accepted.push(AcceptedRequest {
                target: head.split(' ').nth(1).unwrap().to_string(),
                times: String::from_utf8(body).unwrap().lines().map(time).collect(),
            });
        }
        drop(state);
        let response = format!("HTTP/1.1 {status} Status\r\nContent-Length: 0\r\n\r\n");
        client.get_mut().write_all(response.as_bytes())?;
    }
}
