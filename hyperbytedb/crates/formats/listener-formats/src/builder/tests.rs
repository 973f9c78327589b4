use std::collections::{BTreeMap, BTreeSet};

use points::line_protocol::{FieldValue, MAX_KEY_LENGTH, MAX_TIME, MIN_TIME, write_line};
use points::{DecodeOptions, decode};
use proptest::collection::vec;
use proptest::prelude::*;

use super::*;

const NO_TAGS: &[(&str, &str)] = &[];

fn decode_batch(text: &str) -> Batch {
    let decoded = decode(text.as_bytes(), &DecodeOptions::default());
    assert_eq!(decoded.failed_lines, 0, "{text}");
    decoded.batch
}

/// The lines of each measurement, in the order in which the storage engine applies them.
fn lines(batch: &Batch) -> BTreeMap<String, Vec<String>> {
    let mut lines = BTreeMap::<String, Vec<String>>::new();
    for table in &batch.tables {
        let distinct: BTreeSet<&TagSet> = table.series.iter().collect();
        assert_eq!(distinct.len(), table.series.len());
        for field in &table.fields {
            assert_eq!(field.values.len(), table.rows());
            assert!(field.present.iter().all(|rows| rows.len() == table.rows()));
        }
        for row in 0..table.rows() {
            let tags = &table.series[table.series_indexes[row] as usize];
            let present = table.fields.iter().filter(|field| field.is_present(row));
            let fields = present.map(|field| {
                let value = FieldValue::from_column(&field.values, row).unwrap();
                (field.name.as_str(), value)
            });
            let mut fields: Vec<_> = fields.collect();
            fields.sort_by_key(|(name, _)| *name);
            let mut line = Vec::new();
            let time = Some(table.times[row]);
            write_line(&mut line, &table.measurement, tags, fields, time).unwrap();
            let measurement_lines = lines.entry(table.measurement.clone()).or_default();
            measurement_lines.push(String::from_utf8(line).unwrap());
        }
    }
    lines
}

#[test]
fn rows_of_one_measurement_share_a_table() {
    let mut builder = BatchBuilder::default();
    builder.add(decode_batch("m,h=a v=1,w=\"x\" 1\nn v=1i 1"));
    builder.add(decode_batch("m,h=b w=\"y\",v=2 2"));
    let result = builder.add_point("m", &[("h", "a")], 3, &[("u", 3.0)]);
    assert_eq!(result, Ok(()));
    assert_eq!(builder.points(), 4);
    let batch = builder.take();
    assert_eq!(batch.tables.len(), 2);
    assert_eq!(batch.tables[0].series.len(), 2);
    assert_eq!(batch.tables[0].series_indexes, [0, 1, 0]);
    assert_eq!((builder.points(), builder.bytes()), (0, 0));
}

#[test]
fn overwrites_with_different_fields_keep_their_order() {
    let datagrams = ["m a=1,b=1 1", "m a=2 1", "m a=3,b=3 1"];
    let mut builder = BatchBuilder::default();
    for datagram in datagrams {
        builder.add(decode_batch(datagram));
    }
    assert_eq!(lines(&builder.take())["m"], datagrams);
}

#[test]
fn distinct_field_names_take_linear_memory() {
    const POINTS: usize = 5_000;
    let mut builder = BatchBuilder::default();
    for index in 0..POINTS {
        let name = format!("f{index}");
        builder.add_point("m", NO_TAGS, 1, &[(&name, 1.0)]).unwrap();
    }
    let bytes = builder.bytes();
    let batch = builder.take();
    let tables = batch.tables.iter();
    let cells: usize = tables.map(|table| table.rows() * table.fields.len()).sum();
    assert_eq!(batch.rows(), POINTS);
    assert!(cells < 64 * POINTS, "{cells} cells");
    assert!((8 * cells..1_000 * POINTS).contains(&bytes), "{bytes}");
}

#[test]
fn bytes_include_every_name_and_string() {
    let long = "x".repeat(10_000);
    let mut builder = BatchBuilder::default();
    let result = builder.add_point(&long, &[(&long, &long)], 1, &[(&long, 1.0)]);
    assert_eq!(result, Ok(()));
    builder.add(decode_batch(&format!("m v=\"{long}\"")));
    assert!((50_000..55_000).contains(&builder.bytes()));
}

