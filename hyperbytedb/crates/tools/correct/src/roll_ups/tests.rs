use correction_protocol::{
    ContinuousQueryDescription, DatabaseDescription, FieldDescription, PolicyDescription, Time,
};
use influxql::parse_correction;

use super::query::HOUR_NS;
use super::*;
use crate::plan::Extent;

/// Half past ten on the second day of 1970.
const TIME: i64 = 69 * HOUR_NS / 2;
const SCALE: &str = "UPDATE raw.m SET v = v * 2";
const RENAME: &str = "UPDATE raw.m SET id = 'b' WHERE id = 'a'";
const TOTALS: &str = "sum(v) AS v INTO d.old.n FROM d.raw.m GROUP BY time(1h), *";

/// The policies `raw` and `old`, whose measurements `m`, `n` and `o` have the tags `id` and `room`, and the field `v`.
fn database(selects: &[&str]) -> DatabaseDescription {
    let table = |name: &str| TableDescription {
        measurement: name.to_string(),
        tag_keys: vec!["id".to_string(), "room".to_string()],
        fields: vec![FieldDescription {
            name: "v".to_string(),
            ..FieldDescription::default()
        }],
    };
    let policy = |name: &str| PolicyDescription {
        name: name.to_string(),
        tables: ["m", "n", "o"].map(table).into(),
        ..PolicyDescription::default()
    };
    let query = |(index, select): (usize, &&str)| ContinuousQueryDescription {
        database: "d".to_string(),
        name: format!("query {index}"),
        text: format!("CREATE CONTINUOUS QUERY q ON d BEGIN SELECT {select} END"),
    };

    DatabaseDescription {
        policies: ["raw", "old"].map(policy).into(),
        continuous_queries: selects.iter().enumerate().map(query).collect(),
        ..DatabaseDescription::default()
    }
}

/// The advice after a statement has changed `v` of `d.raw.m` at [`TIME`].
fn advice_after(statement: &str, description: &DatabaseDescription) -> Advice {
    let table = TableExtent {
        span: TimeSpan::new(TIME, TIME),
        arrivals: None,
        fields: ["v".to_string()].into(),
        written: BTreeSet::new(),
    };
    let extent = Extent {
        tables: [("raw".to_string(), [("m".to_string(), table)].into())].into(),
        ..Extent::default()
    };

    find_advice(&Effects {
        database: "d",
        description,
        statement: &parse_correction(statement).unwrap(),
        extent: &extent,
        removes: statement != SCALE,
        is_undo: false,
    })
}

fn updates(advice: &Advice) -> Vec<String> {
    let mut lines = advice.lines();
    lines.retain(|line| line.starts_with("UPDATE "));
    lines
}

fn causes(advice: &Advice) -> Vec<Cause> {
    let remainders = advice.remainders.values();
    remainders.flat_map(|(_, causes)| causes).copied().collect()
}

#[test]
fn reader_of_outdated_results_comes_after_their_writer_and_others_get_no_backfill() {
    let description = database(&[
        "max(v) INTO d.old.n FROM d.old.m GROUP BY time(1d)",
        "max(v) INTO d.old.o FROM d.old.x, e.raw.m GROUP BY time(1d)",
        "max(v) INTO d.old.:MEASUREMENT FROM d.raw./.*/ GROUP BY time(1h)",
    ]);

    let advice = advice_after(SCALE, &description);

    assert_eq!(
        advice.backfills,
        [
            "BACKFILL CONTINUOUS QUERY \"query 2\" ON d WHERE time >= '1970-01-02T10:30:00Z' AND time <= '1970-01-02T10:30:00Z'",
            "BACKFILL CONTINUOUS QUERY \"query 0\" ON d WHERE time >= '1970-01-02T09:30:00Z' AND time <= '1970-01-02T11:30:00Z'",
        ]
    );
    assert!(advice.remainders.is_empty() && advice.preparations.is_empty());
}

#[test]
fn total_of_a_meter_is_computed_from_the_interval_before_and_without_an_end() {
    let description = database(&["increase(v) INTO d.raw.n FROM d.raw./.*/ GROUP BY time(1h)"]);
    assert_eq!(
        advice_after(SCALE, &description).backfills,
        ["BACKFILL CONTINUOUS QUERY \"query 0\" ON d WHERE time >= '1970-01-02T09:30:00Z'"]
    );
}

#[test]
fn backfill_has_an_end_only_if_no_result_depends_on_other_intervals() {
    for (fields, fill, has_end) in [
        ("count_hll(sum_hll(v))", "null", true),
        ("round(sample(v, 2))", "none", true),
        ("mean(v)", "previous", false),
        ("mean(v)", "hold, 1d", false),
        ("integral(v)", "null", false),
    ] {
        let select = format!("{fields} INTO d.old.n FROM d.raw.m GROUP BY time(1h) fill({fill})");

        let advice = advice_after(SCALE, &database(&[&select]));

        assert_eq!(advice.backfills[0].contains("time <="), has_end, "{select}");
    }
}

