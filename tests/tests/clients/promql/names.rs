//! The metrics that the points of line protocol become.

use process_tests::{Sandbox, tools};
use serde_json::json;

use super::{assert_error, data, lines, start};

#[test]
fn each_numeric_field_is_a_metric_with_the_name_that_telegraf_gives_it() {
    let sandbox = Sandbox::new();
    let (node, api) = start(&sandbox);
    node.client().write(
        "db",
        "disk_io,host=a read_time=1.5,reads=2i,busy=true,idle=false,model=\"x\" 1\n\
         °C,entity=hall value=21 1\n\
         prometheus,job=j go_threads=8 1\n\
         renamed,__name__=former value=4 1",
    );
    let expected = [
        "disk_io_busy{host=a} 1",
        "disk_io_idle{host=a} 0",
        "disk_io_read_time{host=a} 1.5",
        "disk_io_reads{host=a} 2",
        "go_threads{job=j} 8",
        "renamed{} 4",
        "°C{entity=hall} 21",
    ];
    let names = expected.map(|line| line.split_once('{').unwrap().0);

    assert_eq!(lines(&api.query("{__name__=~'.+'}", "1")), expected);
    assert_eq!(data(&api.get("label/__name__/values", &[])), json!(names));
    for (name, line) in names.iter().zip(expected) {
        assert_eq!(lines(&api.query(&format!("{{'{name}'}}"), "1")), [line]);
    }
    for name in ["former", "renamed_value", "prometheus_go_threads"] {
        assert!(lines(&api.query(name, "1")).is_empty(), "{name}");
    }
}

#[test]
fn text_field_or_measurement_without_value_gives_a_warning_with_the_real_names() {
    let sandbox = Sandbox::new();
    let (node, api) = start(&sandbox);
    node.client().write("db", "cpu idle=1,user=2,model=\"x\" 1");

    for (name, problem) in [("cpu", "no field \"value\""), ("cpu_model", "has texts")] {
        let reply = api.query(name, "1");
        let body = reply.json();
        let warning = body["warnings"][0].as_str().unwrap();
        assert!(lines(&reply).is_empty());
        assert!(
            warning.contains(problem) && warning.ends_with("cpu_idle, cpu_user"),
            "{warning}"
        );
    }
    for name in ["cpu_idle", "cpu_idle{host='none'}", "memory"] {
        assert_eq!(api.query(name, "1").json().get("warnings"), None, "{name}");
    }
}

#[test]
fn fields_with_the_same_name_and_labels_fail_until_a_matcher_chooses_one() {
    let sandbox = Sandbox::new();
    let (node, api) = start(&sandbox);
    node.client().write(
        "db",
        "net,host=a tcp_open=1 1\nnet_tcp,host=a open=2 1\nnet_tcp,host=b open=3 1",
    );

    for expression in ["net_tcp_open", "sum(net_tcp_open)", "{host='a'}"] {
        let reply = api.query(expression, "1");
        assert_error(
            &reply,
            422,
            "execution",
            r#"the field "tcp_open" of the measurement "net""#,
        );
        assert_error(
            &reply,
            422,
            "execution",
            r#"the field "open" of the measurement "net_tcp""#,
        );
    }
    assert_eq!(
        lines(&api.query("absent(nothing{__field__='open'})", "1")),
        ["{} 1"]
    );
    for (matchers, expected) in [
        ("host='b'", "net_tcp_open{host=b} 3"),
        ("__field__='tcp_open'", "net_tcp_open{host=a} 1"),
        ("__field__='open', host='a'", "net_tcp_open{host=a} 2"),
    ] {
        assert_eq!(
            lines(&api.query(&format!("net_tcp_open{{{matchers}}}"), "1")),
            [expected]
        );
    }
}

