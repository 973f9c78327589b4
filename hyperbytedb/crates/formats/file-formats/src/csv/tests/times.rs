//! Tests for time formats, patterns and zones.

use super::*;

fn csv_with_times(times: &[&str]) -> String {
    let rows = times.iter().map(|time| format!("\"{time}\",1\n"));
    format!("time,v\n{}", rows.collect::<String>())
}

#[track_caller]
fn import_times(times: &[&str], flags: &str) -> Vec<i64> {
    let lines = import_lines(&csv_with_times(times), &options(flags));
    lines
        .lines()
        .map(|line| line.rsplit(' ').next().unwrap().parse().unwrap())
        .collect()
}

#[test]
fn common_time_formats_need_no_options() {
    for text in [
        "2026-01-31T12:00:00",
        "2026/01/31 12:00",
        "20260131 12:00",
        "202601311200",
        "20260131120000",
        "31.01.2026 12:00",
        "31.1.26, 12:00:00",
        "31/01/2026 12:00 PM",
        "1/31/2026 12:00:00\u{202f}pm",
        "1/31/2026 12 PM",
        "31-Jan-2026 12:00",
        "January 31, 2026 12:00",
        "2026 jan 31 12:00",
        "2026-01-31T13:30:00.0+01:30",
        "2026-01-31 07:00:00-05",
        "2026-01-31T07:00-05:00",
        "2026-01-31 13:00:00 +0100 CET",
        "2026-01-31 13:00 GMT+1",
        "2026-01-31 13:00 Europe/Berlin",
        "2026-01-31 12:00 UTC",
        "1769860800",
        "1769860800.0",
        "1769860800000",
        "1769860800000000",
        "1769860800000000000",
        "46053.5",
    ] {
        assert_eq!(import_times(&[text], ""), [NOON], "{text}");
    }
    assert_eq!(
        import_times(&["01/02/2026", "31/01/2026 12:00"], ""),
        [NOON + 12 * HOUR, NOON]
    );
    assert_eq!(import_times(&["31.01.2026 24:00"], ""), [NOON + 12 * HOUR]);
    assert_eq!(
        import_times(&["2026-01-31 00:00:00-05:00"], ""),
        [NOON - 7 * HOUR]
    );
}

#[test]
fn abbreviation_out_of_season_is_refused() {
    for (zone, text) in [
        ("America/Vancouver", "2026-08-15 12:00 PST"),
        ("America/Vancouver", "2027-07-01 12:00 PST"),
        ("Europe/Berlin", "2026-03-30 12:00 CET"),
    ] {
        let options = options(&format!("timezone {zone}"));
        assert_rejected(&csv_with_times(&[text]), &options, "zone abbreviation");
    }
}

#[test]
fn abbreviation_that_a_zone_has_given_up_keeps_its_offset() {
    for (city, local, abbreviation, offset) in [
        ("Vancouver", "2026-11-02 12:00", "MST", "-07:00"),
        ("Vancouver", "2026-11-02 12:00", "PST", "-08:00"),
        ("Vancouver", "2027-03-15 12:00", "PDT", "-07:00"),
        ("Winnipeg", "2030-07-01 12:00", "CDT", "-05:00"),
        ("Havana", "2027-03-13 12:00", "CST", "-05:00"),
    ] {
        let text = format!("{local} {abbreviation}");
        assert_eq!(
            import_times(&[&text], &format!("timezone America/{city}")),
            import_times(&[local], &format!("timezone {offset}")),
            "{text}"
        );
    }
}

#[test]
fn only_sss_after_a_separator_other_than_a_decimal_one_counts_milliseconds() {
    for (pattern, text, microseconds) in [
        (":SSS", ":5", 5_000),
        (":SSS", ":50", 50_000),
        (":SSS", ":050", 50_000),
        (" SSS", " 5", 5_000),
        ("'s'SSS", "s5", 5_000),
        (":SSS", ":5001", 500_100),
        (".SSS", ".5", 500_000),
        ("'.'SSS", ".5", 500_000),
        (",SSS", ",5", 500_000),
        ("SSS", "5", 500_000),
        (":SS", ":5", 500_000),
        (":SSSSSS", ":5", 500_000),
        (":fff", ":5", 500_000),
    ] {
        let file = format!("time;v\n2026-01-31 12:00:00{text};1\n");
        let options = options(&format!("time-format yyyy-MM-dd HH:mm:ss{pattern}"));
        let expected = format!("m v=1 {}\n", NOON + microseconds * 1000);
        assert_eq!(import_lines(&file, &options), expected, "{pattern} {text}");
    }
}

