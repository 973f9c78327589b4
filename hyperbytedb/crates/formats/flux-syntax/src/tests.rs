//! `tests/trees.jsonl` has scripts with the trees that InfluxData's parser (`@influxdata/flux-lsp-node`) made of them,
//! without positions and comments, or with `null` if it refused them.

use serde_json::{Value, json};
use test_support::random::{SeededRng, seed};
use test_support::setting::env_number;

use crate::*;

fn recorded() -> Vec<(String, Value)> {
    let read = |line| {
        let case: Value = serde_json::from_str(line).unwrap();
        (
            case["script"].as_str().unwrap().to_string(),
            case["tree"].clone(),
        )
    };
    include_str!("tests/trees.jsonl")
        .lines()
        .map(read)
        .collect()
}

fn without_spans(script: &Script) -> String {
    let text = format!("{script:?}");
    let mut parts = text.split("Span {");
    let first = parts.next();
    first
        .into_iter()
        .chain(parts.map(|part| part.split_once('}').unwrap().1))
        .collect()
}

/// Returns the height of the tree, after checking that each span is text inside that of its parent.
fn checked_height(expr: &Expr, source: &str) -> usize {
    assert!(
        expr.span == Span::NONE
            || source
                .get(expr.span.range())
                .is_some_and(|text| !text.is_empty()),
        "{source}"
    );
    let mut highest = 0;
    expr.for_each_child(&mut |child| {
        assert!(
            expr.span.start <= child.span.start && child.span.end <= expr.span.end,
            "{source}"
        );
        highest = highest.max(checked_height(child, source));
    });
    highest + 1
}

fn height(script: &Script, source: &str) -> usize {
    script
        .statements
        .iter()
        .map(|statement| checked_height(statement.value(), source))
        .max()
        .unwrap_or(0)
}

fn extern_with_option(value: Value) -> Value {
    let assignment = json!({"type": "VariableAssignment", "id": {"type": "Identifier", "name": "p"}, "init": value});
    json!({"imports": [], "body": [{"type": "OptionStatement", "assignment": assignment}]})
}

#[test]
fn scripts_give_the_trees_of_influxdatas_parser() {
    let cases = recorded();
    assert!(cases.len() > 100);
    for (script, tree) in cases {
        let ours = parse(&script);
        if tree.is_null() {
            assert!(ours.is_err(), "{script}");
        } else {
            let ours = ours.unwrap_or_else(|error| panic!("{script}: {error}"));
            assert_eq!(
                without_spans(&ours),
                without_spans(&parse_extern(&tree).unwrap()),
                "{script}"
            );
        }
    }
}

#[test]
fn literals_have_their_values() {
    let duration = |months, nanoseconds| {
        ExprKind::Duration(Duration {
            months,
            nanoseconds,
        })
    };
    for (source, kind) in [
        (
            "1y2mo3w4d5h6m7s8ms9us10ns",
            duration(14, 2_178_367_008_009_010),
        ),
        ("2µs", duration(0, 2_000)),
        ("1970-01-02", ExprKind::Time(86_400_000_000_000)),
        ("1970-01-01T01:00:00.5+01:00", ExprKind::Time(500_000_000)),
        ("9223372036854775807", ExprKind::Int(i64::MAX)),
    ] {
        assert_eq!(
            parse(source).unwrap().statements[0].value().kind,
            kind,
            "{source}"
        );
    }
    for text in ["", "1", "h", "-1h", "1h ", "1.5h", "9999999999h"] {
        assert_eq!(parse_duration(text), None, "{text}");
    }
}

