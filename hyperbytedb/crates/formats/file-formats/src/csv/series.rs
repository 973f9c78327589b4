//! The measurement and tags of a row, and how they are formatted and parsed when they share a single cell.

use std::hash::BuildHasher;

use foldhash::quality::FixedState;
use points::TagSet;

/// The series of a row. Its strings are reused from row to row.
#[derive(Debug, Default)]
pub(super) struct RowSeries {
    pub(super) measurement: String,
    pub(super) tags: TagSet,
    /// Identifies the series in all passes over a file.
    pub(super) hash: u64,
    tag_count: usize,
}

impl RowSeries {
    pub(super) fn begin(&mut self, measurement: &str) {
        measurement.clone_into(&mut self.measurement);
        self.tag_count = 0;
    }

    pub(super) fn push_tag(&mut self, key: &str, value: &str) {
        match self.tags.0.get_mut(self.tag_count) {
            Some(tag) => {
                key.clone_into(&mut tag.0);
                value.clone_into(&mut tag.1);
            }
            None => self.tags.0.push((key.to_string(), value.to_string())),
        }
        self.tag_count += 1;
    }

    pub(super) fn finish(&mut self) {
        self.tags.0.truncate(self.tag_count);
        self.tags.0.sort_unstable();
        self.hash = hash((&self.measurement, &self.tags.0));
    }
}

/// A hash that is the same in all passes over a file.
pub(super) fn hash(value: impl std::hash::Hash) -> u64 {
    FixedState::default().hash_one(value)
}

/// Parses tags such as `a=b,c=d` and leaves out the empty ones.
///
/// InfluxDB's HTTP API escapes commas, spaces and equal signs as in line protocol, but its CLI does not. If the text
/// cannot be parsed as escaped, it is parsed as raw text, in which a comma only ends a value if `key=` follows it.
pub(super) fn parse_tags(text: &str) -> Vec<(String, String)> {
    let mut tags = parse_escaped_tags(text).unwrap_or_else(|| parse_raw_tags(text));
    tags.retain(|(_, value)| !value.is_empty());
    tags
}

fn parse_escaped_tags(mut text: &str) -> Option<Vec<(String, String)>> {
    let mut tags = Vec::new();
    while !text.is_empty() {
        let (key, rest) = take_escaped(text, &[',', '=', ' ']);
        let (value, rest) = take_escaped(rest.strip_prefix('=')?, &[',', '=', ' ']);
        tags.push((key, value));
        text = if rest.is_empty() {
            rest
        } else {
            rest.strip_prefix(',')?
        };
    }
    Some(tags)
}

/// Unescapes text up to the first unescaped special character. Also returns the remaining text.
fn take_escaped<'a>(mut text: &'a str, special: &[char]) -> (String, &'a str) {
    let mut unescaped = String::new();
    while let Some(position) = text.find(special) {
        let Some(before) = text[..position].strip_suffix('\\') else {
            return (unescaped + &text[..position], &text[position..]);
        };
        unescaped.extend([before, &text[position..=position]]);
        text = &text[position + 1..];
    }
    (unescaped + text, "")
}

fn parse_raw_tags(text: &str) -> Vec<(String, String)> {
    let mut tags: Vec<(String, String)> = Vec::new();
    for part in text.split(',') {
        match (part.split_once('='), tags.last_mut()) {
            (Some((key, value)), _) => tags.push((key.to_string(), value.to_string())),
            (None, Some((_, value))) => value.extend([",", part]),
            // A cell without any `key=value` pair is stored as a single tag.
            (None, None) => tags.push(("tags".to_string(), part.to_string())),
        }
    }
    tags
}

/// Parses the result of [`format_series`].
pub(super) fn parse_series(text: &str) -> (String, Vec<(String, String)>) {
    let (measurement, rest) = take_escaped(text, &[',']);
    (
        measurement,
        parse_tags(rest.strip_prefix(',').unwrap_or(rest)),
    )
}

/// Formats a series as `measurement,key=value,…`, so that an import can read it back. Tags are only escaped if they
/// would otherwise be misread.
#[must_use]
pub fn format_series(measurement: &str, tags: &[(String, String)]) -> String {
    let join = |escape: fn(&str) -> String| {
        let pairs = tags
            .iter()
            .map(|(key, value)| format!("{}={}", escape(key), escape(value)));
        pairs.collect::<Vec<String>>().join(",")
    };
    let mut text = join(str::to_string);
    if !parse_tags(&text)
        .iter()
        .eq(tags.iter().filter(|(_, value)| !value.is_empty()))
    {
        text = join(|part| {
            part.replace(',', "\\,")
                .replace('=', "\\=")
                .replace(' ', "\\ ")
        });
    }
    format!("{},{text}", measurement.replace(',', "\\,"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Line protocol cannot express a name that ends with a backslash.
    const NAME: &str = r"[ab,= \\]{0,4}[ab,= ]";

    proptest! {
        #[test]
        fn formatted_series_round_trips(measurement in NAME, tags in prop::collection::vec((NAME, NAME), 0..3)) {
            prop_assert_eq!(parse_series(&format_series(&measurement, &tags)), (measurement, tags));
        }
    }
}