#[test]
fn time_patterns_are_applied_or_rejected() {
    const DAY: i64 = 24 * HOUR;
    for (pattern, text, expected) in [
        ("%Y%m%d%H", "2026013112", NOON),
        ("%Y%m%d%H", "2026013124", NOON + 12 * HOUR),
        ("%Y-%m-%d %I %p", "2026-01-31 01 PM", NOON + HOUR),
        (
            "%Y-%m-%d %H:%M:%S.%f",
            "2026-01-31 12:00:00.5",
            NOON + SECOND / 2,
        ),
        ("%Y-%m-%d'T'%H:%M", "2026-01-31T12:00", NOON),
        ("%Y-%m-%d %H:%M %Z", "2026-01-31 12:00 GMT", NOON),
        ("%Y-%m-%d %H:%M%z", "2026-01-31 06:00-06:00", NOON),
        ("%Y-%j %H", "2026-031 12", NOON),
        ("%Y %j %H%M", "2026 31 100", NOON - 11 * HOUR),
        ("%Y %j %H%M", "2026 31 30", NOON - 23 * HOUR / 2),
        ("%Y%m%d%H%M", "2026 1 31 12 0", NOON),
        (
            "yyyy-MM-dd HHmmss",
            "2026-01-31 10005",
            NOON - 11 * HOUR + 5 * SECOND,
        ),
        ("%Y", "2026", NOON - 30 * DAY - 12 * HOUR),
        ("%Y-%m", "2026-02", NOON + 12 * HOUR),
        ("%b-%y", "Feb-26", NOON + 12 * HOUR),
        ("%s", "1769860800", NOON),
        ("%+", "2026-01-31T13:00:00+01:00", NOON),
        ("dd.MM.yyyy HH:mm", "31.01.2026 12:00", NOON),
        ("DD/MM/YYYY hh:mm", "31/01/2026 12:00", NOON),
        ("HH:mm dd.MM.yyyy", "12:00 31.01.2026", NOON),
        ("YYYY-MM-DD HH:MM:SS", "2026-01-31 12:00:01", NOON + SECOND),
        (
            "EEE, d MMMM yyyy 'at' h:mm a",
            "Sat, 31 January 2026 at 1:00 PM",
            NOON + HOUR,
        ),
        (
            "yyyy-MM-dd'T'HH:mm:ss.SSZ",
            "2026-01-31T12:00:00.25Z",
            NOON + SECOND / 4,
        ),
        ("mdy", "01.31.2026 12:00", NOON),
        ("s", "-1.5", -3 * SECOND / 2),
    ] {
        assert_eq!(
            import_times(&[text], &format!("time-format {pattern}")),
            [expected],
            "{pattern}"
        );
    }
    for (pattern, reason) in [
        ("%Y-%m-%d %I:%M", "%p"),
        ("%Y-%m-%d %M", "no hour"),
        ("%Y-%m-%d %H:%m:%S", "no minute"),
        ("%Y-%d", "month"),
        ("%s %H", "complete timestamp"),
        ("soon", "with a year"),
    ] {
        assert_rejected(
            &csv_with_times(&["2026-01-31 01:00"]),
            &options(&format!("time-format {pattern}")),
            reason,
        );
    }
}

#[test]
fn time_columns_are_joined_in_option_order() {
    let text = "hour,year,day,month,v\n12,2026,31,1,1\n,2026,30,1,2\n";
    for format in ["", "time-format %Y%m%d%H", "time-format %Y %m %d %H"] {
        let result = import(
            text,
            &options(&format!("time year+month+day+hour; {format}")),
        );
        assert_eq!(result.lines, format!("m v=1 {NOON}\n"));
        assert_eq!(
            result.rejected,
            ["3: the time, or a part of it, is missing"]
        );
    }
}

