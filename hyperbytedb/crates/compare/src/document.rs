//! The content of a reply, parsed to one form whatever its format.

mod csv;
mod msgpack;

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use crate::request::Reply;

/// The contents of a reply.
#[derive(Debug, Clone, PartialEq)]
pub enum Document {
    Empty,
    /// The results of statements.
    Results(Vec<StatementResult>),
    /// The error of the whole request.
    Error(String),
    /// JSON of another form.
    Json(Value),
    /// Everything else. Compressed bytes are decompressed, since equal data can compress differently.
    Bytes(Vec<u8>),
}

/// The result of one statement, with its chunks joined.
#[derive(Debug, Clone, PartialEq, Default, Deserialize)]
pub struct StatementResult {
    #[serde(default)]
    pub statement_id: usize,
    #[serde(default)]
    pub series: Vec<Series>,
    #[serde(default)]
    pub messages: Vec<Value>,
    pub error: Option<String>,
    #[serde(default)]
    pub partial: bool,
}

#[derive(Debug, Clone, PartialEq, Default, Deserialize)]
pub struct Series {
    #[serde(default)]
    pub name: String,
    #[serde(default)]
    pub tags: BTreeMap<String, String>,
    #[serde(default)]
    pub columns: Vec<String>,
    #[serde(default)]
    pub values: Vec<Vec<Value>>,
    /// True if more rows were to follow.
    #[serde(default)]
    pub partial: bool,
}

#[derive(Deserialize)]
struct Part {
    results: Vec<StatementResult>,
}

impl Document {
    /// Parses the body of a reply. An unparsable body is returned as bytes.
    #[must_use]
    pub fn of(reply: &Reply) -> Self {
        let body = &reply.body;
        if body.iter().all(u8::is_ascii_whitespace) {
            return Self::Empty;
        }
        let kind = reply.header("content-type");
        let parsed = match kind.split(';').next().unwrap_or_default().trim() {
            "text/csv" | "application/csv" => csv::read(body),
            "application/x-msgpack" => msgpack::read(body).and_then(Self::of_parts),
            "application/x-protobuf" => {
                let unpacked = snap::raw::Decoder::new().decompress_vec(body);
                unpacked.ok().map(Self::Bytes)
            }
            _ => json(body).and_then(Self::of_parts),
        };
        parsed.unwrap_or_else(|| Self::Bytes(body.clone()))
    }

    /// Joins the chunks of a response.
    fn of_parts(mut parts: Vec<Value>) -> Option<Self> {
        if let [Value::Object(whole)] = parts.as_slice()
            && !whole.contains_key("results")
        {
            return match whole.get("error").and_then(Value::as_str) {
                Some(error) if whole.len() == 1 => Some(Self::Error(error.to_string())),
                _ => parts.pop().map(Self::Json),
            };
        }
        let is_whole = parts.len() == 1;
        let mut results: Vec<StatementResult> = Vec::new();
        for part in parts {
            let part: Part = serde_json::from_value(part).ok()?;
            for result in part.results {
                match results.last_mut() {
                    Some(last) if !is_whole && last.statement_id == result.statement_id => {
                        last.continue_with(result);
                    }
                    _ => results.push(result),
                }
            }
        }
        Some(Self::Results(results))
    }
}

impl StatementResult {
    fn continue_with(&mut self, next: StatementResult) {
        for series in next.series {
            match self.series.last_mut() {
                Some(last)
                    if last.partial && last.name == series.name && last.tags == series.tags =>
                {
                    last.values.extend(series.values);
                    last.partial = series.partial;
                }
                _ => self.series.push(series),
            }
        }
        self.messages.extend(next.messages);
        self.error = self.error.take().or(next.error);
        self.partial = next.partial;
    }
}

/// One document, or one per line.
fn json(body: &[u8]) -> Option<Vec<Value>> {
    let parts = serde_json::Deserializer::from_slice(body).into_iter();
    parts.collect::<Result<Vec<Value>, _>>().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    pub fn reply(kind: &str, body: &[u8]) -> Reply {
        Reply {
            status: 200,
            headers: vec![("Content-Type".to_string(), kind.to_string())],
            body: body.to_vec(),
            ..Reply::default()
        }
    }

    fn series(document: &Document) -> &Series {
        match document {
            Document::Results(results) => &results[0].series[0],
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn chunks_are_one_answer() {
        let whole = br#"{"results":[{"statement_id":0,"series":[{"name":"m","columns":["time","v"],"values":[[1,1],[2,2]]}]}]}"#;
        let chunks = br#"{"results":[{"statement_id":0,"series":[{"name":"m","columns":["time","v"],"values":[[1,1]],"partial":true}],"partial":true}]}
{"results":[{"statement_id":0,"series":[{"name":"m","columns":["time","v"],"values":[[2,2]]}]}]}
"#;
        let whole = Document::of(&reply("application/json", whole));
        assert_eq!(Document::of(&reply("application/json", chunks)), whole);
    }

    #[test]
    fn every_format_gives_the_same_rows() {
        let packed = [
            &b"\x81\xa7results\x91\x82\xacstatement_id\x00\xa6series\x91\x83\xa4name\xa1m"[..],
            b"\xa7columns\x92\xa4time\xa1v\xa6values\x91\x92",
            // A time: type 5, seconds and nanoseconds.
            b"\xc7\x0c\x05\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x02",
            b"\xcb\x40\x08\x00\x00\x00\x00\x00\x00",
        ]
        .concat();
        let packed = Document::of(&reply("application/x-msgpack", &packed));
        assert_eq!(series(&packed).values, [[json!(1_000_000_002), json!(3.0)]]);
        let csv = b"name,tags,time,v\nm,,1000000002,3\n\nname,tags,name\ndatabases,,t\n";
        let csv = Document::of(&reply("text/csv", csv));
        assert_eq!(series(&csv).values, [[json!(1_000_000_002), json!(3)]]);
    }

    #[test]
    fn what_is_no_result_stays() {
        let error = reply("application/json", b"{\"error\":\"no\"}\n");
        assert_eq!(Document::of(&error), Document::Error("no".to_string()));
        let health = reply("application/json", b"{\"name\":\"influxdb\",\"error\":1}");
        assert!(matches!(Document::of(&health), Document::Json(_)));
        let text = reply("text/plain", b"404 page not found\n");
        assert!(matches!(Document::of(&text), Document::Bytes(_)));
        assert_eq!(Document::of(&reply("", b"\n")), Document::Empty);
    }
}
