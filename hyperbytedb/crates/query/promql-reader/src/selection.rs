//! Finds the measurements and fields that a selector's matchers accept, and its condition on their tags.

use std::collections::BTreeSet;
use std::sync::Arc;

use points::special::{SPECIAL_FIELD, VALUE_FIELD};
use promql::{FIELD_LABEL, Matcher, NAME_LABEL};
use query::error::QueryError;
use query::expression::TextPattern;
use query::read::Snapshot;
use query::scan::{FieldRef, FieldType, TableName, TimeSpan};
use query::window::ALL_TIMES;
use storage::{FieldSelection, PolicyName, SeriesFilter, Table};

use crate::PolicyReader;
use crate::metrics::{is_label, metric_name, possible_sources};

pub const MILLISECOND_NS: i64 = 1_000_000;
/// A read holds the rows and the steps of this many fields of a measurement at once. A row takes room for each of them, even
/// if it has only one.
pub const MAX_METRICS_PER_SOURCE: usize = 16;
/// The number of metrics that a warning suggests.
const MAX_SUGGESTIONS: usize = 10;

/// The times of the points whose samples lie between two times in milliseconds.
pub fn time_span(first_ms: i64, last_ms: i64) -> TimeSpan {
    let first = first_ms.saturating_mul(MILLISECOND_NS);
    let last = last_ms
        .saturating_mul(MILLISECOND_NS)
        .saturating_add(MILLISECOND_NS - 1);
    TimeSpan::new(first, last).intersect(ALL_TIMES)
}

/// A matcher whose pattern is compiled.
struct Condition<'a> {
    matcher: &'a Matcher,
    pattern: Option<TextPattern>,
}

impl Condition<'_> {
    fn accepts(&self, value: &str) -> bool {
        let is_match = match &self.pattern {
            Some(pattern) => pattern.is_match(value),
            None => self.matcher.value == value,
        };
        is_match != self.matcher.is_negated
    }

    fn to_filter(&self) -> SeriesFilter {
        let key = self.matcher.label.clone();
        let filter = match self.pattern.clone() {
            Some(pattern) => SeriesFilter::Match {
                key,
                pattern: pattern.for_index(),
            },
            None => SeriesFilter::Equal {
                key,
                value: self.matcher.value.clone(),
            },
        };

        if self.matcher.is_negated {
            SeriesFilter::Not(Box::new(filter))
        } else {
            filter
        }
    }
}

/// The pattern is valid, so only its size can keep it from compiling. The message leaves it out, because it is long.
fn too_large(matcher: &Matcher) -> QueryError {
    QueryError::Invalid(format!(
        "the pattern for the label {:?} is too large; list plain values with escaped dots, as in `a\\.b|c\\.d`, or use a pattern \
         that stands for many values",
        matcher.label
    ))
}

/// The compiled matchers of one selector.
pub struct Matchers<'a> {
    conditions: Vec<Condition<'a>>,
    /// What the series of all measurements must meet.
    pub tags: SeriesFilter,
}

impl<'a> Matchers<'a> {
    pub fn compile(matchers: &'a [Matcher]) -> Result<Self, QueryError> {
        let mut conditions = Vec::new();
        for matcher in matchers {
            let pattern = matcher.is_pattern.then(|| TextPattern::new(&matcher.value));
            conditions.push(Condition {
                matcher,
                pattern: pattern.transpose().map_err(|_| too_large(matcher))?,
            });
        }

        let mut filters: Vec<SeriesFilter> = conditions
            .iter()
            .filter(|condition| is_label(&condition.matcher.label))
            .map(Condition::to_filter)
            .collect();
        let tags = match filters.len() {
            0 | 1 => filters.pop().unwrap_or(SeriesFilter::Const(true)),
            _ => SeriesFilter::And(filters),
        };
        Ok(Self { conditions, tags })
    }

    /// The only metric that can match, if the selector names one.
    pub fn name(&self) -> Option<&'a str> {
        let mut all = self.conditions.iter();
        all.find_map(|condition| condition.matcher.requires(NAME_LABEL))
    }

    fn accepts(&self, metric: &str, field: &str) -> bool {
        self.conditions
            .iter()
            .all(|condition| match condition.matcher.label.as_str() {
                NAME_LABEL => condition.accepts(metric),
                FIELD_LABEL => condition.accepts(field),
                _ => true,
            })
    }
}

