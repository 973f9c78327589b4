//! Removes the values of dropped fields from writes that arrive late from other nodes. If those values were stored, the
//! tombstone would hide them, but the dropped fields would reappear in listings with their old types.

use points::Table as PointTable;

use crate::clock::Version;
use crate::table::TableInner;
use crate::wal::RowVersions;
use crate::write::validate::retain_rows;

/// Removes the fields that were dropped after `version` (the version of all rows), and the rows that become empty.
pub(crate) fn remove_dropped_fields(inner: &TableInner, part: &mut PointTable, version: Version) {
    let field_count = part.fields.len();
    let tombstones = &inner.tombstones;
    part.fields
        .retain(|field| !tombstones.is_field_dropped(&field.name, (version, version)));
    if part.fields.len() < field_count {
        remove_empty_rows(part);
    }
}

/// Removes rows without a value.
pub(crate) fn remove_empty_rows(part: &mut PointTable) {
    let keep: Vec<bool> = (0..part.times.len())
        .map(|row| has_value(part, row))
        .collect();
    retain_rows(part, &keep);
}

/// As [`remove_dropped_fields`], for values with their own versions. Keeps rows that become empty.
pub(crate) fn remove_dropped_values(
    inner: &TableInner,
    part: &mut PointTable,
    versions: &mut RowVersions,
) {
    let fields = std::mem::take(&mut part.fields);
    let mut versions_by_field = std::mem::take(&mut versions.values).into_iter();
    for mut field in fields {
        let value_versions = versions_by_field.next().flatten();
        if inner
            .tombstones
            .is_field_dropped(&field.name, (Version::ZERO, Version::ZERO))
        {
            let row_count = versions.rows.len();
            let mut validity = field
                .present
                .take()
                .unwrap_or_else(|| vec![true; row_count]);
            for (row, is_valid) in validity.iter_mut().enumerate() {
                let value_version = value_versions.as_ref().map(|versions| versions[row]);
                let value_version = value_version.filter(|version| *version != Version::ZERO);
                let version = value_version.unwrap_or(versions.rows[row]);
                *is_valid &= !inner
                    .tombstones
                    .is_field_dropped(&field.name, (version, version));
            }
            if !validity.contains(&true) {
                continue;
            }
            field.present = Some(validity);
        }
        part.fields.push(field);
        versions.values.push(value_versions);
    }
}

/// Returns true if a row has a value.
pub(crate) fn has_value(part: &PointTable, row: usize) -> bool {
    let mut fields = part.fields.iter();
    fields.any(|field| field.present.as_ref().is_none_or(|present| present[row]))
}
