//! Rewrites a statement where ClickHouse would surprise a user of standard SQL, or refuse an ordinary form.
//!
//! The rules work on tokens, and run only on text that ClickHouse has parsed, so syntax errors keep their positions.
//! What a rule does not recognize stays as it is. What tokens cannot tell, such as a type, is asked of ClickHouse.

mod buckets;
mod comparisons;
mod edits;
mod fill;
mod fractions;
mod interval;
mod means;
mod names;
mod outline;
mod partials;
mod time_alias;
mod times;
mod timestamps;

use std::collections::{BTreeMap, BTreeSet};

use sql_protocol::EngineError;

use self::edits::Edits;
pub use self::means::widen_means;
use self::outline::{Clause, Outline, Select, Span};
pub use self::partials::merge_partials;
pub use self::timestamps::cast_to_timestamps;
use crate::error::{code, engine_error};
use crate::settings::{CLICKHOUSE_DEFAULTS, NULL_FOR_EMPTY, STANDARD_SQL};
use crate::statement::{Assignment, Statement};

/// Each question may repeat much of the statement.
const QUESTIONS_MAX: usize = 200;

/// What the rules ask of ClickHouse.
pub trait Analyzer {
    /// Runs a query under the statement's settings and parameters. Returns its result as raw text, or `None` if it fails
    /// or reads a table.
    fn answer(&self, sql: &str) -> Option<String>;

    /// As [`Self::answer`], but the query may read tables, which are empty.
    fn answer_without_rows(&self, sql: &str) -> Option<String>;

    /// The names of the aggregate functions, in lower case.
    ///
    /// # Errors
    /// When ClickHouse cannot list them.
    fn aggregate_functions(&self) -> Result<&BTreeSet<String>, EngineError>;
}

/// The settings that the statement gets besides its own.
#[must_use]
pub fn implied_settings(statement: &Statement<'_>) -> Vec<Assignment> {
    let implied: &[(&str, &str)] = if !statement.is_standard {
        &CLICKHOUSE_DEFAULTS
    } else if may_aggregate_no_rows(&Outline::new(statement.body)) {
        &[(NULL_FOR_EMPTY, "1")]
    } else {
        &[]
    };
    let is_set = |name: &str| {
        statement
            .settings
            .iter()
            .any(|setting| setting.name == name)
    };
    (implied.iter().filter(|(name, _)| !is_set(name)))
        .map(|(name, value)| Assignment::new(name, value))
        .collect()
}

/// A group of a plain `GROUP BY` always has rows. There, [`NULL_FOR_EMPTY`] would only slow the aggregates down.
fn may_aggregate_no_rows(outline: &Outline<'_>) -> bool {
    const KEYWORDS: [&str; 8] = [
        "over", "filter", "rollup", "cube", "grouping", "totals", "apply", "fill",
    ];
    let selects_rows = |index: usize| {
        outline.is_any_keyword(index, &KEYWORDS)
            || (outline.function(index)).is_some_and(|name| name.ends_with("if"))
    };
    let has_one_group = |select: &Select| {
        let has_keys = select.clause(Clause::GroupBy).is_some_and(|keys| {
            !outline.is_keyword(keys.start, "all") && !outline.is_symbol(keys.start, '(')
        });
        let clauses = select.clauses(&[Clause::With, Clause::Select, Clause::Having]);
        let mut tokens = clauses.flat_map(|span| outline.own_tokens(span));
        !has_keys
            && tokens.any(|index| outline.is_operand(index) && outline.function(index).is_some())
    };
    // ClickHouse cannot combine the setting with this combinator.
    let conflicts =
        |index: usize| (outline.function(index)).is_some_and(|name| name.contains("simplestate"));
    (outline.all().any(selects_rows) || outline.selects.iter().any(has_one_group))
        && !outline.all().any(conflicts)
}

