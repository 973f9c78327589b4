//! The node that a merge writes to: whether it can take one, and which databases and policies it lacks.

use client::connection::{Connection, HttpSession, encode_parameter};
use client::output::{CommandError, warn};
use client::retry::{RepeatableRequest, Repetition};
use client::rows::query_rows;
use export_formats::create_statements;
use hyper::{Method, StatusCode};
use import::STATEMENT_TIMEOUT;
use influxql::{format_duration, parse_duration, quote_ident};
use storage::merging::MergeReport;
use storage::{Database, Policy};

use super::options::SelectedDatabase;
use crate::export::undelivered_from;
use crate::restore::running_node::label_buckets;

#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error(
        "the server has no route /api/v1/merge: upgrade the node to this release, or let your proxy pass that route on"
    )]
    NoRoute,
    #[error(
        "nothing was merged: points that were written to {0} may not have reached this member, so the merge could \
         overwrite them. Repeat the command when `hyperbytedb cluster status --wait-equal 60` succeeds. If a member is \
         lost for good, remove it first"
    )]
    WritesUndelivered(String),
}

/// The request for a batch. `duration_ns` applies only if the node lacks the policy.
pub(super) fn merge_path(database: &str, policy: &str, duration_ns: i64, applies: bool) -> String {
    let [database, policy] = [database, policy].map(encode_parameter);
    format!("/api/v1/merge?db={database}&rp={policy}&duration_ns={duration_ns}&apply={applies}")
}

pub(super) struct TargetNode {
    session: HttpSession,
}

/// The database into which one of the source is merged.
pub(super) struct TargetDatabase {
    /// Its current name on the node.
    pub name: String,
    /// The statements that create what the node lacks of it.
    pub statements: Vec<String>,
    /// The statements of the source's continuous queries that the node lacks.
    pub missing_queries: Vec<String>,
}

impl TargetNode {
    /// Checks that the node takes a merge from this user, and waits until it has the writes of the other members.
    pub fn connect(connection: &Connection) -> Result<Self, CommandError> {
        let mut node = Self {
            session: connection.session()?,
        };

        // Any names will do, since they need not exist.
        node.describe(system_databases::INTERNAL, "monitor")?;
        match undelivered_from(&mut node.session)? {
            Some(nodes) => Err(Refusal::WritesUndelivered(nodes).into()),
            None => Ok(node),
        }
    }

    /// Sends an empty batch.
    fn describe(&mut self, database: &str, policy: &str) -> Result<MergeReport, CommandError> {
        let path = merge_path(database, policy, 0, false);
        let request = RepeatableRequest::safe(Method::POST, &path, STATEMENT_TIMEOUT)
            .with_repetition(Repetition::SafeUnlessRefused);
        let response = self.session.fetch(&request)?;
        self.session
            .refuse_foreign_not_found(response.status, &response.headers)?;
        if response.status == StatusCode::NOT_FOUND {
            return Err(Refusal::NoRoute.into());
        }

        let body = self.session.check_whole(response)?;
        serde_json::from_slice(&body).map_err(|_| Refusal::NoRoute.into())
    }

    /// Finds what the node lacks of a database that is merged into `name`. If `applies`, it creates the database and
    /// the policies. It changes no existing duration or default.
    pub fn prepare(
        &mut self,
        database: &SelectedDatabase,
        name: &str,
        applies: bool,
    ) -> Result<TargetDatabase, CommandError> {
        let mut current_name = None;
        let mut missing_policies = Vec::new();
        for policy in &database.policies {
            let report = self.describe(name, &policy.name)?;
            current_name = report.database;
            if !report.has_policy {
                missing_policies.push(policy.clone());
            }
        }

        let exists = current_name.is_some();
        let name = current_name.unwrap_or_else(|| name.to_string());
        let missing = missing_part(&database.source, &name, missing_policies, exists);
        let mut statements = create_statements(&missing);
        if exists {
            // The first statement creates the database.
            statements.remove(0);
        }

        if applies {
            self.create(&missing, &statements)?;
        }
        Ok(TargetDatabase {
            missing_queries: self.missing_queries(&database.source, &name)?,
            name,
            statements,
        })
    }

    /// Gives the node's policies the source's durations where those are longer, and returns the statements.
    pub fn lengthen(
        &mut self,
        database: &SelectedDatabase,
        name: &str,
    ) -> Result<Vec<String>, CommandError> {
        let name = quote_ident(name);
        let mut statements = Vec::new();
        for row in query_rows(
            &mut self.session,
            &format!("SHOW RETENTION POLICIES ON {name}"),
        )? {
            // A duration of 0 keeps points forever.
            let present_ns = parse_duration(row.text("duration"))?;
            let is_longer = |policy: &&Policy| {
                present_ns != 0 && !(1..=present_ns).contains(&policy.duration_ns)
            };
            let namesake = database
                .policies
                .iter()
                .find(|policy| policy.name == row.text("name"));
            let Some(policy) = namesake.filter(is_longer) else {
                continue;
            };

            let statement = format!(
                "ALTER RETENTION POLICY {} ON {name} DURATION {}",
                quote_ident(&policy.name),
                format_duration(policy.duration_ns)
            );
            import::execute(&mut self.session, &statement)?;
            statements.push(statement);
        }
        Ok(statements)
    }

    fn create(&mut self, missing: &Database, statements: &[String]) -> Result<(), CommandError> {
        for statement in statements {
            import::execute(&mut self.session, statement)?;
        }

        if let Err(error) = label_buckets(missing, self.session.connection()) {
            warn(&format!(
                "not restored: the names and descriptions of the buckets: {error}"
            ));
        }
        Ok(())
    }

    fn missing_queries(
        &mut self,
        source: &Database,
        name: &str,
    ) -> Result<Vec<String>, CommandError> {
        if source.continuous_queries.is_empty() {
            return Ok(Vec::new());
        }

        let existing = query_rows(&mut self.session, "SHOW CONTINUOUS QUERIES")?;
        let missing = source.continuous_queries.iter().filter(|query| {
            !existing
                .iter()
                .any(|row| row.series == name && row.text("name") == query.name)
        });
        Ok(missing.map(|query| query.text.clone()).collect())
    }
}

/// The database `name` with only the policies that must be created. A new database also gets the default policy of
/// `source`, even if that is not selected, because clients would otherwise write to another one.
fn missing_part(
    source: &Database,
    name: &str,
    mut policies: Vec<Policy>,
    exists: bool,
) -> Database {
    let mut missing = source.clone();
    missing.set_name(name);

    if exists {
        missing.default_policy.clear();
    } else if let Ok(default) = source.policy(None)
        && !policies.contains(default)
    {
        policies.push(default.clone());
    }
    missing.policies = policies;
    missing
}
