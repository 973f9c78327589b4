//! Checks regular expressions against InfluxDB's RE2 syntax, so that an invalid one is rejected at parse time with
//! InfluxDB's message.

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

const MAX_REPEAT_COUNT: u32 = 1000;
const MAX_GROUP_DEPTH: usize = 1000;

/// Checks that `pattern` is a valid RE2 regular expression.
///
/// # Errors
/// When it is invalid, with InfluxDB's message for the first error.
pub fn check_regex(pattern: &str) -> Result<()> {
    let mut checker = RegexChecker {
        pattern,
        rest: pattern,
        open_groups: 0,
        has_operand: false,
        last_repeat: None,
    };
    while let Some(c) = checker.rest.chars().next() {
        checker.step(c)?;
    }
    if checker.open_groups > 0 {
        return Err(RegexError::MissingParen(pattern.to_string()));
    }
    Ok(())
}

struct RegexChecker<'a> {
    pattern: &'a str,
    rest: &'a str,
    open_groups: usize,
    /// True if a repetition has an operand to apply to.
    has_operand: bool,
    /// If a repetition operator directly precedes the cursor, the rest of the pattern starting at that operator.
    last_repeat: Option<&'a str>,
}

impl<'a> RegexChecker<'a> {
    fn step(&mut self, c: char) -> Result<()> {
        let previous_repeat = self.last_repeat.take();
        match c {
            '(' => return self.open_group(),
            ')' => {
                if self.open_groups == 0 {
                    return Err(RegexError::UnexpectedParen(self.pattern.to_string()));
                }
                self.open_groups -= 1;
                self.skip(1);
                self.has_operand = true;
            }
            '|' => {
                self.skip(1);
                self.has_operand = false;
            }
            '*' | '+' | '?' => {
                let after = &self.rest[1..];
                return self.check_repetition(after, previous_repeat);
            }
            '{' => {
                if let Some((after, valid)) = parse_repeat_range(&self.rest[1..]) {
                    if !valid {
                        return Err(RegexError::RepeatCount(self.text_until(after)));
                    }
                    return self.check_repetition(after, previous_repeat);
                }
                self.skip(1);
                self.has_operand = true;
            }
            '[' => {
                self.check_class()?;
                self.has_operand = true;
            }
            '\\' => {
                self.check_escape_outside_class()?;
                self.has_operand = true;
            }
            c => {
                self.skip(c.len_utf8());
                self.has_operand = true;
            }
        }
        Ok(())
    }

    fn skip(&mut self, bytes: usize) {
        self.rest = &self.rest[bytes..];
    }

    /// The text from the cursor up to `after`, which is a suffix of the remaining text.
    fn text_until(&self, after: &str) -> String {
        consumed_text(self.rest, after)
    }

    fn check_repetition(&mut self, after: &'a str, previous: Option<&'a str>) -> Result<()> {
        let before = self.rest;
        let after = after.strip_prefix('?').unwrap_or(after);
        if let Some(previous) = previous {
            return Err(RegexError::NestedRepetition(consumed_text(previous, after)));
        }
        if !self.has_operand {
            return Err(RegexError::MissingArgument(consumed_text(before, after)));
        }
        self.rest = after;
        self.last_repeat = Some(before);
        Ok(())
    }

    fn open_group(&mut self) -> Result<()> {
        if self.rest.starts_with("(?") {
            return self.check_perl_group();
        }
        self.skip(1);
        self.enter_group()
    }

    fn enter_group(&mut self) -> Result<()> {
        self.has_operand = false;
        self.open_groups += 1;
        if self.open_groups > MAX_GROUP_DEPTH {
            return Err(RegexError::TooDeep(self.pattern.to_string()));
        }
        Ok(())
    }

