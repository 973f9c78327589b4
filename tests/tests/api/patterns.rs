//! Regular expressions mean what they mean in a real InfluxDB, in every statement that takes one.

use process_tests::client::url_encode;
use process_tests::random::{SeededRng, seed_or};
use process_tests::{Client, InfluxDb, Sandbox, setting};
use serde_json::Value;

/// The characters of the texts. The Kelvin sign and the long s are other cases of `k` and `s`.
const CHARACTERS: &str = "aabbAk\u{212A}s\u{17F}01_ <>{}[]-&~#:^.,/éÉßσςΣ٣日😀\t";

/// Elements that match a character or a position, separated by spaces.
const ATOMS: &str = r"a a b b A k K s S 0 1 _ < > } ] - & ~ # : , é É ß σ Σ 日 😀 . . ^ $ { {a} {,2} {01} {start}
    \< \> \{ \} \[ \] \- \& \~ \# \: \^ \. \, \_ \/ \! \t \n \v \f \141 \0 \11 \x61 \x{e9} \x{0001F600} \x{D800}
    \d \D \s \S \w \W \b \B \A \z \Qa.\E \Q{\E \Q\E \Q<b\E
    \pL \PL \pN \p{Lu} \P{Ll} \p{^Lu} \P{^Nd} \p{Greek} \P{Latin} \p{Han} \pC \p{Cs} \p{Any} \pS \pP";
const CLASS_ITEMS: &str = r"a b k S 0 _ < > { [ ] - - ^ & && ~~ -- : . é σ 日 a-z A-Z 0-9 +-- !-~ à-ÿ \x00-\x{D900}
    \x{DC00}-\x{10FFFF} \< \] \- \n \x41 \141 \d \D \s \S \w \W \pL \P{Lu} \p{Greek} [:alpha:] [:^lower:] [:upper:]
    [:punct:] [:space:] [:^word:] [: :]";
