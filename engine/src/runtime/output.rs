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
use hyperbytedb_engine::totals::HeaderLayout;
use rustix::fs::{CWD, Mode, OFlags};
use sql_protocol::Event;

use super::control::Control;
use super::process;

const FIFO: &str = "result";
const FRAME_BYTES_MAX: usize = 256 << 10;
/// The node delays as much of a result anyway, so the client waits no longer.
const DELAYED_BYTES_MAX: usize = 1 << 20;

pub fn create_fifo() -> io::Result<()> {
    Ok(rustix::fs::mkfifoat(CWD, FIFO, Mode::RUSR | Mode::WUSR)?)
}

/// The clause that sends a statement's result to the FIFO. Without `APPEND`, chDB refuses a file that exists.
pub fn clause(format: &str) -> String {
    format!("INTO OUTFILE '{FIFO}' APPEND FORMAT {format}")
}

/// Forwards what is written to the FIFO while `statement` runs, and returns its result and the number of bytes sent.
/// `statement` must close its connection, which may hold the FIFO open after an error.
///
/// If the statement `may_be_repeated`, the start of its output is delayed, and is dropped if the statement fails. chDB
/// writes the header of a result even before it has a row.
pub fn forward<T, E>(
    control: &Control,
    format: &str,
    may_be_repeated: bool,
    statement: impl FnOnce() -> Result<T, E>,
) -> io::Result<(Result<T, E>, usize)> {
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

    let layout = HeaderLayout::of_format(format);
    thread::scope(|scope| {
        let forwarder = thread::Builder::new().name("output".into());
        let forwarder =
            forwarder.spawn_scoped(scope, || copy(reader, control, layout, may_be_repeated))?;
        let result = statement();
        drop(writer);

        let mut output = forwarder
            .join()
            .map_err(|_| io::Error::other("the thread panicked"))?;
        if result.is_ok() {
            if let Some(layout) = layout.filter(|layout| output.has_misplaced_header(*layout)) {
                layout.move_header(&mut output.pending);
            }
            output.send_pending(control);
        }
        Ok((result, output.sent_bytes))
    })
}

#[derive(Default)]
struct Output {
    sent_bytes: usize,
    pending: Vec<u8>,
}

impl Output {
    fn has_misplaced_header(&self, layout: HeaderLayout) -> bool {
        self.sent_bytes == 0 && layout.is_misplaced(&self.pending)
    }

    fn send_pending(&mut self, control: &Control) {
        let pending = Bytes::from(std::mem::take(&mut self.pending));
        for frame in pending.chunks(FRAME_BYTES_MAX) {
            control.send(Event::Output(pending.slice_ref(frame)));
        }
        self.sent_bytes += pending.len();
    }
}

fn copy(
    mut reader: File,
    control: &Control,
    layout: Option<HeaderLayout>,
    mut is_delayed: bool,
) -> Output {
    let mut buffer = vec![0; FRAME_BYTES_MAX];
    let mut output = Output::default();
    loop {
        match reader.read(&mut buffer) {
            Ok(0) => return output,
            Ok(length) => {
                output.pending.extend_from_slice(&buffer[..length]);
                is_delayed &= output.pending.len() < DELAYED_BYTES_MAX;
                let needs_repair = layout.is_some_and(|layout| output.has_misplaced_header(layout));
                if !is_delayed && !needs_repair {
                    output.send_pending(control);
                }
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => process::abort(&format!("cannot read the result: {error}")),
        }
    }
}