/// A field as a metric.
pub struct Metric {
    pub name: String,
    pub field_name: String,
    /// An index into [`Source::fields`]. It is `None` for a field that has never had a number.
    pub numbers: Option<usize>,
    /// A field can have numbers in one shard group and booleans in another, and a scan reads one of these types at a time.
    pub booleans: Option<usize>,
    /// The index of the field with its markers, NaNs and infinities.
    pub special_field: Option<usize>,
}

/// Some of the metrics that a selector needs of one measurement.
pub struct Source {
    pub table: Arc<TableName>,
    pub fields: Vec<FieldRef>,
    /// At least one.
    pub metrics: Vec<Metric>,
}

impl Source {
    fn new(table: &Arc<TableName>) -> Self {
        Self {
            table: Arc::clone(table),
            fields: Vec::new(),
            metrics: Vec::new(),
        }
    }

    /// Adds the metrics of another source of the same measurement.
    pub fn joined(mut self, other: Self) -> Self {
        let shift = |index: Option<usize>| Some(self.fields.len() + index?);
        self.metrics
            .extend(other.metrics.into_iter().map(|metric| Metric {
                numbers: shift(metric.numbers),
                booleans: shift(metric.booleans),
                special_field: shift(metric.special_field),
                ..metric
            }));
        self.fields.extend(other.fields);
        self
    }

    pub fn memory_bytes(&self) -> usize {
        // A metric's name is at least as long as that of its field.
        let metric_bytes =
            |metric: &Metric| size_of::<(Metric, FieldRef)>() + 3 * metric.name.len();
        size_of::<Self>() + self.metrics.iter().map(metric_bytes).sum::<usize>()
    }

    fn add_field(&mut self, name: &str, field_type: FieldType) -> usize {
        let name = name.to_string();
        self.fields.push(FieldRef { name, field_type });
        self.fields.len() - 1
    }

    /// `types` are all that the field has had. Does nothing if that is only strings.
    fn add_metric(&mut self, name: String, field: &str, types: &[FieldType]) {
        let is_numeric =
            |field_type: &FieldType| !matches!(field_type, FieldType::String | FieldType::Boolean);
        let numeric_types = types.iter().copied().filter(is_numeric);
        let numeric_type = numeric_types.reduce(|_, _| FieldType::Float);
        let has_booleans = types.contains(&FieldType::Boolean);
        if numeric_type.is_none() && !has_booleans {
            return;
        }

        let metric = Metric {
            name,
            field_name: field.to_string(),
            numbers: numeric_type.map(|field_type| self.add_field(field, field_type)),
            booleans: has_booleans.then(|| self.add_field(field, FieldType::Boolean)),
            special_field: None,
        };
        self.metrics.push(metric);
    }
}

/// Gives the metric of the field `value` its markers, NaNs and infinities. A measurement may have nothing but these.
fn add_special_field(sources: &mut Vec<Source>, table: &Arc<TableName>) {
    let is_value = |metric: &Metric| metric.field_name == VALUE_FIELD;
    if !sources
        .iter()
        .flat_map(|source| &source.metrics)
        .any(is_value)
    {
        let mut source = Source::new(table);
        source.metrics.push(Metric {
            name: table.measurement.clone(),
            field_name: VALUE_FIELD.to_string(),
            numbers: None,
            booleans: None,
            special_field: None,
        });
        sources.push(source);
    }

    for source in sources {
        if let Some(index) = source.metrics.iter().position(is_value) {
            let field = source.add_field(SPECIAL_FIELD, FieldType::Integer);
            source.metrics[index].special_field = Some(field);
        }
    }
}

/// A measurement that may match a selector.
pub struct Candidate<'m> {
    table: Arc<Table>,
    name: Arc<TableName>,
    /// The only field that can match, if the selector names its metric.
    only_field: Option<&'m str>,
}