#[test]
fn ambiguous_time_is_rejected() {
    for (times, flags, advice) in [
        (
            &["02/02/2026", "01/02/2026"][..],
            "",
            "(line 3) is an ambiguous time; choose its format with --time-format 'dmy' or --time-format 'mdy'",
        ),
        (
            &["2025030412", "2025030413"],
            "",
            "--time-format 's' or --time-format '%Y%m%d%H'",
        ),
        (&["2503041300"], "", "'%y%m%d%H%M'"),
        (
            &["13/01/2026", "01/02/2026", "01/13/2026"],
            "",
            "(line 4) does not have the same format",
        ),
        (&["1769860800000", "1769860801"], "", "same format"),
        (&["100", "40000"], "", "same format"),
        (&["2026-01-31-05"], "", "--time-format"),
        (&["soon"], "", "--time-format"),
        (&["2026115"], "time-format %Y%m%d", "cannot read"),
        (
            &["29.01.2026 08:00-12:00", "30.01.2026 09:00-12:00"],
            "",
            "--period-start",
        ),
        (&["2026-01-31"], "time-format dmy", "cannot read"),
        (&["2026-01-31 06:00-06:15"], "", "--period-start"),
        (
            &["2026-01-30 22:00-06:00", "2026-01-31 22:00-06:00"],
            "",
            "--period-start",
        ),
        (
            &["2026-01-31T06:00:00-07:00"],
            "period-start",
            "not a period",
        ),
        (
            &["31.01.2026 06:00 - 31.01.2026 06:15 (CET)"],
            "period-start",
            "--timezone",
        ),
        (
            &["31.01.2026 06:00-07:00", "31.01.2026 23:00-00:00"],
            "time-format dmy",
            "--period-start",
        ),
        (
            &["2026-07-31 14:00 CEST"],
            "time-format %Y-%m-%d %H:%M %Z",
            "--timezone",
        ),
        (
            &["2026-07-31 14:00 CET"],
            "timezone Europe/Berlin",
            "--timezone",
        ),
    ] {
        assert_rejected(&csv_with_times(times), &options(flags), advice);
    }
}

#[test]
fn period_is_imported_as_its_start_time_with_the_period_start_option() {
    for text in [
        "31.01.2026 12:00-12:15",
        "31.01.2026 13:00-13:15 +01:00",
        "1/31/2026 12:00-1:00 PM",
        "1/31/2026 12:00 PM to 12:15 PM",
        "2026-01-31 12:00 - 2026-01-31 12:15",
        "2026-01-31 12:00\u{2013}24:00",
    ] {
        assert_eq!(import_times(&[text], "period-start"), [NOON], "{text}");
    }
}

