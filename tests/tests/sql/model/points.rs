//! The model of a measurement, and the random changes that are applied both to it and to a node.

use std::collections::BTreeMap;

use process_tests::Node;
use process_tests::random::SeededRng;
use serde_json::{Value, json};

use crate::random::{Choose, DAY, HOSTS, HOUR, MINUTE, REGIONS, SECOND, tag_set};
use crate::request::literal;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FieldType {
    Float,
    Integer,
    Unsigned,
    String,
    Boolean,
}

/// Each field with its first type and the type that it alternates with.
const FIELDS: [(&str, FieldType, FieldType); 5] = [
    ("b", FieldType::Boolean, FieldType::String),
    ("f", FieldType::Float, FieldType::Integer),
    ("i", FieldType::Integer, FieldType::Float),
    ("s", FieldType::String, FieldType::Integer),
    ("u", FieldType::Unsigned, FieldType::Integer),
];
pub const STRINGS: [&str; 6] = ["ok", "it's \"é\"", "", "12", "-3", "true"];

/// Two periods of three days begin here: 2021-03-27 and 2021-10-30. In each, Europe changes its clocks and a shard group
/// ends.
const PERIOD_STARTS: [i64; 2] = [1_616_803_200 * SECOND, 1_635_552_000 * SECOND];

/// A time on or next to a quarter of an hour, so that points, bounds and the ends of intervals often coincide.
pub fn random_time(rng: &mut SeededRng) -> i64 {
    let quarter = rng.below(3 * 96) as i64;
    rng.pick(&PERIOD_STARTS) + quarter * 15 * MINUTE + rng.pick(&[0, 0, 0, -1, 1])
}

impl FieldType {
    /// Floats are multiples of a quarter, so that their sums are exact in any order.
    fn random_value(self, rng: &mut SeededRng) -> Value {
        let number = rng.below(200) as i64;
        match self {
            Self::Float => json!((number - 100) as f64 / 4.0),
            Self::Integer => json!(number - 100),
            Self::Unsigned => json!(number),
            Self::String => json!(rng.pick(&STRINGS)),
            Self::Boolean => json!(rng.one_in(2)),
        }
    }

    fn line_protocol(self, value: &Value) -> String {
        match self {
            Self::Integer => format!("{value}i"),
            Self::Unsigned => format!("{value}u"),
            Self::Float | Self::String | Self::Boolean => value.to_string(),
        }
    }

    /// The rules of docs/reference/alter.md. `None` is a hidden value.
    fn cast(self, value: &Value) -> Option<Value> {
        let text = value.as_str().map_or(value.to_string(), str::to_string);
        let number = match text.as_str() {
            "true" => Some(1.0),
            "false" => Some(0.0),
            text => text.parse::<f64>().ok(),
        };
        Some(match self {
            Self::Float => json!(number?),
            Self::Integer => json!(number? as i64),
            Self::Unsigned => json!(u64::try_from(number? as i64).ok()?),
            Self::String => json!(text),
            Self::Boolean => json!(number? != 0.0),
        })
    }
}

#[derive(Debug, Clone, Copy)]
pub enum Change {
    /// New points at any time, so most are late.
    Write,
    Overwrite,
    DeleteRange,
    DropSeries,
    DropField,
    AlterType,
    Rename,
}

impl Change {
    pub const ALL: [Self; 7] = [
        Self::DropField,
        Self::Overwrite,
        Self::AlterType,
        Self::DeleteRange,
        Self::Rename,
        Self::Write,
        Self::DropSeries,
    ];
}

/// Host, region and time.
type PointKey = (&'static str, &'static str, i64);

pub struct Measurement {
    pub database: String,
    pub name: String,
    types: BTreeMap<&'static str, FieldType>,
    /// Values as they were written.
    points: BTreeMap<PointKey, BTreeMap<&'static str, Value>>,
}

impl Measurement {
    pub fn new() -> Self {
        Self {
            database: "db".to_string(),
            name: "m".to_string(),
            types: FIELDS.map(|(field, first, _)| (field, first)).into(),
            points: BTreeMap::new(),
        }
    }

    /// The fields that have values, with their current types.
    pub fn fields(&self) -> Vec<(&'static str, FieldType)> {
        let exists = |field: &str| self.points.values().any(|point| point.contains_key(field));
        let types = self.types.clone().into_iter();
        types.filter(|(field, _)| exists(field)).collect()
    }

