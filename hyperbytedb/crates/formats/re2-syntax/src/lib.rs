//! Parses regular expressions in InfluxDB's syntax, which is RE2 as Go implements it, and translates them for the
//! `regex` crate.
//!
//! The two syntaxes look alike but differ in many details: in Rust, `\<` is a word boundary, `{id}` is an error, `\d`
//! covers all scripts and `[a--b]` is a difference of sets. No text is therefore copied. Each element is written anew
//! in a form that has only one meaning, together with the flags that apply to it.

mod class;
mod escape;
mod list;
mod template;
mod unicode;

use std::fmt::Write as _;

pub use list::listed_texts;
pub use template::{TemplatePart, parse_template};

/// The reason why a regular expression is invalid, with the offending part.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RegexError {
    #[error("error parsing regexp: missing closing ]: `{0}`")]
    MissingBracket(String),
    #[error("error parsing regexp: missing closing ): `{0}`")]
    MissingParen(String),
    #[error("error parsing regexp: unexpected ): `{0}`")]
    UnexpectedParen(String),
    #[error("error parsing regexp: missing argument to repetition operator: `{0}`")]
    MissingArgument(String),
    #[error("error parsing regexp: invalid nested repetition operator: `{0}`")]
    NestedRepetition(String),
    #[error("error parsing regexp: invalid repeat count: `{0}`")]
    RepeatCount(String),
    #[error("error parsing regexp: invalid escape sequence: `{0}`")]
    Escape(String),
    #[error("error parsing regexp: trailing backslash at end of expression: ``")]
    TrailingBackslash,
    #[error("error parsing regexp: invalid or unsupported Perl syntax: `{0}`")]
    PerlSyntax(String),
    #[error("error parsing regexp: invalid named capture: `{0}`")]
    NamedCapture(String),
    #[error("error parsing regexp: invalid character class range: `{0}`")]
    ClassRange(String),
    #[error("error parsing regexp: expression nests too deeply: `{0}`")]
    TooDeep(String),
}

type Result<T> = std::result::Result<T, RegexError>;

/// The limit for a count, and for the product of nested counts.
const MAX_REPEAT_COUNT: u32 = 1000;
const MAX_GROUP_DEPTH: usize = 1000;

/// Translates an RE2 pattern into a pattern of the `regex` crate that matches the same texts. The result only tells
/// whether a text matches: it has no captures, and all its repetitions are greedy.
///
/// # Errors
/// When the pattern is invalid, with InfluxDB's message for the first error.
pub fn translate_regex(pattern: &str) -> Result<String> {
    let translator = translate(pattern, false)?;
    // An ASCII `\B` also holds between the bytes of a character. The `regex` crate discards such a match, and with it
    // any longer one that began earlier. Stepping over whole characters keeps it from looking there.
    if translator.has_non_boundary {
        return Ok(format!("^(?s:.)*(?:{})", translator.out));
    }
    Ok(translator.out)
}

/// A pattern of the `regex` crate that finds the same parts of a text as an RE2 pattern.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SearchRegex {
    pub pattern: String,
    /// The names of the capturing groups from the first on; empty for a group without one. The pattern has no names,
    /// because RE2 allows more of them.
    pub group_names: Vec<String>,
}

/// Like [`translate_regex`], but keeps captures and lazy repetitions.
///
/// # Errors
/// When the pattern is invalid.
pub fn translate_regex_for_search(pattern: &str) -> Result<SearchRegex> {
    translate(pattern, true).map(|translator| SearchRegex {
        pattern: translator.out,
        group_names: translator.group_names,
    })
}

fn translate(pattern: &str, is_for_search: bool) -> Result<Translator<'_>> {
    let mut translator = Translator {
        pattern,
        rest: pattern,
        out: String::with_capacity(pattern.len()),
        is_for_search,
        group_names: Vec::new(),
        group: Group::default(),
        outer_groups: Vec::new(),
        last_repeat: None,
        has_non_boundary: false,
        may_have_posix_class: true,
    };
    while let Some(c) = translator.rest.chars().next() {
        translator.step(c)?;
    }
    if !translator.outer_groups.is_empty() {
        return Err(RegexError::MissingParen(pattern.to_string()));
    }
    Ok(translator)
}

