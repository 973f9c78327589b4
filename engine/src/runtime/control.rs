//! The control socket. One thread reads it, so that the process ends when the node goes away, whatever chDB is doing.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender};
use std::{collections::HashMap, thread};

use parking_lot::Mutex;
use sql_protocol::{
    Done, EngineError, EngineMessage, EstimateRows, Event, NodeMessage, OpenScan, Request,
    RowEstimate, Run,
};

use super::process;

pub struct Control {
    socket: UnixStream,
    /// Held while a frame is written.
    sending: Mutex<()>,
    pending: Mutex<PendingScans>,
    /// Only the thread that plans a statement asks for estimates, one at a time.
    estimate_waiter: Mutex<Option<Sender<RowEstimate>>>,
}

#[derive(Default)]
struct PendingScans {
    last_id: u32,
    waiters: HashMap<u32, Sender<OwnedFd>>,
}

impl Control {
    pub fn new(socket: UnixStream) -> Self {
        Self {
            socket,
            sending: Mutex::default(),
            pending: Mutex::default(),
            estimate_waiter: Mutex::default(),
        }
    }

    /// Starts the thread that reads the socket, and returns the statements that arrive.
    pub fn listen(self: &Arc<Self>) -> io::Result<Receiver<Run>> {
        let (runs, receiver) = mpsc::channel();
        let control = self.clone();
        thread::Builder::new()
            .name("control".into())
            .spawn(move || {
                loop {
                    match sql_protocol::receive::<NodeMessage>(&control.socket) {
                        Ok(Some((message, descriptor))) => {
                            control.dispatch(message, descriptor, &runs)
                        }
                        Ok(None) => process::exit(0),
                        Err(error) if error.kind() == io::ErrorKind::ConnectionReset => {
                            process::exit(0)
                        }
                        Err(error) => {
                            process::abort(&format!("cannot read the control socket: {error}"))
                        }
                    }
                }
            })?;
        Ok(receiver)
    }

    fn dispatch(&self, message: NodeMessage, descriptor: Option<OwnedFd>, runs: &Sender<Run>) {
        let is_delivered = match (message.request, descriptor) {
            (Some(Request::Run(run)), _) => runs.send(run).is_ok(),
            (Some(Request::ScanOpened(opened)), Some(socket)) => {
                let waiter = self.pending.lock().waiters.remove(&opened.scan_id);
                waiter.is_some_and(|waiter| waiter.send(socket).is_ok())
            }
            (Some(Request::RowEstimate(estimate)), _) => {
                let waiter = self.estimate_waiter.lock().take();
                waiter.is_some_and(|waiter| waiter.send(estimate).is_ok())
            }
            _ => false,
        };
        if !is_delivered {
            process::abort("the node sent an unexpected message");
        }
    }

    /// Blocks while the node is not reading. Ends the process if the node is gone.
    pub fn send(&self, event: Event) {
        let _sending = self.sending.lock();
        self.write(event);
    }

    /// Ends the start or the statement with an error. No other thread's message follows it.
    pub fn fail_and_exit(&self, error: EngineError) -> ! {
        let _sending = self.sending.lock();
        self.write(Event::Done(Done {
            error: Some(error),
            must_restart: true,
            rows: 0,
        }));
        process::exit(1)
    }

    fn write(&self, event: Event) {
        let message = EngineMessage { event: Some(event) };
        match sql_protocol::send(&self.socket, &message, None) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => process::exit(0),
            Err(error) => process::abort(&format!("cannot write to the control socket: {error}")),
        }
    }

    /// Sends the request, and waits for the node's estimate.
    pub fn estimate_rows(&self, request: EstimateRows) -> io::Result<RowEstimate> {
        let (waiter, estimate) = mpsc::channel();
        *self.estimate_waiter.lock() = Some(waiter);
        self.send(Event::EstimateRows(request));
        estimate.recv().map_err(io::Error::other)
    }

    /// Gives the request an id, sends it, and waits for the socket that carries the rows.
    pub fn open_scan(&self, mut request: OpenScan) -> io::Result<UnixStream> {
        let (waiter, socket) = mpsc::channel();
        {
            let mut pending = self.pending.lock();
            pending.last_id = pending.last_id.wrapping_add(1);
            request.scan_id = pending.last_id;
            pending.waiters.insert(request.scan_id, waiter);
        }
        self.send(Event::OpenScan(request));
        socket
            .recv()
            .map(UnixStream::from)
            .map_err(io::Error::other)
    }
}
