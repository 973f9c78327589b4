//! Decides which columns the files of one measurement must have, so that engines can combine them by name.
//!
//! Files are written at different times. In between, a field may change its type, or another column may take its name.
//! Within an export, a column name must have the same type and refer to the same tag or field in every file. A file may
//! lack some of the columns.
//!
//! The node's current columns take precedence. A tag or field that exists only in exported files keeps the type that it
//! has in the newest of those files. It also keeps its name, unless another column uses that name.
//!
//! Each tag and field has one main column. Values that cannot be converted to the type of that column are kept in a
//! fallback column, such as `v_float`. The node exports such columns too. In any list, a field's main column is its last.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use export_formats::{ColumnSource, ColumnType, ExportColumn, UsedNames};

/// The columns that the files of a measurement may have.
#[derive(Debug)]
pub struct ColumnLayout {
    /// The columns that the node would export now.
    current: Vec<ExportColumn>,
    /// The main column of each tag and field.
    main_columns: BTreeMap<ColumnSource, ExportColumn>,
    /// The names of the fallback columns, which hold values whose type differs from that of the main column.
    fallback_names: BTreeMap<(ColumnSource, ColumnType), String>,
    /// Groups of current names that differ only in letter case.
    case_variants: Vec<Vec<String>>,
}

impl ColumnLayout {
    /// `files` yields the columns of each existing file, from the oldest day to the newest.
    pub fn new<'a>(
        current: Vec<ExportColumn>,
        files: impl Iterator<Item = &'a [ExportColumn]>,
    ) -> Self {
        let mut newest = BTreeMap::new();
        let mut all_types = BTreeSet::new();
        for column in files.flatten() {
            newest.insert(&column.source, column);
            all_types.insert((&column.source, column.column_type));
        }

        let mut used_names = UsedNames::new(current.iter().map(|column| column.name.as_str()));
        let mut main_columns: BTreeMap<_, _> = current
            .iter()
            .map(|column| (column.source.clone(), column.clone()))
            .collect();

        newest.retain(|source, _| !main_columns.contains_key(*source));
        let (same_name, displaced): (Vec<_>, Vec<_>) = newest
            .into_values()
            .cloned()
            .partition(|column| used_names.insert(&column.name));
        let renamed = displaced.into_iter().map(|column| ExportColumn {
            name: used_names.insert_unique(column.source.prefixed_name()),
            ..column
        });
        let remaining = same_name.into_iter().chain(renamed);
        main_columns.extend(remaining.map(|column| (column.source.clone(), column)));

        let mut fallback_names: BTreeMap<_, _> = current
            .iter()
            .filter(|column| main_columns[&column.source] != **column)
            .map(|column| {
                (
                    (column.source.clone(), column.column_type),
                    column.name.clone(),
                )
            })
            .collect();
        for (source, column_type) in all_types {
            // `time` never gets a fallback column, because every row must have its timestamp in `time`.
            if *source != ColumnSource::Time && main_columns[source].column_type != column_type {
                fallback_names
                    .entry((source.clone(), column_type))
                    .or_insert_with(|| {
                        used_names.insert_unique(format!("{}_{}", source.key(), column_type.name()))
                    });
            }
        }

        Self {
            case_variants: case_variants(&current),
            current,
            main_columns,
            fallback_names,
        }
    }

    /// The columns that the node would export now.
    pub fn current(&self) -> &[ExportColumn] {
        &self.current
    }

    /// The main column of a tag or field.
    pub fn main_column(&self, source: &ColumnSource) -> Option<&ExportColumn> {
        self.main_columns.get(source)
    }

    /// The column for values that cannot be converted to the type of their main column.
    pub fn fallback_column(&self, column: &ExportColumn) -> Option<ExportColumn> {
        let key = (column.source.clone(), column.column_type);
        Some(ExportColumn {
            name: self.fallback_names.get(&key)?.clone(),
            ..column.clone()
        })
    }

    /// Returns true if a file with these columns conforms to the layout. All such files can be queried together.
    pub fn fits(&self, file: &[ExportColumn]) -> bool {
        let column_fits = |column: &ExportColumn| {
            self.main_column(&column.source) == Some(column)
                || self.fallback_column(column).as_ref() == Some(column)
        };
        // DuckDB tells names that differ only in case apart by their order within each file. It mixes them up if a file
        // has only some of them.
        let has_all_or_none = |names: &Vec<String>| {
            let present = file.iter().filter(|column| names.contains(&column.name));
            [0, names.len()].contains(&present.count())
        };
        file.iter().all(column_fits) && self.case_variants.iter().all(has_all_or_none)
    }
}