    /// One object for each point that has a visible value. Its time is in `ns`.
    pub fn rows(&self) -> Vec<Value> {
        let mut rows = Vec::new();
        for ((host, region, time), values) in &self.points {
            let cast = |(field, value)| Some((field, self.types[field].cast(value)?));
            let values = values.iter().map(|(field, value)| (*field, value));
            let mut row: Value = values.filter_map(cast).collect();
            if row != json!({}) {
                (row["ns"], row["host"], row["region"]) = (json!(time), json!(host), json!(region));
                rows.push(row);
            }
        }
        rows
    }

    pub fn apply(&mut self, change: Change, node: &Node, rng: &mut SeededRng) {
        let database = self.database.clone();
        let statement = match change {
            Change::Write => {
                let key = |_| (rng.pick(&HOSTS), rng.pick(&REGIONS), random_time(rng));
                let keys = (0..150).map(key).collect();
                return self.write(keys, node, rng);
            }
            Change::Overwrite => {
                let existing: Vec<PointKey> = self.points.keys().copied().collect();
                let keys = (0..150).map(|_| rng.pick(&existing)).collect();
                return self.write(keys, node, rng);
            }
            Change::DeleteRange => self.delete_range(rng),
            Change::DropSeries => {
                let host = rng.pick(&HOSTS);
                self.points.retain(|key, _| key.0 != host);
                let (name, host) = (&self.name, literal(host));
                format!("DROP SERIES FROM {name} WHERE host = {host}")
            }
            Change::DropField => self.drop_field(rng),
            Change::AlterType => self.change_type(rng),
            Change::Rename if rng.one_in(2) => {
                self.database.push('x');
                format!("ALTER DATABASE {database} RENAME TO {database}x")
            }
            Change::Rename => {
                let name = self.name.clone();
                self.name.push('x');
                format!("ALTER MEASUREMENT {name} RENAME TO {name}x")
            }
        };
        eprintln!("{statement}");
        let _result = node.client().query(&database, &statement);
    }

    /// Many points get only one field, and so disappear when it is dropped.
    fn write(&mut self, keys: Vec<PointKey>, node: &Node, rng: &mut SeededRng) {
        eprintln!("write {} points", keys.len());
        let mut lines = String::new();
        for key @ (host, region, time) in keys {
            let (certain, ..) = rng.pick(&FIELDS);
            let sparseness = rng.pick(&[1, 2, 100]);
            let mut fields = Vec::new();
            for (&field, field_type) in &self.types {
                if field == certain || rng.one_in(sparseness) {
                    let value = field_type.random_value(rng);
                    fields.push(format!("{field}={}", field_type.line_protocol(&value)));
                    self.points.entry(key).or_default().insert(field, value);
                }
            }
            let (name, tags) = (&self.name, tag_set(host, region));
            lines.push_str(&format!("{name}{tags} {} {time}\n", fields.join(",")));
        }
        node.client().write(&self.database, &lines);
    }

    fn delete_range(&mut self, rng: &mut SeededRng) -> String {
        let start = random_time(rng);
        let end = start + rng.pick(&[HOUR, 7 * HOUR, DAY]);
        let region = rng.one_in(2).then(|| rng.pick(&REGIONS));
        self.points.retain(|key, _| {
            !(start..end).contains(&key.2) || region.is_some_and(|region| region != key.1)
        });
        let condition = region.map(|region| format!(" AND region = '{region}'"));
        let (name, condition) = (&self.name, condition.unwrap_or_default());
        format!("DELETE FROM {name} WHERE time >= {start} AND time < {end}{condition}")
    }

    fn random_field(&self, rng: &mut SeededRng) -> (&'static str, FieldType, FieldType) {
        let (name, _) = rng.pick(&self.fields());
        FIELDS.into_iter().find(|field| field.0 == name).unwrap()
    }

    fn drop_field(&mut self, rng: &mut SeededRng) -> String {
        let (field, first_type, _) = self.random_field(rng);
        self.types.insert(field, first_type);
        self.points.retain(|_, values| {
            values.remove(field);
            !values.is_empty()
        });
        format!("ALTER MEASUREMENT {} DROP FIELD {field}", self.name)
    }

    fn change_type(&mut self, rng: &mut SeededRng) -> String {
        let (field, first, second) = self.random_field(rng);
        let new_type = if self.types[field] == first {
            second
        } else {
            first
        };
        self.types.insert(field, new_type);
        let (name, new_type) = (&self.name, format!("{new_type:?}").to_lowercase());
        format!("ALTER MEASUREMENT {name} ALTER FIELD {field} TYPE {new_type} FORCE")
    }
}
