//! Bounds the bytes that a statement spills to disk.
//!
//! chDB ignores the server's limit on temporary data, and sorts do not count against that of the query. `RLIMIT_FSIZE`
//! bounds only single files. So a thread measures the directory while a statement runs.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;
use std::{fs, io, thread};

use hyperbytedb_engine::error::spill_limit_exceeded;
use sql_protocol::Start;

use super::connection::DATA_DIRECTORY;
use super::control::Control;

/// A statement can exceed the limit by what it writes in this time.
const INTERVAL: Duration = Duration::from_millis(50);

/// Runs `statement`. If it spills too much, this fails it and ends the process, which is the only way to stop it.
pub fn watch<T>(control: &Control, start: &Start, statement: impl FnOnce() -> T) -> io::Result<T> {
    let (running, finished) = mpsc::channel::<()>();
    thread::scope(|scope| {
        thread::Builder::new()
            .name("spill".into())
            .spawn_scoped(scope, move || {
                while finished.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    if spilled_bytes() > start.spill_bytes_max {
                        control.fail_and_exit(spill_limit_exceeded(start));
                    }
                }
            })?;
        let result = statement();
        drop(running);
        Ok(result)
    })
}

fn spilled_bytes() -> u64 {
    let files = fs::read_dir(format!("{DATA_DIRECTORY}/tmp"))
        .into_iter()
        .flatten();
    files
        .filter_map(|file| Some(file.ok()?.metadata().ok()?.len()))
        .sum()
}
