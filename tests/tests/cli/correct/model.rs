//! Random corrections, interruptions and undos, compared with a model that knows nothing of steps or passes.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use process_tests::random::{self, SeededRng};
use process_tests::tools;

use super::{Home, Values, execute};

const ROUNDS: usize = 32;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Row {
    measurement: String,
    tags: BTreeMap<&'static str, &'static str>,
    time: i64,
    fields: BTreeMap<&'static str, i64>,
}

/// The text of a condition, and its meaning.
type Condition = (&'static str, fn(&Row) -> bool);
/// The text of a `SET` clause, and what it does. It returns `None` if the row lacks an operand.
type Update = (&'static str, fn(&mut Row) -> Option<()>);

const CONDITIONS: [Condition; 7] = [
    ("true", |_| true),
    ("a = 'x'", |row| row.tags.get("a") == Some(&"x")),
    ("b != 'y' AND time > 1", |row| {
        row.tags.get("b") != Some(&"y") && row.time > 1
    }),
    ("v > 1", |row| row.fields.get("v").is_some_and(|v| *v > 1)),
    ("v != 0 OR a !~ /x|y/", |row| {
        row.fields.get("v").is_some_and(|v| *v != 0)
            || !matches!(row.tags.get("a"), Some(&"x" | &"y"))
    }),
    ("abs(v - w) = 1 OR time = 2", |row| {
        row.time == 2
            || row
                .fields
                .get("v")
                .zip(row.fields.get("w"))
                .is_some_and(|(v, w)| (v - w).abs() == 1)
    }),
    ("_name = 'm' AND a = b", |row| {
        row.measurement == "m" && row.tags.get("a") == row.tags.get("b")
    }),
];

const UPDATES: [Update; 16] = [
    ("", |row| {
        row.fields.clear();
        Some(())
    }),
    ("v = NULL", |row| row.fields.remove("v").map(drop)),
    ("v = v * 2 + w", |row| {
        let result = row.fields.get("v")? * 2 + row.fields.get("w")?;
        row.fields.insert("v", result).map(drop)
    }),
    ("v = w, w = v", |row| {
        let w = row.fields.remove("w")?;
        let v = row.fields.insert("v", w)?;
        row.fields.insert("w", v);
        Some(())
    }),
    ("w = 1", |row| {
        row.fields.insert("w", 1);
        Some(())
    }),
    ("a = 'y'", |row| {
        row.tags.insert("a", "y");
        Some(())
    }),
    ("b = NULL, v = v + 1", |row| {
        row.tags.remove("b");
        *row.fields.get_mut("v")? += 1;
        Some(())
    }),
    ("a = b, b = a", |row| {
        let b = row.tags.remove("b")?;
        let a = row.tags.insert("a", b)?;
        row.tags.insert("b", a);
        Some(())
    }),
    ("_name = 'n', w = NULL", |row| {
        row.measurement = "n".to_string();
        row.fields.remove("w");
        Some(())
    }),
    ("time = time + 1ns", |row| {
        row.time += 1;
        Some(())
    }),
    ("time = time - 2ns, v = v + 1", |row| {
        row.time -= 2;
        *row.fields.get_mut("v")? += 1;
        Some(())
    }),
    ("time = time + 3ns", |row| {
        row.time += 3;
        Some(())
    }),
    ("time = time * 1000", |row| {
        row.time *= 1000;
        Some(())
    }),
    ("time = time / 1000", |row| {
        row.time /= 1000;
        Some(())
    }),
    ("time = time + 1ns, a = 'y'", |row| {
        row.time += 1;
        row.tags.insert("a", "y");
        Some(())
    }),
    ("time = time + 1ns, c::tag = 'z'", |row| {
        row.time += 1;
        row.tags.insert("c", "z");
        Some(())
    }),
];

fn series_key(row: &Row) -> String {
    let tags: String = row
        .tags
        .iter()
        .map(|(key, value)| format!(",{key}={value}"))
        .collect();
    format!("{}{tags}", row.measurement)
}

fn values_of(row: &Row) -> Values {
    let value = |(name, content): (&&str, &i64)| {
        (
            (series_key(row), row.time, name.to_string()),
            format!("{content}i"),
        )
    };
    row.fields.iter().map(value).collect()
}

/// Sorted rows. Both measurements have all keys, because the command refuses names that it does not know.
fn random_rows(rng: &mut SeededRng) -> Vec<Row> {
    // These times let a move meet points that move too, points that stay, or none.
    let times = [[1, 2, 3], [1, 3, 5], [1, 1000, 2000]][rng.below(3)];

    let mut rows = Vec::new();
    for measurement in ["m", "n"] {
        for a in ["", "x", "y"] {
            for b in ["", "x", "y"] {
                for time in times {
                    let is_full = time == 1 && a == "x" && b == "y";
                    let mut fields = BTreeMap::new();
                    for name in ["v", "w"] {
                        if is_full || rng.below(3) == 0 {
                            fields.insert(name, rng.below(3) as i64);
                        }
                    }

                    rows.push(Row {
                        measurement: measurement.to_string(),
                        tags: [("a", a), ("b", b)]
                            .into_iter()
                            .filter(|(_, value)| !value.is_empty())
                            .collect(),
                        time,
                        fields,
                    });
                }
            }
        }
    }

    rows.retain(|row| !row.fields.is_empty());
    rows.sort();
    rows
}

/// The values after the statement, or words of each message with which it may be refused.
fn expected(
    rows: &[Row],
    (_, is_selected): Condition,
    (_, update): Update,
    on_conflict: &str,
) -> Result<Values, Vec<&'static str>> {
    let mut values = Values::new();
    let mut moves = Vec::new();
    for row in rows {
        let mut result = row.clone();
        if !is_selected(row) || update(&mut result).is_none() {
            values.extend(values_of(row));
        } else if place(&result) == place(row) {
            values.extend(values_of(&result));
        } else {
            moves.push((row, result));
        }
    }

    let mut refusals = refusals_of_times(&moves);
    for (key, content) in moves.iter().flat_map(|(_, result)| values_of(result)) {
        let present = values.entry(key).or_insert(content.clone());
        match on_conflict {
            "overwrite" => *present = content,
            "" if *present != content => refusals.push("--on-conflict"),
            _ => {}
        }
    }

    if refusals.is_empty() {
        Ok(values)
    } else {
        Err(refusals)
    }
}

fn place(row: &Row) -> (String, i64) {
    (series_key(row), row.time)
}

/// `moves` has each row that moves, and what becomes of it.
fn refusals_of_times(moves: &[(&Row, Row)]) -> Vec<&'static str> {
    let leaving_their_time: BTreeSet<(String, i64)> = moves
        .iter()
        .filter(|(row, result)| row.time != result.time)
        .map(|(row, _)| place(row))
        .collect();

    let mut refusals = Vec::new();
    let mut new_times = BTreeSet::new();
    for (row, result) in moves {
        if leaving_their_time.contains(&place(result)) {
            refusals.push("it moves too");
        }
        if !new_times.insert((series_key(row), result.time)) {
            refusals.push("the same time");
        }
    }
    refusals
}

