//! Finds the places in a query where standard SQL takes the name of an alias for that of a column.

use std::borrow::Cow;
use std::collections::BTreeSet;

use sql_protocol::EngineError;

use super::{Aliases, find_name, is_reference};
use crate::rewrite::Rewriter;
use crate::rewrite::columns::has_totals;
use crate::rewrite::outline::{Clause, Outline, Select, Span};

/// The keys of `PARTITION BY` that are a single token. Like those of `GROUP BY`, they mean the alias.
fn plain_partition_keys(outline: &Outline<'_>, select: &Select) -> Vec<usize> {
    let clauses = select.clauses(&[
        Clause::With,
        Clause::Select,
        Clause::Window,
        Clause::Qualify,
        Clause::OrderBy,
    ]);
    let tokens = clauses.flat_map(|span| outline.own_tokens(span));
    let lists = tokens.filter(|&index| {
        outline.is_keyword(index, "partition") && outline.is_keyword(index + 1, "by")
    });
    let keys = lists.flat_map(|index| {
        let ends_list = |&index: &usize| {
            outline.partner(index) < index
                || outline.is_any_keyword(index, &["order", "rows", "range", "groups"])
        };
        let end = outline
            .level(index + 2..outline.tokens.len())
            .find(ends_list);
        outline.split(index + 2..end.unwrap_or(index + 2))
    });
    keys.filter(|key| key.len() == 1)
        .map(|key| key.start)
        .collect()
}

/// The names of aliases in the query that mean a column, if there is one of that name.
pub(super) fn find_columns<'a>(
    rewriter: &'a Rewriter<'a>,
    select: &Select,
    aliases: &'a Aliases<'a>,
) -> Result<BTreeSet<usize>, EngineError> {
    let outline = rewriter.outline;
    let mut search = Search {
        rewriter,
        aliases,
        keys: BTreeSet::new(),
        labels: labels_of_totals(outline, select, aliases),
        columns: BTreeSet::new(),
    };
    search.query(select)?;
    let mut columns = search.columns;
    for key in plain_partition_keys(outline, select) {
        columns.remove(&key);
    }

    // The parameters of a lambda hide both the alias and the column.
    let is_arrow =
        |&index: &usize| outline.is_symbol(index, '-') && outline.is_symbol(index + 1, '>');
    for arrow in outline.own_tokens(select.span()).filter(is_arrow) {
        let start = outline.partner(arrow - 1);
        let parameters: Vec<_> = (start..arrow).map(|index| outline.name(index)).collect();
        let ends_lambda =
            |&index: &usize| outline.is_symbol(index, ',') || outline.partner(index) < index;
        let end = outline.level(arrow..outline.tokens.len()).find(ends_lambda);

        for index in start..end.unwrap_or(arrow) {
            if parameters.contains(&outline.name(index)) {
                columns.remove(&index);
            }
        }
    }
    Ok(columns)
}

/// In `SELECT coalesce(host, 'all') AS host … GROUP BY ROLLUP (host)`, the key is the column, or the total would get no label.
fn labels_of_totals<'a>(
    outline: &Outline<'_>,
    select: &Select,
    aliases: &Aliases<'a>,
) -> BTreeSet<Cow<'a, str>> {
    let is_label = |name: &str, definition: &Span| {
        let mut tokens = definition.clone();
        find_name(outline, definition.clone(), name).is_some()
            && tokens.any(|index| {
                outline.is_any_keyword(index, &["coalesce", "ifnull", "is", "grouping"])
            })
    };
    (aliases.iter())
        .filter(|(name, definition)| has_totals(outline, select) && is_label(name, definition))
        .map(|(name, _)| name.clone())
        .collect()
}

struct Search<'a> {
    rewriter: &'a Rewriter<'a>,
    aliases: &'a Aliases<'a>,
    /// The keys of `GROUP BY`, as the values of their tokens.
    keys: BTreeSet<Vec<Cow<'a, str>>>,
    /// The aliases that give the totals of their column a label.
    labels: BTreeSet<Cow<'a, str>>,
    columns: BTreeSet<usize>,
}

