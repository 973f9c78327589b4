//! Tests the preview of a table, the options that it suggests, and the options that assign roles.

use super::ColumnRole::{Field, Measurement, Skipped, Tag, Time};
use super::*;

#[track_caller]
fn preview(text: &str, options: &CsvOptions) -> TablePreview {
    TablePreview::new(Box::new(text.as_bytes()), options)
        .unwrap()
        .expect("a table")
}

fn roles(table: &TablePreview) -> Vec<ColumnRole> {
    table.columns.iter().map(|column| column.role).collect()
}

fn with_suggestions(text: &str) -> CsvOptions {
    let suggested = preview(text, &options("")).suggested;
    CsvOptions {
        time: suggested.time,
        // The user has made tags of all undecided columns.
        tags: suggested
            .tags
            .map(|tags| [tags, suggested.undecided].concat()),
        columns: suggested.columns,
        skip_rows: suggested.skip_rows,
        ..options("")
    }
}

#[test]
fn suggested_options_import_common_files() {
    for (text, expected) in [
        (
            "time,city,v\n2026-01-31 12:00,Oslo,1.5\n",
            "m,city=Oslo v=1.5",
        ),
        ("v,when\n1.5,2026-01-31T12:00:00Z\n", "m v=1.5"),
        ("ts\tv\n1769860800\t1.5\n", "m v=1.5"),
        ("date,time,v\n2026-01-31,12:00,1.5\n", "m v=1.5"),
        ("Date,Time,AM/PM,v\n2026-01-31,12:00,PM,1.5\n", "m v=1.5"),
        (
            "Date,Time,Offset,v\n2026-01-31,14:00,+02:00,1.5\n",
            "m v=1.5",
        ),
        ("z,half,time,v\n+03:00,pm,2026-01-31 3:00,1.5\n", "m v=1.5"),
        (
            "time,shift,v\n2026-01-31T12:00:00Z,AM,1.5\n",
            "m,shift=AM v=1.5",
        ),
        (
            "time,offset,v\n2026-01-31 12:00,-3,1.5\n",
            "m offset=-3,v=1.5",
        ),
        ("time,x,v\n2026-01-31 12:00 PM,PM,1.5\n", "m,x=PM v=1.5"),
        ("year,month,day,hour,v\n2026,1,31,12,1.5\n", "m v=1.5"),
        ("Titel;;\nDatum;Zeit;v\n31.01.2026;12:00;1,5\n", "m v=1.5"),
        (
            "2026-01-31 12:00,Oslo,1.5\n",
            "m,column_2=Oslo column_3=1.5",
        ),
        (
            "Site,,Values\nwhen,city,v\n2026-01-31 12:00,Oslo,1.5\n",
            "m,city=Oslo v=1.5",
        ),
        ("31.01.2026 12:00;1,5\n", "m column_2=1.5"),
        ("time,state\n2026-01-31 12:00,on\n", "m state=\"on\""),
    ] {
        let lines = import_lines(text, &with_suggestions(text));
        assert_eq!(lines, format!("{expected} {NOON}\n"), "{text}");
    }
}

#[test]
fn row_of_units_is_not_taken_for_the_header() {
    let text = "when,v\nUTC,kW\n2026-01-30,1\n2026-01-31,2\n";
    assert_eq!(with_suggestions(text).time, ["when"]);
}

#[test]
fn time_of_day_is_suggested_only_if_the_command_would_combine_it() {
    let text = "Date,Start time,kWh\n2026-01-30,07:30,1\n2026-01-30,18:45,2\n";
    assert_eq!(with_suggestions(text).time, ["Date", "Start time"]);
    assert_eq!(
        with_suggestions(&text.replace("Start time", "Duration")).time,
        [""; 0]
    );
}

#[test]
fn text_that_tells_only_a_corrected_day_from_its_first_version_is_not_suggested_as_tag() {
    let rows = (10..20).map(|day| format!("2026-01-{day},estimated,1\n"));
    let text = format!(
        "time,Quality,v\n{}2026-01-10,actual,2\n",
        rows.collect::<String>()
    );

    let suggested = preview(&text, &options("")).suggested;

    assert_eq!(
        (suggested.tags, suggested.undecided),
        (Some(Vec::new()), vec!["Quality".to_string()])
    );
}

