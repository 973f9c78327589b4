//! Reads the output of `EXPLAIN json = 1, actions = 1, header = 1`.
//!
//! A plan is a tree of steps. The filters that count for a scan are those that it reaches through `Expression` and
//! `Filter` steps alone, since both treat each row by itself. Each of these steps has a program;
//! running it on [`Value`]s tells which rows can pass.

use std::sync::Arc;

use serde_json::Value as Json;
use sql_protocol::ColumnType;

use super::aggregation::Aggregation;
use super::asof::equal_tags;
use super::constant::base_type;
use super::hazards::Hazards;
use super::join_order::{JoinSides, ScannedRows, ignores_order_of_joins, is_join};
use super::ranking::{Ranking, SortKey, limited_window};
use super::reads::Read;
use super::rows::RowSet;
use super::step::{
    Columns, StepId, actions, advance, aggregate_name, column_names, evaluate, is_stream,
    keeps_rows, kind, list, text,
};
use super::time::TimeExpression;
use super::value::{Scope, Value};
use super::{Newest, ScanPlan, TableScan, Tables};
use crate::schema::{TIME_COLUMN, parse_stream_column_name};

/// Sources that read no table behind the plan's back, as a recursive CTE and `loop` do.
const PLAIN_SOURCES: [&str; 5] = [
    "ReadFromStorage",
    "ReadFromSystem",
    "ReadFromMemoryStorage",
    "ReadFromCommonBuffer",
    "ReadNothing",
];

/// A scan, and what is known at the step that it has reached.
struct Flow<'a> {
    step: StepId,
    table_id: u32,
    scan: TableScan,
    columns: Columns<'a, Value>,
    /// What the rows of each series have been sorted by, with nulls last.
    order: Option<SortKey>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Plan(Arc<Json>);

impl Plan {
    pub fn parse(text: &str) -> Option<Self> {
        let mut document: Json = serde_json::from_str(text).ok()?;
        Some(Self(document.get_mut(0)?.get_mut("Plan")?.take().into()))
    }

    /// The last step.
    pub fn root(&self) -> &Json {
        &self.0
    }

    /// Returns true if the plan reads nothing but our tables and constants.
    pub fn has_plain_sources(&self) -> bool {
        has_plain_sources(&self.0)
    }

    /// Returns `None` if the plan may not show every scan.
    pub fn scans(&self, tables: &Tables, scope: &mut Scope) -> Option<ScanPlan> {
        let mut walker = Walker {
            tables,
            scope,
            scans: ScanPlan::default(),
            limited_windows: Vec::new(),
            last_scan: None,
        };
        let flow = walker.visit(&self.0)?;
        walker.finish(flow, &Json::Null);
        walker.scans.hazards = Hazards::of_step(&self.0);
        if !ignores_order_of_joins(&self.0) {
            walker.scans.joins.fill(None);
        }
        Some(walker.scans)
    }

    /// The names and types of the result's columns.
    pub fn result_columns(&self) -> impl Iterator<Item = (&str, &str)> {
        let mut step = self.root();
        while list(step, "Header").is_empty()
            && let Some(child) = list(step, "Plans").first()
        {
            step = child;
        }
        (list(step, "Header").iter()).map(|column| (text(column, "Name"), text(column, "Type")))
    }

    pub fn result_types(&self) -> Vec<&str> {
        let columns = self.result_columns();
        columns.map(|(_, data_type)| data_type).collect()
    }

    /// The values that the last step computes, in the order of the result's columns.
    pub fn result_values(&self) -> Option<Vec<Value>> {
        let mut scope = Scope::new(false);
        let outputs = evaluate(&self.0, &Columns::new(), |action, arguments| {
            scope.compute(action, arguments)
        })?;
        Some(outputs.into_iter().map(|(_, value)| value).collect())
    }

    /// Returns true if the result depends only on the rows of our tables, not on their order.
    pub fn is_repeatable(&self) -> bool {
        is_repeatable(&self.0)
    }

    /// Returns true if the result is that of one aggregation of a scan, with nothing computed from it.
    pub fn is_bare_aggregate(&self) -> bool {
        let only_renames = |step: &Json| {
            (actions(step).iter()).all(|action| matches!(kind(action), "INPUT" | "ALIAS"))
        };
        let mut step = self.root();
        while let ("Expression", [child]) = (kind(step), list(step, "Plans"))
            && only_renames(step)
        {
            step = child;
        }
        let mut below = std::iter::successors(Some(step), |step| list(step, "Plans").first());
        below.next().is_some_and(|step| kind(step) == "Aggregating")
            && below.all(|step| matches!(kind(step), "Expression" | "Filter") || is_stream(step))
    }
}

