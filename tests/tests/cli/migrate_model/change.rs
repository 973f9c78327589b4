//! The changes that a client can make on either server, and the requests that make them.

use std::fmt;
use std::ops::Range;

use serde_json::Value;

pub const READ: u8 = 1;
pub const WRITE: u8 = 2;

/// The policy that `CREATE DATABASE` creates.
pub const AUTOGEN: &str = "autogen";

/// Identifies one field value.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ValueKey {
    pub database: String,
    pub policy: String,
    pub series: Series,
    pub time: i64,
    pub field: String,
}

/// An empty tag value stands for a series without that tag.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Series {
    pub measurement: String,
    pub host: String,
    pub rack: String,
}

#[derive(Debug, Clone)]
pub struct Point {
    pub series: Series,
    pub fields: Vec<(String, Value)>,
    pub time: i64,
}

#[derive(Debug, Clone)]
pub struct WriteRequest {
    pub database: String,
    pub policy: String,
    pub points: Vec<Point>,
}

/// `DELETE`, `DROP SERIES` or `DROP MEASUREMENT`, depending on the conditions that are set.
#[derive(Debug, Clone)]
pub struct DeleteRequest {
    pub database: String,
    pub measurement: Option<String>,
    pub host: Option<String>,
    pub time: Option<Range<i64>>,
}

/// Durations in hours; a `duration` of 0 keeps points forever.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Policy {
    pub duration: u64,
    pub shard_duration: u64,
}

impl Policy {
    pub const AUTOGEN: Self = Self {
        duration: 0,
        shard_duration: 168,
    };
}

#[derive(Debug, Clone)]
pub enum PolicyChange {
    Create(Policy),
    SetDuration(u64),
    MakeDefault,
    Drop,
}

#[derive(Debug, Clone)]
pub enum UserChange {
    Create { password: String, admin: bool },
    SetPassword(String),
    SetAdmin(bool),
    Grant { database: String, privilege: u8 },
    Revoke { database: String, privilege: u8 },
    Drop,
}

#[derive(Debug, Clone)]
pub enum Change {
    Write(WriteRequest),
    Delete(DeleteRequest),
    /// `existed` says whether the server had the database already.
    CreateDatabase {
        name: String,
        existed: bool,
    },
    DropDatabase(String),
    Policy {
        database: String,
        name: String,
        change: PolicyChange,
    },
    User {
        name: String,
        change: UserChange,
    },
}

impl WriteRequest {
    pub fn values(&self) -> impl Iterator<Item = (ValueKey, Value)> {
        self.points.iter().flat_map(move |point| {
            point.fields.iter().map(move |(field, value)| {
                let key = ValueKey {
                    database: self.database.clone(),
                    policy: self.policy.clone(),
                    series: point.series.clone(),
                    time: point.time,
                    field: field.clone(),
                };
                (key, value.clone())
            })
        })
    }

    pub fn lines(&self) -> Vec<String> {
        self.points.iter().map(Point::to_string).collect()
    }
}

impl DeleteRequest {
    pub fn matches(&self, key: &ValueKey) -> bool {
        let allows = |filter: &Option<String>, value| {
            filter.as_ref().is_none_or(|expected| expected == value)
        };
        self.database == key.database
            && allows(&self.measurement, &key.series.measurement)
            && allows(&self.host, &key.series.host)
            && (self.time.as_ref()).is_none_or(|range| range.contains(&key.time))
    }
}

impl fmt::Display for Series {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        out.write_str(&self.measurement.replace(' ', "\\ "))?;
        let tags = [("host", &self.host), ("rack", &self.rack)];
        let mut tags = tags.iter().filter(|(_, value)| !value.is_empty());
        tags.try_for_each(|(key, value)| write!(out, ",{key}={value}"))
    }
}

impl fmt::Display for Point {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        let fields = self.fields.iter().map(|(name, value)| {
            let suffix = if value.is_i64() { "i" } else { "" };
            format!("{name}={value}{suffix}")
        });
        let fields = fields.collect::<Vec<_>>().join(",");
        write!(out, "{} {fields} {}", self.series, self.time)
    }
}

impl fmt::Display for ValueKey {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        let Self {
            database,
            policy,
            series,
            time,
            field,
        } = self;
        write!(out, "{database}.{policy} {series} {field} {time}")
    }
}

impl fmt::Display for DeleteRequest {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        let from = (self.measurement.as_ref()).map(|name| format!(" FROM \"{name}\""));
        let from = from.unwrap_or_default();
        match (&self.measurement, &self.host, &self.time) {
            (Some(name), None, None) => write!(out, "DROP MEASUREMENT \"{name}\""),
            (None, None, None) => write!(out, "DROP SERIES FROM /.*/"),
            (_, Some(host), None) => write!(out, "DROP SERIES{from} WHERE host = '{host}'"),
            (_, host, Some(Range { start, end })) => {
                write!(out, "DELETE{from} WHERE time >= {start} AND time < {end}")?;
                (host.iter()).try_for_each(|host| write!(out, " AND host = '{host}'"))
            }
        }
    }
}

/// The statement, or a description of a write.
impl fmt::Display for Change {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        match self {
            Self::Write(write) => {
                let lines = write.lines().join(" | ");
                write!(out, "write {}.{}: {lines}", write.database, write.policy)
            }
            Self::Delete(delete) => delete.fmt(out),
            Self::CreateDatabase { name, .. } => write!(out, "CREATE DATABASE {name}"),
            Self::DropDatabase(name) => write!(out, "DROP DATABASE {name}"),
            Self::Policy {
                database,
                name,
                change,
            } => out.write_str(&policy_statement(&format!("{name} ON {database}"), change)),
            Self::User { name, change } => out.write_str(&user_statement(name, change)),
        }
    }
}

fn policy_statement(subject: &str, change: &PolicyChange) -> String {
    match change {
        PolicyChange::Create(policy) => format!(
            "CREATE RETENTION POLICY {subject} DURATION {}h REPLICATION 1 SHARD DURATION {}h",
            policy.duration, policy.shard_duration
        ),
        PolicyChange::SetDuration(hours) => {
            format!("ALTER RETENTION POLICY {subject} DURATION {hours}h")
        }
        PolicyChange::MakeDefault => format!("ALTER RETENTION POLICY {subject} DEFAULT"),
        PolicyChange::Drop => format!("DROP RETENTION POLICY {subject}"),
    }
}

fn user_statement(name: &str, change: &UserChange) -> String {
    let keyword = |privilege: &u8| match *privilege {
        READ => "READ",
        WRITE => "WRITE",
        _ => "ALL",
    };
    match change {
        UserChange::Create { password, admin } => {
            let suffix = if *admin { " WITH ALL PRIVILEGES" } else { "" };
            format!("CREATE USER {name} WITH PASSWORD '{password}'{suffix}")
        }
        UserChange::SetPassword(password) => format!("SET PASSWORD FOR {name} = '{password}'"),
        UserChange::SetAdmin(true) => format!("GRANT ALL PRIVILEGES TO {name}"),
        UserChange::SetAdmin(false) => format!("REVOKE ALL PRIVILEGES FROM {name}"),
        UserChange::Grant {
            database,
            privilege,
        } => format!("GRANT {} ON {database} TO {name}", keyword(privilege)),
        UserChange::Revoke {
            database,
            privilege,
        } => format!("REVOKE {} ON {database} FROM {name}", keyword(privilege)),
        UserChange::Drop => format!("DROP USER {name}"),
    }
}
