//! The key of a series: its measurement and its tags, escaped as in line protocol.

/// Separates the series from the field in TSM and WAL keys.
const SEPARATOR: &[u8] = b"#!~#";

/// Splits a TSM or WAL key into series and field. `None` if either is missing.
pub(crate) fn split_field(key: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut parts = key.windows(SEPARATOR.len());
    let end = parts.position(|part| part == SEPARATOR)?;
    let field = &key[end + SEPARATOR.len()..];
    (end > 0 && !field.is_empty()).then_some((&key[..end], field))
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SeriesKey {
    pub measurement: String,
    pub tags: Vec<(String, String)>,
}

impl SeriesKey {
    /// Splits a key as InfluxDB does: at delimiters that are not preceded by a backslash. A backslash that escapes
    /// nothing is kept.
    ///
    /// The measurement is unescaped as InfluxDB does it on a write, so `\=` and `\"` are unescaped too. If two
    /// backslashes precede such a character, we remove only one. InfluxDB's `inmem` index lists the name with both
    /// removed, but then finds no points under that name.
    pub fn parse(key: &str) -> Self {
        let (measurement, mut rest) = split_unescaped(key, b',');
        let mut tags = Vec::new();
        while !rest.is_empty() {
            let (key, tail) = split_unescaped(rest, b'=');
            let (value, tail) = split_unescaped(tail, b',');
            rest = tail;
            if !value.is_empty() {
                tags.push((unescape(key, ",= "), unescape(value, ",= ")));
            }
        }
        Self {
            measurement: unescape(measurement, ",= \""),
            tags,
        }
    }
}

/// The parts before and after the first `delimiter` that is not escaped.
fn split_unescaped(text: &str, delimiter: u8) -> (&str, &str) {
    let bytes = text.as_bytes();
    let is_delimiter =
        |index: &usize| bytes[*index] == delimiter && (*index == 0 || bytes[index - 1] != b'\\');
    match (0..bytes.len()).find(is_delimiter) {
        Some(index) => (&text[..index], &text[index + 1..]),
        None => (text, ""),
    }
}

fn unescape(text: &str, escaped: &str) -> String {
    if !text.contains('\\') {
        return text.to_string();
    }
    let mut plain = String::with_capacity(text.len());
    let mut characters = text.chars().peekable();
    while let Some(character) = characters.next() {
        let next = characters.next_if(|next| character == '\\' && escaped.contains(*next));
        plain.push(next.unwrap_or(character));
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(key: &str) -> (String, Vec<(String, String)>) {
        let key = SeriesKey::parse(key);
        (key.measurement, key.tags)
    }

    fn tags(tags: &[(&str, &str)]) -> Vec<(String, String)> {
        let owned = |(key, value): &(&str, &str)| (key.to_string(), value.to_string());
        tags.iter().map(owned).collect()
    }

    #[test]
    fn parse_unescapes_names() {
        assert_eq!(parsed("cpu"), ("cpu".into(), tags(&[])));
        let key = r"a\ b\,c=d\=e,k\=1\,\ =v\ \=\,,z=°C";
        let expected = tags(&[("k=1, ", "v =,"), ("z", "°C")]);
        assert_eq!(parsed(key), ("a b,c=d=e".into(), expected));
    }

    #[test]
    fn parse_keeps_non_escape_backslashes() {
        let key = r"a\b\\,c,path=C:\dir\\x,q=\";
        let expected = tags(&[("path", r"C:\dir\\x"), ("q", r"\")]);
        assert_eq!(parsed(key), (r"a\b\,c".into(), expected));
    }
}
