//! Checks that each `--tag` of a merge matches some of the source's points.
//!
//! The series of a source include those whose points were all deleted before the backup, so only a read can tell.

use std::collections::BTreeSet;

use client::output::CommandError;
use points::TimeSpan;
use storage::{PointOrder, SeriesPredicate, StorageError};

use super::options::{Selection, describe_choice};
use super::snapshot::OpenSnapshot;

/// Fails for the first tag that none of the selected points has. A source with skipped files passes, since those may have
/// the tag, and the merge reports them anyway.
pub(super) fn check_tags(
    selection: &Selection,
    sources: &[OpenSnapshot],
) -> Result<(), CommandError> {
    if sources.iter().any(|source| source.skipped_files > 0) {
        return Ok(());
    }

    let equal = |key: &str, value: &str| SeriesPredicate::Equal(key.to_string(), value.to_string());
    let mut unmatched = Vec::new();
    for (key, values) in &selection.tags {
        let other_keys = selection
            .tags
            .iter()
            .filter(|(other, _)| *other != key)
            .map(|(key, values)| {
                SeriesPredicate::Or(values.iter().map(|value| equal(key, value)).collect())
            });

        for value in values {
            let conditions = other_keys.clone().chain([equal(key, value)]).collect();
            if !has_points(sources, &SeriesPredicate::And(conditions), selection.time)? {
                unmatched.push((key, value, known_values(sources, key)));
            }
        }
    }

    // One mistyped tag leaves the other keys without points too.
    let culprit = unmatched
        .into_iter()
        .min_by_key(|(_, value, known)| value.is_empty() || known.contains(*value));
    let Some((key, value, mut known)) = culprit else {
        return Ok(());
    };

    known.remove(value);
    Err(format!(
        "among the points that the options select, the source has no value {value:?} of the tag {key:?}{}",
        describe_choice(known.iter().map(String::as_str))
    )
    .into())
}

fn has_points(
    sources: &[OpenSnapshot],
    series: &SeriesPredicate,
    time: TimeSpan,
) -> Result<bool, StorageError> {
    let filter = series.filter()?;
    for OpenSnapshot { engine, .. } in sources {
        for table in engine.with_schema(|schema| schema.tables(None)) {
            let mut is_found = false;
            engine.snapshot_of(&table, time)?.visit_points(
                Some(&filter),
                PointOrder::FewestDownloads,
                usize::MAX,
                &mut |chunk| {
                    is_found = chunk.rows() > 0;
                    !is_found
                },
            )?;
            if is_found {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

fn known_values(sources: &[OpenSnapshot], key: &str) -> BTreeSet<String> {
    let mut values = BTreeSet::new();
    for OpenSnapshot { engine, .. } in sources {
        for table in engine.with_schema(|schema| schema.tables(None)) {
            table.visit_tag_values(key, None, &mut |value| {
                values.insert(value.to_string());
                true
            });
        }
    }
    values
}
