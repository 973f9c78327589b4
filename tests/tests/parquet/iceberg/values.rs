//! Extreme values, times and names arrive unchanged in every engine.

use serde_json::json;

use super::fixture::IcebergFixture;
use crate::copy::{DAY_US, FEBRUARY, JANUARY};

#[test]
fn extreme_values_of_every_type_are_read_exactly() {
    let fixture = IcebergFixture::start();
    let (high, low) = (i64::MAX, i64::MIN);
    let largest = format!(
        "m,t=é f=1.7976931348623157e308,i={high}i,u={}u,b=true",
        u64::MAX
    );
    fixture.write(&largest, JANUARY);
    fixture.write(
        &format!("m f=5e-324,i={low}i,u=0u,b=false,s=\"\""),
        JANUARY + 1,
    );
    fixture.write(
        &format!("m u={}u,s=\"a\n\\\"😀\\\\\"", 1_u64 << 63),
        FEBRUARY,
    );
    fixture.export(&[]);
    let table = fixture.table("m");
    table.assert_rows(&json!([
        {"time": JANUARY, "t": "é", "f": f64::MAX, "i": high, "u": u64::MAX, "b": true},
        {"time": JANUARY + 1, "t": "", "f": 5e-324, "i": low, "u": 0, "b": false, "s": ""},
        {"time": FEBRUARY, "t": "", "u": 1_u64 << 63, "s": "a\n\"😀\\"},
    ]));
    let columns = table.columns();
    assert_eq!(
        ["time", "t", "f", "i", "u", "b", "s"].map(|name| columns[name].1.as_str()),
        [
            "timestamptz",
            "string",
            "double",
            "long",
            "decimal(20, 0)",
            "boolean",
            "string"
        ]
    );
}

#[test]
fn times_are_rounded_down_before_1970_and_at_the_ends_of_the_range() {
    let fixture = IcebergFixture::start();
    let day = DAY_US * 1000;
    let times = [
        i64::MIN + 2,
        -day - 1,
        -day,
        -1001,
        -1,
        0,
        1,
        999,
        day - 1,
        i64::MAX - 1,
    ];
    let line = |time: &i64| format!("m v={time}i {time}\n");
    let lines: String = times.iter().map(line).collect();
    fixture.node.client().write("db", &lines);
    fixture.assert_export("1 table, 1 changed, 5 files, ");
    let row = |time: i64| json!({"time": time.div_euclid(1000), "v": time});
    fixture.table("m").assert_rows(&json!(times.map(row)));
    fixture.assert_export("1 table, 0 changed, 0 files, ");
}

#[test]
fn columns_with_odd_names_are_read_by_every_engine() {
    let fixture = IcebergFixture::start();
    fixture.write(
        r#"m,date=a,a\ b=c,k=d 1st=1,é=2,x.y=3,x=4,q"`'=5,a\,\=%=6,k=7"#,
        JANUARY,
    );
    fixture.export(&[]);
    fixture.table("m").assert_rows(&json!([{
        "time": JANUARY, "date": "a", "a b": "c", "tag_k": "d",
        "1st": 1, "é": 2, "x.y": 3, "x": 4, "q\"`'": 5, "a,=%": 6, "k": 7,
    }]));
}

#[test]
fn newer_of_two_names_that_differ_only_in_case_gets_a_suffix() {
    let fixture = IcebergFixture::start();
    fixture.write("m,host=a v=1", JANUARY);
    fixture.export(&[]);
    fixture.write("m,Host=b V=2,v=3,Time=4", FEBRUARY);
    fixture.export(&[]);
    fixture.table("m").assert_rows(&json!([
        {"time": JANUARY, "host": "a", "Host_": "", "v": 1},
        {"time": FEBRUARY, "host": "", "Host_": "b", "v": 3, "V_": 2, "Time_": 4},
    ]));
}

#[test]
fn fields_named_like_internal_columns_keep_their_names() {
    let fixture = IcebergFixture::start();
    fixture.write("m _version=3i,__tag__a=4", JANUARY);

    fixture.export(&[]);

    fixture
        .table("m")
        .assert_rows(&json!([{"time": JANUARY, "_version": 3, "__tag__a": 4}]));
}

#[test]
fn measurements_with_odd_names_get_separate_directories_inside_the_location() {
    let fixture = IcebergFixture::start();
    let names = [
        ("..", "~2E."),
        ("../up", "~2E.~2Fup"),
        ("_tables.json", "~5Ftables~2Ejson"),
        (r"a\ é%*?#'", "a~20~C3~A9~25~2A~3F~23~27"),
        ("~2E.", "~7E2E."),
        ("metadata", "metadata"),
    ];
    for (index, (name, _)) in names.iter().enumerate() {
        fixture.write(&format!("{name} v={index}"), JANUARY);
    }
    // These are too long for a directory name, and differ only at the end.
    let long = "é".repeat(200);
    fixture.write(&format!("{long}1 v=1"), JANUARY);
    fixture.write(&format!("{long}2 v=2"), JANUARY);
    fixture.assert_export("8 tables, 8 changed, 8 files, ");
    fixture.assert_export("8 tables, 0 changed, 0 files, ");
    for (index, (_, directory)) in names.iter().enumerate() {
        let rows = json!([{"time": JANUARY, "v": index}]);
        fixture.table(directory).assert_rows(&rows);
    }
    let policy = fixture.location.join("db/autogen");
    assert_eq!(policy.read_dir().expect("tables").count(), 8);
    fixture.execute("DROP DATABASE db");
    fixture.export(&["--keep", "0s"]);
    assert_eq!(policy.read_dir().into_iter().flatten().count(), 0);
}

#[test]
fn integer_that_a_float_would_change_is_also_in_a_column_of_its_own() {
    const LARGE: i64 = (1 << 53) + 1;
    let fixture = IcebergFixture::start();
    let later = crate::copy::now_us();
    fixture.write(&format!("m v={LARGE}i"), 1);
    fixture.write("m v=2i", 2);
    fixture.export(&[]);

    fixture.write("m v=0.5", later);
    fixture.export(&[]);

    fixture.table("m").assert_rows(&json!([
        {"time": 1, "v": LARGE as f64, "v_integer": LARGE},
        {"time": 2, "v": 2.0},
        {"time": later, "v": 0.5},
    ]));
}
