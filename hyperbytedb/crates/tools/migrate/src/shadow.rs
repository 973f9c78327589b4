//! `hyperbytedb shadow`: InfluxDB forwards new writes to a node through subscriptions, without affecting its clients.

use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use client::connection::{ConnectionError, HttpSession};
use client::output::{CommandError, PartialFailure, format_count, print, warn};
use client::retry::Repetition;
use client::rows::{ResultRow, query_rows, query_rows_with};
use client::server_url::parse_database_url;
use client::write::write_with_retry;
use influxdb_files::{Database, RetentionPolicy, Schema};
use influxql::ast::{CreateSubscription, Statement};
use migration_protocol::COPY_USER;
use migration_protocol::{
    CopyUserRequest, MigrationStatus, SourceDatabase, SyncRequest, SyncResponse,
};
use observability::secrets::redact_urls_in;
use url::Url;

use super::absent::AbsentDatabases;
use super::node_api::NodeApi;
use super::recreated::RecreatedDatabases;
use super::selection::MigrationSelection;
use super::source::MigrationSource;
use super::{MigrationArgs, PROBE_DATABASE, SUBSCRIPTION, arguments, other_server, schema};

/// How long to wait for the test point to arrive.
const PROBE_TIMEOUT: Duration = Duration::from_secs(15);
const PROBE_INTERVAL: Duration = Duration::from_millis(100);

/// Forward new writes from a running InfluxDB to this node, using subscriptions
#[derive(Debug, Clone, Args)]
pub struct ShadowCommand {
    #[command(subcommand)]
    command: ShadowSubcommand,
}

#[derive(Debug, Clone, Subcommand)]
enum ShadowSubcommand {
    /// Create InfluxDB's databases on this node, subscribe to their writes, and verify with a test point.
    ///
    /// InfluxDB logs in as a new user that is only allowed to forward writes. Under load, InfluxDB may drop forwarded
    /// writes; the next `hyperbytedb migrate run` copies the missing points.
    Subscribe(SubscribeCommand),
    /// Remove the subscriptions from InfluxDB
    Unsubscribe(MigrationArgs),
    /// Count the points that InfluxDB has forwarded since its start, and the writes that it has failed to forward.
    ///
    /// The exit status is 3 if a retention policy has no subscription, or if no point has been forwarded.
    Status(MigrationArgs),
}

#[derive(Debug, Clone, Args)]
struct SubscribeCommand {
    #[command(flatten)]
    migration: MigrationArgs,
    /// URL at which InfluxDB reaches the node (default: --to)
    #[arg(long, value_parser = parse_database_url)]
    destination: Option<Url>,
    /// Subscribe although a check has failed. This can make the next run delete points from the node.
    ///
    /// The command then continues even if the migration of a database is finished, if the open migration seems to come
    /// from another server, or if InfluxDB has dropped a migrated database and created it again.
    ///
    /// In the last two cases, the next `migrate run` or `migrate finish` removes what the node had migrated and this
    /// InfluxDB lacks. Points that clients wrote to the node stay.
    #[arg(long)]
    force: bool,
}

impl ShadowCommand {
    /// Runs the command.
    ///
    /// # Errors
    /// When one of the servers does not respond, or rejects a request.
    pub fn run(&self) -> Result<(), CommandError> {
        let outcome = match &self.command {
            ShadowSubcommand::Subscribe(subscribe) => subscribe.run(),
            ShadowSubcommand::Unsubscribe(args) => unsubscribe(args),
            ShadowSubcommand::Status(args) => show_status(args),
        };
        // Error messages quote the failed statement, which may contain the password of the subscriptions.
        outcome.map_err(|error| match error.downcast_ref() {
            Some(ConnectionError::Rejected(message)) => redact_urls_in(message).into(),
            _ => error,
        })
    }
}

fn connect(args: &MigrationArgs) -> Result<(MigrationSource, HttpSession), CommandError> {
    let Some(connection) = args.source.connection() else {
        return Err("--from must be the URL of a running InfluxDB".into());
    };
    Ok((args.source.open()?, connection?.session()?))
}