struct Translator<'a> {
    pattern: &'a str,
    rest: &'a str,
    out: String,
    is_for_search: bool,
    group_names: Vec<String>,
    /// The innermost open group, or the whole pattern.
    group: Group,
    outer_groups: Vec<Group>,
    /// If a repetition operator directly precedes the cursor, the rest of the pattern starting at that operator.
    last_repeat: Option<&'a str>,
    has_non_boundary: bool,
    /// False once a search for `:]` has failed. Repeating it for each `[:` would take quadratic time.
    may_have_posix_class: bool,
}

#[derive(Clone, Copy, Default)]
struct Group {
    flags: Flags,
    /// The product of the nested counts in the last operand; `None` if a repetition would have nothing to apply to.
    operand_repeats: Option<u32>,
    /// The largest such product among the earlier operands.
    max_repeats: u32,
}

impl Group {
    fn set_operand(&mut self, repeats: Option<u32>) {
        let previous = std::mem::replace(&mut self.operand_repeats, repeats);
        self.max_repeats = self.max_repeats.max(previous.unwrap_or(1));
    }
}

#[derive(Clone, Copy, Default)]
struct Flags {
    ignore_case: bool,
    multi_line: bool,
    dot_matches_newline: bool,
    swaps_greed: bool,
}

/// The bounds of a repetition.
#[derive(Clone, Copy)]
struct Repeat {
    min: u32,
    max: Option<u32>,
}

impl<'a> Translator<'a> {
    fn step(&mut self, c: char) -> Result<()> {
        let previous_repeat = self.last_repeat.take();
        if let Some((repeat, after)) = parse_repeat(self.rest) {
            return self.repeat(repeat, after, previous_repeat);
        }
        match c {
            '(' => return self.open_group(),
            '[' => return self.read_class(),
            '\\' => return self.read_escape_outside_class(),
            ')' => self.close_group()?,
            '|' => {
                self.out.push('|');
                self.group.set_operand(None);
            }
            '^' => self.push_operand("^", self.group.flags.multi_line.then_some('m')),
            '$' => self.push_operand("$", self.group.flags.multi_line.then_some('m')),
            '.' => self.push_operand(".", self.group.flags.dot_matches_newline.then_some('s')),
            c => self.push_literal(c.into()),
        }
        self.skip(c.len_utf8());
        Ok(())
    }

    fn skip(&mut self, bytes: usize) {
        self.rest = &self.rest[bytes..];
    }

    /// The text from the cursor up to `after`, which is a suffix of the remaining text.
    fn text_until(&self, after: &str) -> String {
        consumed_text(self.rest, after)
    }

    fn push_operand(&mut self, operand: &str, flag: Option<char>) {
        match flag {
            Some(flag) => _ = write!(self.out, "(?{flag}:{operand})"),
            None => self.out.push_str(operand),
        }
        self.group.set_operand(Some(1));
    }

    /// Appends a character or a class, to which the flag `i` applies.
    fn push_characters(&mut self, operand: &str) {
        self.push_operand(operand, self.group.flags.ignore_case.then_some('i'));
    }

    fn push_literal(&mut self, code_point: u32) {
        let mut literal = String::new();
        class::write_range(&mut literal, code_point, code_point);
        self.push_characters(&literal);
    }

    fn repeat(&mut self, repeat: Repeat, after: &'a str, previous: Option<&'a str>) -> Result<()> {
        let Repeat { min, max } = repeat;
        let count = max.unwrap_or(min);
        if min > count || count > MAX_REPEAT_COUNT {
            return Err(RegexError::RepeatCount(self.text_until(after)));
        }
        let is_lazy = after.starts_with('?') != self.group.flags.swaps_greed;
        let after = after.strip_prefix('?').unwrap_or(after);
        if let Some(previous) = previous {
            return Err(RegexError::NestedRepetition(consumed_text(previous, after)));
        }
        let Some(inner_repeats) = self.group.operand_repeats else {
            return Err(RegexError::MissingArgument(self.text_until(after)));
        };
        let repeats = match max {
            Some(0) => 1,
            _ => inner_repeats * count.max(1),
        };
        if repeats > MAX_REPEAT_COUNT {
            return Err(RegexError::RepeatCount(self.text_until(after)));
        }
        self.group.operand_repeats = Some(repeats);
        // `?` is written as a count, because after another repetition, as in `a*(?i)?`, it would make that one lazy.
        match (min, max) {
            (0, None) => self.out.push('*'),
            (1, None) => self.out.push('+'),
            (_, None) => _ = write!(self.out, "{{{min},}}"),
            (_, Some(max)) => _ = write!(self.out, "{{{min},{max}}}"),
        }
        if is_lazy && self.is_for_search {
            self.out.push('?');
        }
        self.last_repeat = Some(self.rest);
        self.rest = after;
        Ok(())
    }

