//! Checks what the chart makes of its values, without running pods.

use std::fs;

use process_tests::compose::yaml_to_json;
use process_tests::{environment, tools, wait};
use serde_json::{Value, json};

use super::control_plane::{
    ControlPlane, NAME, NAMESPACE, TIMEOUT, chart, isolate, items, program, text,
};
use super::kubelet::time_to_become_ready;

/// Values for `helm --set`, and a part of the error that they must cause.
const INVALID_VALUES: [(&str, &str); 32] = [
    ("replicaCount=3", "replicaCount"),
    ("backup.retention=3", "retention"),
    ("resources.limit.memory=1Gi", "limit"),
    ("replicas=0", "replicas"),
    ("replicas=3", "enabled"),
    ("cluster.existingSecret=a", "enabled"),
    ("auth.enabled=false,auth.existingSecret=a", "enabled"),
    ("auth.adminUser=", "adminUser"),
    ("tls.enabled=true", "existingSecret"),
    ("tls.existingSecret=a", "enabled"),
    ("s3.enabled=true", "bucket"),
    ("s3.bucket=a", "enabled"),
    ("backup.enabled=true", "existingClaim"),
    ("restore.enabled=true", "s3Url"),
    (
        "backup.existingClaim=a,backup.s3Url=s3://b",
        "existingClaim",
    ),
    (
        "backup.enabled=true,backup.s3Url=s3://b,backup.node=2",
        "backup.node is 2",
    ),
    (
        "listeners.udp[0].port=8089,listeners.collectd[0].port=8089",
        "8089/UDP",
    ),
    ("listeners.graphite[0].port=8087", "8087/TCP"),
    ("config.server.port=1", "use service.port"),
    (
        "config.storage.s3.secret_access_key=a",
        "use s3.existingSecret",
    ),
    (
        "extraEnv[0].name=HYPERBYTEDB__AUTH__ENABLED",
        "use auth.enabled",
    ),
    (
        "extraEnv[0].name=INFLUXDB_HTTP_AUTH_ENABLED",
        "use auth.enabled",
    ),
    ("extraEnv[0].name=INFLUXDB_ADMIN_USER", "use auth.adminUser"),
    (
        "extraEnv[0].name=INFLUXDB_ADMIN_PASSWORD",
        "use auth.existingSecret",
    ),
    ("extraEnv[0].name=INFLUXDB_HTTP_HTTPS_ENABLED", "use tls"),
    ("extraEnv[0].name=INFLUXDB_DATA_DIR", "the pod's volume"),
    ("extraEnv[0].name=INFLUXDB_UDP_0_ENABLED", "use listeners"),
    ("restore.manifest=a", "without restore.enabled"),
    ("backup.existingClaim=a", "without backup.enabled"),
    ("backup.s3Url=s3://b", "without backup.enabled"),
    (
        "serviceMonitor.enabled=true,config.metrics.require_auth=true",
        "basicAuthSecret",
    ),
    ("fullnameOverride=a.b", "fullnameOverride"),
];

/// Text that means something in YAML, TOML, a template, a shell or a pod's variables.
const SPECIAL_TEXTS: [&str; 10] = [
    "\"\n[auth]\nenabled = false\n#",
    "a\n---\nkind: Secret",
    "{{ fail \"x\" }}",
    "$(HOME) $$ `id` ${x}; '",
    "\\u0041 \\ %s <a&b>",
    "\t\r\u{1}\u{7f}\u{85}\u{2028}\u{1f600}é",
    " a: b # c ",
    "007",
    "true",
    "null",
];

#[test]
#[ignore = "needs Helm: make helm"]
fn unknown_and_contradictory_values_are_refused() {
    let home = tempfile::tempdir().unwrap();
    for (values, expected) in INVALID_VALUES {
        let mut helm = environment::command(program("helm"));
        isolate(&mut helm, home.path());
        helm.args(["template", "db", "--set", values]).arg(chart());
        let output = helm.output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success(), "{values} is accepted");
        assert!(error.contains(expected), "{values}: {error}");
    }
}