    /// Checks `(?P<name>`, `(?flags)` and `(?flags:`.
    fn check_perl_group(&mut self) -> Result<()> {
        let named_tail = ["(?P<", "(?<"]
            .iter()
            .find_map(|start| self.rest.strip_prefix(start));
        if let Some(tail) = named_tail
            && !tail.starts_with(['=', '!'])
        {
            let Some((name, after)) = tail.split_once('>') else {
                return Err(RegexError::NamedCapture(self.rest.to_string()));
            };
            if name.is_empty() || !name.chars().all(crate::lexer::is_ident_char) {
                return Err(RegexError::NamedCapture(self.text_until(after)));
            }
            self.rest = after;
            return self.enter_group();
        }
        let mut tail = &self.rest[2..];
        let (mut negated, mut has_flag) = (false, false);
        while let Some(c) = tail.chars().next() {
            tail = &tail[c.len_utf8()..];
            match c {
                'i' | 'm' | 's' | 'U' => has_flag = true,
                '-' if !negated => (negated, has_flag) = (true, false),
                ':' | ')' if negated && !has_flag => break,
                ':' => {
                    self.rest = tail;
                    return self.enter_group();
                }
                ')' => {
                    self.rest = tail;
                    return Ok(());
                }
                _ => break,
            }
        }
        Err(RegexError::PerlSyntax(self.text_until(tail)))
    }

    fn check_escape_outside_class(&mut self) -> Result<()> {
        if let Some(quoted) = self.rest.strip_prefix("\\Q") {
            self.rest = quoted.split_once("\\E").map_or("", |(_, after)| after);
            return Ok(());
        }
        if self.rest[1..].starts_with(['A', 'b', 'B', 'C', 'z']) {
            self.skip(2);
            return Ok(());
        }
        if !self.skip_perl_class()? {
            self.read_escape()?;
        }
        Ok(())
    }

    /// Skips `\d` and similar classes, `\pL` and `\p{Greek}`.
    fn skip_perl_class(&mut self) -> Result<bool> {
        let tail = &self.rest[1..];
        if tail.starts_with(['d', 'D', 's', 'S', 'w', 'W']) {
            self.skip(2);
            return Ok(true);
        }
        if !tail.starts_with(['p', 'P']) {
            return Ok(false);
        }
        let mut name = tail[1..].chars();
        match name.next() {
            None => return Err(RegexError::Escape(self.rest.to_string())),
            Some('{') => {
                let Some((_, after)) = tail.split_once('}') else {
                    return Err(RegexError::ClassRange(self.rest.to_string()));
                };
                self.rest = after;
            }
            Some(_) => self.rest = name.as_str(),
        }
        Ok(true)
    }

    /// Reads one escaped character.
    fn read_escape(&mut self) -> Result<char> {
        let before = self.rest;
        let mut chars = before[1..].chars();
        let Some(c) = chars.next() else {
            return Err(RegexError::TrailingBackslash);
        };
        let tail = chars.as_str();
        let invalid = |after: &str| RegexError::Escape(consumed_text(before, after));
        let (value, after) = match c {
            '1'..='7' if !tail.starts_with(|c: char| c.is_digit(8)) => return Err(invalid(tail)),
            '0'..='7' => {
                let digits = count_leading_digits(tail, 2, 8);
                let value = format!("{c}{}", &tail[..digits]);
                (u32::from_str_radix(&value, 8).ok(), &tail[digits..])
            }
            'x' if tail.starts_with('{') => {
                let digits = count_leading_digits(&tail[1..], 8, 16);
                let Some(after) = tail[1 + digits..].strip_prefix('}') else {
                    return Err(invalid(&tail[1 + digits..]));
                };
                let value = u32::from_str_radix(&tail[1..=digits], 16).ok();
                (value, after)
            }
            'x' => {
                let digits = count_leading_digits(tail, 2, 16);
                if digits < 2 {
                    return Err(invalid(&tail[digits..]));
                }
                (u32::from_str_radix(&tail[..2], 16).ok(), &tail[2..])
            }
            'a' => (Some(7), tail),
            'f' => (Some(12), tail),
            'n' => (Some(10), tail),
            'r' => (Some(13), tail),
            't' => (Some(9), tail),
            'v' => (Some(11), tail),
            c if c.is_ascii() && !c.is_ascii_alphanumeric() => (Some(u32::from(c)), tail),
            _ => return Err(invalid(tail)),
        };
        self.rest = after;
        value.and_then(char::from_u32).ok_or_else(|| invalid(after))
    }

