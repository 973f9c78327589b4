//! Finds the column `time` behind a key of `WITH FILL`, and the bounds that `WHERE` sets for it.

use sql_syntax::TokenKind;

use super::Rewriter;
use super::comparisons::{Operator, comparisons_at};
use super::operands::conjuncts;
use super::outline::{Clause, Outline, Select, Span};
use super::sources::{Source, query_bracket, sources};
use super::times::cast_to_time;

/// The beginnings of the names of functions that round a time down, and leave the start of a bucket as it is.
#[rustfmt::skip]
const ROUNDING_PREFIXES: [&str; 9] = [
    "tostartof", "todate", "tomonday", "totimezone", "date_trunc", "datetrunc", "date_bin", "time_bucket", "timeslot",
];
/// Aliases can refer to each other in circles.
const SEARCH_STEPS_MAX: usize = 256;

/// Stands for the column in what a search returns.
pub(super) const TIME: &str = "_fill_time";

/// Follows a key through functions, aliases and subqueries down to the column. Each method returns the text of what it
/// is given, as an expression of [`TIME`].
pub(super) struct Search<'a> {
    rewriter: &'a Rewriter<'a>,
    steps: usize,
    /// The last name that was looked up.
    pub position: usize,
    /// The first tokens of the sources through which the column has been found, from its table outwards.
    path: Vec<usize>,
}

impl<'a> Search<'a> {
    pub fn new(rewriter: &'a Rewriter<'a>, position: usize) -> Self {
        Self {
            rewriter,
            steps: 0,
            position,
            path: Vec::new(),
        }
    }

    /// The bounds on the column that has been found, in `select` and in the subqueries that all its rows come from.
    pub fn conditions(&self, select: &Select) -> Vec<String> {
        let outline = self.rewriter.outline;
        let mut conditions = Vec::new();
        for (depth, start) in self.path.iter().enumerate().rev() {
            let owner = outline
                .selects
                .iter()
                .find(|owner| owner.span().contains(start));
            // The other sides of a set operation have rows of their own.
            let Some(owner) =
                owner.filter(|owner| owner.is_last() || owner.span() == select.span())
            else {
                break;
            };

            let clauses = owner.clauses(&[Clause::Prewhere, Clause::Where]);
            let terms = clauses.flat_map(|condition| conjuncts(outline, condition));
            conditions
                .extend(terms.filter_map(|term| self.bound(owner, term, &self.path[..=depth])));
        }
        conditions
    }

    /// The condition, if it is a bound on the column at the end of `path`.
    fn bound(&self, select: &Select, condition: Span, path: &[usize]) -> Option<String> {
        let outline = self.rewriter.outline;
        let mut comparisons = outline
            .level(condition.clone())
            .flat_map(|index| comparisons_at(outline, index));
        comparisons.find_map(|(operator, subject, _)| {
            let mut search = Search::new(self.rewriter, subject.start);
            let rounding = search.expression(select, subject.clone())?;
            if !matches!(operator, Operator::Order) || search.path != path {
                return None;
            }

            let mut edits = self.rewriter.edits.clone();
            edits.replace_all(subject, &format!("({rounding})"));
            Some(edits.apply(outline, condition.clone()))
        })
    }

    pub fn expression(&mut self, select: &Select, span: Span) -> Option<String> {
        let outline = self.rewriter.outline;
        let span = outline.without_brackets(span);
        self.take_step()?;
        if let Some(name) = outline.column(span.clone()) {
            return self.reference(select, span, &name);
        }

        let mut values = rounded_values(outline, span.clone()).into_iter();
        values.find_map(|value| {
            let rounding = self.expression(select, value.clone())?;
            let mut edits = self.rewriter.edits.clone();
            edits.replace_all(value, &format!("({rounding})"));
            Some(edits.apply(outline, span.clone()))
        })
    }

    fn take_step(&mut self) -> Option<()> {
        self.steps += 1;
        (self.steps <= SEARCH_STEPS_MAX).then_some(())
    }

    fn reference(&mut self, select: &Select, span: Span, name: &str) -> Option<String> {
        let outline = self.rewriter.outline;
        self.position = span.start;
        if span.len() > 1 {
            let qualifier = outline.name(span.end - 3)?;
            let mut sources = sources(outline, select).into_iter();
            let source = sources.find(|source| source.qualifier() == Some(&qualifier))?;
            return self.source_column(&source, name);
        }

        // An alias hides no column from its own definition, nor where the rule for `time` has said so.
        let is_column = self.rewriter.edits.is_replaced(span.start);
        match definition(outline, select, name) {
            Some(value) if !is_column && !value.contains(&span.start) => {
                self.expression(select, value)
            }
            _ => self.input_column(select, name),
        }
    }

    fn input_column(&mut self, select: &Select, name: &str) -> Option<String> {
        let sources = sources(self.rewriter.outline, select);
        (sources.iter()).find_map(|source| self.source_column(source, name))
    }

    fn source_column(&mut self, source: &Source<'_>, name: &str) -> Option<String> {
        let rounding = self.column_inside(source, name)?;
        self.path.push(source.span.start);
        Some(rounding)
    }

    fn column_inside(&mut self, source: &Source<'_>, name: &str) -> Option<String> {
        let outline = self.rewriter.outline;
        self.take_step()?;
        let Some(open) = query_bracket(outline, source) else {
            return (source.table.is_some() && name == "time").then(|| TIME.to_owned());
        };

        let select = (outline.selects.iter()).find(|select| select.scope.start == open + 1)?;
        match definition(outline, select, name) {
            Some(value) => self.expression(select, value),
            None => self.input_column(select, name),
        }
    }
}

/// The arguments of which one is the time that the expression rounds, if it is such an expression.
fn rounded_values(outline: &Outline<'_>, span: Span) -> Vec<Span> {
    let zone_clause = span.end.saturating_sub(4);
    if zone_clause > span.start
        && outline.is_keyword(zone_clause, "at")
        && outline.is_kind(span.end - 1, TokenKind::String)
    {
        let value = span.start..zone_clause;
        return vec![value];
    }
    if let Some(value) = cast_to_time(outline, span.clone()) {
        return vec![value];
    }

    let function = outline.call(span.start).unwrap_or_default();
    let rounds = (ROUNDING_PREFIXES.iter()).any(|prefix| function.starts_with(prefix));
    if !rounds || outline.partner(span.start + 1) + 1 != span.end {
        return Vec::new();
    }
    outline.arguments(span.start).into_iter().take(2).collect()
}

/// The expression to which the query gives the alias.
fn definition(outline: &Outline<'_>, select: &Select, alias: &str) -> Option<Span> {
    let clauses = [Clause::Select, Clause::With, Clause::GroupBy].into_iter();
    let mut items = clauses.flat_map(|clause| outline.items(select, clause));
    let item = items.find(|item| item.alias.as_deref() == Some(alias))?;
    Some(item.expression)
}
