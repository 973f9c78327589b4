//! The identity of a continuous query.

use std::hash::{Hash, Hasher};

use storage::{ContinuousQuery, Schema};

use super::definition::QueryDefinition;

/// Identifies a query. A query that is dropped and created again gets a new ID.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContinuousQueryId {
    pub database: String,
    pub query: ContinuousQuery,
}

impl Hash for ContinuousQueryId {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.database, &self.query.name).hash(state);
    }
}

impl ContinuousQueryId {
    #[must_use]
    pub fn new(database: &str, query: &ContinuousQuery) -> Self {
        let database = database.to_string();
        let query = query.clone();
        Self { database, query }
    }

    /// Fails with the reason if the query never runs.
    pub fn definition(&self) -> Result<QueryDefinition, String> {
        let parsed = QueryDefinition::parse(&self.query.text, self.created_ns());
        let reason = "the query has no aggregate over GROUP BY time(…), so it never runs";
        parsed
            .map_err(|error| error.to_string())?
            .ok_or_else(|| reason.to_string())
    }

    /// The end of the millisecond in which the query was created. Intervals that ended earlier are not computed.
    #[must_use]
    pub fn created_ns(&self) -> i64 {
        let millis = self.query.created.millis().saturating_add(1);
        i64::try_from(millis.saturating_mul(1_000_000)).unwrap_or(i64::MAX) - 1
    }

    /// Returns true if the query still exists, and no rename has changed it.
    #[must_use]
    pub fn is_current(&self, schema: &Schema) -> bool {
        let database = schema.databases.get(&self.database);
        database.is_some_and(|database| database.continuous_queries.contains(&self.query))
    }
}