    fn check_class(&mut self) -> Result<()> {
        let start = self.rest;
        self.skip(1);
        if self.rest.starts_with('^') {
            self.skip(1);
        }
        let mut first = true;
        while first || !self.rest.starts_with(']') {
            first = false;
            if self.rest.is_empty() {
                return Err(RegexError::MissingBracket(start.to_string()));
            }
            self.check_class_item(start)?;
        }
        self.skip(1);
        Ok(())
    }

    fn check_class_item(&mut self, start: &str) -> Result<()> {
        if self.rest.starts_with("[:")
            && let Some((name, after)) = self.rest[2..].split_once(":]")
        {
            if !POSIX_CLASSES.contains(&name.strip_prefix('^').unwrap_or(name)) {
                return Err(RegexError::ClassRange(self.text_until(after)));
            }
            self.rest = after;
            return Ok(());
        }
        if self.rest.starts_with('\\') && self.skip_perl_class()? {
            return Ok(());
        }
        let range = self.rest;
        let low = self.read_class_char(start)?;
        if !self.rest.starts_with('-') || self.rest.starts_with("-]") || self.rest.len() < 2 {
            return Ok(());
        }
        self.skip(1);
        let high = self.read_class_char(start)?;
        if high < low {
            return Err(RegexError::ClassRange(consumed_text(range, self.rest)));
        }
        Ok(())
    }

    fn read_class_char(&mut self, start: &str) -> Result<char> {
        match self.rest.chars().next() {
            None => Err(RegexError::MissingBracket(start.to_string())),
            Some('\\') => self.read_escape(),
            Some(c) => {
                self.skip(c.len_utf8());
                Ok(c)
            }
        }
    }
}

const POSIX_CLASSES: &[&str] = &[
    "alnum", "alpha", "ascii", "blank", "cntrl", "digit", "graph", "lower", "print", "punct",
    "space", "upper", "word", "xdigit",
];

/// Returns `before` without its suffix `after`.
fn consumed_text(before: &str, after: &str) -> String {
    let length = before.len().saturating_sub(after.len());
    before.get(..length).unwrap_or(before).to_string()
}

fn count_leading_digits(text: &str, limit: usize, radix: u32) -> usize {
    text.chars()
        .take(limit)
        .take_while(|c| c.is_digit(radix))
        .count()
}

/// Parses `n}`, `n,}` or `n,m}`. Returns the remaining text and whether the counts are in bounds. Returns `None` if the
/// text has none of these forms, in which case the brace is a literal.
fn parse_repeat_range(text: &str) -> Option<(&str, bool)> {
    let (bounds, after) = text.split_once('}')?;
    let (low, high) = bounds
        .split_once(',')
        .map_or((bounds, None), |(low, high)| (low, Some(high)));
    let low = parse_count(low)?;
    let high = match high {
        None => low,
        Some("") => MAX_REPEAT_COUNT.max(low),
        Some(high) => parse_count(high)?,
    };
    Some((
        after,
        low <= MAX_REPEAT_COUNT && high <= MAX_REPEAT_COUNT && low <= high,
    ))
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
            assert_eq!(check_regex(pattern), Ok(()), "{pattern}");
        }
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
            ("[z-a]", "invalid character class range: `z-a`"),
            ("[[:foo:]]", "invalid character class range: `[:foo:]`"),
        ] {
            let text = check_regex(pattern).map_err(|e| e.to_string());
            assert_eq!(
                text,
                Err(format!("error parsing regexp: {message}")),
                "{pattern}"
            );
        }
    }
}