#[test]
fn repeated_dst_hour_is_resolved_by_row_order_or_rejected() {
    // 2025-10-26T00:00:00Z, the first 02:00 in Berlin.
    const FIRST_OCCURRENCE: i64 = 1_761_436_800 * SECOND;
    let times = |clock_times: &[&str]| -> Vec<String> {
        clock_times
            .iter()
            .map(|time| format!("2025-10-26 {time}"))
            .collect()
    };
    let half_hours = |clock_times: &[&str], flags: &str| -> Vec<i64> {
        let times = times(clock_times);
        let timestamps = import_times(
            &times.iter().map(String::as_str).collect::<Vec<_>>(),
            &format!("timezone Europe/Berlin; {flags}"),
        );
        timestamps
            .iter()
            .map(|time| (time - FIRST_OCCURRENCE) * 2 / HOUR)
            .collect()
    };
    assert_eq!(
        half_hours(&["01:30", "02:00", "02:30", "02:00", "02:30", "03:00"], ""),
        [-1, 0, 1, 2, 3, 4]
    );
    assert_eq!(
        half_hours(&["03:00", "02:00", "02:00", "01:00"], "later"),
        [4, 2, 0, -2]
    );
    assert_eq!(half_hours(&["02:30 CET", "02:00 CEST"], ""), [3, 0]);
    assert_eq!(
        half_hours(&["01:00", "02:00", "03:00"], "later"),
        [-2, 2, 4]
    );
    for clock_times in [
        &["01:00", "02:00", "03:00"][..],
        &[
            "01:30", "02:00", "02:30", "03:00", "01:30", "02:00", "02:30", "03:00",
        ],
        &["01:45", "02:00", "02:15", "02:15", "02:30", "03:00"],
        &["01:00", "02:00", "02:00", "03:00", "03:00", "04:00"],
        &["01:30", "02:00", "02:00", "02:30", "02:30", "03:00"],
    ] {
        let times = times(clock_times);
        let text = csv_with_times(&times.iter().map(String::as_str).collect::<Vec<_>>());
        assert_rejected(
            &text,
            &options("timezone Europe/Berlin"),
            "line 3: this local time occurs twice",
        );
    }
    let spring = import(
        &csv_with_times(&["2026-03-29 01:30", "2026-03-29 02:30"]),
        &options("timezone Europe/Berlin"),
    );
    assert!(spring.rejected[0].contains("does not exist"), "{spring:?}");
}

#[test]
fn explicit_zone_and_am_pm_take_precedence() {
    let berlin = "timezone Europe/Berlin";
    for pattern in ["%Y-%m-%dT%H:%MZ", "yyyy-MM-dd'T'HH:mm'Z'"] {
        assert_eq!(
            import_times(
                &["2026-01-31T12:00Z"],
                &format!("{berlin}; time-format {pattern}")
            ),
            [NOON]
        );
    }
    let hours: Vec<String> = (7..19)
        .map(|hour| format!("2026-01-31 {hour}:00-05:00"))
        .collect();
    assert_eq!(
        import_times(
            &hours.iter().map(String::as_str).collect::<Vec<_>>(),
            berlin
        )[..2],
        [NOON, NOON + HOUR]
    );
    assert_eq!(
        import_times(
            &["1/31/2026 11:00-12:00 PM UTC"],
            &format!("{berlin}; period-start")
        ),
        [NOON - HOUR]
    );
}

#[test]
fn date_with_skipped_midnight_maps_to_day_start() {
    assert_eq!(
        import_times(&["2025-09-07"], "timezone America/Santiago"),
        [1_757_217_600 * SECOND]
    );
}

#[test]
fn column_that_changes_the_times_must_be_part_of_them() {
    let text = "Date,Time,x,v\n2026-01-31,10:00,AM,1\n2026-01-31,3:00,PM,2\n";
    let offsets = text.replace("AM", "+02:00").replace("PM", "+02:00");
    for choice in [
        "time Date+Time",
        "time Date+Time; tags x",
        "time Date+Time; tags",
    ] {
        for text in [text, &offsets] {
            assert_rejected(text, &options(choice), "--time 'Date,Time,x'");
        }
    }
    let lines = import_lines(text, &options("time Date+Time+x"));
    assert!(
        lines.ends_with(&format!("{}\n", NOON + 3 * HOUR)),
        "{lines}"
    );
    let with_zone = "Date,Time,x,z,v\n2026-01-31,3:00,PM,+02:00,2\n";
    assert_rejected(
        with_zone,
        &options("time Date+Time+z; tags x"),
        "--time 'Date,Time,x,z'",
    );

    // In these cases, the column is only a label.
    import_lines(
        &text.replace("3:00", "15:00"),
        &options("time Date+Time; tags x"),
    );
    import_lines(
        text,
        &options("time Date+Time; tags x; time-format %Y-%m-%d %H:%M"),
    );
    import_lines(&offsets, &options("time Date+Time; tags x; timezone UTC"));
}

