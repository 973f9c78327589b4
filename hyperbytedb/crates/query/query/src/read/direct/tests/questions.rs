//! Random scans, and the answers that the model gives to them.

use std::collections::BTreeMap;

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type};
use arrow_array::{Array, ArrayRef};
use arrow_schema::DataType;
use points::{FieldType, TimeSpan};
use test_support::random::SeededRng;

use super::live_table::{LiveTable, Shape};
use super::model::{DAY, END, Fields, HOUR, Host, START, host_name, signal_field, site_name};
use super::reductions::{Point, is_selector, reduce, select};
use crate::plan::predicate::translate;
use crate::read::{
    PartialAggregates, SeriesScan, TableCall, TablePeriod, TableRange, aggregate_table,
};
use crate::scan::{
    AggregateCall, AggregateFunction, BucketInterval, FieldRef, Percent, Scan, ScanOutput,
    ScanReader, ScanWindow,
};

#[derive(Debug, Clone, Copy)]
pub enum Filter {
    None,
    Host(Host),
    OtherSites(Host),
    LargeV,
    TextIs,
    TextMatches,
    FalseAndText,
}

#[derive(Debug, Clone)]
pub enum Output {
    /// Of the fields `v` and `w` and of all signals, in buckets of this length.
    Aggregates(Vec<AggregateFunction>, Option<i64>),
    /// At most this many rows of each group, from the end if the flag is set.
    Rows(Option<u64>, bool),
}

#[derive(Debug, Clone)]
pub struct Question {
    pub time: TimeSpan,
    pub filter: Filter,
    pub dimension: Option<&'static str>,
    pub output: Output,
}

/// A row of an answer, with its values as text.
type Row = Vec<String>;

impl Filter {
    fn text(self, v_type: FieldType) -> Option<String> {
        let v_type = if v_type == FieldType::Float {
            "float"
        } else {
            "integer"
        };
        Some(match self {
            Filter::None => return None,
            Filter::Host(host) => format!("host::tag = '{}'", host_name(host)),
            Filter::OtherSites(host) => format!("site::tag != '{}'", site_name(host)),
            Filter::LargeV => format!("v::{v_type} > 80"),
            Filter::TextIs => "s::string = 'é1'".into(),
            Filter::TextMatches => "s::string !~ /[12]$/".into(),
            Filter::FalseAndText => "b::boolean = false AND s::string =~ /0/".into(),
        })
    }

    fn accepts(self, host: Host, fields: &Fields) -> bool {
        let text = fields.s.as_deref();
        match self {
            Filter::None => true,
            Filter::Host(wanted) => host == wanted,
            Filter::OtherSites(other) => host % 3 != other % 3,
            Filter::LargeV => fields.v > Some(80),
            Filter::TextIs => text == Some("é1"),
            Filter::TextMatches => text.is_some_and(|text| !text.ends_with(['1', '2'])),
            Filter::FalseAndText => {
                fields.b == Some(false) && text.is_some_and(|text| text.contains('0'))
            }
        }
    }
}

