//! Runs one statement in an engine process.
//!
//! The calling thread exchanges messages with the engine, each scan has a thread, and a watchdog thread checks for
//! cancellation. All of them use blocking I/O. Whichever sees a failure first records it and kills the engine, which
//! wakes the others. A failed scan kills the engine before its socket closes, so a truncated table is never taken for a
//! complete one.

use std::collections::BTreeMap;
use std::io;
use std::net::Shutdown;
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::sync::{Arc, Weak};
use std::thread::{self, Scope};
use std::time::Duration;

use auth::Identity;
use metrics::counter;
use parking_lot::{Condvar, Mutex};
use query::context::QueryContext;
use query::error::QueryError;
use sql_protocol::{Done, Event, OpenScan, Request, Run, ScanOpened};
use storage::{Engine, long_work};

use crate::catalog::VisibleCatalog;
use crate::error::SqlError;
use crate::metrics::ENGINE_FAILURES;
use crate::pool::EngineSlot;
use crate::process::EngineProcess;
use crate::scan::ScanSource;

const WATCHDOG_INTERVAL: Duration = Duration::from_millis(50);
/// Each open scan has a thread and holds one batch of rows.
const OPEN_SCANS_MAX: usize = 256;
/// Holds a whole batch, so that the node reads the next one while the engine works. The kernel may grant less.
const SCAN_SOCKET_BUFFER_BYTES: usize = 2 << 20;

/// A statement as a client sent it.
#[derive(Debug, Clone, Default)]
pub struct SqlStatement {
    pub text: String,
    /// The name of a ClickHouse output format. It replaces any `FORMAT` clause in the text.
    pub format: String,
    /// `db` or `db/policy`; empty for none.
    pub database: String,
    /// Values for `{name:Type}` placeholders, in ClickHouse's escaped text format.
    pub parameters: BTreeMap<String, String>,
    /// ClickHouse settings.
    pub settings: BTreeMap<String, String>,
    /// Scans every row, whatever the statement's conditions are.
    pub skip_pushdown: bool,
    /// Gives `DateTime` columns the type `DateTime64(0)`, which Arrow gets as a timestamp instead of an integer.
    pub cast_to_timestamps: bool,
}

/// Receives the formatted result in pieces.
type Output<'a> = &'a mut dyn FnMut(&[u8]) -> Result<(), QueryError>;

/// Runs a statement for `user` and returns the number of rows in its result. Blocks until it has finished.
///
/// # Errors
/// When the statement, the engine or `output` fails. Whatever `output` has received is then incomplete.
pub fn execute(
    statement: &SqlStatement,
    user: &Identity,
    storage: &Engine,
    slot: EngineSlot,
    context: &QueryContext,
    output: Output<'_>,
) -> Result<u64, SqlError> {
    let visible = VisibleCatalog::new(
        storage,
        user,
        &statement.text,
        &statement.parameters,
        &statement.database,
    )?;

    // A timeout kills the engine, so a start that counted would have to be repeated for every statement. It has a limit
    // of its own. For the same reason, a statement that was cancelled meanwhile leaves the engine running.
    let mut session = context
        .scan_budget
        .exclude_wait(|| slot.check_out(&visible.user))?;
    if let Err(error) = context.check() {
        slot.check_in(session);
        return Err(error.into());
    }

    let run = Run {
        changes: Some(session.catalog.update(&visible)),
        text: statement.text.clone(),
        format: statement.format.clone(),
        database: visible.current_database.clone(),
        parameters: statement.parameters.clone(),
        settings: statement.settings.clone(),
        skip_pushdown: statement.skip_pushdown,
        cast_to_timestamps: statement.cast_to_timestamps,
    };

    let source = ScanSource::new(
        storage,
        &visible.user,
        session.catalog.tables_by_id(&visible),
    );
    let execution = Execution {
        process: &session.process,
        context,
        threads: slot.threads(),
        outcome: Mutex::new(None),
        ended: Condvar::new(),
        scan_sockets: Mutex::default(),
    };

    let done = execution.run(run, source, output).inspect_err(|error| {
        if matches!(error, SqlError::EngineFailed(_)) {
            counter!(ENGINE_FAILURES).increment(1);
            tracing::warn!(%error, "SQL statement failed");
        }
    })?;

    if !done.must_restart {
        slot.check_in(session);
    }
    match done.error {
        None => Ok(done.rows),
        Some(error) => Err(SqlError::Statement {
            code: error.code,
            message: error.message,
        }),
    }
}

/// The state that the threads of one statement share.
struct Execution<'a> {
    process: &'a EngineProcess,
    context: &'a QueryContext,
    /// The most threads that one scan may use.
    threads: usize,
    /// Set once, by the first thread that ends the statement.
    outcome: Mutex<Option<Result<Done, SqlError>>>,
    ended: Condvar,
    /// The node's ends of the scans' sockets. Each scan thread holds the only strong reference.
    scan_sockets: Mutex<Vec<Weak<UnixStream>>>,
}

/// Ends a statement when the thread that holds it panics, since the others would otherwise wait forever.
struct PanicGuard<'a>(&'a Execution<'a>);

