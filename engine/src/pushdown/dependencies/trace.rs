//! Follows the columns of the reads up through a plan, and notes where those of one read must match those of another.
//!
//! A step that is not known here ends all knowledge of its columns. That includes each step that makes up values, as
//! `ROLLUP`, `WITH FILL` and the unmatched side of an outer join do.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value as Json;
use sql_protocol::ColumnType;

use super::keys::{equal_keys, roles};
use super::lists::listed_strings;
use super::origin::{Origin, Requirement, Trace, is_set_of_subquery};
use super::{Dependency, Link, Source};
use crate::pushdown::Tables;
use crate::pushdown::constant::base_type;
use crate::pushdown::plan::Plan;
use crate::pushdown::step::{
    Columns, StepId, advance, aggregate_name, column_names, is_stream, kind, list, text,
};
use crate::pushdown::time::Comparison;
use crate::schema::parse_stream_column_name;

/// `plans` are those of the scalar subqueries of `query` in the order of their numbers, and then its own.
pub fn find_dependencies(plans: &[Plan], tables: &Tables, query: &str) -> Vec<Dependency> {
    let mut scalars = Vec::new();
    let mut matches = Vec::new();
    for plan in plans {
        let mut tracer = Tracer {
            tables,
            scalars: &scalars,
            found: Found::default(),
            open_sets: Vec::new(),
        };
        let result = tracer.visit_result(plan.root());

        matches.extend(tracer.found.into_matches(plan));
        scalars.push(match result[..] {
            [only] => only,
            _ => None,
        });
    }

    let has_list = matches.iter().flatten().any(|pair| pair.source.is_list);
    let strings = has_list.then(|| listed_strings(query)).flatten();
    matches
        .into_iter()
        .filter_map(|pairs| to_dependency(pairs, strings.as_ref()))
        .collect()
}

/// A comparison of a column of a target with one of a source.
#[derive(Clone, Copy)]
struct Pair {
    target: Origin,
    comparison: Comparison,
    source: Origin,
}

impl Pair {
    /// Returns `None` unless the comparison can narrow the target's read. Between different types, ClickHouse may round.
    fn new(target: Origin, comparison: Comparison, source: Origin) -> Option<Self> {
        let is_comparable = match target.column_type {
            ColumnType::Tag => comparison == Comparison::Equal,
            ColumnType::Time | ColumnType::Float | ColumnType::Integer | ColumnType::Unsigned => {
                true
            }
            ColumnType::Boolean | ColumnType::String => false,
        };
        let is_usable = is_comparable
            && target.column_type == source.column_type
            && target.is_row_wise
            && !target.is_list
            && target.read != source.read;
        is_usable.then_some(Self {
            target,
            comparison,
            source,
        })
    }
}

/// Divides pairs that all hold in one row by their target and their source.
fn group_by_reads(pairs: impl IntoIterator<Item = Pair>) -> impl Iterator<Item = Vec<Pair>> {
    let mut groups: BTreeMap<_, Vec<Pair>> = BTreeMap::new();
    for pair in pairs {
        groups
            .entry((pair.target.read, pair.source.read))
            .or_default()
            .push(pair);
    }
    groups.into_values()
}

fn to_dependency(pairs: Vec<Pair>, strings: Option<&BTreeSet<String>>) -> Option<Dependency> {
    let Pair { target, source, .. } = *pairs.first()?;

    // No row of the source need have two chosen values together.
    let (chosen, others): (Vec<_>, Vec<_>) =
        pairs.into_iter().partition(|pair| pair.source.is_chosen);
    let links = others.iter().chain(chosen.first()).map(|pair| Link {
        column: pair.target.column,
        comparison: pair.comparison,
        source_column: pair.source.column,
    });

    Some(Dependency {
        target: target.read,
        source: if source.is_list {
            Source::List(strings?.clone())
        } else {
            Source::Read(source.read)
        },
        links: links.collect(),
    })
}

/// The subquery of an `IN`.
struct Set {
    step: StepId,
    columns: Vec<Option<Origin>>,
    /// Whether its only column is a tuple, which may stand for any number of columns.
    is_of_tuples: bool,
}

/// An `IN` that a row must pass.
struct Membership {
    columns: Vec<Option<Origin>>,
    /// The sets in whose subqueries it is.
    enclosing_sets: Vec<StepId>,
}

