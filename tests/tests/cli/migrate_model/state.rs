//! The state of a server, as an admin can query it.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::migrate_model::change::{Policy, READ, Series, ValueKey, WRITE};
use crate::migrate_model::session::{Session, rows, text};

pub type Values = BTreeMap<ValueKey, Value>;
/// Privileges by database, omitting databases with no privileges.
pub type Grants = BTreeMap<String, u8>;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Schema {
    pub databases: BTreeMap<String, Database>,
    pub users: BTreeMap<String, User>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Database {
    pub default_policy: Option<String>,
    pub policies: BTreeMap<String, Policy>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct User {
    pub admin: bool,
    pub grants: Grants,
}

impl Schema {
    /// Reads the schema. Returns an error if a concurrent schema change makes one of the statements fail.
    pub fn try_read(session: Session) -> Result<Self, String> {
        let all_rows = |statement: &str| -> Result<Vec<Value>, String> {
            let series = session.try_query("", statement)?;
            Ok(series.iter().flat_map(rows).cloned().collect())
        };
        let mut schema = Self::default();
        for row in all_rows("SHOW DATABASES")? {
            let name = text(&row[0]);
            let mut database = Database::default();
            for row in all_rows(&format!("SHOW RETENTION POLICIES ON \"{name}\""))? {
                let policy = Policy {
                    duration: hours(&row[1]),
                    shard_duration: hours(&row[2]),
                };
                database.policies.insert(text(&row[0]), policy);
                if row[4] == true {
                    database.default_policy = Some(text(&row[0]));
                }
            }
            schema.databases.insert(name, database);
        }
        for row in all_rows("SHOW USERS")? {
            let name = text(&row[0]);
            let grants = all_rows(&format!("SHOW GRANTS FOR \"{name}\""))?;
            let user = User {
                admin: row[1] == true,
                grants: grants.iter().filter_map(parse_grant).collect(),
            };
            schema.users.insert(name, user);
        }
        Ok(schema)
    }

    pub fn read(session: Session) -> Self {
        Self::try_read(session).unwrap()
    }

    /// All values in all policies.
    pub fn read_values(&self, session: Session) -> Values {
        self.try_read_values(session).unwrap()
    }

    pub fn try_read_values(&self, session: Session) -> Result<Values, String> {
        let mut values = Values::new();
        for (name, database) in &self.databases {
            for policy in database.policies.keys() {
                let statement = format!("SELECT * FROM \"{name}\".\"{policy}\"./.*/ GROUP BY *");
                for series in session.try_query(name, &statement)? {
                    insert_series(&mut values, name, policy, &series);
                }
            }
        }
        Ok(values)
    }
}

fn insert_series(values: &mut Values, database: &str, policy: &str, series: &Value) {
    for row in rows(series) {
        let cells = row.as_array().unwrap().iter().enumerate().skip(1);
        for (column, value) in cells.filter(|(_, value)| !value.is_null()) {
            let key = ValueKey {
                database: database.to_string(),
                policy: policy.to_string(),
                series: Series {
                    measurement: text(&series["name"]),
                    host: text(&series["tags"]["host"]),
                    rack: text(&series["tags"]["rack"]),
                },
                time: row[0].as_i64().unwrap(),
                field: text(&series["columns"][column]),
            };
            let duplicate = values.insert(key, value.clone());
            assert_eq!(duplicate, None, "a point is shown twice: {series}");
        }
    }
}

/// Parses `0s` or `168h0m0s`.
fn hours(duration: &Value) -> u64 {
    let duration = text(duration);
    let hours = duration.split_once('h');
    hours.map_or(0, |(hours, _)| hours.parse().unwrap())
}

fn parse_grant(row: &Value) -> Option<(String, u8)> {
    let privilege = match row[1].as_str().unwrap() {
        "NO PRIVILEGES" => return None,
        "READ" => READ,
        "WRITE" => WRITE,
        "ALL PRIVILEGES" => READ | WRITE,
        other => panic!("unknown privilege {other}"),
    };
    Some((text(&row[0]), privilege))
}
