//! Tests for the CSV that InfluxDB and HyperbyteDB write, and for the annotations of `influx write`.

use super::*;

#[track_caller]
fn convert(text: &str) -> String {
    import_lines(text, &options(""))
}

#[test]
fn influxdb_1_tags_are_parsed_with_and_without_escapes() {
    for (cell, tags) in [
        (r"room=living\ room", r"room=living\ room"),
        (r"a\=b=c\,d\=e,f=g\h", r"a\=b=c\,d\=e,f=g\h"),
        ("room=living room", r"room=living\ room"),
        ("h=a,y=,z=b,c", r"h=a,z=b\,c"),
    ] {
        let text = format!(
            "name,tags,time,v\ncpu,\"{cell}\",{NOON},1.234\nname,tags,time,w\ncpu,,{NOON},x \n"
        );
        assert_eq!(
            convert(&text),
            format!("cpu,{tags} v=1.234 {NOON}\ncpu w=\"x \" {NOON}\n")
        );
    }
    assert_rejected(
        &format!("name,time,h,v\nm,{NOON},a,1\n"),
        &options(""),
        "--tags 'h'",
    );
}

#[test]
fn query_output_keeps_null_like_strings() {
    let text = "# a\\,b,h=a\ntime,v,s\n2026-01-31T12:00:00Z,1.5,-\n# n,h=b\ntime,r,s,t\n2026-01-31T12:00:00Z,\"\",\"-\", x\n";
    assert_eq!(
        convert(text),
        format!("a\\,b,h=a v=1.5 {NOON}\nn,h=b r=\"\",s=\"-\",t=\" x\" {NOON}\n")
    );
}

#[test]
fn measurement_option_renames_but_does_not_merge() {
    let text = format!("name,tags,time,v\na,,{NOON},1\n");
    assert_eq!(
        import_lines(&text, &options("measurement x")),
        format!("x v=1 {NOON}\n")
    );
    let text = format!("{text}b,,{NOON},2\n");
    assert_rejected(&text, &options("measurement x"), "would merge");
    assert_rejected(
        "name,time,v\nBoiler,2026-01-31,1\n",
        &options("measurement x"),
        "--tags 'name'",
    );
    assert_eq!(
        import_lines(&text, &options("measurement x; tags name")),
        format!("x,name=a v=1 {NOON}\nx,name=b v=2 {NOON}\n")
    );
}

#[test]
fn flux_result_keeps_types_tags_and_strings() {
    let text = "#datatype,string,long,dateTime:RFC3339,dateTime:RFC3339,unsignedLong,string,string,string,string\r\n\
        #group,false,false,true,false,false,true,true,true,true\r\n\
        #default,_result,,,,,,,,\r\n\
        ,result,table,_start,_time,_value,_field,_measurement,result,table\r\n\
        ,,0,2026-01-01T00:00:00Z,2026-01-31T12:00:00Z,18446744073709551615,n,m,ok,t1\r\n\
        \r\n\
        #datatype,string,long,dateTime:RFC3339,string,string,string\r\n\
        #group,false,false,false,false,true,true\r\n\
        ,result,table,_time,_value,_field,_measurement\r\n\
        ,,1,2026-01-31T12:00:00Z,\" 007 \",s,m\r\n";
    assert_eq!(
        convert(text),
        format!("m,result=ok,table=t1 n=18446744073709551615u {NOON}\nm s=\" 007 \" {NOON}\n")
    );
    let as_float = import_lines(text, &options("types n=float"));
    assert!(as_float.contains(" n=18446744073709552000 "), "{as_float}");
}

#[test]
fn unannotated_flux_result_follows_each_header() {
    let text = ",result,table,_time,_value,_field,_measurement,host\n,_result,0,2026-01-31T12:00:00Z,1,v,m,a\n\n\
        ,result,table,_time,_value,_field,_measurement,room,site\n,_result,1,2026-01-31T12:00:00Z,2,v,m,b,c\n";
    assert_eq!(
        convert(text),
        format!("m,host=a v=1 {NOON}\nm,room=b,site=c v=2 {NOON}\n")
    );
}

