//! Parses response bodies of any format into one representation.

mod csv;
mod msgpack;

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use crate::request::Response;

/// The contents of a response.
#[derive(Debug, Clone, PartialEq)]
pub enum ResponseBody {
    Empty,
    /// The results of statements.
    Results(Vec<StatementResult>),
    /// The error of the whole request.
    Error(String),
    /// Any other JSON.
    Json(Value),
    /// Anything else. Compressed bodies are stored decompressed, since equal data can compress to different bytes.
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
    /// True if the server marked the series as incomplete.
    #[serde(default)]
    pub partial: bool,
}

#[derive(Deserialize)]
struct ResponseChunk {
    results: Vec<StatementResult>,
}

impl ResponseBody {
    /// Parses the body of a response. An unparsable body is returned as bytes.
    #[must_use]
    pub fn parse(response: &Response) -> Self {
        let body = &response.body;
        if body.iter().all(u8::is_ascii_whitespace) {
            return Self::Empty;
        }
        let content_type = response.header("content-type");
        let parsed = match content_type.split(';').next().unwrap_or_default().trim() {
            "text/csv" | "application/csv" => csv::read(body),
            "application/x-msgpack" => msgpack::read(body).and_then(Self::from_chunks),
            "application/x-protobuf" => {
                let decompressed = snap::raw::Decoder::new().decompress_vec(body);
                decompressed.ok().map(Self::Bytes)
            }
            _ => parse_json_chunks(body).and_then(Self::from_chunks),
        };
        parsed.unwrap_or_else(|| Self::Bytes(body.clone()))
    }

    /// Joins the chunks of a response.
    fn from_chunks(mut chunks: Vec<Value>) -> Option<Self> {
        if let [Value::Object(object)] = chunks.as_slice()
            && !object.contains_key("results")
        {
            return match object.get("error").and_then(Value::as_str) {
                Some(error) if object.len() == 1 => Some(Self::Error(error.to_string())),
                _ => chunks.pop().map(Self::Json),
            };
        }
        let is_single_chunk = chunks.len() == 1;
        let mut results: Vec<StatementResult> = Vec::new();
        for chunk in chunks {
            let chunk: ResponseChunk = serde_json::from_value(chunk).ok()?;
            for result in chunk.results {
                match results.last_mut() {
                    Some(last) if !is_single_chunk && last.statement_id == result.statement_id => {
                        last.append_chunk(result);
                    }
                    _ => results.push(result),
                }
            }
        }
        Some(Self::Results(results))
    }
}

impl StatementResult {
    fn append_chunk(&mut self, next: StatementResult) {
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

/// Parses a single JSON document, or one per line.
fn parse_json_chunks(body: &[u8]) -> Option<Vec<Value>> {
    let chunks = serde_json::Deserializer::from_slice(body).into_iter();
    chunks.collect::<Result<Vec<Value>, _>>().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    pub fn response(content_type: &str, body: &[u8]) -> Response {
        Response {
            status: 200,
            headers: vec![("Content-Type".to_string(), content_type.to_string())],
            body: body.to_vec(),
            ..Response::default()
        }
    }

    fn series(body: &ResponseBody) -> &Series {
        match body {
            ResponseBody::Results(results) => &results[0].series[0],
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn chunked_response_equals_unchunked() {
        let unchunked = br#"{"results":[{"statement_id":0,"series":[{"name":"m","columns":["time","v"],"values":[[1,1],[2,2]]}]}]}"#;
        let chunks = br#"{"results":[{"statement_id":0,"series":[{"name":"m","columns":["time","v"],"values":[[1,1]],"partial":true}],"partial":true}]}
{"results":[{"statement_id":0,"series":[{"name":"m","columns":["time","v"],"values":[[2,2]]}]}]}
"#;
        let unchunked = ResponseBody::parse(&response("application/json", unchunked));
        assert_eq!(
            ResponseBody::parse(&response("application/json", chunks)),
            unchunked
        );
    }

    #[test]
    fn msgpack_and_csv_parse_to_same_rows() {
        let msgpack = [
            &b"\x81\xa7results\x91\x82\xacstatement_id\x00\xa6series\x91\x83\xa4name\xa1m"[..],
            b"\xa7columns\x92\xa4time\xa1v\xa6values\x91\x92",
            // A time: type 5, seconds and nanoseconds.
            b"\xc7\x0c\x05\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x02",
            b"\xcb\x40\x08\x00\x00\x00\x00\x00\x00",
        ]
        .concat();
        let msgpack = ResponseBody::parse(&response("application/x-msgpack", &msgpack));
        assert_eq!(
            series(&msgpack).values,
            [[json!(1_000_000_002), json!(3.0)]]
        );
        let csv = b"name,tags,time,v\nm,,1000000002,3\n\nname,tags,name\ndatabases,,t\n";
        let csv = ResponseBody::parse(&response("text/csv", csv));
        assert_eq!(series(&csv).values, [[json!(1_000_000_002), json!(3)]]);
    }

    #[test]
    fn non_result_bodies_are_classified() {
        let error = response("application/json", b"{\"error\":\"no\"}\n");
        assert_eq!(
            ResponseBody::parse(&error),
            ResponseBody::Error("no".to_string())
        );
        let health = response("application/json", b"{\"name\":\"influxdb\",\"error\":1}");
        assert!(matches!(
            ResponseBody::parse(&health),
            ResponseBody::Json(_)
        ));
        let text = response("text/plain", b"404 page not found\n");
        assert!(matches!(ResponseBody::parse(&text), ResponseBody::Bytes(_)));
        assert_eq!(
            ResponseBody::parse(&response("", b"\n")),
            ResponseBody::Empty
        );
    }
}
