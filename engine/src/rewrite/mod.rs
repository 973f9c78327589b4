//! Rewrites a statement where ClickHouse would surprise a user of standard SQL, or refuse an ordinary form.
//!
//! The rules work on tokens, and run only on text that ClickHouse has parsed, so syntax errors keep their positions.
//! What tokens and the node's tables cannot tell, such as the type of an expression, is asked of ClickHouse. What a rule does
//! not recognize stays as it is, and `check` refuses it if it would give a wrong value. `planned` has the rules that need
//! the statement's plan.

mod aliases;
mod asof_keys;
mod buckets;
mod casts;
mod check;
mod columns;
mod comparisons;
mod copies;
mod corrections;
mod correlated;
mod date_line;
mod dates;
mod decimals;
mod defaults;
mod edits;
mod empty_groups;
mod epochs;
mod fill;
mod fractions;
mod grid;
mod integers;
mod interval;
mod key_search;
mod means;
mod mixed_numbers;
mod names;
mod nullable_casts;
mod nulls;
mod operands;
mod origins;
mod outer_nulls;
mod outline;
mod partials;
mod planned;
mod products;
mod quantiles;
mod repeats;
mod set_operations;
mod sources;
mod statistics;
mod strictness;
mod strings;
mod sums;
mod tags;
mod time_literals;
mod times;
mod timestamps;
mod types;
mod units;
mod windows;
mod zeros;

use std::collections::{BTreeMap, BTreeSet};

use sql_protocol::{EngineError, Table};
use sql_syntax::TokenKind;

pub use self::asof_keys::{AsofRemedy, asof_remedies};
pub use self::copies::{TableCopy, name_copies};
use self::corrections::{Correction, Rule};
pub use self::corrections::{Corrections, faulty_corrections};
pub use self::dates::first_narrow_time;
pub use self::defaults::implied_settings;
use self::edits::Edits;
use self::outline::{Clause, Outline, Select, Span};
pub use self::partials::merge_partials;
pub use self::planned::correct_planned;
pub use self::quantiles::has_exact_quantile;
pub use self::set_operations::{enclose_set_operations, explain_enclosed_error};
pub use self::timestamps::cast_to_timestamps;
use crate::error::{code, engine_error};
use crate::settings::STANDARD_SQL;
use crate::statement::{Statement, starts_query};

/// Each question may repeat much of the statement.
const QUESTIONS_MAX: usize = 200;
/// Expressions that are repeated may hold others that are, so their text can grow exponentially.
const COPIED_BYTES_MAX: usize = 1 << 20;

/// What the rules ask of ClickHouse.
pub trait Analyzer {
    /// Runs a query under the statement's settings and parameters. Returns its result as raw text, or `None` if it fails
    /// or reads a table.
    fn answer(&self, sql: &str) -> Option<String>;

    /// As [`Self::answer`], but the query may read tables. They are empty, unless it fails for that reason.
    ///
    /// # Errors
    /// When the query fails.
    fn analyze(&self, sql: &str) -> Result<String, EngineError>;

    /// As [`Self::analyze`], without the error.
    fn answer_without_rows(&self, sql: &str) -> Option<String> {
        self.analyze(sql).ok()
    }

    /// The node's table of that name. Without a database, it is in the current one.
    fn table(&self, database: Option<&str>, name: &str) -> Option<&Table>;

    /// The names of the aggregate functions, in lower case.
    ///
    /// # Errors
    /// When ClickHouse cannot list them.
    fn aggregate_functions(&self) -> Result<&BTreeSet<String>, EngineError>;
}

/// What a rewrite depends on besides the statement.
pub struct Circumstances<'a> {
    pub parameters: &'a BTreeMap<String, String>,
    /// In nanoseconds since 1970.
    pub now: i64,
    /// The corrections to leave out.
    pub dropped: &'a Corrections,
    /// Whether it may read a point from before 1970 or after 2105.
    pub has_distant_points: bool,
    /// Whether the text will only be planned, and so needs just the right types.
    pub is_rehearsal: bool,
}

#[derive(Default)]
pub struct Rewritten {
    /// The text to run in place of the statement's body, if that differs.
    pub text: Option<String>,
    /// Those that can be dropped.
    pub corrections: Corrections,
}

