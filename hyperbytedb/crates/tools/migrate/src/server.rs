//! Reads the schema and data of a running InfluxDB 1.x server through queries.

use std::collections::HashSet;
use std::time::Duration;

use chrono::DateTime;
use client::connection::{
    Connection, ConnectionError, FORM_CONTENT_TYPE, HttpSession, encode_parameter,
};
use client::output::CommandError;
use client::retry::{RepeatableRequest, Repetition};
use client::rows::ResultRow;
use influxdb_files::{
    ContinuousQuery, Database, Privilege, RetentionPolicy, Schema, Subscription, User,
};
use influxql::{TIME_MAX, TIME_MIN, parse_duration, quote_ident};
use points::Table;

use super::chunks::read_chunks;
use super::losses::DataLoss;
use super::source::SourceShard;

/// The query timeout. It is long because the server may read a whole shard before it responds.
const QUERY_TIMEOUT: Duration = Duration::from_secs(3600);
/// The number of rows in each chunk of a response.
const CHUNK_ROWS: usize = 10_000;

pub struct InfluxServer {
    connection: Connection,
    pub schema: Schema,
    pub shards: Vec<SourceShard>,
}

impl InfluxServer {
    /// Reads the schema.
    ///
    /// # Errors
    /// When the server does not respond, or the user is not an admin.
    pub fn open(connection: &Connection) -> Result<Self, ConnectionError> {
        let mut session = connection.session()?;
        let contents = read_schema(&mut session)
            .and_then(|schema| Ok((schema, query_chunked(&mut session, "SHOW SHARDS")?)));
        let (schema, shards) = contents.map_err(|error| match error {
            ConnectionError::Unreachable { .. } => error,
            _ => refusal_of_v2(connection).unwrap_or(error),
        })?;
        Ok(Self {
            connection: connection.clone(),
            schema,
            shards: shards
                .iter()
                .enumerate()
                .map(|(index, row)| parse_shard(index, row))
                .collect(),
        })
    }

    /// The URL, without credentials.
    pub fn redacted_url(&self) -> String {
        self.connection.redacted_url()
    }

    pub fn user(&self) -> Option<String> {
        self.connection.user()
    }

    /// Reads the points of a shard, measurement by measurement.
    ///
    /// # Errors
    /// When the server stops responding or rejects a query, or `on_table` fails.
    pub fn read_shard(
        &self,
        index: usize,
        on_table: &mut dyn FnMut(Result<Table, DataLoss>) -> Result<(), CommandError>,
    ) -> Result<(), CommandError> {
        let shard = &self.shards[index];
        let mut session = self.connection.session()?;
        // Unlike JSON, MessagePack distinguishes floats without a fraction from integers.
        let connection = self.connection.clone();
        let mut msgpack_session = connection
            .with_header("accept", "application/x-msgpack")
            .session()?;

        let database = quote_ident(&shard.database);
        let measurements =
            query_chunked(&mut session, &format!("SHOW MEASUREMENTS ON {database}"))?;
        for measurement in &measurements {
            let name = format!(
                "{database}.{}.{}",
                quote_ident(&shard.policy),
                quote_ident(measurement.text("name"))
            );
            let unsigned = unsigned_fields(&mut session, shard, measurement.text("name"))?;
            let statement = format!(
                "SELECT *::field FROM {name} WHERE time >= {} AND time <= {} GROUP BY *",
                shard.start.max(TIME_MIN),
                shard.end.saturating_sub(1).min(TIME_MAX)
            );

            let form = format!(
                "epoch=ns&chunked=true&chunk_size={CHUNK_ROWS}&q={}",
                encode_parameter(&statement)
            );
            let request = RepeatableRequest::safe(hyper::Method::POST, "/query", QUERY_TIMEOUT)
                .with_body(FORM_CONTENT_TYPE, form.into());
            let response = msgpack_session.start(&request)?;
            let body = msgpack_session.check_status(response)?;

            read_chunks(&mut msgpack_session, body, &unsigned, &mut |table| {
                on_table(Ok(table))
            })
            .map_err(|error| format!("{name}: {error}"))?;
        }
        Ok(())
    }
}

/// InfluxDB 2.x answers only some statements, and only with a token, so its own errors would mislead.
fn refusal_of_v2(connection: &Connection) -> Option<ConnectionError> {
    let health = connection.request_json_with(
        Repetition::Never,
        hyper::Method::GET,
        "/health",
        None,
        QUERY_TIMEOUT,
    );
    let health = health.ok()?;
    let version = health["version"].as_str()?.trim_start_matches('v');
    // A node with `server.report_v2_version` has such a version too, but its own errors are right.
    let is_influxdb_2 = version.starts_with("2.") && !version.contains("-hyperbytedb.");
    is_influxdb_2.then(|| {
        ConnectionError::Rejected(format!(
            "{} is an InfluxDB 2.x, which is migrated only from files: give --from the output of `influx backup`, or the \
             directory with influxd.bolt",
            connection.redacted_url()
        ))
    })
}

