//! Carries a result from chDB to the node.
//!
//! chDB's streaming calls format each chunk as a document of its own, and its other calls hold the whole result in
//! memory. `INTO OUTFILE` does neither, so the statement writes to a FIFO, which a thread forwards. A node that reads
//! slowly blocks that thread, and through the FIFO the statement.

use std::fs::File;
use std::io::{self, Read};
use std::os::fd::AsRawFd;
use std::thread;

use bytes::Bytes;
use rustix::fs::{CWD, Mode, OFlags};
use sql_protocol::Event;

use super::control::Control;
use super::process;

const FIFO: &str = "result";
const FRAME_BYTES_MAX: usize = 256 << 10;

pub fn create_fifo() -> io::Result<()> {
    Ok(rustix::fs::mkfifoat(CWD, FIFO, Mode::RUSR | Mode::WUSR)?)
}

/// The clause that sends a statement's result to the FIFO. Without `APPEND`, chDB refuses a file that exists.
pub fn clause(format: &str) -> String {
    format!("INTO OUTFILE '{FIFO}' APPEND FORMAT {format}")
}

/// Forwards what is written to the FIFO while `statement` runs, and returns its result and the number of bytes.
/// `statement` must close its connection, which may hold the FIFO open after an error.
pub fn forward<T>(control: &Control, statement: impl FnOnce() -> T) -> io::Result<(T, usize)> {
    let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let reader = File::from(rustix::fs::open(FIFO, flags, Mode::empty())?);
    // This keeps the reader from seeing the end before chDB has opened the FIFO, which it may never do.
    let writer = File::options().write(true).open(FIFO)?;
    rustix::fs::fcntl_setfl(&reader, OFlags::empty())?;
    // SAFETY: the descriptor is open and the command takes an integer. If it fails, frames are merely smaller.
    unsafe {
        libc::fcntl(
            reader.as_raw_fd(),
            libc::F_SETPIPE_SZ,
            FRAME_BYTES_MAX as libc::c_int,
        )
    };

    thread::scope(|scope| {
        let forwarder = thread::Builder::new().name("output".into());
        let forwarder = forwarder.spawn_scoped(scope, || copy(reader, control))?;
        let result = statement();
        drop(writer);
        let bytes = forwarder
            .join()
            .map_err(|_| io::Error::other("the thread panicked"))?;
        Ok((result, bytes))
    })
}

fn copy(mut reader: File, control: &Control) -> usize {
    let mut buffer = vec![0; FRAME_BYTES_MAX];
    let mut total = 0;
    loop {
        match reader.read(&mut buffer) {
            Ok(0) => return total,
            Ok(length) => {
                control.send(Event::Output(Bytes::copy_from_slice(&buffer[..length])));
                total += length;
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => process::abort(&format!("cannot read the result: {error}")),
        }
    }
}