fn has_plain_sources(step: &Json) -> bool {
    match (kind(step), list(step, "Plans")) {
        ("ReadFromStorage", []) => {
            is_stream(step) || matches!(text(step, "Description"), "Values" | "SystemOne")
        }
        (kind, []) => matches!(
            kind,
            "ReadFromSystemOne" | "ReadFromCommonBuffer" | "ReadNothing"
        ),
        (_, children) => children.iter().all(has_plain_sources),
    }
}

fn is_repeatable(step: &Json) -> bool {
    let is_extreme = |aggregate: &Json| {
        matches!(aggregate_name(aggregate), "min" | "max")
            && base_type(text(&aggregate["Function"], "Result Type")).starts_with("Date")
    };
    let is_known = match kind(step) {
        "Expression" | "Filter" | "Union" => true,
        "Aggregating" => list(step, "Aggregates").iter().all(is_extreme),
        _ => is_stream(step),
    };
    is_known && list(step, "Plans").iter().all(is_repeatable)
}

struct Walker<'a> {
    tables: &'a Tables,
    scope: &'a mut Scope,
    scans: ScanPlan,
    /// The window steps of which a filter passes only so many rows in each partition.
    limited_windows: Vec<(&'a Json, u32)>,
    /// The scan that was recorded last.
    last_scan: Option<ScannedRows>,
}

