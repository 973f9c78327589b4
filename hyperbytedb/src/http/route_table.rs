//! The single table of routes. The layers, the gate, the metrics and the manual all use it.

use auth::Exposed;
use http_server::layers::Class;
use hyper::header::CONTENT_TYPE;
use hyper::{HeaderMap, Method};
use proto::frame;
use services::monitor::{Counter, Statistics};

use super::common::error::HttpError;

/// A path and its properties.
pub struct Route {
    pub path: &'static str,
    /// Formatted for the `Allow` header.
    pub methods: &'static str,
    pub action: Action,
    /// The class that decides which limits apply.
    pub class: Class,
    pub access: Access,
    /// True if the route returns points. A node that is still syncing refuses such requests. For `/query`, this depends
    /// on the statement.
    pub returns_points: bool,
    /// InfluxDB's counter for requests to this route.
    pub counter: Option<fn(&Statistics) -> &Counter>,
    /// The paragraph in docs/http.md.
    pub about: &'static str,
    /// Shell commands that a test runs against a standalone node; empty if there is no example.
    pub example: &'static str,
}

/// The handler of a route.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    Query,
    Write,
    Ping,
    Status,
    Health,
    Ready,
    WriteV2,
    QueryV2,
    DeleteV2,
    BucketsV2,
    BucketV2,
    PrometheusWrite,
    PrometheusRead,
    Statements,
    ContinuousQueries,
    Storage,
    Compact,
    Backup,
    Export,
    Import,
    Digest,
    Migration,
    Cardinality,
    Console,
    Root,
    Files,
    Metrics,
    DebugVars,
    LogLevel,
    Cluster(Operation),
}

/// The operation of a route below `/cluster/`, or of `/internal/drain`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operation {
    Metrics,
    Nodes,
    Leader,
    Replicas,
    AddNode,
    RemoveNode,
    Drain,
}

/// The users that may access a route if authentication is on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    Anybody,
    /// The handler itself checks privileges on databases.
    Users,
    Admins,
    /// Everybody; only users if `metrics.require_auth` is set.
    Metrics,
    /// Admins. Everybody may use `GET` unless `statement_summary.require_auth` is set.
    Statements,
}

impl Access {
    /// The effective access for a method under this configuration: one of the first three variants.
    pub fn in_force(self, method: &Method, exposed: Exposed) -> Self {
        match self {
            Access::Metrics if exposed.metrics => Access::Anybody,
            Access::Metrics => Access::Users,
            Access::Statements if exposed.statements && method == Method::GET => Access::Anybody,
            Access::Statements => Access::Admins,
            access => access,
        }
    }

    fn described(self) -> &'static str {
        match self {
            Access::Anybody => "anybody",
            Access::Users => "users",
            Access::Admins => "admins",
            Access::Metrics => "anybody; users with `metrics.require_auth`",
            Access::Statements => "admins; anybody without `statement_summary.require_auth`",
        }
    }
}

impl Route {
    const fn new(path: &'static str, methods: &'static str, action: Action) -> Self {
        Self {
            path,
            methods,
            action,
            class: Class::Other,
            access: Access::Users,
            returns_points: false,
            counter: None,
            about: "",
            example: "",
        }
    }

    /// A route for operators.
    const fn for_admins(path: &'static str, methods: &'static str, action: Action) -> Self {
        Self {
            access: Access::Admins,
            ..Self::new(path, methods, action)
        }
    }

    /// A health check, which no limit applies to.
    const fn probe(path: &'static str, methods: &'static str, action: Action) -> Self {
        Self {
            class: Class::Probe,
            access: Access::Anybody,
            ..Self::new(path, methods, action)
        }
    }

    /// # Errors
    /// When the route does not support this method.
    pub fn check_method(&self, method: &Method) -> Result<(), HttpError> {
        let mut allowed = self.methods.split(", ");
        match allowed.any(|name| name == method.as_str()) {
            true => Ok(()),
            false => Err(HttpError::Method(self.methods)),
        }
    }
}

