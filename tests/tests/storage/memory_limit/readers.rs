//! Each way to read a measurement, with a parser for its responses.

use std::io::{Seek, Write};

use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, TimestampNanosecondType};
use arrow_array::{Array, RecordBatch};
use arrow_ipc::reader::StreamReader;
use arrow_schema::DataType;
use parquet::arrow::arrow_reader::ParquetRecordBatchReader;
use process_tests::Client;
use process_tests::client::url_encode;
use process_tests::protobuf::{bytes_field, decompress, fields, snappy, take_varint, varint};
use serde_json::Value;

use super::load::DATABASE;
use super::shapes::{Digest, SOUGHT_BELOW, SOUGHT_WORD, Selection, Shape, VALUE_FIELD};

/// How the error of a read begins if the node has broken the connection.
pub const BROKEN_RESPONSE: &str = "broken response";
const NANOSECONDS_PER_MS: u64 = 1_000_000;
const DAY_MS: u64 = 86_400_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reader {
    InfluxQl(Selection),
    Flux(Selection),
    Sql(Selection),
    RemoteRead,
    LinesExport,
    ParquetExport,
    IcebergExport,
}

/// The exports of lines and Parquet come last, because they flush the memtables.
pub const READERS: [Reader; 12] = [
    Reader::InfluxQl(Selection::All),
    Reader::InfluxQl(Selection::Search),
    Reader::InfluxQl(Selection::Last),
    Reader::Flux(Selection::All),
    Reader::Flux(Selection::Search),
    Reader::Flux(Selection::Last),
    Reader::Sql(Selection::All),
    Reader::Sql(Selection::Search),
    Reader::RemoteRead,
    Reader::IcebergExport,
    Reader::LinesExport,
    Reader::ParquetExport,
];

impl Reader {
    pub fn selection(self) -> Selection {
        match self {
            Reader::InfluxQl(selection) | Reader::Flux(selection) | Reader::Sql(selection) => {
                selection
            }
            Reader::RemoteRead => Selection::Samples,
            Reader::LinesExport | Reader::ParquetExport | Reader::IcebergExport => Selection::All,
        }
    }

    pub fn can_read(self, shape: Shape) -> bool {
        self != Reader::RemoteRead || shape != Shape::LongTexts
    }

    /// A table of Flux must be in memory as a whole.
    pub fn has_too_large_result(self, shape: Shape) -> bool {
        self == Reader::Flux(Selection::All) && shape != Shape::SparseFields
    }

    /// Reads a measurement that has the fields of `shape`. Returns the values, or the node's error.
    pub fn read(self, client: &Client, measurement: &str, shape: Shape) -> Result<Digest, String> {
        let (method, target, body) = self.request(measurement, shape);
        let headers: &[_] = match self {
            Reader::InfluxQl(_) => &[("Accept", "application/csv")],
            Reader::Flux(_) => &[("Content-Type", "application/vnd.flux")],
            _ => &[],
        };
        let reply = match method {
            "GET" => client.send(method, &target, headers, ()),
            _ => client.send(method, &target, headers, &*body),
        };
        let reply = reply.map_err(|error| format!("{BROKEN_RESPONSE}: {error}"))?;
        if reply.status != 200 {
            return Err(reply.text());
        }

        match self {
            Reader::InfluxQl(_) | Reader::Flux(_) | Reader::Sql(_) => {
                parse_csv(&reply.text(), self.selection())
            }
            Reader::RemoteRead => Ok(parse_samples(&reply.body)),
            Reader::LinesExport => Ok(parse_lines(&reply.text())),
            Reader::ParquetExport => Ok(parse_parquet(&reply.body)),
            Reader::IcebergExport => Ok(parse_day_stream(&reply.body)),
        }
    }

