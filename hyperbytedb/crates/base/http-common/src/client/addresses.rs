//! Finds the addresses of a server, and connects to one that works.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::task::JoinSet;

/// The head start of each address over the next one, as in RFC 8305.
const HEAD_START: Duration = Duration::from_millis(300);

/// The addresses of a host, in the system's order of preference.
pub(super) async fn look_up(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    Ok(tokio::net::lookup_host((host, port)).await?.collect())
}

/// Returns the first connection that any of the addresses accepts, or the last error. The caller sets the time limit.
///
/// An address is tried as soon as an earlier one has failed, or after [`HEAD_START`]. The earlier attempts go on beside
/// it. Dividing the time limit among the addresses would instead give up on all of them if the link is slow.
pub(super) async fn connect_to_any(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    let mut untried = alternate_families(addresses).into_iter();
    let mut attempts = JoinSet::new();
    let mut last_error = io::Error::new(io::ErrorKind::NotFound, "the host has no address");

    loop {
        if let Some(address) = untried.next() {
            attempts.spawn(TcpStream::connect(address));
        }

        match tokio::time::timeout(HEAD_START, attempts.join_next()).await {
            Ok(Some(attempt)) => match attempt? {
                Ok(stream) => return Ok(stream),
                Err(error) => last_error = error,
            },
            Ok(None) => return Err(last_error),
            Err(_still_connecting) => {}
        }
    }
}

/// A broken route silences all addresses of one family, which must not use up the time before the other gets its turn.
fn alternate_families(addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    let prefers_ipv4 = addresses.first().is_some_and(SocketAddr::is_ipv4);
    let (preferred, mut others): (VecDeque<_>, VecDeque<_>) = addresses
        .into_iter()
        .partition(|address| address.is_ipv4() == prefers_ipv4);

    let mut ordered = Vec::new();
    for address in preferred {
        ordered.push(address);
        ordered.extend(others.pop_front());
    }
    ordered.extend(others);
    ordered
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

    /// The kernel ignores further attempts while the queue of a listener is full, as a machine that is off does.
    async fn full_listener() -> (TcpListener, TcpStream) {
        let listener = bound_socket().listen(0).unwrap();
        let queued = TcpStream::connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        (listener, queued)
    }

    #[tokio::test]
    async fn second_address_of_either_family_is_reached_while_the_first_is_silent_or_refuses() {
        let (full, _queued) = full_listener().await;
        let silent = full.local_addr().unwrap();
        let closed = bound_socket();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let working = listener.local_addr().unwrap();

        let refusing = closed.local_addr().unwrap();
        for broken in [silent, refusing, as_ipv6(silent), as_ipv6(refusing)] {
            let connecting = connect_to_any(vec![broken, working]);
            let stream = tokio::time::timeout(CONNECT_TIMEOUT, connecting).await;

            assert_eq!(stream.unwrap().unwrap().peer_addr().unwrap(), working);
        }
    }

    #[tokio::test]
    async fn slow_first_address_is_not_given_up_when_later_ones_are_tried() {
        let (slow, _queued) = full_listener().await;
        let (silent, _also_queued) = full_listener().await;
        let mut addresses = vec![silent.local_addr().unwrap(); 16];
        addresses[0] = slow.local_addr().unwrap();

        // The kernel repeats the ignored attempt after a second, and then finds room in the queue.
        let connecting = tokio::spawn(connect_to_any(addresses));
        tokio::time::sleep(HEAD_START).await;
        let _accepted = slow.accept().await.unwrap();
        let stream = tokio::time::timeout(CONNECT_TIMEOUT, connecting).await;

        let peer = stream.unwrap().unwrap().unwrap().peer_addr().unwrap();
        assert_eq!(peer, slow.local_addr().unwrap());
    }

    #[test]
    fn families_alternate_and_each_keeps_its_order() {
        let ipv4 = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let ipv6 = |port| as_ipv6(ipv4(port));

        let ordered = alternate_families(vec![ipv6(1), ipv6(2), ipv4(3), ipv4(4), ipv4(5)]);

        assert_eq!(ordered, [ipv6(1), ipv4(3), ipv6(2), ipv4(4), ipv4(5)]);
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
