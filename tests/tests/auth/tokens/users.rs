//! Users, their roles, and logins for 1.x clients.

use process_tests::raw::RawConnection;
use process_tests::{Cluster, wait};
use serde_json::{Value, json};

use super::rights::all_access;
use super::{Caller, on_all, on_bucket, secured, set_up, succeeded, text};

const LOGINS: &str = "/private/legacy/authorizations";

/// Whether a name and a password let a 1.x client read and write the bucket `first`.
fn rights(operator: &Caller, login: &str) -> [bool; 2] {
    let caller = operator.with(login);
    let write = caller.send("POST", "/write?db=first", b"m v=1");
    [caller.query("first", "SELECT v FROM m"), write].map(|reply| succeeded(&reply))
}

#[track_caller]
fn call_logins(caller: &Caller, status: u16, method: &str, path: &str, body: &Value) -> Value {
    let reply = caller.send(
        method,
        &format!("{LOGINS}{path}"),
        body.to_string().as_bytes(),
    );
    assert_eq!(reply.status, status, "{method} {path}: {}", reply.text());
    serde_json::from_slice(&reply.body).unwrap_or_default()
}

/// Returns the login's path below [`LOGINS`].
pub(super) fn create_login(caller: &Caller, body: &Value, password: &str) -> String {
    let path = format!(
        "/{}",
        text(&call_logins(caller, 201, "POST", "", body)["id"])
    );
    call_logins(
        caller,
        204,
        "POST",
        &format!("{path}/password"),
        &json!({ "password": password }),
    );
    path
}

/// Returns the id of a new user with a role, which is `members` or `owners`.
fn create_user_with_role(operator: &Caller, name: &str, role: &str) -> String {
    let id = create_user(operator, name);
    let organization = text(&operator.get("orgs")["orgs"][0]["id"]);
    let path = format!("orgs/{organization}/{role}");
    operator.expect(201, "POST", &path, &json!({ "id": id }));
    id
}

fn first_bucket(operator: &Caller) -> String {
    text(&operator.get("buckets?name=first")["buckets"][0]["id"])
}

fn create_user(operator: &Caller, name: &str) -> String {
    let id = text(&operator.expect(201, "POST", "users", &json!({ "name": name }))["id"]);
    operator.expect(
        204,
        "POST",
        &format!("users/{id}/password"),
        &json!({ "password": "long-enough" }),
    );
    id
}

#[test]
fn roles_give_and_take_rights_and_nobody_gains_one() {
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);
    let organization = format!("orgs/{}", text(&operator.get("orgs")["orgs"][0]["id"]));
    let (root, otto) = (
        text(&operator.get("me")["id"]),
        create_user(&operator, "otto"),
    );
    operator.expect(422, "POST", "users", &json!({ "name": "otto" }));
    assert_eq!(operator.get("users?name=")["users"][1]["id"], otto.as_str());
    operator.expect(404, "GET", "users?name=nobody", &Value::Null);
    for (role, expected) in [("members", [true, false]), ("owners", [true, true])] {
        assert_eq!(rights(&operator, "otto:long-enough"), [false, false]);
        let path = format!("{organization}/{role}");
        operator.expect(201, "POST", &path, &json!({ "id": otto }));
        assert!(operator.get(&path).to_string().contains("otto"));
        assert_eq!(rights(&operator, "otto:long-enough"), expected, "{role}");

        let (manager, _) =
            operator.create_token(&[on_all("write", "users"), on_all("write", "orgs")]);
        manager.expect(403, "POST", &path, &json!({ "id": otto }));
        for user in [&root, &otto] {
            let password = json!({ "password": "taken-over" });
            manager.expect(403, "POST", &format!("users/{user}/password"), &password);
            manager.expect(403, "DELETE", &format!("users/{user}"), &Value::Null);
        }
        operator.delete(&format!("{path}/{otto}"));
    }
    let all_access = all_access(&operator);
    all_access.expect(401, "POST", "users", &json!({ "name": "eve" }));
    all_access.expect(
        403,
        "POST",
        &format!("users/{root}/password"),
        &json!({ "password": "taken-over" }),
    );
    operator.expect(422, "DELETE", &format!("users/{root}"), &Value::Null);
    operator.delete(&format!("users/{otto}"));
    assert_eq!(operator.get("users")["users"].as_array().unwrap().len(), 1);
}

