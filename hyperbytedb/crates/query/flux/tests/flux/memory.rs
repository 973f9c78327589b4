//! Storage and a budget in memory, written from the documentation of the two traits.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, UInt64Type};
use arrow_array::{
    Array, ArrayRef, BooleanArray, Float64Array, Int64Array, StringArray, UInt64Array,
};
use flux::{
    Access, Aggregate, AggregateFunction, Annotation, Bucket, BucketRef, Budget, Dialect, Error,
    FieldValue, Options, Points, Predicate, Read, Result, Series, SeriesStream, Storage, Tags,
};
use points::FieldType;

use crate::corpus::answer::{self, Answer};

/// The `now` of most recorded cases.
pub const NOW_NS: i64 = 1_730_116_800_000_000_000;
const WEEK_NS: i128 = 7 * 86_400 * 1_000_000_000;

#[derive(Debug, Clone, PartialEq, PartialOrd)]
enum StoredValue {
    Float(f64),
    Int(i64),
    UInt(u64),
    Bool(bool),
    Text(String),
}

impl StoredValue {
    fn parse(text: &str) -> Self {
        match text.split_at(text.len() - 1) {
            (quoted, "\"") => Self::Text(quoted[1..].replace("\\\"", "\"")),
            (number, "i") => Self::Int(number.parse().unwrap()),
            (number, "u") => Self::UInt(number.parse().unwrap()),
            _ => text
                .parse()
                .map_or_else(|_| Self::Float(text.parse().unwrap()), Self::Bool),
        }
    }

    fn from_array(array: &dyn Array, row: usize) -> Option<Self> {
        let value = None
            .or_else(|| {
                Some(Self::Float(
                    array.as_primitive_opt::<Float64Type>()?.value(row),
                ))
            })
            .or_else(|| Some(Self::Int(array.as_primitive_opt::<Int64Type>()?.value(row))))
            .or_else(|| {
                Some(Self::UInt(
                    array.as_primitive_opt::<UInt64Type>()?.value(row),
                ))
            })
            .or_else(|| Some(Self::Bool(array.as_boolean_opt()?.value(row))))
            .unwrap_or_else(|| Self::Text(array.as_string::<i32>().value(row).to_string()));
        array.is_valid(row).then_some(value)
    }

    fn field_type(&self) -> FieldType {
        match self {
            Self::Float(_) => FieldType::Float,
            Self::Int(_) => FieldType::Integer,
            Self::UInt(_) => FieldType::Unsigned,
            Self::Bool(_) => FieldType::Boolean,
            Self::Text(_) => FieldType::String,
        }
    }

    fn float(&self) -> Option<f64> {
        match *self {
            Self::Float(number) => Some(number),
            Self::Int(number) => Some(number as f64),
            Self::UInt(number) => Some(number as f64),
            _ => None,
        }
    }

    fn plus(self, other: Self) -> Self {
        match (&self, &other) {
            (Self::Int(one), Self::Int(other)) => Self::Int(one + other),
            (Self::UInt(one), Self::UInt(other)) => Self::UInt(one + other),
            _ => Self::Float(self.float().unwrap() + other.float().unwrap()),
        }
    }

    fn passes(&self, predicate: &Predicate) -> bool {
        match predicate {
            Predicate::Constant(value) => *value,
            Predicate::And(all) => all.iter().all(|one| self.passes(one)),
            Predicate::Or(all) => all.iter().any(|one| self.passes(one)),
            Predicate::Tag { .. } => panic!("all tags are known"),
            Predicate::Text(test) => matches!(self, Self::Text(text) if test.accepts(text)),
            Predicate::Value(comparison, literal) => comparison.accepts(match *literal {
                FieldValue::Float(number) => self.float().unwrap().partial_cmp(&number),
                FieldValue::Int(number) => self.partial_cmp(&Self::Int(number)),
                FieldValue::UInt(number) => self.partial_cmp(&Self::UInt(number)),
                FieldValue::Bool(value) => self.partial_cmp(&Self::Bool(value)),
            }),
        }
    }
}