#[test]
fn numeric_id_is_suggested_as_tag_if_times_repeat() {
    let text = "time,v,id\n2026-01-30,5,1\n2026-01-30,6,2\n2026-01-31,7,1\n2026-01-31,8,2\n";
    assert_eq!(with_suggestions(text).tags, Some(vec!["id".to_string()]));
}

#[test]
fn numeric_id_that_tells_some_rows_apart_is_left_to_the_user() {
    let rows = (10..30)
        .map(|day| format!("2026-01-{day},101,1.5\n"))
        .chain((10..15).map(|day| format!("2026-01-{day},102,2.5\n")));
    let text = format!("time,meter,v\n{}", rows.collect::<String>());

    assert_eq!(preview(&text, &options("")).suggested.undecided, ["meter"]);
}

#[test]
fn unique_text_is_not_suggested_as_tag() {
    let rows = (10..50).map(|minute| format!("2026-01-31 12:{minute},web,event {minute},1\n"));
    let text = format!("time,host,message,v\n{}", rows.collect::<String>());
    assert_eq!(with_suggestions(&text).tags, Some(vec!["host".to_string()]));
}

#[test]
fn file_without_time_still_has_a_table() {
    let table = preview("\"a,b\";;x;x\nOslo;1;true;2,5\n", &options(""));
    let names: Vec<&str> = table
        .columns
        .iter()
        .map(|column| column.name.as_str())
        .collect();
    assert_eq!(names, ["a,b", "column_2", "x", "x_2"]);
    assert_eq!(table.delimiter, b';');
    assert_eq!(table.rows, [["Oslo", "1", "true", "2,5"]]);
    assert_eq!(table.columns[2].field_type, Some(FieldType::Boolean));
    assert!(table.suggested.time.is_empty());
}

#[test]
fn annotations_give_roles_types_and_time_zone() {
    let text = "#timezone -0500\nm|measurement,site|tag,n|long,x|ignored,t|dateTime:2006-01-02\nheat,north,1,2,2026-01-31\n";
    let table = preview(text, &options(""));
    assert_eq!(roles(&table), [Measurement, Tag, Field, Skipped, Time]);
    assert_eq!(table.columns[2].field_type, Some(FieldType::Integer));
    assert_eq!(table.measurement, "heat");
    assert_eq!(table.time_zone, "-05:00");
    assert_eq!(table.suggested, SuggestedOptions::default());
}

#[test]
fn unnamed_flux_column_is_named_after_its_position() {
    let text = ",result,table,_time,v\n,r,0,2026-01-31T12:00:00Z,1\n";
    assert_eq!(preview(text, &options("")).columns[0].name, "column_1");
}

#[test]
fn types_come_from_the_whole_file() {
    let empty_rows = (0..2000).map(|second| format!("{},1,\n", 1_769_860_800 + second));
    let text = format!(
        "time,a,b\n{}1769870800,1,true\n",
        empty_rows.collect::<String>()
    );
    let mut table = preview(&text, &options(""));
    assert_eq!(table.columns[2].field_type, None);
    let open = || Ok(Box::new(text.as_bytes()) as CsvSource<'_>);
    table.apply_plan(&CsvPlan::new(&open, &options("")).unwrap());
    assert_eq!(table.columns[2].field_type, Some(FieldType::Boolean));
}

#[test]
fn options_override_declared_roles() {
    let text =
        "kind|tag,site|tag,a|double,b|double,t|dateTime\nheat,north,1.5,2.5,2026-01-31T12:00:00Z\n";
    let chosen = CsvOptions {
        measurement_column: Some("kind".into()),
        fields: vec!["site".into()],
        ignore: vec!["b".into()],
        ..options("")
    };
    assert_eq!(
        roles(&preview(text, &chosen)),
        [Measurement, Field, Field, Skipped, Time]
    );
    assert_eq!(
        import_lines(text, &chosen),
        format!("heat site=\"north\",a=1.5 {NOON}\n")
    );
}

#[test]
fn ignoring_a_wrong_column_is_rejected() {
    let text = "time,city,v\n2026-01-31,Oslo,1\n";
    for (name, advice) in [
        ("time", "that column is the time"),
        ("city", "two roles"),
        ("other", "there is no column"),
    ] {
        let chosen = CsvOptions {
            ignore: vec![name.into()],
            ..options("tags city")
        };
        assert_rejected(text, &chosen, advice);
    }
}