impl SubscribeCommand {
    fn run(&self) -> Result<(), CommandError> {
        let (source, mut influxdb) = connect(&self.migration)?;
        let node = self.migration.target.connection();
        let mut api = NodeApi::new(&node)?;
        let status = api.status(None)?;
        self.migration.check_source_is_not_target(&status)?;
        let selection = self.migration.selection.resolve(source.schema(), &status)?;
        let mut request = schema::sync_request(&self.migration, &selection, &source, &status);
        if let Some(renamed) = request
            .databases
            .iter()
            .find(|database| database.name != database.source_name)
        {
            let name = &renamed.source_name;
            return Err(format!(
                "{name} must keep its name: InfluxDB forwards writes to a database of the same name"
            )
            .into());
        }
        request.is_run = false;
        request.is_forced = self.force;
        request.has_other_values =
            !self.force && other_server::has_other_values(&mut api, &source, &status)?;
        request.users = None;
        keep_absent_databases(&mut request);
        let replaced = RecreatedDatabases::find(&source, &status).guard(
            &mut request,
            &selection,
            std::slice::from_ref(&selection),
            self.force,
        );
        let response: SyncResponse = api.call("sync", &request)?;
        let absent = AbsentDatabases::for_run(&source, &selection, &status);
        for note in response
            .notes
            .into_iter()
            .chain(absent.notes())
            .chain(replaced)
        {
            warn(&format!("note: {note}"));
        }

        // Reuse the password, so that existing subscriptions outside the selection keep working.
        let password = existing_password(source.schema())
            .unwrap_or_else(|| uuid::Uuid::new_v4().simple().to_string());
        api.call::<()>(
            "copy-user",
            &CopyUserRequest {
                password: password.clone(),
            },
        )?;
        let url = self
            .destination
            .clone()
            .map_or_else(|| node.redacted_url().parse(), Ok)?;
        let destination = subscription_url(&url, &password)?;
        probe_subscription(&mut influxdb, &mut api, &request, &destination)?;

        let mut created = 0;
        for (database, policy) in selected_policies(source.schema(), &selection) {
            match policy
                .subscriptions
                .iter()
                .find(|subscription| subscription.name == SUBSCRIPTION)
            {
                Some(existing) if existing.destinations == [destination.as_str()] => continue,
                Some(_) => drop_subscription(&mut influxdb, &database.name, &policy.name)?,
                None => {}
            }
            create_subscription(&mut influxdb, &database.name, &policy.name, &destination)?;
            created += 1;
        }
        print(&format!(
            "a test point has arrived; {} created\n",
            format_count(created, "subscription")
        ));
        arguments::print_backup_and_run_commands(&self.migration);
        Ok(())
    }
}

/// Only a run removes a copy, which may be the last one. The scratch database of an interrupted attempt may go.
fn keep_absent_databases(request: &mut SyncRequest) {
    let copies = request
        .removed_databases
        .extract_if(.., |name| name != PROBE_DATABASE);
    request.kept_databases.extend(copies);
}

/// The URL of a subscription. InfluxDB requires the port even if it is the default one, which `Url` leaves out.
fn subscription_url(url: &Url, password: &str) -> Result<String, CommandError> {
    const NOT_HTTP: &str = "the destination must begin with http:// or https://";
    if !matches!(url.scheme(), "http" | "https") {
        return Err(NOT_HTTP.into());
    }
    let host = url.host_str().ok_or(NOT_HTTP)?;
    let port = url.port_or_known_default().ok_or(NOT_HTTP)?;
    Ok(format!(
        "{}://{COPY_USER}:{password}@{host}:{port}{}",
        url.scheme(),
        url.path().trim_end_matches('/')
    ))
}

fn existing_password(schema: &Schema) -> Option<String> {
    let policies = schema
        .databases
        .iter()
        .flat_map(|database| &database.policies);
    let subscriptions = policies.flat_map(|policy| &policy.subscriptions);
    let subscriptions = subscriptions.filter(|subscription| subscription.name == SUBSCRIPTION);
    let urls = subscriptions.flat_map(|subscription| &subscription.destinations);
    let mut urls = urls
        .filter_map(|url| Url::parse(url).ok())
        .filter(|url| url.username() == COPY_USER);
    urls.find_map(|url| url.password().map(str::to_string))
}

