use super::*;
use crate::batch::{FieldColumn, Table, TagSet, Values};
use crate::line_protocol::{DecodeOptions, decode as decode_lines};
use proptest::prelude::*;

/// A value to encode as MessagePack.
#[derive(Debug, Clone)]
enum MsgpackValue {
    Nil,
    Boolean(bool),
    Integer(i64),
    Float(f64),
    Text(String),
    Bytes(Vec<u8>),
    Array(Vec<MsgpackValue>),
    Map(Vec<(&'static str, MsgpackValue)>),
}

fn write_value(out: &mut Vec<u8>, value: &MsgpackValue) {
    match value {
        MsgpackValue::Nil => out.push(0xc0),
        MsgpackValue::Boolean(value) => out.push(0xc2 + u8::from(*value)),
        MsgpackValue::Integer(value) => {
            out.push(0xd3);
            out.extend(value.to_be_bytes());
        }
        MsgpackValue::Float(value) => {
            out.push(0xcb);
            out.extend(value.to_be_bytes());
        }
        MsgpackValue::Text(text) => {
            out.push(0xdb);
            out.extend((text.len() as u32).to_be_bytes());
            out.extend(text.bytes());
        }
        MsgpackValue::Bytes(bytes) => {
            out.push(0xc6);
            out.extend((bytes.len() as u32).to_be_bytes());
            out.extend(bytes);
        }
        MsgpackValue::Array(values) => {
            out.push(0xdd);
            out.extend((values.len() as u32).to_be_bytes());
            values.iter().for_each(|value| write_value(out, value));
        }
        MsgpackValue::Map(pairs) => {
            out.push(0x80 + pairs.len() as u8);
            for (key, value) in pairs {
                write_value(out, &text(key));
                write_value(out, value);
            }
        }
    }
}

fn text(text: &str) -> MsgpackValue {
    MsgpackValue::Text(text.into())
}

fn encode_value(value: &MsgpackValue) -> Vec<u8> {
    let mut out = Vec::new();
    write_value(&mut out, value);
    out
}

fn options() -> ColumnarOptions {
    ColumnarOptions {
        precision: Precision::Second,
        default_time_ns: 5,
        max_points: 10,
        copied_tag_bytes_max: 256 << 20,
        allow_unsigned: true,
        allow_stored_names: false,
    }
}

fn decode_value(value: &MsgpackValue) -> Result<Batch> {
    decode(&encode_value(value), &options())
}

fn integers(values: &[i64]) -> MsgpackValue {
    MsgpackValue::Array(values.iter().copied().map(MsgpackValue::Integer).collect())
}

fn packed(values: &[i64]) -> MsgpackValue {
    MsgpackValue::Bytes(
        values
            .iter()
            .flat_map(|value| value.to_le_bytes())
            .collect(),
    )
}

#[test]
fn single_field_form_decodes_to_table() {
    let batch = decode_value(&MsgpackValue::Map(vec![
        ("measurement", text("cpu")),
        ("tags", MsgpackValue::Map(vec![("host", text("a"))])),
        ("field", text("idle")),
        (
            "values",
            MsgpackValue::Array(vec![MsgpackValue::Float(0.5), MsgpackValue::Integer(2)]),
        ),
        ("timestamps", integers(&[1, 2])),
    ]));
    let table = batch.unwrap().tables.remove(0);
    assert_eq!(table.times, [1_000_000_000, 2_000_000_000]);
    assert_eq!(table.fields[0].values, Values::Float(vec![0.5, 2.0]));
    assert_eq!(table.series, [TagSet(vec![("host".into(), "a".into())])]);
    assert_eq!(table.series_indexes, [0, 0]);
}

/// All forms of columns must give the same rows as line protocol.
#[test]
fn all_column_forms_match_line_protocol() {
    let tag = MsgpackValue::Map(vec![
        ("values", MsgpackValue::Array(vec![text("b"), text("")])),
        ("index", packed(&[0, 1, 0])),
    ]);
    let hosts = MsgpackValue::Array(vec![text("x"), text("x"), text("y")]);
    let valid = MsgpackValue::Map(vec![
        ("type", text("i64")),
        ("data", packed(&[7, 8, 9])),
        ("valid", MsgpackValue::Bytes(vec![0b101])),
    ]);
    let batch = decode_value(&MsgpackValue::Array(vec![MsgpackValue::Map(vec![
        ("measurement", text("m")),
        (
            "tags",
            MsgpackValue::Map(vec![("host", hosts), ("area", tag), ("all", text("1"))]),
        ),
        (
            "fields",
            MsgpackValue::Map(vec![
                ("i", valid),
                (
                    "s",
                    MsgpackValue::Array(vec![MsgpackValue::Nil, text("t"), text("")]),
                ),
                (
                    "b",
                    MsgpackValue::Array([true, false, true].map(MsgpackValue::Boolean).to_vec()),
                ),
            ]),
        ),
        ("timestamps", packed(&[1, 2, 3])),
    ])]));
    let lines = "m,all=1,area=b,host=x i=7i,b=true 1\n\
                 m,all=1,host=x s=\"t\",b=false 2\n\
                 m,all=1,area=b,host=y i=9i,s=\"\",b=true 3";
    let expected = decode_lines(
        lines.as_bytes(),
        &DecodeOptions {
            precision: Precision::Second,
            ..DecodeOptions::default()
        },
    );
    let rows = |batch: Batch| {
        let mut rows = Vec::new();
        for table in batch.tables {
            for row in 0..table.rows() {
                let series = &table.series[table.series_indexes[row] as usize];
                let mut fields: Vec<String> = Vec::new();
                for field in table.fields.iter().filter(|field| field.is_present(row)) {
                    let value = match &field.values {
                        Values::Float(values) => format!("{:?}", values[row]),
                        Values::Integer(values) => format!("{}i", values[row]),
                        Values::Unsigned(values) => format!("{}u", values[row]),
                        Values::Boolean(values) => values[row].to_string(),
                        Values::String(values) => format!("{:?}", values.get(row)),
                    };
                    fields.push(format!("{}={value}", field.name));
                }
                fields.sort();
                rows.push((series.clone(), table.times[row], fields));
            }
        }
        rows.sort();
        rows
    };
    assert_eq!(rows(batch.unwrap()), rows(expected.batch));
}

#[test]
fn row_format_accepts_typed_values() {
    let point = |value: MsgpackValue, time: MsgpackValue| {
        MsgpackValue::Map(vec![
            ("measurement", text("m x")),
            (
                "tags",
                MsgpackValue::Map(vec![("b", text("2")), ("a", text("1"))]),
            ),
            ("fields", MsgpackValue::Map(vec![("v", value)])),
            ("timestamp", time),
        ])
    };
    let typed = MsgpackValue::Map(vec![("Float", MsgpackValue::Float(0.5))]);
    let body = MsgpackValue::Array(vec![
        point(typed, MsgpackValue::Integer(2)),
        point(MsgpackValue::Float(1.5), MsgpackValue::Nil),
    ]);
    let batch = decode_rows(&encode_value(&body), &options(), &|_| None).unwrap();
    assert_eq!(batch.tables[0].times, [2_000_000_000, 5]);
    assert_eq!(batch.tables[0].measurement, "m x");
    assert_eq!(batch.tables[0].series.len(), 1);
    let no_field = MsgpackValue::Array(vec![point(MsgpackValue::Nil, MsgpackValue::Nil)]);
    let error = decode_rows(&encode_value(&no_field), &options(), &|_| None).unwrap_err();
    assert!(
        error.to_string().contains("[0]: a point without fields"),
        "{error}"
    );
}

#[test]
fn errors_include_path_and_cause() {
    let table = |fields: MsgpackValue, times: MsgpackValue| {
        MsgpackValue::Map(vec![
            ("measurement", text("m")),
            ("fields", fields),
            ("timestamps", times),
        ])
    };
    let field = |values| MsgpackValue::Map(vec![("v", values)]);
    let error_message = |value: &MsgpackValue| decode_value(value).unwrap_err().to_string();
    for (value, expected) in [
        (
            MsgpackValue::Array(vec![table(field(integers(&[1, 2])), integers(&[1]))]),
            "tables[0].timestamps: 1 values for 2 rows",
        ),
        (
            table(
                field(MsgpackValue::Array(vec![
                    MsgpackValue::Integer(1),
                    text("x"),
                ])),
                integers(&[1, 2]),
            ),
            "fields[\"v\"]: row 1 has type string, but earlier rows have type integer",
        ),
        (
            table(
                field(MsgpackValue::Array(vec![MsgpackValue::Float(f64::NAN)])),
                integers(&[1]),
            ),
            "fields[\"v\"][0]: NaN is not a finite number",
        ),
        (
            table(
                MsgpackValue::Map(vec![("time", integers(&[1]))]),
                integers(&[1]),
            ),
            "fields[\"time\"]: a field cannot be called time; send times in timestamps",
        ),
        (
            table(
                field(MsgpackValue::Array(vec![MsgpackValue::Nil])),
                integers(&[1]),
            ),
            "no field with a value",
        ),
        (
            MsgpackValue::Integer(1),
            "expected a map of columns, got an integer",
        ),
        (
            MsgpackValue::Map(vec![("measurement", text("m"))]),
            "either the key",
        ),
        (
            MsgpackValue::Map(vec![
                ("measurement", text("m")),
                ("fields", field(integers(&[1, 2]))),
            ]),
            "several rows of a series without timestamps",
        ),
    ] {
        let message = error_message(&value);
        assert!(
            message.starts_with("unable to parse columnar msgpack: "),
            "{message}"
        );
        assert!(
            message.contains(expected),
            "{message:?} has no {expected:?}"
        );
    }
    let too_many_points = table(
        field(integers(&[0; 11])),
        integers(&(0..11).collect::<Vec<_>>()),
    );
    assert_eq!(
        decode_value(&too_many_points),
        Err(ColumnarError::TooManyPoints(10))
    );
}

#[test]
fn malformed_bodies_and_bogus_lengths_are_rejected() {
    let deep = [vec![0x91; 5000], vec![0xc0]].concat();
    let nested = [b"\x81\xa4tags".to_vec(), deep.clone()].concat();
    let valid_body = encode_value(&MsgpackValue::Map(vec![
        ("measurement", text("m")),
        ("fields", MsgpackValue::Map(vec![("v", integers(&[1]))])),
    ]));
    let mut bodies = vec![
        Vec::new(),
        vec![0xc1],
        vec![0xdd, 0xff, 0xff, 0xff, 0xff],
        vec![0xdf, 0xff, 0xff, 0xff, 0xff],
        vec![0xc6, 0xff, 0xff, 0xff, 0xff],
        deep,
        nested,
        [valid_body.clone(), vec![0]].concat(),
    ];
    assert!(decode(&valid_body, &options()).is_ok());
    bodies.extend((0..valid_body.len()).map(|end| valid_body[..end].to_vec()));
    for body in bodies {
        let result = decode(&body, &options());
        assert!(result.is_err(), "{body:x?}");
    }
}

proptest! {
    #[test]
    fn random_bytes_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
        let _result = decode(&bytes, &options());
    }

    #[test]
    fn encoded_columns_round_trip(
        rows in proptest::collection::vec(
            (any::<i32>(), proptest::option::of(any::<i64>()), any::<bool>(), ".{0,5}", any::<u64>()),
            1..40,
        ),
        tags in proptest::collection::btree_map("[a-z]{1,3}", ".{1,3}", 0..3),
    ) {
        let mut strings = crate::batch::Strings::default();
        rows.iter().for_each(|row| strings.push(row.3.as_bytes()));
        let integers = rows.iter().map(|row| row.1.unwrap_or_default()).collect();
        let booleans = rows.iter().map(|row| row.2).collect();
        let columns = [
            (Values::Integer(integers), Some(rows.iter().map(|row| row.1.is_some()).collect())),
            (Values::Boolean(booleans), None),
            (Values::String(strings), None),
            (Values::Unsigned(rows.iter().map(|row| row.4).collect()), None),
            (Values::Float(rows.iter().map(|row| f64::from(row.0) / 3.0).collect()), None),
        ];
        let fields = columns.into_iter().enumerate().map(|(index, (values, present))| FieldColumn {
            name: format!("f{index}"),
            values,
            present,
        });
        let mut table = Table {
            measurement: "m".into(),
            series: vec![TagSet(tags.into_iter().collect())],
            series_indexes: vec![0; rows.len()],
            times: rows.iter().map(|row| i64::from(row.0)).collect(),
            fields: fields.collect(),
        };
        let mut encoder = ColumnarEncoder::default();
        encoder.push("m", &table.series[0], &table.times, &table.fields);
        encoder.push("m", &table.series[0], &table.times, &table.fields);
        let options = ColumnarOptions {
            allow_unsigned: true,
            precision: Precision::Nanosecond,
            max_points: 100,
            ..options()
        };
        let decoded = decode(&encoder.finish(), &options).unwrap();
        // A column without any value is left out.
        table.fields.retain(|field| field.present.as_ref().is_none_or(|present| present.contains(&true)));
        prop_assert_eq!(decoded.tables, vec![table.clone(), table]);
    }

    /// Changes one byte of a valid body.
    #[test]
    fn decoder_does_not_panic_when_one_byte_is_changed(offset in 0..200_usize, byte in any::<u8>()) {
        let mut body = encode_value(&MsgpackValue::Array(vec![MsgpackValue::Map(vec![
            ("measurement", text("m")),
            ("tags", MsgpackValue::Map(vec![("a", MsgpackValue::Array(vec![text("x"), text("y")]))])),
            ("fields", MsgpackValue::Map(vec![("v", MsgpackValue::Map(vec![
                ("type", text("f64")), ("data", packed(&[1, 2])), ("valid", MsgpackValue::Bytes(vec![3])),
            ]))])),
            ("timestamps", integers(&[1, 2])),
        ])]));
        let offset = offset % body.len();
        body[offset] = byte;
        if let Ok(batch) = decode(&body, &options()) {
            for table in &batch.tables {
                prop_assert!(table.fields.iter().all(|field| field.values.len() == table.rows()));
                prop_assert_eq!(table.series_indexes.len(), table.rows());
                let series = table.series.len() as u32;
                prop_assert!(table.series_indexes.iter().all(|index| *index < series));
            }
            prop_assert_eq!(Batch::decode(&batch.encode()).map(|decoded| decoded.rows()), Ok(batch.rows()));
        }
    }
}

#[test]
fn repeated_long_tag_hits_memory_limit() {
    let long_value = || text(&"x".repeat(100_000));
    let table = |rows: usize, long_tag: MsgpackValue| {
        let ids = (0..rows).map(|row| text(&row.to_string())).collect();
        let tags = vec![("a", long_tag), ("b", MsgpackValue::Array(ids))];
        MsgpackValue::Map(vec![
            ("measurement", text("m")),
            ("tags", MsgpackValue::Map(tags)),
            (
                "fields",
                MsgpackValue::Map(vec![("v", integers(&vec![1; rows]))]),
            ),
        ])
    };
    let dictionary = MsgpackValue::Map(vec![
        ("values", MsgpackValue::Array(vec![long_value()])),
        ("index", integers(&[0; 5_000])),
    ]);
    let options = ColumnarOptions {
        max_points: 1_000_000,
        ..options()
    };
    assert!(decode(&encode_value(&table(1_000, long_value())), &options).is_ok());
    for body in [
        table(5_000, long_value()),
        table(5_000, dictionary),
        MsgpackValue::Array(vec![table(1_000, long_value()); 5]),
    ] {
        let Err(error) = decode(&encode_value(&body), &options) else {
            panic!("500 MB of tag sets were accepted");
        };
        assert!(error.to_string().contains("too many series"), "{error}");
    }
}