#[test]
fn rename_is_repeated_for_each_target_that_has_the_tag_even_in_another_database() {
    let description = database(&[
        TOTALS,
        "sum(v) INTO e.old.o FROM d.old.n GROUP BY time(1d), id",
        "sum(v) INTO d.old.o FROM d.raw.m GROUP BY time(1d), room",
        "sum(v) INTO d.old.empty FROM d.raw.m GROUP BY time(1d), *",
    ]);

    let advice = advice_after(RENAME, &description);

    assert_eq!(
        updates(&advice),
        [
            "UPDATE old.n SET id = 'b' WHERE id = 'a'",
            "UPDATE old.o SET id = 'b' WHERE id = 'a'"
        ]
    );
    assert!(advice.lines().concat().contains("correct --db e`"));
    assert_eq!(causes(&advice), []);
}

#[test]
fn rename_is_not_repeated_for_a_target_that_its_statement_covers() {
    let advice = advice_after("UPDATE /.*/ SET id = 'b'", &database(&[TOTALS]));
    assert!(advice.preparations.is_empty() && advice.remainders.is_empty());
}

#[test]
fn rename_that_covers_a_target_but_selects_other_results_there_still_names_the_target() {
    for condition in ["v > 5", "time < '1971-01-01'"] {
        let statement = format!("UPDATE /.*/ SET id = 'b' WHERE {condition}");

        let advice = advice_after(&statement, &database(&[TOTALS]));

        assert!(advice.preparations.is_empty(), "{statement}");
        assert_eq!(causes(&advice), [Cause::FormerTags], "{statement}");
    }
}

#[test]
fn rename_that_would_select_other_results_than_those_of_its_points_only_names_the_target() {
    let by_id = "sum(v) INTO d.old.n FROM d.raw.m GROUP BY time(1h), id";
    let other_source = "sum(v) INTO d.old.n FROM d.raw.o GROUP BY time(1h), *";
    let all_sources = "sum(v) INTO d.old.n FROM d.raw./.*/ GROUP BY time(1h), *";
    let cases: [(&str, &[&str]); 6] = [
        ("UPDATE raw.m SET id = 'b' WHERE v > 5", &[TOTALS]),
        ("UPDATE raw.m SET id = 'b' WHERE _name = 'm'", &[TOTALS]),
        ("UPDATE raw.m SET id = room, room = id", &[TOTALS]),
        ("UPDATE raw.m SET id = 'b' WHERE room = 'hall'", &[by_id]),
        (RENAME, &[TOTALS, other_source]),
        (RENAME, &[all_sources]),
    ];

    for (statement, selects) in cases {
        let advice = advice_after(statement, &database(selects));
        assert!(advice.preparations.is_empty(), "{statement} {selects:?}");
        assert_eq!(causes(&advice), [Cause::FormerTags], "{statement}");

        let text = advice.lines().concat();
        let (before_backfill, _) = text.split_once("BACKFILL").unwrap();
        assert!(before_backfill.contains("Warning: d.old.n "), "{text}");
    }
}

#[test]
fn rename_of_some_times_is_repeated_and_names_the_target_for_the_interval_of_its_bound() {
    let clauses = "SET place::tag = room, room = NULL WHERE time < '1971-01-01'";

    let advice = advice_after(&format!("UPDATE raw.m {clauses}"), &database(&[TOTALS]));

    assert_eq!(updates(&advice), [format!("UPDATE old.n {clauses}")]);
    assert_eq!(causes(&advice), [Cause::FormerTags]);
}

#[test]
fn target_is_named_with_its_times_wherever_a_result_may_vanish_and_no_delete_is_printed() {
    let peaks = "top(v, 1) INTO d.old.n FROM d.raw.m GROUP BY time(1h)";
    let large = "sum(v) INTO d.old.n FROM d.raw.m WHERE v > 5 GROUP BY time(1h)";
    for (statement, select, cause) in [
        ("DELETE FROM raw.m", TOTALS, Cause::EmptiedInterval),
        ("UPDATE raw.m SET v = NULL", TOTALS, Cause::EmptiedInterval),
        (
            "UPDATE raw.m SET _name = 'o'",
            TOTALS,
            Cause::EmptiedInterval,
        ),
        (SCALE, peaks, Cause::Selector),
        (SCALE, large, Cause::Filter),
    ] {
        let advice = advice_after(statement, &database(&[select]));

        assert_eq!(causes(&advice), [cause], "{statement}");
        let text = advice.lines().concat();
        let remainder = "remain in d.old.n from 1970-01-02T09:30:00Z to 1970-01-02T11:30:00Z";
        assert!(
            text.contains(remainder) && !text.contains("DELETE"),
            "{text}"
        );
    }
}

#[test]
fn interval_that_has_begun_to_expire_names_its_target_and_the_target_of_that() {
    let mut description = database(&[TOTALS, "sum(v) INTO d.old.o FROM d.old.n GROUP BY time(1d)"]);

    description.policies[0].expired_before = Some(Time(TIME - 2 * HOUR_NS));
    assert_eq!(causes(&advice_after(SCALE, &description)), []);

    description.policies[0].expired_before = Some(Time(TIME - 1));
    assert_eq!(
        causes(&advice_after(SCALE, &description)),
        [Cause::ExpiredSource, Cause::StaleSource]
    );
}