#[test]
fn pivoted_flux_result_maps_columns_to_fields() {
    let table =
        ",result,table,_time,_measurement,host,n,v\n,_result,0,2026-01-31T12:00:00Z,cpu,a,1,2.5\n";
    let annotated = format!(
        "#group,false,false,false,true,true,false,false\n#datatype,string,long,dateTime:RFC3339,string,string,long,double\n{table}"
    );
    assert_eq!(
        convert(&annotated),
        format!("cpu,host=a n=1i,v=2.5 {NOON}\n")
    );
    assert_rejected(table, &options(""), "--tags 'host'");
    assert_eq!(
        import_lines(table, &options("tags host")),
        format!("cpu,host=a n=1,v=2.5 {NOON}\n")
    );
}

#[test]
fn annotations_of_the_influx_write_command_are_applied() {
    for (text, expected) in [
        (
            "#datatype measurement,double,dateTime:2006-01-02 15:04\n#timezone -0500\n#constant tag,site,north\nm,v,time\nheat,1.5,2026-01-31 07:00\n",
            "heat,site=north v=1.5",
        ),
        (
            "# a comment\n#constant,measurement,x\n#concat,dateTime:Jan _2 2006 3PM,${day} ${hour}\n#concat tag,who,${a}-${b}\n\
             day|ignored,hour|ignored,a|ignored,b|string\nJan 31 2026,12PM,p,q\n",
            "x,who=p-q b=\"q\"",
        ),
        (
            "sep=;\nresult|tag|none;d|double:,. ;l|long:,_;b|boolean:ja:nein|ja;t|dateTime:number\n;1.234 567,5;1_000,00;;1769860800000000000\n",
            "m,result=none d=1234567.5,l=1000i,b=true",
        ),
        (
            "#datatype tag,duration,boolean,field,field,field,ignored,time\n#default t0\ntable,d,b,i,s,f,x,t\n,1h30m,N,5i,\"\"\"a\\\"\"b\"\"\",1.5,9,2026-01-31T12:00:00Z\n",
            "m,table=t0 d=5400000000000i,b=false,i=5i,s=\"a\\\"b\",f=1.5",
        ),
        (
            "#constant measurement,x\ntime,v\n2026-01-31 12:00,1\n",
            "x v=1",
        ),
    ] {
        assert_eq!(
            import_lines(text, &options("tags")),
            format!("{expected} {NOON}\n"),
            "{text}"
        );
    }
}

#[test]
fn constant_annotation_applies_until_it_is_replaced_or_the_table_ends() {
    let text = "#constant tag,site,a\n#datatype double,time\nv,t\n1,1\n#constant tag,site,b\n2,2\n\
        #constant tag,room,c\n#datatype time,long\nt,n\n3,3\n";
    assert_eq!(
        convert(text),
        "m,site=a v=1 1\nm,site=b v=2 2\nm,room=c n=3i 3\n"
    );
}

#[test]
fn invalid_annotation_is_rejected() {
    for (annotations, flags, advice) in [
        (
            "#datatype double,time\n#unit kW,s",
            "",
            "line 2: unknown annotation \"#unit\"",
        ),
        (
            "#datatype float,time",
            "",
            "\"float\" is not a valid data type",
        ),
        ("#datatype double:,.,time", "", "quote a format"),
        ("#datatype double,dateTime:soon", "", "as in Go"),
        ("#datatype double,time\n#timezone Local", "", "--timezone"),
        (
            "#datatype double,time\n#timezone -0500",
            "timezone UTC",
            "differs",
        ),
        ("#datatype double,time\n#constant tag,site", "", "one value"),
        ("#constant tag,s,a\n#constant tag,s,b", "", "added twice"),
        ("#datatype double,time\n#concat tag,site,${w}", "", "\"w\""),
        (
            "#datatype double,dateTime:number",
            "",
            "--precision s or --precision ns",
        ),
    ] {
        assert_rejected(
            &format!("{annotations}\nv,t\n1,1769860800\n"),
            &options(flags),
            advice,
        );
    }
    let text = "#datatype long,dateTime:number\nv,t\n1,1769860800\n1.5,1769860801\n";
    let result = import(text, &options("precision s"));
    assert_eq!(result.lines, format!("m v=1i {NOON}\n"));
    assert!(
        result.rejected[0].contains("\"1.5\" is not a 64-bit integer"),
        "{result:?}"
    );
}

#[test]
fn concat_annotations_that_grow_exponentially_are_rejected() {
    let concat = |n: u32| format!("#concat string,c{},${{c{n}}}${{c{n}}}\n", n + 1);
    let annotations: String = (0..25).map(concat).collect();
    let text = format!("{annotations}c0|string,t|time\nx,1\n");
    let error = import_bytes(text.as_bytes(), None, &options("")).err();
    assert!(matches!(error, Some(CsvError::ConcatTooLong { line: 27 })));
}