impl<'p> Walker<'p> {
    /// Returns the scan whose rows leave `step` one by one, if there is one, or `None` if the step is not understood.
    fn visit(&mut self, step: &'p Json) -> Option<Option<Flow<'p>>> {
        match (kind(step), list(step, "Plans")) {
            (_, []) if is_stream(step) => self.start(step).map(Some),
            (kind, []) => PLAIN_SOURCES
                .iter()
                .any(|source| kind.starts_with(source))
                .then_some(None),
            ("Expression" | "Filter", [child]) => {
                if kind(step) == "Filter" {
                    self.limited_windows.extend(limited_window(step));
                }
                let flow = self.visit(child)?;
                Some(flow.map(|flow| self.advance(flow, step, child)))
            }
            ("Window" | "LimitBy", [child]) => {
                let flow = self.visit_sorted(child)?;
                self.finish(flow, step);
                Some(None)
            }
            ("Join", [left, right]) => self.visit_join(step, left, right).map(|()| None),
            (_, children) => {
                if is_join(step) {
                    self.scans.joins.push(None);
                }
                for child in children {
                    let flow = self.visit(child)?;
                    self.finish(flow, step);
                }
                Some(None)
            }
        }
    }

    /// Records a join and the scans beneath it. Returns `None` if a step is not understood.
    fn visit_join(&mut self, join: &'p Json, left: &'p Json, right: &'p Json) -> Option<()> {
        let left_flow = self.visit(left)?;
        let left_columns = left_flow.as_ref().map(|flow| flow.columns.clone());
        self.finish(left_flow, join);
        let left_scan = self.last_scan.take();

        let mut right_flow = self.visit(right)?;
        if let (Some(columns), Some(scan), Some(flow)) =
            (&left_columns, &left_scan, &mut right_flow)
        {
            let pairs = equal_tags(join, columns, &flow.columns);
            if !pairs.is_empty() {
                flow.scan.rows = flow
                    .scan
                    .rows
                    .intersection(&scan.rows.matching_tags(&pairs));
            }
        }
        self.finish(right_flow, join);

        let sides = left_scan
            .zip(self.last_scan.take())
            .and_then(|(left, right)| JoinSides::from_step(join, left, right));
        self.scans.joins.push(sides);
        Some(())
    }

    /// As [`Self::visit`], but follows a scan through the step that sorts it.
    fn visit_sorted(&mut self, step: &'p Json) -> Option<Option<Flow<'p>>> {
        match (kind(step), list(step, "Plans")) {
            ("Sorting", [child]) if step["Limit"].is_null() => {
                let flow = self.visit(child)?;
                Some(flow.map(|flow| Flow {
                    order: self.sort_key(step, &flow),
                    ..flow
                }))
            }
            ("Expression", [child]) => {
                let flow = self.visit_sorted(child)?;
                Some(flow.map(|flow| self.advance(flow, step, child)))
            }
            _ => self.visit(step),
        }
    }

    fn sort_key(&self, sorting: &Json, flow: &Flow<'_>) -> Option<SortKey> {
        let key = SortKey::from_step(sorting, self.tables.get(&flow.table_id)?, &flow.columns)?;
        (!key.is_nullable() || !self.scope.may_sort_nulls_first).then_some(key)
    }

    fn start(&self, step: &'p Json) -> Option<Flow<'p>> {
        let (table_id, _) = parse_stream_column_name(column_names(step).next()?)?;
        let table = self.tables.get(&table_id)?;
        let mut flow = Flow {
            step: StepId::new(step),
            table_id,
            scan: TableScan {
                rows: RowSet::all(),
                ..TableScan::default()
            },
            columns: Columns::new(),
            order: None,
        };
        for name in column_names(step) {
            let (_, index) = parse_stream_column_name(name)?;
            let value = match table.columns.get(index as usize)?.column_type() {
                ColumnType::Time if index == TIME_COLUMN => {
                    Value::Time(TimeExpression::column(self.scope.has_session_zone))
                }
                ColumnType::Tag => Value::Tag(index),
                _ => Value::Field(index),
            };
            flow.scan.columns.insert(index);
            flow.columns.insert(name, value);
        }
        Some(flow)
    }

    fn advance(&mut self, mut flow: Flow<'p>, step: &'p Json, child: &Json) -> Flow<'p> {
        // To count rows, ClickHouse reads the narrowest column, which may be a sparse field, and drops it at once.
        let drops_everything = kind(step) == "Expression" && list(step, "Header").is_empty();
        let computes_nothing = (actions(step).iter())
            .all(|action| matches!(kind(action), "INPUT" | "ALIAS" | "COLUMN"));
        let is_one_field = flow.columns.len() == 1
            && (flow.columns.values()).all(|value| matches!(value, Value::Field(_)));
        if is_stream(child) && drops_everything && computes_nothing && is_one_field {
            flow.scan.placeholders = std::mem::take(&mut flow.scan.columns);
        }

        let (columns, condition) = advance(step, &flow.columns, |action, arguments| {
            self.scope.compute(action, arguments)
        });
        if let Some(condition) = condition {
            flow.scan.rows = flow.scan.rows.intersection(&condition.rows());
        }
        flow.scan.rows = flow.scan.rows.widened_if(!keeps_rows(step));
        Flow { columns, ..flow }
    }

    /// Records a scan whose rows `step` consumes.
    fn finish(&mut self, flow: Option<Flow<'_>>, step: &Json) {
        let Some(mut flow) = flow else {
            return;
        };
        let table = self.tables.get(&flow.table_id);
        let aggregation =
            table.and_then(|table| Aggregation::from_step(step, table, &flow.scan.rows));
        flow.scan.aggregations.push(aggregation);
        self.last_scan = table.map(|table| ScannedRows::new(table, &flow.scan, &flow.columns));

        let ranking = self.ranking(&flow, step);
        // The node can count the top rows that have a field, but not the newest such rows.
        let needs_ranking =
            kind(step) == "Sorting" && flow.scan.rows.is_widened && ranking.is_some();
        if !needs_ranking && let Some(count) = newest_count(step, &flow.columns) {
            let rows = std::mem::take(&mut flow.scan.rows);
            flow.scan.newest.push(Newest { rows, count });
            flow.scan.rankings.push(None);
        } else {
            flow.scan.rankings.push(ranking);
        }

        self.scans.reads.push(Read {
            step: flow.step,
            table_id: flow.table_id,
            scan: flow.scan.clone(),
        });
        self.scans.add(flow.table_id, flow.scan);
    }

    /// Describes the step that consumes a scan, if it needs only the first rows of each series.
    fn ranking(&self, flow: &Flow<'_>, step: &Json) -> Option<Ranking> {
        let rows = &flow.scan.rows;
        match kind(step) {
            "Window" => {
                let mut limits = self.limited_windows.iter();
                let (_, count) = limits.find(|(window, _)| std::ptr::eq(*window, step))?;
                let table = self.tables.get(&flow.table_id)?;
                Ranking::from_window(step, *count, table, &flow.columns, rows)
            }
            "LimitBy" => Ranking::from_limit_by(step, flow.order?, &flow.columns, rows),
            "Sorting" => Ranking::from_sorting(step, self.sort_key(step, flow)?, rows),
            "Distinct" => Ranking::from_distinct(step, &flow.columns, rows),
            "Aggregating" => Ranking::from_aggregation(step, &flow.columns, rows),
            _ => None,
        }
    }
}

/// How many of the newest rows decide the output of a step, if it is `ORDER BY time DESC` with a limit, or `max(time)`.
fn newest_count(step: &Json, columns: &Columns<'_, Value>) -> Option<u32> {
    let is_time = |name: &Json| {
        let value = name.as_str().and_then(|name| columns.get(name));
        matches!(value, Some(Value::Time(time)) if time.is_column())
    };
    match kind(step) {
        "Sorting" => {
            let key = list(step, "Sort Description").first()?;
            let count = u32::try_from(step["Limit"].as_u64()?).ok()?;
            (is_time(&key["Column"]) && key["Ascending"] == false && count > 0).then_some(count)
        }
        "Aggregating" => {
            let is_newest = |aggregate: &Json| {
                aggregate_name(aggregate) == "max" && is_time(&aggregate["Arguments"][0])
            };
            let aggregates = list(step, "Aggregates");
            let has_keys = list(step, "Header").len() != aggregates.len();
            (!has_keys && !aggregates.is_empty() && aggregates.iter().all(is_newest)).then_some(1)
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::select;
    use serde_json::json;
    use sql_protocol::{Column, ScanRange, Table};

    use super::*;

    fn ranges(step: &Json) -> Option<Vec<ScanRange>> {
        let column = |column_type: ColumnType| Column {
            name: String::new(),
            column_type: column_type.into(),
        };
        let table = Table {
            columns: vec![column(ColumnType::Time), column(ColumnType::Tag)],
            ..Table::default()
        };
        let tables = Tables::from([(0, Arc::new(table))]);
        let plan = Plan::parse(&json!([{ "Plan": step }]).to_string())?;
        let scans = plan.scans(&tables, &mut Scope::new(false))?;
        let request = scans.request(0, vec![0], false);
        Some(request.map_or_else(Vec::new, |request| request.ranges))
    }

    fn scan() -> Json {
        json!({"Node Type": "ReadFromStorage", "Description": "ArrowStream", "Header": [{"Name": "t0_0"}, {"Name": "t0_1"}]})
    }

    fn filter(actions: &[Json], position: u64) -> Json {
        let program =
            json!({"Actions": actions, "Outputs": [{"Name": "f"}], "Positions": [position]});
        json!({"Node Type": "Filter", "Filter Column": "f", "Expression": program, "Plans": [scan()]})
    }

    fn actions() -> impl Strategy<Value = Json> {
        let types = select(vec![
            "DateTime",
            "DateTime64(9)",
            "Date",
            "Int64",
            "Float64",
            "String",
            "IntervalYear",
            "Set",
        ]);
        let literal = "-?[0-9]{1,20}|'-?[0-9]{1,21}(\\.[0-9é]{0,11})?'|'[0-9]{4}-[01][0-9]-[0-3][0-9]'|1e[0-9]{1,3}|nan|\\PC{0,6}";
        let constant = (literal, types.clone()).prop_map(|(literal, data_type)| {
            json!({"Node Type": "COLUMN", "Result Name": format!("{literal}_{data_type}"), "Result Type": data_type})
        });
        let functions = select(vec![
            "and",
            "or",
            "less",
            "equals",
            "greater",
            "in",
            "toDate",
            "toStartOfInterval",
            "toUnixTimestamp",
            "dateTrunc",
            "CAST",
        ]);
        let call = (functions, types, prop::collection::vec(0..3_u64, 0..3)).prop_map(|(function, data_type, arguments)| {
            json!({"Node Type": "FUNCTION", "Function": function, "Result Type": data_type, "Arguments": arguments})
        });
        (prop_oneof![constant, call], 1..3_u64).prop_map(|(mut action, register)| {
            action["Result"] = register.into();
            action
        })
    }

    fn input(name: &str, register: u64) -> Json {
        json!({"Node Type": "INPUT", "Result Name": name, "Result": register})
    }

    #[test]
    fn register_that_is_reused_holds_its_last_value() {
        let actions = [
            input("t0_0", 0),
            json!({"Node Type": "COLUMN", "Result Name": "5_UInt8", "Result Type": "UInt8", "Result": 1}),
            json!({"Node Type": "FUNCTION", "Function": "less", "Arguments": [1, 0], "Result": 0}),
        ];
        let expected = ScanRange {
            min_time: 5_000_000_001,
            ..ScanRange::ALL
        };
        assert_eq!(ranges(&filter(&actions, 0)), Some(vec![expected]));
    }

    #[test]
    fn unknown_source_beside_a_scan_gives_no_plan() {
        let step = json!({"Node Type": "Union", "Plans": [scan(), {"Node Type": "ReadFromLoop"}]});
        assert_eq!(ranges(&step), None);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(1000))]

        #[test]
        fn any_program_gives_well_formed_ranges(random in prop::collection::vec(actions(), 0..8), position in 0..4_u64) {
            let actions = [vec![input("t0_0", 0), input("t0_1", 1), input("other", 2)], random].concat();
            for range in ranges(&filter(&actions, position)).expect("the scan is visible") {
                prop_assert!(range.min_time <= range.max_time);
                prop_assert!(range.tags.iter().all(|tag| tag.column == 1 && !tag.values.is_empty()));
            }
        }

        #[test]
        fn damaged_plan_without_a_condition_never_narrows(offset in 0..200_usize, damage in "[\\[\\]{}\",:0-9a-z]{0,3}") {
            let mut text = filter(&[input("t0_0", 0)], 0).to_string();
            text.replace_range(offset..offset + 1, &damage);
            if let Some(ranges) = serde_json::from_str(&text).ok().as_ref().and_then(ranges) {
                prop_assert_eq!(ranges, [ScanRange::ALL]);
            }
        }
    }
}