    fn open_group(&mut self) -> Result<()> {
        if !self.rest.starts_with("(?") {
            self.skip(1);
            return self.enter_group(self.group.flags, Some(""));
        }
        let named_tail = ["(?P<", "(?<"]
            .iter()
            .find_map(|start| self.rest.strip_prefix(start));
        let Some(tail) = named_tail.filter(|tail| !tail.starts_with(['=', '!'])) else {
            return self.read_flags();
        };
        let Some((name, after)) = tail.split_once('>') else {
            return Err(RegexError::NamedCapture(self.rest.to_string()));
        };
        if name.is_empty() || !name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_') {
            return Err(RegexError::NamedCapture(self.text_until(after)));
        }
        self.rest = after;
        self.enter_group(self.group.flags, Some(name))
    }

    /// `capture` is the name of a capturing group.
    fn enter_group(&mut self, flags: Flags, capture: Option<&str>) -> Result<()> {
        if self.outer_groups.len() == MAX_GROUP_DEPTH {
            return Err(RegexError::TooDeep(self.pattern.to_string()));
        }
        self.outer_groups.push(self.group);
        self.group = Group {
            flags,
            ..Group::default()
        };
        if self.is_for_search
            && let Some(name) = capture
        {
            self.out.push('(');
            self.group_names.push(name.to_string());
        } else {
            self.out.push_str("(?:");
        }
        Ok(())
    }

    fn close_group(&mut self) -> Result<()> {
        let Some(mut outer) = self.outer_groups.pop() else {
            return Err(RegexError::UnexpectedParen(self.pattern.to_string()));
        };
        self.group.set_operand(None);
        outer.set_operand(Some(self.group.max_repeats));
        self.group = outer;
        self.out.push(')');
        Ok(())
    }

    /// Reads `(?flags)` or `(?flags:`.
    fn read_flags(&mut self) -> Result<()> {
        let mut tail = &self.rest[2..];
        let mut flags = self.group.flags;
        let mut negated = false;
        let mut has_flag = false;
        while let Some(c) = tail.chars().next() {
            tail = &tail[c.len_utf8()..];
            match c {
                'i' => flags.ignore_case = !negated,
                'm' => flags.multi_line = !negated,
                's' => flags.dot_matches_newline = !negated,
                'U' => flags.swaps_greed = !negated,
                '-' if !negated => negated = true,
                ':' | ')' if negated && !has_flag => break,
                ':' => {
                    self.rest = tail;
                    return self.enter_group(flags, None);
                }
                ')' => {
                    self.rest = tail;
                    self.group.flags = flags;
                    return Ok(());
                }
                _ => break,
            }
            has_flag = c != '-';
        }
        Err(RegexError::PerlSyntax(self.text_until(tail)))
    }

    fn read_escape_outside_class(&mut self) -> Result<()> {
        if let Some(quoted) = self.rest.strip_prefix(r"\Q") {
            let (text, after) = quoted.split_once(r"\E").unwrap_or((quoted, ""));
            text.chars().for_each(|c| self.push_literal(c.into()));
            self.rest = after;
        } else if let Some(assertion) = self.rest.get(..2).and_then(translate_assertion) {
            self.has_non_boundary |= self.rest.starts_with(r"\B");
            self.push_operand(assertion, None);
            self.skip(2);
        } else if let Some(class) = self.read_class_escape()? {
            self.push_characters(&class);
        } else {
            let (code_point, after) = escape::parse(self.rest)?;
            self.push_literal(code_point);
            self.rest = after;
        }
        Ok(())
    }
}

fn translate_assertion(escape: &str) -> Option<&'static str> {
    match escape {
        r"\A" => Some("^"),
        r"\z" => Some("$"),
        // The words of RE2 consist of ASCII characters.
        r"\b" => Some(r"(?-u:\b)"),
        r"\B" => Some(r"(?-u:\B)"),
        _ => None,
    }
}

