//! Who may see and change dashboards.

use process_tests::client::url_encode;
use process_tests::{Node, Sandbox};
use serde_json::{Value, json};

use super::{Api, DASHBOARDS, IMPORT, path, resource, text};

const OPERATOR: &str = "Token operator-token";

/// A node with authentication, and the id of its organization.
fn start(sandbox: &Sandbox) -> (Node, String) {
    let node = sandbox.start();
    let setup = json!({"username": "root", "password": "long-enough", "org": "home", "bucket": "d", "token": "operator-token"});
    let response = Api(node.client(), "").expect(201, "POST", "/api/v2/setup", &setup);
    (node, text(&response["org"]["id"]).to_string())
}

fn secured() -> Sandbox {
    Sandbox::new().with("auth", "enabled", "true")
}

/// The header of a new token that may do these things with a resource.
fn token(operator: Api<'_>, actions: &[&str], resource: Value) -> String {
    let permissions: Vec<Value> = actions
        .iter()
        .map(|action| json!({"action": action, "resource": resource}))
        .collect();
    let created = operator.expect(
        201,
        "POST",
        "/api/v2/authorizations",
        &json!({"permissions": permissions}),
    );
    format!("Token {}", text(&created["token"]))
}

/// The response to statements of InfluxQL.
fn query(api: Api<'_>, statements: &str) -> String {
    let target = format!("/query?q={}", url_encode(statements));
    api.send("POST", &target, &Value::Null).text()
}

/// Whether a client may read a dashboard, change it, and create others. The routes for each of these must agree.
#[track_caller]
fn rights(api: Api<'_>, dashboard: &Value) -> [bool; 3] {
    let path = path(dashboard);
    let is_allowed = |method, target: &str, body: &Value| {
        let status = api.send(method, target, body).status;
        assert!(
            [200, 201, 401, 409].contains(&status),
            "{method} {target}: {status}"
        );
        status != 401
    };

    let may_read = is_allowed("GET", &path, &Value::Null);
    assert_eq!(
        is_allowed("GET", &format!("{path}/template"), &Value::Null),
        may_read
    );
    assert_eq!(
        api.list("").iter().any(|it| it["id"] == dashboard["id"]),
        may_read
    );

    let may_change = is_allowed("PUT", &path, &json!({"revision": "stale"}));
    if !may_change {
        api.expect(401, "DELETE", &path, &Value::Null);
    }

    let new = json!({"name": "new"});
    let may_create = is_allowed("POST", DASHBOARDS, &new);
    assert_eq!(
        is_allowed(
            "PUT",
            &format!("{DASHBOARDS}/00000000000000ee/migrated"),
            &new
        ),
        may_create
    );
    assert_eq!(
        is_allowed("POST", IMPORT, &resource("Dashboard", new)),
        may_create
    );
    assert_eq!(
        api.get("/api/v1/session")["dashboards"]["write"],
        may_create
    );
    [may_read, may_change, may_create]
}

#[test]
fn token_needs_the_permission_for_dashboards_and_no_other_to_store_the_first_one() {
    let sandbox = secured();
    let (node, organization) = start(&sandbox);
    let operator = Api(node.client(), OPERATOR);
    let all = json!({"type": "dashboards", "orgID": organization});
    let editor = token(operator, &["read", "write"], all.clone());
    let [own, other] = ["own", "other"].map(|name| Api(node.client(), &editor).create(name));
    let reader = token(operator, &["read"], all);
    let narrow = token(
        operator,
        &["read", "write"],
        json!({"type": "dashboards", "id": own["id"]}),
    );

    assert_eq!(rights(Api(node.client(), &editor), &own), [true; 3]);
    assert_eq!(
        rights(Api(node.client(), &reader), &own),
        [true, false, false]
    );
    assert_eq!(
        rights(Api(node.client(), &narrow), &own),
        [true, true, false]
    );
    assert_eq!(rights(Api(node.client(), &narrow), &other), [false; 3]);

    // The console offers its page and its edits by these members.
    let narrow = Api(node.client(), &narrow);
    assert_eq!(narrow.get("/api/v1/session")["dashboards"]["read"], true);
    assert_eq!(narrow.list("")[0]["canWrite"], true);
    assert_eq!(Api(node.client(), &reader).list("")[0]["canWrite"], false);
}