#[test]
fn series_that_differ_only_in_their_tag_name_fail_instead_of_counting_twice() {
    let sandbox = Sandbox::new();
    let (node, api) = start(&sandbox);
    node.client()
        .write("db", "up,job=a value=1 1\nup,__name__=up,job=a value=1 2");

    let refusal = api.query("sum(up)", "1");
    assert_error(
        &refusal,
        422,
        "execution",
        "differ only in their tag __name__",
    );

    let message = refusal.json()["error"].take();
    let (_, statement) = message
        .as_str()
        .unwrap()
        .split_once("the statement ")
        .unwrap();
    let mut correct = sandbox.command(&["correct", "--db", "db", "--apply", "undo", statement]);
    tools::run(correct.args(["--url", node.url()]));
    assert_eq!(lines(&api.query("sum(up)", "1")), ["{} 1"]);
}

#[test]
fn last_point_of_each_millisecond_counts_in_memory_and_in_files() {
    let sandbox = Sandbox::new();
    let (node, api) = start(&sandbox);
    node.client().write(
        "db",
        "m value=1 -1\nm value=2 1000000000\nm value=3 1000999999\nm value=4 1001000000\nm value=5 1001000001",
    );

    for place in ["memory", "files"] {
        assert_eq!(lines(&api.query("m", "1")), ["m{} 3"], "{place}");
        assert_eq!(
            lines(&api.query("m[1m]", "2")),
            ["m{} 1@-0.001 3@1 5@1.001"],
            "{place}"
        );
        assert_eq!(
            lines(&api.query("m[1ms]", "1.001")),
            ["m{} 5@1.001"],
            "{place}"
        );
        node.client().flush();
    }
}

#[test]
fn patterns_have_the_syntax_of_go_and_one_matcher_must_need_a_label() {
    let sandbox = Sandbox::new();
    let (node, api) = start(&sandbox);
    node.client().write("db", "m,h=web-1.x value=1 1");

    for pattern in [
        r"[\w-.]+",
        r"[\w.-]{1,253}",
        r"[[w]eb.*",
        r"\Qweb-1.\Ex",
        r"\Qweb-1.x",
        r"\167eb.*",
        r"(?P<n>a)|(?P<n>web.*)",
    ] {
        let found = api.query(&format!("{{h=~ # comment\n`{pattern}`}}"), "1");
        assert_eq!(lines(&found), ["m{h=web-1.x} 1"], "{pattern}");
        assert!(
            lines(&api.query(&format!("m{{h!~`{pattern}`}}"), "1")).is_empty(),
            "{pattern}"
        );
    }

    for selector in ["{h!~''}", r"{h=~`\b.*`}", "m{or!~'a'}"] {
        assert_eq!(lines(&api.query(selector, "1")).len(), 1, "{selector}");
    }
    for selector in ["{h=~'.*'}", "{h!~'a'}", "{h=~'a|', g=''}"] {
        assert_error(
            &api.query(selector, "1"),
            400,
            "bad_data",
            "non-empty matcher",
        );
    }
    for selector in [
        "m{h=~}",
        "m{h=~a}",
        "m{h=~5, g='a'}",
        "m =~ 'a'",
        "m{smoothed='a'",
    ] {
        assert_error(&api.query(selector, "1"), 400, "bad_data", "parse error");
    }
}

#[test]
fn field_whose_type_has_changed_has_all_its_numbers_and_booleans() {
    const MONTH_S: u64 = 30 * 86_400;
    let sandbox = Sandbox::new();
    let (node, api) = start(&sandbox);
    let months = ["true", "3i", "\"text\"", "2.5", "false"];
    for (month, value) in (1..).zip(months) {
        node.client()
            .write("db", &format!("m f={value} {}000000000", month * MONTH_S));
    }
    node.client().write(
        "db",
        &format!("n f=true 1\nn f=\"text\" {MONTH_S}000000000"),
    );

    for place in ["memory", "files"] {
        let end = (5 * MONTH_S).to_string();
        let expected = "m_f{} 1@2592000 3@5184000 2.5@10368000 0@12960000";
        assert_eq!(lines(&api.query("m_f[1y]", &end)), [expected], "{place}");
        assert_eq!(lines(&api.query("n_f[1y]", &end)), ["n_f{} 1@0"], "{place}");
        assert_eq!(
            data(&api.get("label/__name__/values", &[])),
            json!(["m_f", "n_f"])
        );
        node.client().flush();
    }
}
