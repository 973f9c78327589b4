//! The brackets, queries, clauses and lists among a statement's tokens.

use std::borrow::Cow;
use std::ops::Range;

use sql_syntax::{Token, TokenKind, tokenize};

use crate::statement::{is_any_keyword, is_name};

/// A range of token indexes.
pub(super) type Span = Range<usize>;

/// An operand follows these keywords.
const PREFIXES: [&str; 9] = [
    "select", "distinct", "with", "case", "when", "where", "prewhere", "having", "qualify",
];
/// These are keywords after an operand, and another one follows them. Elsewhere they are names.
const INFIXES: [&str; 17] = [
    "and", "or", "as", "between", "by", "from", "join", "on", "in", "is", "like", "ilike", "then",
    "else", "over", "div", "mod",
];
/// These end an expression, but would pass for its alias.
const LAST_KEYWORDS: [&str; 12] = [
    "end",
    "nanosecond",
    "microsecond",
    "millisecond",
    "second",
    "minute",
    "hour",
    "day",
    "week",
    "month",
    "quarter",
    "year",
];

/// The clauses in the order in which they are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Clause {
    With,
    Select,
    From,
    Prewhere,
    Where,
    GroupBy,
    /// `WITH ROLLUP` and the like.
    Subtotals,
    Having,
    Window,
    Qualify,
    OrderBy,
    Interpolate,
    /// `LIMIT` and all that follows.
    Rest,
}

/// One `SELECT`. Each side of a `UNION` is one.
#[derive(Debug)]
pub(super) struct Select {
    /// The tokens of each clause, after its keywords.
    clauses: Vec<(Clause, Span)>,
    /// Where the names in its `WITH` clause can be used.
    pub scope: Span,
}

impl Select {
    /// Its tokens, apart from the first keyword.
    pub fn span(&self) -> Span {
        let start = self.clauses.first().map_or(0, |(_, span)| span.start);
        let end = self.clauses.last().map_or(0, |(_, span)| span.end);
        start..end
    }

    /// Returns true unless a `UNION`, `EXCEPT` or `INTERSECT` follows it.
    pub fn is_last(&self) -> bool {
        self.span().end == self.scope.end
    }

    pub fn clause(&self, wanted: Clause) -> Option<Span> {
        self.clauses(&[wanted]).next()
    }

    pub fn clauses(&self, wanted: &[Clause]) -> impl Iterator<Item = Span> + use<> {
        let found = (self.clauses.iter()).filter(|(clause, _)| wanted.contains(clause));
        let spans: Vec<_> = found.map(|(_, span)| span.clone()).collect();
        spans.into_iter()
    }
}

/// An element of a clause's list.
#[derive(Debug)]
pub(super) struct Item<'a> {
    pub expression: Span,
    pub alias: Option<Cow<'a, str>>,
}

pub(super) struct Outline<'a> {
    text: &'a str,
    pub tokens: Vec<Token<'a>>,
    /// For a bracket, the index of its counterpart. For any other token, its own.
    partners: Vec<usize>,
    /// Whether each token stands where an operand begins.
    operand_positions: Vec<bool>,
    /// A subquery comes before the query that contains it.
    pub selects: Vec<Select>,
}

impl<'a> Outline<'a> {
    pub fn new(text: &'a str) -> Self {
        let tokens: Vec<_> = tokenize(text).collect();
        let mut outline = Self {
            text,
            partners: partners(&tokens),
            operand_positions: operand_positions(&tokens),
            tokens,
            selects: Vec::new(),
        };
        let selects = outline
            .levels()
            .flat_map(|span| outline.find_selects(span))
            .collect();
        outline.selects = selects;
        outline
    }

    pub fn all(&self) -> Span {
        0..self.tokens.len()
    }

    /// The insides of all round brackets, inner ones first, and then all tokens.
    pub fn levels(&self) -> impl Iterator<Item = Span> {
        (self.all())
            .filter(|&index| self.is_symbol(index, ')'))
            .map(|close| self.partner(close) + 1..close)
            .chain([self.all()])
    }

    /// The tokens that are not in the brackets of an `APPLY`. Its columns take no alias, so an edit would rename them.
    pub fn outside_apply(&self) -> Vec<usize> {
        let next = |&index: &usize| {
            let is_apply = self.is_keyword(index, "apply") && self.is_symbol(index + 1, '(');
            let last = if is_apply {
                self.partner(index + 1)
            } else {
                index
            };
            Some(last + 1)
        };
        let tokens = std::iter::successors(Some(0), next);
        (tokens.take_while(|&index| index < self.tokens.len())).collect()
    }