/// Tests forwarding by sending a point through a subscription on a scratch database. Afterwards, drops that database
/// on both servers.
fn probe_subscription(
    influxdb: &mut HttpSession,
    api: &mut NodeApi,
    base: &SyncRequest,
    destination: &str,
) -> Result<(), CommandError> {
    let mut request = SyncRequest {
        source_marks: base.source_marks.clone(),
        is_forced: true,
        databases: vec![SourceDatabase {
            name: PROBE_DATABASE.to_string(),
            source_name: PROBE_DATABASE.to_string(),
            default_policy: "probe".to_string(),
            policies: vec![("probe".to_string(), storage::PolicyChange::default())],
            ..SourceDatabase::default()
        }],
        ..SyncRequest::default()
    };
    api.call::<SyncResponse>("sync", &request)?;
    let drop_statement = format!("DROP DATABASE {PROBE_DATABASE}");
    query_rows(
        influxdb,
        &format!("{drop_statement}; CREATE DATABASE {PROBE_DATABASE} WITH NAME probe"),
    )?;
    let outcome = send_test_point(influxdb, &mut api.session, destination);
    query_rows(influxdb, &drop_statement)?;
    request.databases = Vec::new();
    request.removed_databases = vec![PROBE_DATABASE.to_string()];
    api.call::<SyncResponse>("sync", &request)?;
    outcome
}

fn send_test_point(
    influxdb: &mut HttpSession,
    node: &mut HttpSession,
    destination: &str,
) -> Result<(), CommandError> {
    create_subscription(influxdb, PROBE_DATABASE, "probe", destination)?;
    let started = Instant::now();
    let path = format!("/write?db={PROBE_DATABASE}");
    // InfluxDB starts a subscription in the background, and does not forward points until then.
    while started.elapsed() < PROBE_TIMEOUT {
        let response = write_with_retry(influxdb, &path, "text/plain", &"probe value=1".into())?;
        if response.status != 204 {
            return Err(format!("InfluxDB rejected the test point: {}", response.message).into());
        }
        std::thread::sleep(PROBE_INTERVAL);
        if !query_rows(
            node,
            &format!("SELECT value FROM {PROBE_DATABASE}.probe.probe"),
        )?
        .is_empty()
        {
            return Ok(());
        }
    }
    Err(format!(
        "no test point has arrived, so no subscriptions were created. See InfluxDB's log for the reason: check that it can \
         reach {} (or set another URL with --destination), that it trusts the certificate, and that [subscriber] is enabled",
        redact_urls_in(destination)
    )
    .into())
}

fn create_subscription(
    influxdb: &mut HttpSession,
    database: &str,
    policy: &str,
    destination: &str,
) -> Result<(), CommandError> {
    let create = CreateSubscription {
        name: SUBSCRIPTION.to_string(),
        database: database.to_string(),
        retention_policy: policy.to_string(),
        mode: "ALL".to_string(),
        destinations: vec![destination.to_string()],
    };
    let statement = Statement::CreateSubscription(create).to_string();
    query_rows_with(Repetition::Unsafe, influxdb, &statement)?;
    Ok(())
}

fn drop_subscription(
    influxdb: &mut HttpSession,
    database: &str,
    policy: &str,
) -> Result<(), CommandError> {
    let drop_statement = Statement::DropSubscription {
        name: SUBSCRIPTION.to_string(),
        database: database.to_string(),
        retention_policy: policy.to_string(),
    };
    query_rows_with(Repetition::Unsafe, influxdb, &drop_statement.to_string())?;
    Ok(())
}

fn selected_policies<'a>(
    schema: &'a Schema,
    selection: &'a MigrationSelection,
) -> impl Iterator<Item = (&'a Database, &'a RetentionPolicy)> {
    let databases = schema
        .databases
        .iter()
        .filter(|database| selection.target_name(&database.name).is_some());
    let policies = databases.flat_map(|database| {
        database
            .policies
            .iter()
            .map(move |policy| (database, policy))
    });
    policies.filter(|(_, policy)| selection.includes_policy(&policy.name))
}

