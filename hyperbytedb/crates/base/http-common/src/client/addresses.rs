//! Finds the addresses of a server, and connects to one that works.

use std::convert::Infallible;
use std::error::Error;
use std::future::ready;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use hyper::Uri;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::dns::Name;
use tokio::net::TcpStream;
use tower::{ServiceExt, service_fn};

/// The head start of the preferred address family, as in RFC 6555.
const FALLBACK_DELAY: Duration = Duration::from_millis(300);

/// The addresses of a host, in the system's order of preference.
pub(super) async fn look_up(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    Ok(tokio::net::lookup_host((host, port)).await?.collect())
}

/// Tries the addresses of the first one's family in turn. Those of the other family follow as soon as these have
/// failed, or beside them after [`FALLBACK_DELAY`]. The caller sets the time limit, because the connector would divide
/// its own among the addresses.
pub(super) async fn connect_to_any(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    let resolver =
        service_fn(move |_: Name| ready(Ok::<_, Infallible>(addresses.clone().into_iter())));
    let mut connector = HttpConnector::new_with_resolver(resolver);
    connector.set_happy_eyeballs_timeout(Some(FALLBACK_DELAY));

    // Any name makes the connector ask the resolver. Since this URI has no port, the addresses keep theirs.
    let stream = connector
        .oneshot(Uri::from_static("http://resolved"))
        .await
        .map_err(|error| socket_error(&error))?;
    Ok(stream.into_inner())
}

/// The cause of a connector's error, which itself says only "tcp connect error".
fn socket_error(error: &dyn Error) -> io::Error {
    match error
        .source()
        .and_then(|cause| cause.downcast_ref::<io::Error>())
    {
        Some(cause) => io::Error::new(cause.kind(), cause.to_string()),
        None => io::Error::other(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use tokio::net::{TcpListener, TcpSocket};

    use super::*;
    use crate::client::CONNECT_TIMEOUT;

    /// A socket that refuses connections until it listens.
    fn bound_socket() -> TcpSocket {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        socket
    }

    /// The same port as an address of IPv6. Unlike `::1`, it also exists in a container without IPv6.
    fn as_ipv6(address: SocketAddr) -> SocketAddr {
        (Ipv4Addr::LOCALHOST.to_ipv6_mapped(), address.port()).into()
    }

    #[tokio::test]
    async fn other_family_is_reached_while_the_first_is_silent_or_refuses() {
        // The kernel ignores further attempts while the queue of a listener is full, as a broken route does.
        let full = bound_socket().listen(0).unwrap();
        let silent = full.local_addr().unwrap();
        let _queued = TcpStream::connect(silent).await.unwrap();
        let closed = bound_socket();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let working = listener.local_addr().unwrap();

        for broken in [silent, closed.local_addr().unwrap()] {
            let connecting = connect_to_any(vec![as_ipv6(broken), working]);
            let stream = tokio::time::timeout(CONNECT_TIMEOUT, connecting).await;

            assert_eq!(stream.unwrap().unwrap().peer_addr().unwrap(), working);
        }
    }

    #[tokio::test]
    async fn refused_connection_shows_its_cause() {
        let closed = bound_socket();

        let connecting = connect_to_any(vec![closed.local_addr().unwrap()]);
        let error = connecting.await.unwrap_err();

        assert_eq!(error.kind(), io::ErrorKind::ConnectionRefused);
        assert!(error.to_string().contains("Connection refused"), "{error}");
    }
}