    pub fn partner(&self, index: usize) -> usize {
        self.partners.get(index).copied().unwrap_or(index)
    }

    pub fn is_operand(&self, index: usize) -> bool {
        self.operand_positions.get(index) == Some(&true)
    }

    pub fn is_symbol(&self, index: usize, symbol: char) -> bool {
        (self.tokens.get(index)).is_some_and(|token| token.is_symbol(symbol))
    }

    pub fn is_keyword(&self, index: usize, keyword: &str) -> bool {
        self.is_any_keyword(index, &[keyword])
    }

    pub fn is_any_keyword(&self, index: usize, keywords: &[&str]) -> bool {
        (self.tokens.get(index)).is_some_and(|token| is_any_keyword(token, keywords))
    }

    pub fn is_kind(&self, index: usize, kind: TokenKind) -> bool {
        (self.tokens.get(index)).is_some_and(|token| token.kind == kind)
    }

    pub fn name(&self, index: usize) -> Option<Cow<'a, str>> {
        let token = self.tokens.get(index)?;
        is_name(token).then(|| token.value())
    }

    /// The last part of a name such as `cpu.time`, if that is all there is in the span.
    pub fn column(&self, span: Span) -> Option<Cow<'a, str>> {
        let span = self.without_brackets(span);
        let mut dots = (span.start + 1..span.end).step_by(2);
        let is_path = span.len() % 2 == 1 && dots.all(|dot| self.is_symbol(dot, '.'));
        is_path.then(|| self.name(span.end - 1)).flatten()
    }

    /// The name in lower case, if a bracket follows it.
    pub fn function(&self, index: usize) -> Option<String> {
        let name = self.name(index)?;
        self.is_symbol(index + 1, '(')
            .then(|| name.to_ascii_lowercase())
    }

    /// As [`Self::function`], but not for the name of a table before a list of its columns.
    pub fn call(&self, index: usize) -> Option<String> {
        let name = self.function(index)?;
        let end = self.partner(index + 1) + 1;
        let is_table = self.is_keyword(index.wrapping_sub(1), "as")
            || (self.is_keyword(end, "as") && self.is_symbol(end + 1, '('));
        (!is_table).then_some(name)
    }

    /// The token after the parameters, arguments and modifiers of the function whose name is at `index`.
    pub fn call_end(&self, index: usize) -> usize {
        let mut end = index + 1;
        while self.is_symbol(end, '(')
            || self.is_any_keyword(end, &["filter", "respect", "ignore", "nulls"])
        {
            end = self.partner(end) + 1;
        }
        end
    }

    /// The call of an aggregate whose name is at `index`, with its window.
    pub fn aggregate_span(&self, index: usize) -> Span {
        let end = self.call_end(index);
        if self.is_keyword(end, "over") {
            index..self.partner(end + 1) + 1
        } else {
            index..end
        }
    }

    /// The argument of an aggregate without its `DISTINCT` or `ALL`.
    pub fn without_quantifier(&self, argument: Span) -> Span {
        let has_one =
            argument.len() > 1 && self.is_any_keyword(argument.start, &["distinct", "all"]);
        argument.start + usize::from(has_one)..argument.end
    }

    /// Returns true if the token is a bracket around a query.
    pub fn starts_subquery(&self, index: usize) -> bool {
        let mut inside = (index..self.tokens.len()).skip_while(|&i| self.is_symbol(i, '('));
        self.is_symbol(index, '(')
            && (inside.next()).is_some_and(|first| self.is_any_keyword(first, &["select", "with"]))
    }

    /// The arguments of the function whose name is at `index`.
    pub fn arguments(&self, index: usize) -> Vec<Span> {
        self.split(index + 2..self.partner(index + 1))
    }

    /// The elements of a list, if the span is one pair of brackets.
    pub fn elements(&self, span: Span) -> Option<Vec<Span>> {
        let is_list = span.len() > 1 && self.partner(span.start) == span.end - 1;
        is_list.then(|| self.split(span.start + 1..span.end - 1))
    }

    pub fn without_brackets(&self, mut span: Span) -> Span {
        while self.is_symbol(span.start, '(')
            && let Some([inner]) = self.elements(span.clone()).as_deref()
        {
            span = inner.clone();
        }
        span
    }

    /// The whitespace and comments before a token other than the first.
    pub fn gap_before(&self, index: usize) -> &'a str {
        &self.text[self.tokens[index - 1].span().end..self.tokens[index].offset]
    }

    /// The tokens of the span that are not in brackets. An opening bracket stands for the whole pair.
    pub fn level(&self, span: Span) -> impl Iterator<Item = usize> {
        let next = move |&index: &usize| Some(self.partner(index).max(index) + 1);
        let end = span.end;
        std::iter::successors(Some(span.start), next).take_while(move |&index| index < end)
    }

    /// The tokens of the span that are neither in a subquery nor in a list that can only hold the names of columns.
    pub fn own_tokens(&self, span: Span) -> impl Iterator<Item = usize> {
        let next = move |&index: &usize| {
            let is_foreign = self.is_symbol(index, '(')
                && (self.is_any_keyword(index + 1, &["select", "with"])
                    || (self.is_keyword(index + 1, "from") && self.name(index + 2).is_some())
                    || self.is_any_keyword(index.wrapping_sub(1), &["except", "columns"]));
            let last = if is_foreign {
                self.partner(index)
            } else {
                index
            };
            Some(last + 1)
        };
        let end = span.end;
        std::iter::successors(Some(span.start), next).take_while(move |&index| index < end)
    }

    /// The parts between the commas of the span's own level.
    pub fn split(&self, span: Span) -> Vec<Span> {
        let commas = (self.level(span.clone())).filter(|&index| self.is_symbol(index, ','));
        let mut start = span.start;
        let parts = commas
            .chain([span.end])
            .map(|end| std::mem::replace(&mut start, end + 1)..end);
        parts.filter(|part| !part.is_empty()).collect()
    }

    pub fn items(&self, select: &Select, clause: Clause) -> Vec<Item<'a>> {
        let mut span = select.clause(clause).unwrap_or_default();
        if !span.is_empty() && self.is_keyword(span.start, "distinct") {
            span.start += 1;
            if self.is_keyword(span.start, "on") && self.is_symbol(span.start + 1, '(') {
                span.start = self.partner(span.start + 1) + 1;
            }
        }
        let parts = self.split(span).into_iter();
        parts.map(|part| self.item(part)).collect()
    }

    fn item(&self, span: Span) -> Item<'a> {
        let last = span.end - 1;
        let is_last_keyword = |name: &str| {
            let singular = name.trim_end_matches(['s', 'S']);
            let opens = |index| self.is_any_keyword(index, &["case", "interval"]);
            (LAST_KEYWORDS.iter()).any(|keyword| keyword.eq_ignore_ascii_case(singular))
                && self.level(span.clone()).any(opens)
        };
        let alias_tokens = match self.name(last) {
            Some(_) if span.len() > 2 && self.is_keyword(last - 1, "as") => 2,
            Some(name) if span.len() > 1 && !self.is_operand(last) && !is_last_keyword(&name) => 1,
            _ => 0,
        };
        let alias = if alias_tokens > 0 {
            self.name(last)
        } else {
            None
        };
        Item {
            expression: span.start..span.end - alias_tokens,
            alias,
        }
    }

    fn find_selects(&self, span: Span) -> Vec<Select> {
        let new_select = |start: usize| Select {
            clauses: Vec::new(),
            scope: start..span.end,
        };
        let mut selects = Vec::new();
        let mut select = new_select(span.start);
        for index in self.level(span.clone()) {
            let current = select.clauses.last().map(|(clause, _)| *clause);
            let next = self.clause_at(index, current);
            if next.is_none() && !self.is_set_operation(index, current) {
                continue;
            }
            if let Some((_, previous)) = select.clauses.last_mut() {
                previous.end = index;
            }
            match next {
                Some((clause, start)) => select.clauses.push((clause, start..span.end)),
                None => selects.push(std::mem::replace(&mut select, new_select(index))),
            }
        }
        selects.push(select);
        selects.retain(|select| select.clause(Clause::Select).is_some());
        selects
    }

    /// The clause that begins at `index`, and the first token after its keywords.
    fn clause_at(&self, index: usize, current: Option<Clause>) -> Option<(Clause, usize)> {
        if !self.is_kind(index, TokenKind::Word) || self.is_symbol(index.wrapping_sub(1), '.') {
            return None;
        }
        let keyword = self.tokens[index].text.to_ascii_lowercase();
        let has_by = self.is_keyword(index + 1, "by");
        let follows_last_comma = self.is_symbol(index.wrapping_sub(1), ',')
            && (self.name(index + 1).is_some() || self.is_symbol(index + 1, '('))
            && !self.is_any_keyword(index + 1, &["from", "as"]);
        let clause = match (keyword.as_str(), current) {
            ("select", None | Some(Clause::With | Clause::From)) => {
                return Some((Clause::Select, index + 1));
            }
            ("with", None) => Clause::With,
            ("from", None) => Clause::From,
            (_, None) => return None,
            ("from", _) if follows_last_comma => Clause::From,
            ("group", _) if has_by => Clause::GroupBy,
            ("order", _) if has_by => Clause::OrderBy,
            _ if self.is_operand(index) => return None,
            ("from", _) => Clause::From,
            ("prewhere", _) => Clause::Prewhere,
            ("where", _) => Clause::Where,
            ("with", Some(Clause::Where | Clause::GroupBy)) => Clause::Subtotals,
            ("having", _) => Clause::Having,
            ("window", _) => Clause::Window,
            ("qualify", _) => Clause::Qualify,
            ("interpolate", _) => Clause::Interpolate,
            ("limit" | "offset" | "fetch" | "settings", _) => Clause::Rest,
            _ => return None,
        };
        let keywords = 1 + usize::from(matches!(clause, Clause::GroupBy | Clause::OrderBy));
        (Some(clause) > current).then_some((clause, index + keywords))
    }

    fn is_set_operation(&self, index: usize, current: Option<Clause>) -> bool {
        if self.is_operand(index) || !self.is_any_keyword(index, &["union", "intersect", "except"])
        {
            return false;
        }
        // `* EXCEPT (a)` leaves out a column.
        let mut following = (index + 1..self.tokens.len()).filter(|&i| !self.is_symbol(i, '('));
        let starts_query = |i| self.is_any_keyword(i, &["select", "with", "all", "distinct"]);
        current != Some(Clause::Select) || following.next().is_some_and(starts_query)
    }
}