#[test]
fn errors_name_the_line_the_column_and_the_cause() {
    for (source, expected) in [
        (
            "a = 1\n\"é\" + )",
            "line 2, column 7: expected an expression, found )",
        ),
        (
            "f(a: 1",
            "line 1, column 7: expected a comma or ), found the end of the script",
        ),
        (
            "x = \"abc\n",
            "line 1, column 5: the string has no closing quote",
        ),
        (
            "x =~ /a",
            "line 1, column 6: the regular expression has no closing slash",
        ),
        ("\"a\\qb\"", "line 1, column 3: invalid escape"),
        (
            "f(a: 'b')",
            "line 1, column 6: unexpected character '\\''; strings stand in double quotes",
        ),
        (
            "f(a: 1, a: 2)",
            "line 1, column 9: the parameter a stands twice",
        ),
        (
            "(a=<-, b=<-) => a",
            "line 1, column 8: only one parameter can be piped",
        ),
        ("{a, b: 1}", "line 1, column 5: either all names"),
        (
            "(r) => {r with a: 1}",
            "line 1, column 17: expected return, found :; a function that returns a record",
        ),
        ("a |> b", "line 1, column 6: expected a call"),
        (
            "a<-1",
            "line 1, column 2: expected an expression, found <-; to compare",
        ),
        ("x = 1e3", "line 1, column 5: invalid number"),
        ("x = 9999-01-01", "line 1, column 5: invalid time"),
        (
            "1\nimport \"a\"",
            "line 2, column 1: imports must stand before",
        ),
    ] {
        let message = parse(source).unwrap_err().to_string();
        assert!(message.starts_with(expected), "{source}: {message}");
    }
}

#[test]
fn spans_of_an_option_cover_its_text() {
    let source = "// é\noption task = {name: \"a${b}\", every: (1h), \"offset\": -5m} // c\nf()";
    let script = parse(source).unwrap();
    let task = script.option("task").unwrap();
    let ExprKind::Record { properties, .. } = &task.kind else {
        panic!("{task:?}")
    };
    let text = |span: Span| &source[span.range()];
    let found: Vec<_> = properties
        .iter()
        .map(|property| (text(property.name.span), text(property.value.span)))
        .collect();
    assert_eq!(
        found,
        [
            ("name", "\"a${b}\""),
            ("every", "(1h)"),
            ("\"offset\"", "-5m")
        ]
    );
    assert!(text(task.span).starts_with('{') && text(task.span).ends_with('}'));
}

#[test]
fn chains_as_long_as_a_script_stay_flat() {
    for (link, end) in [
        ("a or ", "a"),
        ("a and ", "a"),
        ("1+", "1"),
        ("2^", "2"),
        ("f()|>", "f()"),
        ("if a then b else ", "c"),
    ] {
        let source = link.repeat(MAX_SCRIPT_BYTES / link.len() - 3) + end;
        assert!(height(&parse(&source).unwrap(), &source) <= 3, "{link}");
    }
}

#[test]
fn nesting_of_every_kind_is_accepted_below_the_limit_and_refused_above() {
    let kinds = [
        ("(", ")"),
        ("[", "]"),
        ("{a:", "}"),
        ("-", ""),
        ("not ", ""),
        ("f(a:", ")"),
        ("()=>", ""),
        ("()=>{return ", "}"),
        ("(a=", ")=>1"),
        ("\"${", "}\""),
        ("if ", " then 1 else 2"),
        ("a[", "]"),
        ("", ".a"),
        ("", "()"),
        ("", "[0]"),
    ];
    for (before, after) in kinds {
        let nest = |levels: usize| format!("{}x{}", before.repeat(levels), after.repeat(levels));
        let source = nest(MAX_DEPTH - 1);
        assert!(height(&parse(&source).unwrap(), &source) <= MAX_DEPTH);
        for levels in [MAX_DEPTH, 50_000] {
            assert_eq!(
                parse(&nest(levels)).unwrap_err().message,
                too_deep(),
                "{before}{after}"
            );
        }
    }
    let members_of_members = format!("{}x{}", "(".repeat(50), ".a.a.a)".repeat(50));
    assert_eq!(parse(&members_of_members).unwrap_err().message, too_deep());
}

#[test]
fn a_script_above_the_size_limit_is_refused() {
    assert!(parse(&" ".repeat(MAX_SCRIPT_BYTES)).is_ok());
    let error = parse(&" ".repeat(MAX_SCRIPT_BYTES + 1)).unwrap_err();
    assert_eq!(
        error.to_string(),
        "the script has 1048577 bytes, and the limit is 1048576"
    );
}

