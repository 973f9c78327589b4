//! A run of a continuous query as a request to the read service.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use auth::{Forbidden, Identity, authorize};
use bytes::Bytes;
use influxql::ast::{Query, SelectStatement, Statement};
use influxql::split_condition;
use query::context::QueryContext;
use query::error::QueryError;
use query::scan_budget::{RepeatedTimes, ScanBudget};
use storage::TimeSpan;
use storage::correction::StepTarget;
use tokio::runtime::Handle;

use super::delete_watch::DeleteWatch;
use super::error::StatementError;
use super::into::IntoWriter;
use super::into::selection::{self, Selection, SelectionOrigin};
use super::query_thread;
use super::response::ReadResponse;
use super::running::{RunningQueries, RunningText};
use super::service::QueryService;
use super::stack::{Read, ReadOrigin, RunningRead, SlotPools, SummaryUnit};

/// `SELECT … INTO` statements that differ only in their time ranges. They share write batches, so their writes are
/// unordered. Unlike other queries, they can still read points that have only just expired.
pub struct ContinuousRun {
    pub owner: Identity,
    pub database: String,
    pub selects: Vec<SelectStatement>,
    pub repeated_times: RepeatedTimes,
    /// If set, the statements select points, and the earlier results that they no longer select are removed.
    pub replaced_selection: Option<SelectionOrigin>,
    pub delete_watch: Option<Arc<DeleteWatch>>,
    /// The time limit of all statements together.
    pub timeout: Option<Duration>,
    /// Receives the number of points written.
    pub written: Arc<AtomicUsize>,
}

fn to_query(select: Option<&SelectStatement>) -> Query {
    let statement = select.map(|select| Statement::Select(Box::new(select.clone())));
    Query {
        statements: statement.into_iter().collect(),
    }
}

impl Read for ContinuousRun {
    type Error = StatementError;
    /// The scheduler has its own limit, so that dashboards cannot delay roll-ups.
    type Slot = ();

    const SUMMARY_UNIT: SummaryUnit = SummaryUnit::Statement;

    fn origin(&self) -> ReadOrigin<'_> {
        ReadOrigin {
            identity: &self.owner,
            id: None,
            database: &self.database,
        }
    }

    fn text(&self) -> RunningText {
        RunningText::InfluxQl(Arc::new(to_query(self.selects.first())))
    }

    fn authorize(&self, _running: &RunningQueries) -> Result<(), Forbidden> {
        authorize(&self.owner, &to_query(self.selects.first()), &self.database)
    }

    fn timeout(&self, _configured: Option<Duration>) -> Option<Duration> {
        self.timeout
    }

    async fn reserve(&self, _pools: &SlotPools) -> Result<Option<()>, StatementError> {
        Ok(None)
    }

    async fn execute(
        running: RunningRead<Self>,
        _slot: Option<()>,
        service: Arc<QueryService>,
    ) -> Result<ReadResponse, StatementError> {
        let thread = query_thread::spawn_in_span(move || run(&running, &service));
        thread.await.map_err(|_| StatementError::Panicked)??;
        Ok(ReadResponse::Complete(Bytes::new()))
    }
}

fn run(running: &RunningRead<ContinuousRun>, service: &QueryService) -> Result<(), QueryError> {
    let request = &running.request;
    let runtime = Handle::current();
    let mut writer = IntoWriter::new(service, &runtime, None);
    writer.delete_watch = request.delete_watch.as_deref();
    let replaced = replaced_policy(request, service);
    if let Some(target) = &replaced {
        selection::check_ready(service, target)?;
        writer.selection = Some(Selection::default());
    }

    let mut has_omitted_results = false;
    for select in &request.selects {
        let context = QueryContext {
            deadline: running.deadline,
            scan_budget: Arc::new(ScanBudget::for_continuous_query(
                request.repeated_times.clone(),
            )),
            ..running.context(service)
        };
        let query = Arc::new(to_query(Some(select)));
        running.list_as(RunningText::InfluxQl(query.clone()));
        let add = |rows: &_| writer.add(select, &context, rows);
        running.select_statement(&query.statements[0], &context, add)?;
        has_omitted_results |= context.scan_budget.has_omitted_results();
    }

    let selection = writer.selection.take();
    request.written.store(writer.finish()?, Ordering::Relaxed);
    if let Some((selection, target)) = selection.zip(replaced)
        && let Some(origin) = &request.replaced_selection
    {
        let times: Result<Vec<_>, _> = request.selects.iter().map(selected_times).collect();
        selection.remove_others(service, &target, origin, &times?)?;
    }

    if has_omitted_results {
        let reason = "partial write: left out the integer results that do not fit 64 bits; to store them, name their \
                      field with ::float, as in sum(bytes::float)";
        return Err(QueryError::WriteRejected(reason.to_string()));
    }
    Ok(())
}

/// The policy of the target, if the run removes earlier results. Stored queries name the database and the policy.
fn replaced_policy(request: &ContinuousRun, service: &QueryService) -> Option<StepTarget> {
    let select = request
        .selects
        .first()
        .filter(|_| request.replaced_selection.is_some())?;
    let target = select.target.as_ref()?;
    let database = target.database.as_deref()?;
    Some(StepTarget {
        database: service.engine.with_schema(|schema| schema.pin(database)),
        policy: target.retention_policy.clone()?,
        policy_id: None,
    })
}

/// The range of a run's statement, whose bounds do not depend on `now()`.
fn selected_times(select: &SelectStatement) -> Result<TimeSpan, QueryError> {
    let (_, range) = split_condition(select.condition.as_ref(), 0, select.zone())
        .map_err(|error| QueryError::Invalid(error.to_string()))?;
    Ok(TimeSpan::new(range.min, range.max))
}
