//! Statements as people type them, and their slips.

use process_tests::{advice, tools};

use super::Home;
use crate::influx::assert_failure;

/// Points at midnight of 2026-09-21, at seven o'clock of that day, and at midnight of 2026-09-25.
fn points(first: &str, second: &str, third: &str) -> String {
    format!(
        "m v={first} 1789948800000000000\nm v={second} 1789974000000000000\nm v={third} 1790294400000000000"
    )
}

#[test]
fn slip_in_a_bound_on_time_is_refused_and_its_advised_spelling_selects_only_the_later_points() {
    let home = Home::new(&points("1", "2", "3"));

    for (slip, spelling) in [
        ("2026-09-25", "'2026-09-25'"),
        ("1790294400", "1790294400s"),
    ] {
        let scale = |bound| format!("UPDATE m SET v = v * 10 WHERE v > 0 AND time >= {bound}");
        assert_failure(
            &mut home.correct(&scale(slip), &["--apply", slip]),
            1,
            spelling,
        );
        home.apply(&scale(spelling), slip);
    }

    home.assert_values(&points("1", "2", "300"));
    let query = "SELECT v FROM m WHERE time >= 2026-09-25";
    assert_eq!(home.node.client().rows("d", query).len(), 3);
}

#[test]
fn numbers_of_line_protocol_and_a_time_without_seconds_are_accepted_but_not_by_queries() {
    let home = Home::new(&points("90i", "2i", "3i"));

    home.apply("UPDATE m SET v = 1e3 WHERE v = 90i", "first");
    home.apply(
        "UPDATE m SET v = v * -25E-1 - 1i WHERE time = '2026-09-21 07:00'",
        "second",
    );

    home.assert_values(&points("1000i", "-6i", "3i"));
    for condition in ["v = 90i", "v = 1e3", "time = '2026-09-21 07:00'"] {
        let query = format!("SELECT v FROM m WHERE {condition}");
        let reply = home.node.client().try_query("d", &query).unwrap().text();
        assert!(reply.contains("\"error\""), "{reply}");
    }
}

#[test]
fn names_of_flux_are_refused_with_advice_that_works() {
    let home = Home::new("W old=1500 1");
    let refusal = |statement: &str| {
        let output = home.correct(statement, &[]).output().unwrap();
        let message = String::from_utf8(output.stderr).unwrap();
        assert!(
            !output.status.success() && !message.contains("::tag"),
            "{message}"
        );
        message
    };

    for statement in [
        "UPDATE W SET _measurement = 'kW'",
        "DELETE WHERE _measurement = 'W'",
    ] {
        assert!(refusal(statement).contains("write _name"));
    }
    home.apply("UPDATE W SET _name = 'kW'", "measurement");

    let message = refusal("UPDATE kW SET _field = 'new' WHERE _field = 'old'");
    let statement = format!("UPDATE kW {}", advice::find(&message, "SET new"));
    tools::run(&mut home.correct(&statement, &["--apply", "field"]));

    home.assert_values("kW new=1500 1");
}