    /// The method, the target and the body.
    fn request(self, measurement: &str, shape: Shape) -> (&'static str, String, Vec<u8>) {
        let get = |target: String| ("GET", target, Vec::new());
        let export = |format: &str| {
            get(format!(
                "/api/v1/export?db={DATABASE}&rp=autogen&measurement={measurement}&{format}"
            ))
        };

        match self {
            Reader::InfluxQl(selection) => {
                let statement = url_encode(&influxql(selection, measurement, shape));
                get(format!("/query?db={DATABASE}&epoch=ms&q={statement}"))
            }
            Reader::Flux(selection) => {
                let script = flux(selection, measurement, shape);
                ("POST", "/api/v2/query".into(), script.into_bytes())
            }
            Reader::Sql(selection) => {
                let statement = url_encode(&sql(selection, measurement, shape));
                get(format!(
                    "/api/v1/sql?db={DATABASE}&format=csv&q={statement}"
                ))
            }
            Reader::RemoteRead => {
                let target = format!("/api/v1/prom/read?db={DATABASE}");
                ("POST", target, remote_read(measurement))
            }
            Reader::LinesExport => export("lponly=true"),
            Reader::ParquetExport => export("format=parquet&timestamps=ns"),
            Reader::IcebergExport => export("format=iceberg_rows&day=0"),
        }
    }
}

fn influxql(selection: Selection, measurement: &str, shape: Shape) -> String {
    let field = shape.sought_field();
    match (selection, shape) {
        (Selection::Search, Shape::LongTexts) => {
            format!("SELECT {field} FROM {measurement} WHERE {field} =~ /{SOUGHT_WORD}/")
        }
        (Selection::Search, _) => {
            format!("SELECT {field} FROM {measurement} WHERE {field} < {SOUGHT_BELOW}")
        }
        (Selection::Last, _) => format!("SELECT last(*) FROM {measurement}"),
        _ => format!("SELECT * FROM {measurement}"),
    }
}

