//! Redundant parentheses, quotes, casts and comments never change a result.

use super::{run, sample_database};

/// Statements in which `{…}` marks an expression, `<…>` a tag, and `[…]` a float field.
const TEMPLATES: &[&str] = &[
    "SELECT {sum({[v]})} FROM cpu GROUP BY {<host>}",
    "SELECT {*} FROM cpu GROUP BY {<host>}, {<region>}",
    "SELECT {mean({*})} FROM cpu GROUP BY {*}",
    "SELECT {[v]} FROM cpu WHERE {{time} = {10s}} AND {{<host>} != {'a'}}",
    "SELECT {[v]} FROM cpu WHERE {10s} = {time} AND {{[v]} != {2}}",
    "SELECT max(v) FROM cpu WHERE time = 30s GROUP BY {time({20s}, {5s})}, {<host>}",
    "SELECT sum(v) FROM cpu WHERE time = 30s GROUP BY {time({1mo})}",
    "SELECT {derivative({max({[v]})}, {1s})} FROM cpu GROUP BY {time({10s})}",
    "SELECT {top({[v]}, {<host>}, {2})} FROM cpu",
    "SELECT {count({distinct({[v]})})}, {percentile({[v]}, {50})} FROM cpu",
    "SELECT sum(x) FROM (SELECT {max({[v]})} AS x FROM cpu GROUP BY {time({20s})}, {<region>})",
    "SHOW SERIES EXACT CARDINALITY GROUP BY {<host>}",
    "SHOW TAG KEY EXACT CARDINALITY GROUP BY {*}",
    "SHOW MEASUREMENT EXACT CARDINALITY GROUP BY {<region>}",
    "SHOW FIELD KEY EXACT CARDINALITY GROUP BY {<region>}",
    "SHOW TAG VALUES CARDINALITY WITH KEY = region GROUP BY {<host>}",
    "SHOW TAG VALUES WITH KEY = region WHERE {{<host>} = {'c'}} OR {{<region>} = {'x'}}",
];

/// The ways to decorate a marked part of a template. Each entry holds the opening mark that it applies to, the text to
/// insert before the part, and the text to insert after it.
const DECORATIONS: &[(char, &str, &str)] = &[
    ('{', "(", ")"),
    ('{', "(((", ")))"),
    ('{', "( /* a */ ", " -- b\n)"),
    ('<', "\"", "\""),
    ('<', "", "::tag"),
    ('[', "\"", "\"::field"),
    ('[', "", "::float"),
];

/// Renders a template. Marked parts whose position satisfies `is_chosen` get the decoration; all other marks are
/// removed.
fn render(
    template: &str,
    decoration: (char, &str, &str),
    is_chosen: impl Fn(usize) -> bool,
) -> String {
    let (mark, opening, closing) = decoration;
    let (mut text, mut closings) = (String::new(), Vec::new());
    for (position, c) in template.char_indices() {
        match c {
            '{' | '<' | '[' if c == mark && is_chosen(position) => {
                text.push_str(opening);
                closings.push(closing);
            }
            '{' | '<' | '[' => closings.push(""),
            '}' | '>' | ']' => text.push_str(closings.pop().unwrap()),
            other => text.push(other),
        }
    }
    text
}

#[test]
fn redundant_syntax_does_not_change_result() {
    let db = sample_database();
    for template in TEMPLATES {
        let plain = render(template, DECORATIONS[0], |_| false);
        let expected = run(&db, &plain);
        assert!(expected.contains("values"), "{plain}: {expected}");
        for decoration in DECORATIONS {
            let positions = template.match_indices(decoration.0);
            let single_variants = positions
                .map(|(chosen, _)| render(template, *decoration, |position| position == chosen));
            for text in single_variants.chain([render(template, *decoration, |_| true)]) {
                assert_eq!(run(&db, &text), expected, "{text}");
            }
        }
    }
}

#[test]
fn invalid_dimensions_and_conditions_are_rejected() {
    let db = sample_database();
    let prefix = "SHOW SERIES EXACT CARDINALITY GROUP BY";
    for (text, message) in [
        (format!("{prefix} 5"), "only time and tag dimensions"),
        (format!("{prefix} 'host'"), "only time and tag dimensions"),
        (format!("{prefix} mean(v)"), "only time() calls"),
        (format!("{prefix} time"), "time() is a function"),
        (format!("{prefix} (time(1m))"), "by tags only"),
        (
            "SELECT sum(v) FROM cpu GROUP BY time(0s), time(1m)".to_owned(),
            "multiple time dimensions",
        ),
        (
            "SELECT v FROM cpu WHERE (mean(v) > 1 OR v > 1) AND v > 0".to_owned(),
            "invalid function call in condition: mean(v)",
        ),
    ] {
        let result = run(&db, &text);
        assert!(result.contains(message), "{text}: {result}");
    }
}

#[test]
fn casts_distinguish_tags_from_fields_in_show_statements() {
    let db = sample_database();
    for statement in [
        "SHOW SERIES FROM cpu",
        "SHOW TAG VALUES FROM cpu WITH KEY = host",
        "SHOW TAG KEYS FROM cpu",
    ] {
        let result = |condition: &str| run(&db, &format!("{statement} {condition}"));
        assert_eq!(result("WHERE v::tag = 'x'"), "", "{statement}");
        // Comparisons with fields do not restrict series.
        assert_eq!(
            result("WHERE host::string = 'c'"),
            result(""),
            "{statement}"
        );
        assert_eq!(
            result("WHERE value::field = 'c'"),
            result(""),
            "{statement}"
        );
        assert_ne!(result("WHERE host::tag = 'c'"), result(""), "{statement}");
    }
    let cardinality = run(&db, "SHOW SERIES EXACT CARDINALITY WHERE host::field = 'c'");
    assert_eq!(cardinality, "");
}
