//! String functions, which in ClickHouse work on bytes. Each becomes its counterpart for UTF-8.
//!
//! Some also take arrays, enums or binary strings of a fixed length, which the counterparts refuse. ClickHouse is asked
//! which calls have a `String`, and the others stay as they are.

use std::collections::BTreeMap;

use sql_protocol::EngineError;
use sql_syntax::{TokenKind, quote_string};

use super::Rewriter;
use super::casts::Cast;
use super::corrections::Rule;
use super::operands::alternatives;
use super::origins::origins;
use super::outline::{Outline, Span};
use super::types::{self, base_type};

/// The names of each function in lower case, and its counterpart.
#[rustfmt::skip]
const FUNCTIONS: [(&[&str], &str); 13] = [
    (&["upper", "ucase"], "upperUTF8"),
    (&["lower", "lcase"], "lowerUTF8"),
    (&["initcap"], "initcapUTF8"),
    (&["left"], "leftUTF8"),
    (&["right"], "rightUTF8"),
    (&["substring", "substr", "mid"], "substringUTF8"),
    (&["overlay"], "overlayUTF8"),
    (&["lpad", "leftpad"], "leftPadUTF8"),
    (&["rpad", "rightpad"], "rightPadUTF8"),
    (&["position", "locate"], "positionUTF8"),
    (&["instr", "positioncaseinsensitive"], "positionCaseInsensitiveUTF8"),
    (&["length"], "lengthUTF8"),
    (&["reverse"], "reverseUTF8"),
];

/// ClickHouse's functions whose `String` holds any bytes, as in `reinterpretAsUInt32(reverse(unhex(id)))`.
#[rustfmt::skip]
const BINARY_SOURCES: [&str; 15] = [
    "unhex", "unbin", "char", "byteslice", "reinterpretasstring", "randomstring", "encrypt", "aes_encrypt_mysql",
    "base32decode", "base58decode", "base64decode", "base64urldecode", "trybase58decode", "trybase64decode", "from_base64",
];

/// These return their first argument, or one of its values.
#[rustfmt::skip]
const PASSING_FUNCTIONS: [&str; 18] = [
    "assumenotnull", "tonullable", "nullif", "tostring", "materialize", "min", "max", "any", "anylast", "any_value",
    "argmin", "argmax", "first_value", "last_value", "lag", "lead", "laginframe", "leadinframe",
];

#[derive(Clone)]
pub(super) struct StringCall {
    /// The token of its name.
    index: usize,
    counterpart: &'static str,
    /// The string that it works on.
    subject: Span,
    /// What it searches for, if that is written before the subject.
    leading_needle: Option<Span>,
    /// The keywords that stand for commas, as in `substring(a FROM 1 FOR 2)`.
    keywords: Vec<usize>,
}

impl StringCall {
    fn at(outline: &Outline<'_>, index: usize) -> Option<Self> {
        let name = outline.call(index)?;
        let (_, counterpart) = (FUNCTIONS.iter()).find(|(names, _)| names.contains(&&*name))?;
        let arguments = outline.arguments(index);
        let first = arguments.first()?.clone();

        let separators: &[&str] = match (name.as_str(), arguments.len()) {
            ("position", 1) => &["in"],
            ("substring" | "substr" | "overlay", _) => &["placing", "from", "for"],
            _ => &[],
        };
        let inside = outline.level(first.start..outline.partner(index + 1));
        let keywords: Vec<_> = inside
            .filter(|&token| {
                outline.is_any_keyword(token, separators) && !outline.is_operand(token)
            })
            .collect();

        let (leading_needle, subject) = match (name.as_str(), keywords.first()) {
            ("locate", _) => (Some(first), arguments.get(1)?.clone()),
            ("position", Some(&keyword)) => (Some(first.start..keyword), keyword + 1..first.end),
            (_, Some(&keyword)) => (None, first.start..keyword.min(first.end)),
            (_, None) => (None, first),
        };
        Some(Self {
            index,
            counterpart,
            subject,
            leading_needle,
            keywords,
        })
    }

    fn is_binary(&self, outline: &Outline<'_>) -> bool {
        let mut functions = self.subject.clone().filter_map(|index| outline.call(index));
        if functions.any(|name| BINARY_SOURCES.contains(&name.as_str())) {
            return true;
        }

        // Only text has a case.
        let changes_case = ["upperUTF8", "lowerUTF8", "initcapUTF8"].contains(&self.counterpart);
        !changes_case && is_decoded(outline, self.subject.clone())
    }

    pub fn rewrite(&self, rewriter: &mut Rewriter<'_>) -> Result<(), EngineError> {
        if !rewriter.corrects(Rule::Characters, self.subject.clone()) {
            return Ok(());
        }

        rewriter.edits.replace(self.index, self.counterpart);
        for &keyword in &self.keywords {
            rewriter.edits.replace(keyword, ",");
        }

        if let Some(needle) = &self.leading_needle {
            let argument = format!(", {}", rewriter.copy(needle.clone())?);
            (rewriter.edits).replace_all(needle.start..self.subject.start, "");
            rewriter.edits.wrap(self.subject.clone(), "", &argument);
        }
        Ok(())
    }
}

