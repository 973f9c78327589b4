//! Tests for plain tables: headers, quoting, numbers and options.

use super::*;

#[test]
fn all_csv_notations_yield_same_point() {
    let expected = format!("m,city=K\u{f6}ln temp=1234.5,wet=true {NOON}\n");
    for text in [
        "time,city,temp,wet\n2026-01-31 12:00:00,K\u{f6}ln,1234.5,true\n",
        "Time, City, temp, wet\r\n2026-01-31T12:00:00Z, \"K\u{f6}ln\" , 1234.5, TRUE\r\n\r\n",
        "time;city;temp;wet\n31.01.2026 12:00;K\u{f6}ln;1.234,5;True\n;;;\n",
        "sep=;\ntime;city;temp;wet\n2026-01-31 12:00;K\u{f6}ln;1234,5;true\n",
        "Weather in January\n\ntime\tcity\ttemp\twet\n2026-01-31 12:00\tK\u{f6}ln\t1234.5\ttrue\n",
        "Date,2026-02-01\ntime,city,temp,wet\n2026-01-31 12:00,K\u{f6}ln,1234.5,true",
        "# Weather\ntime,city,temp,wet\nUTC,,\u{b0}C,\n2026-01-31 12:00,K\u{f6}ln,1234.5,true\n",
        "time,city,temp,wet\n\u{feff}time,city,temp,wet\n1/31/2026 12:00 PM,K\u{f6}ln,\"1,234.5\",true\n",
        "time,city,temp,wet\r2026-01-31 12:00:00,K\u{f6}ln,1234.5,true\r",
        "city|temp|wet|time\nK\u{f6}ln|1234.5|true|1769860800\n",
        "time,city,temp,wet,\n\"2026-01-31 12:00\",\"K\u{f6}ln\",\"1234.5\",\"true\",\n",
    ] {
        assert_eq!(
            import_lines(text, &options("tags city")),
            expected,
            "{text}"
        );
    }
}

#[test]
fn error_for_ambiguous_file_suggests_the_option_that_resolves_it() {
    for (text, advice) in [
        ("date,v\n2026-01-31,1.234\n", "--decimal ."),
        ("date,v,w\n2026-01-31,1.5,\"1,5\"\n", "\"w\""),
        ("date;lat;v\n2026-01-31;52.520;1,5\n", "--decimal ."),
        ("date,v,w\n2026-01-31,\"118,118,118\",1.5\n", "--decimal ."),
        (
            "date,v,w\n2026-01-31,\"118,118,118,118,118\",1.5\n",
            "--types 'v=string'",
        ),
        (
            "date,ip\n2026-01-31,192.168.100.200\n",
            "--types 'ip=string'",
        ),
        (
            "date,v\n2026-01-30,1.5\n2026-01-31,9007199254740993\n",
            "'v=integer'",
        ),
        ("date,v\n2026-01-31,1\n2026-02-01,n/a\n", "--missing 'n/a'"),
        ("date,plz\n2026-01-31,01067\n", "--types 'plz=string'"),
        ("date,city,v\n2026-01-31,K,1\n", "--tags 'city'"),
        (
            "date,\"it's, here\",v\n2026-01-31,K,1\n",
            "--tags 'it'\\''s\\, here'",
        ),
        (
            "date,sensor,v\n2026-01-31 12:00,1,5\n2026-01-31 12:00,2,6\n",
            "line 3 replaces line 2",
        ),
        ("a,b\n1,2\n", "a, b"),
        (
            "2026-01-30 13:00,9\ntime,v\n2026-01-31,1\n",
            "--skip-rows 1",
        ),
        (
            "when,v\n2026-01-29,1\n2026-01-30,2\ntime;v\n2026-01-31;3\n",
            "--skip-rows 3",
        ),
        (
            "time,v\n2026-01-30,1.250\n2026-01-31,\"1,5\"\n",
            "--decimal .",
        ),
        (
            "date,time,v\n2026-01-31,2026-01-31 12:00,1\n",
            "--time 'date' or --time 'time'",
        ),
        (
            "Time,Value,Time,Value\n2026-01-31,1,2026-02-01,2\n",
            "several columns",
        ),
        (
            "when,v\n2026-01-29,1\n2026-01-30,2\ntime,v\n2026-01-31,3\n",
            "--skip-rows 3",
        ),
        (
            "time,v\n2026-01-30,\"a\n2026-01-31,b\n",
            "line 2: a quotation mark",
        ),
        (
            "time,v\n2026-01-30,\"a\n2026-01-31,\"b\"\n",
            "line 2: a quotation mark",
        ),
        ("time,v\n2026-01-31,1,5\n", "3 cells"),
        (
            "time,v\n2026-01-30,1\nDatum,Wert\n2026-01-31,2\n",
            "line 3 looks like the header",
        ),
    ] {
        assert_rejected(text, &options(""), advice);
    }
    assert_rejected(
        "date,v\n2026-01-31,1\n",
        &CsvOptions::default(),
        "--measurement",
    );
    let latin1_result = import_bytes(b"time,v\n2026-01-31,K\xf6ln\n", None, &options(""));
    let message = latin1_result.unwrap_err().to_string();
    assert!(
        message.contains("line 2") && message.contains("K\u{f6}ln"),
        "{message}"
    );
}