/// # Errors
/// When the statement would give a wrong answer and cannot be rewritten.
pub fn rewrite(
    statement: &Statement<'_>,
    circumstances: &Circumstances<'_>,
    analyzer: &dyn Analyzer,
) -> Result<Rewritten, EngineError> {
    if !statement.is_standard {
        return Ok(Rewritten::default());
    }
    let outline = &Outline::new(statement.body);

    let mut rewriter = Rewriter::new(outline, analyzer, circumstances.parameters.clone());
    rewriter.dropped = circumstances.dropped.clone();
    rewriter.made.extend(defaults::corrections(outline));

    let times = times::Times::new(outline);
    for select in &outline.selects {
        correlated::uncover_outer_tables(&mut rewriter, select);
    }
    casts::rewrite(&mut rewriter);
    time_literals::read_in_zones(&mut rewriter);
    let has_wide_dates = dates::rewrite(&mut rewriter, &times, circumstances.has_distant_points);
    date_line::check(&rewriter, statement)?;
    statistics::rewrite(&mut rewriter);
    repair(&mut rewriter, statement, &times, circumstances.now)?;
    epochs::rewrite(&mut rewriter, &times)?;
    if has_wide_dates {
        dates::subtract_wide_dates(&mut rewriter);
    }

    // ClickHouse would take a test for a missing tag for a constant, and ignore the type of a choice that depends on it.
    let tested_names = tags::find(&rewriter);
    let untyped_names = tags::rewrite(&mut rewriter, tested_names);

    // Each of these makes floats that the next must see.
    let roundings = decimals::rewrite(&mut rewriter);
    mixed_numbers::rewrite(&mut rewriter, statement)?;
    decimals::round_floats(&mut rewriter, &roundings);
    set_operations::tell_columns_apart(&mut rewriter);

    // These rules ask about the whole statement, so it must be valid by now.
    tags::rewrite(&mut rewriter, untyped_names);
    products::rewrite(&mut rewriter);
    quantiles::rewrite(&mut rewriter);
    empty_groups::rewrite(&mut rewriter, statement);
    units::add_seconds_to_texts(&mut rewriter);
    let counts = fractions::computed_counts(&mut rewriter, &times);
    let tested_casts = nullable_casts::find(&mut rewriter, statement, circumstances.is_rehearsal);
    let string_calls = strings::calls_on_strings(&mut rewriter);
    // A guard can make a statement valid, so it must be there before the next rules ask.
    outer_nulls::rewrite(&mut rewriter)?;
    let query = rewriter.query(&rewriter.edits);
    correlated::refuse_lost_rows(&mut rewriter)?;
    repeats::rewrite(&mut rewriter, &query)?;

    // These rules copy expressions with their edits, so they come last, and take inner expressions first.
    for index in outline.outside_apply().into_iter().rev() {
        if let Some(call) = string_calls.get(&index) {
            call.rewrite(&mut rewriter)?;
        }
        strings::trim_characters(&mut rewriter, index);
        nulls::spell_out_case(&mut rewriter, index)?;
        nulls::skip_in_concat_ws(&mut rewriter, index)?;
        nulls::quantify_comparison(&mut rewriter, index);
        windows::keep_null_keys_apart(&mut rewriter, index)?;
        correlated::supply_result_of_no_rows(&mut rewriter, &query, index)?;
        for cast in tested_casts.get(&index).into_iter().flatten() {
            nullable_casts::test_for_null(&mut rewriter, cast)?;
        }
        if let Some((count, is_nullable)) = counts.get(&index) {
            fractions::require_whole(&mut rewriter, count.clone(), *is_nullable)?;
        }
    }
    check::refuse_faults(&mut rewriter)?;

    if !rewriter.edits.is_empty() && !circumstances.is_rehearsal {
        // The repairs alone give names to the columns if ClickHouse refuses the original. Their answers are known by now.
        let edits = std::mem::take(&mut rewriter.edits);
        let is_repaired = repair(&mut rewriter, statement, &times, circumstances.now).is_ok();
        let repairs = std::mem::replace(&mut rewriter.edits, edits);
        names::keep(&mut rewriter, is_repaired.then_some(&repairs));
    }
    Ok(Rewritten {
        text: (!rewriter.edits.is_empty()).then(|| rewriter.text(outline.all())),
        corrections: rewriter.made,
    })
}

