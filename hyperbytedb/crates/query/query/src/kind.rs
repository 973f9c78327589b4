//! Classifies statements: each has a name, a side effect and an executor. The match is exhaustive, so a new statement
//! does not compile without an entry.
//!
//! Each entry must state correctly whether the statement modifies anything, because a read-only request may be
//! abandoned and run again.

use influxql::ast::Statement;

/// The effect of executing a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StatementEffect {
    /// Reads data; can be stopped and restarted.
    Reads,
    /// Explains how data is read, which may take as long as reading it.
    Explains,
    /// Deletes points. InfluxDB does not warn when this arrives by GET.
    Deletes,
    /// Changes something. InfluxDB warns when this arrives by GET.
    Changes,
}

/// The part of the program that executes a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StatementExecutor {
    /// The `execute` module, for statements that read points or the schema.
    Query,
    /// Schema changes and deletes.
    Change,
    /// Statements that list server state, or metadata that the query layer's schema does not include, such as users.
    Server,
    /// `KILL QUERY`.
    Kill,
}

/// The properties of a kind of statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StatementKind {
    /// The leading keywords in lower case. They name the statement in the summary, in metrics and in traces.
    pub name: &'static str,
    pub effect: StatementEffect,
    pub executor: StatementExecutor,
    /// True if the result depends on the stored points. A node that does not have all points yet rejects such
    /// statements.
    pub reads_points: bool,
}

/// Returns true if a statement lists a part of the schema, such as databases or users, rather than points or the state
/// of this process.
#[must_use]
pub fn reads_schema(statement: &Statement) -> bool {
    let is_about_process = matches!(
        statement,
        Statement::ShowDiagnostics { .. } | Statement::ShowQueries | Statement::ShowStats { .. }
    );
    let kind = statement_kind(statement);
    kind.effect == StatementEffect::Reads && !kind.reads_points && !is_about_process
}

#[must_use]
pub fn statement_kind(statement: &Statement) -> StatementKind {
    use StatementEffect::{Changes, Deletes, Explains, Reads};
    use StatementExecutor::{Change, Kill, Query, Server};

    let (name, effect, executor, reads_points) = match statement {
        Statement::AlterMeasurement(_) => ("alter_measurement", Changes, Change, false),
        Statement::AlterRetentionPolicy(_) => ("alter_retention_policy", Changes, Change, false),
        Statement::Backfill { .. } => ("backfill_continuous_query", Changes, Change, false),
        Statement::CreateContinuousQuery(_) => ("create_continuous_query", Changes, Change, false),
        Statement::CreateDatabase(_) => ("create_database", Changes, Change, false),
        Statement::CreateRetentionPolicy(_) => ("create_retention_policy", Changes, Change, false),
        Statement::CreateSubscription(_) => ("create_subscription", Changes, Change, false),
        Statement::CreateUser(_) => ("create_user", Changes, Change, false),
        Statement::Delete(_) => ("delete", Deletes, Change, false),
        Statement::DropContinuousQuery { .. } => ("drop_continuous_query", Changes, Change, false),
        Statement::DropDatabase { .. } => ("drop_database", Changes, Change, false),
        Statement::DropMeasurement { .. } => ("drop_measurement", Changes, Change, false),
        Statement::DropRetentionPolicy { .. } => ("drop_retention_policy", Changes, Change, false),
        Statement::DropSeries(_) => ("drop_series", Changes, Change, false),
        Statement::DropShard { .. } => ("drop_shard", Changes, Change, false),
        Statement::DropSubscription { .. } => ("drop_subscription", Changes, Change, false),
        Statement::DropUser { .. } => ("drop_user", Changes, Change, false),
        Statement::Explain { .. } => ("explain", Explains, Query, true),
        Statement::Grant(_) => ("grant", Changes, Change, false),
        Statement::KillBackfill { .. } => ("kill_backfill", Changes, Change, false),
        Statement::KillQuery { .. } => ("kill_query", Changes, Kill, false),
        Statement::RenameDatabase { .. } => ("alter_database", Changes, Change, false),
        Statement::Revoke(_) => ("revoke", Changes, Change, false),
        Statement::Select(select) if select.target.is_some() => {
            ("select_into", Changes, Query, true)
        }
        Statement::Select(_) => ("select", Reads, Query, true),
        Statement::SetPassword { .. } => ("set_password", Changes, Change, false),
        Statement::ShowBackfills => ("show_backfills", Reads, Server, false),
        Statement::ShowContinuousQueries => ("show_continuous_queries", Reads, Server, false),
        Statement::ShowDatabases => ("show_databases", Reads, Query, false),
        Statement::ShowDiagnostics { .. } => ("show_diagnostics", Reads, Server, false),
        Statement::ShowFieldKeyCardinality(_) => ("show_field_key_cardinality", Reads, Query, true),
        Statement::ShowFieldKeys(_) => ("show_field_keys", Reads, Query, true),
        Statement::ShowGrants { .. } => ("show_grants", Reads, Server, false),
        Statement::ShowMeasurementCardinality(_) => {
            ("show_measurement_cardinality", Reads, Query, true)
        }
        Statement::ShowMeasurements(_) => ("show_measurements", Reads, Query, true),
        Statement::ShowQueries => ("show_queries", Reads, Server, false),
        Statement::ShowRetentionPolicies { .. } => ("show_retention_policies", Reads, Query, false),
        Statement::ShowSeries(_) => ("show_series", Reads, Query, true),
        Statement::ShowSeriesCardinality(_) => ("show_series_cardinality", Reads, Query, true),
        Statement::ShowShardGroups => ("show_shard_groups", Reads, Server, false),
        Statement::ShowShards => ("show_shards", Reads, Server, false),
        Statement::ShowStats { .. } => ("show_stats", Reads, Server, false),
        Statement::ShowSubscriptions => ("show_subscriptions", Reads, Server, false),
        Statement::ShowTagKeyCardinality(_) => ("show_tag_key_cardinality", Reads, Query, true),
        Statement::ShowTagKeys(_) => ("show_tag_keys", Reads, Query, true),
        Statement::ShowTagValues(_) => ("show_tag_values", Reads, Query, true),
        Statement::ShowTagValuesCardinality(_) => {
            ("show_tag_values_cardinality", Reads, Query, true)
        }
        Statement::ShowUsers => ("show_users", Reads, Server, false),
    };

    StatementKind {
        name,
        effect,
        executor,
        reads_points,
    }
}