#[test]
fn token_for_buckets_reaches_the_dashboards_neither_through_their_routes_nor_as_points() {
    let sandbox = secured();
    let (node, organization) = start(&sandbox);
    let operator = Api(node.client(), OPERATOR);
    let dashboard = operator.create("Payroll");
    let bucket =
        operator.get("/api/v2/buckets?name=_dashboards/autogen")["buckets"][0]["id"].take();
    let select = "SELECT * FROM _dashboards..dashboard";
    let flux =
        json!({"query": "from(bucket: \"_dashboards\") |> range(start: 0, stop: 2200-01-01)"});
    assert!(query(operator, select).contains("Payroll"));
    assert!(
        operator
            .send("POST", "/api/v2/query", &flux)
            .text()
            .contains("Payroll")
    );

    for resource in [
        json!({"type": "buckets", "orgID": organization}),
        json!({"type": "buckets", "id": bucket}),
    ] {
        let header = token(operator, &["read", "write"], resource);
        let api = Api(node.client(), &header);
        assert_eq!(rights(api, &dashboard), [false; 3]);

        assert!(!query(api, select).contains("Payroll"));
        assert!(!query(api, "SHOW DATABASES").contains("_dashboards"));
        assert!(
            !api.send("POST", "/api/v2/query", &flux)
                .text()
                .contains("Payroll")
        );
        assert!(
            api.send(
                "POST",
                "/write?db=_dashboards",
                &json!("dashboard json=\"x\"")
            )
            .status
                >= 400
        );
        let bucket_path = format!("/api/v2/buckets/{}", text(&bucket));
        api.expect(401, "PATCH", &bucket_path, &json!({"name": "mine"}));
        api.expect(401, "DELETE", &bucket_path, &Value::Null);
    }
    assert_eq!(operator.names(), ["Payroll"]);
}

#[test]
fn lists_of_buckets_and_mappings_leave_out_the_database_of_the_dashboards() {
    let sandbox = secured();
    let (node, _) = start(&sandbox);
    let operator = Api(node.client(), OPERATOR);
    let lists = || {
        [
            operator.send("GET", "/api/v2/buckets", &Value::Null),
            Api(node.client(), "Token root:long-enough").send(
                "GET",
                "/api/v2/buckets",
                &Value::Null,
            ),
            operator.send("GET", "/api/v2/dbrps", &Value::Null),
            operator.send("POST", "/api/v2/query", &json!({"query": "buckets()"})),
        ]
        .map(|reply| (reply.status, reply.text()))
    };
    let before = lists();
    assert!(
        before.iter().all(|(status, _)| *status == 200),
        "{before:?}"
    );

    operator.create("first");

    assert_eq!(lists(), before);
}

#[test]
fn user_gets_dashboards_through_a_role_or_a_privilege_on_their_database() {
    let sandbox = secured();
    let (node, organization) = start(&sandbox);
    let operator = Api(node.client(), OPERATOR);
    let dashboard = operator.create("Plant");
    query(
        operator,
        "CREATE USER ida WITH PASSWORD 'long-enough'; GRANT ALL ON d TO ida",
    );
    let user = json!({"id": operator.get("/api/v2/users?name=ida")["users"][0]["id"]});
    let rights_of_user = || rights(Api(node.client(), "Token ida:long-enough"), &dashboard);
    assert_eq!(rights_of_user(), [false; 3]);

    for (statement, expected) in [
        ("GRANT READ ON _dashboards TO ida", [true, false, false]),
        ("GRANT ALL ON _dashboards TO ida", [true; 3]),
        ("REVOKE ALL ON _dashboards FROM ida", [false; 3]),
    ] {
        query(operator, statement);
        assert_eq!(rights_of_user(), expected, "{statement}");
    }

    for (role, expected) in [("members", [true, false, false]), ("owners", [true; 3])] {
        let holders = format!("/api/v2/orgs/{organization}/{role}");
        operator.expect(201, "POST", &holders, &user);
        assert_eq!(rights_of_user(), expected, "{role}");

        operator.expect(
            204,
            "DELETE",
            &format!("{holders}/{}", text(&user["id"])),
            &Value::Null,
        );
        assert_eq!(rights_of_user(), [false; 3]);
    }
}

#[test]
fn stored_variables_need_the_rights_on_all_dashboards() {
    let sandbox = secured();
    let (node, _) = start(&sandbox);
    let operator = Api(node.client(), OPERATOR);
    let variable = json!({"name": "site", "type": "constant", "values": ["north"]});
    let template = resource("Variable", variable.clone());
    operator.expect(200, "POST", IMPORT, &template);
    let one_dashboard = json!({"type": "dashboards", "id": operator.create("first")["id"]});

    for (actions, scope, expected) in [
        (
            &["read"][..],
            json!({"type": "dashboards"}),
            json!([variable]),
        ),
        (&["read", "write"], one_dashboard, json!([])),
        (&["read", "write"], json!({"type": "buckets"}), json!([])),
    ] {
        let header = token(operator, actions, scope);
        let api = Api(node.client(), &header);

        assert_eq!(
            api.get("/api/v2/dashboards/variables")["variables"],
            expected
        );
        api.expect(401, "POST", IMPORT, &template);
    }
}
