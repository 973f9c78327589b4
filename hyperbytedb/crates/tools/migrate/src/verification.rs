//! Verifies that the node holds every value of a range of the source.
//!
//! Per-measurement digests prove equality without sending points. Measurements whose digests differ are read again and
//! compared value by value on the node, which knows from each value's version whether a client caused the difference.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use client::output::CommandError;
use client::point_pipeline::{TableSink, encode_and_send};
use migration_protocol::{Digest, MeasurementDigests, SurplusRequest};
use points::Table;
use points::digest::visit_digests;
use storage::TimeSpan;
use storage::migration::{BatchComparison, FieldFinding, ValueOutcome, VerifyScope};

use super::node_api::{NodeApi, TooLarge};
use super::reading::rows_between;

/// The number of findings that are kept for each outcome. All are counted.
const MAX_EXAMPLES: usize = 20;
/// The maximum number of fields per range for which matching values are counted. The counts are used to report which
/// fields have surplus values.
const MAX_MATCHED_FIELDS: usize = 200_000;

/// The digests of the source's values, by measurement.
#[derive(Debug, Default)]
pub struct SourceDigests {
    by_measurement: BTreeMap<String, Digest>,
    /// Whether there are points before the compared time range.
    pub has_uncompared_points: bool,
}

/// The digests of the node's values, by measurement.
pub type StoredDigests = BTreeMap<String, MeasurementDigests>;

impl SourceDigests {
    pub fn add(&mut self, table: &Table, time: TimeSpan) {
        self.has_uncompared_points |= table.times.first().is_some_and(|first| *first < time.first);
        let Some(table) = rows_between(table, time.first, time.last) else {
            return;
        };
        let total = self
            .by_measurement
            .entry(table.measurement.clone())
            .or_default();
        visit_digests(&table, &mut |_, _, digest| {
            *total = total.plus(digest.into());
        });
    }

    pub fn total(&self) -> Digest {
        self.by_measurement
            .values()
            .fold(Digest::default(), |total, digest| total.plus(*digest))
    }
}

/// The differences between the source and the node.
#[derive(Debug, Clone, Default)]
pub struct Findings {
    /// The number of values for each outcome.
    pub totals: BTreeMap<ValueOutcome, u64>,
    pub examples: Vec<FieldFinding>,
}

impl Findings {
    pub fn add(&mut self, field: &str, outcome: ValueOutcome, values: u64) {
        if values > 0 {
            *self.totals.entry(outcome).or_default() += values;
            self.add_example(FieldFinding {
                field: field.to_string(),
                outcome,
                values,
            });
        }
    }

    fn add_example(&mut self, finding: FieldFinding) {
        let mut similar: Vec<_> = self
            .examples
            .iter_mut()
            .filter(|example| example.outcome == finding.outcome)
            .collect();
        let is_below_limit = similar.len() < MAX_EXAMPLES;
        match similar
            .iter_mut()
            .find(|example| example.field == finding.field)
        {
            Some(example) => example.values += finding.values,
            None if is_below_limit => self.examples.push(finding),
            None => {}
        }
    }

    /// Forgets the differences with this outcome.
    pub fn remove(&mut self, outcome: ValueOutcome) {
        self.totals.remove(&outcome);
        self.examples.retain(|finding| finding.outcome != outcome);
    }

    /// Returns true if there is a difference that the migration itself caused.
    pub fn has_faults(&self) -> bool {
        self.totals.keys().copied().any(is_fault)
    }
}

/// Returns true if the outcome is the migration's fault, rather than the result of a client's change or a later write.
pub fn is_fault(outcome: ValueOutcome) -> bool {
    matches!(
        outcome,
        ValueOutcome::Missing | ValueOutcome::Different | ValueOutcome::Surplus
    )
}

/// Counts the values of a measurement that match between the node and the source.
#[derive(Default)]
struct MatchCounts {
    migrated: u64,
    client: u64,
    /// The number of matching migrated values for each field id. Incomplete once `MAX_MATCHED_FIELDS` is reached.
    by_field: HashMap<u64, u64>,
}

/// # Errors
/// When the node cannot read its values.
pub fn stored_digests(
    api: &mut NodeApi,
    scope: &VerifyScope,
) -> Result<StoredDigests, CommandError> {
    if scope.time.is_empty() {
        return Ok(StoredDigests::new());
    }
    api.call("digests", scope)
}

