//! CSV responses: one table per statement, each with a header row.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{ResponseBody, Series, StatementResult};

pub fn read(body: &[u8]) -> Option<ResponseBody> {
    let text = std::str::from_utf8(body).ok()?;
    let mut results: Vec<StatementResult> = Vec::new();
    let mut columns = Vec::new();
    let mut reader = csv::ReaderBuilder::new()
        .has_headers(false)
        .flexible(true)
        .from_reader(text.as_bytes());

    for record in reader.records() {
        let record = record.ok()?;
        let name = record.get(0)?;
        let tags = record.get(1)?;
        if (name, tags) == ("name", "tags") {
            columns = record.iter().skip(2).map(str::to_string).collect();
            results.push(StatementResult {
                statement_id: results.len(),
                ..StatementResult::default()
            });
            continue;
        }

        let series = &mut results.last_mut()?.series;
        let tags: BTreeMap<String, String> = tags
            .split(',')
            .filter_map(|tag| tag.split_once('='))
            .map(|(key, value)| (key.to_string(), value.to_string()))
            .collect();
        let row = record.iter().skip(2).map(parse_cell).collect();
        match series
            .last_mut()
            .filter(|last| last.name == name && last.tags == tags)
        {
            Some(last) => last.values.push(row),
            None => series.push(Series {
                name: name.to_string(),
                tags,
                columns: columns.clone(),
                values: vec![row],
                partial: false,
            }),
        }
    }

    Some(ResponseBody::Results(results))
}

fn parse_cell(text: &str) -> Value {
    let number = serde_json::from_str(text).ok();
    number
        .filter(Value::is_number)
        .unwrap_or_else(|| text.into())
}
