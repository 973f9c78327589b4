//! Tests files whose time is not simply in one column.

use super::*;

const HOURLY: &str = "Date,Start Time,v\n1/31/26,12:00 PM,1\n1/31/26,1:00 PM,2\n";

fn hourly_lines() -> String {
    format!("m v=1 {NOON}\nm v=2 {}\n", NOON + HOUR)
}

#[test]
fn date_and_its_only_time_of_day_are_combined_with_a_note() {
    for (text, option_text) in [
        (HOURLY, ""),
        (HOURLY, "tags"),
        (
            "Titel\nDatum;Uhrzeit;v\n31.01.2026;12:00;1\n31.01.2026;13:00;2\n",
            "",
        ),
        ("Time,Date,v\n12:00,2026-01-31,1\n13:00,2026-01-31,2\n", ""),
        ("Datum,Time,v\n20260131,12:00,1\n20260131,13:00,2\n", ""),
        (
            "date,time,half,v\n1/31/26,12:00,PM,1\n1/31/26,1:00,PM,2\n",
            "",
        ),
        (
            "date,time,v\n1/31/26,12:00-13:00,1\n1/31/26,13:00-14:00,2\n",
            "period-start",
        ),
    ] {
        let import = import(text, &options(option_text));

        assert_eq!(import.lines, hourly_lines(), "{text}");
        assert!(
            import
                .notes
                .iter()
                .any(|note| note.contains("are combined")),
            "{import:?}"
        );
    }
}

#[test]
fn two_times_of_day_or_an_option_with_only_the_date_are_refused_with_the_fitting_option() {
    let periods = "Date,Start Time,End,v\n1/31/26,12:00,12:59,1\n1/31/26,13:00,13:59,2\n";
    assert_rejected(
        periods,
        &options("tags"),
        "--time 'Date,Start Time' or --time 'Date,End'",
    );
    assert_rejected(
        HOURLY,
        &options("time Date"),
        "use --time 'Date,Start Time'.",
    );

    let question = assert_rejected(
        periods,
        &options("time Date+Start Time"),
        "use --types 'End=string'",
    );
    assert!(!question.contains("--tags 'End'"), "{question}");

    let advised = options("time Date+Start Time; ignore End");
    assert_eq!(import_lines(periods, &advised), hourly_lines());
    assert!(
        import(HOURLY, &options("tags; fields Start Time"))
            .lines
            .contains("1:00 PM")
    );
}

#[test]
fn time_of_day_that_is_a_tag_stays_one_with_a_warning() {
    let import = import(HOURLY, &options("tags Start Time"));

    assert_eq!(
        import
            .lines
            .matches(&format!(" {}\n", NOON - 12 * HOUR))
            .count(),
        2
    );
    assert!(
        import.notes[0].contains("--time 'Date,Start Time'"),
        "{import:?}"
    );
}

#[test]
fn sunrise_in_a_daily_file_stays_a_field_even_if_several_cities_share_the_dates() {
    let text = "date,sunrise,city,v\n2026-01-31,08:41,Oslo,1\n2026-01-31,07:49,Berlin,2\n";
    assert_rejected(
        text,
        &options(""),
        "use --types 'sunrise=string' to store it as a field",
    );

    let import = import(text, &options("tags city"));

    assert!(
        import
            .lines
            .contains(&format!("sunrise=\"08:41\",v=1 {}", NOON - 12 * HOUR))
    );
    assert_eq!(import.notes, [""; 0]);
}

#[test]
fn time_of_day_that_may_be_a_value_is_refused_with_both_options() {
    let sunrise = "Day,Sunrise time,v\n2026-01-31,12:00,1\n2026-02-01,08:16,2\n";
    let stations = "date,station,sunrise,v\n2026-01-30,1,07:02,1\n2026-01-30,2,07:03,2\n\
                    2026-01-31,1,07:03,3\n2026-01-31,2,07:04,4\n";
    for (text, message) in [
        (
            sunrise,
            "use --time 'Day,Sunrise time'. If those are values instead, use --time 'Day' --types 'Sunrise time=string'",
        ),
        (
            "Datum;Laufzeit;kWh\n13.01.2026;05:17;1\n14.01.2026;11:16;2\n",
            "--time 'Datum' --types 'Laufzeit=string'",
        ),
        (stations, "use --types 'sunrise=string'"),
        (
            "date,pace,km\n2026-01-29,5:32,1\n2026-01-30,5:33,2\n2026-01-30,5:34,3\n",
            "use --types 'pace=string'",
        ),
    ] {
        assert_rejected(text, &options(""), message);
    }

    let as_value = import(sunrise, &options("time Day; types Sunrise time=string")).lines;
    let midnight = NOON - 12 * HOUR;
    assert!(
        as_value.contains(&format!("\"12:00\",v=1 {midnight}")),
        "{as_value}"
    );

    for name in ["Time", "Uhrzeit", "Start Time", "Time (UTC)"] {
        let lines = import(&sunrise.replace("Sunrise time", name), &options("")).lines;
        assert!(lines.starts_with(&format!("m v=1 {NOON}\n")), "{lines}");
    }
}

#[test]
fn refusal_does_not_advise_a_field_that_would_be_named_time() {
    let text = "date,time,v\n2026-01-31,12:00,1\n2026-01-31,13:00,2\n";

    let message = assert_rejected(text, &options("time date"), "use --time 'date,time'");

    assert!(!message.contains("--types"), "{message}");
    assert_eq!(
        import_lines(text, &options("time date+time")),
        hourly_lines()
    );
}

#[test]
fn header_of_times_is_named_but_a_missing_header_is_not_taken_for_one() {
    let transposed = "id,2026-01-31T12:00:00Z,2026-01-31T13:00:00Z\ngrid,1.5,0.5\n";
    assert_rejected(
        transposed,
        &options("tags id"),
        "each row must have one time",
    );

    let periods = "2026-01-30,2026-01-31,1\n2026-01-31,2026-02-01,2\n";
    assert_rejected(periods, &options(""), "use --time");
}

#[test]
fn no_break_space_is_a_space_in_options_and_times_but_stays_in_stored_names() {
    let text = "Read\u{a0}at,net\u{a0}use\n2026-01-31\u{202f}12:00\u{a0}to 2026-01-31 12:15,1\n";

    let lines = import_lines(
        text,
        &options("time read at; period-start; types net use=integer"),
    );

    assert_eq!(lines, format!("m net\u{a0}use=1i {NOON}\n"));
}

#[test]
fn tag_with_a_value_goes_to_all_rows_unless_a_column_has_that_name() {
    let text = "time,k=1,room,v\n2026-01-31 12:00,a,7,1\n";

    let lines = import_lines(text, &options("tags k=1+room=hall; ignore room"));

    assert_eq!(lines, format!("m,k\\=1=a,room=hall v=1 {NOON}\n"));
    assert_rejected(text, &options("tags k=1+room=hall"), "--ignore");
    assert_rejected(text, &options("tags k=1+floor="), "no column");
}
