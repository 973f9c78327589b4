//! Finds the steps of a plan in which ClickHouse can compute a wrong value, by the types that they work on.

use std::collections::{BTreeSet, HashMap};
use std::ops::BitOrAssign;

use serde_json::Value as Json;

use super::step::{actions, aggregate_name, kind, list, text};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Hazards {
    /// A step may compute `avg` of 64-bit integers.
    pub averages_integers: bool,
    /// A step may compute `sum` of 64-bit integers.
    pub sums_integers: bool,
    /// A step may compare floats by their bits, as a group, a set or a join does.
    pub has_float_keys: bool,
    /// Such a step has a `Variant` of numbers.
    pub has_variant_keys: bool,
}

impl Hazards {
    /// Those of a statement without a plan. A refusal needs certainty.
    pub(super) const UNKNOWN: Self = Self {
        averages_integers: true,
        sums_integers: true,
        has_float_keys: true,
        has_variant_keys: false,
    };

    /// Those of a step and of all steps beneath it.
    pub(super) fn of_step(step: &Json) -> Self {
        let keys = key_types(step);
        let mut hazards = Self {
            averages_integers: aggregates_integers(step, "avg"),
            sums_integers: aggregates_integers(step, "sum"),
            has_float_keys: keys.iter().any(|name| name.contains("Float")),
            has_variant_keys: keys.iter().any(|name| has_variant_of_numbers(name)),
        };
        for child in list(step, "Plans") {
            hazards |= Self::of_step(child);
        }
        hazards
    }
}

impl BitOrAssign for Hazards {
    fn bitor_assign(&mut self, other: Self) {
        self.averages_integers |= other.averages_integers;
        self.sums_integers |= other.sums_integers;
        self.has_float_keys |= other.has_float_keys;
        self.has_variant_keys |= other.has_variant_keys;
    }
}

/// The names and types of the columns that enter a step.
fn inputs(step: &Json) -> impl Iterator<Item = (&str, &str)> {
    (list(step, "Plans").iter())
        .flat_map(|child| list(child, "Header"))
        .map(|column| (text(column, "Name"), text(column, "Type")))
}

fn argument_types(aggregate: &Json) -> impl Iterator<Item = &str> {
    (list(&aggregate["Function"], "Argument Types").iter()).filter_map(Json::as_str)
}

/// A window step does not show the types of its arguments, so any column that reaches it counts.
fn aggregates_integers(step: &Json, function: &str) -> bool {
    let is_integer = |data_type: &str| data_type.contains("Int64");
    let in_aggregate = list(step, "Aggregates").iter().any(|aggregate| {
        aggregate_name(aggregate).starts_with(function)
            && argument_types(aggregate).take(1).any(is_integer)
    });

    let mut windows = list(step, "Functions").iter().filter_map(Json::as_str);
    let in_window = windows.any(|name| name.to_lowercase().starts_with(function))
        && inputs(step).any(|(_, data_type)| is_integer(data_type));
    in_aggregate || in_window
}

/// The types of the values that a step looks up in a hash table.
fn key_types(step: &Json) -> Vec<&str> {
    let listed = ["Keys", "Columns", "Partition By"]
        .into_iter()
        .flat_map(|it| list(step, it));
    let listed: BTreeSet<_> = listed.filter_map(Json::as_str).collect();
    let is_key = |name: &str| {
        listed.contains(name)
            || kind(step) == "IntersectOrExcept"
            || text(step, "Clauses").contains(name)
    };
    let columns = inputs(step).filter(|(name, _)| is_key(name));

    let sets = list(step, "Aggregates").iter().filter(|aggregate| {
        let name = aggregate_name(aggregate).to_lowercase();
        ["uniq", "distinct", "topk"]
            .iter()
            .any(|it| name.contains(it))
    });
    (columns.map(|(_, data_type)| data_type))
        .chain(sets.flat_map(argument_types))
        .chain(member_types(step))
        .collect()
}

/// The types of the first arguments of `IN` and its like in a step's program, whose registers are reused.
fn member_types(step: &Json) -> Vec<&str> {
    #[rustfmt::skip]
    const FUNCTIONS: [&str; 9] = [
        "in", "notIn", "nullIn", "notNullIn", "globalIn", "globalNotIn", "caseWithExpression", "transform", "has",
    ];
    let mut registers = HashMap::new();
    let mut types = Vec::new();
    for action in actions(step) {
        if FUNCTIONS.contains(&text(action, "Function")) {
            types.extend(registers.get(&action["Arguments"][0].as_u64()));
        }
        registers.insert(action["Result"].as_u64(), text(action, "Result Type"));
    }
    types
}

fn has_variant_of_numbers(data_type: &str) -> bool {
    let Some((_, members)) = data_type.split_once("Variant(") else {
        return false;
    };

    let is_number = |name: &&str| {
        let family = name.trim_end_matches(|c: char| c.is_ascii_digit());
        matches!(family, "Int" | "UInt" | "Float" | "Decimal")
    };
    let names = members.split(|c: char| !c.is_ascii_alphanumeric());
    names.filter(is_number).collect::<BTreeSet<_>>().len() > 1
}
