//! Tests how the time column is found, and the questions about times that could be read in another way.

use super::*;

const DAY: i64 = 24 * HOUR;

#[test]
fn only_column_with_times_is_the_time_and_a_name_breaks_a_tie() {
    let settings = ["a:1"; 40].join(",");
    for text in [
        "v,Read at\n1,2026-01-31 12:00\n".to_string(),
        "From,2026-01-01\nTo,2026-01-05\nStart,v\n2026-01-31 12:00,1\n2026-01-31 13:00,\n2026-01-31 14:00,\n".to_string(),
        "epoch,v\n1769860800,1\n".to_string(),
        "Read at,v\n,kW\n2026-01-31 12:00,1\n2026-01-31 13:00,\n".to_string(),
        format!(
            "[Protocol]\n{settings}\n[Data]\nDate and Time,v\n2026-01-31 12:00,1\n2026-01-31 13:00,\n"
        ),
    ] {
        assert_eq!(
            import_lines(&text, &options("")),
            format!("m v=1 {NOON}\n"),
            "{text}"
        );
    }

    let text = "Checked,Zeit,v\n2020-01-01,2026-01-31 12:00,1\n";
    assert_eq!(
        import_lines(text, &options("ignore Checked")),
        format!("m v=1 {NOON}\n")
    );
    assert_rejected(text, &options(""), "column \"Checked\" has times");
}

#[test]
fn question_for_the_time_lists_the_columns_with_times_and_takes_no_meter_for_one() {
    for (text, advice) in [
        (
            "Start,TS,v\n2026-01-31 12:00,40000,1\n",
            "with --time 'Start' or --time 'TS'",
        ),
        (
            "stamp,checked,v\n1769860800,2020-01-01,1\n",
            "with --time 'stamp' or --time 'checked'",
        ),
        (
            "From,To,v\n2026-01-31 12:00,2026-01-31 13:00,1\n",
            "with --time 'From' or --time 'To'",
        ),
        (
            "At,v,Time\n2026-01-31 12:00,1,37\n",
            "If another column is the time, use --time 'At'",
        ),
        (
            "meter,\"a, b\"\n46083,1\n46084,2\n",
            "the columns are: meter, a\\, b",
        ),
        (
            "time,v,time\n1769860800,1,1769860801\n",
            "--time 'time' or --time 'time_2'",
        ),
    ] {
        assert_rejected(text, &options(""), advice);
    }

    let repeated = "time,v,time\n1769860700,1,1769860800\n";
    assert_eq!(
        import_lines(repeated, &options("time time_2; ignore time")),
        format!("m v=1 {NOON}\n")
    );
}

#[test]
fn column_of_times_or_of_unique_texts_is_not_advised_as_a_tag_unless_the_rows_share_their_time() {
    let file = |time: &dyn Fn(u32) -> u32, text: &dyn Fn(u32) -> String| {
        let rows = (10..50).map(|row| format!("2026-01-31 12:{},{},1\n", time(row), text(row)));
        format!("time,x,v\n{}", rows.collect::<String>())
    };
    let ends = file(&|row| row, &|row| format!("2026-01-31 13:{row}"));
    let events = file(&|row| row, &|row| format!("event {row}"));

    for text in [ends, events] {
        let message = assert_rejected(&text, &options(""), "--types 'x=string'");
        assert!(!message.contains("--tags"), "{message}");
        import_lines(&text, &options("types x=string"));
    }
    assert_rejected(
        &file(&|_| 10, &|row| format!("host {row}")),
        &options(""),
        "--tags 'x'",
    );
}

#[test]
fn time_of_day_without_a_colon_gets_a_question_whose_options_combine_it() {
    for (text, time, pattern) in [
        (
            "Date,Time,v\n2026-01-31,1130,\n2026-01-31,1200,1\n",
            "Date,Time",
            "%Y-%m-%d %H%M",
        ),
        (
            "Date,Hour,v\n1/31/26,11,\n1/31/26,12,1\n",
            "Date,Hour",
            "%m/%d/%y %H",
        ),
        (
            "Date;Heure;v\n31/01/2026;11h30;\n31/01/2026;12h00;1\n",
            "Date,Heure",
            "%d/%m/%Y %Hh%M",
        ),
    ] {
        assert_rejected(
            text,
            &options(""),
            &format!("use --time '{time}' --time-format '{pattern}'."),
        );

        let advised = options(&format!(
            "time {}; time-format {pattern}",
            time.replace(',', "+")
        ));
        assert_eq!(import_lines(text, &advised), format!("m v=1 {NOON}\n"));
    }
}

#[test]
fn durations_beside_repeated_dates_are_not_taken_for_the_time_of_day() {
    let rows = (0..24).map(|row| format!("2026-03-{:02},00:{}:10,5\n", row / 2 + 1, 20 + row));
    let text = format!("Date,Duration,km\n{}", rows.collect::<String>());

    assert_rejected(&text, &options(""), "--types 'Duration=string'");
}

#[test]
fn guess_that_lies_decades_ahead_is_a_question_with_both_readings() {
    for (time, other, other_ns, kept) in [
        ("3852705600", "labview", NOON, "s"),
        ("61071.5", "mjd", NOON, "days"),
        ("31-Dec-69", "dmy-past", -DAY, "dmy"),
        ("12/31/69", "mdy-past", -DAY, "mdy"),
    ] {
        let text = format!("time,v\n{time},1\n");
        let message = assert_rejected(&text, &options(""), &format!("use --time-format '{other}'"));
        assert!(
            message.contains(&format!("--time-format '{kept}' if that year")),
            "{message}"
        );

        assert_eq!(
            import_lines(&text, &options(&format!("time-format {other}"))),
            format!("m v=1 {other_ns}\n")
        );
        import_lines(&text, &options(&format!("time-format {kept}")));
    }

    let spelled_out = "time,v\n31-Dec-2069,1\n";
    assert_eq!(
        import_lines(spelled_out, &options("")),
        import_lines(spelled_out, &options("time-format dmy-past"))
    );
}

#[test]
fn offset_is_not_advised_for_times_whose_header_says_utc() {
    let text = "Offset,DateTimeUTC,v\n-8:00,2026-01-31 12:00,1\n";

    assert_eq!(
        import_lines(text, &options("tags Offset")),
        format!("m,Offset=-8:00 v=1 {NOON}\n")
    );
}
