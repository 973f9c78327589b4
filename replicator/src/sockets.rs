//! Listening and connecting. Simulations provide their own network.

use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpSocket, TcpStream, UnixListener, lookup_host};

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

/// Like [`TcpSockets`], but connections start at the host of this `host:port`. That is for peers which know this node by
/// its address: on a machine with several addresses, the kernel may choose another.
#[derive(Debug)]
pub struct SocketsFrom(pub String);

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

impl Sockets for SocketsFrom {
    fn listen<'a>(&'a self, address: &'a str) -> IoFuture<'a, Box<dyn Listener>> {
        TcpSockets.listen(address)
    }

    fn connect<'a>(&'a self, address: &'a str) -> IoFuture<'a, Stream> {
        Box::pin(async move {
            let stream = connect_from(&self.0, address).await?;
            stream.set_nodelay(true)?;
            Ok(Box::new(stream) as Stream)
        })
    }
}

/// Connects to the first address of a host that responds. The kernel chooses the source if `source` has none that fits.
async fn connect_from(source: &str, address: &str) -> io::Result<TcpStream> {
    let sources: Vec<SocketAddr> = lookup_host(source)
        .await
        .map(Iterator::collect)
        .unwrap_or_default();
    let targets: Vec<SocketAddr> = lookup_host(address).await?.collect();

    let mut last_error = io::Error::from(io::ErrorKind::AddrNotAvailable);
    for target in targets {
        match connect_once(&sources, target).await {
            Ok(stream) => return Ok(stream),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}

async fn connect_once(sources: &[SocketAddr], target: SocketAddr) -> io::Result<TcpStream> {
    let socket = if target.is_ipv4() {
        TcpSocket::new_v4()?
    } else {
        TcpSocket::new_v6()?
    };

    // Loopback reaches no other machine, and needs no particular source.
    for source in sources {
        let is_remote = !source.ip().is_loopback() && !target.ip().is_loopback();
        let fits = is_remote && source.is_ipv4() == target.is_ipv4();
        if fits && socket.bind(SocketAddr::new(source.ip(), 0)).is_ok() {
            break;
        }
    }
    socket.connect(target).await
}