#[test]
fn login_stays_apart_from_its_namesake_and_follows_its_status_and_its_owner() {
    let sandbox = secured();
    let (node, operator) = set_up(&sandbox);
    let bucket = text(&operator.get("buckets")["buckets"][0]["id"]);
    let body = json!({ "token": "root", "permissions": [on_bucket("read", &bucket)] });
    let path = create_login(&all_access(&operator), &body, "only-looks");
    call_logins(&operator, 422, "POST", "", &body);
    let broad = json!({ "token": "all", "permissions": [on_all("read", "buckets")] });
    call_logins(&operator, 400, "POST", "", &broad);
    for _ in 0..2 {
        assert_eq!(rights(&operator, "root:only-looks"), [true, false]);
        assert_eq!(rights(&operator, "root:password"), [true, true]);
    }
    assert_eq!(operator.get("users")["users"].as_array().unwrap().len(), 1);

    let (manager, _) =
        operator.create_token(&[on_all("write", "users"), on_all("write", "authorizations")]);
    call_logins(
        &manager,
        403,
        "POST",
        &format!("{path}/password"),
        &json!({ "password": "taken-over" }),
    );
    call_logins(
        &operator,
        200,
        "PATCH",
        &path,
        &json!({ "status": "inactive" }),
    );
    call_logins(
        &manager,
        403,
        "PATCH",
        &path,
        &json!({ "status": "active" }),
    );
    drop(node);
    let node = sandbox.start();
    let operator = Caller::new(node.client(), super::OPERATOR);
    assert_eq!(
        operator
            .with("root:only-looks")
            .query("first", "SHOW DATABASES")
            .status,
        401
    );
    call_logins(
        &operator,
        200,
        "PATCH",
        &path,
        &json!({ "status": "active" }),
    );
    assert_eq!(rights(&operator, "root:only-looks"), [true, false]);

    let otto = create_user(&operator, "otto");
    let body =
        json!({ "token": "scale", "userID": otto, "permissions": [on_bucket("write", &bucket)] });
    create_login(&operator, &body, "weighs-sacks");
    assert_eq!(rights(&operator, "scale:weighs-sacks"), [false, true]);
    operator.run("", "DROP USER otto");
    assert_eq!(rights(&operator, "scale:weighs-sacks"), [false, false]);
}

#[test]
fn login_and_its_status_reach_every_node() {
    let mut cluster = Cluster::new(2);
    cluster.set("auth", "enabled", "true");
    cluster.set("cluster", "secret", "\"what-both-nodes-share\"");
    cluster.nodes[0].start();
    cluster.nodes[1].start();
    let operators = [0, 1].map(|index| Caller::new(cluster.client(index), super::OPERATOR));
    wait::until("both nodes are set up", || {
        operators[0].api("POST", "setup", &super::setup_body());
        let mut statuses = operators.iter().map(|it| it.write("first", "m v=1").status);
        statuses.all(|status| status == 204).then_some(())
    });
    let bucket = text(&operators[0].get("buckets")["buckets"][0]["id"]);
    for (index, name) in ["root", "scale"].into_iter().enumerate() {
        let (here, there) = (&operators[index], &operators[1 - index]);
        let body = json!({ "token": name, "permissions": [on_bucket("write", &bucket)] });
        let (path, login) = (
            create_login(here, &body, "weighs-sacks"),
            format!("{name}:weighs-sacks"),
        );
        wait::until("the login works", || rights(there, &login)[1].then_some(()));
        if name == "scale" {
            create_user(there, name);
            assert_eq!(rights(here, &login), [false, true]);
        }
        call_logins(here, 200, "PATCH", &path, &json!({ "status": "inactive" }));
        assert_eq!(rights(there, &login), [false, false]);
    }
}