fn case_variants(columns: &[ExportColumn]) -> Vec<Vec<String>> {
    let mut groups: HashMap<String, Vec<String>> = HashMap::new();
    for column in columns {
        let group = groups.entry(column.name.to_lowercase()).or_default();
        group.push(column.name.clone());
    }
    let groups = groups.into_values();
    groups.filter(|names| names.len() > 1).collect()
}

/// Infers which columns are tags and which are fields, for older files, which do not record this.
///
/// Such a file has `time`, the tags, and then the fields. A tag is named `tag_KEY` if another column uses its key.
/// A string column after the last known tag is ambiguous, and is classified by the node's current columns.
pub fn infer_columns(file: &[(String, ColumnType)], current: &[ExportColumn]) -> Vec<ExportColumn> {
    let is_current = |source: ColumnSource| current.iter().any(|column| column.source == source);
    let mut previous_tag: Option<&str> = None;
    let mut in_fields = false;
    let mut columns = Vec::new();
    for (index, (name, column_type)) in file.iter().enumerate() {
        let displaced_key = name.strip_prefix("tag_").filter(|key| {
            *key == "time" || file[index + 1..].iter().any(|(other, _)| other == key)
        });
        let key = displaced_key.unwrap_or(name);
        let source = if index == 0 {
            ColumnSource::Time
        } else {
            let is_only_field = is_current(ColumnSource::Field(key.to_string()))
                && !is_current(ColumnSource::Tag(key.to_string()));
            // Tags are sorted by key, and every file has a field.
            in_fields |= *column_type != ColumnType::String
                || previous_tag.is_some_and(|previous| previous >= key)
                || index + 1 == file.len()
                || (displaced_key.is_none() && is_only_field);
            previous_tag = Some(key);
            if in_fields {
                ColumnSource::Field(name.clone())
            } else {
                ColumnSource::Tag(key.to_string())
            }
        };
        columns.push(ExportColumn {
            name: name.clone(),
            source,
            column_type: *column_type,
        });
    }
    columns
}

#[cfg(test)]
mod tests {
    use super::*;
    use ColumnType::{Float, Integer, Microseconds};

    fn field(name: &str, key: &str, column_type: ColumnType) -> ExportColumn {
        ExportColumn {
            name: name.into(),
            source: ColumnSource::Field(key.into()),
            column_type,
        }
    }

    #[test]
    fn dropped_field_keeps_type_of_newest_file() {
        let (old, new) = ([field("v", "v", Integer)], [field("v", "v", Float)]);
        let layout = ColumnLayout::new(Vec::new(), [&old[..], &new[..]].into_iter());
        assert!(!layout.fits(&old));
        assert!(layout.fits(&new));
        assert!(layout.fits(&[field("v_integer", "v", Integer)]));
    }

    #[test]
    fn dropped_field_keeps_its_column_name() {
        let file = [field("field_v", "v", Float)];
        assert!(ColumnLayout::new(Vec::new(), [&file[..]].into_iter()).fits(&file));
    }

    #[test]
    fn fallback_column_is_renamed_when_a_new_field_has_its_name() {
        let file = [field("v_float", "v", Float)];
        let current = vec![field("v", "v", Integer), field("v_float", "v_float", Float)];
        let layout = ColumnLayout::new(current, [&file[..]].into_iter());
        assert!(!layout.fits(&file));
        assert_eq!(layout.fallback_column(&file[0]).unwrap().name, "v_float_");
    }

    #[test]
    fn file_does_not_fit_if_it_lacks_a_field_that_differs_only_in_case() {
        let current = vec![field("V", "V", Float), field("v", "v", Float)];
        let layout = ColumnLayout::new(current.clone(), std::iter::empty());
        assert!(layout.fits(&current));
        assert!(!layout.fits(&current[1..]));
    }

    #[test]
    fn legacy_file_columns_are_inferred_from_order() {
        let string = ColumnType::String;
        let file = [
            ("time", Microseconds),
            ("date", string),
            ("tag_v", string),
            ("w", string),
            ("x", Float),
            ("v", string),
        ];
        let file = file.map(|(name, column_type)| (name.to_string(), column_type));
        let columns = infer_columns(&file, &[field("w", "w", string)]);
        let sources = columns.iter().map(|column| column.source.prefixed_name());
        assert_eq!(
            sources.collect::<Vec<_>>().join(" "),
            "time tag_date tag_v field_w field_x field_v"
        );
    }
}