/// Marks a route whose last segment is a name. The name may contain slashes.
const NAMED: &str = "{id}";

/// The route of a path.
#[must_use]
pub fn find(path: &str) -> Option<&'static Route> {
    let exact = ROUTES.iter().find(|route| route.path == path);
    exact.or_else(|| {
        let mut routes = ROUTES.iter();
        routes.find(|route| name_in(route, path).is_some_and(|name| !name.is_empty()))
    })
}

fn name_in<'a>(route: &Route, path: &'a str) -> Option<&'a str> {
    path.strip_prefix(route.path.strip_suffix(NAMED)?)
}

/// The name in the path of a request, without decoding.
#[must_use]
pub fn name_of(path: &str) -> &str {
    let mut routes = ROUTES.iter();
    routes
        .find_map(|route| name_in(route, path))
        .unwrap_or_default()
}

/// The path as a metric label. All unknown paths share the label `other`, which bounds the number of values.
#[must_use]
pub fn label_of(path: &str) -> &'static str {
    find(path).map_or("other", |route| route.path)
}

/// Returns true if a request contains WAL entries.
pub fn brings_entries(headers: &HeaderMap) -> bool {
    headers
        .get(CONTENT_TYPE)
        .is_some_and(|given| given.as_bytes() == frame::CONTENT_TYPE.as_bytes())
}

/// The class of a request, which decides the limits that apply.
#[must_use]
pub fn class_of(path: &str, headers: &HeaderMap) -> Class {
    match find(path) {
        Some(route) if route.action == Action::Write && brings_entries(headers) => Class::Peer,
        Some(route) => route.class,
        None => Class::Other,
    }
}