/// Lets a number of steps pass, and refuses the others. It also has every step split, so that there are many.
struct Interrupter {
    url: String,
    steps_left: Arc<AtomicI64>,
}

impl Interrupter {
    /// Runs a command that may be stopped early, and returns true if it has finished.
    fn run(&self, command: &mut Command, rng: &mut SeededRng) -> bool {
        self.steps_left.store(rng.below(5) as i64, Ordering::SeqCst);
        let output = command.output().unwrap();
        let message = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.success() || message.contains("is unfinished"),
            "{command:?}: {message}"
        );
        output.status.success()
    }
}

fn run_round(home: &Home, interrupter: &Interrupter, rng: &mut SeededRng, file: &str) {
    let rows = random_rows(rng);
    let before: Values = rows.iter().flat_map(values_of).collect();
    let lines: String = before
        .iter()
        .map(|((series, time, field), content)| format!("{series} {field}={content} {time}\n"))
        .collect();
    execute(home.node.client(), "DELETE FROM /.*/");
    home.node.client().write("d", &lines);

    let condition = CONDITIONS[rng.below(CONDITIONS.len())];
    let update = UPDATES[rng.below(UPDATES.len())];
    let statement = match (update, condition) {
        (("", _), (condition, _)) => format!("DELETE FROM m, n WHERE {condition}"),
        ((update, _), (condition, _)) => format!("UPDATE /.*/ SET {update} WHERE {condition}"),
    };
    let on_conflict = ["", "keep", "keep", "overwrite", "overwrite"][rng.below(5)];
    let mut flags = vec!["--apply", file];
    if !on_conflict.is_empty() {
        flags.extend(["--on-conflict", on_conflict]);
    }
    eprintln!("{statement} {flags:?}");

    let after = match expected(&rows, condition, update, on_conflict) {
        Ok(after) => after,
        Err(refusals) => {
            let output = home.correct(&statement, &flags).output().unwrap();
            let message = String::from_utf8_lossy(&output.stderr);
            assert_eq!(output.status.code(), Some(1), "{message}");
            assert!(
                refusals.iter().any(|words| message.contains(words)),
                "{refusals:?}: {message}"
            );
            return assert_eq!(home.values(), before);
        }
    };

    let mut is_finished = interrupter.run(
        &mut home.correct_at(&interrupter.url, &statement, &flags),
        rng,
    );
    if !is_finished && rng.below(2) == 0 {
        tools::run(&mut home.correct(&statement, &flags));
        is_finished = true;
    }
    if is_finished {
        assert_eq!(home.values(), after);
    }

    // The file names the proxy.
    if !interrupter.run(&mut home.sandbox.command(&["correct", "--undo", file]), rng) {
        tools::run(&mut home.undo(file));
    }
    assert_eq!(home.values(), before);
}

#[test]
fn random_corrections_match_a_model_and_are_undone_wherever_they_are_interrupted() {
    for seed in random::seeds(1) {
        let home = Home::new("m v=0i 1");
        let steps_left = Arc::new(AtomicI64::new(0));
        let counter = steps_left.clone();
        let proxy = home.proxy(move |_, body| {
            let step: serde_json::Value = serde_json::from_slice(body).unwrap();
            if step["changes"].as_array().unwrap().len() > 8 {
                return Some(("413 Payload Too Large", "too large"));
            }
            (counter.fetch_sub(1, Ordering::SeqCst) <= 0).then_some(("400 Bad Request", "stop"))
        });
        let interrupter = Interrupter {
            url: proxy.url(),
            steps_left,
        };

        let mut rng = SeededRng::new(seed);
        for round in 0..ROUNDS {
            run_round(&home, &interrupter, &mut rng, &format!("round-{round}"));
        }
    }
}
