//! Reads the samples of a plan's selectors, which all see the tables at one moment.

use std::cell::RefCell;
use std::collections::hash_map::Entry;
use std::time::Instant;

use arrow_array::Array;
use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, Int64Type, UInt64Type};
use foldhash::HashMap;
use influxql::{quote_ident, quote_string};
use points::special::special_sample;
use promql::{Labels, Plan, Samples, Selector, SeriesVisitor, Storage};
use query::error::QueryError;
use query::memory_budget::Reservation;
use query::read::{DirectReader, FieldPoints, SeriesScan, Snapshot};
use query::scan::{Condition, TimeSpan};
use storage::SeriesFilter;
use twox_hash::XxHash3_128;

use crate::PolicyReader;
use crate::metrics::series_labels;
use crate::selection::{MILLISECOND_NS, Matchers, Metric, Source, time_span};

/// A map's entry for one series, in a table that doubles when it is full.
const SEEN_SERIES_BYTES: usize = 2 * size_of::<(u128, (&Source, &Metric))>();

fn to_promql(error: QueryError) -> promql::Error {
    promql::Error::Storage(Box::new(error))
}

/// Where the series of one selector are.
struct Selection {
    time: TimeSpan,
    tags: SeriesFilter,
    sources: Vec<Source>,
}

/// The node as one query sees it.
pub struct NodeStorage<'a> {
    policy: PolicyReader<'a>,
    /// Reads the snapshot.
    reader: DirectReader,
    selections: Vec<Selection>,
    memory: RefCell<Reservation>,
    /// Says why a selector has found nothing, where that looks like a mistake.
    pub warnings: Vec<String>,
}

impl<'a> NodeStorage<'a> {
    /// Takes the snapshots of all tables that the plan reads.
    ///
    /// # Errors
    /// When a pattern is too large, a table is known to lack points, or the query must stop.
    pub fn new(policy: PolicyReader<'a>, plan: &Plan) -> Result<Self, QueryError> {
        let spans = plan.selectors().iter().map(selector_span);
        let reach = spans.filter(|span| !span.is_empty()).reduce(TimeSpan::hull);
        let snapshot = Snapshot::new(reach.unwrap_or(TimeSpan::ALL));
        let mut storage = Self {
            policy,
            reader: policy.reader.at(Some(snapshot)),
            selections: Vec::new(),
            memory: RefCell::new(Reservation::new(policy.context)),
            warnings: Vec::new(),
        };

        for selector in plan.selectors() {
            storage.add_selection(selector)?;
        }
        storage.warnings.sort_unstable();
        storage.warnings.dedup();
        Ok(storage)
    }

    fn add_selection(&mut self, selector: &Selector) -> Result<(), QueryError> {
        let time = selector_span(selector);
        self.policy.context.check()?;
        let matchers = Matchers::compile(&selector.matchers)?;
        let mut sources = Vec::new();

        let candidates = self.policy.candidates(&matchers);
        for candidate in candidates.iter().filter(|_| !time.is_empty()) {
            // If a field is altered before the snapshot is taken, the next attempt looks up the fields that it has.
            loop {
                let looked_up_at = Instant::now();
                let Some(source) = self.policy.source(candidate, &matchers)? else {
                    break;
                };
                if self
                    .reader
                    .keep(&source.table, time, looked_up_at, self.policy.context)?
                {
                    self.memory.get_mut().grow(source.memory_bytes())?;
                    sources.push(source);
                    break;
                }
            }
        }

        if let Some(name) = matchers.name().filter(|_| sources.is_empty()) {
            self.warnings.extend(self.policy.explain_missing(name));
        }
        self.selections.push(Selection {
            time,
            tags: matchers.tags,
            sources,
        });
        Ok(())
    }
}

fn selector_span(selector: &Selector) -> TimeSpan {
    time_span(*selector.time.start(), *selector.time.end())
}

impl Storage for NodeStorage<'_> {
    fn select(&self, selector: usize, visit: &mut SeriesVisitor<'_>) -> promql::Result<()> {
        let Selection {
            time,
            tags,
            sources,
        } = &self.selections[selector];
        let context = self.policy.context;
        let mut buffer = SampleBuffer::default();
        let may_repeat_labels = self.policy.may_repeat_labels(sources);
        let mut seen = HashMap::default();
        let mut memory = Reservation::new(context);

        for source in sources {
            let scan = SeriesScan {
                table: source.table.clone(),
                time: *time,
                filter: (!matches!(tags, SeriesFilter::Const(true)))
                    .then(|| Condition::Tags(tags.clone()).into()),
                fields: source.fields.clone(),
            };
            let stream = self.reader.scan_series(scan, context).map_err(to_promql)?;

            for series in stream.into_iter().flatten() {
                let series = series.map_err(to_promql)?;
                let points = |field: Option<usize>| {
                    let index = series
                        .fields
                        .binary_search_by_key(&field?, |points| points.field);
                    Some(&series.fields[index.ok()?])
                };

                for metric in &source.metrics {
                    let fields =
                        [metric.numbers, metric.booleans, metric.special_field].map(points);
                    let row_count: usize = fields
                        .iter()
                        .flatten()
                        .map(|points| points.times.len())
                        .sum();
                    let bytes = buffer.bytes_for(row_count) + seen.len() * SEEN_SERIES_BYTES;
                    memory.track(bytes).map_err(to_promql)?;

                    let samples = buffer.fill(fields);
                    if !samples.times.is_empty() {
                        let labels = series_labels(&metric.name, &series.key);
                        if may_repeat_labels {
                            check_unique(&mut seen, &labels, (source, metric))?;
                        }
                        visit(labels, samples)?;
                    }
                }
            }
        }
        Ok(())
    }

    fn check(&self) -> promql::Result<()> {
        self.policy.context.check().map_err(to_promql)
    }

    fn reserve(&self, bytes: usize) -> promql::Result<()> {
        self.memory.borrow_mut().grow(bytes).map_err(to_promql)
    }

    fn release(&self, bytes: usize) {
        self.memory.borrow_mut().shrink(bytes);
    }
}

