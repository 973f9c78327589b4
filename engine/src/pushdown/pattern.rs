//! Turns ClickHouse's tests of a string into regular expressions in RE2's syntax, which the node applies to tags.

/// The regular expression for `function(tag, text)`, or `None` if its meaning is not certain.
pub(super) fn regular_expression(function: &str, text: &str) -> Option<String> {
    let literal = || text.chars().map(escape).collect::<String>();
    let body = match function {
        // ClickHouse separates the strings of a column with this character while it searches them.
        _ if text.contains('\0') => return None,
        "like" => format!("^{}$", from_like(text)?),
        "startsWith" => format!("^{}", literal()),
        "endsWith" => format!("{}$", literal()),
        "match" if is_plain(text) => text.to_owned(),
        _ => return None,
    };
    // In ClickHouse, a dot matches a line break, too.
    Some(format!("(?s){body}"))
}

fn escape(character: char) -> String {
    if r"\.+*?()|[]{}^$".contains(character) {
        format!("\\{character}")
    } else {
        character.to_string()
    }
}

fn from_like(pattern: &str) -> Option<String> {
    let mut expression = String::new();
    let mut characters = pattern.chars();
    while let Some(character) = characters.next() {
        match character {
            '%' => expression.push_str(".*"),
            '_' => expression.push('.'),
            '\\' => {
                let escaped = characters.next().filter(|next| r"%_\".contains(*next))?;
                expression.push_str(&escape(escaped));
            }
            _ => expression.push_str(&escape(character)),
        }
    }
    Some(expression)
}

/// Returns false for flags and rare escapes. Their meaning depends on Unicode's tables, or on how ClickHouse looks for
/// literal text in a pattern before RE2 sees it.
fn is_plain(pattern: &str) -> bool {
    let mut characters = pattern.chars();
    while let Some(character) = characters.next() {
        let rest = characters.as_str();
        let is_known = match character {
            '\\' => (characters.next())
                .is_some_and(|next| next.is_ascii_punctuation() || "dDwW".contains(next)),
            '(' => !rest.starts_with('?') || rest.starts_with("?:"),
            _ => true,
        };
        if !is_known {
            return false;
        }
    }
    true
}