impl Question {
    pub fn random(shape: Shape, rng: &mut SeededRng) -> Self {
        use AggregateFunction::{
            Count, CountDistinct, First, Last, Max, Mean, Median, Min, Mode, Percentile, Stddev,
            Sum,
        };

        let first = START + rng.below_u64((END - START) as u64).cast_signed();
        let time = match rng.below(4) {
            0 => TimeSpan::ALL,
            1 => TimeSpan::new(START, END + DAY),
            2 => TimeSpan::new(first, first + DAY),
            _ => TimeSpan::new(first, first + 3 * HOUR),
        };

        let host = rng.below_u64(shape.hosts());
        let on_fields = [
            Filter::LargeV,
            Filter::TextIs,
            Filter::TextMatches,
            Filter::FalseAndText,
        ];
        let filter = match rng.below(6) {
            0..3 => Filter::None,
            3 => [Filter::Host(host), Filter::OtherSites(host)][rng.below(2)],
            _ => on_fields[rng.below(on_fields.len())],
        };

        let bucket = [None, Some(HOUR), Some(DAY)][rng.below(3)];
        let output = match rng.below(8) {
            0 => Output::Aggregates(vec![[Count, First, Last][rng.below(3)]], None),
            1 | 2 if shape != Shape::Devices => {
                Output::Rows([None, Some(1), Some(5)][rng.below(3)], rng.below(2) == 0)
            }
            3 => Output::Aggregates(vec![Min, Max, First, Last], bucket),
            4 if shape.signals() > 0 => Output::Aggregates(vec![Mean, Stddev], bucket),
            5 if shape.signals() > 0 => {
                let percentile = Percentile(Percent::new(70.0));
                Output::Aggregates(vec![Median, percentile, CountDistinct, Mode], bucket)
            }
            _ => Output::Aggregates(vec![Count, Sum], bucket),
        };

        let dimensions = [None, Some("site"), Some("host")];
        let dimension = dimensions[rng.below(if shape == Shape::Devices { 2 } else { 3 })];
        Self {
            time,
            filter,
            dimension,
            output,
        }
    }

    pub fn scan(&self, table: &LiveTable) -> Scan {
        let field = |name: &str, field_type| FieldRef {
            name: name.into(),
            field_type,
        };
        let numbers = [field("v", table.v_type), field("w", FieldType::Integer)];

        let output = match &self.output {
            Output::Aggregates(functions, every) => {
                let calls = functions.iter().flat_map(|function| {
                    let signals = (0..table.shape.signals()).map(signal_field);
                    numbers
                        .iter()
                        .cloned()
                        .chain(signals)
                        .map(|field| AggregateCall {
                            function: *function,
                            field,
                            with_time: has_time(*function, table.shape),
                        })
                });
                ScanOutput::Aggregates {
                    window: every
                        .map(|every| ScanWindow::Fixed(BucketInterval { every, offset: 0 })),
                    calls: calls.collect(),
                }
            }
            Output::Rows(limit, _) => {
                let others = [
                    field("s", FieldType::String),
                    field("b", FieldType::Boolean),
                ];
                ScanOutput::Rows {
                    fields: [numbers, others].concat(),
                    tags: vec!["host".into()],
                    limit: *limit,
                    top_n: None,
                    end_rows: None,
                }
            }
        };

        let condition = self.filter.text(table.v_type);
        Scan {
            table: LiveTable::name(),
            time: self.time,
            filter: condition.map(|text| translate(influxql::parse_expr(&text).unwrap()).unwrap()),
            dimensions: self.dimension.iter().map(ToString::to_string).collect(),
            descending: matches!(self.output, Output::Rows(_, true)),
            output,
        }
    }

    /// Checks the scan of InfluxQL, and the reads that SQL and Flux would make of the same points.
    pub fn check(&self, table: &LiveTable, about: &str) {
        self.check_rows(table, about);
        if matches!(self.filter, Filter::None) {
            self.check_partial_aggregates(table, about);
        }
        self.check_series(table, about);
    }

    /// Asks twice, since the second answer uses what the first has put into the caches.
    pub fn check_rows(&self, table: &LiveTable, about: &str) {
        let expected = self.expected(table);
        for attempt in ["first", "second"] {
            let mut actual = Vec::new();
            for batch in table
                .reader
                .scan(&self.scan(table), &table.context())
                .unwrap()
            {
                let batch = batch.unwrap();
                let row = |row| {
                    batch
                        .columns()
                        .iter()
                        .map(|it| cell(it, row))
                        .collect::<Row>()
                };
                actual.extend((0..batch.num_rows()).map(row));
            }

            let difference = actual
                .iter()
                .zip(&expected)
                .find(|(one, other)| !self.is_same_row(one, other));
            assert_eq!(difference, None, "{attempt} attempt, {about}");
            assert_eq!(actual.len(), expected.len(), "{attempt} attempt, {about}");
        }
    }