/// The order of the members is the order in which storage returns series.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct SeriesKey {
    measurement: Arc<str>,
    tags: Tags,
    field: Arc<str>,
}

type ByTime = BTreeMap<i64, StoredValue>;
type Buckets = BTreeMap<(String, SeriesKey), ByTime>;
type Rows = Vec<(i64, StoredValue)>;

fn series(key: SeriesKey, field_type: FieldType, rows: &Rows) -> Series {
    macro_rules! array {
        ($array:ty, $variant:ident) => {
            Arc::new(
                rows.iter()
                    .map(|row| {
                        if let StoredValue::$variant(value) = &row.1 {
                            Some(value.clone())
                        } else {
                            None
                        }
                    })
                    .collect::<$array>(),
            )
        };
    }
    let values: ArrayRef = match rows[0].1 {
        StoredValue::Float(_) => array!(Float64Array, Float),
        StoredValue::Int(_) => array!(Int64Array, Int),
        StoredValue::UInt(_) => array!(UInt64Array, UInt),
        StoredValue::Bool(_) => array!(BooleanArray, Bool),
        StoredValue::Text(_) => array!(StringArray, Text),
    };
    let times = Int64Array::from_iter_values(rows.iter().map(|row| row.0));
    Series {
        measurement: key.measurement,
        field: key.field,
        field_type,
        tags: key.tags,
        times,
        values,
        counts: None,
    }
}

fn tag<'a>(key: &'a SeriesKey, name: &str) -> &'a str {
    match name {
        flux::MEASUREMENT => &key.measurement,
        flux::FIELD => &key.field,
        _ => key
            .tags
            .iter()
            .find(|(other, _)| &**other == name)
            .map_or("", |(_, value)| value),
    }
}

/// Splits line protocol at a separator that is neither escaped nor quoted.
fn split(text: &str, separator: char) -> Vec<&str> {
    let (mut is_escaped, mut is_quoted) = (false, false);
    let parts = text.split(|letter| {
        let was_escaped = std::mem::replace(&mut is_escaped, letter == '\\');
        is_quoted ^= letter == '"' && !was_escaped;
        letter == separator && !was_escaped && !is_quoted
    });
    parts.collect()
}