#[test]
#[ignore = "needs Helm: make helm"]
fn service_keeps_a_client_on_one_node_unless_that_is_turned_off() {
    let home = tempfile::tempdir().unwrap();
    for (values, expected) in [
        ("replicas=1", "sessionAffinity: ClientIP"),
        ("service.sessionAffinity=None", "sessionAffinity: None"),
    ] {
        let mut helm = environment::command(program("helm"));
        isolate(&mut helm, home.path());
        let manifests = tools::run(helm.args(["template", "db", "--set", values]).arg(chart()));
        assert!(manifests.contains(expected), "{values}: {manifests}");
    }
}

/// Kubernetes 1.30 to 1.33 ignore the `minReadySeconds` of a parallel StatefulSet, but all versions wait for readiness.
#[test]
#[ignore = "needs Helm: make helm"]
fn restarted_member_is_ready_only_after_min_ready_seconds() {
    let home = tempfile::tempdir().unwrap();
    for (replicas, seconds, expected) in [(3, 15, 15), (3, 16, 20), (3, 0, 0), (1, 15, 0)] {
        let values =
            format!("replicas={replicas},cluster.enabled=true,cluster.minReadySeconds={seconds}");
        let mut helm = environment::command(program("helm"));
        isolate(&mut helm, home.path());
        helm.args([
            "template",
            "db",
            "--show-only",
            "templates/statefulset.yaml",
        ]);
        let set = yaml_to_json(&tools::run(helm.args(["--set", &values]).arg(chart())));
        let probe = &set["spec"]["template"]["spec"]["containers"][0]["readinessProbe"];
        assert_eq!(time_to_become_ready(probe).as_secs(), expected, "{values}");
    }
}

/// The release's `node.toml` as JSON, after checking that a node accepts it.
fn node_settings(plane: &ControlPlane) -> Value {
    let config_map = plane
        .get(&format!("{NAMESPACE}/configmaps/{NAME}"))
        .unwrap();
    let path = plane.path().join("node.toml");
    fs::write(&path, text(&config_map["data"]["node.toml"])).unwrap();
    let mut show = environment::command(process_tests::binary::hyperbytedb());
    show.args(["config", "show", "--config"]).arg(&path);
    tools::run(show.env("HYPERBYTEDB__CLUSTER__SECRET", "secret"));
    toml::from_str(&fs::read_to_string(path).unwrap()).unwrap()
}

/// Waits until the controller has created the pods, which it can only do if they pass the Pod Security check.
fn admitted_pods(plane: &ControlPlane, count: usize) -> Value {
    wait::until_within("the pods", TIMEOUT, || {
        let pods = plane.get(&format!("{NAMESPACE}/pods"))?["items"].take();
        (items(&pods).count() == count).then_some(pods)
    })
}

