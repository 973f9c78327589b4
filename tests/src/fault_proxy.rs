//! A TCP proxy that simulates bad networks.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Condvar, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

/// The size of the chunks in which bytes are forwarded.
const PIECE: usize = 16 << 10;

/// The faults in one direction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Way {
    /// Holds all bytes back until this is reset.
    pub holds: bool,
    /// Delays each chunk.
    pub delay: Duration,
    /// Limits the rate in bytes per second; 0 for no limit.
    pub bytes_per_second: u64,
}

impl Way {
    /// Lets nothing through.
    pub const CUT: Self = Self {
        holds: true,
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

/// The faults in both directions: to the target and back.
#[derive(Debug, Default)]
struct Faults {
    ways: Mutex<[Way; 2]>,
    changed: Condvar,
    /// Connections of an earlier generation are reset.
    generation: AtomicU64,
    stops: AtomicBool,
    bytes: [AtomicU64; 2],
}

/// Forwards connections to a target until it is dropped.
#[derive(Debug)]
pub struct FaultProxy {
    address: String,
    faults: Arc<Faults>,
}

impl FaultProxy {
    /// Listens on an IP address and forwards connections to `target`.
    #[must_use]
    pub fn start(ip: &str, target: &str) -> Self {
        let listener = TcpListener::bind((ip, 0)).expect("an address for the proxy");
        let address = listener.local_addr().expect("its address").to_string();
        let (faults, target) = (Arc::new(Faults::default()), target.to_string());
        let shared = faults.clone();
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                if shared.stops.load(Ordering::SeqCst) {
                    return;
                }
                // If the target is not listening, the client's connection is closed.
                if let Ok(server) = TcpStream::connect(&target) {
                    forward(&shared, &client, &server);
                }
            }
        });
        Self { address, faults }
    }

    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Sets the faults in both directions.
    pub fn set(&self, toward: Way, back: Way) {
        *lock(&self.faults.ways) = [toward, back];
        self.faults.changed.notify_all();
    }

    /// Removes all faults.
    pub fn heal(&self) {
        self.set(Way::default(), Way::default());
    }

    /// Resets all open connections.
    pub fn reset(&self) {
        self.faults.generation.fetch_add(1, Ordering::SeqCst);
        self.faults.changed.notify_all();
    }

    /// The number of bytes forwarded to the target.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.faults.bytes[0].load(Ordering::Relaxed)
    }
}

impl Drop for FaultProxy {
    fn drop(&mut self) {
        self.faults.stops.store(true, Ordering::SeqCst);
        self.reset();
        // Unblocks the accept loop.
        let _ended = TcpStream::connect(&self.address);
    }
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn forward(faults: &Arc<Faults>, client: &TcpStream, server: &TcpStream) {
    let generation = faults.generation.load(Ordering::SeqCst);
    for (way, from, to) in [(0, client, server), (1, server, client)] {
        let (Ok(from), Ok(to)) = (from.try_clone(), to.try_clone()) else {
            return;
        };
        // Disables Nagle's algorithm, so that the endpoints decide about the size of segments.
        let _fast = to.set_nodelay(true);
        let faults = faults.clone();
        thread::spawn(move || {
            carry(&faults, generation, way, &from, &to);
            // One end is enough, since the other one follows.
            let _ended = (from.shutdown(Shutdown::Both), to.shutdown(Shutdown::Both));
        });
    }
}

/// Forwards bytes in one direction until an end closes or the connection is reset.
fn carry(faults: &Faults, generation: u64, way: usize, from: &TcpStream, to: &TcpStream) {
    let (mut from, mut to) = (from, to);
    let is_reset = || faults.generation.load(Ordering::SeqCst) != generation;
    let mut piece = vec![0; PIECE];
    loop {
        let limit = match lock(&faults.ways)[way].bytes_per_second {
            0 => PIECE,
            // Ten chunks per second.
            rate => (rate / 10).clamp(1, PIECE as u64) as usize,
        };
        let Ok(count @ 1..) = from.read(&mut piece[..limit]) else {
            return;
        };
        let read_at = Instant::now();
        let mut ways = lock(&faults.ways);
        loop {
            let now = ways[way];
            let slow = match now.bytes_per_second {
                0 => Duration::ZERO,
                rate => Duration::from_secs_f64(count as f64 / rate as f64),
            };
            let wait = (now.delay + slow).saturating_sub(read_at.elapsed());
            if is_reset() {
                return;
            }
            if !now.holds && wait.is_zero() {
                break;
            }
            let wait = if now.holds { Duration::MAX } else { wait };
            let waited = faults
                .changed
                .wait_timeout(ways, wait.min(Duration::from_secs(1)));
            ways = waited.unwrap_or_else(PoisonError::into_inner).0;
        }
        drop(ways);
        if to.write_all(&piece[..count]).is_err() {
            return;
        }
        faults.bytes[way].fetch_add(count as u64, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn echo() -> String {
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

    fn exchange(stream: &mut TcpStream, limit: Duration) -> bool {
        stream.write_all(b"x").expect("it is open");
        stream.set_read_timeout(Some(limit)).expect("a limit");
        stream.read_exact(&mut [0]).is_ok()
    }

    #[test]
    fn bytes_wait_come_late_or_never() {
        let proxy = FaultProxy::start("127.0.0.1", &echo());
        let mut stream = TcpStream::connect(proxy.address()).expect("the proxy");
        let long = Duration::from_secs(10);
        assert!(exchange(&mut stream, long));
        proxy.set(Way::default(), Way::CUT);
        assert!(!exchange(&mut stream, Duration::from_millis(100)), "back");
        proxy.set(
            Way::default(),
            Way {
                delay: Duration::from_millis(50),
                ..Way::default()
            },
        );
        // Delayed bytes arrive first.
        stream.read_exact(&mut [0]).expect("late, not lost");
        let began = Instant::now();
        assert!(exchange(&mut stream, long));
        assert!(began.elapsed() >= Duration::from_millis(50));
        proxy.set(Way::throttled(1000), Way::default());
        let began = Instant::now();
        stream.write_all(&[0; 300]).expect("it is open");
        stream.read_exact(&mut [0; 300]).expect("all of it");
        assert!(began.elapsed() >= Duration::from_millis(250));
        proxy.reset();
        assert!(matches!(stream.read(&mut [0]), Ok(0) | Err(_)));
    }
}
