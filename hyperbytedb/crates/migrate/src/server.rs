//! The history of a running InfluxDB 1.x, read by queries.

use std::collections::HashSet;
use std::time::Duration;

use chrono::DateTime;
use client::connection::{Connection, ConnectionError, Session, encode_parameter};
use client::output::Failed;
use client::rows::{Row, rows_of};
use influxdb_files::{
    ContinuousQuery, Database, Privilege, RetentionPolicy, Schema, Subscription, User,
};
use influxql::{TIME_MAX, TIME_MIN, parse_duration, quote_ident};
use points::Table;
use serde_json::Value;

use super::chunks::read_chunks;
use super::losses::Loss;
use super::source::Shard;

/// The server may read a whole shard before it answers.
const LIMIT: Duration = Duration::from_secs(3600);
/// The number of rows in each chunk of a response.
const CHUNK_ROWS: usize = 10_000;

pub struct Server {
    connection: Connection,
    pub schema: Schema,
    pub shards: Vec<Shard>,
}

impl Server {
    /// Reads the schema.
    ///
    /// # Errors
    /// When the server does not answer, or the user is not an admin.
    pub fn open(connection: &Connection) -> Result<Self, ConnectionError> {
        let mut session = connection.session()?;
        let schema = read_schema(&mut session)?;
        let shards = rows(&mut session, "SHOW SHARDS")?;
        Ok(Self {
            connection: connection.clone(),
            schema,
            shards: shards.iter().enumerate().map(shard_of).collect(),
        })
    }

    /// The URL, without credentials.
    pub fn name(&self) -> String {
        self.connection.name()
    }

    /// Reads the points of a shard, measurement by measurement.
    ///
    /// # Errors
    /// When the server stops responding, or rejects a query; and the errors of `take`.
    pub fn read(
        &self,
        index: usize,
        take: &mut dyn FnMut(Result<Table, Loss>) -> Result<(), Failed>,
    ) -> Result<(), Failed> {
        let shard = &self.shards[index];
        let mut session = self.connection.session()?;
        // Only MessagePack tells whole floats from integers.
        let columns = self.connection.clone();
        let mut points = columns
            .with_header("accept", "application/x-msgpack")
            .session()?;
        let database = quote_ident(&shard.database);
        let measurements = rows(&mut session, &format!("SHOW MEASUREMENTS ON {database}"))?;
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
            let kind = "application/x-www-form-urlencoded";
            let reply = points.send(hyper::Method::POST, "/query", kind, form.into(), LIMIT)?;
            let body = points.accepted(reply)?;
            read_chunks(&mut points, body, &unsigned, &mut |table| take(Ok(table)))
                .map_err(|error| format!("{name}: {error}"))?;
        }
        Ok(())
    }
}

/// The rows of a statement. InfluxDB cuts a response off at `max-row-limit`, unless it is chunked.
fn rows(session: &mut Session, statement: &str) -> Result<Vec<Row>, ConnectionError> {
    let response = session.query(
        format!("chunked=true&q={}", encode_parameter(statement)),
        LIMIT,
    )?;
    let fail = |error: &dyn std::fmt::Display| {
        ConnectionError::Refused(format!("InfluxDB: {statement}: {error}"))
    };
    let (mut rows, mut is_complete) = (Vec::new(), false);
    for chunk in serde_json::Deserializer::from_slice(&response).into_iter::<Value>() {
        let chunk = chunk.map_err(|error| fail(&error))?;
        let result = &chunk["results"][0];
        if let Some(error) = chunk["error"].as_str().or(result["error"].as_str()) {
            return Err(fail(&error));
        }
        rows.extend(
            result["series"]
                .as_array()
                .into_iter()
                .flatten()
                .flat_map(rows_of),
        );
        is_complete = result["partial"] != true;
    }
    if !is_complete {
        return Err(fail(&"the response is incomplete"));
    }
    Ok(rows)
}

fn read_user(session: &mut Session, user: &Row) -> Result<User, ConnectionError> {
    let name = user.text("user");
    let grants = rows(session, &format!("SHOW GRANTS FOR {}", quote_ident(name)))?;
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

/// MessagePack does not tell small unsigned integers from others.
fn unsigned_fields(
    session: &mut Session,
    shard: &Shard,
    measurement: &str,
) -> Result<HashSet<String>, ConnectionError> {
    let show = format!(
        "SHOW FIELD KEYS ON {} FROM {}.{}",
        quote_ident(&shard.database),
        quote_ident(&shard.policy),
        quote_ident(measurement)
    );
    let fields = rows(session, &show)?;
    let of_type = |name: &str| -> HashSet<String> {
        let own = fields.iter().filter(|row| row.text("fieldType") == name);
        own.map(|row| row.text("fieldKey").to_string()).collect()
    };
    Ok(&of_type("unsigned") - &of_type("integer"))
}

fn shard_of((index, row): (usize, &Row)) -> Shard {
    let time = |column| {
        let time = DateTime::parse_from_rfc3339(row.text(column)).ok();
        time.and_then(|time| time.timestamp_nanos_opt())
    };
    Shard {
        index,
        database: row.text("database").to_string(),
        policy: row.text("retention_policy").to_string(),
        id: row.number("id"),
        start: time("start_time").unwrap_or(TIME_MIN),
        end: time("end_time").unwrap_or(i64::MAX),
        bytes: 0,
    }
}

fn read_schema(session: &mut Session) -> Result<Schema, ConnectionError> {
    let queries = rows(session, "SHOW CONTINUOUS QUERIES")?;
    let subscriptions = rows(session, "SHOW SUBSCRIPTIONS")?;
    let mut databases = Vec::new();
    for row in rows(session, "SHOW DATABASES")? {
        let name = row.text("name");
        let show = format!("SHOW RETENTION POLICIES ON {}", quote_ident(name));
        let policies = rows(session, &show)?;
        let own = |row: &&Row| row.series == name;
        let default = policies.iter().find(|policy| policy.is_true("default"));
        databases.push(Database {
            name: name.to_string(),
            default_policy: default.map_or_else(String::new, |own| own.text("name").to_string()),
            policies: policies
                .iter()
                .map(|policy| policy_of(policy, subscriptions.iter().filter(own)))
                .collect(),
            continuous_queries: queries
                .iter()
                .filter(own)
                .map(|query| ContinuousQuery {
                    name: query.text("name").to_string(),
                    query: query.text("query").to_string(),
                })
                .collect(),
        });
    }
    let users = rows(session, "SHOW USERS")?;
    let users = users.iter().map(|user| read_user(session, user));
    Ok(Schema {
        databases,
        users: users.collect::<Result<_, _>>()?,
        ..Schema::default()
    })
}

fn policy_of<'a>(policy: &Row, subscriptions: impl Iterator<Item = &'a Row>) -> RetentionPolicy {
    let duration = |column| parse_duration(policy.text(column)).unwrap_or_default();
    let limit = |column| Some(duration(column)).filter(|limit| *limit > 0);
    let name = policy.text("name");
    let own = subscriptions.filter(|own| own.text("retention_policy") == name);
    RetentionPolicy {
        name: name.to_string(),
        duration: duration("duration"),
        shard_duration: duration("shardGroupDuration"),
        replication: policy.number("replicaN") as u32,
        future_write_limit: limit("futureWriteLimit"),
        past_write_limit: limit("pastWriteLimit"),
        subscriptions: own
            .map(|own| Subscription {
                name: own.text("name").to_string(),
                mode: own.text("mode").to_string(),
                destinations: own.texts("destinations"),
            })
            .collect(),
    }
}