/// The routes, in the order of docs/http.md.
pub const ROUTES: &[Route] = &[
    Route {
        counter: Some(|statistics| &statistics.query_requests),
        about: "Runs InfluxQL. `q` has the statements, `db` and `rp` the database and retention policy of names without \
one, `epoch` (`ns`, `u`, `ms`, `s`, `m`, `h`) the unit of times, which are RFC 3339 without it (CSV: nanoseconds; `time_format=rfc3339` makes them text there, too), `params` a JSON object for \
`$name` in the text. `chunked=true` sends a document for every `chunk_size` rows (10,000), `pretty=true` indents, `async=true` \
answers 204 at once. Parameters may stand in the URL or in a form. As in InfluxDB, `GET` executes statements that change \
something, too. `read_only=true` prevents that for both methods: if any statement would make a change (`SELECT … INTO`, also \
under `EXPLAIN`, `KILL` and `BACKFILL` included), none is executed, and the answer is 403 with an error that begins with \
`read-only request`. A value other than `true` or `false` gets 400. The header \
`Accept` chooses JSON (the default), CSV (`application/csv`) or MessagePack (`application/x-msgpack`). The error of a single \
statement is part of an answer with status 200.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/query" --data-urlencode 'q=CREATE DATABASE home'
curl --fail --get "$HYPERBYTEDB_URL/query?db=home&epoch=s" --data-urlencode 'q=SHOW MEASUREMENTS'
curl "$HYPERBYTEDB_URL/query?read_only=true" --data-urlencode 'q=DROP DATABASE home' | grep 'read-only request'"#,
        ..Route::new("/query", "OPTIONS, GET, POST", Action::Query)
    },
    Route {
        class: Class::Write,
        counter: Some(|statistics| &statistics.write_requests),
        about: "Writes line protocol to the database `db`. `rp` names a retention policy other than the default one, \
`precision` (`n`, `u`, `ms`, `s`, `m`, `h`) the unit of times, `consistency` (`any`, `one`, `quorum`, `all`) how many \
nodes of a cluster must have the points. 204 means that they are on disk. Lines that are refused are named in an answer with \
status 400, their number in the header `X-Hyperbytedb-Refused`, and the others are written. The body may be compressed (`Content-Encoding: gzip`). With `forward=false`, \
the old name of a [renamed](alter.md#rename) database (409) or measurement is refused instead of forwarded. Admins who bring the history of another database add the \
header `X-Hyperbytedb-Import`: then only expired points are refused, and subscriptions get none.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/write?db=home&precision=s" --data-binary 'weather,city=Oslo temperature=3.5 1766361600'"#,
        ..Route::new("/write", "POST, OPTIONS", Action::Write)
    },
    Route {
        counter: Some(|statistics| &statistics.ping_requests),
        about: "Answers 204, or the version with `verbose=true`. The header `X-Influxdb-Version` has the version, too.",
        example: r#"curl --fail --head "$HYPERBYTEDB_URL/ping""#,
        ..Route::probe("/ping", "GET, HEAD", Action::Ping)
    },
    Route {
        counter: Some(|statistics| &statistics.status_requests),
        about: "Answers 204 as long as the process does.",
        ..Route::probe("/status", "GET, HEAD", Action::Status)
    },
    Route {
        about: "Says whether this node stores what it is sent and has all that it stored: 200 with `pass`, or 503 with \
`fail` and a `message` that names the cause and what to do.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/health""#,
        ..Route::probe("/health", "GET, HEAD, OPTIONS", Action::Health)
    },
    Route {
        about: "Says since when this node is up; 503 while it cannot store.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/ready""#,
        ..Route::probe("/ready", "GET, HEAD", Action::Ready)
    },
    Route {
        class: Class::Write,
        counter: Some(|statistics| &statistics.write_requests),
        about: "Writes line protocol as clients of InfluxDB 2.x do. `bucket` is `database` or `database/policy`, \
`precision` is `ns`, `us`, `ms` or `s`, and `org` has no meaning.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v2/write?bucket=home&precision=s" --data-binary 'weather,city=Rome temperature=17 1766361600'"#,
        ..Route::new("/api/v2/write", "POST, OPTIONS", Action::WriteV2)
    },
    Route {
        about: "Refuses Flux in words that clients show. Ask in InfluxQL by `/query`.",
        ..Route::new("/api/v2/query", "POST, OPTIONS", Action::QueryV2)
    },
    Route {
        about: "Deletes the points of `bucket` from `start` until `stop` (RFC 3339) that fit `predicate`: equalities of \
tags and `_measurement`, joined by `AND`.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v2/delete?bucket=home" --data-binary \
    '{"start": "2025-01-01T00:00:00Z", "stop": "2027-01-01T00:00:00Z", "predicate": "_measurement=\"weather\" AND city=\"Rome\""}'"#,
        ..Route::new("/api/v2/delete", "POST", Action::DeleteV2)
    },
    Route {
        about: "Lists the retention policies of all databases as buckets; `name` chooses one, `limit` and `after` (the `id` \
of the last one seen) or `offset` return them in pages. `POST` creates a policy, and its database if there is none.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v2/buckets?limit=20"
curl --fail "$HYPERBYTEDB_URL/api/v2/buckets" --data-binary \
    '{"name": "home/year", "retentionRules": [{"everySeconds": 31536000}]}'"#,
        ..Route::new("/api/v2/buckets", "GET, POST", Action::BucketsV2)
    },
    Route {
        about: "Returns a bucket, changes how long it keeps points (`PATCH`), or drops it with all its points (`DELETE`).",
        example: r#"curl --fail --request PATCH "$HYPERBYTEDB_URL/api/v2/buckets/home%2Fyear" --data-binary \
    '{"retentionRules": [{"everySeconds": 63072000}]}'
curl --fail --request DELETE "$HYPERBYTEDB_URL/api/v2/buckets/home%2Fyear""#,
        ..Route::new(
            "/api/v2/buckets/{id}",
            "GET, PATCH, DELETE",
            Action::BucketV2,
        )
    },
    Route {
        class: Class::Write,
        counter: Some(|statistics| &statistics.prometheus_writes),
        about: "Takes Prometheus' remote write, 1.0 and 2.0, into the database `db`: `remote_write: [{url: \
\"http://localhost:8086/api/v1/prom/write?db=prometheus\"}]`.",
        ..Route::new("/api/v1/prom/write", "POST", Action::PrometheusWrite)
    },
    Route {
        returns_points: true,
        counter: Some(|statistics| &statistics.prometheus_reads),
        about: "Answers Prometheus' remote read from the database `db`: `remote_read: [{url: \
\"http://localhost:8086/api/v1/prom/read?db=prometheus\"}]`.",
        ..Route::new("/api/v1/prom/read", "POST", Action::PrometheusRead)
    },
    Route {
        access: Access::Statements,
        about: "Lists statements by their shape, with how often they ran, how long they took and how they failed. \
`sort_by`, `order`, `limit`, `db` and `stmt_type` choose. `DELETE` begins anew.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v1/statements?limit=5""#,
        ..Route::new("/api/v1/statements", "GET, DELETE", Action::Statements)
    },
    Route {
        about: "Lists the continuous queries, with their last run and its error.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v1/continuous_queries""#,
        ..Route::for_admins(
            "/api/v1/continuous_queries",
            "GET",
            Action::ContinuousQueries,
        )
    },
    Route {
        about: "Lists the space that each retention policy takes on disk, with its largest measurements.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v1/storage""#,
        ..Route::for_admins("/api/v1/storage", "GET", Action::Storage)
    },
    Route {
        about: "Compacts data files now. The JSON body may name `db`, `rp`, `measurement`, `from`, `to` and `wait_secs`. \
The status is 202 when the work goes on after that time. `{\"clock\": \"ok\"}` confirms a wall clock that the node doubts.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v1/compact" --data-binary '{"db": "home", "wait_secs": 60}'"#,
        ..Route::for_admins("/api/v1/compact", "POST", Action::Compact)
    },
    Route {
        returns_points: true,
        about: "Serves `hyperbytedb backup`. `POST` begins a backup and returns its `id` and the list of its files, `GET` \
with `id` and `file` returns a file, `DELETE` with `id` ends it.",
        example: r#"curl --fail --request POST "$HYPERBYTEDB_URL/api/v1/backup?database=home""#,
        ..Route::for_admins("/api/v1/backup", "GET, POST, DELETE", Action::Backup)
    },
    Route {
        returns_points: true,
        about: "Returns the points of `db` as line protocol, with the statements that create the database. `rp`, \
`measurement`, `start` and `end` (RFC 3339) choose, `lponly=true` leaves the statements out. `format=parquet` returns one \
measurement as a Parquet file; with `partitioned=true` its columns are named as in [a copy](outgrow.md#column-names). \
`format=days` lists the days that have points, and the columns of each measurement. `format=expiry` gives, for each policy, the \
time in nanoseconds before which points may have expired. An unknown `rp` or `measurement` and a `start` after `end` are errors \
in line protocol.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v1/export?db=home&measurement=weather""#,
        ..Route::for_admins("/api/v1/export", "GET", Action::Export)
    },
    Route {
        returns_points: true,
        about: "Returns the number of values in `db` and a sum of their hashes, as a line of JSON for each measurement, or \
with `by=field` for each field of each series. Two databases with equal sums hold the same points. `rp`, `measurement`, `start` \
and `end` choose. `points/src/digest.rs` says how a value is hashed.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v1/digest?db=home&measurement=weather""#,
        ..Route::for_admins("/api/v1/digest", "GET", Action::Digest)
    },
    Route {
        returns_points: true,
        about: "Serves `hyperbytedb migrate` and `hyperbytedb shadow`: see [from-influxdb.md](from-influxdb.md). The last \
part of the path names the operation; `status` says whether a migration is open, and which databases it copies. The other \
operations may change between versions, so use the commands of the node's version.",
        example: r#"curl --fail --request POST "$HYPERBYTEDB_URL/api/v1/migration/status""#,
        ..Route::for_admins("/api/v1/migration/{id}", "POST", Action::Migration)
    },
    Route {
        access: Access::Anybody,
        about: "A page for browsers to look at the data: see [console.md](console.md). It holds no data itself. \
`console.enabled = false` removes it.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/console/""#,
        ..Route::new("/console/", "GET", Action::Console)
    },
    Route {
        access: Access::Anybody,
        about: "Sends browsers to `/console/`. Other clients get 404, as from InfluxDB.",
        example: r#"curl --fail --header 'Accept: text/html' "$HYPERBYTEDB_URL/""#,
        ..Route::new("/", "GET", Action::Root)
    },
    Route {
        access: Access::Anybody,
        about: "Does the same as `/`.",
        example: r#"curl --fail --header 'Accept: text/html' "$HYPERBYTEDB_URL/console""#,
        ..Route::new("/console", "GET", Action::Root)
    },
    Route {
        class: Class::Write,
        about: "Writes a file of line protocol or CSV to `db` and `rp`, with the options of `hyperbytedb import` as parameters: \
`measurement`, `tags`, `time`, `time_format`, `timezone`, `ambiguous_time`, `period_start=true`, `columns`, `skip_rows`, \
`delimiter`, `decimal`, `accounting=true`, `missing`, `types`, `encoding`, `precision` and `csv=true`. `file_name` gives the \
default measurement. The response says how many lines were `written`, why others were `refused`, and has `warnings`. For CSV, \
`csv` counts the `rows` read, the `points` and `values` stored, the points `replaced`, and the `conflicts` among them, in which a \
value was lost. \
`dry_run=true` shows the first points and writes nothing. An unknown parameter is an error.",
        example: r#"printf 'time,city,temperature\n2025-12-22 00:00,Oslo,3.5\n' | curl --fail --data-binary @- \
  "$HYPERBYTEDB_URL/api/v1/import?db=home&measurement=weather&tags=city""#,
        ..Route::new("/api/v1/import", "POST", Action::Import)
    },
    Route {
        about: "Counts the series of `db` by measurement, and with `measurement` also the values of its tags and those that \
most series have. `rp` chooses a retention policy, `top` the length of the lists (50). No points are read.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v1/cardinality?db=home&measurement=weather""#,
        ..Route::for_admins("/api/v1/cardinality", "GET", Action::Cardinality)
    },
    Route {
        returns_points: true,
        about: "Lists the Parquet files that hold the points of `measurement` in `db` now; `rp`, `start` and `end` choose.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v1/files?db=home&measurement=weather""#,
        ..Route::for_admins("/api/v1/files", "GET", Action::Files)
    },
    Route {
        access: Access::Metrics,
        about: "Returns [metrics](metrics.md) for Prometheus; 404 when `metrics.enabled` is off.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/metrics" | grep hyperbytedb_"#,
        ..Route::probe("/metrics", "GET, HEAD", Action::Metrics)
    },
    Route {
        about: "Returns the statistics that InfluxDB has under this path.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/debug/vars""#,
        ..Route::for_admins("/debug/vars", "GET", Action::DebugVars)
    },
    Route {
        about: "Returns the log level. `PUT` with `level` changes it until the process ends.",
        example: r#"curl --fail --request PUT "$HYPERBYTEDB_URL/debug/log-level?level=info""#,
        ..Route::for_admins("/debug/log-level", "GET, PUT", Action::LogLevel)
    },
    Route {
        about: "Says what this node knows of the others: their state, and how many entries they lag behind.",
        ..Route::for_admins(
            "/cluster/metrics",
            "GET",
            Action::Cluster(Operation::Metrics),
        )
    },
    Route {
        about: "Lists the nodes of the cluster with their addresses and states.",
        ..Route::for_admins("/cluster/nodes", "GET", Action::Cluster(Operation::Nodes))
    },
    Route {
        about: "Names the node that leads schema changes.",
        ..Route::for_admins("/cluster/leader", "GET", Action::Cluster(Operation::Leader))
    },
    Route {
        about: "Compares this node's data with that of the others. `database` narrows the comparison, `flush=true` includes \
points that are only in memory.",
        ..Route::for_admins(
            "/cluster/replicas",
            "GET",
            Action::Cluster(Operation::Replicas),
        )
    },
    Route {
        about: "Adds a node, or gives one a new address: `{\"node_id\": 4, \"addr\": \"10.0.0.4:8086\"}`.",
        ..Route::for_admins(
            "/cluster/membership/add-node",
            "POST",
            Action::Cluster(Operation::AddNode),
        )
    },
    Route {
        about: "Removes a node for good: `{\"node_id\": 4}`.",
        ..Route::for_admins(
            "/cluster/membership/remove-node",
            "POST",
            Action::Cluster(Operation::RemoveNode),
        )
    },
    Route {
        about: "Hands over what this node leads before it is stopped, and returns how many entries are still on their way.",
        ..Route::for_admins("/internal/drain", "POST", Action::Cluster(Operation::Drain))
    },
];

