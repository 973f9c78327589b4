//! Reads the values that a step lists, from files and memtables.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, UInt64Type};
use correction_protocol::{Content, Series, Step, StepAction};
use points::{FieldType, TagSet, TimeSpan};

use super::StepTables;
use super::verdict::FoundValue;
use crate::catalog::record::ColumnDef;
use crate::error::{CorrectionError, Result};
use crate::read::point_lookup::KeyPoints;
use crate::read::view::ReadView;
use crate::rows::{Column, ColumnId, Rows};
use crate::series::encode_key;
use crate::state::EngineState;
use crate::table::Table;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ColumnChoice {
    /// Those of the fields that the step lists.
    Listed,
    /// Only these show whether a removal leaves something of a point, and what lies between two points.
    All,
}

impl From<StepAction> for ColumnChoice {
    fn from(action: StepAction) -> Self {
        match action {
            StepAction::Write => Self::Listed,
            StepAction::Remove => Self::All,
        }
    }
}

/// A point of a step, as far as its columns were read.
#[derive(Debug, Clone, Copy)]
pub(super) struct FoundPoint {
    /// The number of fields that have a stored value.
    pub field_count: usize,
    /// The time of the series' point before this one, if that was read too.
    pub previous_time: Option<i64>,
}

pub(super) struct StepLookup {
    /// In the order of [`Step::values`].
    pub values: Vec<FoundValue>,
    /// By the index of the series, and the time.
    pub points: HashMap<(usize, i64), FoundPoint>,
}

/// The values of a step in one series. Each time has their fields, and their positions in [`Step::values`].
type ListedValues<'a> = BTreeMap<i64, Vec<(&'a str, usize)>>;

/// The series of a step in one measurement, by their index in [`Step::series`].
type ListedSeries<'a> = BTreeMap<usize, ListedValues<'a>>;

pub(super) fn tag_set(series: &Series) -> TagSet {
    TagSet(series.tags.clone().into_iter().collect())
}

impl StepLookup {
    /// Expired values count as absent.
    pub fn read(
        state: &EngineState,
        tables: &StepTables<'_>,
        step: &Step,
        choice: ColumnChoice,
        deadline: Option<Instant>,
    ) -> Result<Self> {
        let mut by_measurement: BTreeMap<&str, ListedSeries<'_>> = BTreeMap::new();
        for (position, value) in step.values().enumerate() {
            if value.time.0 >= tables.cutoff {
                by_measurement
                    .entry(&step.series[value.series].measurement)
                    .or_default()
                    .entry(value.series)
                    .or_default()
                    .entry(value.time.0)
                    .or_default()
                    .push((&value.field, position));
            }
        }

        let mut reader = StepReader {
            state,
            step,
            choice,
            deadline,
            lookup: Self {
                values: vec![FoundValue::default(); step.values().count()],
                points: HashMap::new(),
            },
        };
        for (measurement, listed) in &by_measurement {
            if let Some(table) = tables.tables.get(measurement) {
                reader.read_table(table, listed)?;
            }
        }
        Ok(reader.lookup)
    }

    /// Records what some rows of one series have of its listed values.
    fn record(
        &mut self,
        piece: &Piece<'_>,
        rows: Range<usize>,
        series: usize,
        listed: &ListedValues<'_>,
    ) {
        let times = &piece.stored.rows.times;
        for (time, values) in listed.range(times[rows.start]..=times[rows.end - 1]) {
            let Ok(offset) = times[rows.clone()].binary_search(time) else {
                continue;
            };

            let row = rows.start + offset;
            let point = FoundPoint {
                field_count: piece.stored.count_fields(row),
                previous_time: (offset > 0).then(|| times[row - 1]),
            };
            self.points.insert((series, *time), point);

            for (field, position) in values {
                self.values[*position] = piece.find(field, row);
            }
        }
    }
}

struct StepReader<'a> {
    state: &'a EngineState,
    step: &'a Step,
    choice: ColumnChoice,
    deadline: Option<Instant>,
    lookup: StepLookup,
}

