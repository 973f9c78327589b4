//! Binds the sockets on which a node receives. The address `::` stands for all addresses, of IPv6 and of IPv4.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::OwnedFd;

use rustix::io::Errno;
use rustix::net::sockopt::{set_ipv6_v6only, set_socket_reuseaddr};
use rustix::net::{AddressFamily, SocketFlags, SocketType, socket_with};
use tokio::net::{TcpListener, UdpSocket};

/// The accept backlog; the system may allow less. The usual 128 is too small when thousands of agents reconnect at
/// once.
pub const BACKLOG: u16 = 4096;

/// Listens on a TCP port; 0 picks a free one.
///
/// # Errors
/// When the address is in use or does not belong to this machine.
pub fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = bind(address, SocketType::STREAM)?;
    rustix::net::listen(&socket, BACKLOG.into())?;
    TcpListener::from_std(socket.into())
}

/// Binds a UDP port; 0 picks a free one.
///
/// # Errors
/// Like [`listen`].
pub fn bind_udp(address: SocketAddr) -> io::Result<UdpSocket> {
    UdpSocket::from_std(bind(address, SocketType::DGRAM)?.into())
}

/// The address that is bound for a configured one: `::` becomes `0.0.0.0` where this process cannot use IPv6.
#[must_use]
pub fn effective_ip(configured: IpAddr) -> IpAddr {
    if configured == Ipv6Addr::UNSPECIFIED && lacks_ipv6() {
        Ipv4Addr::UNSPECIFIED.into()
    } else {
        configured
    }
}

/// Returns true if the kernel has no IPv6, or a security policy forbids it.
fn lacks_ipv6() -> bool {
    matches!(
        new_socket(Ipv6Addr::UNSPECIFIED.into(), SocketType::STREAM),
        Err(Errno::AFNOSUPPORT | Errno::PROTONOSUPPORT | Errno::ACCESS | Errno::PERM)
    )
}

fn bind(mut address: SocketAddr, socket_type: SocketType) -> io::Result<OwnedFd> {
    address.set_ip(effective_ip(address.ip()));
    let socket = new_socket(address.ip(), socket_type)?;

    if address.ip() == Ipv6Addr::UNSPECIFIED {
        // The default follows the sysctl `net.ipv6.bindv6only`.
        set_ipv6_v6only(&socket, false)?;
    }
    if socket_type == SocketType::STREAM {
        // Makes the port available again as soon as its previous owner exits. With UDP, it would let two nodes share it.
        set_socket_reuseaddr(&socket, true)?;
    }

    rustix::net::bind(&socket, &address)?;
    Ok(socket)
}

fn new_socket(ip: IpAddr, socket_type: SocketType) -> Result<OwnedFd, Errno> {
    let family = match ip {
        IpAddr::V4(_) => AddressFamily::INET,
        IpAddr::V6(_) => AddressFamily::INET6,
    };
    let flags = SocketFlags::CLOEXEC | SocketFlags::NONBLOCK;
    socket_with(family, socket_type, flags, None)
}