impl Drop for PanicGuard<'_> {
    fn drop(&mut self) {
        if thread::panicking() {
            self.0.end(Err(internal_error("a thread panicked")));
        }
    }
}

impl Execution<'_> {
    fn run(self, run: Run, source: ScanSource<'_>, output: Output<'_>) -> Result<Done, SqlError> {
        thread::scope(|scope| {
            let _guard = PanicGuard(&self);
            let watchdog = self.spawn(scope, "sql-watchdog", || self.watch());
            self.end(watchdog.and_then(|()| self.exchange(scope, run, source, output)));
            for socket in self.scan_sockets.lock().iter().filter_map(Weak::upgrade) {
                // This wakes a scan that the engine has stopped reading. It fails only if the socket is closed already.
                let _closed = socket.shutdown(Shutdown::Both);
            }
        });
        self.outcome
            .into_inner()
            .unwrap_or_else(|| Err(internal_error("the statement has no outcome")))
    }

    /// Ends the statement unless it has ended already. A failure kills the engine.
    fn end(&self, result: Result<Done, SqlError>) {
        let mut outcome = self.outcome.lock();
        if outcome.is_none() {
            if result.is_err() {
                self.process.kill();
            }
            *outcome = Some(result);
            self.ended.notify_all();
        }
    }

    fn exchange<'scope>(
        &'scope self,
        scope: &'scope Scope<'scope, '_>,
        run: Run,
        mut source: ScanSource<'_>,
        output: Output<'_>,
    ) -> Result<Done, SqlError> {
        self.process
            .send(Request::Run(run), None)
            .map_err(|error| self.socket_error(&error))?;
        loop {
            match self
                .process
                .receive()
                .map_err(|error| self.socket_error(&error))?
            {
                Event::OpenScan(request) => self.start_scan(scope, &request, &mut source)?,
                Event::EstimateRows(request) => {
                    let estimate = source.estimate_rows(request, self.context)?;
                    self.process
                        .send(Request::RowEstimate(estimate), None)
                        .map_err(|error| self.socket_error(&error))?;
                }
                Event::Output(bytes) => output(&bytes)?,
                Event::Done(done) => return Ok(done),
            }
        }
    }

    fn start_scan<'scope>(
        &'scope self,
        scope: &'scope Scope<'scope, '_>,
        request: &OpenScan,
        source: &mut ScanSource<'_>,
    ) -> Result<(), SqlError> {
        let scan = source.open(request, self.threads)?;
        let (socket, engine_socket) = UnixStream::pair().map_err(internal_error)?;
        rustix::net::sockopt::set_socket_send_buffer_size(&socket, SCAN_SOCKET_BUFFER_BYTES)
            .map_err(internal_error)?;
        let socket = Arc::new(socket);
        self.register_scan(&socket)?;
        self.spawn(scope, "sql-scan", move || {
            long_work::begin();
            if let Err(error) = scan.stream(&socket, self.context) {
                self.end(Err(error.into()));
            }
        })?;
        let opened = Request::ScanOpened(ScanOpened {
            scan_id: request.scan_id,
        });
        let sent = self.process.send(opened, Some(engine_socket.as_fd()));
        sent.map_err(|error| self.socket_error(&error))
    }

    fn register_scan(&self, socket: &Arc<UnixStream>) -> Result<(), SqlError> {
        let mut sockets = self.scan_sockets.lock();
        sockets.retain(|socket| socket.strong_count() > 0);
        if sockets.len() >= OPEN_SCANS_MAX {
            return Err(SqlError::TooManyScans(OPEN_SCANS_MAX));
        }
        sockets.push(Arc::downgrade(socket));
        Ok(())
    }

    fn watch(&self) {
        loop {
            let mut outcome = self.outcome.lock();
            self.ended
                .wait_while_for(&mut outcome, |outcome| outcome.is_none(), WATCHDOG_INTERVAL);
            if outcome.is_some() {
                return;
            }
            drop(outcome);
            if let Err(error) = self.context.check() {
                self.end(Err(error.into()));
            } else if self.process.is_stopped() {
                self.end(Err(SqlError::EngineFailed(
                    "was stopped by a signal".to_string(),
                )));
            }
        }
    }

    fn spawn<'scope>(
        &'scope self,
        scope: &'scope Scope<'scope, '_>,
        name: &str,
        work: impl FnOnce() + Send + 'scope,
    ) -> Result<(), SqlError> {
        let thread = thread::Builder::new().name(name.to_string());
        let spawned = thread.spawn_scoped(scope, move || {
            let _guard = PanicGuard(self);
            work();
        });
        spawned.map(drop).map_err(internal_error)
    }

    fn socket_error(&self, error: &io::Error) -> SqlError {
        match error.kind() {
            io::ErrorKind::InvalidData => SqlError::protocol(error),
            _ => SqlError::EngineFailed(self.process.kill_and_describe_exit()),
        }
    }
}

fn internal_error(cause: impl std::fmt::Display) -> SqlError {
    QueryError::Internal(format!("cannot run the SQL statement: {cause}")).into()
}
