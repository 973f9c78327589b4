//! Listening and connecting. Simulations provide their own network.

use std::future::Future;
use std::io;
use std::pin::Pin;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream, UnixListener};

/// A bidirectional byte stream.
pub trait Connection: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Connection for T {}

pub type Stream = Box<dyn Connection>;

/// A pending network operation.
pub type IoFuture<'a, T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send + 'a>>;

/// Accepts connections.
pub trait Listener: Send + Sync {
    /// The next connection, and the address that it comes from.
    fn accept(&self) -> IoFuture<'_, (Stream, String)>;
}

/// A network.
pub trait Sockets: Send + Sync + 'static {
    /// Listens on an address of this machine.
    fn listen<'a>(&'a self, address: &'a str) -> IoFuture<'a, Box<dyn Listener>>;

    fn connect<'a>(&'a self, address: &'a str) -> IoFuture<'a, Stream>;
}

/// The network of the operating system.
#[derive(Debug, Default)]
pub struct TcpSockets;

impl Listener for TcpListener {
    fn accept(&self) -> IoFuture<'_, (Stream, String)> {
        Box::pin(async {
            let (stream, remote_addr) = TcpListener::accept(self).await?;
            // Ignore the error: without `TCP_NODELAY`, responses are merely slower.
            let _result = stream.set_nodelay(true);
            Ok((Box::new(stream) as Stream, remote_addr.to_string()))
        })
    }
}

impl Listener for UnixListener {
    fn accept(&self) -> IoFuture<'_, (Stream, String)> {
        Box::pin(async {
            let (stream, _address) = UnixListener::accept(self).await?;
            Ok((Box::new(stream) as Stream, "a local process".to_string()))
        })
    }
}

impl Sockets for TcpSockets {
    fn listen<'a>(&'a self, address: &'a str) -> IoFuture<'a, Box<dyn Listener>> {
        Box::pin(async move {
            let listener = match address.parse() {
                Ok(address) => daemon::sockets::listen(address)?,
                // A host name must be resolved.
                Err(_) => TcpListener::bind(address).await?,
            };
            Ok(Box::new(listener) as Box<dyn Listener>)
        })
    }

    fn connect<'a>(&'a self, address: &'a str) -> IoFuture<'a, Stream> {
        Box::pin(async move {
            let stream = TcpStream::connect(address).await?;
            stream.set_nodelay(true)?;
            Ok(Box::new(stream) as Stream)
        })
    }
}
