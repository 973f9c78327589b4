//! The sources of a scan: files that ClickHouse reads itself, and rows in memory that it receives as Arrow streams.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arrow_array::{ArrayRef, Int64Array, RecordBatch, RecordBatchIterator};
use arrow_schema::{ArrowError, DataType, Field, Schema, SchemaRef};
use arrow_select::filter::filter_record_batch;
use chdb::{TableReader, identifier, literal};
use points::FieldType;
use storage::{
    FileEntry, FileHandle, ReadView, Rows, SortedRun, StorageError, data_type_of, tag_array,
};

use crate::read::cost::SELECTIVE_ROWS;
use crate::read::field::field_array;
use crate::read::layout::{FieldColumn, Layout};

/// `SELECT` statements whose union is the input of the query, and the Arrow tables that they name.
pub struct Sources {
    pub selects: Vec<String>,
    pub tables: Vec<(String, TableReader)>,
    /// The approximate number of rows in all sources.
    pub rows: u64,
}

/// Each use of a stream needs a unique name.
static NAMES: AtomicU64 = AtomicU64::new(0);

/// Collects all sources of the view.
///
/// # Errors
/// When a file is missing or corrupt.
pub fn sources_of(view: &Arc<ReadView>, layout: &Arc<Layout>) -> Result<Sources, StorageError> {
    let mut sources = Sources {
        selects: Vec::new(),
        tables: Vec::new(),
        rows: 0,
    };
    let mut scanned: Vec<&FileEntry> = Vec::new();
    let mut units: Vec<ScanUnit> = Vec::new();
    for file in &view.files {
        if view.is_merged(file.min_time, file.max_time) {
            continue;
        }
        // ClickHouse silently skips missing files in a list.
        view.bring_file(file)?;
        let rows = view.selected_rows(file)?;
        sources.rows += rows;
        match rows {
            0 => {}
            rows if view.selection().is_some() && rows <= SELECTIVE_ROWS => {
                units.push(ScanUnit::File(file.clone()));
            }
            _ => scanned.push(file),
        }
    }
    for (columns, files) in by_columns(view, layout, scanned) {
        let select = select_files(view, layout, &columns, &files);
        sources.selects.push(select);
    }
    for run in &view.runs {
        if !view.is_merged(run.min_time, run.max_time) {
            sources.rows += run.rows.len() as u64;
            units.push(ScanUnit::Run(run.clone()));
        }
    }
    let slices = view.merge_slices();
    sources.rows += if slices.is_empty() { 0 } else { SELECTIVE_ROWS };
    units.extend(slices.into_iter().map(ScanUnit::Slice));
    if !units.is_empty() {
        let name = format!("s{}", NAMES.fetch_add(1, Ordering::Relaxed));
        sources
            .selects
            .push(format!("SELECT * FROM ArrowStream({})", literal(&name)));
        sources.tables.push((name, reader_of(view, layout, units)));
    }
    Ok(sources)
}

/// Rows that ClickHouse receives as a stream.
enum ScanUnit {
    /// The selected rows of a file.
    File(Arc<FileHandle>),
    Run(SortedRun),
    /// A merged time slice of a window.
    Slice((i64, i64)),
}

/// The condition on times outside the windows that are merged beforehand. It names the file's own column, so that
/// ClickHouse can skip row groups and pages by it.
fn outside_windows(view: &ReadView) -> String {
    let at = |time: i64| format!("fromUnixTimestamp64Nano(toInt64({time}), 'UTC')");
    let mut units = Vec::new();
    if view.files.iter().any(|file| file.min_time < view.time.0) {
        units.push(format!("s.time >= {}", at(view.time.0)));
    }
    if view.files.iter().any(|file| file.max_time > view.time.1) {
        units.push(format!("s.time <= {}", at(view.time.1)));
    }
    for (from, to) in &view.windows {
        units.push(format!(
            "NOT (s.time >= {} AND s.time <= {})",
            at(*from),
            at(*to)
        ));
    }
    if units.is_empty() {
        units.push("1".to_string());
    }
    units.join(" AND ")
}

