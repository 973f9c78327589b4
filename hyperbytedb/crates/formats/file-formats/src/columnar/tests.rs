//! Tests files that Arrow's writers make. The tests of the command have those of other programs.

use std::collections::HashMap;
use std::io::Write;
use std::sync::Arc;

use arrow_array::types::Int8Type;
use arrow_array::{
    ArrayRef, BooleanArray, Date32Array, Decimal128Array, DictionaryArray, Float64Array,
    Int64Array, ListArray, StringArray, TimestampNanosecondArray, TimestampSecondArray, UInt8Array,
};
use arrow_ipc::CompressionType;
use arrow_ipc::writer::{FileWriter, IpcWriteOptions, StreamWriter};
use parquet::arrow::ArrowWriter;
use points::FieldType;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::*;

fn batch(columns: Vec<(&str, ArrayRef)>) -> RecordBatch {
    RecordBatch::try_from_iter(columns).unwrap()
}

/// The batch as Parquet, as a compressed Arrow file and as an Arrow stream.
fn encodings(batch: &RecordBatch) -> [Vec<u8>; 3] {
    let mut parquet = ArrowWriter::try_new(Vec::new(), batch.schema(), None).unwrap();
    let options = IpcWriteOptions::default()
        .try_with_compression(Some(CompressionType::LZ4_FRAME))
        .unwrap();
    let mut file = FileWriter::try_new_with_options(Vec::new(), &batch.schema(), options).unwrap();
    let mut stream = StreamWriter::try_new(Vec::new(), &batch.schema()).unwrap();
    parquet.write(batch).unwrap();
    file.write(batch).unwrap();
    stream.write(batch).unwrap();
    [
        parquet.into_inner().unwrap(),
        file.into_inner().unwrap(),
        stream.into_inner().unwrap(),
    ]
}

/// The points as line protocol, and a comment for each rejected row.
fn read_lines(bytes: &[u8], options: &CsvOptions) -> Result<String, ColumnarError> {
    let mut file = tempfile::tempfile()?;
    file.write_all(bytes)?;

    let mut lines = Vec::new();
    for rows in ColumnarFile::open(file, options)?.read()? {
        let rows = rows?;
        for table in rows.tables.iter().flat_map(split_series) {
            for row in 0..table.rows() {
                let _unprintable = table.write_row(row, &mut lines);
                lines.push(b'\n');
            }
        }
        for (row, error) in rows.rejected {
            writeln!(lines, "# {row}: {error}")?;
        }
    }
    Ok(String::from_utf8_lossy(&lines).into_owned())
}

/// The lines or the refusal, which must be the same in all formats.
fn import(batch: &RecordBatch, options: &CsvOptions) -> String {
    let results = encodings(batch)
        .map(|bytes| read_lines(&bytes, options).unwrap_or_else(|error| error.to_string()));
    assert!(
        results.iter().all(|result| *result == results[0]),
        "{results:?}"
    );
    results[0].clone()
}

fn with_tags(tags: &[&str]) -> CsvOptions {
    CsvOptions {
        measurement: Some("m".to_string()),
        tags: Some(tags.iter().map(ToString::to_string).collect()),
        ..CsvOptions::default()
    }
}

fn with_type(field_type: FieldType) -> CsvOptions {
    CsvOptions {
        types: vec![("v".to_string(), field_type)],
        ..with_tags(&[])
    }
}

fn with_field(values: impl arrow_array::Array + 'static) -> RecordBatch {
    let times = TimestampNanosecondArray::from_iter_values(1..=values.len() as i64);
    batch(vec![("time", Arc::new(times)), ("v", Arc::new(values))])
}