/// Returns true if the expression stems from decoded bytes, and otherwise only from literals.
fn is_decoded(outline: &Outline<'_>, expression: Span) -> bool {
    let decodes = |span: Span| {
        whole_call(outline, &span).is_some_and(|name| BINARY_SOURCES.contains(&name.as_str()))
    };
    let is_literal = |span: &Span| match &outline.tokens[span.clone()] {
        [token] => token.kind == TokenKind::String || token.is_keyword("null"),
        // `char(10)` is the usual way to put a line break into a text.
        _ => whole_call(outline, span).as_deref() == Some("char"),
    };

    let mut found = origins(
        outline,
        expression,
        |span| passed_on(outline, span),
        decodes,
    );
    found.retain(|span| !is_literal(span));
    !found.is_empty() && found.into_iter().all(decodes)
}

/// The name of the function, if the expression is one call.
fn whole_call(outline: &Outline<'_>, span: &Span) -> Option<String> {
    let end = outline.call_end(span.start);
    let is_whole = end == span.end || outline.is_keyword(end, "over");
    outline.call(span.start).filter(|_| is_whole)
}

/// The parts of an expression whose bytes can become those of its result.
fn passed_on(outline: &Outline<'_>, span: Span) -> Vec<Span> {
    let is_bar =
        |&index: &usize| outline.is_symbol(index, '|') && outline.is_symbol(index + 1, '|');
    if let Some(bar) = outline.level(span.clone()).find(is_bar) {
        return vec![span.start..bar, bar + 2..span.end];
    }

    let mut casts = outline
        .level(span.clone())
        .filter_map(|index| Cast::at(outline, index));
    if let Some(cast) = casts.find(|cast| cast.span(outline) == span) {
        return vec![cast.value(outline)];
    }
    if let Some(call) = StringCall::at(outline, span.start) {
        return vec![call.subject];
    }

    match whole_call(outline, &span).as_deref() {
        Some("concat") => outline.arguments(span.start),
        Some(name) if PASSING_FUNCTIONS.contains(&name) => {
            outline.arguments(span.start).into_iter().take(1).collect()
        }
        _ => alternatives(outline, span.start),
    }
}

/// The calls that work on text, by the token of their name.
pub(super) fn calls_on_strings(rewriter: &mut Rewriter<'_>) -> BTreeMap<usize, StringCall> {
    let outline = rewriter.outline;
    let calls: Vec<_> = (outline.outside_apply().into_iter())
        .filter_map(|index| StringCall::at(outline, index))
        .filter(|call| !call.is_binary(outline))
        .collect();
    let probes: Vec<_> = calls.iter().map(|it| vec![it.subject.clone()]).collect();

    let mut on_strings = Vec::new();
    let wanted = r"^(Nullable\()?String";
    let unknown = types::inspect(rewriter, &probes, wanted, |_, number, types| {
        if types.iter().all(|name| base_type(name) == "String") {
            on_strings.push(number);
        }
    });

    // An array must not become the cause of the statement's error.
    let takes_no_array =
        |&number: &usize| !matches!(calls[number].counterpart, "lengthUTF8" | "reverseUTF8");
    on_strings.extend(unknown.into_iter().filter(takes_no_array));
    (on_strings.into_iter())
        .map(|number| (calls[number].index, calls[number].clone()))
        .collect()
}

/// `trim` removes any of the bytes of the given characters, and so can cut other characters in half. Only constants are
/// allowed there, so a regular expression can take its place.
pub(super) fn trim_characters(rewriter: &mut Rewriter<'_>, index: usize) {
    let outline = rewriter.outline;
    let Some(function) = outline.call(index) else {
        return;
    };
    let mut side = match function.as_str() {
        "trim" | "trimboth" => "both".to_owned(),
        "ltrim" | "trimleft" => "leading".to_owned(),
        "rtrim" | "trimright" => "trailing".to_owned(),
        _ => return,
    };

    let (subject, characters) = match outline.arguments(index).as_slice() {
        [subject, characters] => (subject.clone(), characters.clone()),
        [only] if outline.is_any_keyword(only.start, &["both", "leading", "trailing"]) => {
            let mut tokens = outline.level(only.clone());
            let Some(from) = tokens.find(|&token| outline.is_keyword(token, "from")) else {
                return;
            };
            side = outline.tokens[only.start].text.to_ascii_lowercase();
            (from + 1..only.end, only.start + 1..from)
        }
        _ => return,
    };
    let characters = rewriter.literal_text(characters);
    let Some(characters) = characters.filter(|text| !text.is_ascii()) else {
        return;
    };

    if !rewriter.corrects(Rule::Characters, subject.clone()) {
        return;
    }

    let escape = |character: char| format!(r"\x{{{:x}}}", u32::from(character));
    let set = characters.chars().map(escape).collect::<Vec<_>>().concat();
    let pattern = match side.as_str() {
        "leading" => format!("^[{set}]+"),
        "trailing" => format!("[{set}]+$"),
        _ => format!("^[{set}]+|[{set}]+$"),
    };

    let end = outline.partner(index + 1) + 1;
    let rest = format!(", {}, '')", quote_string(&pattern));
    (rewriter.edits).replace_all(index..subject.start, "replaceRegexpAll(");
    rewriter.edits.replace_all(subject.end..end, &rest);
}