impl PolicyReader<'_> {
    fn table_name(&self, measurement: &str) -> TableName {
        TableName {
            database: self.database.to_string(),
            policy: self.policy.to_string(),
            measurement: measurement.to_string(),
        }
    }

    /// The measurements that may match. Those that `snapshot` has kept for another selector are among them, even if the
    /// index has lost their series since.
    pub(crate) fn candidates<'m>(
        &self,
        matchers: &Matchers<'m>,
        snapshot: Option<&Snapshot>,
    ) -> Vec<Candidate<'m>> {
        let Some(metric) = matchers.name() else {
            let all = self
                .engine
                .with_schema(|schema| schema.tables(Some(self.database)));
            let candidates = all
                .into_iter()
                .filter(|table| table.policy() == self.policy);
            let may_match = |Candidate { table, name, .. }: &Candidate<'_>| {
                self.engine.may_have_series(table, &matchers.tags)
                    || snapshot.is_some_and(|snapshot| snapshot.find(name).is_some())
            };
            return candidates
                .map(|table| Candidate {
                    name: table.name(),
                    table,
                    only_field: None,
                })
                .filter(may_match)
                .collect();
        };

        let mut sources = possible_sources(metric);
        sources.dedup();
        let policy = PolicyName {
            database: self.database,
            policy: self.policy,
        };
        self.engine.with_schema(|schema| {
            let find = |(measurement, field)| {
                Some(Candidate {
                    table: Arc::clone(schema.find_table(policy, measurement)?),
                    name: Arc::new(self.table_name(measurement)),
                    only_field: Some(field),
                })
            };
            sources.into_iter().filter_map(find).collect()
        })
    }

    /// The matching metrics of a measurement.
    pub(crate) fn sources(
        &self,
        candidate: &Candidate<'_>,
        matchers: &Matchers<'_>,
    ) -> Result<Vec<Source>, QueryError> {
        self.context.check()?;
        let Candidate {
            table,
            name,
            only_field,
        } = candidate;
        let measurement = &name.measurement;
        let may_read = |field: &str| only_field.is_none_or(|only| only == field);

        let named = only_field.map(|field| BTreeSet::from([field, SPECIAL_FIELD]));
        let selection = named
            .as_ref()
            .map_or(FieldSelection::All, FieldSelection::Named);
        // The fields come first. If one gains a type meanwhile, its earlier type is then among those that are found.
        let mut fields = table.selected_fields(selection);
        let other_types = table.other_types();
        let types = |field: &str, resolved_type| {
            let others = other_types.iter().filter(|(other, _)| other == field);
            let others = others.map(|(_, other_type)| *other_type);
            others.chain([resolved_type]).collect::<Vec<_>>()
        };
        let special = fields
            .extract_if(.., |(field, _)| field == SPECIAL_FIELD)
            .next();
        let needs_special_field = special
            .is_some_and(|(field, resolved)| types(&field, resolved).contains(&FieldType::Integer))
            && may_read(VALUE_FIELD)
            && matchers.accepts(measurement, VALUE_FIELD);

        let mut sources: Vec<Source> = Vec::new();
        for (field, resolved_type) in fields {
            let metric = metric_name(measurement, &field);
            if matchers.accepts(&metric, &field) {
                let unfilled = sources.pop_if(|last| last.metrics.len() < MAX_METRICS_PER_SOURCE);
                let mut source = unfilled.unwrap_or_else(|| Source::new(name));
                source.add_metric(metric, &field, &types(&field, resolved_type));
                sources.extend((!source.metrics.is_empty()).then_some(source));
            }
        }
        if needs_special_field {
            add_special_field(&mut sources, name);
        }

        // A lost file may have been the only one with the field.
        let is_named = |field| matchers.accepts(&metric_name(measurement, field), field);
        if !sources.is_empty() || only_field.is_some_and(is_named) {
            self.engine.check_complete(table)?;
        }
        Ok(sources)
    }

    /// Says which metrics there are instead, if `metric` is a field of texts, or a measurement without the field `value`.
    pub(crate) fn explain_missing(&self, metric: &str) -> Option<String> {
        possible_sources(metric)
            .into_iter()
            .find_map(|(measurement, field)| {
                let info = self.schema.table(&self.table_name(measurement), FieldSelection::All)?;
                let problem = match info.field_type(field) {
                    Some(FieldType::String) => format!("its field {field:?} has texts, which PromQL cannot read"),
                    None if field == VALUE_FIELD => "it has no field \"value\"".to_string(),
                    _ => return None,
                };

                let names: Vec<String> = info
                    .fields
                    .iter()
                    .filter(|(field, field_type)| *field_type != FieldType::String && field != SPECIAL_FIELD)
                    .map(|(field, _)| metric_name(measurement, field))
                    .take(MAX_SUGGESTIONS)
                    .collect();
                let others = match names.as_slice() {
                    [] if info.fields.is_empty() => return None,
                    [] => "It has no numeric field".to_string(),
                    _ => format!("Its metrics include {}", names.join(", ")),
                };
                Some(format!("there is no metric {metric:?}: the measurement {measurement:?} exists, but {problem}. {others}"))
            })
    }
}