fn mixed_batch() -> RecordBatch {
    let hosts: DictionaryArray<Int8Type> = [Some("a"), None, Some("a"), Some("b"), Some("b")]
        .into_iter()
        .collect();
    batch(vec![
        (
            "at",
            Arc::new(TimestampNanosecondArray::from(vec![
                Some(1),
                Some(2),
                Some(3),
                Some(4),
                None,
            ])),
        ),
        ("host", Arc::new(hosts)),
        (
            "f",
            Arc::new(Float64Array::from(vec![
                Some(1.5),
                Some(f64::NAN),
                None,
                Some(f64::NAN),
                Some(1.0),
            ])),
        ),
        (
            "n",
            Arc::new(UInt8Array::from(vec![Some(7), None, None, None, None])),
        ),
        (
            "s",
            Arc::new(StringArray::from(vec![
                Some("1.10"),
                Some(""),
                None,
                None,
                None,
            ])),
        ),
        (
            "b",
            Arc::new(BooleanArray::from(vec![None, None, Some(true), None, None])),
        ),
    ])
}

#[test]
fn columns_keep_their_types_and_missing_values_are_left_out() {
    assert_eq!(
        import(&mixed_batch(), &with_tags(&["host", "site=x"])),
        "m,host=a,site=x f=1.5,n=7i,s=\"1.10\" 1\nm,host=a,site=x b=true 3\nm,site=x s=\"\" 2\n\
         # 5: the time, or a part of it, is missing\n"
    );
}

#[test]
fn random_rows_of_many_batches_give_the_points_of_a_plain_model() {
    let mut rng = StdRng::seed_from_u64(1);
    let rows: Vec<(u8, u8, Option<i64>)> = (0..70_000)
        .map(|_| {
            (
                rng.random_range(0..5),
                rng.random_range(0..3),
                rng.random_bool(0.9).then(|| rng.random()),
            )
        })
        .collect();
    let batch = batch(vec![
        (
            "time",
            Arc::new(TimestampNanosecondArray::from_iter_values(
                0..rows.len() as i64,
            )),
        ),
        (
            "id",
            Arc::new(UInt8Array::from_iter_values(rows.iter().map(|row| row.0))),
        ),
        (
            "kind",
            Arc::new(StringArray::from_iter_values(
                rows.iter().map(|row| format!("k{}", row.1)),
            )),
        ),
        (
            "v",
            Arc::new(rows.iter().map(|row| row.2).collect::<Int64Array>()),
        ),
    ]);
    let options = CsvOptions {
        measurement: None,
        measurement_column: Some("kind".to_string()),
        ..with_tags(&["id"])
    };

    let lines = read_lines(&encodings(&batch)[0], &options).unwrap();

    let expected = rows
        .iter()
        .enumerate()
        .filter_map(|(time, (id, kind, v))| Some(format!("k{kind},id={id} v={}i {time}", (*v)?)));
    let mut expected: Vec<String> = expected.collect();
    let mut actual: Vec<&str> = lines.lines().collect();
    expected.sort_unstable();
    actual.sort_unstable();
    assert!(actual == expected);
}

#[test]
fn value_that_a_field_would_change_is_refused_and_its_option_stores_it() {
    let decimals = |value: i128| {
        Decimal128Array::from(vec![value])
            .with_precision_and_scale(38, 18)
            .unwrap()
    };
    let list = ListArray::from_iter_primitive::<Int8Type, _, _>([Some([Some(1)])]);

    for (batch, options, expected) in [
        (
            with_field(Float64Array::from(vec![1.0, f64::INFINITY])),
            with_tags(&[]),
            "row 2 has inf",
        ),
        (
            with_field(Float64Array::from(vec![1.5])),
            with_type(FieldType::Integer),
            "is no whole number",
        ),
        (
            with_field(Float64Array::from(vec![2.0, f64::NAN])),
            with_type(FieldType::Integer),
            "m v=2i 1\n",
        ),
        (
            with_field(Int64Array::from(vec![-1])),
            with_type(FieldType::Unsigned),
            "cannot be converted",
        ),
        (
            with_field(decimals(21_500_000_000_000_000_000)),
            with_tags(&[]),
            "m v=21.5 1\n",
        ),
        (
            with_field(decimals(1_000_000_000_000_000_001)),
            with_tags(&[]),
            "--types 'v=string' to keep it",
        ),
        (
            with_field(decimals(1_000_000_000_000_000_001)),
            with_type(FieldType::String),
            "\"1.000000000000000001\"",
        ),
        (
            with_field(Date32Array::from(vec![3])),
            with_tags(&[]),
            "--types 'v=integer', or --ignore 'v'",
        ),
        (
            with_field(Date32Array::from(vec![3])),
            with_type(FieldType::Integer),
            "m v=3i 1\n",
        ),
        (with_field(list), with_tags(&[]), "use --ignore 'v'"),
    ] {
        let result =
            read_lines(&encodings(&batch)[0], &options).unwrap_or_else(|error| error.to_string());
        assert!(result.contains(expected), "{expected}: {result}");
    }
}