/// Fails if another stored series has had the same labels, because their samples must not be mixed.
fn check_unique<'s>(
    seen: &mut HashMap<u128, (&'s Source, &'s Metric)>,
    labels: &Labels,
    origin: (&'s Source, &'s Metric),
) -> promql::Result<()> {
    let earlier = match seen.entry(XxHash3_128::oneshot(labels.as_bytes())) {
        Entry::Occupied(entry) => *entry.get(),
        Entry::Vacant(entry) => {
            entry.insert(origin);
            return Ok(());
        }
    };

    let [first, second] = [earlier, origin].map(|(source, metric)| {
        format!(
            "the field {:?} of the measurement {:?}",
            metric.field_name, source.table.measurement
        )
    });
    let message = if first == second {
        let measurement = &origin.0.table.measurement;
        format!(
            "{first} has two series with the labels {labels:?}, which differ only in their tag __name__ or __field__; give \
             both the same tag with `hyperbytedb correct`. For __name__, use the statement UPDATE {} SET __name__ = {}",
            quote_ident(measurement),
            quote_string(measurement)
        )
    } else {
        format!(
            "{labels:?} is both {first} and {second}; choose one with a matcher such as __field__={:?}",
            origin.1.field_name
        )
    };
    Err(promql::Error::Execution(message))
}

/// Room for the samples of one series.
#[derive(Default)]
struct SampleBuffer {
    times: Vec<i64>,
    values: Vec<f64>,
}

impl SampleBuffer {
    fn bytes_for(&self, row_count: usize) -> usize {
        row_count.max(self.times.capacity()) * size_of::<(i64, f64)>()
    }

    /// Merges the fields of a metric. Of the points in one millisecond, the last is its sample.
    fn fill(&mut self, [numbers, booleans, special]: [Option<&FieldPoints>; 3]) -> Samples<'_> {
        self.times.clear();
        self.values.clear();
        let mut others: Vec<(i64, f64)> = special.into_iter().flat_map(special_points).collect();
        if let (Some(_), Some(points)) = (numbers, booleans) {
            for_each_number(points, |time_ns, value| others.push((time_ns, value)));
            others.sort_by_key(|(time_ns, _)| *time_ns);
        }
        let mut others = others.into_iter().peekable();

        if let Some(points) = numbers.or(booleans) {
            self.times.reserve_exact(points.times.len());
            self.values.reserve_exact(points.times.len());
            for_each_number(points, |time_ns, value| {
                while let Some((earlier_ns, sample)) =
                    others.next_if(|(other_ns, _)| *other_ns <= time_ns)
                {
                    self.push(earlier_ns, sample);
                }
                self.push(time_ns, value);
            });
        }
        others.for_each(|(time_ns, sample)| self.push(time_ns, sample));

        Samples {
            times: &self.times,
            values: &self.values,
        }
    }

    #[inline]
    fn push(&mut self, time_ns: i64, value: f64) {
        let time = time_ns.div_euclid(MILLISECOND_NS);
        match self.values.last_mut() {
            Some(last) if self.times.last() == Some(&time) => *last = value,
            _ => {
                self.times.push(time);
                self.values.push(value);
            }
        }
    }
}

fn special_points(points: &FieldPoints) -> impl Iterator<Item = (i64, f64)> {
    let codes = points.values.as_primitive_opt::<Int64Type>();
    let rows = points
        .times
        .values()
        .iter()
        .zip(codes.into_iter().flatten());
    rows.filter_map(|(time_ns, code)| Some((*time_ns, special_sample(code?)?)))
}

/// Visits the values of a field as floats, with their times in nanoseconds.
fn for_each_number(points: &FieldPoints, visit: impl FnMut(i64, f64)) {
    let array = &points.values;

    if let Some(floats) = array.as_primitive_opt::<Float64Type>() {
        visit_valid(points, floats.values().iter().copied(), visit);
    } else if let Some(integers) = array.as_primitive_opt::<Int64Type>() {
        visit_valid(
            points,
            integers.values().iter().map(|value| *value as f64),
            visit,
        );
    } else if let Some(integers) = array.as_primitive_opt::<UInt64Type>() {
        visit_valid(
            points,
            integers.values().iter().map(|value| *value as f64),
            visit,
        );
    } else if let Some(booleans) = array.as_boolean_opt() {
        visit_valid(points, booleans.values().iter().map(f64::from), visit);
    }
}

/// `numbers` has an item for each row, also for those in which the field is null.
fn visit_valid(
    points: &FieldPoints,
    numbers: impl Iterator<Item = f64>,
    mut visit: impl FnMut(i64, f64),
) {
    let nulls = points.values.nulls();
    for (row, (time_ns, number)) in points.times.values().iter().zip(numbers).enumerate() {
        if nulls.is_none_or(|nulls| nulls.is_valid(row)) {
            visit(*time_ns, number);
        }
    }
}