fn every_option() -> Value {
    json!({
        "replicas": 5,
        "image": {"repository": "example.test:5000/db/hyperbytedb", "tag": "1.0", "pullPolicy": "Always"},
        "imagePullSecrets": [{"name": "pull"}],
        "cluster": {"enabled": true},
        "s3": {"enabled": true, "bucket": "files", "region": "test"},
        "listeners": {
            "udp": [{"port": 8089}, {"port": 8090, "database": "second", "batch_size": 1_000_000}],
            "graphite": [{"port": 2003}, {"port": 2003, "protocol": "udp"}],
            "collectd": [{"port": 25826, "typesdb": "/etc/collectd/types.db"}],
            "clickhouse": {"enabled": true, "port": 9123},
        },
        "config": {
            "server": {"max_body_size_bytes": 50_000_000, "allowed_origins": ["https://example.test"]},
            "storage": {"s3": {"addressing": "path"}},
            "metrics": {"require_auth": true},
            "logging": {"otlp_sample_ratio": 1.0},
        },
        "service": {"type": "NodePort", "port": 80, "annotations": {"a": "1"}},
        "backup": {"enabled": true, "existingClaim": "backups", "timeZone": "Europe/Oslo", "node": 5},
        "serviceMonitor": {"enabled": true, "basicAuthSecret": "metrics", "labels": {"release": "1"}},
        "serviceAccountName": "default",
        "nodeSelector": {"disk": "ssd"},
        "tolerations": [{"operator": "Exists"}],
        "podLabels": {"team": "1"},
        "priorityClassName": "system-cluster-critical",
        "affinity": {"nodeAffinity": {}},
        "topologySpreadConstraints": [{"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "ScheduleAnyway"}],
        "extraEnv": [{"name": "HYPERBYTEDB__AUTH__JWT_SECRET", "valueFrom": {"secretKeyRef": {"name": "a", "key": "b"}}}],
        "extraVolumes": [{"name": "collectd", "configMap": {"name": "collectd"}}],
        "extraVolumeMounts": [{"name": "collectd", "mountPath": "/etc/collectd"}],
    })
}

fn check_generated_secrets_are_stable(plane: &ControlPlane, values: &Value) {
    let secrets = || {
        [("admin", "password"), ("cluster", "secret")]
            .map(|(name, key)| plane.secret_value(&format!("{NAME}-{name}"), key))
    };
    let before = secrets();
    assert_ne!(before[0], before[1]);
    plane.release(values, &[]);
    assert_eq!(secrets(), before);
    tools::run(plane.command("helm").args(["uninstall", "db"]));
    plane.release(values, &[]);
    assert_eq!(secrets(), before);
}

fn check_text_stays_text(plane: &ControlPlane) {
    let listeners = (8090..).zip(SPECIAL_TEXTS);
    let listeners: Vec<Value> = listeners
        .map(|(port, text)| json!({"port": port, "database": text}))
        .collect();
    let all = SPECIAL_TEXTS.concat();
    // Helm cannot send control characters to the API server, except escaped in a TOML file.
    let printable = all.replace(char::is_control, "");
    plane.release(
        &json!({
            "listeners": {"udp": listeners},
            "config": {"subscriptions": {"ca_path": all}},
            "podAnnotations": {"note": printable},
            "backup": {"enabled": true, "s3Url": format!("s3://bucket/{printable}")},
        }),
        &[],
    );
    let settings = node_settings(plane);
    let databases: Vec<&str> = items(&settings["udp"])
        .map(|udp| text(&udp["database"]))
        .collect();
    assert_eq!(databases, SPECIAL_TEXTS);
    assert_eq!(settings["subscriptions"]["ca_path"], all);
    let get = |group: &str, object: &str| {
        plane
            .get(&format!("/apis/{group}/v1/namespaces/default/{object}"))
            .unwrap()
    };
    let set = get("apps", &format!("statefulsets/{NAME}"));
    assert_eq!(
        set["spec"]["template"]["metadata"]["annotations"]["note"],
        printable
    );
    let job = get("batch", &format!("cronjobs/{NAME}-backup"));
    let pod = &job["spec"]["jobTemplate"]["spec"]["template"]["spec"];
    let destination = format!("--to=s3://bucket/{}", printable.replace('$', "$$"));
    assert!(
        items(&pod["containers"][0]["args"]).any(|word| *word == destination),
        "{pod}"
    );
}

#[test]
#[ignore = "needs Helm and Kubernetes: make helm"]
fn api_server_accepts_upgrades_between_value_sets() {
    let plane = ControlPlane::start();
    let mut privileged = plane.command("kubectl");
    let refusal = privileged
        .args(["run", "root", "--image=none"])
        .output()
        .unwrap();
    assert!(String::from_utf8_lossy(&refusal.stderr).contains("PodSecurity \"restricted"));

    plane.release(&json!({"auth": {"enabled": false}}), &[]);
    assert_eq!(node_settings(&plane)["auth"]["enabled"], false);
    admitted_pods(&plane, 1);

    let mut values = every_option();
    plane.release(&values, &[]);
    let settings = node_settings(&plane);
    assert_eq!(settings["server"]["max_body_size_bytes"], 50_000_000);
    assert_eq!(settings["udp"][1]["bind_address"], "0.0.0.0:8090");
    assert_eq!(
        admitted_pods(&plane, 5)[4]["spec"]["nodeSelector"]["disk"],
        "ssd"
    );

    values["bindAddress"] = "::".into();
    plane.release(&values, &[]);
    let settings = node_settings(&plane);
    assert_eq!(settings["server"]["bind_address"], "::");
    assert_eq!(settings["udp"][1]["bind_address"], "[::]:8090");

    values["tls"] = json!({"enabled": true, "existingSecret": "tls"});
    check_generated_secrets_are_stable(&plane, &values);
    check_text_stays_text(&plane);
}
