//! Recognizes patterns that only list texts, so that they can be treated as sets. Grafana sends such a pattern for a
//! variable with several values, and compiling one with thousands of them takes longer than most queries.

use super::escape;

/// Remote read puts one group around the one that Grafana has sent.
const MAX_GROUPS: usize = 2;

/// The texts that a pattern such as `^(a|b\.c|)$` matches, sorted and distinct. Returns `None` for any other kind of
/// pattern, and for an invalid one.
#[must_use]
pub fn listed_texts(pattern: &str) -> Option<Vec<String>> {
    let anchored = pattern.strip_prefix('^')?.strip_suffix('$')?;
    let mut list = anchored;
    for _ in 0..MAX_GROUPS {
        list = strip_group(list).unwrap_or(list);
    }

    let mut texts = parse_alternatives(list)?;
    // In `^a|b$`, each anchor belongs to one alternative.
    if texts.len() > 1 && list.len() == anchored.len() {
        return None;
    }

    texts.sort_unstable();
    texts.dedup();
    Some(texts)
}

/// If the parentheses are no pair, or the group has flags, the rest is no list of literals.
fn strip_group(pattern: &str) -> Option<&str> {
    let inner = pattern.strip_prefix('(')?.strip_suffix(')')?;
    Some(inner.strip_prefix("?:").unwrap_or(inner))
}

fn parse_alternatives(mut rest: &str) -> Option<Vec<String>> {
    let mut texts = Vec::new();
    let mut text = String::new();
    while let Some(position) = rest.find(is_special) {
        let (literal, special) = rest.split_at(position);
        text.push_str(literal);

        if let Some(after) = special.strip_prefix('|') {
            texts.push(std::mem::take(&mut text));
            rest = after;
        } else if special.starts_with('\\') {
            let (code_point, after) = escape::parse(special).ok()?;
            text.push(char::from_u32(code_point)?);
            rest = after;
        } else {
            return None;
        }
    }

    texts.push(text + rest);
    Some(texts)
}

fn is_special(character: char) -> bool {
    matches!(
        character,
        '\\' | '|' | '.' | '+' | '*' | '?' | '(' | ')' | '[' | '{' | '^' | '$'
    )
}
