use points::line_protocol::{FieldValue, write_line};
use points::{DecodeOptions, decode};
use proptest::prelude::*;

use super::*;

fn decode_batch(text: &str) -> Batch {
    let decoded = decode(text.as_bytes(), &DecodeOptions::default());
    assert_eq!(decoded.failed_lines, 0, "{text}");
    decoded.batch
}

/// The lines of a batch, in no particular order.
fn lines(batch: &Batch) -> Vec<String> {
    let mut lines = Vec::new();
    for table in &batch.tables {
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
            lines.push(String::from_utf8(line).unwrap());
        }
    }
    lines.sort();
    lines
}

#[test]
fn tables_with_same_shape_are_merged() {
    let mut builder = BatchBuilder::default();
    builder.add(decode_batch("m,h=a v=1,w=\"x\" 1\nn v=1i 1"));
    builder.add(decode_batch("m,h=b w=\"y\",v=2 2\nm,h=a v=3,w=\"z\" 3"));
    assert_eq!(builder.points(), 4);
    let batch = builder.take();
    assert_eq!(batch.tables.len(), 2);
    assert_eq!(batch.tables[0].series.len(), 2);
    assert_eq!(batch.tables[0].series_indexes, [0, 1, 0]);
    assert_eq!(builder.points(), 0);
}

fn line() -> impl Strategy<Value = String> {
    let field = ("[a-c]", 0..4).prop_map(|(name, kind): (String, i32)| match kind {
        0 => format!("{name}=1.5"),
        1 => format!("{name}=2i"),
        2 => format!("{name}=\"s\""),
        _ => format!("{name}=true"),
    });
    let fields = proptest::collection::vec(field, 1..4);
    ("[mn]", "[xyz]", fields, 0..5).prop_map(|(measurement, tag, mut fields, time)| {
        fields.sort();
        fields.dedup_by(|a, b| a[..1] == b[..1]);
        format!("{measurement},t={tag} {} {time}", fields.join(","))
    })
}

proptest! {
    #[test]
    fn batching_preserves_all_points(packets in proptest::collection::vec(
        proptest::collection::vec(line(), 1..6), 1..8))
    {
        let mut builder = BatchBuilder::default();
        let mut expected = Vec::new();
        for packet in &packets {
            let batch = decode_batch(&packet.join("\n"));
            expected.extend(lines(&batch));
            builder.add(batch);
        }
        expected.sort();
        prop_assert_eq!(builder.points(), expected.len());
        prop_assert_eq!(lines(&builder.take()), expected);
    }
}
