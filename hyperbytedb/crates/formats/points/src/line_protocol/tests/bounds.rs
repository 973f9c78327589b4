//! Tests the memory that hostile input can make the decoder allocate.

use super::*;

/// The size of a batch's columns in bytes.
fn column_bytes(batch: &Batch) -> usize {
    let cell_bytes = |column: &FieldColumn| match &column.values {
        Values::Boolean(_) => 2,
        Values::String(_) => 5,
        _ => 9,
    };
    let table_bytes = |table: &crate::batch::Table| {
        let row_bytes: usize = table.fields.iter().map(cell_bytes).sum();
        table.rows() * (row_bytes + 12)
    };
    batch.tables.iter().map(table_bytes).sum()
}

#[test]
fn sparse_fields_use_bounded_memory() {
    let rows = 20_000;
    let body: String = (0..rows).map(|row| format!("m f{row}=1 {row}\n")).collect();
    let decoded = decode_text(&body);
    assert!(column_bytes(&decoded.batch) < 40 * body.len());
    let points = points(&decoded.batch);
    assert_eq!(points.len(), rows);
    for (row, point) in points.iter().enumerate() {
        assert_eq!(point.time, row as i64);
        assert_eq!(point.fields, [(format!("f{row}"), Value::Float(1.0))]);
    }
}

#[test]
fn wide_row_among_narrow_rows_uses_bounded_memory() {
    let wide: Vec<String> = (0..5000).map(|index| format!("f{index}=1")).collect();
    let narrow: String = (0..5000).map(|row| format!("m,t=1 v=1 {row}\n")).collect();
    let body = format!("m,t=1 v=0\n{narrow}m {}\n{narrow}", wide.join(","));
    let decoded = decode_text(&body);
    assert!(column_bytes(&decoded.batch) < 40 * body.len());
    assert_eq!(points(&decoded.batch).len(), 10_002);
    assert!(decoded.batch.tables.len() > 1);
    for table in &decoded.batch.tables {
        assert_eq!(table.measurement, "m");
        for (index, tags) in table.series.iter().enumerate() {
            let used = table.series_indexes.contains(&(index as u32));
            assert!(used, "{tags:?} has no row in its table");
        }
    }
}

#[test]
fn dense_rows_stay_in_one_table() {
    let body: String = (0..5000)
        .map(|row| format!("m,host={} a={row}i,b={row}i,c=t {row}\n", row % 10))
        .collect();
    assert_eq!(decode_text(&body).batch.tables.len(), 1);
}

#[test]
fn reported_errors_are_capped() {
    let decoded = decode_text(&"x\n".repeat(MAX_ERRORS + 5));
    assert_eq!(decoded.errors.len(), MAX_ERRORS);
    assert_eq!(decoded.failed_lines, MAX_ERRORS + 5);
}