/// Returns what the digests alone show, and the measurements for which they do not prove that the node has the source's
/// values.
pub fn compare_digests<'a>(
    stored: &'a StoredDigests,
    source: &'a SourceDigests,
) -> (Findings, Vec<&'a str>) {
    let mut findings = Findings::default();
    let mut differing = Vec::new();
    let names: BTreeSet<&String> = stored.keys().chain(source.by_measurement.keys()).collect();
    for name in names {
        let expected = source.by_measurement.get(name).copied().unwrap_or_default();
        let digests = stored.get(name).copied().unwrap_or_default();
        let copied = digests.migrated.plus(digests.later_copies);
        if expected == copied.plus(digests.client) {
            continue;
        }
        if expected != copied {
            findings.add(name, ValueOutcome::LaterCopy, digests.later_copies.values);
        }
        if expected == copied || expected == digests.migrated {
            findings.add(name, ValueOutcome::AddedByClient, digests.client.values);
        } else {
            differing.push(name.as_str());
        }
    }
    (findings, differing)
}

/// Compares the node's data in `scope` with the source. If the digests differ, `reread_source` is called to read the
/// source's points again.
///
/// # Errors
/// When the source or the node cannot be read.
pub fn verify(
    api: &mut NodeApi,
    scope: &VerifyScope,
    source: &SourceDigests,
    reread_source: impl FnOnce(TableSink<'_>) -> Result<(), CommandError>,
) -> Result<Findings, CommandError> {
    let stored = stored_digests(api, scope)?;
    let (mut findings, differing) = compare_digests(&stored, source);
    if differing.is_empty() {
        return Ok(findings);
    }

    let mut differing: BTreeMap<&str, MatchCounts> = differing
        .into_iter()
        .map(|name| (name, MatchCounts::default()))
        .collect();
    compare_values(api, scope, reread_source, &mut differing, &mut findings)?;

    let has_field_details = differing
        .values()
        .map(|matched| matched.by_field.len())
        .sum::<usize>()
        < MAX_MATCHED_FIELDS;
    for (name, matched) in differing {
        let digests = stored.get(name).copied().unwrap_or_default();
        findings.add(
            name,
            ValueOutcome::AddedByClient,
            digests.client.values.saturating_sub(matched.client),
        );

        if digests.migrated.values <= matched.migrated {
            continue;
        }
        if !has_field_details {
            findings.add(
                name,
                ValueOutcome::Surplus,
                digests.migrated.values - matched.migrated,
            );
            continue;
        }

        let request = SurplusRequest {
            scope: scope.clone(),
            measurement: name.to_string(),
            matched: matched.by_field.into_iter().collect(),
        };
        // The list is empty if the counts differ only because a client overwrote a value after the digests were taken.
        let surplus: Vec<FieldFinding> = match api.call("surplus", &request) {
            // The request cannot be divided, and only serves to name the fields.
            Err(error) if error.is::<TooLarge>() => vec![FieldFinding {
                field: name.to_string(),
                outcome: ValueOutcome::Surplus,
                values: digests.migrated.values - matched.migrated,
            }],
            outcome => outcome?,
        };
        if !surplus.is_empty() {
            *findings.totals.entry(ValueOutcome::Surplus).or_default() +=
                digests.migrated.values - matched.migrated;
        }
        surplus
            .into_iter()
            .for_each(|finding| findings.add_example(finding));
    }

    Ok(findings)
}

/// Sends every value of the differing measurements to the node for comparison.
fn compare_values(
    api: &mut NodeApi,
    scope: &VerifyScope,
    reread_source: impl FnOnce(TableSink<'_>) -> Result<(), CommandError>,
    differing: &mut BTreeMap<&str, MatchCounts>,
    findings: &mut Findings,
) -> Result<(), CommandError> {
    let names: Vec<&str> = differing.keys().copied().collect();

    let produce = |sink: TableSink<'_>| {
        reread_source(
            &mut |table| match rows_between(&table, scope.time.first, scope.time.last) {
                Some(rows) if names.binary_search(&table.measurement.as_str()).is_ok() => {
                    sink(rows.into_owned())
                }
                _ => Ok(()),
            },
        )
    };

    let mut field_count = 0;
    let mut add_comparison = |comparison: BatchComparison| {
        for FieldFinding {
            field,
            outcome,
            values,
        } in comparison.findings
        {
            findings.add(&field, outcome, values);
        }

        for (name, matches) in comparison.matches {
            let matched = differing
                .get_mut(name.as_str())
                .ok_or("the node returned a comparison for an unexpected measurement")?;
            for field in matches {
                matched.migrated += field.migrated;
                matched.client += field.client;
                if field_count < MAX_MATCHED_FIELDS {
                    field_count += usize::from(!matched.by_field.contains_key(&field.id));
                    *matched.by_field.entry(field.id).or_default() += field.migrated;
                }
            }
        }
        Ok(())
    };
    encode_and_send(produce, |body| {
        api.compare(scope, body, &mut add_comparison)
    })
}
