//! Character classes.

use super::{RegexError, Result, Translator, consumed_text, escape, unicode};

/// A class without characters. It stands for surrogates, which RE2 accepts but no text contains.
pub(super) const EMPTY_CLASS: &str = r"[^\x00-\x{10FFFF}]";
const FIRST_SURROGATE: u32 = 0xD800;
const LAST_SURROGATE: u32 = 0xDFFF;

/// The characters that have a meaning in the `regex` crate, inside or outside a class.
const META_CHARACTERS: &str = r"\.+*?()|[]{}^$&-~";

const POSIX_CLASSES: &[&str] = &[
    "alnum", "alpha", "ascii", "blank", "cntrl", "digit", "graph", "lower", "print", "punct",
    "space", "upper", "word", "xdigit",
];

impl Translator<'_> {
    /// Reads `[…]`.
    pub(super) fn read_class(&mut self) -> Result<()> {
        let start = self.rest;
        let opening = if start.starts_with("[^") { "[^" } else { "[" };
        self.skip(opening.len());
        let mut class = opening.to_string();
        // In the first position, `]` is a character.
        self.read_class_item(start, &mut class)?;
        while !self.rest.starts_with(']') {
            self.read_class_item(start, &mut class)?;
        }
        self.skip(1);
        class.push(']');
        self.push_characters(&class);
        Ok(())
    }

    fn read_class_item(&mut self, start: &str, class: &mut String) -> Result<()> {
        let named_class = match self.read_posix_class()? {
            None => self.read_class_escape()?,
            posix_class => posix_class,
        };
        if let Some(named_class) = named_class {
            class.push_str(&named_class);
            return Ok(());
        }
        let range = self.rest;
        let low = self.read_class_char(start)?;
        let mut high = low;
        if self.rest.starts_with('-') && !self.rest.starts_with("-]") && self.rest.len() > 1 {
            self.skip(1);
            high = self.read_class_char(start)?;
        }
        if high < low {
            return Err(RegexError::ClassRange(consumed_text(range, self.rest)));
        }
        write_range(class, low, high);
        Ok(())
    }

    fn read_class_char(&mut self, start: &str) -> Result<u32> {
        let (code_point, after) = match self.rest.chars().next() {
            None => return Err(RegexError::MissingBracket(start.to_string())),
            Some('\\') => escape::parse(self.rest)?,
            Some(c) => (c.into(), &self.rest[c.len_utf8()..]),
        };
        self.rest = after;
        Ok(code_point)
    }

    /// Reads `[:alpha:]` or a similar class, if one is at the cursor.
    fn read_posix_class(&mut self) -> Result<Option<String>> {
        if !self.may_have_posix_class {
            return Ok(None);
        }
        let Some(tail) = self.rest.strip_prefix("[:") else {
            return Ok(None);
        };
        let Some((name, after)) = tail.split_once(":]") else {
            self.may_have_posix_class = false;
            return Ok(None);
        };
        let (is_negated, name) = split_negation(name);
        if !POSIX_CLASSES.contains(&name) {
            return Err(RegexError::ClassRange(self.text_until(after)));
        }
        self.rest = after;
        Ok(Some(bracket(&format!("[:{name}:]"), is_negated)))
    }

    /// Reads `\d` or a similar class, `\pL` or `\p{Greek}`, if one is at the cursor.
    pub(super) fn read_class_escape(&mut self) -> Result<Option<String>> {
        let items = match self.rest.get(..2) {
            Some(r"\d" | r"\D") => "0-9",
            Some(r"\s" | r"\S") => r"\t\n\f\r ",
            Some(r"\w" | r"\W") => "0-9A-Za-z_",
            Some(r"\p" | r"\P") => return self.read_unicode_class().map(Some),
            _ => return Ok(None),
        };
        let is_negated = self.rest[1..].starts_with(char::is_uppercase);
        self.skip(2);
        Ok(Some(bracket(items, is_negated)))
    }

    fn read_unicode_class(&mut self) -> Result<String> {
        let tail = &self.rest[2..];
        let (name, after) = match tail.strip_prefix('{') {
            Some(tail) => tail
                .split_once('}')
                .ok_or_else(|| RegexError::ClassRange(self.rest.to_string()))?,
            None => tail.split_at(tail.chars().next().map_or(0, char::len_utf8)),
        };
        let (has_caret, name) = split_negation(name);
        let items = unicode::class_items(name);
        let items = items.ok_or_else(|| RegexError::ClassRange(self.text_until(after)))?;
        let is_negated = self.rest.starts_with(r"\P") != has_caret;
        self.rest = after;
        Ok(bracket(&items, is_negated))
    }
}

fn split_negation(name: &str) -> (bool, &str) {
    name.strip_prefix('^')
        .map_or((false, name), |name| (true, name))
}

/// Builds a class that can stand alone or inside another. With the flag `i`, both syntaxes add the other cases first
/// and negate afterwards.
fn bracket(items: &str, is_negated: bool) -> String {
    format!("[{}{items}]", if is_negated { "^" } else { "" })
}

/// Appends a range of code points as an item of a class. A single code point is also valid outside a class.
pub(super) fn write_range(out: &mut String, low: u32, high: u32) {
    let to_char = |code_point, instead| char::from_u32(code_point).or(char::from_u32(instead));
    let bounds = to_char(low, LAST_SURROGATE + 1).zip(to_char(high, FIRST_SURROGATE - 1));
    match bounds {
        Some((low, high)) if low == high => write_char(out, low),
        Some((low, high)) if low < high => {
            write_char(out, low);
            out.push('-');
            write_char(out, high);
        }
        _ => out.push_str(EMPTY_CLASS),
    }
}

fn write_char(out: &mut String, c: char) {
    match c {
        // `[:alpha:]` must not arise from single characters.
        ':' => out.push_str(r"\x3A"),
        c if META_CHARACTERS.contains(c) => out.extend(['\\', c]),
        c => out.push(c),
    }
}
