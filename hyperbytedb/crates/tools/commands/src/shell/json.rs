//! Writes results as Go's `encoding/json` writes the types of InfluxDB's client, which omit empty members.

use super::response::{ResultCell, ResultSeries, StatementResult};

const INDENT: &str = "    ";

/// Writes one JSON document, whose text can be taken out as it grows.
#[derive(Debug)]
pub(super) struct JsonWriter {
    text: String,
    is_pretty: bool,
    depth: usize,
    /// Whether the innermost open array or object has no item yet.
    is_empty: bool,
    has_results: bool,
}

impl JsonWriter {
    pub(super) fn new(is_pretty: bool) -> Self {
        Self {
            text: "{".to_string(),
            is_pretty,
            depth: 1,
            is_empty: true,
            has_results: false,
        }
    }

    /// Returns the text that the result adds to the document.
    pub(super) fn push_result(&mut self, result: &StatementResult) -> String {
        if !std::mem::replace(&mut self.has_results, true) {
            self.key("results");
            self.open('[');
        }
        self.begin_item();
        self.open('{');
        self.array_member("series", &result.series, Self::series);
        self.array_member("messages", &result.messages, |writer, message| {
            writer.open('{');
            writer.string_member("level", &message.level);
            writer.string_member("text", &message.text);
            writer.close('}');
        });
        self.string_member("error", &result.error);
        self.close('}');
        std::mem::take(&mut self.text)
    }

    /// Returns the end of the document. `error` is the error of the whole request, or empty.
    pub(super) fn finish(mut self, error: &str) -> String {
        if self.has_results {
            self.close(']');
        }
        self.string_member("error", error);
        self.close('}');
        self.text + "\n"
    }

    fn series(&mut self, series: &ResultSeries) {
        self.open('{');
        self.string_member("name", &series.name);
        if !series.tags.is_empty() {
            self.key("tags");
            self.open('{');
            for (key, value) in &series.tags {
                self.key(key);
                self.string(value);
            }
            self.close('}');
        }
        self.array_member("columns", &series.columns, |writer, name| {
            writer.string(name)
        });
        self.array_member("values", &series.values, |writer, row| {
            writer.array(row, Self::cell)
        });
        if series.partial {
            self.key("partial");
            self.text.push_str("true");
        }
        self.close('}');
    }

    fn cell(&mut self, cell: &ResultCell) {
        match cell {
            ResultCell::Number { digits } => self.text.push_str(digits),
            ResultCell::Text(text) => self.string(text),
            ResultCell::Null => self.text.push_str("null"),
            ResultCell::Boolean(value) => self.text.push_str(&value.to_string()),
            ResultCell::List(cells) => self.array(cells, Self::cell),
        }
    }

    fn string_member(&mut self, key: &str, value: &str) {
        if !value.is_empty() {
            self.key(key);
            self.string(value);
        }
    }

    fn array_member<T>(&mut self, key: &str, items: &[T], write: fn(&mut Self, &T)) {
        if !items.is_empty() {
            self.key(key);
            self.array(items, write);
        }
    }

    fn array<T>(&mut self, items: &[T], write: fn(&mut Self, &T)) {
        self.open('[');
        for item in items {
            self.begin_item();
            write(self, item);
        }
        self.close(']');
    }

    fn key(&mut self, key: &str) {
        self.begin_item();
        self.string(key);
        self.text.push_str(if self.is_pretty { ": " } else { ":" });
    }

    fn string(&mut self, text: &str) {
        self.text.push('"');
        for character in text.chars() {
            match character {
                '"' | '\\' | '\n' | '\r' | '\t' => self.text.extend(character.escape_default()),
                '\0'..='\x1f' | '<' | '>' | '&' | '\u{2028}' | '\u{2029}' => {
                    self.text
                        .push_str(&format!("\\u{:04x}", u32::from(character)));
                }
                _ => self.text.push(character),
            }
        }
        self.text.push('"');
    }

    fn open(&mut self, bracket: char) {
        self.text.push(bracket);
        self.depth += 1;
        self.is_empty = true;
    }

    fn begin_item(&mut self) {
        if !std::mem::take(&mut self.is_empty) {
            self.text.push(',');
        }
        self.break_line();
    }

    fn close(&mut self, bracket: char) {
        self.depth -= 1;
        if !std::mem::take(&mut self.is_empty) {
            self.break_line();
        }
        self.text.push(bracket);
    }

    fn break_line(&mut self) {
        if self.is_pretty {
            self.text.push('\n');
            self.text.extend(std::iter::repeat_n(INDENT, self.depth));
        }
    }
}