/// How a file holds the tags and fields of the layout.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct FileColumns {
    /// The columns of the tags; `None` where a field already has the tag's column name.
    tags: Vec<Option<String>>,
    /// Whether each field was dropped after the file was written. Its values may still be there.
    dropped: Vec<bool>,
}

/// Groups files by their columns. A field that existed before a tag of the same name keeps its column.
fn by_columns<'f>(
    view: &ReadView,
    layout: &Layout,
    files: Vec<&'f FileEntry>,
) -> BTreeMap<FileColumns, Vec<&'f FileEntry>> {
    let column = |file: &FileEntry, key: &String| {
        let column = file.tag_column(key);
        let is_field = file.columns.iter().any(|field| field.physical == column);
        (!is_field).then_some(column)
    };
    let mut groups: BTreeMap<FileColumns, Vec<&FileEntry>> = BTreeMap::new();
    for file in files {
        let (tags, fields) = (layout.tags.iter(), layout.fields.iter());
        let columns = FileColumns {
            tags: tags.map(|key| column(file, key)).collect(),
            dropped: fields
                .map(|field| view.has_dropped(file, &field.name))
                .collect(),
        };
        groups.entry(columns).or_default().push(file);
    }
    groups
}

fn select_files(
    view: &ReadView,
    layout: &Layout,
    held: &FileColumns,
    files: &[&FileEntry],
) -> String {
    // The table's name as a prefix keeps columns apart from the short names.
    let mut columns = vec!["toUnixTimestamp64Nano(s.time) AS t".to_string()];
    let mut structure = vec!["`time` DateTime64(9, \'UTC\')".to_string()];
    for (at, (key, column)) in layout.tags.iter().zip(&held.tags).enumerate() {
        let known =
            view.tag_keys.contains(key) || files.iter().any(|file| file.tag_keys.contains(key));
        if let Some(column) = column.as_ref().filter(|_| known) {
            let name = identifier(column);
            structure.push(format!("{name} LowCardinality(String)"));
            columns.push(format!("s.{name} AS g{at}"));
        } else {
            columns.push(format!("toLowCardinality('') AS g{at}"));
        }
    }
    for (at, (field, dropped)) in layout.fields.iter().zip(&held.dropped).enumerate() {
        if *dropped {
            let none = sql_type(field.field_type);
            columns.push(format!("CAST(NULL AS {none}) AS f{at}"));
            continue;
        }
        for (_, physical, column_type) in &field.columns {
            let column = format!("{} {}", identifier(physical), sql_type(*column_type));
            // A column that is read as two types is declared once.
            if !structure.contains(&column) {
                structure.push(column);
            }
        }
        columns.push(format!("{} AS f{at}", field_sql(field)));
    }
    // A list of names must follow a directory. ClickHouse would take a path that begins with a brace as relative, and
    // find nothing.
    let paths: Vec<&str> = files.iter().map(|file| file.path.as_str()).collect();
    let below = match paths.as_slice() {
        [path] => (*path).to_string(),
        paths => format!("{{{}}}", paths.join(",")),
    };
    let path = format!(
        "{}/{below}",
        view.root().to_string_lossy().trim_end_matches('/')
    );
    format!(
        "SELECT {} FROM file({}, Parquet, {}) AS s WHERE {}",
        columns.join(", "),
        literal(&path),
        literal(&structure.join(", ")),
        outside_windows(view)
    )
}

fn field_sql(field: &FieldColumn) -> String {
    let columns: Vec<String> = field
        .columns
        .iter()
        .map(|(_, physical, column_type)| {
            let name = format!("s.{}", identifier(physical));
            if *column_type == field.field_type {
                name
            } else {
                format!("CAST({name} AS {})", sql_type(field.field_type))
            }
        })
        .collect();
    match columns.as_slice() {
        [] => format!("CAST(NULL AS {})", sql_type(field.field_type)),
        [column] => column.clone(),
        columns => format!("coalesce({})", columns.join(", ")),
    }
}

fn sql_type(field_type: FieldType) -> &'static str {
    match field_type {
        FieldType::Float => "Nullable(Float64)",
        FieldType::Integer => "Nullable(Int64)",
        FieldType::Unsigned => "Nullable(UInt64)",
        FieldType::String => "Nullable(String)",
        FieldType::Boolean => "Nullable(Bool)",
    }
}