/// Returns `before` without its suffix `after`.
fn consumed_text(before: &str, after: &str) -> String {
    let length = before.len().saturating_sub(after.len());
    before.get(..length).unwrap_or(before).to_string()
}

/// Parses `*`, `+`, `?`, `{n}`, `{n,}` or `{n,m}`, and returns the remaining text too. Any other brace is a literal.
fn parse_repeat(text: &str) -> Option<(Repeat, &str)> {
    let (operator, tail) = text.split_at_checked(1)?;
    let (min, max, after) = match operator {
        "*" => (0, None, tail),
        "+" => (1, None, tail),
        "?" => (0, Some(1), tail),
        "{" => {
            let end = tail.find(|c: char| !c.is_ascii_digit() && c != ',')?;
            let bounds = &tail[..end];
            let after = tail[end..].strip_prefix('}')?;
            let (min, max) = bounds.split_once(',').unwrap_or((bounds, bounds));
            let max = match max {
                "" => None,
                max => Some(parse_count(max)?),
            };
            (parse_count(min)?, max, after)
        }
        _ => return None,
    };
    Some((Repeat { min, max }, after))
}

fn parse_count(digits: &str) -> Option<u32> {
    if digits.is_empty() || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    if digits.len() > 1 && digits.starts_with('0') {
        return None;
    }
    Some(digits.parse().unwrap_or(u32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_patterns_are_accepted() {
        for pattern in [
            "",
            "^a.*b$",
            "[a-z]+?",
            "(a|b){2,3}",
            "[]a]",
            "[^]-]",
            "a{,2}",
            "{",
            "[[:alpha:]-z]",
            r"\d\.\pL\p{Greek}\x41\x{10FFFF}\Q(*\E",
            "(?i)x",
            "a(?i)*",
            "(?P<n>x)",
            "(?i-s:x)",
            r"\101",
            "é+",
            r"[\d-x]",
            "a**?".strip_suffix("*?").unwrap_or("a"),
        ] {
            assert!(translate_regex(pattern).is_ok(), "{pattern}");
        }
    }

    #[test]
    fn search_keeps_captures_and_greed() {
        let search = translate_regex_for_search("(?P<1st>^)*?(?:$)+(^)??(?U)^*$*?").unwrap();
        assert_eq!(search.pattern, "(^)*?(?:$)+(^){0,1}?^*?$*");
        assert_eq!(search.group_names, ["1st", ""]);
    }

    #[test]
    fn invalid_patterns_report_influxdb_messages() {
        for (pattern, message) in [
            ("[a", "missing closing ]: `[a`"),
            ("x[", "missing closing ]: `[`"),
            ("(a", "missing closing ): `(a`"),
            ("a)", "unexpected ): `a)`"),
            ("*", "missing argument to repetition operator: `*`"),
            ("a|+?", "missing argument to repetition operator: `+?`"),
            ("a**", "invalid nested repetition operator: `**`"),
            ("a{2}{3}", "invalid nested repetition operator: `{2}{3}`"),
            ("a{1001}", "invalid repeat count: `{1001}`"),
            (r"\q", r"invalid escape sequence: `\q`"),
            (r"\1", r"invalid escape sequence: `\1`"),
            ("a\\", "trailing backslash at end of expression: ``"),
            ("(?=a)", "invalid or unsupported Perl syntax: `(?=`"),
            ("(?<!a)", "invalid or unsupported Perl syntax: `(?<`"),
            ("(a{100}){11}", "invalid repeat count: `{11}`"),
            (r"\C", r"invalid escape sequence: `\C`"),
            (r"\xg1a", r"invalid escape sequence: `\xg1`"),
            (r"\x{110000}", r"invalid escape sequence: `\x{110000`"),
            (r"\p{greek}", r"invalid character class range: `\p{greek}`"),
            (r"\Q\E*", "missing argument to repetition operator: `*`"),
            ("[z-a]", "invalid character class range: `z-a`"),
            ("[[:foo:]]", "invalid character class range: `[:foo:]`"),
        ] {
            let text = translate_regex(pattern).map_err(|e| e.to_string());
            assert_eq!(
                text,
                Err(format!("error parsing regexp: {message}")),
                "{pattern}"
            );
        }
    }
}
