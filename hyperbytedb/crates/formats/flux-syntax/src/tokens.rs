//! Splits a script into tokens without parsing it, for callers that must also cope with a script that is not valid here.

use crate::lexer::{TokenKind, regex_text, string_text, token_at};

/// The texts of a script's tokens. A regular expression or a string is one token, with its delimiters, but a `${…}` divides
/// its string. Comments and stray characters are left out. The list ends early at a malformed string or regular expression.
#[must_use]
pub fn split_tokens(source: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    // For each open brace, whether it has begun an interpolation.
    let mut braces = Vec::new();
    let mut follows_operand = false;
    let mut at = 0;

    loop {
        let token = match token_at(source, at) {
            Ok(token) => token,
            Err(error) => {
                at = error.span.range().end;
                continue;
            }
        };
        at = token.span.range().end;

        let text = match token.kind {
            TokenKind::End => return tokens,
            TokenKind::Symbol("/") if !follows_operand => Some(regex_text(source, token.span)),
            TokenKind::Symbol("\"") => Some(string_text(source, token.span, at)),
            TokenKind::Symbol("{") => {
                braces.push(false);
                None
            }
            TokenKind::Symbol("}") => braces
                .pop()
                .unwrap_or(false)
                .then(|| string_text(source, token.span, at)),
            _ => None,
        };

        follows_operand = match text {
            Some(Err(_)) => return tokens,
            Some(Ok(text)) => {
                at = text.end;
                if text.interpolates {
                    braces.push(true);
                }
                !text.interpolates
            }
            None => match token.kind {
                TokenKind::Symbol(symbol) => matches!(symbol, ")" | "]" | "}"),
                _ => true,
            },
        };
        tokens.push(&source[token.span.range().start..at]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_and_patterns_are_single_tokens_and_comments_and_stray_characters_are_left_out() {
        for (source, expected) in [
            ("a / b // c\n/ 2", "a|/|b|/|2"),
            ("f(/\"/) §'x", "f|(|/\"/|)|x"),
            (
                "\"a${ {b: \"}\"}.b }c\" d",
                "\"a${|{|b|:|\"}\"|}|.|b|}c\"|d",
            ),
            ("a \"b", "a"),
        ] {
            assert_eq!(split_tokens(source).join("|"), expected);
        }
    }
}