#[test]
fn invalid_point_is_refused_and_leaves_nothing_behind() {
    let mut builder = BatchBuilder::default();
    let mut error = |measurement, tags: &[(&str, &str)], time_ns, fields: &[(&str, f64)]| {
        let result = builder.add_point(measurement, tags, time_ns, fields);
        result.unwrap_err()
    };
    let value = &[("v", 1.0)];
    assert_eq!(error("", &[], 0, value), PointError::EmptyName);
    assert_eq!(error("m", &[("", "a")], 0, value), PointError::EmptyName);
    assert_eq!(error("m", &[("a", "")], 0, value), PointError::EmptyName);
    assert_eq!(error("m", &[], 0, &[("", 1.0)]), PointError::EmptyName);
    assert_eq!(error("m", &[("time", "a")], 0, value), PointError::TimeTag);
    for tags in [[("b", "1"), ("a", "1")], [("a", "1"), ("a", "2")]] {
        assert_eq!(error("m", &tags, 0, value), PointError::UnsortedTags);
    }
    assert_eq!(error("m", &[], 0, &[]), PointError::NoFields);
    assert_eq!(error("m", &[], 0, &[("time", 1.0)]), PointError::NoFields);
    for number in [f64::NAN, f64::NEG_INFINITY] {
        let fields = [("v", 1.0), ("w", number)];
        assert_eq!(error("m", &[], 0, &fields), PointError::NotFinite);
    }
    for time_ns in [MIN_TIME - 1, MAX_TIME + 1] {
        assert_eq!(error("m", &[], time_ns, value), PointError::TimeOutOfRange);
    }
    assert_eq!(builder.bytes(), 0);
    assert_eq!(builder.take(), Batch::default());
}

#[test]
fn key_length_limit_equals_that_of_line_protocol() {
    // A comma counts twice, because it is escaped.
    for (filler, limit) in [("x", MAX_KEY_LENGTH), (",", MAX_KEY_LENGTH / 2)] {
        let mut outcomes = BTreeSet::new();
        for length in limit - 16..limit {
            let value = filler.repeat(length);
            let line = format!("m,t={} f=1", value.replace(',', "\\,"));
            let decoded = decode(line.as_bytes(), &DecodeOptions::default());
            let tags = [("t", value.as_str())];
            let result = BatchBuilder::default().add_point("m", &tags, 0, &[("f", 1.0)]);
            assert_eq!(result.is_ok(), decoded.failed_lines == 0, "{length}");
            outcomes.insert(result.is_ok());
        }
        assert_eq!(outcomes.len(), 2);
    }
}

/// What a parser gives to the builder.
#[derive(Debug, Clone)]
enum Input {
    Datagram(String),
    Point(String, String, Vec<(String, f64)>, i64),
}

fn input() -> impl Strategy<Value = Input> {
    // Frequent names repeat within a point. Rare ones make a table so sparse that another is started.
    const FIELD_NAME: &str = "[a-c]|[a-z]{2}";
    let field = (FIELD_NAME, "1\\.5|2i|3u|\"s{0,2}\"|true");
    let line = ("[mn]", "[xyz]", vec(field, 1..4), 0..5);
    let line = line.prop_map(|(measurement, tag, fields, time)| {
        let fields: BTreeMap<String, String> = fields.into_iter().collect();
        let fields = fields.iter().map(|(name, value)| format!("{name}={value}"));
        let fields = fields.collect::<Vec<_>>().join(",");
        format!("{measurement},t={tag} {fields} {time}")
    });
    let fields = vec((FIELD_NAME, -1e3..1e3), 1..4);
    let point = ("[mn]", "[xyz]", fields, any::<bool>(), 0..5i64);
    prop_oneof![
        vec(line, 1..6).prop_map(|lines| Input::Datagram(lines.join("\n"))),
        point.prop_map(|(measurement, tag, mut fields, has_time_field, time)| {
            fields.extend(has_time_field.then(|| ("time".to_owned(), 1.0)));
            Input::Point(measurement, tag, fields, time)
        }),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn batch_has_the_rows_and_order_that_the_decoder_gives(inputs in vec(input(), 1..120)) {
        let mut builder = BatchBuilder::default();
        let mut text = String::new();
        for input in &inputs {
            match input {
                Input::Datagram(datagram) => {
                    builder.add(decode_batch(datagram));
                    text += &format!("{datagram}\n");
                }
                Input::Point(measurement, tag, fields, time) => {
                    let fields: Vec<_> = fields.iter().map(|(name, value)| (name.as_str(), *value)).collect();
                    builder.add_point(measurement, &[("t", tag.as_str())], *time, &fields).unwrap();
                    let fields: Vec<_> = fields.iter().map(|(name, value)| format!("{name}={value}")).collect();
                    text += &format!("{measurement},t={tag} {} {time}\n", fields.join(","));
                }
            }
        }
        let expected = decode_batch(&text);
        prop_assert_eq!(builder.points(), expected.rows());
        prop_assert_eq!(lines(&builder.take()), lines(&expected));
    }
}
