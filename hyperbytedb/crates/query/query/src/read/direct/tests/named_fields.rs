//! What a statement looks up in the schema of a wide table, counted in names.

use std::collections::BTreeSet;

use influxql::ast::Statement;
use points::{FieldType, TimeSpan};
use storage::FieldSelection;
use test_support::random::{SeededRng, seeds_from_env};

use super::live_table::{LiveTable, Shape};
use super::model::{END, Fields, signal_field};
use super::questions::Question;
use crate::plan::{PlanSource, SelectPlan, plan};
use crate::schema::{EngineSchema, SchemaView};

/// The number of fields in all tables of a plan.
fn count_fields(select: &SelectPlan) -> usize {
    let count = |source: &PlanSource| match source {
        PlanSource::Table(table) => table.info.fields.len(),
        PlanSource::Subquery(inner) => count_fields(inner),
    };
    select.sources.iter().map(count).sum()
}

#[test]
fn plan_has_only_the_named_fields_unless_the_statement_needs_all() {
    let table = LiveTable::new(Shape::Vehicles, &mut SeededRng::new(1));
    let schema = EngineSchema::new(table.engine.clone());
    let all = Shape::Vehicles.signals() + 4;

    for (text, expected) in [
        ("SELECT mean(x1) FROM m GROUP BY *", 1),
        ("SELECT x1 + x2, host, none FROM /m/ WHERE s =~ /1/", 3),
        ("SELECT DISTINCT x1 FROM m SLIMIT 1", 1),
        ("SELECT top(x1, x2, host, 3) FROM m", 2),
        (
            "SELECT * FROM (SELECT x1 FROM m WHERE x2 > 0), (SELECT x3 FROM m)",
            3,
        ),
        ("SELECT max(x1) INTO copy FROM m", 1),
        ("SELECT x1 FROM (SELECT * FROM m)", all),
        ("SELECT x1, /x2/ FROM m", all),
        ("SELECT mean(*) FROM m", all),
        ("SELECT max(x1) INTO db.autogen.:MEASUREMENT FROM /m/", all),
    ] {
        let Statement::Select(select) = influxql::parse_statement(text).unwrap() else {
            panic!("{text}");
        };

        let select_plan = plan(&select, &schema, &table.context()).unwrap();

        assert_eq!(count_fields(&select_plan), expected, "{text}");
    }
}

#[test]
fn views_share_their_columns_until_a_field_is_added() {
    let mut table = LiveTable::new(Shape::Meters, &mut SeededRng::new(1));
    let engine = table.engine.clone();
    let open_view = || {
        engine
            .read_view(&LiveTable::name(), TimeSpan::ALL)
            .unwrap()
            .unwrap()
    };
    let earlier = open_view();
    assert_eq!(earlier.columns.as_ptr(), open_view().columns.as_ptr());
    assert_eq!(earlier.find_column("x0", FieldType::Float), None);

    let fields = Fields {
        signals: [(0, 1)].into(),
        ..Fields::default()
    };
    table.write_fields(vec![(0, END, fields)]);

    assert_eq!(earlier.find_column("x0", FieldType::Float), None);
    assert_eq!(open_view().find_column("x0", FieldType::Float), Some(4));
}

#[test]
fn named_fields_match_the_list_of_all_after_late_points_deletes_and_casts() {
    for seed in seeds_from_env("READ_SEEDS", 1) {
        let rng = &mut SeededRng::new(seed);
        let mut table = LiveTable::new(Shape::Vehicles, rng);
        let schema = EngineSchema::new(table.engine.clone());

        for _ in 0..20 {
            let change = table.change_at_random(rng);
            let time = Question::random(table.shape, rng).time;
            // Some of these signals do not exist.
            let signals: Vec<String> = (0..rng.below(20))
                .map(|_| signal_field(rng.below(2 * table.shape.signals())).name)
                .collect();
            let names: BTreeSet<&str> = signals
                .iter()
                .map(String::as_str)
                .chain(["v", "host"])
                .collect();
            let list = |selection: FieldSelection<'_>| {
                schema
                    .fields_in(&LiveTable::name(), time, selection, &table.context())
                    .unwrap()
            };

            let mut expected = list(FieldSelection::All);
            expected.retain(|(name, _)| names.contains(name.as_str()));
            let actual = list(FieldSelection::Named(&names));
            assert_eq!(actual, expected, "TEST_SEED={seed}, after {change}");
        }
    }
}
