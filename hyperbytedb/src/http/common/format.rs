//! Negotiates the format of responses.

use hyper::header::{ACCEPT, HeaderMap, HeaderValue};
use query::encode::csv::CsvEncoder;
use query::encode::json::JsonEncoder;
use query::encode::msgpack::MsgpackEncoder;
use query::encode::{Encode, Options};
use serde::Serialize;
use serde_json::ser::{PrettyFormatter, Serializer};

/// The format of results and errors.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    Json { pretty: bool },
    Csv,
    Msgpack,
}

impl Default for Format {
    fn default() -> Self {
        Format::Json { pretty: false }
    }
}

impl Format {
    /// The supported format that the `Accept` header prefers, combined with the URL parameter `pretty`.
    #[must_use]
    pub fn of(headers: &HeaderMap, pretty: bool) -> Format {
        Self::accepted(headers.get(ACCEPT), pretty)
    }

    /// Like [`Format::of`], but takes only the header's value.
    #[must_use]
    pub fn accepted(accept: Option<&HeaderValue>, pretty: bool) -> Format {
        let types = accept.and_then(|value| value.to_str().ok());
        let types = types.unwrap_or_default().split(',');
        let known = types.filter_map(|one| {
            let (name, parameters) = one.split_once(';').unwrap_or((one, ""));
            let format = match name.trim().to_ascii_lowercase().as_str() {
                "application/csv" | "text/csv" | "text/*" => Format::Csv,
                "application/x-msgpack" => Format::Msgpack,
                "application/json" | "application/*" | "*/*" => Format::Json { pretty },
                _ => return None,
            };
            Some((format, weight_of(parameters)))
        });
        // The first of those with the highest weight.
        let wanted = known.reduce(|best, next| if next.1 > best.1 { next } else { best });
        wanted.map_or(Format::Json { pretty }, |(format, _)| format)
    }

    /// The encoder of results.
    #[must_use]
    pub fn encoder(self, options: Options) -> Box<dyn Encode> {
        match self {
            Format::Csv => Box::new(CsvEncoder::new(options)),
            Format::Msgpack => Box::new(MsgpackEncoder::new(options)),
            Format::Json { .. } => Box::new(JsonEncoder::new(options)),
        }
    }

    /// The media type and body of an error.
    #[must_use]
    pub fn error(self, text: &str) -> (&'static str, Vec<u8>) {
        match self {
            Format::Json { pretty } => ("application/json", json_error(text, pretty)),
            Format::Csv => {
                let mut body = b"error\n".to_vec();
                query::encode::csv::field(text, &mut body);
                body.push(b'\n');
                ("text/csv", body)
            }
            Format::Msgpack => {
                let mut body = Vec::new();
                query::encode::msgpack::error(text, &mut body);
                ("application/x-msgpack", body)
            }
        }
    }
}

/// The parameter `q` of a media type; 1 by default.
fn weight_of(parameters: &str) -> f32 {
    let mut weights = parameters.split(';').filter_map(|parameter| {
        let (name, value) = parameter.split_once('=')?;
        let is_weight = name.trim().eq_ignore_ascii_case("q");
        is_weight.then(|| value.trim().parse().unwrap_or(1.0))
    });
    weights.next().unwrap_or(1.0)
}

fn json_error(text: &str, pretty: bool) -> Vec<u8> {
    let value = serde_json::json!({ "error": text });
    let mut body = Vec::new();
    // Writing to a string or vector cannot fail.
    let _written = if pretty {
        let formatter = PrettyFormatter::with_indent(b"    ");
        value.serialize(&mut Serializer::with_formatter(&mut body, formatter))
    } else {
        serde_json::to_writer(&mut body, &value)
    };
    // Go escapes characters that HTML would treat as markup.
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
    fn the_type_that_weighs_most_is_followed() {
        let of = |accept: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(ACCEPT, accept.parse().unwrap());
            Format::of(&headers, true)
        };
        assert_eq!(of("text/csv"), Format::Csv);
        assert_eq!(of("application/x-msgpack"), Format::Msgpack);
        assert_eq!(of("text/csv, */*"), Format::Csv);
        assert_eq!(of("Text/CSV; charset=utf-8"), Format::Csv);
        let json = Format::Json { pretty: true };
        assert_eq!(of("text/html, application/xhtml+xml"), json);
        assert_eq!(of("text/csv;q=0.5, application/json"), json);
        assert_eq!(
            of("*/*;q=0.1, application/x-msgpack ; q=0.2"),
            Format::Msgpack
        );
    }

    #[test]
    fn errors_come_in_each_format() {
        let body = |format: Format, text: &str| format.error(text).1;
        let pretty = Format::Json { pretty: true };
        assert_eq!(body(pretty, "a<b"), b"{\n    \"error\": \"a\\u003cb\"\n}\n");
        assert_eq!(body(Format::default(), "x"), b"{\"error\":\"x\"}\n");
        assert_eq!(body(Format::Csv, "a,\"b\""), b"error\n\"a,\"\"b\"\"\"\n");
        assert_eq!(body(Format::Msgpack, "x"), b"\x81\xa5error\xa1x");
    }
}