#[test]
fn revoke_fails_exactly_if_a_role_or_a_bucket_permission_still_gives_the_right() {
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);
    operator.create_bucket("other");
    let otto = create_user_with_role(&operator, "otto", "members");
    let body =
        json!({ "token": "scale", "permissions": [on_bucket("write", &first_bucket(&operator))] });
    let login = create_login(&operator, &body, "weighs-sacks");
    let remove_role = format!("hyperbytedb influx org members remove --member {otto}");
    let delete_login = format!("hyperbytedb influx v1 auth delete --id {}", &login[1..]);
    let result = |statement: &str| operator.query("", statement).json()["results"][0].take();

    operator.run("", "GRANT ALL ON first TO otto");
    for (statement, remedy) in [
        ("REVOKE ALL ON first FROM otto", Some(&remove_role)),
        ("REVOKE READ ON other FROM otto", Some(&remove_role)),
        ("REVOKE WRITE ON other FROM otto", None),
        ("REVOKE ALL PRIVILEGES FROM otto", None),
        ("REVOKE WRITE ON first FROM scale", Some(&delete_login)),
        ("REVOKE READ ON first FROM scale", None),
        ("REVOKE ALL ON other FROM scale", None),
        ("REVOKE ALL ON first FROM root", None),
    ] {
        let error = result(statement)["error"].take();
        match remedy {
            Some(remedy) => assert!(text(&error).contains(remedy), "{statement}: {error}"),
            None => assert_eq!(error, Value::Null, "{statement}"),
        }
    }
    let script = "GRANT ALL PRIVILEGES TO otto; REVOKE ALL ON first FROM otto; REVOKE ALL PRIVILEGES FROM otto";
    let results = operator.query("", script).json()["results"].take();
    assert!(text(&results[1]["error"]).contains(&remove_role));
    assert_eq!(results[2]["error"], Value::Null);
    // The statements have still removed the privileges.
    assert_eq!(rights(&operator, "otto:long-enough"), [true, false]);

    for (user, remedy) in [("otto", &remove_role), ("scale", &delete_login)] {
        let grants = result(&format!("SHOW GRANTS FOR {user}"));
        let rows = json!([["first", "NO PRIVILEGES"], ["other", "NO PRIVILEGES"]]);
        assert_eq!(grants["series"][0]["values"], rows);
        assert!(
            text(&grants["messages"][0]["text"]).contains(remedy),
            "{grants}"
        );
    }
    assert_eq!(result("SHOW GRANTS FOR root")["messages"], Value::Null);
}

#[test]
fn pair_of_a_user_and_a_login_has_the_rights_of_exactly_those_that_it_matches() {
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);
    let otto = create_user_with_role(&operator, "otto", "members");
    let body =
        json!({ "token": "otto", "permissions": [on_bucket("write", &first_bucket(&operator))] });
    let login = create_login(&operator, &body, "weighs-sacks");
    let check = |expected: [[bool; 2]; 2]| {
        // The second round finds the checks cached.
        for _ in 0..2 {
            let pairs = ["otto:long-enough", "otto:weighs-sacks"];
            assert_eq!(pairs.map(|pair| rights(&operator, pair)), expected);
        }
    };
    let set_login_password = |password: &str| {
        let body = json!({ "password": password });
        call_logins(&operator, 204, "POST", &format!("{login}/password"), &body);
    };
    check([[true, false], [false, true]]);

    set_login_password("long-enough");
    check([[true, true], [false, false]]);
    for (status, writes) in [("inactive", false), ("active", true)] {
        call_logins(
            &operator,
            200,
            "PATCH",
            &login,
            &json!({ "status": status }),
        );
        check([[true, writes], [false, false]]);
    }
    set_login_password("weighs-sacks");
    check([[true, false], [false, true]]);

    operator.run("", "SET PASSWORD FOR otto = 'weighs-sacks'");
    check([[false, false], [true, true]]);
    operator.delete(&format!("users/{otto}"));
    check([[false, false], [false, true]]);
}