fn flux(selection: Selection, measurement: &str, shape: Shape) -> String {
    let search = |test: String| {
        let field = shape.sought_field();
        format!(r#"|> filter(fn: (r) => r._field == "{field}" and r._value {test})"#)
    };
    let step = match (selection, shape) {
        (Selection::Search, Shape::LongTexts) => search(format!("=~ /{SOUGHT_WORD}/")),
        (Selection::Search, _) => search(format!("< {SOUGHT_BELOW:?}")),
        (Selection::Last, _) => "|> last()".into(),
        _ => String::new(),
    };

    format!(
        r#"from(bucket: "{DATABASE}") |> range(start: 0, stop: 1970-01-02)
            |> filter(fn: (r) => r._measurement == "{measurement}") {step}"#
    )
}

fn sql(selection: Selection, measurement: &str, shape: Shape) -> String {
    let field = shape.sought_field();
    match (selection, shape) {
        (Selection::Search, Shape::LongTexts) => {
            format!("SELECT time, {field} FROM {measurement} WHERE {field} LIKE '%{SOUGHT_WORD}%'")
        }
        (Selection::Search, _) => {
            format!("SELECT time, {field} FROM {measurement} WHERE {field} < {SOUGHT_BELOW}")
        }
        _ => format!("SELECT * FROM {measurement}"),
    }
}

fn remote_read(metric: &str) -> Vec<u8> {
    let matcher = [
        bytes_field(2, b"__name__"),
        bytes_field(3, metric.as_bytes()),
    ];
    let query = [
        vec![2 << 3],
        varint(DAY_MS),
        bytes_field(3, &matcher.concat()),
    ];
    snappy(&bytes_field(1, &query.concat()))
}

/// Takes a number of milliseconds, or a time of the first day.
fn parse_time_ms(text: &str) -> u64 {
    if let Ok(milliseconds) = text.parse() {
        return milliseconds;
    }

    let parts = text["1970-01-01T".len()..].trim_end_matches('Z').split(':');
    let seconds = parts.fold(0.0, |total, part| {
        total * 60.0 + part.parse::<f64>().unwrap()
    });
    (seconds * 1_000.0).round() as u64
}

/// Takes tables with a column for each field, and those of Flux. No value has a comma.
fn parse_csv(text: &str, selection: Selection) -> Result<Digest, String> {
    let mut digest = Digest::default();
    let mut header: Vec<&str> = Vec::new();
    for line in text.lines().filter(|line| !line.is_empty()) {
        let cells: Vec<&str> = line.split(',').map(|cell| cell.trim_matches('"')).collect();
        if cells.contains(&"error") {
            return Err(text[text.len().saturating_sub(500)..].to_string());
        }
        if cells.contains(&"time") || cells.contains(&"_time") {
            header = cells;
            continue;
        }

        let cell = |name: &str| Some(cells[header.iter().position(|other| *other == name)?]);
        let time_ms = match selection {
            Selection::Last => 0,
            _ => parse_time_ms(cell("time").or(cell("_time")).unwrap()),
        };
        if let Some(field) = cell("_field") {
            digest.add(time_ms, field, cell("_value").unwrap());
            continue;
        }
        for (name, value) in header.iter().zip(&cells) {
            if !value.is_empty() && !["name", "tags", "time", "host"].contains(name) {
                digest.add(time_ms, name.trim_start_matches("last_"), value);
            }
        }
    }
    Ok(digest)
}

fn parse_samples(body: &[u8]) -> Digest {
    let response = decompress(body);
    let series = fields(fields(&response, 1)[0], 1);
    assert_eq!(series.len(), 1);

    let mut digest = Digest::default();
    for sample in fields(series[0], 2) {
        // The value and the time each follow a key. The time 0 is left out.
        let value = f64::from_le_bytes(sample[1..9].try_into().unwrap());
        let time_ms = sample
            .get(10..)
            .map_or(0, |mut time| take_varint(&mut time));
        digest.add(time_ms as u64, VALUE_FIELD, &value.to_string());
    }
    digest
}

fn parse_lines(text: &str) -> Digest {
    let mut digest = Digest::default();
    for line in text.lines() {
        let parts: Vec<&str> = line.split(' ').collect();
        let time_ms = parts[2].parse::<u64>().unwrap() / NANOSECONDS_PER_MS;
        for pair in parts[1].split(',') {
            let (field, value) = pair.split_once('=').unwrap();
            digest.add(time_ms, field, value);
        }
    }
    digest
}

fn parse_parquet(body: &[u8]) -> Digest {
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(body).unwrap();
    file.rewind().unwrap();

    let mut digest = Digest::default();
    for batch in ParquetRecordBatchReader::try_new(file, 8_192).unwrap() {
        let batch = batch.unwrap();
        let names: Vec<&str> = batch
            .schema_ref()
            .fields()
            .iter()
            .map(|field| field.name().as_str())
            .collect();
        add_batch(&batch, &names, &mut digest);
    }
    digest
}

fn parse_day_stream(body: &[u8]) -> Digest {
    let batches = StreamReader::try_new(body, None).unwrap();
    let header: Value =
        serde_json::from_str(&batches.schema().metadata()["hyperbytedb.day"]).unwrap();
    let columns = header["columns"].as_array().unwrap();
    let names: Vec<&str> = columns
        .iter()
        .map(|column| column["name"].as_str().unwrap())
        .collect();

    let mut digest = Digest::default();
    for batch in batches {
        add_batch(&batch.unwrap(), &names, &mut digest);
    }
    digest
}

/// The first columns are the time and the tag.
fn add_batch(batch: &RecordBatch, names: &[&str], digest: &mut Digest) {
    assert_eq!(names[..2], ["time", "host"]);
    let times = batch.column(0).as_primitive::<TimestampNanosecondType>();

    for (field, values) in names.iter().zip(batch.columns()).skip(2) {
        for row in (0..values.len()).filter(|row| values.is_valid(*row)) {
            let value = match values.data_type() {
                DataType::Float64 => values.as_primitive::<Float64Type>().value(row).to_string(),
                _ => values.as_string::<i32>().value(row).to_string(),
            };
            digest.add(times.value(row) as u64 / NANOSECONDS_PER_MS, field, &value);
        }
    }
}
