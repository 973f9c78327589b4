//! The messages of Prometheus' remote protocol, version 1.

use prost::Message;

use super::NAME_LABEL;

/// The measurement of series without a name, as in InfluxDB.
const UNNAMED_MEASUREMENT: &str = "prom_metric_not_specified";

/// A remote write.
#[derive(Clone, PartialEq, Message)]
pub struct WriteRequest {
    #[prost(message, repeated, tag = "1")]
    pub timeseries: Vec<TimeSeries>,
    /// Present if the message really is one of version 2, which has its series here.
    #[prost(message, optional, tag = "5")]
    pub v2_timeseries: Option<()>,
}

/// The samples of a series.
#[derive(Clone, PartialEq, Message)]
pub struct TimeSeries {
    #[prost(message, repeated, tag = "1")]
    pub labels: Vec<Label>,
    #[prost(message, repeated, tag = "2")]
    pub samples: Vec<Sample>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Label {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(string, tag = "2")]
    pub value: String,
}

/// A label whose texts stay in the message.
#[derive(Debug, Clone, Copy, Default)]
pub struct LabelRef<'a> {
    pub name: &'a str,
    pub value: &'a str,
}

impl<'a> From<&'a Label> for LabelRef<'a> {
    fn from(label: &'a Label) -> Self {
        Self {
            name: &label.name,
            value: &label.value,
        }
    }
}

/// The name of the metric with these labels.
pub fn metric_name<'a>(labels: &[LabelRef<'a>]) -> &'a str {
    labels
        .iter()
        .find(|label| label.name == NAME_LABEL && !label.value.is_empty())
        .map_or(UNNAMED_MEASUREMENT, |label| label.value)
}

#[derive(Clone, Copy, PartialEq, Message)]
pub struct Sample {
    // `required` always encodes the value. Otherwise -0.0 would be omitted as the default, and lose its sign.
    #[prost(double, required, tag = "1")]
    pub value: f64,
    /// Milliseconds since 1970.
    #[prost(int64, tag = "2")]
    pub timestamp: i64,
}

/// A remote read.
#[derive(Clone, PartialEq, Message)]
pub struct ReadRequest {
    #[prost(message, repeated, tag = "1")]
    pub queries: Vec<Query>,
}

#[derive(Clone, PartialEq, Message)]
pub struct Query {
    /// Milliseconds, inclusive.
    #[prost(int64, tag = "1")]
    pub start_timestamp_ms: i64,
    /// Milliseconds, inclusive.
    #[prost(int64, tag = "2")]
    pub end_timestamp_ms: i64,
    #[prost(message, repeated, tag = "3")]
    pub matchers: Vec<LabelMatcher>,
}

#[derive(Clone, PartialEq, Message)]
pub struct LabelMatcher {
    /// See [`MatchType`].
    #[prost(int64, tag = "1")]
    pub kind: i64,
    #[prost(string, tag = "2")]
    pub name: String,
    #[prost(string, tag = "3")]
    pub value: String,
}

/// The comparison of a label. Regular expressions match whole values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MatchType {
    Equal,
    NotEqual,
    Regex,
    NotRegex,
}

impl MatchType {
    /// `None` for an undefined number.
    #[must_use]
    pub fn from_number(kind: i64) -> Option<MatchType> {
        Some(match kind {
            0 => MatchType::Equal,
            1 => MatchType::NotEqual,
            2 => MatchType::Regex,
            3 => MatchType::NotRegex,
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn series_survives_encoding_and_decoding() {
        let series = TimeSeries {
            labels: vec![Label {
                name: "job".to_string(),
                value: "a".to_string(),
            }],
            samples: vec![Sample {
                value: -0.0,
                timestamp: 7,
            }],
        };
        let request = WriteRequest {
            timeseries: vec![series.clone()],
            v2_timeseries: None,
        };
        let bytes = b"\x0a\x17\x0a\x08\x0a\x03job\x12\x01a\x12\x0b\x09\0\0\0\0\0\0\0\x80\x10\x07";
        assert_eq!(request.encode_to_vec(), bytes);
        let request = WriteRequest::decode(&bytes[..]).unwrap();
        assert_eq!(request.timeseries, [series]);
    }

    #[test]
    fn read_request_skips_unknown_fields() {
        // Field 4 of the query holds hints, and field 2 of the request the accepted response types.
        let bytes = b"\x0a\x10\x08\x01\x10\x02\x1a\x08\x08\x03\x12\x01a\x1a\x01b\x22\0\x10\x01";
        let request = ReadRequest::decode(&bytes[..]).unwrap();
        let query = Query {
            start_timestamp_ms: 1,
            end_timestamp_ms: 2,
            matchers: vec![LabelMatcher {
                kind: 3,
                name: "a".to_string(),
                value: "b".to_string(),
            }],
        };
        assert_eq!(request.queries, [query]);
    }

    #[test]
    fn decoding_errors_explain_their_cause() {
        for (bytes, reason) in [
            (&b"\x0a\x05x"[..], "buffer underflow"),
            (b"\x0a\x01\xff", "not UTF-8"),
            (b"\x08\x01", "invalid wire type"),
            (&[0xff; 11], "invalid varint"),
        ] {
            let error = Label::decode(bytes).unwrap_err();
            assert!(error.to_string().contains(reason), "{error}");
        }
    }
}
