//! A node that speaks the protocol and honours a scan's ranges exactly.

use std::collections::BTreeMap;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread;

use sql_protocol::{
    CatalogChanges, Done, EngineError, EngineMessage, Event, NodeMessage, OpenScan,
    PROTOCOL_VERSION, Request, RowEstimate, Run, ScanOpened, Start, Table,
};
use tempfile::TempDir;

use crate::tables::{Row, requested_rows, table, write_scan};

pub const PROGRAM: &str = env!("CARGO_BIN_EXE_hyperbytedb-engine");
pub const LIBRARY_DIRECTORY: &str = env!("CHDB_LIB_DIR");

pub fn start_message() -> Start {
    Start {
        protocol_version: PROTOCOL_VERSION,
        sandbox: true,
        memory_bytes_max: 1 << 30,
        spill_bytes_max: 1 << 30,
        threads: 2,
        skip_statement_checks: false,
        ignore_costs: true,
        keep_priority: true,
        zone_rules: BTreeMap::new(),
    }
}

pub fn command(program: impl AsRef<Path>, library_directory: impl AsRef<Path>) -> Command {
    let mut command = Command::new(program.as_ref());
    command
        .env_clear()
        .env("TZ", "UTC")
        .env("LD_LIBRARY_PATH", library_directory.as_ref());
    command
}

pub fn statement(text: &str) -> Run {
    Run {
        text: text.into(),
        format: "TSV".into(),
        database: "db".into(),
        ..Run::default()
    }
}

pub fn pairs(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs
        .iter()
        .map(|&(name, value)| (name.into(), value.into()))
        .collect()
}

#[derive(Debug, Default)]
pub struct Answer {
    pub output: Vec<u8>,
    pub scans: Vec<OpenScan>,
    pub done: Done,
}

impl Answer {
    #[track_caller]
    pub fn text(&self) -> &str {
        assert_eq!(self.done.error, None);
        str::from_utf8(&self.output).unwrap().trim_end_matches('\n')
    }

    #[track_caller]
    pub fn error(&self) -> &EngineError {
        self.done.error.as_ref().expect("the statement fails")
    }
}

pub struct Node {
    pub child: Child,
    pub socket: UnixStream,
    pub directory: TempDir,
    /// Whether scans end with their marker.
    pub finishes_scans: bool,
    /// Sent with the next statement.
    pub changes: CatalogChanges,
    rows: BTreeMap<u32, Vec<Row>>,
}

impl Node {
    /// Starts an engine in which `db.cpu` and `db.mem` both have `rows`.
    pub fn with_rows(rows: Vec<Row>) -> Self {
        let mut node = Self::start(start_message());
        node.add_table(table(1, "db", "cpu"), rows.clone());
        node.add_table(table(2, "db", "mem"), rows);
        node
    }

    pub fn start(start: Start) -> Self {
        let (node, done) = Self::spawn(
            command(PROGRAM, LIBRARY_DIRECTORY),
            TempDir::new().unwrap(),
            start,
        );
        assert_eq!(done, Done::default());
        node
    }

    pub fn spawn(mut command: Command, directory: TempDir, start: Start) -> (Self, Done) {
        let (socket, engine_socket) = UnixStream::pair().unwrap();
        socket
            .set_read_timeout(Some(test_support::wait::DEADLINE))
            .unwrap();
        command
            .current_dir(&directory)
            .stdin(OwnedFd::from(engine_socket))
            .stderr(Stdio::null());
        let child = command.spawn().unwrap();
        drop(command);
        let node = Self {
            child,
            socket,
            directory,
            finishes_scans: true,
            changes: CatalogChanges {
                create_databases: vec!["db".into()],
                ..CatalogChanges::default()
            },
            rows: BTreeMap::new(),
        };
        node.send(Request::Start(start));
        let done = node.answer().done;
        (node, done)
    }

    pub fn add_table(&mut self, table: Table, rows: Vec<Row>) {
        self.rows.insert(table.id, rows);
        self.changes.create_tables.push(table);
    }

    pub fn query(&mut self, text: &str) -> Answer {
        self.run(statement(text))
    }

    pub fn run(&mut self, run: Run) -> Answer {
        self.begin(run);
        self.answer()
    }

    pub fn begin(&mut self, run: Run) {
        let changes = Some(std::mem::take(&mut self.changes));
        self.send(Request::Run(Run { changes, ..run }));
    }

    pub fn receive(&self) -> Event {
        let message = sql_protocol::receive::<EngineMessage>(&self.socket).unwrap();
        message.expect("the engine is running").0.event.unwrap()
    }

    /// How many rows the answer's scans have asked for.
    pub fn rows_asked(&self, answer: &Answer) -> usize {
        let count = |scan: &OpenScan| requested_rows(&self.rows[&scan.table_id], scan).len();
        answer.scans.iter().map(count).sum()
    }

    fn send(&self, request: Request) {
        let message = NodeMessage {
            request: Some(request),
        };
        sql_protocol::send(&self.socket, &message, None).unwrap();
    }

    /// Returns only when the engine has read or closed every scan.
    fn answer(&self) -> Answer {
        let mut answer = Answer::default();
        thread::scope(|scope| {
            loop {
                match self.receive() {
                    Event::Output(bytes) => {
                        assert!(bytes.len() <= 256 << 10);
                        answer.output.extend_from_slice(&bytes);
                    }
                    Event::OpenScan(scan) => {
                        let (writer, reader) = UnixStream::pair().unwrap();
                        let request = Some(Request::ScanOpened(ScanOpened {
                            scan_id: scan.scan_id,
                        }));
                        sql_protocol::send(
                            &self.socket,
                            &NodeMessage { request },
                            Some(reader.as_fd()),
                        )
                        .unwrap();
                        answer.scans.push(scan.clone());
                        let rows = &self.rows[&scan.table_id];
                        // The engine may close a scan early.
                        scope.spawn(move || {
                            write_scan(writer, rows, &scan, self.finishes_scans).ok()
                        });
                    }
                    Event::EstimateRows(request) => {
                        let rows = self.rows[&request.table_id].len();
                        self.send(Request::RowEstimate(RowEstimate {
                            rows: rows as u64,
                            ..RowEstimate::default()
                        }));
                    }
                    Event::Done(done) => break answer.done = done,
                }
            }
        });
        answer
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