#[test]
fn zone_applies_only_to_local_times_and_the_order_of_rows_settles_a_repeated_hour() {
    // 2025-10-26T00:00:00Z, the first 02:00 in Berlin.
    const START: i64 = 1_761_436_800;
    let local =
        TimestampSecondArray::from_iter_values([1, 2, 2, 3].map(|hour| START + hour * 3600));
    let hours = |times: TimestampSecondArray| {
        let batch = batch(vec![
            ("time", Arc::new(times)),
            ("v", Arc::new(UInt8Array::from(vec![1; 4]))),
        ]);
        let options = CsvOptions {
            zone: Some("Europe/Berlin".to_string()),
            ..with_tags(&[])
        };
        let hour = |line: &str| {
            (line.rsplit(' ').next().unwrap().parse::<i64>().unwrap() / 1_000_000_000 - START)
                / 3600
        };
        import(&batch, &options)
            .lines()
            .map(hour)
            .collect::<Vec<i64>>()
    };

    assert_eq!(hours(local.clone()), [-1, 0, 1, 2]);
    assert_eq!(hours(local.with_timezone("America/Lima")), [1, 2, 2, 3]);
}

#[test]
fn unclear_roles_and_a_data_file_of_a_node_are_refused_with_what_to_do() {
    let numbers = || Arc::new(Int64Array::from(vec![5])) as ArrayRef;
    let dates = || Arc::new(Date32Array::from(vec![5])) as ArrayRef;
    let data_file = with_field(UInt8Array::from(vec![1]));
    let metadata = HashMap::from([("hyperbytedb.columns".to_string(), String::new())]);
    let schema = Arc::new(data_file.schema().as_ref().clone().with_metadata(metadata));
    let options = CsvOptions {
        tags: None,
        ..with_tags(&[])
    };

    for (batch, advice) in [
        (mixed_batch(), "or --tags 'host'"),
        (
            batch(vec![("time", numbers()), ("installed", dates())]),
            "--time 'time' or --time 'installed'",
        ),
        (
            batch(vec![("at (Europe/Berlin)", dates()), ("v", numbers())]),
            "--timezone 'Europe/Berlin'",
        ),
        (
            batch(vec![
                ("date", Arc::new(StringArray::from(vec!["01/03/26"]))),
                ("v", numbers()),
            ]),
            "cannot read",
        ),
        (
            batch(vec![("time", numbers()), ("v", numbers())]),
            "use --precision s",
        ),
        (
            batch(vec![("a", dates()), ("b", dates())]),
            "--time 'a' or --time 'b'",
        ),
        (batch(vec![("a", numbers())]), "use --time"),
        (data_file.with_schema(schema).unwrap(), "restore --merge"),
    ] {
        let message = import(&batch, &options);
        assert!(message.contains(advice), "{message}");
    }
}

#[test]
fn file_with_a_changed_byte_or_without_its_end_is_read_or_refused_without_an_abort() {
    // The libraries' panics are caught, and their backtraces would take most of the time.
    std::panic::set_hook(Box::new(|_| {}));
    let options = with_tags(&["host"]);
    for bytes in encodings(&mixed_batch()) {
        let half = read_lines(&bytes[..bytes.len() / 2], &options);
        assert!(matches!(half, Err(ColumnarError::Damaged(_))), "{half:?}");

        for position in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[position] ^= 0x70;
            let _outcome = read_lines(&changed, &options);
        }
    }
}
