//! The steps of a plan, as JSON, and the programs that `Expression` and `Filter` steps run.

use std::collections::{BTreeMap, HashMap, HashSet};

use serde_json::Value as Json;

/// What an analysis knows about the columns of a step, by name. The default of `V` means that nothing is known.
pub(super) type Columns<'a, V> = BTreeMap<&'a str, V>;

/// Tells a step from all others for as long as its plan exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct StepId(usize);

impl StepId {
    pub fn new(step: &Json) -> Self {
        Self(std::ptr::from_ref(step).addr())
    }
}

/// Runs a step's program, whose registers are reused, and returns its named outputs. `compute` gives the result of an
/// action other than an input or an alias.
pub(super) fn evaluate<'p, V: Clone + Default>(
    step: &'p Json,
    inputs: &Columns<'_, V>,
    mut compute: impl FnMut(&Json, &[&V]) -> Option<V>,
) -> Option<Vec<(&'p str, V)>> {
    let program = &step["Expression"];
    let mut registers: HashMap<u64, V> = HashMap::new();
    for action in actions(step) {
        let arguments = || -> Option<Vec<&V>> {
            let indexes = list(action, "Arguments").iter();
            indexes
                .map(|index| registers.get(&index.as_u64()?))
                .collect()
        };
        let value = match kind(action) {
            "INPUT" => inputs.get(text(action, "Result Name")).cloned(),
            "COLUMN" => compute(action, &[]),
            "ALIAS" => arguments()?.first().map(|value| (*value).clone()),
            "FUNCTION" => compute(action, &arguments()?),
            _ => None,
        };
        registers.insert(action["Result"].as_u64()?, value.unwrap_or_default());
    }
    let outputs = list(program, "Outputs")
        .iter()
        .zip(list(program, "Positions"));
    outputs
        .map(|(output, position)| {
            Some((
                text(output, "Name"),
                registers.get(&position.as_u64()?)?.clone(),
            ))
        })
        .collect()
}

/// Runs a step. Returns the columns that leave it, and its condition if it is a filter.
pub(super) fn advance<'p, V: Clone + Default>(
    step: &'p Json,
    inputs: &Columns<'_, V>,
    compute: impl FnMut(&Json, &[&V]) -> Option<V>,
) -> (Columns<'p, V>, Option<V>) {
    let mut columns = Columns::new();
    let outputs = evaluate(step, inputs, compute);
    let is_understood = outputs.is_some() && step["Expression"]["Outputs"].is_array();
    for (name, value) in outputs.unwrap_or_default() {
        // Two columns of one name cannot be told apart.
        let entry = columns.entry(name);
        entry
            .and_modify(|known| *known = V::default())
            .or_insert(value);
    }
    // A column that the program does not take as an input passes the step unchanged.
    let taken = list(&step["Expression"], "Inputs").iter();
    let taken: HashSet<_> = taken.map(|input| text(input, "Name")).collect();
    for name in column_names(step).filter(|name| is_understood && !taken.contains(name)) {
        if let Some(value) = inputs.get(name) {
            columns.entry(name).or_insert_with(|| value.clone());
        }
    }
    let condition = (kind(step) == "Filter").then(|| {
        let condition = columns.get(text(step, "Filter Column"));
        condition.cloned().unwrap_or_default()
    });
    let mut counts = HashMap::new();
    for name in column_names(step) {
        *counts.entry(name).or_insert(0) += 1;
    }
    columns.retain(|name, _| counts.get(name) == Some(&1));
    (columns, condition)
}

/// Returns true if the step's program turns each row into exactly one, as `arrayJoin` does not.
pub(super) fn keeps_rows(step: &Json) -> bool {
    (actions(step).iter())
        .all(|action| matches!(kind(action), "INPUT" | "COLUMN" | "ALIAS" | "FUNCTION"))
}

pub(super) fn actions(step: &Json) -> &[Json] {
    list(&step["Expression"], "Actions")
}

pub(super) fn column_names(step: &Json) -> impl Iterator<Item = &str> {
    (list(step, "Header").iter()).map(|column| text(column, "Name"))
}

/// The name of an aggregate's function, without the suffix that `aggregate_functions_null_for_empty` adds.
pub(super) fn aggregate_name(aggregate: &Json) -> &str {
    let name = text(&aggregate["Function"], "Name");
    name.strip_suffix("OrNull").unwrap_or(name)
}

pub(super) fn is_stream(step: &Json) -> bool {
    kind(step) == "ReadFromStorage" && text(step, "Description") == "ArrowStream"
}

/// The kind of a step or an action.
pub(super) fn kind(node: &Json) -> &str {
    text(node, "Node Type")
}

pub(super) fn text<'a>(object: &'a Json, key: &str) -> &'a str {
    object[key].as_str().unwrap_or_default()
}

pub(super) fn list<'a>(object: &'a Json, key: &str) -> &'a [Json] {
    object[key].as_array().map_or(&[], Vec::as_slice)
}

/// The left and the right keys of a join, each separated by commas, from a text such as
/// `[(a.host, a.time) = (b.host, b.time)]`. `None` if the join has several such clauses.
pub(super) fn join_keys(join: &Json) -> Option<(&str, &str)> {
    let clause = text(join, "Clauses")
        .strip_prefix("[(")?
        .strip_suffix(")]")?;
    let [left_keys, rest] = clause.split(") = (").collect::<Vec<_>>()[..] else {
        return None;
    };

    // The join's other conditions may follow its keys.
    let right_keys = rest.split_once(") AND ").map_or(rest, |(keys, _)| keys);
    Some((left_keys, right_keys))
}