/// The rules without which ClickHouse may refuse the statement.
fn repair(
    rewriter: &mut Rewriter<'_>,
    statement: &Statement<'_>,
    times: &times::Times<'_>,
    now: i64,
) -> Result<(), EngineError> {
    let outline = rewriter.outline;
    for select in &outline.selects {
        rewriter.merge_prewhere(select);
    }
    fractions::rewrite(rewriter)?;
    buckets::rewrite(rewriter, times)?;
    // A user who sets this has chosen how aliases resolve.
    if !(statement.setting_names()).any(|name| name == "prefer_column_name_to_alias") {
        for select in &outline.selects {
            aliases::rewrite(rewriter, select)?;
        }
    }

    comparisons::rewrite(rewriter, times, now);
    units::rewrite(rewriter, times);
    windows::make_neighbours_nullable(rewriter)?;
    for select in &outline.selects {
        fill::rewrite(rewriter, times, select)?;
    }
    Ok(())
}

struct Rewriter<'a> {
    outline: &'a Outline<'a>,
    edits: Edits,
    analyzer: &'a dyn Analyzer,
    parameters: BTreeMap<String, String>,
    /// By whether tables may be read, and the query.
    answers: BTreeMap<(bool, String), Option<String>>,
    copied_bytes: usize,
    dropped: Corrections,
    made: Corrections,
}

impl<'a> Rewriter<'a> {
    fn new(
        outline: &'a Outline<'a>,
        analyzer: &'a dyn Analyzer,
        parameters: BTreeMap<String, String>,
    ) -> Self {
        Self {
            outline,
            edits: Edits::default(),
            analyzer,
            parameters,
            answers: BTreeMap::new(),
            copied_bytes: 0,
            dropped: Corrections::new(),
            made: Corrections::new(),
        }
    }

    /// Returns true if the rule is to correct the expression, and notes that it does.
    fn corrects(&mut self, rule: Rule, expression: Span) -> bool {
        let correction = Correction::new(rule, self.outline, expression);
        let is_kept = !self.dropped.contains(&correction);
        if is_kept {
            self.made.insert(correction);
        }
        is_kept
    }

    /// The text of some tokens, with the edits so far.
    fn text(&self, span: Span) -> String {
        self.edits.apply(self.outline, span)
    }

    /// As [`Self::text`], for text that goes into the statement once more.
    fn copy(&mut self, span: Span) -> Result<String, EngineError> {
        let text = self.text(span);
        self.copied_bytes += text.len();
        if self.copied_bytes > COPIED_BYTES_MAX {
            return Err(refusal(
                "the subjects of CASE, the values of casts or the separators of concat_ws are too long to be repeated; \
                 compute them in a subquery",
            ));
        }
        Ok(text)
    }

    /// The value of a string literal or of a placeholder.
    fn literal_text(&self, span: Span) -> Option<String> {
        let is_placeholder = self.outline.partner(span.start) + 1 == span.end;
        match self.outline.tokens.get(span)? {
            [literal] if literal.kind == TokenKind::String => Some(literal.value().into_owned()),
            [open, name, ..] if open.is_symbol('{') && is_placeholder => {
                self.parameters.get(name.text).cloned()
            }
            _ => None,
        }
    }

    /// The statement with these edits, and without an `EXPLAIN` or `DESCRIBE` before its query.
    fn query(&self, edits: &Edits) -> String {
        let outline = self.outline;
        let start = outline.tokens.iter().position(starts_query).unwrap_or(0);
        let query = edits.apply(outline, start..outline.tokens.len());
        query.trim_end_matches(',').to_owned()
    }

    fn ask(&mut self, sql: String) -> Result<Option<String>, EngineError> {
        self.ask_once(false, sql)
    }

    fn ask_without_rows(&mut self, sql: String) -> Result<Option<String>, EngineError> {
        self.ask_once(true, sql)
    }

