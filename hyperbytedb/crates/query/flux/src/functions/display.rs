//! `display`, which formats any value for people to read. The members of a record are sorted by name.

use super::arguments::Any;
use super::declare::declare;
use super::{Call, Function};
use crate::error::Result;
use crate::text;
use crate::value::{Name, Record, Value};

/// With more elements, each gets its own line.
const MAX_ON_ONE_LINE: usize = 3;

pub(super) const FUNCTIONS: &[Function] = declare! {
    Scalar, call;
    /// Shows any value as text, also arrays, records and dictionaries.
    "display"(v: Any) => {
        let mut out = CountedText::new(call);
        show(&mut out, v, 0)?;
        call.new_string(out.text)
    };
};

/// Text that is counted while it grows. Values may share their parts, so the text of a small one can be huge.
pub(super) struct CountedText<'a> {
    call: &'a Call<'a>,
    pub text: String,
}

impl<'a> CountedText<'a> {
    pub fn new(call: &'a Call<'a>) -> Self {
        Self {
            call,
            text: String::new(),
        }
    }

    pub fn push(&mut self, text: &str) -> Result<()> {
        self.call.charge_steps(1)?;
        self.call.reserve(text.len())?;
        self.text.push_str(text);
        Ok(())
    }
}

pub(super) fn sorted_members(record: &Record) -> Vec<(&Name, &Value)> {
    let mut members: Vec<_> = record.iter().collect();
    members.sort_unstable_by_key(|(name, _)| *name);
    members
}

fn show(out: &mut CountedText<'_>, value: &Value, depth: usize) -> Result<()> {
    crate::with_stack(|| match value {
        Value::Null | Value::TypedNull(_) => out.push("<null>"),
        Value::Bytes(bytes) => out.push(&format!("0x{}", hex::encode(bytes))),
        Value::Duration(duration) => out.push(&duration.to_string()),
        Value::Regex(pattern) => out.push(pattern.source()),
        Value::Dynamic(inner) => {
            out.push("dynamic(")?;
            let is_plain = matches!(**inner, Value::Dictionary(_));
            show_parts(
                out,
                inner,
                depth,
                if is_plain {
                    Value::clone
                } else {
                    Value::to_dynamic
                },
            )?;
            out.push(")")
        }
        _ => show_parts(out, value, depth, Value::clone),
    })
}

/// `wrap` gives each part the form in which a script would see it.
fn show_parts(
    out: &mut CountedText<'_>,
    value: &Value,
    depth: usize,
    wrap: fn(&Value) -> Value,
) -> Result<()> {
    let (brackets, parts): (_, Vec<_>) = match value {
        Value::Array(array) => (
            ["[", "]"],
            array.iter().map(|element| (None, element)).collect(),
        ),
        Value::Dictionary(dictionary) if dictionary.entries().is_empty() => return out.push("[:]"),
        Value::Dictionary(dictionary) => (
            ["[", "]"],
            dictionary
                .entries()
                .iter()
                .map(|(key, value)| (Some(key.clone()), value))
                .collect(),
        ),
        Value::Record(record) => {
            let members = sorted_members(record).into_iter();
            (
                ["{", "}"],
                members
                    .map(|(name, value)| (Some(Value::String(name.clone())), value))
                    .collect(),
            )
        }
        Value::Function(_) | Value::Stream(_) => {
            return out.push(&format!("<{}>", value.type_name()));
        }
        other => {
            return match other.cell() {
                Some(cell) if !other.is_null() => out.push(&text::to_string(cell)),
                _ => show(out, other, depth),
            };
        }
    };

    let has_lines = parts.len() > MAX_ON_ONE_LINE;
    let line = |depth: usize| {
        if has_lines {
            format!("\n{}", "    ".repeat(depth))
        } else {
            String::new()
        }
    };

    out.push(brackets[0])?;
    for (index, (label, part)) in parts.iter().enumerate() {
        out.push(match index {
            0 => "",
            _ if has_lines => ",",
            _ => ", ",
        })?;
        out.push(&line(depth + 1))?;
        if let Some(label) = label {
            show(out, label, depth)?;
            out.push(": ")?;
        }
        show(out, &wrap(part), depth + 1)?;
    }
    out.push(&line(depth))?;
    out.push(brackets[1])
}
