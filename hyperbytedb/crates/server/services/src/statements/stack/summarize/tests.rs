//! Sends a kind of read that knows nothing of the summary through the read service.

use std::sync::Arc;

use auth::{Forbidden, Identity};
use bytes::Bytes;
use query::error::QueryError;
use query::read::DirectReader;
use query::schema::EngineSchema;
use replication::SchemaChanger;
use storage::{Engine, EngineConfig};
use tempfile::TempDir;
use tokio::sync::Notify;

use crate::monitor::Statistics;
use crate::statement_summary::{StatementRecorder, SummaryEntry};
use crate::statements::stream::ResultStream;
use crate::statements::{
    QueryLimits, QueryService, QueryServiceParts, Read, ReadOrigin, ReadResponse, ReadService,
    ResponseChunk, RunningQueries, RunningRead, RunningText, SlotPools, StatementError,
    spawn_in_span,
};
use crate::write::WriteService;
use subscriber::Subscriber;

const TEXT: &str = "CREATE USER u WITH PASSWORD 'hunter2'; SELECT v FROM m WHERE t = 'a'";

enum NewRead {
    Forbidden,
    Completes,
    Fails,
    NeverAnswers,
    /// Ends its stream once it is notified, with the error if there is one.
    Streams(Arc<Notify>, Option<&'static str>),
}

impl Read for NewRead {
    type Error = StatementError;
    type Slot = ();

    fn origin(&self) -> ReadOrigin<'_> {
        ReadOrigin {
            identity: &Identity::Server,
            id: None,
            database: "d",
        }
    }

    fn text(&self) -> RunningText {
        RunningText::InfluxQl(Arc::new(influxql::parse_query(TEXT).unwrap()))
    }

    fn authorize(&self, _running: &RunningQueries) -> Result<(), Forbidden> {
        match self {
            Self::Forbidden => Err(Forbidden::NoAdmin),
            _ => Ok(()),
        }
    }

    async fn reserve(&self, _pools: &SlotPools) -> Result<Option<()>, StatementError> {
        Ok(None)
    }

    async fn execute(
        running: RunningRead<Self>,
        _slot: Option<()>,
        _service: Arc<QueryService>,
    ) -> Result<ReadResponse, StatementError> {
        let (may_end, error) = match &running.request {
            Self::Forbidden | Self::Completes => return Ok(ReadResponse::Complete(Bytes::new())),
            Self::Fails => return Err(QueryError::Timeout.into()),
            Self::NeverAnswers => return std::future::pending().await,
            Self::Streams(may_end, error) => (may_end.clone(), *error),
        };
        let (mut stream, chunks) = ResultStream::open(&running, None);
        spawn_in_span(move || {
            tokio::runtime::Handle::current().block_on(may_end.notified());
            match error {
                None => stream.finish(),
                Some(error) => stream.break_off(error),
            }
        });
        Ok(ReadResponse::pending(chunks))
    }
}

struct Fixture {
    reads: ReadService,
    recorder: Arc<StatementRecorder>,
    _directory: TempDir,
}

impl Fixture {
    fn new() -> Self {
        let directory = TempDir::new().unwrap();
        let engine = Arc::new(Engine::open(EngineConfig::in_directory(directory.path())).unwrap());
        let statistics = Arc::<Statistics>::default();
        let subscriber = Subscriber::new(engine.clone(), statistics.subscriptions.clone());
        let recorder = Arc::new(StatementRecorder::new(Some(100), None));
        let parts = QueryServiceParts {
            changes: SchemaChanger::new(engine.clone(), None),
            schema: Arc::new(EngineSchema::new(engine.clone())),
            reader: Arc::new(DirectReader::new(engine.clone(), 1)),
            write: WriteService::new(
                engine.clone(),
                None,
                0,
                0,
                false,
                subscriber,
                statistics.clone(),
            ),
            engine,
            statistics,
            diagnostics: Arc::default(),
            statements: recorder.clone(),
        };
        let limits = QueryLimits {
            timeout: None,
            memory_bytes_max: 0,
            buckets_max: 0,
            max_concurrent: 1,
            rename_forwarding: std::time::Duration::ZERO,
        };
        Self {
            reads: ReadService::new(QueryService::new(parts, limits), None),
            recorder,
            _directory: directory,
        }
    }

    fn entries(&self) -> Vec<SummaryEntry> {
        self.recorder.entries().unwrap().collect(|_| true)
    }

    fn only_entry(&self) -> SummaryEntry {
        let [entry] = self.entries().try_into().unwrap();
        entry
    }
}

#[tokio::test]
async fn new_kind_of_read_appears_in_the_summary_with_its_errors_and_without_literals() {
    let fixture = Fixture::new();
    fixture.reads.read(NewRead::Completes).await.unwrap();
    fixture.reads.read(NewRead::Fails).await.unwrap_err();
    let entry = fixture.only_entry();
    assert_eq!((entry.stmt_type, entry.db.as_str()), ("other", "d"));
    assert_eq!((entry.exec_count, entry.error_count), (2, 1));
    assert_eq!(entry.last_error, QueryError::Timeout.to_string());
    let text = &entry.normalized_query;
    assert!(text.ends_with("; SELECT v FROM m WHERE t = ?"), "{text}");
    assert!(!format!("{entry:?}").contains("hunter2"), "{entry:?}");
}

#[tokio::test]
async fn streamed_read_is_recorded_at_its_end_but_before_its_last_chunk() {
    for error in [None, Some("the disk failed")] {
        let (fixture, may_end) = (Fixture::new(), Arc::new(Notify::new()));
        let response = fixture.reads.read(NewRead::Streams(may_end.clone(), error));
        let Ok(ReadResponse::Streaming { mut chunks, .. }) = response.await else {
            panic!("the response is not streamed");
        };
        let entries_while_running = fixture.entries();
        may_end.notify_one();
        assert_eq!(entries_while_running, []);
        let is_complete = matches!(chunks.recv().await, Some(ResponseChunk::Last(_)));
        assert_eq!(is_complete, error.is_none());
        let entry = fixture.only_entry();
        assert_eq!(entry.exec_count, 1);
        assert_eq!(entry.last_error, error.unwrap_or_default());
    }
}

#[tokio::test]
async fn read_whose_client_leaves_is_recorded_as_interrupted() {
    let fixture = Fixture::new();
    tokio::select! {
        biased;
        _ = fixture.reads.read(NewRead::NeverAnswers) => panic!("the read has answered"),
        () = std::future::ready(()) => {}
    }
    assert_eq!(fixture.only_entry().last_error, "query interrupted");
}

#[tokio::test]
async fn forbidden_read_is_left_out() {
    let fixture = Fixture::new();
    fixture.reads.read(NewRead::Forbidden).await.unwrap_err();
    assert_eq!(fixture.entries(), []);
}
