//! The replicator's sockets, implemented on the simulated network.

use replicator::sockets::{IoFuture, Listener, Sockets, Stream};
use turmoil::net::{TcpListener, TcpStream};

/// The simulation's network.
pub struct SimulatedSockets;
struct SimulatedListener(TcpListener);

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
            let stream = TcpStream::connect(split_host_port(address)).await?;
            Ok(Box::new(stream) as Stream)
        })
    }
}