/// The name of a call that reads or writes, with its arguments.
pub type Request = (&'static str, Option<Read>, Option<Aggregate>);

#[derive(Default)]
pub struct MemoryStorage {
    points: RefCell<Buckets>,
    pub calls: RefCell<Vec<Request>>,
    pub max_bytes: Option<usize>,
    held_bytes: Arc<AtomicUsize>,
    /// The script is cancelled after so many checks.
    pub max_checks: Option<usize>,
    checks: Cell<usize>,
}

impl MemoryStorage {
    pub fn with_corpus() -> Self {
        Self::with_points(crate::corpus::cases::POINTS)
    }

    /// Loads line protocol into the bucket `corpus`.
    pub fn with_points(lines: &str) -> Self {
        let memory = Self::default();
        let name = |text: &str| Arc::<str>::from(text.replace('\\', ""));
        for line in lines.lines() {
            let [series, fields, time] = split(line, ' ')[..] else {
                panic!("{line}")
            };
            let series = split(series, ',');
            let mut tags: Vec<_> = series[1..]
                .iter()
                .map(|tag| split(tag, '='))
                .map(|tag| (name(tag[0]), name(tag[1])))
                .collect();
            tags.sort();
            for field in split(fields, ',')
                .into_iter()
                .map(|field| split(field, '='))
            {
                let key = (
                    "corpus".to_string(),
                    SeriesKey {
                        measurement: name(series[0]),
                        tags: tags.clone().into(),
                        field: name(field[0]),
                    },
                );
                memory
                    .points
                    .borrow_mut()
                    .entry(key)
                    .or_default()
                    .insert(time.parse().unwrap(), StoredValue::parse(field[1]));
            }
        }
        memory
    }

    /// The chunks of a script's output.
    pub fn chunks(
        &self,
        script: &str,
        options: &Options,
        dialect: &Dialect,
    ) -> Result<Vec<String>> {
        let mut chunks = Vec::new();
        self.calls.borrow_mut().clear();
        self.checks.set(0);
        let outcome =
            flux::compile(script, options)?.write_csv(self, self, dialect, &mut |chunk| {
                chunks.push(String::from_utf8(chunk).unwrap());
                Ok(())
            });
        assert_eq!(
            self.held_bytes.load(Ordering::Relaxed),
            0,
            "memory was not released by {script}"
        );
        outcome.map(|_| chunks)
    }

    pub fn answer(&self, script: &str, options: &Options) -> Answer {
        let dialect = Dialect {
            annotations: vec![Annotation::Datatype, Annotation::Group, Annotation::Default],
            ..Dialect::default()
        };
        answer::parse(
            &self
                .chunks(script, options, &dialect)
                .map_err(|error| error.to_string())?
                .concat(),
        )
    }

    pub fn error(&self, script: &str) -> Error {
        self.chunks(script, &Options::new(NOW_NS), &Dialect::default())
            .expect_err("the script must fail")
    }

    fn matching(
        &self,
        read: &Read,
        is_in_range: impl Fn(i64) -> bool,
    ) -> Result<Vec<(SeriesKey, Rows)>> {
        self.authorize(&read.bucket, Access::Read)?;
        let (present, name) = (self.points.borrow(), read.bucket.to_string());
        let points: &Buckets = read
            .snapshot
            .as_ref()
            .map_or(&present, |any| any.downcast_ref().unwrap());
        let found = points
            .iter()
            .filter(|((bucket, _), _)| *bucket == name)
            .filter_map(|((_, key), points)| {
                let predicate = read
                    .predicate
                    .for_field(&key.field, points.values().next()?.field_type())
                    .with_tags(|name| Some(tag(key, name)));
                let rows = points
                    .iter()
                    .filter(|(time, value)| is_in_range(**time) && value.passes(&predicate));
                Some((
                    key.clone(),
                    rows.map(|(time, value)| (*time, value.clone()))
                        .collect::<Rows>(),
                ))
                .filter(|(_, rows)| !rows.is_empty())
            });
        Ok(found.collect())
    }

    fn in_range(&self, read: &Read) -> Result<Vec<(SeriesKey, Rows)>> {
        self.matching(read, |time| (read.start_ns..read.stop_ns).contains(&time))
    }

    /// The series of the shard groups that a range touches. They last from Monday to Monday.
    fn in_index(&self, read: &Read) -> Result<Vec<SeriesKey>> {
        self.calls
            .borrow_mut()
            .push(("index", Some(read.clone()), None));
        let week = |time: i64| (i128::from(time) + WEEK_NS / 7 * 3).div_euclid(WEEK_NS);
        let found = self.matching(read, |time| {
            (week(read.start_ns)..=week(read.stop_ns)).contains(&week(time))
        })?;
        Ok(found.into_iter().map(|(key, _)| key).collect())
    }
}

/// Returns true if a sum of some of these integers may exceed 64 bits.
fn may_overflow(rows: &Rows) -> bool {
    let magnitudes = rows.iter().map(|(_, value)| match value {
        StoredValue::Int(number) => u128::from(number.unsigned_abs()),
        StoredValue::UInt(number) => u128::from(*number),
        _ => 0,
    });
    i64::try_from(magnitudes.sum::<u128>()).is_err()
}

fn reduce(function: AggregateFunction, rows: &[(i64, StoredValue)]) -> (i64, StoredValue) {
    let values = || rows.iter().map(|row| row.1.clone());
    let best = |beats: fn(&StoredValue, &StoredValue) -> bool| {
        rows.iter()
            .reduce(|best, row| if beats(&row.1, &best.1) { row } else { best })
    };
    match function {
        AggregateFunction::Count => (0, StoredValue::Int(rows.len() as i64)),
        AggregateFunction::Sum => (0, values().reduce(StoredValue::plus).unwrap()),
        AggregateFunction::Mean => (
            0,
            StoredValue::Float(
                values().map(|value| value.float().unwrap()).sum::<f64>() / rows.len() as f64,
            ),
        ),
        AggregateFunction::Min => best(StoredValue::lt).unwrap().clone(),
        AggregateFunction::Max => best(StoredValue::gt).unwrap().clone(),
        AggregateFunction::Any => rows[rows.len() / 2].clone(),
        AggregateFunction::Head(_) | AggregateFunction::Tail(_) => unreachable!(),
        AggregateFunction::First => rows[0].clone(),
        AggregateFunction::Last => rows[rows.len() - 1].clone(),
    }
}

impl Storage for MemoryStorage {
    fn authorize(&self, bucket: &BucketRef, _: Access) -> Result<()> {
        match bucket {
            BucketRef::Name(name) if name == "corpus" || name == "scratch" => Ok(()),
            _ => Err(Error::node(std::io::Error::other(format!(
                "no bucket {bucket}"
            )))),
        }
    }

    fn buckets(&self) -> Result<Vec<Bucket>> {
        let bucket = |name: &str| Bucket {
            name: name.to_string(),
            id: format!("{:016x}", name.len()),
            organization_id: format!("{:016x}", 1),
            retention_policy: String::new(),
            database: name.to_string(),
            policy: "autogen".to_string(),
            is_default: true,
            retention_period_ns: 0,
        };
        Ok(vec![bucket("corpus"), bucket("scratch")])
    }

    fn snapshot(&self, read: &Read) -> Result<flux::Snapshot> {
        let series = self.in_range(read)?.into_iter();
        let series =
            series.map(|(key, rows)| ((read.bucket.to_string(), key), rows.into_iter().collect()));
        Ok(Arc::new(series.collect::<Buckets>()))
    }

    /// Like a node, this looks at a measurement only when the one before it has been consumed.
    fn read(&self, read: &Read) -> Result<SeriesStream<'_>> {
        self.calls
            .borrow_mut()
            .push(("read", Some(read.clone()), None));
        let mut measurements: Vec<_> = self
            .in_range(read)?
            .into_iter()
            .map(|(key, _)| key.measurement)
            .collect();
        measurements.dedup();
        let read = read.clone();
        let found = measurements.into_iter().flat_map(move |name| {
            let test = flux::TextTest::Equal(name);
            let one = Predicate::Tag {
                key: flux::MEASUREMENT.into(),
                test,
            };
            let predicate = Predicate::all([one, read.predicate.clone()]);
            self.in_range(&Read {
                predicate,
                ..read.clone()
            })
            .unwrap()
        });
        Ok(Box::new(found.map(|(key, rows)| {
            Ok(series(key, rows[0].1.field_type(), &rows))
        })))
    }

    fn aggregate(&self, read: &Read, aggregate: &Aggregate) -> Result<Option<SeriesStream<'_>>> {
        use AggregateFunction::{Head, Max, Mean, Min, Sum, Tail};
        self.calls
            .borrow_mut()
            .push(("aggregate", Some(read.clone()), Some(aggregate.clone())));
        if aggregate.pivoted_row.is_some() {
            // The node's tests cover this with the real reader.
            return Ok(None);
        }
        let mut groups: BTreeMap<SeriesKey, Rows> = BTreeMap::new();
        for (key, rows) in self.in_range(read)? {
            if rows[0].1.float().is_none() && matches!(aggregate.function, Sum | Mean | Min | Max) {
                return Ok(None);
            }
            let tags = key.tags.iter().filter(|(name, _)| {
                aggregate
                    .group_by
                    .as_ref()
                    .is_none_or(|by| by.contains(name))
            });
            let tags = tags.cloned().collect();
            groups
                .entry(SeriesKey { tags, ..key })
                .or_default()
                .extend(rows);
        }
        if aggregate.function == Sum && groups.values().any(may_overflow) {
            return Ok(None);
        }
        let start = |time: i64| {
            let elapsed = |window: flux::FixedWindow| {
                (i128::from(time) - i128::from(window.offset_ns)).rem_euclid(window.every_ns.into())
            };
            aggregate.window.map_or(read.start_ns, |window| {
                time.saturating_sub(elapsed(window) as i64)
            })
        };
        let reduced = groups.into_iter().map(|(key, mut rows)| {
            rows.sort_by_key(|row| row.0);
            if let Head(count) | Tail(count) = aggregate.function {
                let skipped = if aggregate.function == Head(count) {
                    0
                } else {
                    rows.len().saturating_sub(count)
                };
                let kept: Rows = rows.iter().skip(skipped).take(count).cloned().collect();
                return Ok(series(key, rows[0].1.field_type(), &kept));
            }
            let windows = || rows.chunk_by(|one, other| start(one.0) == start(other.0));
            let results = windows().map(|rows| {
                let (time, value) = reduce(aggregate.function, rows);
                (
                    if aggregate.with_times {
                        time
                    } else {
                        start(rows[0].0)
                    },
                    value,
                )
            });
            let counts = aggregate
                .with_counts
                .then(|| Int64Array::from_iter_values(windows().map(|rows| rows.len() as i64)));
            Ok(Series {
                counts,
                ..series(key, rows[0].1.field_type(), &results.collect())
            })
        });
        Ok(Some(Box::new(reduced.collect::<Vec<_>>().into_iter())))
    }

    fn tag_keys(&self, read: &Read) -> Result<Vec<String>> {
        Ok(self
            .in_index(read)?
            .iter()
            .flat_map(|key| key.tags.iter().map(|(name, _)| name.to_string()))
            .collect())
    }

    fn tag_values(&self, read: &Read, name: &str) -> Result<Vec<String>> {
        Ok(self
            .in_index(read)?
            .iter()
            .map(|key| tag(key, name).to_string())
            .filter(|value| !value.is_empty())
            .collect())
    }

    fn write(&self, bucket: &BucketRef, all: &[Points]) -> Result<()> {
        self.authorize(bucket, Access::Write)?;
        self.calls.borrow_mut().push(("write", None, None));
        for points in all {
            for (field, values) in &points.fields {
                let key = (
                    bucket.to_string(),
                    SeriesKey {
                        measurement: points.measurement.clone(),
                        tags: points.tags.clone(),
                        field: field.clone(),
                    },
                );
                let rows = points
                    .times
                    .values()
                    .iter()
                    .enumerate()
                    .filter_map(|(row, &time)| Some((time, StoredValue::from_array(values, row)?)));
                self.points
                    .borrow_mut()
                    .entry(key)
                    .or_default()
                    .extend(rows);
            }
        }
        Ok(())
    }
}

impl Budget for MemoryStorage {
    fn check(&self) -> Result<()> {
        self.checks.set(self.checks.get() + 1);
        if self.max_checks.is_some_and(|max| self.checks.get() > max) {
            Err(Error::node("cancelled"))
        } else {
            Ok(())
        }
    }

    fn memory(&self) -> Arc<dyn flux::MemoryLimit> {
        Arc::new(TestMemoryLimit {
            held_bytes: self.held_bytes.clone(),
            max_bytes: self.max_bytes.unwrap_or(256 << 20),
        })
    }
}

struct TestMemoryLimit {
    held_bytes: Arc<AtomicUsize>,
    max_bytes: usize,
}

impl flux::MemoryLimit for TestMemoryLimit {
    fn reserve(&self, bytes: usize) -> Result<()> {
        if self.held_bytes.load(Ordering::Relaxed) + bytes > self.max_bytes {
            return Err(Error::node("out of memory"));
        }
        self.held_bytes.fetch_add(bytes, Ordering::Relaxed);
        Ok(())
    }

    fn release(&self, bytes: usize) {
        assert!(self.held_bytes.fetch_sub(bytes, Ordering::Relaxed) >= bytes);
    }
}