fn is_subscribed(policy: &RetentionPolicy) -> bool {
    policy
        .subscriptions
        .iter()
        .any(|subscription| subscription.name == SUBSCRIPTION)
}

fn unsubscribe(args: &MigrationArgs) -> Result<(), CommandError> {
    let (source, mut influxdb) = connect(args)?;
    let selection = args
        .selection
        .resolve(source.schema(), &MigrationStatus::default())?;
    let mut dropped = 0;
    for (database, policy) in
        selected_policies(source.schema(), &selection).filter(|(_, policy)| is_subscribed(policy))
    {
        drop_subscription(&mut influxdb, &database.name, &policy.name)?;
        dropped += 1;
    }
    print(&format!(
        "{} removed\n",
        format_count(dropped, "subscription")
    ));
    Ok(())
}

fn show_status(args: &MigrationArgs) -> Result<(), CommandError> {
    let (source, mut influxdb) = connect(args)?;
    let selection = args
        .selection
        .resolve(source.schema(), &MigrationStatus::default())?;
    let statistics = influxdb.query("q=SHOW+STATS".to_string(), PROBE_TIMEOUT, Repetition::Safe)?;
    let (forwarded, dropped) = count_forwarded(&statistics.document);
    print(&format!(
        "{} copied, {} dropped\n",
        format_count(forwarded, "point"),
        format_count(dropped, "write")
    ));
    let missing =
        selected_policies(source.schema(), &selection).filter(|(_, policy)| !is_subscribed(policy));
    let missing: Vec<String> = missing
        .map(|(database, policy)| format!("{}.{}", database.name, policy.name))
        .collect();
    if !missing.is_empty() {
        return Err(PartialFailure(format!(
            "not subscribed: {}; run `hyperbytedb shadow subscribe`",
            missing.join(", ")
        ))
        .into());
    }
    if forwarded == 0 {
        return Err(PartialFailure(
            "no point has arrived: either InfluxDB receives no writes, or forwarding fails (see its log)"
                .to_string(),
        )
        .into());
    }
    Ok(())
}

/// Counts the points that our subscriptions forwarded and the writes that were dropped. InfluxDB reports queue
/// overflows only as a total over all subscriptions.
fn count_forwarded(statistics: &serde_json::Value) -> (u64, u64) {
    let mut forwarded = 0;
    let mut dropped = 0;
    let mut other_failures = 0;
    let mut all_failures = 0;
    for series in statistics["results"][0]["series"]
        .as_array()
        .into_iter()
        .flatten()
    {
        let row: ResultRow = client::rows::series_rows(series).next().unwrap_or_default();
        match (row.series.as_str(), series["tags"]["name"].as_str()) {
            ("write", _) => dropped += row.number("subWriteDrop"),
            ("subscriber", None) => all_failures += row.number("writeFailures"),
            ("subscriber", Some(SUBSCRIPTION)) => forwarded += row.number("pointsWritten"),
            ("subscriber", Some(_)) => other_failures += row.number("writeFailures"),
            _ => {}
        }
    }
    (
        forwarded,
        dropped + all_failures.saturating_sub(other_failures),
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_our_subscriptions_and_queue_overflows_are_counted_in_the_status() {
        let subscriber = |tags, written: u64, failed: u64| json!({"name": "subscriber", "tags": tags, "columns": ["pointsWritten", "writeFailures"], "values": [[written, failed]]});
        let series = json!([
            subscriber(json!({}), 70, 5),
            subscriber(json!({"name": "hyperbytedb"}), 50, 3),
            subscriber(json!({"name": "kapacitor"}), 20, 2),
            {"name": "write", "columns": ["subWriteDrop"], "values": [[4]]},
        ]);
        assert_eq!(
            count_forwarded(&json!({"results": [{"series": series}]})),
            (50, 7)
        );
    }

    #[test]
    fn destination_has_default_port_and_no_admin_credentials() {
        let url = "https://admin:secret@new/prefix/".parse().unwrap();
        assert_eq!(
            subscription_url(&url, "p").unwrap(),
            "https://hyperbytedb_migration:p@new:443/prefix"
        );
    }
}
