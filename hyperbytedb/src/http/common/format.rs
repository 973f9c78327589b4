//! Negotiates the format of responses.

use hyper::header::{ACCEPT, HeaderMap, HeaderValue};
use query::encode::csv::CsvEncoder;
use query::encode::json::JsonEncoder;
use query::encode::msgpack::MsgpackEncoder;
use query::encode::{Encode, EncodeOptions};
use serde::Serialize;
use serde_json::ser::{PrettyFormatter, Serializer};

/// The format of results and errors.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResponseFormat {
    Json { pretty: bool },
    Csv,
    Msgpack,
}

impl Default for ResponseFormat {
    fn default() -> Self {
        ResponseFormat::Json { pretty: false }
    }
}

impl ResponseFormat {
    /// Picks the supported format that the `Accept` header prefers. `pretty` is the URL parameter that indents JSON.
    #[must_use]
    pub fn from_headers(headers: &HeaderMap, pretty: bool) -> ResponseFormat {
        Self::from_accept(headers.get(ACCEPT), pretty)
    }

    /// Like [`ResponseFormat::from_headers`], but takes only the header's value.
    #[must_use]
    pub fn from_accept(accept: Option<&HeaderValue>, pretty: bool) -> ResponseFormat {
        let types = accept.and_then(|value| value.to_str().ok());
        let types = types.unwrap_or_default().split(',');
        let supported = types.filter_map(|media_type| {
            let (name, parameters) = media_type.split_once(';').unwrap_or((media_type, ""));
            let format = match name.trim().to_ascii_lowercase().as_str() {
                "application/csv" | "text/csv" | "text/*" => ResponseFormat::Csv,
                "application/x-msgpack" => ResponseFormat::Msgpack,
                "application/json" | "application/*" | "*/*" => ResponseFormat::Json { pretty },
                _ => return None,
            };
            Some((format, parse_weight(parameters)))
        });
        // Picks the highest weight; on a tie, the first media type wins.
        let preferred = supported.reduce(|best, next| if next.1 > best.1 { next } else { best });
        preferred.map_or(ResponseFormat::Json { pretty }, |(format, _)| format)
    }

    /// The encoder of results.
    #[must_use]
    pub fn encoder(self, options: EncodeOptions) -> Box<dyn Encode> {
        match self {
            ResponseFormat::Csv => Box::new(CsvEncoder::new(options)),
            ResponseFormat::Msgpack => Box::new(MsgpackEncoder::new(options)),
            ResponseFormat::Json { .. } => Box::new(JsonEncoder::new(options)),
        }
    }

    /// The media type and body of an error.
    #[must_use]
    pub fn encode_error(self, message: &str) -> (&'static str, Vec<u8>) {
        match self {
            ResponseFormat::Json { pretty } => ("application/json", json_error(message, pretty)),
            ResponseFormat::Csv => {
                let mut body = Vec::new();
                query::encode::csv::write_error(message, &mut body);
                ("text/csv", body)
            }
            ResponseFormat::Msgpack => {
                let mut body = Vec::new();
                query::encode::msgpack::write_error(message, &mut body);
                ("application/x-msgpack", body)
            }
        }
    }
}

/// Parses the quality value `q` from the parameters of a media type. The default is 1.
fn parse_weight(parameters: &str) -> f32 {
    let mut weights = parameters.split(';').filter_map(|parameter| {
        let (name, value) = parameter.split_once('=')?;
        let is_weight = name.trim().eq_ignore_ascii_case("q");
        is_weight.then(|| value.trim().parse().unwrap_or(1.0))
    });
    weights.next().unwrap_or(1.0)
}

fn json_error(message: &str, pretty: bool) -> Vec<u8> {
    let value = serde_json::json!({ "error": message });
    let mut body = Vec::new();
    // Writing to a string or vector cannot fail.
    let _written = if pretty {
        let formatter = PrettyFormatter::with_indent(b"    ");
        value.serialize(&mut Serializer::with_formatter(&mut body, formatter))
    } else {
        serde_json::to_writer(&mut body, &value)
    };
    // Like Go's JSON encoder, escape the characters that HTML would treat as markup.
    let body = String::from_utf8_lossy(&body)
        .replace('<', "\\u003c")
        .replace('>', "\\u003e")
        .replace('&', "\\u0026");
    let mut body = body.into_bytes();
    body.push(b'\n');
    body
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn highest_weighted_media_type_wins() {
        let negotiate = |accept: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(ACCEPT, accept.parse().unwrap());
            ResponseFormat::from_headers(&headers, true)
        };
        assert_eq!(negotiate("text/csv"), ResponseFormat::Csv);
        assert_eq!(negotiate("application/x-msgpack"), ResponseFormat::Msgpack);
        assert_eq!(negotiate("text/csv, */*"), ResponseFormat::Csv);
        assert_eq!(negotiate("Text/CSV; charset=utf-8"), ResponseFormat::Csv);
        let json = ResponseFormat::Json { pretty: true };
        assert_eq!(negotiate("text/html, application/xhtml+xml"), json);
        assert_eq!(negotiate("text/csv;q=0.5, application/json"), json);
        assert_eq!(
            negotiate("*/*;q=0.1, application/x-msgpack ; q=0.2"),
            ResponseFormat::Msgpack
        );
    }

    #[test]
    fn errors_are_encoded_in_every_format() {
        let body = |format: ResponseFormat, message: &str| format.encode_error(message).1;
        let pretty = ResponseFormat::Json { pretty: true };
        assert_eq!(body(pretty, "a<b"), b"{\n    \"error\": \"a\\u003cb\"\n}\n");
        assert_eq!(body(ResponseFormat::default(), "x"), b"{\"error\":\"x\"}\n");
        assert_eq!(
            body(ResponseFormat::Csv, "a,\"b\""),
            b"error\n\"a,\"\"b\"\"\"\n"
        );
        assert_eq!(body(ResponseFormat::Msgpack, "x"), b"\x81\xa5error\xa1x");
    }
}
