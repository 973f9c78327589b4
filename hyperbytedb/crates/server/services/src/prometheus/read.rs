//! Executes a remote read as `SELECT value, __special__ FROM … GROUP BY *`.

use arrow_array::Array;
use influxql::ast::{
    BinaryOp, DataType, Expr, Field, Measurement, MeasurementName, SelectStatement, Source,
    WildcardKind,
};
use points::special::{SPECIAL_FIELD, VALUE_FIELD, special_sample};
use query::error::QueryError;
use query::expression::column::Column;
use query::memory_budget::Reservation;
use query::output::SeriesChunk;

use super::matcher::Matcher;
use super::messages::{Label, Query, Sample};
use super::response::ResponseWriter;
use super::{NAME_LABEL, PrometheusError, RemoteRead};
use crate::statements::{QueryService, RunningRead};

/// The maximum number of samples in a response, which is Prometheus' own limit for a remote read.
const MAX_SAMPLES: usize = 50_000_000;

/// Executes all queries of a remote read, and returns the compressed response. It counts towards each query's memory.
///
/// # Errors
/// When a matcher is invalid or a query fails.
pub fn execute_read(
    running: &RunningRead<RemoteRead>,
    service: &QueryService,
) -> Result<Vec<u8>, PrometheusError> {
    let RemoteRead {
        message: request,
        database,
        policy,
        ..
    } = &running.request;
    let policy = policy.as_deref();

    let mut response = ResponseWriter::default();
    let mut sample_count = 0;
    for query in &request.queries {
        let matchers = Matcher::compile_all(&query.matchers)?;
        let select = build_select(query, &matchers, database, policy);
        let context = running.context(service);
        let mut memory = Reservation::new(&context);
        memory.grow(response.bytes())?;

        response.begin_result();
        let mut last_chunk: Option<SeriesChunk> = None;
        service.select(&select, running, &context, &mut |chunk| {
            if !matchers.iter().all(|matcher| matcher.accepts(&chunk.key)) {
                return Ok(());
            }

            sample_count += chunk.rows();
            if sample_count > MAX_SAMPLES {
                return Err(QueryError::Invalid(format!(
                    "the response has more than {MAX_SAMPLES} samples; narrow the query"
                )));
            }

            let samples = chunk_samples(&chunk);
            if samples.is_empty() {
                return Ok(());
            }
            if !last_chunk
                .as_ref()
                .is_some_and(|last| chunk.continues(last))
            {
                response.begin_series(chunk_labels(&chunk));
            }
            response.add_samples(samples);
            last_chunk = Some(chunk);
            memory.resize(response.bytes())
        })?;
    }
    response.finish()
}

fn chunk_labels(chunk: &SeriesChunk) -> Vec<Label> {
    let label = |name: &str, value: &str| Label {
        name: name.to_string(),
        value: value.to_string(),
    };
    let tags = chunk.key.tags.iter().filter(|(_, value)| !value.is_empty());
    let mut labels: Vec<Label> = tags.map(|(name, value)| label(name, value)).collect();
    // Points that were not written by Prometheus lack this tag.
    if !labels.iter().any(|label| label.name == NAME_LABEL) {
        labels.push(label(NAME_LABEL, &chunk.key.name));
    }
    labels.sort_by(|a, b| a.name.cmp(&b.name));
    labels
}

fn chunk_samples(chunk: &SeriesChunk) -> Vec<Sample> {
    let (Some(times), [values, codes]) = (&chunk.times, chunk.values.as_slice()) else {
        return Vec::new();
    };
    let values = values.cast(DataType::Float);

    let value = |row: usize| match (&values, codes) {
        (Column::Float(values), _) if values.is_valid(row) => Some(values.value(row)),
        (_, Column::Integer(codes)) if codes.is_valid(row) => special_sample(codes.value(row)),
        _ => None,
    };
    let sample = |(row, time): (usize, &i64)| {
        Some(Sample {
            value: value(row)?,
            timestamp: time.div_euclid(1_000_000),
        })
    };
    times.iter().enumerate().filter_map(sample).collect()
}

/// Builds the statement that reads at least the series that satisfy the matchers.
pub(super) fn build_select(
    query: &Query,
    matchers: &[Matcher<'_>],
    database: &str,
    policy: Option<&str>,
) -> SelectStatement {
    let sources = matchers.iter().enumerate();
    let sources = sources.filter_map(|(index, matcher)| Some((index, matcher.source()?)));
    let source = sources.min_by_key(|(_, name)| matches!(name, MeasurementName::Regex(_)));
    let (source_index, name) = source.unzip();
    let name = name.unwrap_or_else(|| MeasurementName::Regex(".+".to_string()));

    let mut conditions = vec![
        time_condition(BinaryOp::GtEq, query.start_timestamp_ms),
        time_condition(BinaryOp::LtEq, query.end_timestamp_ms),
    ];
    for (index, matcher) in matchers.iter().enumerate() {
        if source_index != Some(index) {
            conditions.extend(matcher.condition());
        }
    }
    let combined = conditions.into_iter().reduce(|lhs, rhs| Expr::Binary {
        op: BinaryOp::And,
        lhs: Box::new(lhs),
        rhs: Box::new(rhs),
    });

    let field = |name| Field {
        expr: var_ref(name),
        alias: None,
        keep_field_names: false,
    };
    SelectStatement {
        fields: vec![field(VALUE_FIELD), field(SPECIAL_FIELD)],
        sources: vec![Source::Measurement(Measurement {
            database: Some(database.to_string()),
            retention_policy: policy.map(str::to_string),
            name,
        })],
        condition: combined,
        dimensions: vec![Expr::Wildcard(WildcardKind::Any)],
        ..SelectStatement::default()
    }
}

fn var_ref(name: &str) -> Expr {
    Expr::VarRef {
        name: name.to_string(),
        cast: None,
    }
}

fn time_condition(op: BinaryOp, milliseconds: i64) -> Expr {
    Expr::Binary {
        op,
        lhs: Box::new(var_ref("time")),
        rhs: Box::new(Expr::Integer(milliseconds.saturating_mul(1_000_000))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::prometheus::messages::LabelMatcher;

    #[test]
    fn matchers_translate_to_where_clause() {
        let matcher = |kind: i64, name: &str, value: &str| LabelMatcher {
            kind,
            name: name.to_string(),
            value: value.to_string(),
        };
        let query = Query {
            start_timestamp_ms: 1,
            end_timestamp_ms: 2,
            matchers: vec![
                matcher(0, "__name__", "up"),
                matcher(1, "job", "a"),
                matcher(3, "host", "b.*"),
            ],
        };
        let matchers = Matcher::compile_all(&query.matchers).unwrap();
        let select = build_select(&query, &matchers, "db", Some("rp"));
        assert_eq!(
            influxql::ast::Statement::Select(Box::new(select)).to_string(),
            "SELECT value, __special__ FROM db.rp.up WHERE time >= 1000000 AND time <= 2000000 AND job::tag != 'a' AND host::tag !~ /^(?:b.*)$/ GROUP BY *"
        );
        let unknown = Query {
            matchers: vec![matcher(9, "a", "b")],
            ..Query::default()
        };
        assert!(matches!(
            Matcher::compile_all(&unknown.matchers),
            Err(PrometheusError::UnknownMatchType(9))
        ));
    }
}