    fn ask_once(&mut self, reads_tables: bool, sql: String) -> Result<Option<String>, EngineError> {
        let question = (reads_tables, sql);
        if self.answers.len() >= QUESTIONS_MAX && !self.answers.contains_key(&question) {
            return Err(refusal(&format!(
                "the statement has more than {QUESTIONS_MAX} different computed intervals, origins, bounds, subqueries \
                 or arguments of string functions and casts; split it"
            )));
        }

        let analyzer = self.analyzer;
        let answer = self.answers.entry(question).or_insert_with_key(|(_, sql)| {
            if reads_tables {
                analyzer.answer_without_rows(sql)
            } else {
                analyzer.answer(sql)
            }
        });
        Ok(answer.clone())
    }

    /// Returns true if ClickHouse can analyze the query by itself.
    fn is_valid(&mut self, query: &str) -> Result<bool, EngineError> {
        let columns = self.ask_without_rows(format!("DESCRIBE ({query})"))?;
        Ok(columns.is_some())
    }

    /// The type of a constant and its value as text.
    fn evaluate(&mut self, span: Span) -> Result<Option<(String, String)>, EngineError> {
        let value = self.text(span.clone());
        let query = self.query_at(
            span.start,
            &format!("toTypeName({value}), toString({value})"),
        );
        Ok(self.ask(query)?.and_then(|row| {
            let (data_type, text) = row.trim_end().split_once('\t')?;
            Some((data_type.to_owned(), text.to_owned()))
        }))
    }

    /// `SELECT rest`, behind the `WITH` clauses whose names the token at `index` can use.
    fn query_at(&self, index: usize, rest: &str) -> String {
        let outline = self.outline;
        // Inside its own definition, the name of a query is still that of a table.
        let is_own = |element: &Span| {
            element.contains(&index) && outline.is_keyword(element.start + 1, "as")
        };
        let definitions: Vec<_> = (outline.selects.iter().rev())
            .filter(|select| select.scope.contains(&index))
            .filter_map(|select| select.clause(Clause::With))
            .flat_map(|clause| {
                let is_recursive = outline.is_keyword(clause.start, "recursive");
                let elements = outline.split(clause).into_iter();
                elements.filter(move |element| is_recursive || !is_own(element))
            })
            .map(|element| self.text(element))
            .collect();
        if definitions.is_empty() {
            format!("SELECT {rest}")
        } else {
            format!("WITH {} SELECT {rest}", definitions.join(", "))
        }
    }

    /// Returns true if the token calls an aggregate function, with or without combinators.
    fn is_aggregate(&self, index: usize) -> Result<bool, EngineError> {
        const COMBINATORS: [&str; 13] = [
            "if",
            "ornull",
            "ordefault",
            "distinct",
            "array",
            "map",
            "foreach",
            "resample",
            "argmin",
            "argmax",
            "simplestate",
            "state",
            "merge",
        ];
        let Some(name) = self.outline.function(index) else {
            return Ok(false);
        };
        let functions = self.analyzer.aggregate_functions()?;
        let mut stems = std::iter::successors(Some(name.as_str()), |stem| {
            let stem = *stem;
            COMBINATORS.iter().find_map(|end| stem.strip_suffix(*end))
        });
        Ok(stems.any(|stem| functions.contains(stem)))
    }

    fn has_aggregate(&self, span: Span, counts_windows: bool) -> Result<bool, EngineError> {
        let outline = self.outline;
        for index in outline.own_tokens(span) {
            if self.is_aggregate(index)?
                && (counts_windows || !outline.is_keyword(outline.call_end(index), "over"))
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// A view does not support `PREWHERE`. It filters before a join, which makes a difference only in the joins that
    /// keep the rows of their right side, so those stay refused.
    fn merge_prewhere(&mut self, select: &Select) {
        let outline = self.outline;
        let Some(prewhere) = select.clause(Clause::Prewhere) else {
            return;
        };
        let mut from = outline.level(select.clause(Clause::From).unwrap_or_default());
        if from.any(|index| outline.is_any_keyword(index, &["right", "full", "paste"])) {
            return;
        }
        self.edits.replace(prewhere.start - 1, "WHERE");
        if let Some(condition) = select.clause(Clause::Where) {
            self.edits.replace(condition.start - 1, "AND");
            self.edits.wrap(prewhere, "(", ")");
            self.edits.wrap(condition, "(", ")");
        }
    }
}

fn refusal(reason: &str) -> EngineError {
    let message = format!("{reason}. The setting {STANDARD_SQL} = 0 runs it as ClickHouse would");
    engine_error(code::BAD_ARGUMENTS, message)
}
