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
    FileEntry, FileHandle, ReadView, Rows, SortedRun, StorageError, TimeSpan, arrow_type, tag_array,
};

use crate::read::cost::MAX_STREAMED_FILE_ROWS;
use crate::read::field::field_array;
use crate::read::layout::{ColumnLayout, FieldColumn};

/// `SELECT` statements whose union is the input of the query, and the Arrow tables that they refer to.
pub struct ScanSources {
    pub selects: Vec<String>,
    pub tables: Vec<(String, TableReader)>,
    /// The approximate number of rows in all sources.
    pub rows: u64,
}

/// Each use of a stream needs a unique name.
static NEXT_STREAM_ID: AtomicU64 = AtomicU64::new(0);

/// Collects all sources of the view.
///
/// # Errors
/// When a file is missing or corrupt.
pub fn collect_sources(
    view: &Arc<ReadView>,
    layout: &Arc<ColumnLayout>,
) -> Result<ScanSources, StorageError> {
    let mut sources = ScanSources {
        selects: Vec::new(),
        tables: Vec::new(),
        rows: 0,
    };
    let mut scanned_files: Vec<&FileEntry> = Vec::new();
    let mut units: Vec<StreamedUnit> = Vec::new();
    for file in &view.files {
        if view.is_merged(file.min_time, file.max_time) {
            continue;
        }
        // ClickHouse silently skips missing files in a list.
        view.ensure_local(file)?;
        let rows = view.selected_rows(file)?;
        sources.rows += rows;
        match rows {
            0 => {}
            rows if view.selection().is_some() && rows <= MAX_STREAMED_FILE_ROWS => {
                units.push(StreamedUnit::File(file.clone()));
            }
            _ => scanned_files.push(file),
        }
    }
    for (columns, files) in group_by_columns(view, layout, scanned_files) {
        let select = select_files(view, layout, &columns, &files);
        sources.selects.push(select);
    }
    for run in &view.runs {
        if !view.is_merged(run.min_time, run.max_time) {
            sources.rows += run.rows.len() as u64;
            units.push(StreamedUnit::Run(run.clone()));
        }
    }
    let slices = view.merge_slices();
    sources.rows += if slices.is_empty() {
        0
    } else {
        MAX_STREAMED_FILE_ROWS
    };
    units.extend(slices.into_iter().map(StreamedUnit::Slice));
    if !units.is_empty() {
        let name = format!("s{}", NEXT_STREAM_ID.fetch_add(1, Ordering::Relaxed));
        sources
            .selects
            .push(format!("SELECT * FROM ArrowStream({})", literal(&name)));
        sources
            .tables
            .push((name, stream_reader(view, layout, units)));
    }
    Ok(sources)
}

/// Rows that ClickHouse receives as a stream.
enum StreamedUnit {
    /// The selected rows of a file.
    File(Arc<FileHandle>),
    Run(SortedRun),
    /// A time slice of a merge window. Its rows are merged before they are streamed.
    Slice(TimeSpan),
}

/// The SQL condition that selects the view's time range minus its merge windows. It refers to the file's own time
/// column, so that ClickHouse can use it to skip row groups and pages.
fn time_condition_sql(view: &ReadView) -> String {
    let time_sql = |time: i64| format!("fromUnixTimestamp64Nano(toInt64({time}), 'UTC')");
    let mut conditions = Vec::new();
    if view
        .files
        .iter()
        .any(|file| file.min_time < view.time.first)
    {
        conditions.push(format!("s.time >= {}", time_sql(view.time.first)));
    }
    if view.files.iter().any(|file| file.max_time > view.time.last) {
        conditions.push(format!("s.time <= {}", time_sql(view.time.last)));
    }
    for window in &view.windows {
        conditions.push(format!(
            "NOT (s.time >= {} AND s.time <= {})",
            time_sql(window.first),
            time_sql(window.last)
        ));
    }
    if conditions.is_empty() {
        conditions.push("1".to_string());
    }
    conditions.join(" AND ")
}

/// How the tags and fields of the layout are stored in a file.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct FileColumns {
    /// The column name of each tag; `None` if a field uses that name in the file.
    tags: Vec<Option<String>>,
    /// Whether each field was dropped after the file was written. Its values may still be there.
    dropped: Vec<bool>,
}

/// Groups files that store the requested tags and fields in the same way. If a field existed before a tag with the same
/// name, the column of that name holds the field.
fn group_by_columns<'f>(
    view: &ReadView,
    layout: &ColumnLayout,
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
                .map(|field| view.is_field_dropped(file, &field.name))
                .collect(),
        };
        groups.entry(columns).or_default().push(file);
    }
    groups
}