#[test]
fn user_can_take_the_name_of_a_login_which_keeps_its_id_and_its_rights() {
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);
    let permissions = [on_bucket("write", &first_bucket(&operator))];
    let names = ["by_route", "by_statement"];
    let logins = names.map(|name| {
        let body = json!({ "token": name, "permissions": permissions });
        create_login(&operator, &body, "weighs-sacks")
    });

    let manages_users = json!({ "action": "write", "resource": { "type": "users" } });
    let (weak, _) = operator.create_token(&[manages_users]);
    let reply = weak.send("POST", "/api/v2/users", br#"{"name": "by_route"}"#);
    assert!(matches!(reply.status, 401 | 403), "{}", reply.text());
    // A script that is run again changes nothing.
    operator.run("", "CREATE USER by_statement WITH PASSWORD 'weighs-sacks'");
    assert!(!operator.query("", "SHOW USERS").text().contains("@1"));

    create_user_with_role(&operator, "by_route", "members");
    let grant = "GRANT READ ON first TO by_statement";
    let create = "CREATE USER by_statement WITH PASSWORD 'long-enough'";
    let refusal = operator.query("", &format!("{grant}; {create}")).text();
    assert!(refusal.contains("revoke them first"), "{refusal}");
    operator.run(
        "",
        &format!("REVOKE READ ON first FROM by_statement; {create}; {grant}"),
    );

    let list = call_logins(&operator, 200, "GET", "", &json!({}));
    assert_eq!(list["authorizations"].as_array().unwrap().len(), 2);
    for (name, login) in names.into_iter().zip(logins) {
        let both = || {
            ["long-enough", "weighs-sacks"]
                .map(|password| rights(&operator, &format!("{name}:{password}")))
        };
        assert_eq!(both(), [[true, false], [false, true]], "{name}");
        let changed = operator.query("", &format!("SET PASSWORD FOR {name} = 'long-enough'"));
        assert!(
            changed.text().contains("influx v1 auth delete"),
            "{}",
            changed.text()
        );
        call_logins(&operator, 204, "DELETE", &login, &json!({}));
        assert_eq!(both(), [[true, false], [false, false]], "{name}");
    }
}

#[test]
fn owner_manages_only_its_own_tokens_which_end_with_its_role() {
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);
    let organization = text(&operator.get("orgs")["orgs"][0]["id"]);
    let otto = create_user_with_role(&operator, "otto", "owners");
    create_user_with_role(&operator, "mia", "members");
    let owner = operator.with("otto:long-enough");
    let writing = [on_bucket("write", &first_bucket(&operator))];
    let manages_tokens = json!({ "action": "write", "resource": { "type": "authorizations", "orgID": organization } });
    let (token, path) = owner.create_token(&[writing[0].clone(), manages_tokens]);
    assert_eq!(token.write("first", "m v=1").status, 204);
    let listed = owner.get("authorizations")["authorizations"].take();
    assert_eq!(listed.as_array().unwrap().len(), 1);
    assert_eq!(listed[0]["user"], "otto");

    let own_user = json!({ "action": "write", "resource": { "type": "users", "id": otto } });
    for (caller, status, body) in [
        (&owner, 403, json!({ "permissions": [own_user] })),
        (
            &owner,
            403,
            json!({ "permissions": [on_all("read", "users")] }),
        ),
        (
            &owner,
            401,
            json!({ "permissions": writing, "user": "root" }),
        ),
        (&token, 401, json!({ "permissions": writing })),
        (
            &operator.with("mia:long-enough"),
            401,
            json!({ "permissions": writing }),
        ),
    ] {
        caller.expect(status, "POST", "authorizations", &body);
    }
    let (_, foreign) = operator.create_token(&writing);
    for method in ["GET", "PATCH", "DELETE"] {
        owner.expect(401, method, &foreign, &json!({}));
    }

    // A token that an admin has given would outlast the role, so the owner may end it but not revive it.
    let given = json!({ "permissions": writing, "user": "otto", "status": "inactive" });
    let given = operator.expect(201, "POST", "authorizations", &given);
    let given = format!("authorizations/{}", text(&given["id"]));
    owner.expect(401, "PATCH", &given, &json!({ "status": "active" }));
    owner.delete(&given);
    for status in ["inactive", "active"] {
        owner.expect(200, "PATCH", &path, &json!({ "status": status }));
    }
    operator.delete(&format!("orgs/{organization}/owners/{otto}"));
    assert_eq!(token.write("first", "m v=1").status, 403);
}