    /// The last digits of a deviation depend on the order of the additions.
    fn is_same_row(&self, actual: &Row, expected: &Row) -> bool {
        let is_inexact = matches!(&self.output, Output::Aggregates(functions, _) if functions.contains(&AggregateFunction::Stddev));
        let is_close = |one: &str, other: &str| match (one.parse::<f64>(), other.parse::<f64>()) {
            (Ok(one), Ok(other)) => (one - other).abs() <= 1e-11 * other.abs(),
            _ => false,
        };

        let is_same =
            |(one, other): (&String, &String)| one == other || is_inexact && is_close(one, other);
        actual.len() == expected.len() && actual.iter().zip(expected).all(is_same)
    }

    /// Flux reads the values of each series field by field.
    fn check_series(&self, table: &LiveTable, about: &str) {
        let scan = self.scan(table);
        let ScanOutput::Rows { fields, .. } = scan.output else {
            return;
        };
        let request = SeriesScan {
            table: scan.table,
            time: scan.time,
            filter: scan.filter,
            fields,
        };

        let mut actual = Vec::new();
        let stream = table.reader.scan_series(request, &table.context()).unwrap();
        for series in stream.into_iter().flatten() {
            let series = series.unwrap();
            let (_, host) = storage::tag_pairs(&series.key).next().unwrap();
            for points in &series.fields {
                let rows = (0..points.times.len()).filter(|row| points.values.is_valid(*row));
                let value = |row| {
                    (
                        host.to_string(),
                        points.field,
                        points.times.value(row),
                        cell(&points.values, row),
                    )
                };
                actual.extend(rows.map(value));
            }
        }

        let mut expected = Vec::new();
        for (&(host, time), fields) in &table.model.0 {
            if self.time.contains(time) && self.filter.accepts(host, fields) {
                let values = (0..)
                    .zip(show_fields(fields))
                    .filter(|(_, value)| value != "null");
                expected.extend(values.map(|(field, value)| (host_name(host), field, time, value)));
            }
        }
        expected.sort();
        assert!(actual == expected, "series, {about}");
    }

    /// SQL counts points, whichever fields they have.
    fn check_partial_aggregates(&self, table: &LiveTable, about: &str) {
        let sum = AggregateCall {
            function: AggregateFunction::Sum,
            field: FieldRef {
                name: "v".into(),
                field_type: table.v_type,
            },
            with_time: false,
        };
        let time = self.time;
        let partials = PartialAggregates {
            keys: Vec::new(),
            calls: vec![TableCall::Points, TableCall::Field(sum)],
            periods: vec![TablePeriod {
                time,
                buckets: None,
            }],
            max_threads: 1,
        };
        // Deletes may have removed the whole table.
        let view = table.engine.read_view(&LiveTable::name(), time).unwrap();
        let ranges = [TableRange { time, series: None }];

        let mut actual = [0, 0];
        let add = |arrays: Vec<ArrayRef>| {
            for (total, array) in actual.iter_mut().zip(&arrays) {
                let numbers = (0..array.len()).flat_map(|row| cell(array, row).parse::<i64>());
                *total += numbers.sum::<i64>();
            }
            true
        };
        if let Some(view) = view {
            aggregate_table(&view, &partials, &ranges, &table.context(), add).unwrap();
        }

        let points = table
            .model
            .0
            .iter()
            .filter(|((_, at), _)| time.contains(*at));
        let sum = points.clone().filter_map(|(_, fields)| fields.v).sum();
        assert_eq!(
            actual,
            [points.count() as i64, sum],
            "partial aggregates, {about}"
        );
    }