fn partners(tokens: &[Token<'_>]) -> Vec<usize> {
    let mut partners: Vec<_> = (0..tokens.len()).collect();
    let mut open = Vec::new();
    for (index, token) in tokens.iter().enumerate() {
        if matches!(token.text, "(" | "[" | "{") {
            open.push(index);
        } else if matches!(token.text, ")" | "]" | "}")
            && let Some(start) = open.pop()
        {
            partners.swap(start, index);
        }
    }
    partners
}

/// Most keywords are not reserved. Only their position tells them from columns of the same name.
fn operand_positions(tokens: &[Token<'_>]) -> Vec<bool> {
    let mut positions = vec![true];
    for (index, token) in tokens.iter().enumerate() {
        let is_operand = positions[index];
        positions.push(match token.kind {
            TokenKind::Symbol if token.is_symbol('*') => !is_operand,
            TokenKind::Symbol => !")]}".contains(token.text),
            _ if token.is_keyword("not") => is_operand,
            // This ends `IS DISTINCT FROM`.
            _ if token.is_keyword("from")
                && index > 0
                && tokens[index - 1].is_keyword("distinct") =>
            {
                true
            }
            _ => {
                is_any_keyword(token, &PREFIXES) || (!is_operand && is_any_keyword(token, &INFIXES))
            }
        });
    }
    positions
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rewrite::edits::Edits;

    fn clauses(text: &str) -> Vec<String> {
        let outline = Outline::new(text);
        let describe = |(clause, span): &(Clause, Span)| {
            let text = Edits::default().apply(&outline, span.clone());
            format!("{clause:?} {text}")
        };
        let clauses = outline.selects.iter().flat_map(|select| &select.clauses);
        clauses.map(describe).collect()
    }

    #[test]
    fn column_named_like_a_keyword_starts_no_clause() {
        assert_eq!(
            clauses("SELECT limit, a * window, on FROM t WHERE t.where > offset LIMIT 1"),
            [
                "Select limit, a * window, on",
                "From t",
                "Where t.where > offset",
                "Rest 1"
            ]
        );
    }

    #[test]
    fn except_ends_a_query_only_before_another() {
        assert_eq!(
            clauses("SELECT * EXCEPT (a) FROM t EXCEPT (SELECT 1)"),
            ["Select 1", "Select * EXCEPT (a)", "From t"]
        );
    }
}