impl StepReader<'_> {
    fn read_table(&mut self, table: &Arc<Table>, listed: &ListedSeries<'_>) -> Result<()> {
        let listed: Vec<(&usize, &ListedValues<'_>)> = listed.iter().collect();
        let wanted: Vec<KeyPoints> = listed
            .iter()
            .map(|(series, values)| KeyPoints {
                key: encode_key(&tag_set(&self.step.series[**series])),
                times: values.keys().copied().collect(),
            })
            .collect();
        let time = KeyPoints::hull(&wanted).unwrap_or(TimeSpan::ALL);

        let state = self.state;
        let data_files = state.data_files.clone();
        let view = ReadView::new(table.clone(), time, data_files, state.summaries.clone());

        let fields: HashSet<&str> = listed
            .iter()
            .flat_map(|(_, values)| values.values().flatten())
            .map(|(field, _)| *field)
            .collect();
        let columns: Vec<ColumnId> = (0..)
            .zip(view.columns.iter())
            .filter(|(_, column)| {
                self.choice == ColumnChoice::All || fields.contains(column.name.as_str())
            })
            .map(|(id, _)| id)
            .collect();

        view.look_up_keys(&wanted, &columns, &mut |rows, positions| {
            if self.deadline.is_some_and(|end| state.monotonic.now() > end) {
                return Err(CorrectionError::TooSlow.into());
            }

            let cast = view.multi_type_fields.cast(rows.clone());
            let piece = Piece {
                stored: FieldRows::new(&rows, &view.columns),
                visible: FieldRows::new(&cast, &view.columns),
            };
            for (id, range) in rows.by_series() {
                let (series, values) = listed[positions[&id]];
                self.lookup.record(&piece, range, *series, values);
            }
            Ok(())
        })
    }
}

/// Rows that were read together, before and after their casts.
struct Piece<'a> {
    stored: FieldRows<'a>,
    visible: FieldRows<'a>,
}

impl Piece<'_> {
    fn find(&self, field: &str, row: usize) -> FoundValue {
        let Some((field_type, column)) = self.stored.latest(field, row) else {
            return FoundValue::default();
        };

        let visible = self.visible.latest(field, row);
        FoundValue {
            visible: visible.and_then(|(field_type, column)| content(field_type, column, row)),
            stored: content(field_type, column, row),
            version: self.stored.rows.value_version(column, row),
        }
    }
}

/// Rows with their columns by field.
struct FieldRows<'a> {
    rows: &'a Rows,
    fields: HashMap<&'a str, Vec<(FieldType, &'a Column)>>,
}

impl<'a> FieldRows<'a> {
    fn new(rows: &'a Rows, definitions: &'a [ColumnDef]) -> Self {
        let mut fields: HashMap<&str, Vec<_>> = HashMap::new();
        for column in &rows.columns {
            let definition = &definitions[column.id as usize];
            fields
                .entry(&definition.name)
                .or_default()
                .push((definition.field_type, column));
        }
        Self { rows, fields }
    }

    fn count_fields(&self, row: usize) -> usize {
        self.fields
            .values()
            .filter(|columns| columns.iter().any(|(_, it)| it.values.is_valid(row)))
            .count()
    }

    /// The column with the field's latest value. If versions are equal, the first type wins.
    fn latest(&self, field: &str, row: usize) -> Option<(FieldType, &'a Column)> {
        self.fields
            .get(field)?
            .iter()
            .filter(|(_, column)| column.values.is_valid(row))
            .max_by_key(|(field_type, column)| {
                let version = self.rows.value_version(column, row);
                (version, std::cmp::Reverse(*field_type))
            })
            .copied()
    }
}

fn content(field_type: FieldType, column: &Column, row: usize) -> Option<Content> {
    let entry = column.values.find_entry(row)?;
    let entries = column.values.entries();
    Some(match field_type {
        FieldType::Float => Content::Float(entries.as_primitive::<Float64Type>().value(entry)),
        FieldType::Integer => Content::Integer(entries.as_primitive::<Int64Type>().value(entry)),
        FieldType::Unsigned => Content::Unsigned(entries.as_primitive::<UInt64Type>().value(entry)),
        FieldType::Boolean => Content::Boolean(entries.as_boolean().value(entry)),
        FieldType::String => Content::String(entries.as_string::<i32>().value(entry).to_string()),
    })
}