    fn expected(&self, table: &LiveTable) -> Vec<Row> {
        let mut groups: BTreeMap<Host, Vec<(i64, Host, &Fields)>> = BTreeMap::new();
        for (&(host, time), fields) in &table.model.0 {
            if self.time.contains(time) && self.filter.accepts(host, fields) {
                let group = match self.dimension {
                    Some("host") => host,
                    Some(_) => host % 3,
                    None => 0,
                };
                groups.entry(group).or_default().push((time, host, fields));
            }
        }

        let mut rows = Vec::new();
        for (group, mut points) in groups {
            points.sort_by_key(|(time, host, _)| (*time, *host));
            let name = self.dimension.map(|dimension| match dimension {
                "host" => host_name(group),
                _ => site_name(group),
            });
            let with_group = |row: Row| name.clone().into_iter().chain(row).collect();
            rows.extend(
                self.group_rows(points, table.shape)
                    .into_iter()
                    .map(with_group),
            );
        }
        rows
    }

    fn group_rows(&self, mut points: Vec<(i64, Host, &Fields)>, shape: Shape) -> Vec<Row> {
        match &self.output {
            Output::Rows(limit, is_descending) => {
                // Rows are not asked for their signals, and all other points have one of these.
                points.retain(|(_, _, fields)| fields.v.or(fields.w).is_some());
                if *is_descending {
                    points.reverse();
                }
                points.truncate(limit.unwrap_or(u64::MAX) as usize);
                let row = |(time, host, fields): (i64, Host, &Fields)| {
                    let values = show_fields(fields);
                    [&[time.to_string()][..], &values, &[host_name(host)]].concat()
                };
                points.into_iter().map(row).collect()
            }
            Output::Aggregates(functions, every) => {
                let start =
                    |time: i64| every.map_or(self.time.first, |it| time - time.rem_euclid(it));
                let row = |points: &[(i64, Host, &Fields)]| {
                    let mut row = vec![start(points[0].0).to_string()];
                    row.extend(aggregate_cells(functions, points, shape));
                    row
                };
                let buckets = points.chunk_by(|a, b| start(a.0) == start(b.0));
                buckets.map(row).collect()
            }
        }
    }
}

/// Whether the time of a call's result is asked for.
fn has_time(function: AggregateFunction, shape: Shape) -> bool {
    shape.signals() > 0 && is_selector(function)
}

/// The results for the points of one bucket.
fn aggregate_cells(
    functions: &[AggregateFunction],
    points: &[(i64, Host, &Fields)],
    shape: Shape,
) -> Row {
    let mut by_field: Vec<Vec<Point>> = vec![Vec::new(); 2 + shape.signals()];
    for (time, _, fields) in points {
        by_field[0].extend(fields.v.map(|v| (*time, v)));
        by_field[1].extend(fields.w.map(|w| (*time, w)));
        for (signal, value) in &fields.signals {
            by_field[2 + signal].push((*time, *value));
        }
    }

    let mut cells = Vec::new();
    for &function in functions {
        for points in &by_field {
            cells.push(show(reduce(function, points)));
            if has_time(function, shape) {
                cells.push(show(select(function, points).map(|(time, _)| time)));
            }
        }
    }
    cells
}

fn show_fields(fields: &Fields) -> [String; 4] {
    [
        show(fields.v),
        show(fields.w),
        show(fields.s.as_ref()),
        show(fields.b),
    ]
}

fn show(value: Option<impl ToString>) -> String {
    value.map_or("null".into(), |value| value.to_string())
}

fn cell(array: &ArrayRef, row: usize) -> String {
    match array.data_type() {
        _ if array.is_null(row) => "null".into(),
        DataType::Int64 => array.as_primitive::<Int64Type>().value(row).to_string(),
        DataType::Float64 => array.as_primitive::<Float64Type>().value(row).to_string(),
        DataType::Boolean => array.as_boolean().value(row).to_string(),
        _ => array.as_string::<i32>().value(row).into(),
    }
}
