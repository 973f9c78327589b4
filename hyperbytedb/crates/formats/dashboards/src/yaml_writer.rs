//! Writes JSON values as YAML that parsers of both YAML 1.1 and 1.2 read alike.

use serde_json::Value;

const INDENT: &str = "  ";
/// The words that YAML 1.1 does not take for texts.
const KEYWORDS: [&str; 9] = ["y", "n", "yes", "no", "on", "off", "true", "false", "null"];
/// YAML allows 1,024 characters for a key that has no `?` before it.
const MAX_SIMPLE_KEY_BYTES: usize = 1000;

/// Writes each value as a document.
#[must_use]
pub fn to_yaml(documents: &[Value]) -> String {
    let mut yaml = String::new();
    for document in documents {
        yaml.push_str("---");
        write_value(&mut yaml, document, "");
    }
    yaml
}

/// Continues a line that ends in `---`, `-` or `KEY:`. The lines of the value's parts begin with `indent`.
fn write_value(yaml: &mut String, value: &Value, indent: &str) {
    let deeper = format!("{indent}{INDENT}");
    match value {
        Value::Array(items) if !items.is_empty() => {
            yaml.push('\n');
            for item in items {
                yaml.push_str(&format!("{indent}-"));
                write_value(yaml, item, &deeper);
            }
        }
        Value::Object(members) if !members.is_empty() => {
            let follows_dash = yaml.ends_with(" -");
            yaml.push(if follows_dash { ' ' } else { '\n' });
            for (index, (key, member)) in members.iter().enumerate() {
                if index > 0 || !follows_dash {
                    yaml.push_str(indent);
                }
                match format_text(key) {
                    key if key.len() > MAX_SIMPLE_KEY_BYTES => {
                        yaml.push_str(&format!("? {key}\n{indent}:"))
                    }
                    key => yaml.push_str(&format!("{key}:")),
                }
                write_value(yaml, member, &deeper);
            }
        }
        Value::String(text) if !indent.is_empty() && fits_block(text) => {
            yaml.push_str(" |-\n");
            for line in text.lines() {
                let indent = if line.is_empty() { "" } else { indent };
                yaml.push_str(&format!("{indent}{line}\n"));
            }
        }
        Value::String(text) => yaml.push_str(&format!(" {}\n", format_text(text))),
        other => yaml.push_str(&format!(" {other}\n")),
    }
}

/// Returns true for a text of several lines, such as a script, that a block keeps exactly.
fn fits_block(text: &str) -> bool {
    text.contains('\n') && text.trim() == text && !text.contains(|c| c != '\n' && needs_escape(c))
}

/// Returns true for a character that a parser may refuse, or take for a line break.
fn needs_escape(character: char) -> bool {
    character.is_control()
        || matches!(
            character,
            '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}'
        )
}

fn format_text(text: &str) -> String {
    let is_word = text.starts_with(|c: char| c.is_ascii_alphabetic())
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "_-./".contains(c))
        && !KEYWORDS.iter().any(|word| text.eq_ignore_ascii_case(word))
        && text.parse::<f64>().is_err();
    if is_word {
        return text.to_string();
    }

    let mut quoted = String::from('"');
    for character in text.chars() {
        match character {
            '"' | '\\' => quoted.extend(['\\', character]),
            '\n' => quoted.push_str("\\n"),
            _ if needs_escape(character) => {
                quoted.push_str(&format!("\\u{:04x}", u32::from(character)))
            }
            _ => quoted.push(character),
        }
    }
    quoted + "\""
}