#[test]
fn inapplicable_option_is_rejected() {
    let text = "time,city,v\n2026-01-31,K,1\n";
    for (flags, advice) in [
        ("time when", "\"when\"; the columns are: time, city, v"),
        ("tags cty", "--tags: there is no column \"cty\""),
        (
            "tags city; types w=integer",
            "--types: there is no column \"w\"",
        ),
        ("tags city; types city=integer", "not a field"),
        ("tags city+time", "that column is the time"),
        ("columns time+v", "2 names, but the first row has 3 cells"),
        ("tags city; timezone Berlin", "Europe/Berlin"),
        ("tags city; time-format s; precision ms", "another unit"),
    ] {
        assert_rejected(text, &options(flags), advice);
    }
    assert_rejected(
        "name,tags,time,v\nm,,1769860800,1\n",
        &options("tags cty"),
        "\"cty\"",
    );
    assert_rejected(
        "date,time,v\n2026-01-31,12:00,1\n",
        &options("time date; tags"),
        "cannot be called \"time\"",
    );
    assert_rejected(
        "time;v\n2026-01-31;-999,9\n",
        &options("missing -999+9"),
        "'-999\\,9'",
    );
}

#[test]
fn text_with_digits_is_never_suggested_as_missing() {
    for (value, advice) in [
        ("(3.5)", "--accounting"),
        ("3.5-", "--accounting"),
        ("<0.1", "--types"),
    ] {
        let text = format!("time,v\n2026-01-29,1\n2026-01-30,n/a\n2026-01-31 12:00,{value}\n");
        let message = assert_rejected(&text, &options(""), advice);
        assert!(!message.contains("--missing"), "{message}");
    }
    let text = "time,v,w\n2026-01-31 12:00,\"(1,003.5)\",3.5-\n";
    assert_eq!(
        import_lines(text, &options("accounting")),
        format!("m v=-1003.5,w=-3.5 {NOON}\n")
    );
}

#[test]
fn options_resolve_ambiguous_file() {
    let full_options = options(
        "tags PLZ; time day+at; time-format dmy; timezone Europe/Berlin; decimal ,; missing n/a; types code=string+n=integer",
    );
    let text =
        "at;day;plz;v;code;n\n12:00;01/02/2026;01067;1.234;7;5\n12:00;02/02/2026;01067;n/a;x;\n";
    assert_eq!(
        import_lines(text, &full_options),
        "m,PLZ=01067 v=1234,code=\"7\",n=5i 1769943600000000000\nm,PLZ=01067 code=\"x\" 1770030000000000000\n"
    );
    for (text, flags) in [
        ("2026-01-31 12:00,1\n", "columns time+v"),
        (
            "Zeit,x,Wert\n2026-01-31 12:00,9,1\nZeit,x,Wert\n",
            "columns time++v",
        ),
        ("\"unclosed\ntime,v\n2026-01-31 12:00,1\n", "skip-rows 1"),
        (",v\n2026-01-31 12:00,1\n", "time column_1"),
    ] {
        assert_eq!(
            import_lines(text, &options(flags)),
            format!("m v=1 {NOON}\n"),
            "{text}"
        );
    }
    let text = "time,T,t\n2026-01-31 12:00,1,2\n";
    assert_eq!(
        import_lines(text, &options("tags t")),
        format!("m,t=2 T=1 {NOON}\n")
    );
}

#[test]
fn duplicate_and_empty_column_names_keep_values() {
    let result = import(
        ",Time,Value,Value,Value_2,\"a\nb\"\n0,2026-01-31 12:00,1,2,3,4\n",
        &options(""),
    );
    assert_eq!(
        result.lines,
        format!("m column_1=0,Value=1,Value_3=2,Value_2=3,a\\ b=4 {NOON}\n")
    );
    assert_eq!(result.notes.len(), 2, "{result:?}");
    let result = import(
        "time,v,\n2026-01-31 12:00,1,2\n2026-01-31 13:00,1,5,\n",
        &options(""),
    );
    assert_eq!(result.lines, format!("m v=1,column_3=2 {NOON}\n"));
    assert!(result.rejected[0].contains("4 cells"), "{result:?}");
}