#[test]
fn unused_time_zone_gets_a_question() {
    for (text, time, advice) in [
        (
            "\"at, GMT-05:00\",z,v\n2026-01-31 12:00,a,1\n",
            "at, GMT-05:00",
            "--timezone 'GMT-05:00'",
        ),
        (
            "t (Europe/Oslo),z,v\n2026-01-31 12:00,a,1\n",
            "t (Europe/Oslo)",
            "--timezone 'Europe/Oslo'",
        ),
        (
            "t,z,v\n2026-01-31 12:00,America/New_York,1\n",
            "t",
            "--time 't,z'",
        ),
    ] {
        let options = |more: &str| options(&format!("time {time}; tags z; {more}"));
        assert_rejected(text, &options(""), advice);
        import_lines(text, &options("timezone UTC"));
        import_lines(&text.replace("12:00", "12:00Z"), &options(""));
    }
}

#[test]
fn zone_abbreviation_or_spoken_name_in_the_header_of_the_time_gets_a_question() {
    let refusal = |header: &str, time: &str, more: &str| {
        let options = options(&format!("time {header}; {more}"));
        let result = import_bytes(format!("{header},v\n{time},1\n").as_bytes(), None, &options);
        result
            .err()
            .map(|error| error.to_string())
            .unwrap_or_default()
    };
    for header in [
        "Start (CET/CEST)",
        "Time PDT",
        "time_pst",
        "Zeit [MESZ]",
        "Date-AEST",
        "t (ET)",
        "Time (Pacific Time)",
        "Local time (Eastern)",
        "time_new_york",
        "Date (India Standard Time)",
        "Central European Time",
    ] {
        for (time, more) in [
            ("2026-07-01 12:00", ""),
            ("2026-07-01", ""),
            ("46053.5", ""),
            ("2026070112", "time-format %Y%m%d%H"),
        ] {
            assert!(
                refusal(header, time, more).contains("names a time zone"),
                "{header} {time}"
            );
        }
        assert_eq!(
            refusal(header, "2026-07-01 12:00", "timezone Europe/Berlin"),
            ""
        );
        assert_eq!(refusal(header, "2026-07-01 12:00+02:00", ""), "");
        assert_eq!(refusal(header, "1769860800", ""), "");
    }
    for header in [
        "Time (UTC)",
        "GMT",
        "START TIME",
        "date et heure",
        "Wake time",
        "Berlin sunrise (UTC)",
        "Coordinated Universal Time",
    ] {
        assert_eq!(refusal(header, "2026-07-01 12:00", ""), "", "{header}");
    }
}

#[test]
fn dates_with_dots_need_a_format_if_the_year_first_gives_a_far_shorter_span() {
    let table = |times: &str| format!("time,v\n{},1\n", times.replace(';', ",1\n"));
    for times in [
        "26.03.01 23:00;26.03.02 00:00",
        "24.03.01;24.03.02;24.03.07",
        "20.01.01;22.06.15;24.12.31",
    ] {
        assert_rejected(
            &table(times),
            &options(""),
            "--time-format 'ymd' or --time-format 'dmy'",
        );
        assert_eq!(
            import_lines(&table(times), &options("time-format ymd")),
            import_lines(&table(times).replace("\n2", "\n202"), &options(""))
        );
    }

    for times in [
        "01.03.26 10:00;31.03.26 10:00",
        "31.12.25 23:00;01.01.26 00:00",
        "01.01.24;01.01.25",
        "28.02.23;28.02.24;28.02.25",
        "31.12.05;31.12.25",
        "26.03.99 10:00;26.03.01 10:00;26.03.02 10:00",
    ] {
        assert_eq!(
            import_lines(&table(times), &options("")),
            import_lines(&table(times), &options("time-format dmy"))
        );
    }
}

#[test]
fn header_with_serial_numbers_is_found_above_its_times() {
    let text = "No,Taken,Temp 55501234,Stop 55501234,End 55501234,Low 55501234\n\
                1,2026-01-31 12:00,1.5,,,\n\
                2,2026-01-31 13:00,,yes,yes,yes\n";

    let lines = import_lines(text, &options("tags"));

    assert!(
        lines.starts_with(&format!("m No=1,Temp\\ 55501234=1.5 {NOON}\n")),
        "{lines}"
    );
}
