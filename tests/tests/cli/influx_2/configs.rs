//! Which node and which credentials the configs file selects.

use std::fs;

use process_tests::Sandbox;

use super::{run, script, secured, start, start_open, values};
use crate::influx::assert_failure;

#[test]
fn only_config_is_used_although_it_is_not_active() {
    let sandbox = Sandbox::new();
    let node = start_open(&sandbox);
    // Without the config, the command would go to this port instead of any node of the machine.
    let text = r#"
        export HYPERBYTEDB__SERVER__PORT=1
        influx config create -n only -u $URL >/dev/null
        influx write -b d 'm v=1'
        influx config --hide-headers | cut -f 2
    "#;
    assert_eq!(run(&sandbox, &node, text), "only");
    assert_eq!(values(&node, "d"), [1]);
}

#[test]
fn several_active_configs_or_none_are_refused_unless_the_command_line_decides() {
    let sandboxes = [Sandbox::new(), Sandbox::new()];
    let [first, second] = sandboxes.each_ref().map(start_open);
    let sandbox = &sandboxes[0];
    for (is_active, message) in [
        (true, "several configs are active: a, b"),
        (false, "none of the configs is active"),
    ] {
        let entry =
            |name: &str, url: &str| format!("[{name}]\nurl = \"{url}\"\nactive = {is_active}\n");
        let file = entry("a", first.url()) + &entry("b", second.url());
        fs::write(sandbox.path().join("configs"), file).unwrap();
        for text in [
            "influx bucket delete -n d",
            "influx bucket delete -n d -t any",
            "influx setup -u u -o o -b b -n c",
        ] {
            let mut command = script(sandbox, &first, text);
            assert_failure(command.env("HYPERBYTEDB__SERVER__PORT", "1"), 1, message);
        }

        if is_active {
            let ping = "HYPERBYTEDB__SERVER__PORT=1 influx ping";
            assert_eq!(run(sandbox, &first, ping), "OK");
        }

        let text = r#"
            influx write -b d -c b 'm v=2 2'
            influx write -b d --host $URL -t any 'm v=1 1'
            influx config ls >/dev/null
            influx ping --host $URL
            influx config b >/dev/null
            influx write -b d 'm v=3 3'
        "#;
        assert_eq!(run(sandbox, &first, text), "OK");
        assert_eq!(
            (values(&first, "d"), values(&second, "d")),
            (vec![1], vec![2, 3])
        );
    }
}

#[test]
fn config_with_a_password_signs_in_and_a_dash_returns_to_the_previous_one() {
    let sandbox = secured();
    let node = start(&sandbox);
    let text = r#"
        influx config create -n own -u $URL -p ida:long-enough --active >/dev/null
        influx write -b flour 'm v=1'
        influx bucket ls --hide-headers -n flour | cut -f 2
        influx config - --hide-headers | cut -f 2
        influx config - --hide-headers | cut -f 2
        influx config create -n spare -u $URL >/dev/null
        influx config rm spare unknown default --hide-headers | cut -f 2
        influx config --hide-headers ls | cut -f 2
        influx config set -n own -p ida:wrong >/dev/null
    "#;
    assert_eq!(
        run(&sandbox, &node, text),
        "flour\ndefault\nown\nspare\ndefault\nown"
    );
    for (text, message) in [
        ("influx bucket ls", "401"),
        ("influx ping -c unknown", "is not found"),
        ("influx config set -n own -p a:b -t c", "-username-password"),
    ] {
        assert_failure(&mut script(&sandbox, &node, text), 1, message);
    }
}