#[test]
fn second_header_applies_to_following_rows() {
    let text = "time,a,b\n2026-01-31 12:00,1,2\n\nPM10,time\n3,2026-01-31 13:00\n";
    assert_eq!(
        import_lines(text, &options("")),
        format!("m a=1,b=2 {NOON}\nm PM10=3 {}\n", NOON + HOUR)
    );
}

#[test]
fn every_row_is_converted_counted_or_rejected() {
    let text = "time,v,w\n\n2026-01-31 12:00,1.5,\n2026-01-31 13:00,1,5,6\nsum,n/a,3\n2026-01-31 14:00,,\n\
        2026-01-31 15:00,NaN,\n2026-01-31 16:00;1;2,,\n,4,5\n2026-01-31 17:00,\"1\"x,2\n2026-01-31 18:00,1";
    let result = import(text, &options(""));
    assert_eq!(result.lines, format!("m v=1.5 {NOON}\n"));
    let expected = [
        "4: the row has 4 cells",
        "5: cannot read \"sum\"",
        "8: cannot read",
        "9: the time",
        "10: text follows",
        "11: the file ends",
    ];
    assert_eq!(result.rejected.len(), expected.len(), "{result:?}");
    assert!(
        result
            .rejected
            .iter()
            .zip(expected)
            .all(|(reason, start)| reason.starts_with(start)),
        "{result:?}"
    );
    let RowCounts {
        rows,
        empty_rows,
        missing_values,
        ..
    } = result.counts;
    assert_eq!((rows, empty_rows, missing_values), (9, 2, 1));
}

#[test]
fn text_row_without_time_is_not_treated_as_units() {
    let result = import(
        "time,note\n,lost\n2026-01-31 12:00,\" kept \"\n",
        &options("tags"),
    );
    assert_eq!(result.lines, format!("m note=\" kept \" {NOON}\n"));
    assert_eq!(result.rejected.len(), 1);
}

#[test]
fn nan_is_dropped_from_numeric_columns_but_kept_in_text_columns() {
    let text =
        "time,city,v,w,note\n2026-01-31 12:00,Nan,NaN,NaN,nan\n2026-01-31 13:00,Nan,1,NaN,x\n";
    let expected = format!(
        "m,city=Nan note=\"nan\" {NOON}\nm,city=Nan v=1,note=\"x\" {}\n",
        NOON + HOUR
    );
    assert_eq!(import_lines(text, &options("tags city")), expected);
}

#[test]
fn unclosed_quote_hits_row_size_limit() {
    let text = format!(
        "time,v\n2026-01-31,\"{}",
        format!("{}\n", "x".repeat(1 << 16)).repeat(300)
    );
    let error = import_bytes(text.as_bytes(), None, &options("")).unwrap_err();
    assert!(matches!(error, CsvError::RowTooLong { line: 2 }), "{error}");
}

#[test]
fn import_fails_when_the_file_has_changed_since_the_survey() {
    let text = "time,v\n2026-01-30,1\n2026-01-31,2\n";
    let plan = CsvPlan::new(&|| Ok(Box::new(text.as_bytes())), &options("")).unwrap();
    for changed in [
        "time,v\n2026-01-30,1\n".to_string(),
        format!("{text}2026-02-01,3\n"),
    ] {
        let mut points = plan.points(Box::new(changed.as_bytes())).unwrap();
        let mut results = std::iter::from_fn(|| points.next(&mut Vec::new()).transpose());
        assert!(results.any(|result| matches!(result, Err(CsvError::FileChanged))));
    }
}

#[test]
fn first_table_is_imported_when_a_later_header_has_another_delimiter() {
    let result = import(
        "time,v\n2026-01-31 12:00,1\ntime;v;w\n2026-01-31 13:00;2;3\n",
        &options(""),
    );
    assert_eq!(
        (result.lines, result.rejected.len()),
        (format!("m v=1 {NOON}\n"), 2)
    );
}

#[test]
fn markers_for_missing_values_apply_to_numbers_and_tags() {
    let result = import(
        "time,k,a,b\n2026-01-31 12:00,NA,-999.0,1\n",
        &options("tags k; missing NA+-999"),
    );
    assert_eq!(
        (result.lines, result.counts.missing_values),
        (format!("m b=1 {NOON}\n"), 2)
    );
}

#[test]
fn note_is_added_when_the_separator_is_inferred_from_another_column() {
    for (other_value, meaning) in [("1,5", "decimals"), ("1.5", "thousands")] {
        let text = format!("time;v;w\n2026-01-30;1,234;{other_value}\n2026-01-31;987;\n");
        let notes = import(&text, &options("")).notes;
        assert!(notes[0].contains(meaning), "{notes:?}");
    }
}
