//! Notices SIGINT and SIGTERM while a pipe is read, whose lines exist nowhere else and must still be sent.

use std::future::ready;
use std::io;
use std::sync::OnceLock;
use std::thread;
use std::time::{Duration, Instant};

use client::output::warn;
use parking_lot::Mutex;
use tokio::runtime::{Builder, Runtime};
use tokio::signal::unix::{Signal, SignalKind, signal};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Signals this close together count as one, because `timeout` sends one to the process and one to its group.
const SAME_SIGNAL_WITHIN: Duration = Duration::from_secs(1);

static LISTENER: OnceLock<Mutex<SignalListener>> = OnceLock::new();

struct SignalListener {
    runtime: Runtime,
    interrupt: Signal,
    terminate: Signal,
    first_signal_at: Option<Instant>,
}

impl SignalListener {
    fn new() -> io::Result<Self> {
        let runtime = Builder::new_current_thread().enable_io().build()?;
        let context = runtime.enter();
        let interrupt = signal(SignalKind::interrupt())?;
        let terminate = signal(SignalKind::terminate())?;
        drop(context);

        Ok(Self {
            runtime,
            interrupt,
            terminate,
            first_signal_at: None,
        })
    }

    /// Returns true if there has been a signal. A second one ends the process, since the node may never respond.
    fn poll(&mut self) -> bool {
        let has_new_signal = self.runtime.block_on(async {
            // The runtime delivers signals only while its task yields.
            tokio::task::yield_now().await;
            tokio::select! {
                biased;
                _ = self.interrupt.recv() => true,
                _ = self.terminate.recv() => true,
                () = ready(()) => false,
            }
        });

        if has_new_signal {
            let first_signal_at = self.first_signal_at.get_or_insert_with(Instant::now);
            if first_signal_at.elapsed() > SAME_SIGNAL_WITHIN {
                warn("stopped by a second signal; the last lines may not be stored");
                std::process::exit(1);
            }
        }
        self.first_signal_at.is_some()
    }
}

/// From now on, the first signal no longer ends the process.
///
/// # Errors
/// When the handlers cannot be installed.
pub fn listen() -> io::Result<()> {
    if LISTENER.get().is_some() {
        return Ok(());
    }
    let listener = SignalListener::new()?;
    LISTENER.get_or_init(|| Mutex::new(listener));

    thread::Builder::new().spawn(watch)?;
    Ok(())
}

/// Looks for signals also while the reader waits for the node.
fn watch() {
    while !has_arrived() {
        thread::sleep(POLL_INTERVAL);
    }

    let mut unreported_since = Some(Instant::now());
    while has_arrived() {
        let overdue = unreported_since.take_if(|since| since.elapsed() > SAME_SIGNAL_WITHIN);
        if overdue.is_some() {
            warn("sending the remaining lines; another signal gives them up");
        }
        thread::sleep(POLL_INTERVAL);
    }
}

/// Returns true if a signal has arrived since [`listen`].
///
/// It looks at once instead of reading a flag. Ctrl-C ends the pipe's writer too, and the line that it leaves
/// unfinished must not pass for the last line of a complete input.
pub fn has_arrived() -> bool {
    let listener = LISTENER.get();
    listener.is_some_and(|listener| listener.lock().poll())
}
