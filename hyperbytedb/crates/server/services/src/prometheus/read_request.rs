//! A remote read as a request to the read service.

use std::sync::Arc;

use auth::{Forbidden, Identity, may_use_policy};
use http_server::layers::RequestId;
use influxql::ast::{Query, Statement};
use query::error::QueryError;
use storage::Action;

use super::read::{build_select, execute_read};
use super::{PrometheusError, ReadRequest};
use crate::statements::{
    QueryPermit, QueryService, Read, ReadOrigin, ReadResponse, RunningQueries, RunningRead,
    RunningText, SlotPools, SummaryUnit, panic_error, spawn_in_span,
};

/// A decoded remote read.
pub struct RemoteRead {
    pub identity: Identity,
    /// The request id in logs.
    pub id: Option<RequestId>,
    pub database: String,
    pub policy: Option<String>,
    pub message: ReadRequest,
}

impl Read for RemoteRead {
    type Error = PrometheusError;
    type Slot = QueryPermit;

    const SUMMARY_UNIT: SummaryUnit = SummaryUnit::Statement;

    fn origin(&self) -> ReadOrigin<'_> {
        ReadOrigin {
            identity: &self.identity,
            id: self.id.as_ref(),
            database: &self.database,
        }
    }

    /// Leaves out the matchers, which are compiled only after admission. Each query is listed in full while it runs.
    fn text(&self) -> RunningText {
        let first = self.message.queries.first();
        let select =
            first.map(|query| build_select(query, &[], &self.database, self.policy.as_deref()));
        let statement = select.map(|select| Statement::Select(Box::new(select)));
        RunningText::InfluxQl(Arc::new(Query {
            statements: statement.into_iter().collect(),
        }))
    }

    fn authorize(&self, _running: &RunningQueries) -> Result<(), Forbidden> {
        may_use_policy(
            &self.identity,
            Action::Read,
            &self.database,
            self.policy.as_deref(),
        )
    }

    async fn reserve(&self, pools: &SlotPools) -> Result<Option<QueryPermit>, PrometheusError> {
        Ok(Some(pools.queries.admit_user(&self.identity).await))
    }

    async fn execute(
        running: RunningRead<Self>,
        slot: Option<QueryPermit>,
        service: Arc<QueryService>,
    ) -> Result<ReadResponse, PrometheusError> {
        let permit = slot.ok_or(QueryError::Killed)?;
        let thread = spawn_in_span(move || {
            let _permit = permit;
            execute_read(&running, &service)
        });
        let encoded = thread.await.unwrap_or_else(|_| Err(panic_error()))?;
        Ok(ReadResponse::Complete(encoded.into()))
    }
}
