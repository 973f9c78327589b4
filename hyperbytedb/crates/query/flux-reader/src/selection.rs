//! Divides a read among the measurements and fields of a bucket.
//!
//! The predicate is specialized for each measurement and then for each field. Those for which it becomes false are
//! never scanned. The part that tests only tags is kept apart, because it is the same for all fields.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use flux::{FIELD, MEASUREMENT, Predicate, Read, TextTest};
use query::error::QueryError;
use query::memory_budget::Reservation;
use query::scan::{FieldRef, FieldType, TableName, TimeSpan};
use query::window::ALL_TIMES;
use storage::{FieldSelection, SeriesFilter};

use crate::BucketReader;
use crate::condition::series_filter;

/// The memory of one test of a predicate, with its translation for the reader.
const TEST_BYTES: usize = 192;

/// What a read needs of one measurement.
pub struct TableSelection {
    pub name: TableName,
    pub time: TimeSpan,
    /// What the series of all fields must meet.
    pub tags: Arc<TagCondition>,
    /// Sorted by name; at least one.
    pub fields: Vec<SelectedField>,
    /// Sorted.
    pub tag_keys: Vec<String>,
    _memory: Reservation,
}

/// A condition on tags. It can be very long, so consecutive measurements share it.
pub struct TagCondition {
    predicate: Predicate,
    pub filter: SeriesFilter,
}

/// A field that may have matching values.
pub struct SelectedField {
    pub field: FieldRef,
    /// The field's name, which all of its series share.
    pub name: Arc<str>,
    pub field_type: FieldType,
    /// What is left to test besides [`TableSelection::tags`]: only tags and this field's value.
    pub predicate: Predicate,
}

impl TableSelection {
    /// Returns true if one filter of a scan is exact for every field.
    pub fn has_one_filter(&self) -> bool {
        let first = &self.fields[0].predicate;
        let mut others = self.fields[1..].iter();
        others.all(|other| other.predicate == *first && !first.tests_values())
    }
}

/// The range of a read as an inclusive span, limited to the times that a point can have.
pub fn time_span(read: &Read) -> TimeSpan {
    TimeSpan::new(read.start_ns, read.stop_ns.saturating_sub(1)).intersect(ALL_TIMES)
}

impl BucketReader<'_> {
    /// The measurements that may have matching points, sorted. The reader's snapshot keeps them from now on.
    pub(crate) fn select(
        &self,
        predicate: &Predicate,
        time: TimeSpan,
    ) -> Result<Vec<TableSelection>, QueryError> {
        if time.is_empty() {
            return Ok(Vec::new());
        }
        // Listing all measurements would make a panel slower with each one that it does not read.
        let measurements = match named_values(predicate, MEASUREMENT) {
            Some(names) => names.into_iter().map(str::to_owned).collect(),
            None => self.measurements(&needed_tags(predicate)),
        };
        let mut tables: Vec<TableSelection> = Vec::new();
        for measurement in measurements {
            tables.extend(self.select_and_keep(&measurement, predicate, time, tables.last())?);
        }
        Ok(tables)
    }

    /// As [`BucketReader::select_fields`], and adds the measurement to the reader's snapshot.
    fn select_and_keep(
        &self,
        measurement: &str,
        predicate: &Predicate,
        time: TimeSpan,
        previous: Option<&TableSelection>,
    ) -> Result<Option<TableSelection>, QueryError> {
        // If a field is altered before the snapshot is taken, the next attempt looks up the fields that it has.
        loop {
            self.context.check()?;
            let predicate = predicate.for_measurement(measurement);
            if predicate == Predicate::Constant(false) {
                return Ok(None);
            }

            let looked_up_at = Instant::now();
            let Some(table) =
                self.select_fields(measurement.to_owned(), predicate, time, previous)?
            else {
                return Ok(None);
            };
            if self
                .reader
                .keep(&table.name, time, looked_up_at, self.context)?
            {
                return Ok(Some(table));
            }
        }
    }

    /// What the read needs of one measurement; `None` if it does not exist or no field can match. The tag condition of
    /// `previous` is reused if it is the same.
    fn select_fields(
        &self,
        measurement: String,
        predicate: Predicate,
        time: TimeSpan,
        previous: Option<&TableSelection>,
    ) -> Result<Option<TableSelection>, QueryError> {
        let name = TableName {
            database: self.database.clone(),
            policy: self.policy.clone(),
            measurement,
        };
        self.schema.check_complete(&name)?;
        let names = named_values(&predicate, FIELD);
        let selection = names
            .as_ref()
            .map_or(FieldSelection::Listed, FieldSelection::Named);
        let Some(columns) = self.columns(&name, time, selection)? else {
            return Ok(None);
        };

        let (tags, predicate) = predicate.split_by_fields();
        let mut fields = Vec::new();
        let mut memory = Reservation::new(self.context);
        for (name, field_type) in columns.fields {
            let predicate = predicate.for_field(&name, field_type);
            if predicate.size() > 1 {
                self.context.check()?;
                memory.grow(predicate.size() * TEST_BYTES)?;
            }
            fields.extend(
                (predicate != Predicate::Constant(false)).then(|| SelectedField {
                    name: name.as_str().into(),
                    field_type,
                    field: FieldRef { name, field_type },
                    predicate,
                }),
            );
        }
        if fields.is_empty() {
            return Ok(None);
        }

        let tags = match previous.filter(|previous| previous.tags.predicate == tags) {
            Some(previous) => previous.tags.clone(),
            None => {
                memory.grow(tags.size() * TEST_BYTES)?;
                Arc::new(TagCondition {
                    filter: series_filter(&tags),
                    predicate: tags,
                })
            }
        };

        Ok(Some(TableSelection {
            name,
            time,
            tags,
            fields,
            tag_keys: columns.tag_keys,
            _memory: memory,
        }))
    }
}

/// The only measurements or fields that can match, as `column` says; `None` if the predicate does not name them.
fn named_values<'a>(predicate: &'a Predicate, column: &str) -> Option<BTreeSet<&'a str>> {
    match predicate {
        Predicate::Tag {
            key,
            test: TextTest::Equal(name),
        } if &**key == column => Some(BTreeSet::from([&**name])),
        Predicate::Tag {
            key,
            test: TextTest::OneOf(names),
        } if &**key == column => Some(names.iter().map(|name| &**name).collect()),
        Predicate::And(operands) => operands
            .iter()
            .find_map(|operand| named_values(operand, column)),
        Predicate::Or(operands) => operands
            .iter()
            .try_fold(BTreeSet::new(), |mut all, operand| {
                all.extend(named_values(operand, column)?);
                Some(all)
            }),
        _ => None,
    }
}

/// A condition that the series of every matching point meets, whatever its measurement and its field are.
fn needed_tags(predicate: &Predicate) -> SeriesFilter {
    match predicate {
        Predicate::Tag { key, .. } if ![MEASUREMENT, FIELD].contains(&&**key) => {
            series_filter(predicate)
        }
        Predicate::And(operands) => SeriesFilter::And(operands.iter().map(needed_tags).collect()),
        Predicate::Or(operands) => SeriesFilter::Or(operands.iter().map(needed_tags).collect()),
        _ => SeriesFilter::Const(true),
    }
}