const HEAD: &str = "\
# HTTP API

Clients of InfluxDB 1.x, and the writing half of those for 2.x, find the paths that they know.
[compatibility.md](compatibility.md) lists what differs. Credentials go into the header `Authorization` (`Basic`, or
`Token user:password`) or into the parameters `u` and `p`. An error is JSON with a member `error`.
Requests that [foreign web pages](security.md#web-pages) send through a browser get 403.

This page is generated from `hyperbytedb/src/http/route_table.rs`.

| Path | Methods | Open to |
|---|---|---|
";

/// The text of `docs/http.md`.
#[must_use]
pub fn document() -> String {
    let mut text = String::from(HEAD);
    for route in ROUTES {
        // GitHub removes slashes and braces from the anchors of headings.
        let (path, anchor) = (route.path, route.path.replace(['/', '{', '}'], ""));
        let (methods, access) = (route.methods, route.access.described());
        text.push_str(&format!(
            "| [`{path}`](#{anchor}) | {methods} | {access} |\n"
        ));
    }
    for route in ROUTES {
        text.push_str(&format!("\n## {}\n\n{}\n", route.path, route.about));
        if !route.example.is_empty() {
            text.push_str(&format!("\n```sh run\n{}\n```\n", route.example));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_known_by_their_whole_name() {
        assert_eq!(find("/write").unwrap().methods, "POST, OPTIONS");
        assert!(find("/writes").is_none());
        assert_eq!(label_of("/api/v2/buckets/d/week"), "/api/v2/buckets/{id}");
        assert_eq!(name_of("/api/v2/buckets/d/week"), "d/week");
        assert!(find("/api/v2/buckets/").is_none());
        assert_eq!(label_of("/surprise"), "other");
        let query = find("/query").unwrap();
        assert!(query.check_method(&Method::GET).is_ok());
        assert!(query.check_method(&Method::PUT).is_err());
    }

    /// `HYPERBYTEDB_WRITE_DOCS=1 cargo test --release --workspace` regenerates the file.
    #[test]
    fn the_manual_has_every_route() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/http.md");
        if std::env::var_os("HYPERBYTEDB_WRITE_DOCS").is_some() {
            std::fs::write(path, document()).unwrap();
        }
        let written = std::fs::read_to_string(path).unwrap();
        assert_eq!(
            written,
            document(),
            "HYPERBYTEDB_WRITE_DOCS=1 writes docs/http.md"
        );
    }
}