/// Returns the text to run in place of the statement's body, if that differs. `now` is in nanoseconds since 1970.
///
/// # Errors
/// When the statement would give a wrong answer and cannot be rewritten.
pub fn rewrite(
    statement: &Statement<'_>,
    parameters: &BTreeMap<String, String>,
    now: i64,
    analyzer: &dyn Analyzer,
) -> Result<Option<String>, EngineError> {
    if !statement.is_standard {
        return Ok(None);
    }
    let outline = &Outline::new(statement.body);
    let mut rewriter = Rewriter::new(outline, analyzer);
    for select in &outline.selects {
        rewriter.merge_prewhere(select);
    }
    rewriter.make_neighbours_nullable();
    fractions::rewrite(&mut rewriter)?;
    buckets::rewrite(&mut rewriter)?;
    // A user who sets this has chosen how aliases resolve.
    if !(statement.setting_names()).any(|name| name == "prefer_column_name_to_alias") {
        for select in &outline.selects {
            time_alias::rewrite(&mut rewriter, select)?;
        }
    }
    let times = times::Times::new(outline);
    comparisons::rewrite(&mut rewriter, &times, parameters, now);
    for select in &outline.selects {
        fill::rewrite(&mut rewriter, &times, select)?;
    }
    if rewriter.edits.is_empty() {
        return Ok(None);
    }
    names::keep(&mut rewriter);
    Ok(Some(rewriter.text(outline.all())))
}

struct Rewriter<'a> {
    outline: &'a Outline<'a>,
    edits: Edits,
    analyzer: &'a dyn Analyzer,
    answers: BTreeMap<String, Option<String>>,
}

impl<'a> Rewriter<'a> {
    fn new(outline: &'a Outline<'a>, analyzer: &'a dyn Analyzer) -> Self {
        Self {
            outline,
            edits: Edits::default(),
            analyzer,
            answers: BTreeMap::new(),
        }
    }

    /// The text of some tokens, with the edits so far.
    fn text(&self, span: Span) -> String {
        self.edits.apply(self.outline, span)
    }

    fn ask(&mut self, sql: String) -> Result<Option<String>, EngineError> {
        if self.answers.len() >= QUESTIONS_MAX && !self.answers.contains_key(&sql) {
            return Err(refusal(&format!(
                "the statement has more than {QUESTIONS_MAX} different computed intervals, origins or bounds; split it"
            )));
        }
        let analyzer = self.analyzer;
        let answer = self.answers.entry(sql);
        Ok(answer
            .or_insert_with_key(|sql| analyzer.answer(sql))
            .clone())
    }

    /// `SELECT rest`, behind the `WITH` clauses whose names the token at `index` can use.
    fn query_at(&self, index: usize, rest: &str) -> String {
        let around = self.outline.selects.iter().rev();
        let definitions: Vec<_> = around
            .filter(|select| select.scope.contains(&index))
            .filter_map(|select| Some(self.text(select.clause(Clause::With)?)))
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

    /// Where a window has no such row, these functions return the default of their argument's type.
    fn make_neighbours_nullable(&mut self) {
        const FUNCTIONS: [&str; 5] = ["lag", "lead", "laginframe", "leadinframe", "nth_value"];
        let outline = self.outline;
        for index in outline.all() {
            if !(outline.function(index)).is_some_and(|name| FUNCTIONS.contains(&name.as_str())) {
                continue;
            }
            let arguments = outline.arguments(index);
            let has_default = (arguments.get(2))
                .is_some_and(|default| !outline.is_keyword(default.start, "null"));
            if !has_default && let Some(value) = arguments.first() {
                // Unlike `toNullable`, this also takes the types that cannot be null, such as arrays.
                self.edits
                    .wrap(value.clone(), "arrayElementOrNull([", "], 1)");
            }
        }
    }
}

fn refusal(reason: &str) -> EngineError {
    let message = format!("{reason}. The setting {STANDARD_SQL} = 0 runs it as ClickHouse would");
    engine_error(code::BAD_ARGUMENTS, message)
}