impl<'a> Search<'a> {
    fn query(&mut self, select: &Select) -> Result<(), EngineError> {
        let outline = self.rewriter.outline;
        self.join_conditions(select.clause(Clause::From).unwrap_or_default());
        for condition in select.clauses(&[Clause::Prewhere, Clause::Where]) {
            self.take(condition);
        }
        for item in outline.items(select, Clause::GroupBy) {
            self.group_key(item.expression);
        }
        let items = outline.items(select, Clause::Select);
        let groups_by_all = self
            .keys
            .iter()
            .any(|key| matches!(key.as_slice(), [word] if word.eq_ignore_ascii_case("all")));
        for (position, item) in items.iter().enumerate() {
            let mut names = item
                .alias
                .iter()
                .cloned()
                .chain([(position + 1).to_string().into()]);
            if names.any(|name| self.keys.contains(&[name][..]))
                || (groups_by_all && !self.rewriter.has_aggregate(item.expression.clone(), true)?)
            {
                self.keys.insert(self.values(item.expression.clone()));
                if item.alias.is_some() || item.expression.len() > 1 {
                    self.take(item.expression.clone());
                }
            }
        }
        let list = select.clause(Clause::Select).unwrap_or_default();
        let is_grouped = select.clause(Clause::GroupBy).is_some()
            || self.rewriter.has_aggregate(list.clone(), false)?;

        for item in outline.items(select, Clause::With) {
            if !outline
                .own_tokens(item.expression.clone())
                .any(|i| outline.is_keyword(i, "over"))
            {
                self.take(item.expression.clone());
            }
            self.calls(item.expression, is_grouped)?;
        }
        for item in items {
            // A bare name selects an alias of `WITH`.
            let name = outline.column(item.expression.clone());
            let definition = name.and_then(|name| self.aliases.get(&*name));
            let is_alias_itself =
                item.alias.is_none() && definition.is_some_and(|it| !list.contains(&it.start));
            // In `n * 2 AS n, n AS raw … GROUP BY n`, the column is no key. That error is better than the alias's value.
            let renames_key =
                item.alias.is_some() && self.keys.contains(&self.values(item.expression.clone()));
            if is_grouped && !renames_key {
                self.calls(item.expression, is_grouped)?;
            } else if !is_alias_itself {
                self.take(item.expression);
            }
        }
        if !is_grouped {
            self.take(select.clause(Clause::Window).unwrap_or_default());
        }
        if !is_grouped && !outline.is_keyword(list.start, "distinct") {
            self.computed_sort_keys(select.clause(Clause::OrderBy).unwrap_or_default());
        }
        self.take_labels(select);
        for clause in select.clauses(&[
            Clause::Having,
            Clause::Window,
            Clause::Qualify,
            Clause::OrderBy,
        ]) {
            self.calls(clause, is_grouped)?;
        }
        Ok(())
    }

    fn take(&mut self, span: Span) {
        let outline = self.rewriter.outline;
        let references = outline
            .own_tokens(span)
            .filter(|&index| is_reference(outline, self.aliases, index));
        self.columns.extend(references);
    }

    fn take_labels(&mut self, select: &Select) {
        let outline = self.rewriter.outline;
        let clauses = select.clauses(&[Clause::Select, Clause::Having]);
        for index in clauses.flat_map(|span| outline.own_tokens(span)) {
            if self.labels.contains(&outline.tokens[index].value()) {
                self.take(index..index + 1);
            }
        }
    }

    /// A key of `ORDER BY` that is just a name means the alias.
    fn computed_sort_keys(&mut self, order: Span) {
        const MODIFIERS: [&str; 7] = [
            "asc",
            "desc",
            "ascending",
            "descending",
            "nulls",
            "collate",
            "with",
        ];
        let outline = self.rewriter.outline;
        for item in outline.split(order) {
            let mut rest = outline.level(item.clone()).skip(1);
            let end = rest.find(|&index| outline.is_any_keyword(index, &MODIFIERS));
            let key = item.start..end.unwrap_or(item.end);
            if outline.column(key.clone()).is_none() {
                self.take(key);
            }
        }
    }

    fn join_conditions(&mut self, from: Span) {
        let outline = self.rewriter.outline;
        let mut is_condition = false;
        for index in outline.level(from) {
            if outline.is_any_keyword(index, &["on", "join"]) {
                is_condition = outline.is_keyword(index, "on");
            } else if is_condition {
                self.take(index..outline.partner(index) + 1);
            }
        }
    }

    /// A key that is just a name means the alias. Any other is computed from the column.
    fn group_key(&mut self, mut span: Span) {
        let outline = self.rewriter.outline;
        if outline.is_keyword(span.start, "grouping") && outline.is_keyword(span.start + 1, "sets")
        {
            span.start += 2;
        } else if matches!(
            outline.function(span.start).as_deref(),
            Some("rollup" | "cube")
        ) {
            span.start += 1;
        }
        if outline.is_symbol(span.start, '(')
            && let Some(keys) = outline.elements(span.clone())
        {
            for key in keys {
                self.group_key(key);
            }
        } else if span.len() == 1 && self.labels.contains(&outline.tokens[span.start].value()) {
            self.take(span);
        } else {
            self.keys.insert(self.values(span.clone()));
            if span.len() > 1 {
                self.take(span);
            }
        }
    }

    /// After grouping, only aggregates and the keys can see the column. Without grouping, windows see it too.
    fn calls(&mut self, span: Span, is_grouped: bool) -> Result<(), EngineError> {
        let outline = self.rewriter.outline;
        let values = self.values(span.clone());
        let mut keys = Vec::new();
        for start in outline.own_tokens(span.clone()) {
            let rest = &values[start - span.start..];
            let matching = self
                .keys
                .iter()
                .filter(|key| key.len() > 1 && rest.starts_with(key));
            keys.extend(matching.map(|key| start..start + key.len()));
        }
        for key in keys {
            self.take(key);
        }

        for index in outline.own_tokens(span) {
            if outline.function(index).is_none()
                || outline.is_any_keyword(index, &["over", "filter"])
            {
                continue;
            }
            let is_window = outline.is_keyword(outline.call_end(index), "over");
            let call = outline.aggregate_span(index);
            if !outline
                .own_tokens(call.clone())
                .any(|i| is_reference(outline, self.aliases, i))
            {
                continue;
            }
            let sees_column = if is_window {
                !is_grouped
            } else {
                self.rewriter.is_aggregate(index)?
            };
            if sees_column {
                self.take(call);
            }
        }
        Ok(())
    }

    fn values(&self, span: Span) -> Vec<Cow<'a, str>> {
        let tokens = self.rewriter.outline.tokens[span].iter();
        tokens.map(|token| token.value()).collect()
    }
}
