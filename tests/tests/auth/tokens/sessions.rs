//! Signing in with a cookie.

use super::{Caller, OPERATOR, secured, set_up, text};

fn sign_in(caller: &Caller) -> String {
    let reply = caller.send("POST", "/api/v2/signin", &[]);
    assert_eq!(reply.status, 204, "{}", reply.text());
    let cookie = reply.header("Set-Cookie");
    assert!(
        cookie.contains("HttpOnly") && cookie.contains("SameSite=Strict"),
        "{cookie}"
    );
    // The Python client sends the attributes back too.
    cookie.to_string()
}

#[test]
fn session_has_the_users_current_rights_until_sign_out_or_a_new_password() {
    let sandbox = secured();
    let (node, operator) = set_up(&sandbox);
    operator.run(
        "",
        "CREATE USER ann WITH PASSWORD 'pw'; GRANT ALL ON first TO ann",
    );
    let id = text(&operator.get("buckets?name=first")["buckets"][0]["id"]);
    let status = |headers: &[(&str, &str)], method: &str, target: &str| {
        let reply = node.client().send(method, target, headers, "m v=1u");
        reply.unwrap().status
    };
    let write = |cookie: &str| status(&[("Cookie", cookie)], "POST", "/api/v2/write?bucket=first");
    let ann = operator.with("ann:pw");
    let [first, second] = [(); 2].map(|()| sign_in(&ann));
    assert_eq!(write(&first), 204);
    let (name, key) = first.split(';').next().unwrap().split_once('=').unwrap();
    assert_eq!(write(&format!("{name}=\"{key}\"")), 204);
    assert_eq!(write(&format!("{name}=\"{key}")), 401);
    let cookie = [("Cookie", first.as_str())];
    assert_eq!(
        status(&cookie, "DELETE", &format!("/api/v2/buckets/{id}")),
        401
    );
    assert_eq!(status(&cookie, "POST", "/api/v2/write?bucket=missing"), 403);
    assert_eq!(status(&cookie, "POST", "/write?db=first"), 401);
    let from_page = [cookie[0], ("Origin", "http://127.0.0.1:3000")];
    assert_eq!(
        status(&from_page, "POST", "/api/v2/write?bucket=first"),
        401
    );

    assert_eq!(status(&cookie, "POST", "/api/v2/signout"), 204);
    assert_eq!([write(&first), write(&second)], [401, 204]);
    operator.run("", "REVOKE WRITE ON first FROM ann");
    assert_eq!(write(&second), 403);
    operator.run("", "SET PASSWORD FOR ann = 'new'");
    assert_eq!(write(&second), 401);
    for token in ["ann:pw", OPERATOR, &format!("root:{OPERATOR}")] {
        assert_eq!(
            operator
                .with(token)
                .send("POST", "/api/v2/signin", &[])
                .status,
            401,
            "{token}"
        );
    }
}
