//! Splits text into tokens by the rules of ClickHouse's lexer.

use std::borrow::Cow;
use std::ops::Range;

use crate::quote::unescape;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TokenKind {
    /// A keyword or an unquoted identifier.
    Word,
    QuotedIdentifier,
    String,
    Number,
    /// Any other single character.
    Symbol,
    /// A quote or comment that is never closed. It extends to the end of the text.
    Unterminated,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Token<'a> {
    pub kind: TokenKind,
    /// The token as written, including any quotes.
    pub text: &'a str,
    /// The byte offset in the tokenized text.
    pub offset: usize,
}

impl<'a> Token<'a> {
    #[must_use]
    pub fn span(&self) -> Range<usize> {
        self.offset..self.offset + self.text.len()
    }

    /// Returns true if the token is the unquoted `keyword`, in any case.
    #[must_use]
    pub fn is_keyword(&self, keyword: &str) -> bool {
        self.kind == TokenKind::Word && self.text.eq_ignore_ascii_case(keyword)
    }

    #[must_use]
    pub fn is_symbol(&self, symbol: char) -> bool {
        self.kind == TokenKind::Symbol && self.text.starts_with(symbol)
    }

    /// The token's text without quotes and escapes.
    #[must_use]
    pub fn value(&self) -> Cow<'a, str> {
        if !matches!(self.kind, TokenKind::String | TokenKind::QuotedIdentifier) {
            return Cow::Borrowed(self.text);
        }
        let inner = |width: usize| &self.text[width..self.text.len() - width];
        match self.text.chars().next() {
            Some(quote @ ('\'' | '"' | '`')) => unescape(inner(1), quote as u8),
            Some('$') => Cow::Borrowed(inner(heredoc_tag(self.text).map_or(0, str::len))),
            _ => Cow::Borrowed(inner('‘'.len_utf8())),
        }
    }
}

/// Returns the tokens of `text`, without whitespace and comments.
pub fn tokenize(text: &str) -> impl Iterator<Item = Token<'_>> {
    let mut offset = 0;
    std::iter::from_fn(move || {
        loop {
            let rest = &text[offset..];
            let (kind, length) = scan(rest, rest.chars().next()?);
            let start = offset;
            offset += length;
            if let Some(kind) = kind {
                return Some(Token {
                    kind,
                    text: &rest[..length],
                    offset: start,
                });
            }
        }
    })
}

/// Returns the kind and length of the first token. Whitespace and comments have no kind.
fn scan(text: &str, first: char) -> (Option<TokenKind>, usize) {
    let terminated = |kind, length: Option<usize>| match length {
        Some(length) => (kind, length),
        None => (Some(TokenKind::Unterminated), text.len()),
    };
    let through = |end: char| text.find(end).map(|offset| offset + end.len_utf8());
    if ["--", "//", "# ", "#!"]
        .iter()
        .any(|start| text.starts_with(start))
    {
        return (None, through('\n').unwrap_or(text.len()));
    }
    if text.starts_with("/*") {
        return terminated(None, block_comment_length(text.as_bytes()));
    }
    if let Some(tag) = heredoc_tag(text) {
        let end = text[tag.len()..].find(tag);
        return terminated(Some(TokenKind::String), end.map(|end| end + 2 * tag.len()));
    }
    match first {
        '\'' => terminated(Some(TokenKind::String), quoted_length(text.as_bytes())),
        '"' | '`' => terminated(
            Some(TokenKind::QuotedIdentifier),
            quoted_length(text.as_bytes()),
        ),
        '‘' => terminated(Some(TokenKind::String), through('’')),
        '“' => terminated(Some(TokenKind::QuotedIdentifier), through('”')),
        '0'..='9' => scan_number(text),
        'a'..='z' | 'A'..='Z' | '_' | '$' => (Some(TokenKind::Word), word_length(text)),
        _ if first.is_whitespace() || first == '\u{feff}' => (None, first.len_utf8()),
        _ => (Some(TokenKind::Symbol), first.len_utf8()),
    }
}

fn word_length(text: &str) -> usize {
    let is_word = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$');
    text.bytes().take_while(is_word).count()
}

/// An identifier may begin with a digit, as in `5m_load`.
fn scan_number(text: &str) -> (Option<TokenKind>, usize) {
    let bytes = text.as_bytes();
    let digits = |from: usize| {
        from + bytes[from..]
            .iter()
            .take_while(|byte| byte.is_ascii_digit())
            .count()
    };
    let mut end = digits(0);
    if bytes.get(end) == Some(&b'.') {
        end = digits(end + 1);
    }
    match bytes[end..] {
        [b'e' | b'E', b'0'..=b'9', ..] => end = digits(end + 1),
        [b'e' | b'E', b'+' | b'-', b'0'..=b'9', ..] => end = digits(end + 2),
        _ => {}
    }
    match word_length(text) {
        word if word > end => (Some(TokenKind::Word), word),
        _ => (Some(TokenKind::Number), end),
    }
}

/// The `$tag$` that opens a heredoc string.
fn heredoc_tag(text: &str) -> Option<&str> {
    let is_tag = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
    let length = text.strip_prefix('$')?.bytes().take_while(is_tag).count();
    text[1 + length..]
        .starts_with('$')
        .then(|| &text[..length + 2])
}

/// A quote is escaped by a backslash or by doubling it.
fn quoted_length(bytes: &[u8]) -> Option<usize> {
    let quote = bytes[0];
    let mut offset = 1;
    loop {
        match *bytes.get(offset)? {
            b'\\' => offset += 2,
            byte if byte != quote => offset += 1,
            _ if bytes.get(offset + 1) == Some(&quote) => offset += 2,
            _ => return Some(offset + 1),
        }
    }
}

/// Block comments nest.
fn block_comment_length(bytes: &[u8]) -> Option<usize> {
    let mut depth = 1_usize;
    let mut offset = 2;
    while depth > 0 {
        match bytes.get(offset..offset + 2)? {
            b"/*" => {
                depth += 1;
                offset += 2;
            }
            b"*/" => {
                depth -= 1;
                offset += 2;
            }
            _ => offset += 1,
        }
    }
    Some(offset)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::{quote_identifier, quote_string};

    fn values(text: &str) -> Vec<String> {
        tokenize(text)
            .map(|token| token.value().into_owned())
            .collect()
    }

    #[test]
    fn comments_are_skipped_and_quotes_removed() {
        let text = "a -- x\n/* y /* z */ */ `b``c`.“d” # w\n'e\\x41\\'' $t$;$t$ 5m_load 1.5e-3";
        assert_eq!(
            values(text),
            ["a", "b`c", ".", "d", "eA'", ";", "5m_load", "1.5e-3"]
        );
    }

    proptest! {
        #[test]
        fn quoted_text_is_one_token_with_the_same_value(text in "(?s).{0,12}|['\"`\\\\x0N%\n]{0,8}") {
            prop_assert_eq!(values(&quote_string(&text)), [text.clone()]);
            prop_assert_eq!(values(&quote_identifier(&text)), [text]);
        }

        #[test]
        fn tokens_of_any_text_are_ordered_slices(text in "[-/*#!$'\"`‘’“”\\\\ \nax1.eé;]{0,24}") {
            let mut end = 0;
            for token in tokenize(&text) {
                prop_assert!(token.offset >= end && !token.text.is_empty());
                prop_assert_eq!(&text[token.span()], token.text);
                prop_assert!(token.value().len() <= 3 * token.text.len());
                end = token.span().end;
            }
        }
    }
}