fn select_files(
    view: &ReadView,
    layout: &ColumnLayout,
    file_columns: &FileColumns,
    files: &[&FileEntry],
) -> String {
    // Qualifying columns with the table alias keeps them from clashing with the column aliases.
    let mut columns = vec!["toUnixTimestamp64Nano(s.time) AS t".to_string()];
    let mut structure = vec!["`time` DateTime64(9, \'UTC\')".to_string()];
    for (index, (key, column)) in layout.tags.iter().zip(&file_columns.tags).enumerate() {
        let tag_exists =
            view.tag_keys.contains(key) || files.iter().any(|file| file.tag_keys.contains(key));
        if let Some(column) = column.as_ref().filter(|_| tag_exists) {
            let name = identifier(column);
            structure.push(format!("{name} LowCardinality(String)"));
            columns.push(format!("s.{name} AS g{index}"));
        } else {
            columns.push(format!("toLowCardinality('') AS g{index}"));
        }
    }
    for (index, (field, dropped)) in layout.fields.iter().zip(&file_columns.dropped).enumerate() {
        if *dropped {
            let null_type = sql_type(field.field_type);
            columns.push(format!("CAST(NULL AS {null_type}) AS f{index}"));
            continue;
        }
        for (_, physical, column_type) in &field.columns {
            let column = format!("{} {}", identifier(physical), sql_type(*column_type));
            // A column that is read as two types is declared once.
            if !structure.contains(&column) {
                structure.push(column);
            }
        }
        columns.push(format!("{} AS f{index}", field_sql(field)));
    }
    // A list of file names must follow a directory. ClickHouse treats a path that begins with a brace as relative, and
    // would find nothing.
    let paths: Vec<&str> = files.iter().map(|file| file.path.as_str()).collect();
    let relative_paths = match paths.as_slice() {
        [path] => (*path).to_string(),
        paths => format!("{{{}}}", paths.join(",")),
    };
    let path = format!(
        "{}/{relative_paths}",
        view.data_dir().to_string_lossy().trim_end_matches('/')
    );
    format!(
        "SELECT {} FROM file({}, Parquet, {}) AS s WHERE {}",
        columns.join(", "),
        literal(&path),
        literal(&structure.join(", ")),
        time_condition_sql(view)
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

fn stream_schema(layout: &ColumnLayout) -> SchemaRef {
    let mut fields = vec![Field::new("t", DataType::Int64, false)];
    for index in 0..layout.tags.len() {
        let dictionary = DataType::Dictionary(Box::new(DataType::Int32), Box::new(DataType::Utf8));
        fields.push(Field::new(format!("g{index}"), dictionary, false));
    }
    for (index, field) in layout.fields.iter().enumerate() {
        fields.push(Field::new(
            format!("f{index}"),
            arrow_type(field.field_type),
            true,
        ));
    }
    Arc::new(Schema::new(fields))
}

fn stream_reader(
    view: &Arc<ReadView>,
    layout: &Arc<ColumnLayout>,
    units: Vec<StreamedUnit>,
) -> TableReader {
    let schema = stream_schema(layout);
    let (batch_schema, layout, view) = (schema.clone(), layout.clone(), view.clone());
    let columns = layout.column_ids();
    let batches = units.into_iter().map(move |unit| {
        let to_error = |error: StorageError| ArrowError::ExternalError(Box::new(error));
        let (owned, run);
        let rows: &Rows = match unit {
            StreamedUnit::Slice(slice) => {
                owned = view.merge_slice(slice, &columns).map_err(to_error)?;
                return rows_to_batch(&view, &layout, &batch_schema, &owned);
            }
            StreamedUnit::File(file) => {
                owned = view.read_file(&file, &columns).map_err(to_error)?;
                &owned
            }
            StreamedUnit::Run(view_run) => {
                run = view_run;
                match view.slice_run(&run, view.time, &columns) {
                    Some(sliced) => {
                        owned = sliced;
                        &owned
                    }
                    None => &run.rows,
                }
            }
        };
        let batch = rows_to_batch(&view, &layout, &batch_schema, rows)?;
        filter_by_time(&view, rows, batch)
    });
    Box::new(RecordBatchIterator::new(batches, schema))
}

/// Removes the rows outside the view's time range and those in its merge windows.
fn filter_by_time(
    view: &ReadView,
    rows: &Rows,
    batch: RecordBatch,
) -> Result<RecordBatch, ArrowError> {
    let is_selected = |time: i64| {
        view.time.contains(time) && !view.windows.iter().any(|window| window.contains(time))
    };
    if rows.times.iter().all(|time| is_selected(*time)) {
        return Ok(batch);
    }
    let keep = rows
        .times
        .iter()
        .map(|time| Some(is_selected(*time)))
        .collect();
    filter_record_batch(&batch, &keep)
}

/// Converts rows to a batch with the column aliases of the layout.
fn rows_to_batch(
    view: &ReadView,
    layout: &ColumnLayout,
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

fn tag_arrays(view: &ReadView, layout: &ColumnLayout, rows: &Rows) -> Vec<ArrayRef> {
    if layout.tags.is_empty() {
        return Vec::new();
    }
    // Run-length encodes the series, so that the tags of each are looked up once.
    let mut series_runs: Vec<(u32, usize)> = Vec::new();
    for series in &rows.series {
        match series_runs.last_mut() {
            Some((last, count)) if last == series => *count += 1,
            _ => series_runs.push((*series, 1)),
        }
    }
    let mut tags: HashMap<u32, Vec<String>> = HashMap::new();
    view.table.with_series(|series_index| {
        for (series, _) in &series_runs {
            tags.entry(*series).or_insert_with(|| {
                let set = series_index.tags(*series);
                let value = |key: &String| {
                    let tag = set.0.iter().find(|(other, _)| other == key);
                    tag.map_or(String::new(), |(_, value)| value.clone())
                };
                layout.tags.iter().map(value).collect()
            });
        }
    });
    (0..layout.tags.len())
        .map(|index| {
            let value = |(series, count): &(u32, usize)| (tags[series][index].as_str(), *count);
            tag_array(series_runs.iter().map(value))
        })
        .collect()
}