/// What one plan requires of its rows.
#[derive(Default)]
struct Found {
    /// Comparisons of columns that have met in one row.
    joined: Vec<Pair>,
    with_scalars: Vec<Pair>,
    memberships: Vec<Membership>,
    sets: Vec<Set>,
}

impl Found {
    /// Each list of pairs holds for one row of its source.
    fn into_matches(self, plan: &Plan) -> Vec<Vec<Pair>> {
        let mut matches = Vec::new();
        if !self.memberships.is_empty() && self.has_all_sets(plan) {
            for membership in &self.memberships {
                matches.extend(group_by_reads(self.pair_with_set(membership)));
            }
        }

        matches.extend(group_by_reads(self.joined));
        matches.extend(self.with_scalars.into_iter().map(|pair| vec![pair]));
        matches
    }

    /// A plan does not show a set that ClickHouse has built while it planned, as it may for a system table. Each set that it
    /// shows has one name where it is built, and another where it is used.
    fn has_all_sets(&self, plan: &Plan) -> bool {
        let document = plan.root().to_string();
        let names: BTreeSet<&str> = document
            .split(|c: char| !c.is_ascii_alphanumeric() && c != '_')
            .filter(|word| is_set_of_subquery(word))
            .collect();
        plan.has_plain_sources() && names.len() == 2 * self.sets.len()
    }

    /// Since the names differ, an `IN` is paired with a set only if no other set has as many columns.
    fn pair_with_set(&self, membership: &Membership) -> Vec<Pair> {
        let mut candidates = self.sets.iter().filter(|set| {
            (set.is_of_tuples || set.columns.len() == membership.columns.len())
                && !membership.enclosing_sets.contains(&set.step)
        });
        let (Some(set), None) = (candidates.next(), candidates.next()) else {
            return Vec::new();
        };

        membership
            .columns
            .iter()
            .zip(&set.columns)
            .filter_map(|(target, source)| Pair::new((*target)?, Comparison::Equal, (*source)?))
            .collect()
    }
}

struct Tracer<'a> {
    tables: &'a Tables,
    scalars: &'a [Option<Origin>],
    found: Found,
    /// The sets whose subqueries are being visited.
    open_sets: Vec<StepId>,
}

