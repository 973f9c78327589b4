//! Tests where lines begin and end.

use super::*;

#[test]
fn crlf_line_endings_are_accepted() {
    let options = DecodeOptions::default();
    let crlf_body = "m v=1\r\nm s=\"open\"\r\n\r\n# c\r\nm v=x\r\nm v=3 7\r";
    let decoded = decode(crlf_body.as_bytes(), &options);
    assert_eq!((decoded.points, decoded.failed_lines), (3, 1));
    let mut expected = decode(crlf_body.replace('\r', "").as_bytes(), &options);
    expected.errors[0].offset = crlf_body.find("m v=x").unwrap();
    assert_eq!(decoded, expected);
    // Inside a string, the carriage return is data.
    let decoded = decode(b"m s=\"a\r\nb\" 1\r\n", &options);
    assert_eq!(decoded, decode(b"m s=\"a\r\nb\" 1", &options));
}

#[test]
fn blanks_and_comments_are_skipped() {
    let body = "\n\n  \t\n# c\n \t# c\n  m v=1 1\n\tm  v=2   2  \n#m v=3 3\n\n";
    let times: Vec<i64> = accepted_points(body)
        .iter()
        .map(|point| point.time)
        .collect();
    assert_eq!(times, [1, 2]);
    assert_eq!(decode_text(body).lines, 2);
    assert_eq!(decode_text(""), DecodeResult::default());
    assert_eq!(point("m#x v=1").measurement, "m#x");
}

#[test]
fn quoted_newline_is_part_of_string() {
    let points = accepted_points("m v=\"a\nb\" 1\nm v=\"c\" 2\n");
    assert_eq!(points.len(), 2);
    assert_eq!(points[0].fields[0].1, Value::String("a\nb".to_owned()));
}

#[test]
fn quotes_outside_field_values_do_not_join_lines() {
    assert_eq!(
        accepted_points("baz,mytag=\"a x=1 1\nbaz,mytag=a z=1 2").len(),
        2
    );
    assert_eq!(accepted_points("cpu \"a=1\ncpu value=2 1").len(), 2);
    assert_eq!(
        accepted_points("t,label=hey\\ \"ya a=1i\nt,label=b a=2i 1").len(),
        2
    );
}

#[test]
fn unbalanced_quotes_consume_rest_of_body() {
    let decoded = decode_text("m v=\"a 1\nm v=2 2\n");
    assert_eq!(
        decoded.error_text().as_deref(),
        Some("unable to parse 'm v=\"a 1\nm v=2 2': unbalanced quotes")
    );
}

#[test]
fn escaped_newline_does_not_end_line() {
    let decoded = decode_text("m v=1 1\\\nm v=2 2");
    assert_eq!(decoded.failed_lines, 1);
    assert_eq!(decoded.errors[0].line, "m v=1 1\\\nm v=2 2");
    let decoded = decode_text("m v=1 1\\\n");
    assert_eq!(
        decoded.errors[0].line, "m v=1 1\\",
        "a final newline still ends the line"
    );
}