fn schema_of(layout: &Layout) -> SchemaRef {
    let mut fields = vec![Field::new("t", DataType::Int64, false)];
    for at in 0..layout.tags.len() {
        let dictionary = DataType::Dictionary(Box::new(DataType::Int32), Box::new(DataType::Utf8));
        fields.push(Field::new(format!("g{at}"), dictionary, false));
    }
    for (at, field) in layout.fields.iter().enumerate() {
        fields.push(Field::new(
            format!("f{at}"),
            data_type_of(field.field_type),
            true,
        ));
    }
    Arc::new(Schema::new(fields))
}

fn reader_of(view: &Arc<ReadView>, layout: &Arc<Layout>, units: Vec<ScanUnit>) -> TableReader {
    let schema = schema_of(layout);
    let (of_batches, layout, view) = (schema.clone(), layout.clone(), view.clone());
    let columns = layout.column_ids();
    let batches = units.into_iter().map(move |unit| {
        let fail = |error: StorageError| ArrowError::ExternalError(Box::new(error));
        let (owned, run);
        let rows: &Rows = match unit {
            ScanUnit::Slice(slice) => {
                owned = view.merge_slice(slice, &columns).map_err(fail)?;
                return batch_of(&view, &layout, &of_batches, &owned);
            }
            ScanUnit::File(file) => {
                owned = view.read_file(&file, &columns).map_err(fail)?;
                &owned
            }
            ScanUnit::Run(of_view) => {
                run = of_view;
                match view.part_of_run(&run, view.time, &columns) {
                    Some(unit) => {
                        owned = unit;
                        &owned
                    }
                    None => &run.rows,
                }
            }
        };
        let batch = batch_of(&view, &layout, &of_batches, rows)?;
        outside(&view, rows, batch)
    });
    Box::new(RecordBatchIterator::new(batches, schema))
}

/// Removes the rows outside the view's time range and those in its windows.
fn outside(view: &ReadView, rows: &Rows, batch: RecordBatch) -> Result<RecordBatch, ArrowError> {
    let wanted = |time: i64| {
        time >= view.time.0
            && time <= view.time.1
            && !view
                .windows
                .iter()
                .any(|(from, to)| *from <= time && time <= *to)
    };
    if rows.times.iter().all(|time| wanted(*time)) {
        return Ok(batch);
    }
    let keep = rows.times.iter().map(|time| Some(wanted(*time))).collect();
    filter_record_batch(&batch, &keep)
}

/// Converts rows to a batch with the short names of the layout.
fn batch_of(
    view: &ReadView,
    layout: &Layout,
    schema: &SchemaRef,
    rows: &Rows,
) -> Result<RecordBatch, ArrowError> {
    let mut arrays: Vec<ArrayRef> = vec![Arc::new(Int64Array::from(rows.times.clone()))];
    arrays.extend(tag_arrays(view, layout, rows));
    for field in layout.fields.iter() {
        arrays.push(field_array(field, rows)?);
    }
    RecordBatch::try_new(schema.clone(), arrays)
}

fn tag_arrays(view: &ReadView, layout: &Layout, rows: &Rows) -> Vec<ArrayRef> {
    if layout.tags.is_empty() {
        return Vec::new();
    }
    // Run-length encodes the series, so that the tags of each are looked up once.
    let mut stretches: Vec<(u32, usize)> = Vec::new();
    for series in &rows.series {
        match stretches.last_mut() {
            Some((last, count)) if last == series => *count += 1,
            _ => stretches.push((*series, 1)),
        }
    }
    let mut tags: HashMap<u32, Vec<String>> = HashMap::new();
    view.table.with_series(|all| {
        for (series, _) in &stretches {
            tags.entry(*series).or_insert_with(|| {
                let set = all.tags(*series);
                let value = |key: &String| {
                    let found = set.0.iter().find(|(other, _)| other == key);
                    found.map_or(String::new(), |(_, value)| value.clone())
                };
                layout.tags.iter().map(value).collect()
            });
        }
    });
    (0..layout.tags.len())
        .map(|at| {
            let value = |(series, count): &(u32, usize)| (tags[series][at].as_str(), *count);
            tag_array(stretches.iter().map(value))
        })
        .collect()
}