const REPEATS: &str = "* + ? *? +? ?? {2} {0} {1,} {0,2} {1,2}?";
const FLAGS: &str = "(?i) (?i) (?s) (?m) (?U) (?-i) (?im-s) (?)";
const GROUPS: &str = "( ( (?: (?i: (?-i: (?s: (?m: (?P<name>";
/// Elements that are invalid, or become so next to others. Many are valid in Rust.
const MISTAKES: &str = r"( ) [ * {2} {2,1} {1001} (a{40}){30} (?x) (?u) (?R) (?=a) (?!a) (?-) (?i (?P<>a) (?P<a.b>a)
    (?P=a) \C \E \Z \e \h \1 \8 \é \u0061 \U00000061 \x6 \xg1 \x{} \x{110000} \p \p{ \pX \p{greek} \p{Alphabetic}
    \p{sc=Greek} \p{Grek} [z-a] [a-\d] [\b] [[:foo:]] [\Qa\E] []";

fn pick(rng: &mut SeededRng, words: &'static str) -> &'static str {
    let words: Vec<&str> = words.split_whitespace().collect();
    words[rng.below(words.len())]
}

fn random_pattern(rng: &mut SeededRng, depth: usize) -> String {
    let mut pattern = String::new();
    for _ in 0..rng.between(1, 4) {
        match rng.below(40) {
            0 => pattern += pick(rng, MISTAKES),
            1..=4 => pattern += pick(rng, FLAGS),
            5..=7 => pattern += "|",
            8..=15 => {
                pattern += ["[", "[", "[^"][rng.below(3)];
                (0..rng.between(1, 3)).for_each(|_| pattern += pick(rng, CLASS_ITEMS));
                pattern += "]";
            }
            16..=19 if depth < 2 => {
                pattern += pick(rng, GROUPS);
                pattern += &random_pattern(rng, depth + 1);
                pattern += ")";
            }
            _ => pattern += pick(rng, ATOMS),
        }
        if rng.below(3) == 0 {
            pattern += pick(rng, REPEATS);
        }
    }
    pattern
}

/// One point for each text, which is the value of the tag `t` and a measurement's name. The field `s` has it too, and
/// may have a line feed, which a tag cannot.
fn random_points(rng: &mut SeededRng) -> [String; 2] {
    let characters: Vec<char> = CHARACTERS.chars().collect();
    let mut texts: Vec<String> = characters.iter().map(char::to_string).collect();
    for _ in 0..120 {
        let text = (0..rng.between(2, 4)).map(|_| characters[rng.below(characters.len())]);
        texts.push(text.collect());
    }
    let (mut tagged, mut named) = (String::new(), String::new());
    for (time, text) in texts.iter().enumerate() {
        let escaped = text.replace(' ', r"\ ").replace(',', r"\,");
        let string = text.replace(['#', '~', '日'], "\n");
        tagged += &format!("m,t={escaped} v=1,s=\"{string}\" {time}\n");
        if time % 4 == 0 && !text.starts_with(['#', '\t']) {
            named += &format!("{escaped} v=1 {time}\n");
        }
    }
    [tagged, named]
}

/// The values of the last statement, or the error.
fn outcome(client: &Client, database: &str, statements: &str) -> Result<Vec<Value>, String> {
    let target = format!("/query?db={database}&epoch=ns&q={}", url_encode(statements));
    let response = client.send("POST", &target, &[], ()).unwrap().json();
    let results = response["results"].as_array().cloned().unwrap_or_default();
    let mut errors = results.iter().chain([&response]);
    if let Some(error) = errors.find_map(|result| result["error"].as_str()) {
        return Err(error.to_string());
    }
    let series = results.last().unwrap()["series"].as_array();
    Ok(series
        .into_iter()
        .flatten()
        .map(|series| series["values"].clone())
        .collect())
}

/// `PATTERNS=100000` runs longer.
#[test]
fn random_patterns_select_and_delete_the_same_series_as_in_influxdb() {
    let influxdb = InfluxDb::start();
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    let clients = [influxdb.client(), node.client()];
    let mut rng = SeededRng::new(seed_or(1));
    let [tagged, named] = random_points(&mut rng);
    for client in clients {
        client.run("CREATE DATABASE tagged; CREATE DATABASE named");
        client.write("tagged", &tagged);
        client.write("named", &named);
    }
    let count = setting::env_number("PATTERNS", setting::size(800, 2000));
    let (mut differences, mut refused, mut matched) = (Vec::new(), 0, 0);
    for number in 0..count {
        let pattern = random_pattern(&mut rng, 0);
        // `/*` would begin a comment. InfluxDB's shortcut for `^text$` ignores flags, so a `(?:)` keeps it from that.
        let pattern = match rng.below(3) {
            0 => format!("/^(?:{pattern})$/"),
            _ => format!("/(?:){pattern}/"),
        };
        let mut compare = |database: &str, statements: String| {
            let [expected, actual] = clients.map(|client| outcome(client, database, &statements));
            if expected != actual {
                differences.push(format!("{statements}\n  {expected:?}\n  {actual:?}"));
            }
            expected
        };
        match compare("tagged", format!("SELECT v FROM m WHERE t =~ {pattern}")) {
            Ok(series) => matched += u64::from(!series.is_empty()),
            Err(_) => refused += 1,
        }
        match number % 4 {
            0 => {
                _ = compare(
                    "tagged",
                    format!("SELECT count(v) FROM m WHERE s !~ {pattern}"),
                )
            }
            1 => {
                _ = compare(
                    "named",
                    format!("SHOW MEASUREMENTS WITH MEASUREMENT =~ {pattern}"),
                )
            }
            _ => {}
        }
        if number % (count / 20).max(1) == 0 {
            _ = compare(
                "tagged",
                format!("DELETE WHERE t =~ {pattern}; SELECT v FROM m"),
            );
            _ = compare(
                "named",
                format!("DROP SERIES FROM {pattern}; SELECT v FROM /./"),
            );
            for client in clients {
                client.write("tagged", &tagged);
                client.write("named", &named);
            }
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
    assert!(
        refused > count / 20 && matched > count / 3,
        "{refused} refused, {matched} matched"
    );
}

#[test]
fn delete_with_escaped_angle_brackets_keeps_its_meaning_after_a_restart() {
    let sandbox = Sandbox::new();
    let node = sandbox.start();
    node.client().run("CREATE DATABASE db");
    let lines = "m,s=<idle> v=1 1\nm,s=idle v=2 2\nm,s=٣ v=3 3\n<a> v=4 4\na v=5 5\n{id} v=6 6";
    node.client().write("db", lines);
    let deletes = r"DELETE FROM m WHERE s =~ /^\<idle\>$|\d/; DELETE FROM /^\<a\>$|{id}/";
    let _deleted = node.client().query("db", deletes);
    node.kill();
    let remaining = outcome(sandbox.start().client(), "db", "SELECT v FROM /./").unwrap();
    assert_eq!(
        Value::from(remaining),
        serde_json::json!([[[5, 5]], [[2, 2], [3, 3]]])
    );
}
