//! The other names, variables and subcommands of InfluxData's program.

use process_tests::wait;

use super::{run, script, secured, start};
use crate::influx::assert_failure;

#[test]
fn other_spellings_and_variables_take_effect_and_impossible_flags_are_named() {
    let sandbox = secured();
    let node = start(&sandbox);
    let text = r#"
        bran=$(INFLUX_BUCKET_NAME=bran influx bucket create --schema-type implicit --hide-headers | cut -f 1)
        INFLUX_BUCKET_NAME=other influx bucket set -i $bran -r 1h --hide-headers | cut -f 2,3
        influx authorization create --read-dbrp --json | grep -o 'read:.*/dbrp' | cut -d / -f 3
        influx v1 authorization ls --hide-headers
        remote=$(influx remote create -n far --remote-url $URL --remote-api-token t --hide-headers | cut -f 1)
        influx replication create -n copy --remote-id $remote --local-bucket-id $bran --remote-bucket b >/dev/null
        influx remote delete -i $remote --delete-replications --hide-headers | cut -f 2
        influx replication ls --hide-headers
    "#;
    assert_eq!(run(&sandbox, &node, text), "bran\t1h0m0s\ndbrp\nfar");
    for (text, status, message) in [
        (
            "influx bucket create -n b --schema-type explicit",
            1,
            "-schema-type",
        ),
        (
            "influx backup b --gzip-compression-level full",
            1,
            "-gzip-compression-level",
        ),
        (
            "influx restore b --operator-token t",
            1,
            "-operator-token is not supported",
        ),
        (
            "influx ping --extra-http-header $'a:b\\nc:d'",
            1,
            "-extra-http-header",
        ),
        ("influx organization delete", 2, "one organization"),
        (
            "influx task run cancel",
            2,
            "`influx task run cancel` is not among",
        ),
    ] {
        assert_failure(&mut script(&sandbox, &node, text), status, message);
    }
}

#[test]
fn org_members_lists_adds_and_removes_both_roles() {
    let sandbox = secured();
    let node = start(&sandbox);
    let text = r#"
        otto=$(INFLUX_NAME=otto influx user create --hide-headers | cut -f 1)
        role() { influx org members list -n mill --hide-headers | awk '$2 == "otto" {print $3}'; }
        role
        influx org members add -m $otto --owner >/dev/null
        role
        influx org members remove -m $otto >/dev/null
        role
        influx org members add -m $otto >/dev/null
        role
        influx org members remove -m $otto >/dev/null
        role
    "#;
    assert_eq!(run(&sandbox, &node, text), "member\nowner\nmember");
}

#[test]
fn failed_run_of_a_task_is_listed_with_its_log_and_can_be_repeated() {
    let sandbox = secured();
    let node = start(&sandbox);
    let create = r#"
        token=$(influx auth create --operator --hide-headers | awk '{print $2}')
        task=$(influx task create 'option task = {name: "t", every: 520w} yield now()' --hide-headers | cut -f 1)
        curl --fail -s -o /dev/null -H "Authorization: Token $token" $URL/api/v2/tasks/$task/runs -d '{}'
        echo $task
    "#;
    let task = run(&sandbox, &node, create);
    let wait_for_failures = |count: usize| {
        let list = format!("influx task run list --task-id {task} --hide-headers | cut -f 3");
        wait::until("the failed runs", || {
            (run(&sandbox, &node, &list) == vec!["failed"; count].join("\n")).then_some(())
        });
    };
    wait_for_failures(1);

    let text = format!(
        r#"
        run=$(influx task run ls --task-id {task} --hide-headers | cut -f 1)
        influx task log ls --task-id {task} --run-id $run | grep -o 'Completed.*'
        influx task retry-failed --dry-run | tail -n 1
        influx task rtf --before 2000-01-01T00:00:00Z
        influx task run retry -i {task} -r $run >/dev/null
        "#
    );
    let expected = "Completed(failed)\ndry run: 1 failed run, and none was requested";
    assert_eq!(run(&sandbox, &node, &text), expected);
    wait_for_failures(2);

    run(&sandbox, &node, "influx task retry-failed --run-limit 1");
    wait_for_failures(3);
}
