use hyper::header::HeaderValue;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

use super::*;
use crate::Exception;

const MULTIPART: [(&str, &str); 1] = [("content-type", "multipart/form-data; boundary=\"B\"")];

fn head(query_string: &str, headers: &[(&'static str, &str)]) -> RequestHead {
    let mut map = HeaderMap::new();
    for (name, value) in headers {
        map.insert(*name, HeaderValue::from_bytes(value.as_bytes()).unwrap());
    }
    RequestHead::new(query_string, &map)
}

fn parse(query_string: &str, body: &[u8]) -> Result<Statement, RequestError> {
    head(query_string, &[]).into_statement(body)
}

fn pairs(map: &BTreeMap<String, String>) -> Vec<(&str, &str)> {
    map.iter()
        .map(|(name, value)| (name.as_str(), value.as_str()))
        .collect()
}

fn form(fields: &[(&str, &str)]) -> Vec<u8> {
    let part = |(name, value): &(&str, &str)| {
        format!("--B\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n")
    };
    (fields.iter().map(part).collect::<String>() + "--B--\r\n").into_bytes()
}

#[test]
fn statement_is_in_the_url_the_body_or_both() {
    let text = |query_string, body: &[u8]| parse(query_string, body).unwrap().text;
    assert_eq!(text("query=SELECT+1%2B1", b""), "SELECT 1+1");
    assert_eq!(text("", b"SELECT 1+1"), "SELECT 1+1");
    assert_eq!(text("query=SELECT", b"1"), "SELECT\n1");
    assert_eq!(
        text("decompress=1", &frames::compress(b"SELECT 1")),
        "SELECT 1"
    );
}

#[test]
fn format_clause_overrides_the_header_which_overrides_the_parameter() {
    let format = |query_string, headers: &[_], text: &str| {
        let statement = head(query_string, headers).into_statement(text.as_bytes())?;
        assert!(statement.settings.is_empty());
        Ok(statement.format)
    };
    let (parameter, header) = ("default_format=CSV", [(header::FORMAT, "JSON")]);
    assert_eq!(format("", &[], "SELECT 1").unwrap(), "TabSeparated");
    assert_eq!(format(parameter, &[], "SELECT 1").unwrap(), "CSV");
    assert_eq!(format(parameter, &header, "SELECT 1").unwrap(), "JSON");
    assert_eq!(
        format(parameter, &header, "SELECT 1 FORMAT TSV;").unwrap(),
        "TSV"
    );
    assert_eq!(
        format("default_format=CSV+SETTINGS+a%3D1", &[], "SELECT 1"),
        Err(RequestError::InvalidFormatName)
    );
}

#[test]
fn only_parameters_without_another_meaning_become_settings() {
    let query_string = "user=u&password=p&database=d&query_id=q&session_id=s&session_check=0&compress=1\
        &wait_end_of_query=1&param_a=&param_b=x&limit=5&max_threads=";
    let head = head(
        query_string,
        &[(header::USER, "other"), (header::DATABASE, "other")],
    );
    let statement = head.into_statement(b"SELECT 1").unwrap();
    assert_eq!(statement.database, "d");
    assert_eq!(pairs(&statement.parameters), [("a", ""), ("b", "x")]);
    assert_eq!(
        pairs(&statement.settings),
        [("limit", "5"), ("max_threads", "")]
    );
}

#[test]
fn login_comes_from_the_headers_or_else_from_the_url() {
    let login = |query_string, headers: &[_]| {
        let login = head(query_string, headers).login?;
        Some(format!("{} {}", login.user, login.password))
    };
    let headers = [(header::USER, "zoë"), (header::KEY, "k")];
    assert_eq!(login("user=u&password=p", &headers).unwrap(), "zoë k");
    assert_eq!(login("user=a:b&password=p%26", &[]).unwrap(), "a:b p&");
    assert_eq!(login("password=p", &[]).unwrap(), "default p");
    assert_eq!(login("user=&password=", &[]), None);
}

#[test]
fn multipart_fields_are_the_statement_and_its_parameters() {
    let parse = |body: &[u8]| head("", &MULTIPART).into_statement(body);
    let body = form(&[("param_a", "x\r\n\r\ny"), ("query", "SELECT {a:String}")]);
    let statement = parse(&body).unwrap();
    assert_eq!(statement.text, "SELECT {a:String}");
    assert_eq!(pairs(&statement.parameters), [("a", "x\r\n\r\ny")]);
    for length in 0..body.len() - "\r\n".len() {
        assert_eq!(
            parse(&body[..length]),
            Err(RequestError::MalformedMultipart)
        );
    }
    assert_eq!(
        parse(&form(&[("query", "SELECT * FROM t"), ("t", "1")])),
        Err(RequestError::ExternalTable("t".to_string()))
    );
}

#[test]
fn unsupported_and_invalid_requests_are_refused_with_their_cause() {
    let long_insert = [
        b"/* x */ insert INTO t FORMAT Native\n".as_slice(),
        &[0xff; BODY_BYTES_MAX],
    ]
    .concat();
    let long_select = [b"SELECT 1".as_slice(), &[b' '; BODY_BYTES_MAX]].concat();
    let cases: [(&str, &[u8], &str); 14] = [
        ("query=INSERT+INTO+t&decompress=1", b"x", "INSERT is not"),
        ("", &long_insert, "INSERT is not"),
        ("", b"set max_threads = 1", "SET is not"),
        ("", b"USE d", "USE is not"),
        (
            "query=CREATE",
            b"TEMPORARY TABLE t",
            "CREATE TEMPORARY is not",
        ),
        ("session_check=1", b"SELECT 1", "session_check is not"),
        ("role=r", b"SELECT 1", "role is not"),
        ("", &long_select, "longer than"),
        ("", b"SELECT '\xff'", "the statement is not valid UTF-8"),
        ("param_a=%ff", b"SELECT 1", "\"param_a\" is not valid UTF-8"),
        ("limit=1&limit=2", b"SELECT 1", "\"limit\" is given twice"),
        ("compress=yes", b"SELECT 1", "compress must be 0 or 1"),
        ("decompress=1", b"SELECT 1", "cannot decompress"),
        ("", b"", "the statement is empty"),
    ];
    for (query_string, body, expected) in cases {
        let message = parse(query_string, body).unwrap_err().to_string();
        assert!(message.contains(expected), "{expected}: {message}");
    }
}

#[test]
fn greeting_is_answered_only_for_a_client_that_announces_a_revision() {
    let answer = |query_string| {
        let statement = parse(query_string, greeting::GO_GREETING.as_bytes());
        statement.unwrap().greeting_answer()
    };
    assert_eq!(answer("default_format=Native"), None);
    assert_eq!(answer("client_protocol_version=54460"), None);
    let block =
        answer("default_format=Native&client_protocol_version=54460&session_timezone=Asia/Tokyo");
    assert!(
        block
            .unwrap()
            .ends_with(b"\x0atimezone()\x06String\x00\x0aAsia/Tokyo")
    );
}

/// Concatenations of fragments that mean something to the parser, and of arbitrary bytes.
fn fragments(known: &'static [&'static str]) -> impl Strategy<Value = Vec<u8>> {
    let known = select(known).prop_map(|text| text.as_bytes().to_vec());
    let fragment = prop_oneof![9 => known, 1 => vec(any::<u8>(), 0..4)];
    vec(fragment, 0..12).prop_map(|fragments| fragments.concat())
}

proptest! {
    #[test]
    fn arbitrary_request_yields_safe_header_values_and_never_reveals_its_password(
        query_string in fragments(&[
            "&query=SELECT+1", "&default_format=", "&session_timezone=", "&decompress=", "&param_", "&a", "=", "1", "%",
            "%0A", "%ff", "é",
        ]),
        body in fragments(&[
            "--B", "\r\n--B", "--", "\r\n\r\n", "\r\nContent-Disposition: form-data; name=", "query", "SELECT 1",
            " FORMAT ", "CSV", "'", ";", "é",
        ]),
        is_multipart: bool,
    ) {
        let query_string = format!("password=hunter2&{}", String::from_utf8_lossy(&query_string));
        let headers = if is_multipart { &MULTIPART[..] } else { &[] };
        let outcome = match head(&query_string, headers).into_statement(&body) {
            Ok(statement) => {
                let header_text = [&statement.format, statement.timezone()].concat();
                prop_assert!(header_text.bytes().all(|byte| byte.is_ascii_graphic()));
                format!("{statement:?}")
            }
            Err(error) => Exception::from(error).to_string(),
        };
        prop_assert!(!outcome.contains("hunter2"));
    }

    #[test]
    fn bound_value_arrives_unchanged_from_the_url_and_from_a_form(value in "(?s).{0,40}") {
        let query_string = format!("param_a={}", utf8_percent_encode(&value, NON_ALPHANUMERIC));
        let from_url = parse(&query_string, b"SELECT 1").unwrap();
        let body = form(&[("query", "SELECT 1"), ("param_a", &value)]);
        prop_assert_eq!(&from_url.parameters["a"], &value);
        prop_assert_eq!(head("", &MULTIPART).into_statement(&body), Ok(from_url));
    }
}