#[test]
fn only_a_user_who_gives_the_current_password_can_change_it() {
    let sandbox = secured();
    let (_node, operator) = set_up(&sandbox);
    create_user_with_role(&operator, "otto", "members");
    let permissions = [on_bucket("write", &first_bucket(&operator))];
    for name in ["otto", "scale"] {
        let body = json!({ "token": name, "permissions": permissions });
        create_login(&operator, &body, "weighs-sacks");
    }
    let body = json!({ "user": "otto", "permissions": [on_all("write", "users")] });
    let token = text(&operator.expect(201, "POST", "authorizations", &body)["token"]);
    let body = json!({ "password": "taken-over" });

    // The parameters decide who the sender is, so that the header reaches the handler unchecked.
    for (credentials, parameters) in [
        (super::OPERATOR, ""),
        (&token, ""),
        (&format!("otto:{token}"), ""),
        ("otto:weighs-sacks", ""),
        ("otto@1:weighs-sacks", ""),
        ("scale:weighs-sacks", ""),
        ("otto:a-wrong-guess", "?u=otto&p=long-enough"),
        ("root:long-enough", "?u=otto&p=long-enough"),
        ("root:password", "?u=otto&p=long-enough"),
    ] {
        let path = format!("me/password{parameters}");
        operator.with(credentials).expect(401, "PUT", &path, &body);
    }
    let otto = operator.with("otto:long-enough");
    let cookie = otto
        .api("POST", "signin", &Value::Null)
        .header("Set-Cookie")
        .to_string();
    let session = |method, path, body: &str| {
        let headers = [("Cookie", cookie.split(';').next().unwrap())];
        operator
            .client
            .send(method, path, &headers, body)
            .unwrap()
            .status
    };
    assert_eq!(
        session("PUT", "/api/v2/me/password", &body.to_string()),
        401
    );
    assert_eq!(session("GET", "/api/v2/me", ""), 200);
    assert_eq!(
        otto.query("", "SET PASSWORD FOR otto = 'taken-over'")
            .status,
        403
    );

    otto.expect(400, "PUT", "me/password", &json!({ "password": "short" }));
    otto.expect(
        204,
        "PUT",
        "me/password",
        &json!({ "password": "my-own-choice" }),
    );
    assert_eq!(session("GET", "/api/v2/me", ""), 401);
    for (pair, expected) in [
        ("otto:long-enough", [false, false]),
        ("otto:my-own-choice", [true, false]),
        ("otto:weighs-sacks", [false, true]),
        ("scale:weighs-sacks", [false, true]),
        ("root:password", [true, true]),
    ] {
        assert_eq!(rights(&operator, pair), expected, "{pair}");
    }
}

#[test]
fn agents_that_share_a_password_are_all_served_after_a_restart() {
    /// More than the checks that may be pending.
    const AGENTS: usize = 300;
    let sandbox = secured();
    let (node, operator) = set_up(&sandbox);
    let permissions = [on_bucket("write", &first_bucket(&operator))];
    create_user_with_role(&operator, "otto", "owners");
    create_login(
        &operator,
        &json!({ "token": "otto", "permissions": permissions }),
        "weighs-sacks",
    );
    node.stop();

    // The login's password first fails the check for the user of the same name.
    let node = sandbox.start();
    for credentials in ["u=root&p=password", "u=otto&p=weighs-sacks"] {
        let target = format!("/write?db=first&{credentials}");
        let mut agents: Vec<_> = (0..AGENTS)
            .map(|_| RawConnection::connect(node.address()).unwrap())
            .collect();

        // The node finds all requests at once.
        node.frozen(|| {
            for agent in &mut agents {
                agent.send_request("POST", &target, "m v=1").unwrap();
            }
        });
        for agent in &mut agents {
            assert_eq!(agent.read_reply().unwrap().status, 204, "{credentials}");
        }
    }
}
