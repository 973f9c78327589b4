//! A TCP proxy that simulates bad networks.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Condvar, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

/// The size of the chunks in which bytes are forwarded.
const CHUNK_SIZE: usize = 16 << 10;

/// The faults in one direction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LinkFaults {
    /// Holds all bytes back while set.
    pub blocked: bool,
    /// Delays each chunk.
    pub delay: Duration,
    /// Limits the rate in bytes per second; 0 for no limit.
    pub bytes_per_second: u64,
}

impl LinkFaults {
    /// Lets nothing through.
    pub const BLOCKED: Self = Self {
        blocked: true,
        delay: Duration::ZERO,
        bytes_per_second: 0,
    };

    /// Limits the rate to `bytes_per_second`.
    #[must_use]
    pub fn throttled(bytes_per_second: u64) -> Self {
        Self {
            bytes_per_second,
            ..Self::default()
        }
    }
}

/// The state shared by the proxy's threads. Index 0 of each array is upstream (to the target), index 1 is downstream.
#[derive(Debug, Default)]
struct ProxyState {
    directions: Mutex<[LinkFaults; 2]>,
    changed: Condvar,
    /// Incrementing this resets all connections that were opened before.
    generation: AtomicU64,
    stopping: AtomicBool,
    bytes: [AtomicU64; 2],
}

/// Forwards connections to a target until it is dropped.
#[derive(Debug)]
pub struct FaultProxy {
    address: String,
    state: Arc<ProxyState>,
}

impl FaultProxy {
    /// Listens on an IP address and forwards connections to `target`.
    #[must_use]
    pub fn start(ip: &str, target: &str) -> Self {
        let listener = TcpListener::bind((ip, 0)).expect("an address for the proxy");
        let address = listener.local_addr().expect("its address").to_string();
        let (state, target) = (Arc::new(ProxyState::default()), target.to_string());
        let shared = state.clone();
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                if shared.stopping.load(Ordering::SeqCst) {
                    return;
                }
                // If the target is not listening, the client's connection is closed.
                if let Ok(server) = TcpStream::connect(&target) {
                    forward(&shared, &client, &server);
                }
            }
        });
        Self { address, state }
    }

    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Sets the faults in both directions.
    pub fn set(&self, upstream: LinkFaults, downstream: LinkFaults) {
        *lock(&self.state.directions) = [upstream, downstream];
        self.state.changed.notify_all();
    }

    /// Removes all faults.
    pub fn heal(&self) {
        self.set(LinkFaults::default(), LinkFaults::default());
    }

    /// Resets each open connection when it next has bytes to forward.
    pub fn reset(&self) {
        self.state.generation.fetch_add(1, Ordering::SeqCst);
        self.state.changed.notify_all();
    }

    /// The number of bytes forwarded to the target.
    #[must_use]
    pub fn upstream_bytes(&self) -> u64 {
        self.state.bytes[0].load(Ordering::Relaxed)
    }
}

impl Drop for FaultProxy {
    fn drop(&mut self) {
        self.state.stopping.store(true, Ordering::SeqCst);
        self.reset();
        // Unblocks the accept loop.
        let _ignored = TcpStream::connect(&self.address);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn forward(state: &Arc<ProxyState>, client: &TcpStream, server: &TcpStream) {
    let generation = state.generation.load(Ordering::SeqCst);
    for (direction, from, to) in [(0, client, server), (1, server, client)] {
        let (Ok(from), Ok(to)) = (from.try_clone(), to.try_clone()) else {
            return;
        };
        // Disables Nagle's algorithm, so that the endpoints control the segment size.
        let _ignored = to.set_nodelay(true);
        let state = state.clone();
        thread::spawn(move || {
            copy_with_faults(&state, generation, direction, &from, &to);
            // When either direction ends, both connections are closed.
            let _ignored = (from.shutdown(Shutdown::Both), to.shutdown(Shutdown::Both));
        });
    }
}

/// Forwards bytes in one direction until either side closes or the connection is reset.
fn copy_with_faults(
    state: &ProxyState,
    generation: u64,
    direction: usize,
    from: &TcpStream,
    to: &TcpStream,
) {
    let (mut from, mut to) = (from, to);
    let is_reset = || state.generation.load(Ordering::SeqCst) != generation;
    let mut buffer = vec![0; CHUNK_SIZE];
    loop {
        let limit = match lock(&state.directions)[direction].bytes_per_second {
            0 => CHUNK_SIZE,
            // Ten chunks per second.
            rate => (rate / 10).clamp(1, CHUNK_SIZE as u64) as usize,
        };
        let Ok(count @ 1..) = from.read(&mut buffer[..limit]) else {
            return;
        };
        let read_at = Instant::now();
        let mut directions = lock(&state.directions);
        loop {
            let current = directions[direction];
            let throttle_delay = match current.bytes_per_second {
                0 => Duration::ZERO,
                rate => Duration::from_secs_f64(count as f64 / rate as f64),
            };
            let wait = (current.delay + throttle_delay).saturating_sub(read_at.elapsed());
            if is_reset() {
                return;
            }
            if !current.blocked && wait.is_zero() {
                break;
            }
            let wait = if current.blocked { Duration::MAX } else { wait };
            let result = state
                .changed
                .wait_timeout(directions, wait.min(Duration::from_secs(1)));
            directions = result.unwrap_or_else(PoisonError::into_inner).0;
        }
        drop(directions);
        if to.write_all(&buffer[..count]).is_err() {
            return;
        }
        state.bytes[direction].fetch_add(count as u64, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn start_echo_server() -> String {
        let listener = TcpListener::bind("127.0.0.1:0").expect("an address");
        let address = listener.local_addr().expect("its address").to_string();
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                thread::spawn(move || {
                    let (mut from, mut to) = (&stream, &stream);
                    std::io::copy(&mut from, &mut to)
                });
            }
        });
        address
    }

    fn round_trip(stream: &mut TcpStream, timeout: Duration) -> bool {
        stream.write_all(b"x").expect("it is open");
        stream.set_read_timeout(Some(timeout)).expect("a limit");
        stream.read_exact(&mut [0]).is_ok()
    }

    #[test]
    fn proxy_can_block_delay_throttle_and_reset_a_connection() {
        let proxy = FaultProxy::start("127.0.0.1", &start_echo_server());
        let mut stream = TcpStream::connect(proxy.address()).expect("the proxy");
        let long_timeout = crate::wait::DEADLINE;
        assert!(round_trip(&mut stream, long_timeout));
        proxy.set(LinkFaults::default(), LinkFaults::BLOCKED);
        assert!(!round_trip(&mut stream, Duration::from_millis(100)), "back");
        proxy.set(
            LinkFaults::default(),
            LinkFaults {
                delay: Duration::from_millis(50),
                ..LinkFaults::default()
            },
        );
        // The response that was blocked above arrives first.
        stream.read_exact(&mut [0]).expect("late, not lost");
        let start = Instant::now();
        assert!(round_trip(&mut stream, long_timeout));
        assert!(start.elapsed() >= Duration::from_millis(50));
        proxy.set(LinkFaults::throttled(1000), LinkFaults::default());
        let start = Instant::now();
        stream.write_all(&[0; 300]).expect("it is open");
        stream.read_exact(&mut [0; 300]).expect("all of it");
        assert!(start.elapsed() >= Duration::from_millis(250));
        proxy.reset();
        stream.write_all(b"x").expect("it has not been closed yet");
        let end = stream.read(&mut [0]).map_err(|error| error.kind());
        assert!(
            matches!(end, Ok(0) | Err(std::io::ErrorKind::ConnectionReset)),
            "{end:?}"
        );
    }
}