/// Runs a statement and returns its rows. InfluxDB truncates a response at `max-row-limit` unless it is chunked.
fn query_chunked(
    session: &mut HttpSession,
    statement: &str,
) -> Result<Vec<ResultRow>, ConnectionError> {
    let response = session.query(
        format!("chunked=true&q={}", encode_parameter(statement)),
        QUERY_TIMEOUT,
        Repetition::Safe,
    )?;
    let context = format!("InfluxDB: {statement}");
    let rows = response.rows(&context)?;

    let last_result = response.results().last();
    if last_result.is_some_and(|result| result["partial"] == true) {
        let message = format!("{context}: the response is incomplete");
        return Err(ConnectionError::Rejected(message));
    }
    Ok(rows)
}

fn read_user(session: &mut HttpSession, user: &ResultRow) -> Result<User, ConnectionError> {
    let name = user.text("user");
    let grants = query_chunked(session, &format!("SHOW GRANTS FOR {}", quote_ident(name)))?;
    let privileges = grants.iter().map(|grant| {
        let privilege = match grant.text("privilege") {
            "READ" => Privilege::Read,
            "WRITE" => Privilege::Write,
            "ALL PRIVILEGES" => Privilege::All,
            _ => Privilege::None,
        };
        (grant.text("database").to_string(), privilege)
    });
    Ok(User {
        name: name.to_string(),
        hash: String::new(),
        is_admin: user.is_true("admin"),
        privileges: privileges.collect(),
    })
}

/// Lists the unsigned fields of a measurement. MessagePack does not distinguish small unsigned integers from signed
/// ones.
fn unsigned_fields(
    session: &mut HttpSession,
    shard: &SourceShard,
    measurement: &str,
) -> Result<HashSet<String>, ConnectionError> {
    let statement = format!(
        "SHOW FIELD KEYS ON {} FROM {}.{}",
        quote_ident(&shard.database),
        quote_ident(&shard.policy),
        quote_ident(measurement)
    );
    let fields = query_chunked(session, &statement)?;
    let fields_with_type = |name: &str| -> HashSet<String> {
        let matching = fields.iter().filter(|row| row.text("fieldType") == name);
        matching
            .map(|row| row.text("fieldKey").to_string())
            .collect()
    };
    Ok(&fields_with_type("unsigned") - &fields_with_type("integer"))
}

fn parse_shard(index: usize, row: &ResultRow) -> SourceShard {
    let time = |column| {
        let time = DateTime::parse_from_rfc3339(row.text(column)).ok();
        time.and_then(|time| time.timestamp_nanos_opt())
    };
    SourceShard {
        index,
        database: row.text("database").to_string(),
        policy: row.text("retention_policy").to_string(),
        id: row.number("id"),
        start: time("start_time").unwrap_or(TIME_MIN),
        end: time("end_time").unwrap_or(i64::MAX),
        bytes: 0,
    }
}

fn read_schema(session: &mut HttpSession) -> Result<Schema, ConnectionError> {
    let queries = query_chunked(session, "SHOW CONTINUOUS QUERIES")?;
    let subscriptions = query_chunked(session, "SHOW SUBSCRIPTIONS")?;
    let mut databases = Vec::new();
    for row in query_chunked(session, "SHOW DATABASES")? {
        let name = row.text("name");
        let statement = format!("SHOW RETENTION POLICIES ON {}", quote_ident(name));
        let policies = query_chunked(session, &statement)?;
        let is_in_database = |row: &&ResultRow| row.series == name;
        let default = policies.iter().find(|policy| policy.is_true("default"));
        databases.push(Database {
            name: name.to_string(),
            default_policy: default
                .map_or_else(String::new, |policy| policy.text("name").to_string()),
            policies: policies
                .iter()
                .map(|policy| parse_policy(policy, subscriptions.iter().filter(is_in_database)))
                .collect(),
            continuous_queries: queries
                .iter()
                .filter(is_in_database)
                .map(|query| ContinuousQuery {
                    name: query.text("name").to_string(),
                    query: query.text("query").to_string(),
                })
                .collect(),
        });
    }
    let users = query_chunked(session, "SHOW USERS")?;
    let users = users.iter().map(|user| read_user(session, user));
    Ok(Schema {
        databases,
        users: users.collect::<Result<_, _>>()?,
        ..Schema::default()
    })
}

fn parse_policy<'a>(
    policy: &ResultRow,
    subscriptions: impl Iterator<Item = &'a ResultRow>,
) -> RetentionPolicy {
    let duration = |column| parse_duration(policy.text(column)).unwrap_or_default();
    let limit = |column| Some(duration(column)).filter(|limit| *limit > 0);
    let name = policy.text("name");
    let policy_subscriptions = subscriptions.filter(|row| row.text("retention_policy") == name);
    RetentionPolicy {
        name: name.to_string(),
        duration: duration("duration"),
        shard_duration: duration("shardGroupDuration"),
        replication: policy.number("replicaN") as u32,
        future_write_limit: limit("futureWriteLimit"),
        past_write_limit: limit("pastWriteLimit"),
        subscriptions: policy_subscriptions
            .map(|row| Subscription {
                name: row.text("name").to_string(),
                mode: row.text("mode").to_string(),
                destinations: row.texts("destinations"),
            })
            .collect(),
    }
}
