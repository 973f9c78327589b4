//! The replicator's sockets, implemented on the simulated network, and the firewalls between the machines.

use std::collections::BTreeSet;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use parking_lot::Mutex;
use proto::config::REPLICATOR_PORT;
use replicator::sockets::{IoFuture, Listener, Sockets, Stream};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use turmoil::net::{TcpListener, TcpStream};

pub const DATABASE_PORT: u16 = 8086;
/// A refusal takes a round trip. Without it, a caller that tries again at once would keep simulated time from passing.
const REFUSAL_DELAY: Duration = Duration::from_millis(10);

/// Points travel to the database's port, and heartbeats and Raft's messages to the replicator's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ports {
    Database,
    Replicator,
    Both,
}

impl Ports {
    fn numbers(self) -> &'static [u16] {
        match self {
            Self::Database => &[DATABASE_PORT],
            Self::Replicator => &[REPLICATOR_PORT],
            Self::Both => &[DATABASE_PORT, REPLICATOR_PORT],
        }
    }
}

/// The connections that one machine opens to one port.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Route {
    caller: String,
    host: String,
    port: u16,
}

/// The routes that are blocked. Unlike a partition, a firewall lets the connections of the other side work.
#[derive(Clone, Default)]
pub struct Firewall(Arc<Mutex<BTreeSet<Route>>>);

impl Firewall {
    /// Refuses new connections from `caller` to `host`, and ends the existing ones at their next read or write.
    pub fn block(&self, caller: &str, host: &str, ports: Ports) {
        let routes = ports.numbers().iter().map(|port| Route {
            caller: caller.to_string(),
            host: host.to_string(),
            port: *port,
        });
        self.0.lock().extend(routes);
    }

    pub fn open(&self) {
        self.0.lock().clear();
    }

    fn is_blocked(&self, route: &Route) -> bool {
        self.0.lock().contains(route)
    }
}

/// The simulation's network, as one machine sees it.
#[derive(Clone)]
pub struct SimulatedSockets {
    pub host: String,
    pub firewall: Firewall,
}

struct SimulatedListener(TcpListener);

/// The caller's end of a connection. No data passes in either direction unless this end reads or writes it.
struct OutgoingStream {
    stream: TcpStream,
    route: Route,
    firewall: Firewall,
}

fn split_host_port(address: &str) -> (&str, u16) {
    let (host, port) = address.rsplit_once(':').unwrap();
    (host, port.parse().unwrap())
}

impl Listener for SimulatedListener {
    fn accept(&self) -> IoFuture<'_, (Stream, String)> {
        Box::pin(async {
            let (stream, remote_addr) = self.0.accept().await?;
            Ok((Box::new(stream) as Stream, remote_addr.to_string()))
        })
    }
}

impl Sockets for SimulatedSockets {
    fn listen<'a>(&'a self, address: &'a str) -> IoFuture<'a, Box<dyn Listener>> {
        Box::pin(async move {
            let listener = TcpListener::bind(("0.0.0.0", split_host_port(address).1)).await?;
            Ok(Box::new(SimulatedListener(listener)) as Box<dyn Listener>)
        })
    }

    fn connect<'a>(&'a self, address: &'a str) -> IoFuture<'a, Stream> {
        Box::pin(async move {
            let (host, port) = split_host_port(address);
            let route = Route {
                caller: self.host.clone(),
                host: host.to_string(),
                port,
            };
            if self.firewall.is_blocked(&route) {
                tokio::time::sleep(REFUSAL_DELAY).await;
                return Err(io::ErrorKind::ConnectionRefused.into());
            }

            Ok(Box::new(OutgoingStream {
                stream: TcpStream::connect((host, port)).await?,
                route,
                firewall: self.firewall.clone(),
            }) as Stream)
        })
    }
}

impl OutgoingStream {
    fn unless_blocked(&mut self) -> io::Result<Pin<&mut TcpStream>> {
        if self.firewall.is_blocked(&self.route) {
            return Err(io::ErrorKind::ConnectionReset.into());
        }

        Ok(Pin::new(&mut self.stream))
    }
}

impl AsyncRead for OutgoingStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.unless_blocked()?.poll_read(context, buffer)
    }
}

impl AsyncWrite for OutgoingStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.unless_blocked()?.poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
