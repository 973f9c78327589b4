//! Generates `docs/reference/http.md` from the routes.

use super::ROUTES;

const DOCUMENT_HEADER: &str = "\
# HTTP API

HyperbyteDB serves the InfluxDB 1.x API, the main routes of the 2.x API, and the write route of the 3.x API.
[compatibility.md](compatibility.md) lists the differences. Errors are JSON objects with an `error` member; those of the 2.x
routes [may have `code` and `message`](tokens.md#what-a-token-changes). Browser requests from
[other web origins](http-server.md#web-pages) get 403.

A [token](tokens.md) can take the place of `USER:PASSWORD`, or of the password. The node uses the first of these credentials
that a request has:

1. the URL parameters `u` and `p`
2. `Authorization: Bearer` with `USER:PASSWORD`, or with a JSON web token that is signed with `auth.jwt_secret` and has
   the claims `username` and `exp`. An `nbf` may be at most a minute ahead
3. `Authorization: Token USER:PASSWORD`
4. `Authorization: Basic`

The column Access says who may reach a route while authentication is on. Most routes for users also check a
[right](tokens.md#rights), and those of remotes and replications serve only admins.

<!-- Generated from hyperbytedb/src/http/route_table/entries.rs -->

| Path | Methods | Access |
|---|---|---|
";

/// The text of `docs/reference/http.md`.
#[must_use]
pub fn render_docs() -> String {
    let mut text = String::from(DOCUMENT_HEADER);
    for route in ROUTES {
        // GitHub removes slashes, braces and dots from the anchors of headings.
        let path = route.path;
        let anchor = path.replace(['/', '{', '}', '.'], "");
        let methods = route.methods;
        let access = route.access.description();
        text.push_str(&format!(
            "| [`{path}`](#{anchor}) | {methods} | {access} |\n"
        ));
    }
    for route in ROUTES {
        text.push_str(&format!("\n## {}\n\n{}\n", route.path, route.description));
        if !route.example.is_empty() {
            text.push_str(&format!("\n```sh run\n{}\n```\n", route.example));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `HYPERBYTEDB_WRITE_DOCS=1 cargo test --release --workspace` regenerates the file.
    #[test]
    fn http_docs_match_route_table() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/http.md");
        if std::env::var_os("HYPERBYTEDB_WRITE_DOCS").is_some() {
            std::fs::write(path, render_docs()).unwrap();
        }
        let actual = std::fs::read_to_string(path).unwrap();
        assert_eq!(
            actual,
            render_docs(),
            "HYPERBYTEDB_WRITE_DOCS=1 writes docs/reference/http.md"
        );
    }
}