#[test]
fn parameters_of_clients_are_read_from_extern() {
    let minutes = |count: i64| json!({"type": "DurationLiteral", "values": [{"magnitude": count, "unit": "m"}]});
    let read = |value| parse_extern(&extern_with_option(value));
    for (value, source) in [
        (json!({"type": "IntegerLiteral", "value": "12"}), "12"),
        (json!({"type": "FloatLiteral", "value": 2}), "2.0"),
        (
            json!({"type": "DateTimeLiteral", "value": "2021-03-20T15:59:10.607352000Z"}),
            "2021-03-20T15:59:10.607352Z",
        ),
        (
            json!({"type": "UnaryExpression", "operator": "-", "argument": minutes(5)}),
            "-5m",
        ),
        (minutes(-5), "-5m"),
    ] {
        let expected = parse(&format!("option p = {source}")).unwrap();
        assert_eq!(
            without_spans(&read(value).unwrap()),
            without_spans(&expected)
        );
    }
    let flag = read(json!({"type": "BooleanLiteral", "value": true})).unwrap();
    assert_eq!(flag.option("p").unwrap().kind, ExprKind::Bool(true));
    assert_eq!(parse_extern(&Value::Null), Ok(Script::default()));

    let error = read(json!({"type": "IntegerLiteral", "value": "x"})).unwrap_err();
    assert_eq!(
        error.to_string(),
        "extern: IntegerLiteral: the member \"value\" is missing or invalid"
    );
    assert!(parse_extern(&json!("option a = 1")).is_err());
    let deep = (0..MAX_DEPTH).fold(
        minutes(1),
        |inner, _| json!({"type": "ArrayExpression", "elements": [inner]}),
    );
    assert!(read(deep).unwrap_err().message.ends_with(&too_deep()));
}

const SNIPPETS: [&str; 32] = [
    "(",
    ")",
    "[",
    "]",
    "{",
    "}",
    "\"",
    "${",
    "$",
    "/",
    "//",
    "\\",
    "\\x",
    "\n",
    "\0",
    "é",
    "µ",
    ".",
    ",",
    ":",
    "=",
    "=>",
    "<-",
    "|>",
    "-",
    " if ",
    " with ",
    " return ",
    "0",
    "99999999999999999999",
    "2020-01-01T00:00:00",
    "1h",
];

#[test]
fn mutated_scripts_give_a_tree_or_an_error_with_a_position() {
    let mut random = SeededRng::new(seed());
    let scripts: Vec<Vec<char>> = recorded()
        .iter()
        .map(|(script, _)| script.chars().collect())
        .collect();
    let mut accepted = 0;
    for _ in 0..env_number("FUZZ_ITERATIONS", 100_000) {
        let mut chars = scripts[random.below(scripts.len())].clone();
        for _ in 0..=random.below(3) {
            let start = random.below(chars.len() + 1);
            let end = chars.len().min(start + random.below(3));
            let inserted = match random.below(3) {
                0 => Vec::new(),
                1 => SNIPPETS[random.below(SNIPPETS.len())].chars().collect(),
                _ => scripts[random.below(scripts.len())].clone(),
            };
            chars.splice(start..end, inserted);
        }
        let source: String = chars.into_iter().collect();
        match parse(&source) {
            Ok(script) => accepted += usize::from(height(&script, &source) > 0),
            Err(error) => assert!(error.position.is_some(), "{source}"),
        }
        let quoted = parse(&quote(&source)).unwrap();
        assert_eq!(
            quoted.statements[0].value().kind,
            ExprKind::String(source.into())
        );
    }
    assert!(accepted > 0);
}

#[test]
fn mutated_extern_trees_give_a_tree_or_an_error() {
    fn some_node<'a>(node: &'a mut Value, random: &mut SeededRng) -> &'a mut Value {
        let count = node
            .as_array()
            .map(Vec::len)
            .or(node.as_object().map(serde_json::Map::len))
            .unwrap_or(0);
        if count == 0 || random.below(6) == 0 {
            return node;
        }
        let index = random.below(count);
        match node {
            Value::Object(members) => some_node(members.values_mut().nth(index).unwrap(), random),
            list => some_node(&mut list[index], random),
        }
    }
    let mut random = SeededRng::new(seed());
    let trees: Vec<Value> = recorded().into_iter().map(|(_, tree)| tree).collect();
    for _ in 0..env_number("FUZZ_ITERATIONS", 100_000) / 5 {
        let [mut tree, mut donor] = [(); 2].map(|()| trees[random.below(trees.len())].clone());
        let graft = some_node(&mut donor, &mut random).take();
        *some_node(&mut tree, &mut random) = graft;
        match parse_extern(&tree) {
            Ok(script) => assert!(height(&script, "") <= MAX_DEPTH),
            Err(error) => assert!(error.message.starts_with("extern: "), "{tree}"),
        }
    }
}