#[test]
fn second_typed_header_applies_to_following_rows() {
    let text = "a|double,b|double,t|dateTime:2006-01-02 15\n1,2,2026-01-31 12\n\
        b|double,a|double,t|dateTime:2006-01-02 15\n3,4,2026-01-31 13\n";
    assert_eq!(
        convert(text),
        format!("m a=1,b=2 {NOON}\nm b=3,a=4 {}\n", NOON + HOUR)
    );
}

#[test]
fn number_violating_declared_format_is_rejected() {
    let result = import(
        "sep=;\nv|double:,.;t|time\n21.5;1\n1.021,5;2\n",
        &options(""),
    );
    assert_eq!(
        (result.lines.as_str(), result.rejected.len()),
        ("m v=1021.5 2\n", 1)
    );
}

#[test]
fn group_annotation_is_read_in_any_case_and_rejected_in_other_words() {
    let text = |yes: &str, no: &str| {
        format!(
            "#group,{no},{no},{yes}\n#datatype,dateTime:RFC3339,double,string\n,_time,v,room\n,2026-01-31T12:00:00Z,1,hall\n"
        )
    };
    for (yes, no) in [("TRUE", "FALSE"), ("True", "")] {
        assert_eq!(convert(&text(yes, no)), format!("m,room=hall v=1 {NOON}\n"));
    }
    assert_rejected(&text("WAHR", "FALSCH"), &options(""), "write true or false");
}

#[test]
fn name_column_of_influxdb_1_is_the_measurement_with_any_delimiter_and_quotes() {
    for text in [
        "name;time;v\ncpu;NOON;1,5\n",
        "name\ttime\tv\ncpu\tNOON\t1.5\n",
        "\"name\",\"time\",\"v\"\n\"cpu\",\"NOON\",\"1.5\"\n",
        "sep=;\n\"name\";\"tags\";\"time\";\"v\"\n\"cpu\";\"\";NOON;1,5\n",
    ] {
        let text = text.replace("NOON", &NOON.to_string());
        assert_eq!(convert(&text), format!("cpu v=1.5 {NOON}\n"), "{text}");
    }
    let text = format!("name;time;v\ncpu;{NOON};1,234\n");
    assert_rejected(&text, &options(""), "--decimal");
    assert_rejected(
        &text.replace(",234", ""),
        &options("measurement x"),
        "--tags 'name'",
    );
}

#[test]
fn resaved_header_is_plain_if_tags_are_named_and_gets_a_note_if_the_role_of_name_is_open() {
    let check = |text: &str, given: &str, line: &str, note: Option<&str>| {
        let result = import(&text.replace("NOON", &NOON.to_string()), &options(given));
        assert_eq!(result.lines, format!("{line} {NOON}\n"), "{text} {given}");
        let notes = result.notes.concat();
        assert!(
            note.map_or(notes.is_empty(), |note| notes.contains(note)),
            "{text} {given}: {notes}"
        );
    };
    for text in [
        "\"name\",\"time\",\"score\"\n\"Anna\",NOON,1\n",
        "name;time;score\nAnna;NOON;1\n",
    ] {
        check(text, "", "Anna score=1", Some("hold the measurement"));
        check(
            text,
            "tags",
            "m name=\"Anna\",score=1",
            Some("--measurement-column"),
        );
        check(text, "tags name", "m,name=Anna score=1", None);
    }
    check(
        "name;tags;time;room;v\ncpu;h=a;NOON;b;1\n",
        "tags room; measurement-column name",
        "cpu,h=a,room=b v=1",
        None,
    );
    for given in ["", "tags"] {
        check(
            "name,time,score\nAnna,NOON,1\n",
            given,
            "Anna score=1",
            None,
        );
    }
}

#[test]
fn line_ends_within_a_string_are_converted_only_in_annotated_csv() {
    let flux = String::from(
        "_measurement,_time,_field,_value\r\nm,2026-01-01T00:00:00Z,v,\"a\r\n\r\nb\"\r\n",
    );
    assert!(convert(&flux).contains("v=\"a\n\nb\""));
    let influxql = format!("name,tags,time,v\nm,,{NOON},\"a\r\nb\nc\"\n");
    assert!(convert(&influxql).contains("v=\"a\r\nb\nc\""));
}
