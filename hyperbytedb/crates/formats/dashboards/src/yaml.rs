//! Builds JSON values from the events of a YAML parser. The library's own loader would expand aliases without a limit.

use std::collections::BTreeMap;
use std::str::Chars;

use serde_json::{Number, Value};
use yaml_rust2::Yaml;
use yaml_rust2::parser::{Event, Parser, Tag};
use yaml_rust2::scanner::TScalarStyle;

use crate::documents::MAX_VALUES;
use crate::template::TemplateError;
use crate::{Members, coerce_to_text, list};

pub(crate) const MAX_DEPTH: usize = 64;
/// The bytes of text that anchors and aliases may copy in one file.
const MAX_COPIED_BYTES: usize = 16 << 20;
/// The key whose value is an object, or a list of objects, with further members.
const MERGE_KEY: &str = "<<";

/// The documents of a file.
pub(crate) fn parse(text: &str) -> Result<Vec<Value>, TemplateError> {
    let mut builder = TreeBuilder {
        parser: Parser::new_from_str(text),
        anchors: BTreeMap::new(),
        budget: Budget::default(),
    };

    let mut documents = Vec::new();
    loop {
        match builder.next_event()? {
            Event::StreamEnd => return Ok(documents),
            Event::StreamStart | Event::DocumentStart | Event::DocumentEnd => {}
            first => documents.push(builder.build(first, 1)?),
        }
    }
}

/// What a file has used of its limits.
#[derive(Default)]
struct Budget {
    values: usize,
    copied_bytes: usize,
}

impl Budget {
    fn add_value(&mut self, depth: usize) -> Result<(), TemplateError> {
        self.values += 1;
        if self.values > MAX_VALUES || self.copied_bytes > MAX_COPIED_BYTES {
            return Err(TemplateError::TooManyValues);
        }
        if depth > MAX_DEPTH {
            return Err(TemplateError::TooDeep);
        }
        Ok(())
    }

    fn add_copy(&mut self, value: &Value, depth: usize) -> Result<(), TemplateError> {
        match value {
            Value::String(text) => self.copied_bytes += text.len(),
            Value::Array(items) => {
                for item in items {
                    self.add_copy(item, depth + 1)?;
                }
            }
            Value::Object(members) => {
                for (key, member) in members {
                    self.copied_bytes += key.len();
                    self.add_copy(member, depth + 1)?;
                }
            }
            _ => {}
        }
        self.add_value(depth)
    }
}

struct TreeBuilder<'a> {
    parser: Parser<Chars<'a>>,
    /// By the parser's ids, of which 0 means no anchor.
    anchors: BTreeMap<usize, Value>,
    budget: Budget,
}

impl TreeBuilder<'_> {
    fn next_event(&mut self) -> Result<Event, TemplateError> {
        match self.parser.next_token() {
            Ok((event, _)) => Ok(event),
            Err(error) => Err(syntax_error(&error.to_string())),
        }
    }

    /// Builds the value that begins with an event.
    fn build(&mut self, first: Event, depth: usize) -> Result<Value, TemplateError> {
        self.budget.add_value(depth)?;
        let (value, anchor) = match first {
            Event::Scalar(text, style, anchor, tag) => (scalar(text, style, tag.as_ref()), anchor),
            Event::SequenceStart(anchor, _) => (self.build_list(depth)?, anchor),
            Event::MappingStart(anchor, _) => (self.build_object(depth)?, anchor),
            Event::Alias(anchor) => {
                let value = self
                    .anchors
                    .get(&anchor)
                    .ok_or_else(|| syntax_error("an alias refers to a value that contains it"))?;
                self.budget.add_copy(value, depth)?;
                return Ok(value.clone());
            }
            _ => return Err(syntax_error("a value is missing")),
        };

        if anchor != 0 {
            self.budget.add_copy(&value, depth)?;
            self.anchors.insert(anchor, value.clone());
        }
        Ok(value)
    }

    fn build_list(&mut self, depth: usize) -> Result<Value, TemplateError> {
        let mut items = Vec::new();
        loop {
            match self.next_event()? {
                Event::SequenceEnd => return Ok(Value::Array(items)),
                first => items.push(self.build(first, depth + 1)?),
            }
        }
    }

    fn build_object(&mut self, depth: usize) -> Result<Value, TemplateError> {
        let mut members = Members::new();
        loop {
            let event = self.next_event()?;
            let is_merge =
                matches!(&event, Event::Scalar(text, TScalarStyle::Plain, ..) if text == MERGE_KEY);
            let mut key = match event {
                Event::MappingEnd => return Ok(Value::Object(members)),
                // A key keeps its spelling, even if it looks like a number.
                Event::Scalar(text, _, 0, _) => Value::String(text),
                first => self.build(first, depth + 1)?,
            };
            coerce_to_text(&mut key);
            let Value::String(key) = key else {
                return Err(syntax_error("a key is not a text"));
            };

            let first = self.next_event()?;
            let value = self.build(first, depth + 1)?;
            if is_merge && (value.is_object() || value.is_array()) {
                merge(&mut members, &value);
            } else {
                members.insert(key, value);
            }
        }
    }
}

fn merge(members: &mut Members, merged: &Value) {
    let objects = list(merged).iter().chain([merged]);
    for (key, value) in objects.filter_map(Value::as_object).flatten() {
        members.entry(key).or_insert_with(|| value.clone());
    }
}

fn scalar(text: String, style: TScalarStyle, tag: Option<&Tag>) -> Value {
    if style != TScalarStyle::Plain || tag.is_some_and(|tag| tag.suffix == "str") {
        return Value::String(text);
    }

    // The library reads an integer beyond the signed ones as a float.
    if let Ok(unsigned) = text.parse::<u64>() {
        return unsigned.into();
    }

    let resolved = Yaml::from_str(&text);
    match resolved {
        Yaml::Null => Value::Null,
        Yaml::Boolean(flag) => flag.into(),
        Yaml::Integer(integer) => integer.into(),
        // JSON has no infinity, so `.inf` stays a text.
        _ => match resolved.as_f64().and_then(Number::from_f64) {
            Some(number) => Value::Number(number),
            None => Value::String(text),
        },
    }
}

fn syntax_error(cause: &str) -> TemplateError {
    TemplateError::Syntax("YAML", cause.to_string())
}
