//! Encodes the Avro files of a snapshot: one manifest with all data files, and the manifest list that names it.
//!
//! The schemas and their field ids are those of the Iceberg specification, without the optional fields we do not fill.

use apache_avro::types::Value;
use apache_avro::{Codec, DeflateSettings, Schema, Writer};
use serde_json::json;

use crate::Result;
use crate::columns::TIME_ID;
use crate::metadata::TableSchema;
use crate::state::{DataFile, SnapshotId};

const STATUS_EXISTING: i32 = 0;
const STATUS_ADDED: i32 = 1;
const CONTENT_DATA: i32 = 0;

/// The data files of a snapshot.
pub struct SnapshotFiles<'a> {
    /// The absolute location of the table.
    pub location: &'a str,
    pub snapshot: SnapshotId,
    pub files: Vec<&'a DataFile>,
}

impl SnapshotFiles<'_> {
    pub fn encode_manifest(&self, schema: &TableSchema) -> Result<Vec<u8>> {
        let metadata = [
            ("schema", serde_json::to_string(schema)?),
            ("schema-id", schema.schema_id.to_string()),
            ("partition-spec", "[]".to_string()),
            ("partition-spec-id", "0".to_string()),
            ("content", "data".to_string()),
        ];
        let entries = self.files.iter().map(|file| self.manifest_entry(file));
        encode(&manifest_schema()?, &metadata, entries)
    }

    /// `manifest` is the path and the length of the manifest. A snapshot without files has none.
    pub fn encode_manifest_list(
        &self,
        manifest: Option<(&str, usize)>,
        parent_id: Option<i64>,
    ) -> Result<Vec<u8>> {
        let parent_id = parent_id.map_or("null".to_string(), |id| id.to_string());
        let metadata = [
            ("snapshot-id", self.snapshot.id.to_string()),
            ("parent-snapshot-id", parent_id),
            ("sequence-number", self.snapshot.sequence_number.to_string()),
        ];
        let entry = manifest.map(|(path, bytes)| self.list_entry(path, bytes));
        encode(&list_schema()?, &metadata, entry.into_iter())
    }

    fn manifest_entry(&self, file: &DataFile) -> Value {
        let time_map = |value| {
            let entry = record([("key", Value::Int(TIME_ID)), ("value", value)]);
            present(Value::Array(vec![entry]))
        };
        let bound = |time_us: i64| time_map(Value::Bytes(time_us.to_le_bytes().to_vec()));
        let data_file = record([
            ("content", Value::Int(CONTENT_DATA)),
            ("file_path", self.absolute(&file.path)),
            ("file_format", "PARQUET".into()),
            ("partition", record([])),
            ("record_count", long(file.content.rows)),
            ("file_size_in_bytes", long(file.bytes)),
            ("value_counts", time_map(long(file.content.rows))),
            ("null_value_counts", time_map(long(0))),
            ("lower_bounds", bound(file.content.min_time_us)),
            ("upper_bounds", bound(file.content.max_time_us)),
        ]);
        let is_added = file.added_in == self.snapshot;
        let status = if is_added {
            STATUS_ADDED
        } else {
            STATUS_EXISTING
        };
        let sequence_number = present(long(file.added_in.sequence_number));
        record([
            ("status", Value::Int(status)),
            ("snapshot_id", present(Value::Long(file.added_in.id))),
            ("sequence_number", sequence_number.clone()),
            ("file_sequence_number", sequence_number),
            ("data_file", data_file),
        ])
    }

    fn list_entry(&self, path: &str, bytes: usize) -> Value {
        let files = self.files.iter().copied();
        let (added, existing): (Vec<_>, Vec<_>) =
            files.partition(|file| file.added_in == self.snapshot);
        let count = |files: &[&DataFile]| Value::Int(files.len().try_into().unwrap_or(i32::MAX));
        let rows = |files: &[&DataFile]| long(files.iter().map(|file| file.content.rows).sum());
        let sequence_numbers = self.files.iter().map(|file| file.added_in.sequence_number);
        let min_sequence_number = sequence_numbers.fold(self.snapshot.sequence_number, u64::min);
        record([
            ("manifest_path", self.absolute(path)),
            ("manifest_length", long(bytes as u64)),
            ("partition_spec_id", Value::Int(0)),
            ("content", Value::Int(CONTENT_DATA)),
            ("sequence_number", long(self.snapshot.sequence_number)),
            ("min_sequence_number", long(min_sequence_number)),
            ("added_snapshot_id", Value::Long(self.snapshot.id)),
            ("added_files_count", count(&added)),
            ("existing_files_count", count(&existing)),
            ("deleted_files_count", count(&[])),
            ("added_rows_count", rows(&added)),
            ("existing_rows_count", rows(&existing)),
            ("deleted_rows_count", rows(&[])),
            ("partitions", present(Value::Array(Vec::new()))),
        ])
    }

    fn absolute(&self, path: &str) -> Value {
        format!("{}/{path}", self.location).into()
    }
}

