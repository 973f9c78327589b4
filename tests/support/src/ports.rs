//! Ports and other names that the tests of one machine must not share. `scripts/benchmarks/ports.py` reserves ports in
//! the same way.

use std::net::TcpListener;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::atomic::{AtomicU32, Ordering};

/// Reserves a name among all test processes until this one ends. Returns false if it is taken.
#[must_use]
pub fn reserve(name: &str) -> bool {
    // An abstract socket leaves no file behind, even if the process is killed.
    let address = SocketAddr::from_abstract_name(format!("hyperbytedb-test-{name}"));
    let socket = address.and_then(|address| UnixDatagram::bind_addr(&address));
    socket.map(std::mem::forget).is_ok()
}

/// A free local address outside the ephemeral port range. Used for programs that cannot pick a port and report it, and
/// for cluster nodes, which must know each other's addresses before they start.
#[must_use]
pub fn free_address() -> String {
    /// Below the ephemeral ports of common systems.
    const PORTS: std::ops::Range<u32> = 20_000..32_000;
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let port_count = PORTS.end - PORTS.start;
    for _ in PORTS {
        let next = NEXT.fetch_add(1, Ordering::Relaxed);
        // Concurrent test programs start at different ports.
        let port =
            PORTS.start + std::process::id().wrapping_mul(1_009).wrapping_add(next) % port_count;
        let address = format!("127.0.0.1:{port}");
        // The port stays reserved while its server is not started yet, or is down for a restart.
        if reserve(&address) && TcpListener::bind(&address).is_ok() {
            return address;
        }
    }
    panic!("no free port in {PORTS:?}");
}