impl Tracer<'_> {
    /// The columns that leave a step, in their order.
    fn visit_result(&mut self, step: &Json) -> Vec<Option<Origin>> {
        let columns = self.visit(step);
        column_names(step)
            .map(|name| columns.get(name)?.origin())
            .collect()
    }

    fn visit<'p>(&mut self, step: &'p Json) -> Columns<'p, Trace> {
        match (kind(step), list(step, "Plans")) {
            ("ReadFromStorage", []) => self.start(step),
            ("Expression" | "Filter", [child]) => {
                let inputs = self.visit(child);
                let (columns, condition) = advance(step, &inputs, |action, arguments| {
                    Trace::compute(action, arguments, self.scalars)
                });
                self.require(condition.unwrap_or_default().requirements());
                columns
            }
            ("BuildRuntimeFilter", [child]) => pass_on(step, &self.visit(child), true),
            ("Sorting" | "Limit" | "Offset" | "LimitBy" | "Distinct" | "Window", [child]) => {
                pass_on(step, &self.visit(child), false)
            }
            ("Aggregating", [child]) => aggregate(step, &self.visit(child)),
            ("Join", [left, right]) => self.visit_join(step, [left, right]),
            ("CreatingSets", [query, sets @ ..]) => {
                self.visit_each(sets);
                pass_on(step, &self.visit(query), true)
            }
            ("CreatingSet", [subquery]) => {
                self.visit_set(step, subquery);
                Columns::new()
            }
            (_, children) => {
                self.visit_each(children);
                Columns::new()
            }
        }
    }

    fn visit_each(&mut self, steps: &[Json]) {
        for step in steps {
            self.visit(step);
        }
    }

    fn start<'p>(&self, step: &'p Json) -> Columns<'p, Trace> {
        let is_list = text(step, "Description") == "Values";
        let describe = |header: &'p Json| {
            let name = text(header, "Name");
            let (column, column_type) = if is_stream(step) {
                let (table_id, index) = parse_stream_column_name(name)?;
                let column = self.tables.get(&table_id)?.columns.get(index as usize)?;
                (index, column.column_type())
            } else if is_list && base_type(text(header, "Type")) == "String" {
                (0, ColumnType::Tag)
            } else {
                return None;
            };

            let origin = Origin {
                read: StepId::new(step),
                is_list,
                column,
                column_type,
                is_chosen: false,
                is_row_wise: true,
            };
            Some((name, Trace::Column(origin)))
        };
        list(step, "Header").iter().filter_map(describe).collect()
    }

    fn require(&mut self, requirements: &[Requirement]) {
        for requirement in requirements {
            match *requirement {
                Requirement::Columns(left, comparison, right) => {
                    self.found.joined.extend(Pair::new(left, comparison, right));
                    self.found
                        .joined
                        .extend(Pair::new(right, comparison.flipped(), left));
                }
                Requirement::Scalar(column, comparison, scalar) => {
                    self.found
                        .with_scalars
                        .extend(Pair::new(column, comparison, scalar));
                }
                Requirement::Membership(ref columns) => self.found.memberships.push(Membership {
                    columns: columns.clone(),
                    enclosing_sets: self.open_sets.clone(),
                }),
            }
        }
    }

    fn visit_set(&mut self, step: &Json, subquery: &Json) {
        self.open_sets.push(StepId::new(step));
        let columns = self.visit_result(subquery);
        self.open_sets.pop();

        self.found.sets.push(Set {
            step: StepId::new(step),
            columns,
            is_of_tuples: match list(subquery, "Header") {
                [] => true,
                [only] => base_type(text(only, "Type")) == "Tuple",
                _ => false,
            },
        });
    }

    fn visit_join<'p>(&mut self, join: &'p Json, sides: [&'p Json; 2]) -> Columns<'p, Trace> {
        let [left, right] = sides.map(|side| self.visit(side));
        let [left_role, right_role] = roles(join);

        for (left_key, right_key) in equal_keys(join, sides).unwrap_or_default() {
            let left_key = left.get(left_key).and_then(Trace::origin);
            let right_key = right.get(right_key).and_then(Trace::origin);
            let Some((left_key, right_key)) = left_key.zip(right_key) else {
                continue;
            };

            if left_role.needs_match {
                self.found
                    .joined
                    .extend(Pair::new(left_key, Comparison::Equal, right_key));
            }
            if right_role.needs_match {
                self.found
                    .joined
                    .extend(Pair::new(right_key, Comparison::Equal, left_key));
            }
        }

        let mut columns = Columns::new();
        for (own, role, other) in [(left, left_role, sides[1]), (right, right_role, sides[0])] {
            if role.is_passed_on {
                let is_unique = |name: &str| column_names(other).all(|other| other != name);
                columns.extend(own.into_iter().filter(|(name, _)| is_unique(name)));
            }
        }
        pass_on(join, &columns, true)
    }
}

/// The columns that leave a step which neither computes nor renames any. A condition is forgotten, because what it has
/// noted about its columns may no longer be true.
fn pass_on<'p>(
    step: &'p Json,
    inputs: &Columns<'_, Trace>,
    is_row_wise: bool,
) -> Columns<'p, Trace> {
    let pass = |name: &'p str| {
        let mut origin = inputs.get(name)?.origin()?;
        origin.is_row_wise &= is_row_wise;
        Some((name, Trace::Column(origin)))
    };
    column_names(step).filter_map(pass).collect()
}

/// The keys of an aggregation, and its minima and maxima.
fn aggregate<'p>(step: &'p Json, inputs: &Columns<'_, Trace>) -> Columns<'p, Trace> {
    let keys = list(step, "Keys");
    let aggregates = list(step, "Aggregates");
    // `GROUPING SETS` add a column, and give the keys values of their own.
    if list(step, "Header").len() != keys.len() + aggregates.len() {
        return Columns::new();
    }

    let choose = |aggregate: &'p Json| {
        let ("min" | "max", [argument]) = (aggregate_name(aggregate), list(aggregate, "Arguments"))
        else {
            return None;
        };
        // Without keys there may be no rows, whose maximum is 1970 or the empty string unless it can be null.
        let is_nullable = text(&aggregate["Function"], "Result Type").contains("Nullable(");
        let origin = Origin {
            is_chosen: true,
            is_row_wise: false,
            ..inputs.get(argument.as_str()?)?.origin()?
        };
        (is_nullable || !keys.is_empty())
            .then_some((text(aggregate, "Name"), Trace::Column(origin)))
    };

    let mut columns = pass_on(step, inputs, false);
    columns.retain(|name, _| keys.iter().any(|key| key == name));
    columns.extend(aggregates.iter().filter_map(choose));
    columns
}