fn encode(
    schema: &Schema,
    metadata: &[(&str, String)],
    records: impl Iterator<Item = Value>,
) -> Result<Vec<u8>> {
    // Without compression the library omits the codec from the header, and pyiceberg then assumes gzip.
    let codec = Codec::Deflate(DeflateSettings::default());
    let mut writer = Writer::with_codec(schema, Vec::new(), codec)?;
    writer.add_user_metadata("format-version".to_string(), "2")?;
    for (key, value) in metadata {
        writer.add_user_metadata(key.to_string(), value)?;
    }
    for record in records {
        writer.append_value(record)?;
    }
    Ok(writer.into_inner()?)
}

fn record<const N: usize>(fields: [(&str, Value); N]) -> Value {
    let fields = fields.map(|(name, value)| (name.to_string(), value));
    Value::Record(fields.into())
}

fn long(number: u64) -> Value {
    Value::Long(number.cast_signed())
}

/// The value of an optional field.
fn present(value: Value) -> Value {
    Value::Union(1, Box::new(value))
}

fn required(id: u32, name: &str, field_type: impl Into<serde_json::Value>) -> serde_json::Value {
    json!({"name": name, "type": field_type.into(), "field-id": id})
}

fn optional(id: u32, name: &str, field_type: impl Into<serde_json::Value>) -> serde_json::Value {
    json!({"name": name, "type": ["null", field_type.into()], "default": null, "field-id": id})
}

fn record_type(name: &str, fields: &[serde_json::Value]) -> serde_json::Value {
    json!({"type": "record", "name": name, "fields": fields})
}

/// Avro's maps have string keys, so Iceberg stores a map by column id as a marked array. See [`mark_maps`].
fn column_map(key_id: u32, value_id: u32, value_type: &str) -> serde_json::Value {
    let fields = [
        required(key_id, "key", "int"),
        required(value_id, "value", value_type),
    ];
    json!({"type": "array", "items": record_type(&format!("k{key_id}_v{value_id}"), &fields)})
}

/// Marks all arrays as maps. This cannot be done in JSON, because the parser drops logical types that it does not know.
fn mark_maps(schema: &mut Schema) -> Result<()> {
    match schema {
        Schema::Array(array) => drop(array.attributes.insert("logicalType".into(), "map".into())),
        Schema::Record(record) => {
            let mut fields = record.fields.iter_mut();
            fields.try_for_each(|field| mark_maps(&mut field.schema))?;
        }
        Schema::Union(union) => {
            let mut variants = union.variants().to_vec();
            variants.iter_mut().try_for_each(mark_maps)?;
            *union = apache_avro::schema::UnionSchema::new(variants)?;
        }
        _ => {}
    }
    Ok(())
}

fn manifest_schema() -> Result<Schema> {
    let data_file = [
        required(134, "content", "int"),
        required(100, "file_path", "string"),
        required(101, "file_format", "string"),
        required(102, "partition", record_type("r102", &[])),
        required(103, "record_count", "long"),
        required(104, "file_size_in_bytes", "long"),
        optional(109, "value_counts", column_map(119, 120, "long")),
        optional(110, "null_value_counts", column_map(121, 122, "long")),
        optional(125, "lower_bounds", column_map(126, 127, "bytes")),
        optional(128, "upper_bounds", column_map(129, 130, "bytes")),
    ];
    let entry = [
        required(0, "status", "int"),
        optional(1, "snapshot_id", "long"),
        optional(3, "sequence_number", "long"),
        optional(4, "file_sequence_number", "long"),
        required(2, "data_file", record_type("r2", &data_file)),
    ];
    let mut schema = Schema::parse_str(&record_type("manifest_entry", &entry).to_string())?;
    mark_maps(&mut schema)?;
    Ok(schema)
}

fn list_schema() -> Result<Schema> {
    let summary = [
        required(509, "contains_null", "boolean"),
        optional(518, "contains_nan", "boolean"),
        optional(510, "lower_bound", "bytes"),
        optional(511, "upper_bound", "bytes"),
    ];
    let summaries =
        json!({"type": "array", "items": record_type("r508", &summary), "element-id": 508});
    let fields = [
        required(500, "manifest_path", "string"),
        required(501, "manifest_length", "long"),
        required(502, "partition_spec_id", "int"),
        required(517, "content", "int"),
        required(515, "sequence_number", "long"),
        required(516, "min_sequence_number", "long"),
        required(503, "added_snapshot_id", "long"),
        required(504, "added_files_count", "int"),
        required(505, "existing_files_count", "int"),
        required(506, "deleted_files_count", "int"),
        required(512, "added_rows_count", "long"),
        required(513, "existing_rows_count", "long"),
        required(514, "deleted_rows_count", "long"),
        optional(507, "partitions", summaries),
    ];
    let schema = record_type("manifest_file", &fields);
    Ok(Schema::parse_str(&schema.to_string())?)
}
