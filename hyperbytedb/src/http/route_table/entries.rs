//! The routes, each with its section of the manual.

use http_server::layers::RequestClass;
use replication::Duty;

use super::{ClusterOperation, PromqlRoute, Route, RouteAccess, RouteAction};

/// The routes, in the order of docs/reference/http.md.
pub const ROUTES: &[Route] = &[
    Route {
        counter: Some(|statistics| &statistics.query_requests),
        description: "Executes InfluxQL statements. Parameters can be sent in the URL or in a form-encoded body. \
        Instead of `q`, the body can be the statements, with `Content-Type: application/vnd.influxql`.\n\n\
        | Parameter | Meaning |\n\
        |---|---|\n\
        | `q` | The statements. |\n\
        | `db`, `rp` | The database and retention policy to use when a statement does not name them. |\n\
        | `epoch` | The unit of timestamps: `ns`, `u`, `ms`, `s`, `m` or `h`. By default, timestamps are RFC 3339 \
        text, except in CSV, where they are nanoseconds. |\n\
        | `time_format=rfc3339` | Returns timestamps as text in every format, including CSV. |\n\
        | `params` | A JSON object with values for the `$name` placeholders in `q`. |\n\
        | `chunked=true` | Streams the result as separate documents of up to `chunk_size` rows each \
        (default: 10,000). Without compression, an HTTP chunk ends only between documents, unless one is larger than 1 MiB. |\n\
        | `pretty=true` | Indents the JSON. |\n\
        | `async=true` | Returns 204 immediately and executes the statements in the background. |\n\
        | `read_only=true` | Rejects statements that make changes; see below. |\n\n\
        The `Accept` header selects JSON (the default), CSV (`application/csv`) or MessagePack \
        (`application/x-msgpack`). If an individual statement fails, the status is still 200, and the body contains \
        the statement's error. If a request makes changes, the `X-Hyperbytedb-Code` header classifies its first \
        error, unless rows were already sent: `already_exists`, `policy_conflict` (another default policy) or `other`.\n\n\
        CSV has no place for a statement's error, so there a failed statement gives the status 400 or 503. If rows were \
        already sent, the node appends the error and breaks the connection.\n\n\
        If `query.max_row_limit` is set, a response that is not chunked ends after that many rows, counted over all \
        statements. The remaining statements are not executed. If anything is left out, the last series has \
        `\"partial\":true`; CSV has no such mark. The console and the subcommands are exempt, as is any request with \
        the header `X-Hyperbytedb-All-Rows`.\n\n\
        As in InfluxDB, `GET` also executes statements that make changes. `read_only=true` blocks such statements in \
        both `GET` and `POST` requests. If any statement would make a change, none is executed, and the response is \
        403 with an error that begins with `read-only request`. `SELECT … INTO` (even with `EXPLAIN`), `KILL` and \
        `BACKFILL` all count as changes. If `read_only` is neither `true` nor `false`, the response is 400.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/query" --data-urlencode 'q=CREATE DATABASE home'
curl --fail --get "$HYPERBYTEDB_URL/query?db=home&epoch=s" --data-urlencode 'q=SHOW MEASUREMENTS'
curl "$HYPERBYTEDB_URL/query?read_only=true" --data-urlencode 'q=DROP DATABASE home' | grep 'read-only request'"#,
        ..Route::new("/query", "OPTIONS, GET, POST", RouteAction::Query)
    },
    Route {
        class: RequestClass::Write,
        counter: Some(|statistics| &statistics.write_requests),
        description: "Writes line protocol. The body can be compressed (`Content-Encoding: gzip`).\n\n\
        | Parameter | Meaning |\n\
        |---|---|\n\
        | `db` | The database. |\n\
        | `rp` | The retention policy. Default: the database's default policy. |\n\
        | `precision` | The unit of timestamps: `n`, `u`, `ms`, `s`, `m` or `h`; with a token also `us`. |\n\
        | `consistency` | How many nodes of a cluster must store the points: `any`, `one`, `quorum` or `all`. |\n\
        | `forward=false` | Rejects writes to the old name of a [renamed](alter.md#rename) database or measurement \
        instead of forwarding them. For a renamed database, the status is 409. |\n\n\
        Status 204 means that the points are on disk. If some lines are rejected, the others are still written: the \
        status is 400, the body identifies the rejected lines, and the `X-Hyperbytedb-Refused` header gives the number \
        of rejected lines. `X-Hyperbytedb-Code` classifies the error: `malformed`, `expired`, `partial_write` (another \
        reason for rejecting points) or `other`.\n\n\
        A request with a token gets [the statuses of InfluxDB 2.x](tokens.md#what-a-token-changes) instead.\n\n\
        To import historical data from another database, an admin can add the `X-Hyperbytedb-Import` header. The node \
        then accepts points despite type conflicts and its limits on series, measurements, strings and future or past \
        times, and sends them to no subscription. It still rejects expired points and lines that it cannot parse.\n\n\
        `hyperbytedb import` sends the lines of [an export](import.md#exports) with the `Content-Type` \
        `application/vnd.hyperbytedb.export`, which allows unsigned integers even without `write.unsigned_integers`. \
        `X-Hyperbytedb-Import` alone does not allow them in line protocol.\n\n\
        Replicators send `X-Hyperbytedb-Replicated: true`, so that the write is not replicated again. A caller \
        that does not [count as a node](../cluster/clustering.md#who-counts-as-a-node) gets 403.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/write?db=home&precision=s" --data-binary 'weather,city=Oslo temperature=3.5 1766361600'"#,
        ..Route::new("/write", "POST, OPTIONS", RouteAction::Write)
    },
    Route {
        counter: Some(|statistics| &statistics.ping_requests),
        description: "Returns 204. With `verbose=true`, it returns the version in the body instead. The version is \
        always in the `X-Influxdb-Version` header. It is [that of 2.x](tokens.md#what-a-token-changes) for a token or a \
        session, and with `server.report_v2_version` for any request without a password.",
        example: r#"curl --fail --head "$HYPERBYTEDB_URL/ping""#,
        ..Route::probe("/ping", "GET, HEAD", RouteAction::Ping)
    },
    Route {
        counter: Some(|statistics| &statistics.status_requests),
        description: "Returns 204 as long as the process is responsive.",
        ..Route::probe("/status", "GET, HEAD", RouteAction::Status)
    },
    Route {
        description: "Reports whether this node is ready and has lost no data. A healthy node returns 200 with the \
        status `pass`. Otherwise, the response is 503 with the status `fail` and a `message` that gives the cause and \
        the remedy. If the node requires credentials, only an administrator gets the names of databases and \
        measurements, and paths. In a cluster, `member_state` is the node's [member state](../cluster/clustering.md#member-states).",
        example: r#"curl --fail "$HYPERBYTEDB_URL/health""#,
        ..Route::probe("/health", "GET, HEAD, OPTIONS", RouteAction::Health)
    },
    Route {
        description: "Returns the start time and uptime of this node. It returns 503 while the node cannot store \
        writes, its [member state](../cluster/clustering.md#member-states) allows no queries, or it [lacks \
        writes](../cluster/what-a-node-lacks.md) while a complete peer responds. With `allow_unjoined=true`, a \
        node that has not joined its cluster yet counts as ready. With a duration such as `max_lag=30s`, it also \
        returns 503 while the node [may be stale](../cluster/clustering.md#a-node-that-is-cut-off) by more than that.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/ready""#,
        ..Route::probe("/ready", "GET, HEAD", RouteAction::Ready)
    },
    Route {
        class: RequestClass::Write,
        counter: Some(|statistics| &statistics.write_requests),
        description: "Writes line protocol for InfluxDB 2.x clients. The `bucket` parameter has the form `database` or \
        `database/policy`; it can also be [an id](tokens.md#buckets). `precision` is `ns`, \
        `us`, `ms` or `s`. `org` is ignored.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v2/write?bucket=home&precision=s" --data-binary 'weather,city=Rome temperature=17 1766361600'"#,
        ..Route::new("/api/v2/write", "POST, OPTIONS", RouteAction::WriteV2)
    },
    Route {
        counter: Some(|statistics| &statistics.query_requests),
        description: "Runs a [Flux](flux.md) script and returns annotated CSV. The body is the script, with \
        `Content-Type: application/vnd.flux`, or else [JSON](flux.md#requests).\n\n\
        | Parameter | Meaning |\n\
        |---|---|\n\
        | `read_only=true` | Rejects a script that uses `to`, with 403. |\n\
        | `pushdown=false` | Lets the interpreter filter and aggregate every point. The answer is the same, only slower. |\n\
        | `org`, `orgID` | Ignored. |",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v2/query" --header 'Content-Type: application/vnd.flux' \
    --data-binary 'from(bucket: "home") |> range(start: 2025-01-01) |> last()'"#,
        ..Route::new("/api/v2/query", "POST, OPTIONS", RouteAction::QueryV2)
    },
    Route {
        description: "Deletes points from `bucket`, or from `bucketID` if that is given. A point is deleted if it matches \
        [`predicate`](tokens.md#deletes) and its time is between `start` and `stop` (RFC 3339 timestamps).",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v2/delete?bucket=home" --data-binary \
    '{"start": "2025-01-01T00:00:00Z", "stop": "2027-01-01T00:00:00Z", "predicate": "_measurement=\"weather\" AND city=\"Rome\""}'"#,
        ..Route::new("/api/v2/delete", "POST, OPTIONS", RouteAction::DeleteV2)
    },
    Route {
        description: "`GET` lists the retention policies of all databases as buckets. The `name` parameter selects a \
        single bucket. To paginate, use `limit` with either `offset` or `after` (the `id` of the last bucket on the \
        previous page). `POST` creates a retention policy, and also creates the database if it does not exist. With \
        a token or the header `X-Hyperbytedb-V2-Buckets`, [buckets](tokens.md#buckets) can have plain names, and \
        their ids are 16 hexadecimal digits.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v2/buckets?limit=20"
curl --fail "$HYPERBYTEDB_URL/api/v2/buckets" --data-binary \
    '{"name": "home/year", "retentionRules": [{"everySeconds": 31536000}]}'"#,
        duty: Some(Duty::ReadSchema),
        ..Route::new(
            "/api/v2/buckets",
            "GET, POST, OPTIONS",
            RouteAction::BucketsV2,
        )
    },
    Route {
        description: "`GET` returns a bucket, `PATCH` changes its retention period, and `DELETE` drops it with all its points. \
        With a token, `PATCH` also changes `name` and `description`, and `GET` on `ID/labels` returns an empty list.",
        example: r#"curl --fail --request PATCH "$HYPERBYTEDB_URL/api/v2/buckets/home%2Fyear" --data-binary \
    '{"retentionRules": [{"everySeconds": 63072000}]}'
curl --fail --request DELETE "$HYPERBYTEDB_URL/api/v2/buckets/home%2Fyear""#,
        duty: Some(Duty::ReadSchema),
        ..Route::new(
            "/api/v2/buckets/{id}",
            "GET, PATCH, DELETE, OPTIONS",
            RouteAction::BucketV2,
        )
    },
    Route {
        access: RouteAccess::Public,
        description: "`GET` says whether the set-up is `allowed`, which it is while there is no admin. `POST` creates \
        the admin `username` with `password`, an operator `token` (generated unless given) and the first `bucket` with \
        `retentionPeriodSeconds`, and names the organization `org`. It [turns authentication on](security.md#what-a-node-remembers).",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v2/setup""#,
        ..Route::new("/api/v2/setup", "GET, POST, OPTIONS", RouteAction::Setup)
    },
    Route {
        description: "Lists the one organization. If `org` or `orgID` names another, the status is 404.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v2/orgs""#,
        ..Route::management("/api/v2/orgs", "GET, OPTIONS")
    },
    Route {
        description: "`GET` returns the organization, and `PATCH` succeeds if it changes nothing. \
        On `ID/members` and `ID/owners`, `GET` lists the users with that \
        [role](tokens.md#users-and-1x-accounts), and `POST` gives it to the user `id`. `DELETE` on `ID/members/USER` or \
        `ID/owners/USER` takes it away. `ID/secrets` has the [secrets](notifications.md#secrets).",
        ..Route::management("/api/v2/orgs/{id}", "GET, POST, PATCH, DELETE, OPTIONS")
    },
    Route {
        description: "`GET` lists the [users](tokens.md#users-and-1x-accounts); `name` and `id` select one. `POST` creates \
        the user `name`, without a password and without rights.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v2/users""#,
        ..Route::management("/api/v2/users", "GET, POST, OPTIONS")
    },
    Route {
        description: "`GET` returns a user, and `DELETE` drops it. `POST` on `ID/password` sets its `password`.",
        ..Route::management("/api/v2/users/{id}", "GET, POST, DELETE, OPTIONS")
    },
    Route {
        description: "Returns an empty list, since the node has no labels.",
        ..Route::management("/api/v2/labels", "GET, OPTIONS")
    },
    Route {
        description: "Lists the types of resources that a permission can name.",
        ..Route::management("/api/v2/resources", "GET, OPTIONS")
    },
    Route {
        description: "`GET` lists the [1.x accounts](tokens.md#users-and-1x-accounts), which are names and passwords for \
        clients of 1.x; `token` selects one by its name. `POST` creates one like a token, with its name in `token`.",
        ..Route::management("/private/legacy/authorizations", "GET, POST, OPTIONS")
    },
    Route {
        description: "`GET` returns a 1.x account, `PATCH` changes its `status` or `description`, and `DELETE` drops it. \
        `POST` on `ID/password` sets its `password`.",
        ..Route::management(
            "/private/legacy/authorizations/{id}",
            "GET, POST, PATCH, DELETE, OPTIONS",
        )
    },
    Route {
        description: "Returns the user who sent the request, or to whom its token belongs.",
        ..Route::management("/api/v2/me", "GET, OPTIONS")
    },
    Route {
        description: "Gives the calling user the new `password`. The header `Authorization: Basic` must have the user's name \
        and current password. Tokens and [1.x accounts](tokens.md#users-and-1x-accounts) are refused.",
        ..Route::management("/api/v2/me/password", "PUT, OPTIONS")
    },
    Route {
        description: "`GET` lists the [tokens](tokens.md) without their text; `user` and `userID` filter the list. \
        `POST` creates one with `permissions`, and optionally `description`, `status` and `userID`. Only this \
        response contains the text.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v2/authorizations""#,
        ..Route::management("/api/v2/authorizations", "GET, POST, OPTIONS")
    },
    Route {
        description: "`GET` returns a token, `PATCH` changes its `status` or `description`, and `DELETE` revokes it.",
        ..Route::management("/api/v2/authorizations/{id}", "GET, PATCH, DELETE, OPTIONS")
    },
    Route {
        description: "`GET` lists the [mappings](tokens.md#mappings); `db`, `rp`, `bucketID` and `default` filter the \
        list. `POST` creates one from `bucketID`, `database`, `retention_policy` and `default`.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v2/dbrps?db=home""#,
        ..Route::management("/api/v2/dbrps", "GET, POST, OPTIONS")
    },
    Route {
        description: "`GET` returns a mapping, `PATCH` changes its `retention_policy` or `default`, and `DELETE` \
        removes it.",
        ..Route::management("/api/v2/dbrps/{id}", "GET, PATCH, DELETE, OPTIONS")
    },
    Route {
        description: "`GET` lists the [remotes](streams.md); `name` and `remoteURL` filter the list. `POST` \
        creates one from `name`, `description`, `remoteURL`, `remoteAPIToken`, `remoteOrgID` and \
        `allowInsecureTLS`.",
        ..Route::management("/api/v2/remotes", "GET, POST, OPTIONS")
    },
    Route {
        description: "Returns, changes or deletes a remote. One that is in use cannot be deleted.",
        ..Route::management("/api/v2/remotes/{id}", "GET, PATCH, DELETE, OPTIONS")
    },
    Route {
        description: "`GET` lists the [replication streams](streams.md#watch-a-stream); `name`, `remoteID` and \
        `localBucketID` filter the list. `POST` creates one from these three, `description`, `remoteBucketName` or \
        else `remoteBucketID`, `sendHistory`, `dropNonRetryableData`, `maxAgeSeconds` (60 to 5,184,000; by default \
        a week) and `maxQueueSizeBytes` (at least 33,554,430; without effect).\n\n\
        `localBucketID` is the hexadecimal id that `/api/v2/buckets` lists for a request with a \
        [token](tokens.md). While authentication is off, any token will do.",
        ..Route::management("/api/v2/replications", "GET, POST, OPTIONS")
    },
    Route {
        description: "Returns, changes or deletes a stream. `POST` on `ID/validate`, and `?validate=true` on a \
        creation or a change, send a write without points to the destination, and store nothing. They answer 204, \
        or 400 with the reason.",
        ..Route::management(
            "/api/v2/replications/{id}",
            "GET, POST, PATCH, DELETE, OPTIONS",
        )
    },
    Route {
        description: "`GET` lists the [tasks](tasks.md); `name`, `status` and `user` (an id) filter the list. \
        `limit` and `after` select a page, and `type=basic` leaves out the scripts. Besides InfluxDB's members, a \
        task has `lastRunAt`, the end of its last run, `nextRunAt` and \
        [`outdatedRuns`](tasks.md#late-points). `POST` creates a task from `flux`, \
        `description` and `status` (`active` or `inactive`).",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v2/tasks?status=active""#,
        ..Route::management("/api/v2/tasks", "GET, POST, OPTIONS")
    },
    Route {
        description: "Returns, changes or deletes a task. `PATCH` takes `flux`, `description`, `status`, `name`, \
        `every`, `cron` and `offset`. The last four rewrite `option task`; the rest of the script stays byte for byte. \
        A `PATCH` with the body `{}` or with a changed script [makes the caller the owner](tasks.md#rights) of the \
        task.\n\n\
        | `{id}` | Method | Effect |\n\
        |---|---|---|\n\
        | `ID/runs` | `GET` | lists the requested runs that have not ended and the last 20 that have, newest \
        first. `afterTime` and `beforeTime` select by `scheduledFor` |\n\
        | `ID/runs` | `POST` | requests a run for the time `scheduledFor`, by default [usually that of the latest run that was due](tasks.md#run-a-task-now) |\n\
        | `ID/runs/RUN` | `GET` | returns a run |\n\
        | `ID/runs/RUN` | `DELETE` | cancels a requested run that is waiting. One that has begun goes on; `KILL \
        QUERY` stops it |\n\
        | `ID/runs/RUN/retry` | `POST` | requests a run with the same `scheduledFor` |\n\
        | `ID/logs`, `ID/runs/RUN/logs` | `GET` | returns the start, the end and the error of each run, and its \
        counts of points and requests |\n\
        | `origins` | `GET` | returns `{\"origins\": […]}`, the [allowed origins](alerts.md#allow-a-receiver). It \
        needs `write` on `tasks` |",
        ..Route::management("/api/v2/tasks/{id}", "GET, POST, PATCH, DELETE, OPTIONS")
    },
    Route {
        description: "`GET` lists the [dashboards](dashboards.md) without their `charts` and `variables`. `id` selects \
        some, `sortBy` orders them by `ID`, `Name`, `CreatedAt` or `UpdatedAt`, and `limit` with `offset` or `after` \
        selects a page. A point that is no dashboard is listed with the \
        reason in `damaged`. `POST` creates a dashboard from `name`, `description`, `charts` and `variables`. The last \
        two have the format of InfluxDB's templates. `opensWith` may have the `range` and the `refresh` with which the \
        console first shows it, as texts like those in the page's URL.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v2/dashboards""#,
        ..Route::management("/api/v2/dashboards", "GET, POST, OPTIONS")
    },
    Route {
        description: "Returns, replaces or deletes a dashboard. `PUT` takes the dashboard as `GET` has returned it, \
        with your changes; its `canWrite` says whether you may. If its `revision` is no longer the stored one, the status is 409, and nothing changes.\n\n\
        | `{id}` | Method | Effect |\n\
        |---|---|---|\n\
        | `ID/template` | `GET` | returns the dashboard and its variables as a template in JSON |\n\
        | `import` | `POST` | stores the dashboards of the template in the body, which may have 8 MiB. It returns \
        `dashboards`, each with an `id`, a `name` and the `outcome` `created`, `unchanged` or `beside`, and with the \
        names in `undefinedVariables`. `variables` has the `name` and the `outcome` of each variable that no dashboard of \
        the template uses. `leftOut` has \
        the `kind` and `name` of the template's buckets, tasks, Telegraf configurations and alerts |\n\
        | `variables` | `GET` | returns `{\"variables\": […]}`, the variables that are stored for later dashboards |\n\
        | `ID/migrated` | `PUT` | stores a dashboard for `migrate`, unless it was edited or deleted on the node |",
        ..Route::management("/api/v2/dashboards/{id}", "GET, POST, PUT, DELETE, OPTIONS")
    },
    Route {
        description: "Takes a user and password in the `Authorization` header, and sets the cookie of a \
        [session](tokens.md#sessions). The console gets the session's key in the JSON member `session` instead.",
        ..Route::new("/api/v2/signin", "POST, OPTIONS", RouteAction::SignIn)
    },
    Route {
        description: "Ends the session with which the request is sent.",
        ..Route::new("/api/v2/signout", "POST, OPTIONS", RouteAction::SignOut)
    },
    Route {
        class: RequestClass::Write,
        counter: Some(|statistics| &statistics.write_requests),
        description: "Writes line protocol for InfluxDB 3 clients. The body can be compressed \
        (`Content-Encoding: gzip`). Unsigned integers such as `42u` are always accepted.\n\n\
        | Parameter | Meaning |\n\
        |---|---|\n\
        | `db` | `database` or `database/policy`. An admin's write creates a missing database, as does any write if \
        authentication is off. Other users get 403. |\n\
        | `precision` | `second`, `millisecond`, `microsecond`, `nanosecond` or `auto` (the default). `auto` reads each \
        timestamp in the coarsest of these units that gives a time between the years 1811 and 2128. |\n\
        | `accept_partial=false` | Writes nothing if any line is invalid. |\n\
        | `rp`, `consistency`, `forward` | As for [`/write`](#write). A write that names a policy other than `autogen` \
        does not create a database. Imports (`X-Hyperbytedb-Import`, `migration_run`) get 400. |\n\
        | `no_sync` | No effect: the node's configuration decides when the WAL is synced. |\n\n\
        If lines are rejected, the status is 400, and `data` in the body lists up to 1,000 of them with \
        `line_number`, `error_message` and the first 20 bytes as `original_line`. `error` is `partial write of line \
        protocol occurred` if the other lines were written. It is `line protocol parsing error` if \
        `accept_partial=false` prevented that; `data` is then the first error alone.\n\n\
        `accept_partial=false` prevents a write only if a line is invalid by itself. If a valid line has a field of \
        the wrong type, has expired or exceeds a limit, the node rejects only that line, and writes the others.\n\n\
        `data` does not list such lines one by one. It has one entry for all expired points, and one for all points \
        with a type conflict or over a limit, which gives the reason for the first of them. A third entry stands for \
        the invalid lines beyond the first 1,000. These entries have the `line_number` 0, and their message ends in \
        `dropped=N`, the number of points.\n\n\
        The query routes of InfluxDB 3, `/api/v3/query_sql` and `/api/v3/query_influxql`, answer 501. Use \
        [`/api/v1/sql`](#apiv1sql) or [`/query`](#query) instead.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v3/write_lp?db=home" --data-binary 'weather,city=Bern temperature=1.5 1766361600'"#,
        ..Route::new("/api/v3/write_lp", "POST, OPTIONS", RouteAction::WriteV3)
    },
    Route {
        class: RequestClass::Write,
        counter: Some(|statistics| &statistics.prometheus_writes),
        description: "Stores the samples of [Prometheus](clients.md#prometheus) in the database named by `db`. Versions 1.0 and 2.0 \
        of remote write store the same points, but differ in what they report:\n\n\
        | Data | Stored | Response in 1.0 | Response in 2.0 |\n\
        |---|---|---|---|\n\
        | Sample with a finite value | yes | 204 | 204; counted as written |\n\
        | [Stale marker, NaN, infinity](clients.md#stale-markers-nan-and-infinity) | yes | 204 | 204; counted as written |\n\
        | Metadata, start timestamp | no | 204 | 204 |\n\
        | A time outside the years 1677 to 2262 | no | 204 | 400 |\n\
        | Native histogram, exemplar | no | 204 | 400 |\n\
        | Expired sample, type conflict, too many series, a label named `time` | no | 400 | 400 |\n\n\
        After a 400, the other samples of the request are stored. After a 5xx, a request can safely be repeated. \
        `consistency` and `forward` work [as for `/write`](#write).\n\n\
        Version 2.0 also rejects a series that has no labels, or an empty or repeated label name. Its expanded labels \
        count towards `server.max_decompressed_body_size_bytes`.",
        ..Route::new("/api/v1/prom/write", "POST", RouteAction::PrometheusWrite)
    },
    Route {
        duty: Some(Duty::ReadPoints),
        counter: Some(|statistics| &statistics.prometheus_reads),
        description: "Answers the remote read requests of [Prometheus](clients.md#prometheus) from the database named by `db`. It \
        also returns the field `value` of points from line protocol, with the measurement as `__name__`.",
        ..Route::new("/api/v1/prom/read", "POST", RouteAction::PrometheusRead)
    },
    Route {
        description: "Evaluates the [PromQL](promql.md) in `query` at `time`, which is now by default. In all routes below \
        `/prometheus/`, `{db}` is `DATABASE` or `DATABASE/POLICY`, and the parameters and responses are \
        [those of Prometheus](promql.md#the-http-api).",
        example: r#"curl --fail "$HYPERBYTEDB_URL/prometheus/home/api/v1/query" --data-urlencode 'query=max(weather_temperature)'"#,
        ..Route::promql(
            "/prometheus/{db}/api/v1/query",
            "GET, POST, OPTIONS",
            PromqlRoute::Query,
        )
    },
    Route {
        description: "Evaluates `query` at each `step` from `start` to `end`.",
        ..Route::promql(
            "/prometheus/{db}/api/v1/query_range",
            "GET, POST, OPTIONS",
            PromqlRoute::QueryRange,
        )
    },
    Route {
        description: "Lists the series that satisfy any selector in `match[]`, between `start` and `end`.",
        ..Route::promql(
            "/prometheus/{db}/api/v1/series",
            "GET, POST, OPTIONS",
            PromqlRoute::Series,
        )
    },
    Route {
        description: "Lists the names of the labels of those series, or of all without `match[]`.",
        ..Route::promql(
            "/prometheus/{db}/api/v1/labels",
            "GET, POST, OPTIONS",
            PromqlRoute::Labels,
        )
    },
    Route {
        description: "Lists the values that one label has in those series. The label `__name__` has the metrics.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/prometheus/home/api/v1/label/__name__/values""#,
        ..Route::promql(
            "/prometheus/{db}/api/v1/label/{name}/values",
            "GET, POST, OPTIONS",
            PromqlRoute::LabelValues,
        )
    },
    Route {
        description: "Reports the version of Prometheus whose language the node follows.",
        ..Route::promql(
            "/prometheus/{db}/api/v1/status/buildinfo",
            "GET",
            PromqlRoute::BuildInfo,
        )
    },
    Route {
        description: "Returns an empty list, because the node does not store the types and help texts of metrics.",
        ..Route::promql(
            "/prometheus/{db}/api/v1/metadata",
            "GET",
            PromqlRoute::Metadata,
        )
    },
    Route {
        description: "Returns an empty list, because the node runs no rules of Prometheus.",
        ..Route::promql("/prometheus/{db}/api/v1/rules", "GET", PromqlRoute::Rules)
    },
    Route {
        class: RequestClass::Write,
        counter: Some(|statistics| &statistics.prometheus_writes),
        description: "Works like [`/api/v1/prom/write`](#apiv1promwrite), for clients that add this path to their base URL.",
        ..Route::new(
            "/prometheus/{db}/api/v1/write",
            "POST",
            RouteAction::PrometheusWrite,
        )
    },
    Route {
        description: "Executes one read-only [SQL](sql.md) statement. Parameters can be sent in the URL or in a \
        form-encoded body. Unknown parameters are rejected.\n\n\
        | Parameter | Meaning |\n\
        |---|---|\n\
        | `q` | The statement, at most 256 KiB. It can also be the whole body, with `Content-Type: text/plain`. |\n\
        | `db` | The database of tables that the statement does not qualify: `database` or `database/policy`. |\n\
        | `format` | `json` (the default), `jsonl`, `csv`, `arrow` or `parquet`. |\n\
        | `param_NAME` | The value of the placeholder `{NAME:Type}`. |\n\
        | `pushdown=false` | Sends every row to the SQL engine, whatever the conditions are. The result is the same. |\n\n\
        See [sql.md](sql.md#errors) for the status codes.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v1/sql?db=home&format=csv&param_city=Oslo" \
    --data-urlencode 'q=SELECT max(temperature) FROM weather WHERE city = {city:String}'"#,
        ..Route::new("/api/v1/sql", "OPTIONS, GET, POST", RouteAction::Sql)
    },
    Route {
        description: "Describes the caller and what the caller may do.\n\n\
        | Member | Meaning |\n\
        |---|---|\n\
        | `authentication` | Whether the node requires credentials. |\n\
        | `user` | The user's name; `null` if authentication is off or no admin exists yet. |\n\
        | `admin` | Whether the caller has admin privileges. Everybody has them if authentication is off. |\n\
        | `databases` | The databases that the caller may read or write, each with `name`, `read` and `write`. |\n\
        | `tasks`, `secrets`, `tokens`, `dashboards` | The caller's rights on all of them, as `read` and `write`. For `read`, one dashboard is enough. |",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v1/session""#,
        ..Route::new("/api/v1/session", "GET", RouteAction::Session)
    },
    Route {
        access: RouteAccess::Statements,
        description: "Lists statistics for each normalized statement: execution count, duration and errors. The \
        parameters `db` and `stmt_type` filter the list, `sort_by` and `order` sort it, and `limit` sets the maximum \
        number of entries. `DELETE` resets the statistics.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v1/statements?limit=5""#,
        ..Route::new("/api/v1/statements", "GET, DELETE", RouteAction::Statements)
    },
    Route {
        description: "Lists [the clients](client-list.md) that have written to this node since it started.\n\n\
        | Member | Meaning |\n\
        |---|---|\n\
        | `since` | When the node has started. |\n\
        | `is_cluster` | Whether other nodes have lists of their own. |\n\
        | `forgotten` | How often a client was removed from the list to make room. |\n\
        | `clients` | Each has `address`, `forwarded_for`, `user`, `token_id`, `token_description`, `agent`, `route`, \
        `database`, `policy`, `last_write`, `newest_point`, `clock_warning`, `points`, `refused_requests`, `refused_points`, \
        `problem` and `earlier_problems`. |\n\
        | `newest_point` | The newest timestamp of the last write. If it looks wrong, `clock_warning` says why. |\n\
        | `problem` | It is null, or has `time`, `is_recent` (within ten minutes), `kind`, `cause`, `advice` and `command`. |\n\
        | `earlier_problems` | The last problem of each other sort, newest first. |\n\
        | `tokens` | The `id` and the `last_use` of each token that has been used on this node since `tokens_since`. |\n\
        | `held_back_tokens` | The ids of the tokens whose user lacks some of their rights. |\n\
        | `warning` | It is null, or says that other machines use an open node [through a proxy](security.md#behind-a-proxy). |",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v1/clients""#,
        ..Route::for_admins(
            api_types::clients::CLIENTS_PATH,
            "GET",
            RouteAction::Clients,
        )
    },
    Route {
        description: "Lists the continuous queries. Each entry shows the query's last run, and the error if that run \
        failed. `last_run` is the time at which the run was due. For a new query, that time can be before `created`, \
        and does not prove that the query has run. `points_written` shows whether it has written anything. A query \
        with `RESAMPLE … FOR` writes right after its creation. `outdated` lists the \
        [results that the node could not bring up to date](continuous-queries.md#outdated-results).",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v1/continuous_queries""#,
        duty: Some(Duty::ReadSchema),
        ..Route::for_admins(
            "/api/v1/continuous_queries",
            "GET",
            RouteAction::ContinuousQueries,
        )
    },
    Route {
        description: "Lists the disk usage of each retention policy and its largest measurements. `files`, `rows` and \
        `bytes` count only data files. Rows that are not flushed yet are in `unflushed_rows`, where a point that was \
        written twice may count twice. `unflushed_bytes` is the memory that they take.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v1/storage""#,
        ..Route::for_admins("/api/v1/storage", "GET", RouteAction::Storage)
    },
    Route {
        description: "Tells the console's Overview what protects the node's data. `listens_locally` says whether the HTTP \
        port is open only to the node's own machine, and `has_s3_mirror` whether the node is configured to have an S3 mirror. \
        `has_made_backup` says whether a backup of all databases has been completed since the node started.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v1/precautions""#,
        ..Route::for_admins("/api/v1/precautions", "GET", RouteAction::Precautions)
    },
    Route {
        description: "Says what else the InfluxQL statements in `q` would change, and runs none of them. The member \
        `warnings` has a text for each consequence, such as the tokens that a dropped user or a new default policy cuts off.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v1/warnings" --data-urlencode 'q=DROP DATABASE home'"#,
        ..Route::for_admins("/api/v1/warnings", "POST", RouteAction::Warnings)
    },
    Route {
        description: "Tells the console's Overview about the node's [takeover](drop-in.md#the-takeover). `report` has a \
        `summary` of what has arrived, and `notes` on what has stayed behind or is inactive. It is null if there was no \
        takeover, and after `DELETE` has dismissed it. `warning` is null unless the node has found at its start that InfluxDB \
        has run again.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v1/takeover""#,
        ..Route::for_admins("/api/v1/takeover", "GET, DELETE", RouteAction::Takeover)
    },
    Route {
        description: "Starts a compaction. To compact only part of the data, set `db`, `rp`, `measurement`, `from` or \
        `to` in the JSON body. The request waits up to `wait_secs` seconds for the compaction to finish, and for the \
        removal of the replaced files that nobody reads. It returns 202 if that takes longer.\n\n\
        This route has a second use. If the node suspects that its wall clock is wrong, send the body \
        `{\"clock\": \"ok\"}` to confirm that the clock is correct.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v1/compact" --data-binary '{"db": "home", "wait_secs": 60}'"#,
        ..Route::for_admins("/api/v1/compact", "POST", RouteAction::Compact)
    },
    Route {
        duty: Some(Duty::ReadPoints),
        description: "Used by `hyperbytedb backup`. `POST` starts a backup and returns its `id` and file list. `GET` \
        with the parameters `id` and `file` downloads one of these files. `DELETE` with `id` ends the backup. The \
        response to `POST` has a `warning` if the node [may be stale](../cluster/clustering.md#a-node-that-is-cut-off).",
        example: r#"curl --fail --request POST "$HYPERBYTEDB_URL/api/v1/backup?database=home""#,
        ..Route::for_admins("/api/v1/backup", "GET, POST, DELETE", RouteAction::Backup)
    },
    Route {
        description: "Used by [`hyperbytedb repair`](../repair/corrupt-file.md). A member of a cluster refuses it.\n\n\
        | Request | Meaning |\n\
        |---|---|\n\
        | `POST` with `step=verify` | Verifies some of the local data files. Repeat it with the response's `next_id` as \
        the parameter `first_id`, until that is null. |\n\
        | `POST` with `step=report` | Lists the files that are corrupt or missing. A node with S3 first fetches those that \
        its S3 bucket has. |\n\
        | `PUT` with `file` and `offset` | Takes the next piece of an intact copy of such a file. The response has \
        `\"done\": true` once the copy is verified and in place. |\n\
        | `POST` with `step=give_up` | Takes a JSON array of paths, and **gives up the points** of those files that are \
        damaged. Returns their paths. |",
        example: r#"curl --fail --request POST "$HYPERBYTEDB_URL/api/v1/repair?step=verify""#,
        ..Route::for_admins("/api/v1/repair", "POST, PUT", RouteAction::Repair)
    },
    Route {
        duty: Some(Duty::ReadPoints),
        description: "Exports the points of `db` as line protocol, preceded by the statements that create the database.\n\n\
        | Parameter | Meaning |\n\
        |---|---|\n\
        | `rp`, `measurement`, `start`, `end` | Select which points to export. `start` and `end` are RFC 3339 \
        timestamps. |\n\
        | `lponly=true` | Returns only line protocol, without the statements that create the database. |\n\
        | `format=parquet` | Returns one `measurement` of one `rp` as a Parquet file, or the text `no points`. With \
        `partitioned=true`, it has only flushed points, and the column names of \
        [a Parquet export](parquet.md#column-names). |\n\
        | other values of `format` | Used by `hyperbytedb export` for Parquet and Iceberg exports, and by `hyperbytedb correct`. |\n\n\
        A line protocol export fails if `rp` or `measurement` does not exist, or if `start` is after `end`. If an \
        export fails midway or is killed, its last line begins with `# BROKEN OFF`, and the connection breaks. It \
        does not break if the request has the header `X-Hyperbytedb-Checks-Failure-Line`, as those of our commands do. The \
        header `X-Hyperbytedb-Db-Id` identifies the node, and so does `X-Hyperbytedb-Node-Id` in a cluster.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v1/export?db=home&measurement=weather""#,
        ..Route::for_admins("/api/v1/export", "GET", RouteAction::Export)
    },
    Route {
        description: "`GET` returns the status of the [Iceberg tables](iceberg.md) that the node keeps current. If \
        `iceberg.location` is empty, it is `{\"enabled\":false}`. Times are RFC 3339 timestamps.\n\n\
        | Member | Meaning |\n\
        |---|---|\n\
        | `location`, `interval_seconds` | The configuration. |\n\
        | `node_id`, `exporter_node_id` | This node, and the node that exports; `null` if no leader is \
        known. |\n\
        | `lag_seconds`, `last_success` | The age, start and node of the last export in which nothing \
        failed; `null` if this node knows of none. |\n\
        | `running_since` | The start of this node's export in progress, or `null`. |\n\
        | `last_run` | This node's last export, until another node makes a newer one: `started`, \
        `duration_seconds`, `tables`, `changed_tables`, `failed_tables`, `files`, `bytes`, `removed_files`, and the \
        first 20 `failures` and `warnings`. |\n\n\
        `POST` starts an export after any that is in progress, waits for it and returns the status. If \
        anything fails, the response is 500 with the first failure. A node that is not the leader responds \
        with 503. With `take_over=true`, the export [takes the tables over](iceberg.md#after-a-restore), which deletes \
        from them the points that the node lacks, except expired ones.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v1/iceberg""#,
        ..Route::for_admins("/api/v1/iceberg", "GET, POST", RouteAction::Iceberg)
    },
    Route {
        description: "Serves the read-only [Iceberg REST catalog](iceberg.md#the-catalog); the URL for clients ends \
        in `/iceberg`. Users see only the tables of databases that they may read.\n\n\
        | `{id}` | Response |\n\
        |---|---|\n\
        | `config` | The supported endpoints. |\n\
        | `namespaces` | The namespaces that have tables. With `parent`, the list is empty. |\n\
        | `namespaces/NS` | One namespace: `database` or `database%2Fpolicy`. |\n\
        | `namespaces/NS/tables` | Its tables. |\n\
        | `namespaces/NS/tables/TABLE` | The current metadata of a table. |\n\
        | `namespaces/NS/views` | An empty list. |\n\n\
        Errors follow Iceberg's model: `error` is an object with `message`, `type` and `code`. If \
        `iceberg.location` is empty, the status is 501.",
        ..Route::new("/iceberg/v1/{id}", "GET, HEAD", RouteAction::IcebergCatalog)
    },
    Route {
        duty: Some(Duty::ReadPoints),
        description: "Returns a digest of `db`: the number of values and the sum of their hashes. The response has one \
        JSON line per measurement. With `by=field`, it has one line for each field of each series. Two databases with \
        equal digests contain the same points. The parameters `rp`, `measurement`, `start` and `end` select which \
        points to include. The hash is defined in `points/src/digest.rs`.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v1/digest?db=home&measurement=weather""#,
        ..Route::for_admins("/api/v1/digest", "GET", RouteAction::Digest)
    },
    Route {
        class: RequestClass::Write,
        duty: Some(Duty::ReadPoints),
        description: "Used by [`restore --merge`](backup.md#get-points-back). The body has points as columnar MessagePack, \
        with times in nanoseconds, and may be empty. The node looks up each value in `db` and `rp`, following renames. \
        With `apply=true`, it stores the values that it lacks. Otherwise it changes nothing, and the policy need not \
        exist; `duration_ns` then says how long it would keep points.\n\n\
        | Member | Meaning |\n\
        |---|---|\n\
        | `database`, `has_policy` | The current name of the database, or `null`, and whether it has the policy. |\n\
        | `measurements` | The missing values of each measurement: their `fields`, their `count`, and their first and \
        last `time`. |\n\
        | `series` | The same for each series. With more than 50 series, it is incomplete. |\n\
        | `different`, `expired` | The number of values for which the node has another one, and of those that have \
        expired. |",
        example: r#"curl --fail --request POST "$HYPERBYTEDB_URL/api/v1/merge?db=home&rp=autogen""#,
        ..Route::for_admins("/api/v1/merge", "POST", RouteAction::Merge)
    },
    Route {
        duty: Some(Duty::ReadPoints),
        description: "Used by [`hyperbytedb correct`](corrections.md) and the console. `GET` describes the database `db`. \
        `POST` runs one step of a correction in `db` and `rp`, which are taken literally. The step is JSON of at most \
        20,000 values or 2 MiB, and either writes or removes:\n\n\
        ```json\n\
        {\"series\": [{\"measurement\": \"temp\", \"tags\": {\"room\": \"hall\"}}],\n \
        \"changes\": [[{\"series\": 0, \"time\": \"1790000000000000000\", \"field\": \"value\", \"old\": \"85\", \"new\": null}]]}\n\
        ```\n\n\
        Each change is a list of values that change together, provided that each has its `old` or its `new` content. \
        A content is text such as `21.5`, `21i`, `21u`, `true` or `\"on\"`, or `null` for no value. Repeating a step is \
        harmless. The response lists the indexes of the changes that were `skipped`, and of those that have \
        `expired`. If some were made already, it lists those as `unchanged`. After status 413, send the step in halves. \
        With the header `X-Hyperbytedb-Recompute`, the node computes the roll-ups of the changed values again. Do not send it \
        for a rename or a move.\n\n\
        | Parameter | Meaning |\n\
        |---|---|\n\
        | `measurement`, `time` | `GET` returns the types of this measurement's `fields` in `rp`, in the shard group of this time in nanoseconds. A step does not check types. |\n\
        | `id` | Refuses the step unless the retention policy still has this id of its description. |\n\
        | `lookup=true` | Changes nothing, and returns the present `contents` of the listed values. |\n\
        | `flush=true` | Flushes first, so that an S3 mirror has the new values of a move before it loses the old ones. |",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v1/correct?db=home""#,
        ..Route::for_admins("/api/v1/correct", "GET, POST", RouteAction::Correct)
    },
    Route {
        duty: Some(Duty::ReadPoints),
        description: "Used by `hyperbytedb migrate` and `hyperbytedb shadow`: see [from-influxdb.md](from-influxdb.md). The \
        last path segment is the operation. The `status` operation reports whether a migration is in progress and \
        which databases it copies. The other operations may change between versions, so use a CLI of the same version \
        as the node.",
        example: r#"curl --fail --request POST "$HYPERBYTEDB_URL/api/v1/migration/status""#,
        ..Route::for_admins("/api/v1/migration/{id}", "POST", RouteAction::Migration)
    },
    Route {
        access: RouteAccess::Public,
        description: "Serves the web console: see [console.md](console.md). The page itself contains no data. \
        `console.enabled = false` disables it.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/console/""#,
        ..Route::new("/console/", "GET", RouteAction::Console)
    },
    Route {
        access: RouteAccess::Public,
        description: "Redirects from `/orgs/ID/dashboards/ID`, the address of a dashboard in InfluxDB 2.x, to that \
        dashboard in the console.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/orgs/0000000000000001/dashboards/0000000000000002""#,
        ..Route::new("/orgs/{id}", "GET", RouteAction::DashboardBookmark)
    },
    Route {
        access: RouteAccess::Public,
        description: "Redirects browsers to `/console/`. Other clients get 404, as in InfluxDB 1.x, or 200 \
        [in place of 2.x](drop-in.md#in-place-of-2x).",
        example: r#"curl --fail --header 'Accept: text/html' "$HYPERBYTEDB_URL/""#,
        ..Route::new("/", "GET, HEAD", RouteAction::Root)
    },
    Route {
        access: RouteAccess::Public,
        description: "Same as `/`.",
        example: r#"curl --fail --header 'Accept: text/html' "$HYPERBYTEDB_URL/console""#,
        ..Route::new("/console", "GET", RouteAction::Root)
    },
    Route {
        class: RequestClass::Write,
        description: "Imports a line protocol, CSV or `.xlsx` file into `db` and `rp`. The options of `hyperbytedb import` are passed as \
        parameters: `measurement`, `measurement_column`, `tags`, `fields`, `ignore`, `time`, `time_format`, `timezone`, \
        `ambiguous_time`, `period_start=true`, \
        `columns`, `skip_rows`, `delimiter`, `decimal`, `accounting=true`, `strip_units=true`, `missing`, `types`, \
        `sheet`, `accept`, `encoding`, `precision` \
        and `csv=true`. If `measurement` is not set, the measurement name is derived from the `file_name` parameter. \
        `dry_run=true` returns the first points and writes nothing; an admin may then omit `db`. Unknown parameters \
        are rejected.\n\n\
        The response has these members:\n\n\
        | Member | Meaning |\n\
        |---|---|\n\
        | `written` | The number of lines written. |\n\
        | `refused` | The number of lines rejected. |\n\
        | `reasons` | Why those lines were rejected. |\n\
        | `warnings` | Any warnings about the import. |\n\
        | `csv.rows` | The number of CSV rows read. The `csv` object is present only for CSV files, and is omitted \
        in a dry run. |\n\
        | `csv.points`, `csv.values` | The number of points and field values stored. |\n\
        | `csv.replaced` | The number of rows that overwrote a value from an earlier row of the file. |\n\
        | `csv.conflicts` | The number of rows that overwrote an earlier value with a different one, so that the \
        earlier value was lost. |\n\
        | `overlap.merged`, `overlap.conflicts` | For line protocol, the number of lines with the series and time \
        of an earlier line, and how many of them overwrote a value with a different one. Lines without a \
        timestamp all get the time of the request. Omitted in a dry run. |\n\
        | `first_measurement` | The `name` of the first point's measurement, its first `numeric_field`, and its \
        time range in the file as `start_ms` and `end_ms` (exclusive). Omitted in a dry run. |\n\
        | `table` | In a dry run of a CSV file, the preview that the console shows. |",
        example: r#"printf 'time,city,temperature\n2025-12-22 00:00,Oslo,3.5\n' | curl --fail --data-binary @- \
  "$HYPERBYTEDB_URL/api/v1/import?db=home&measurement=weather&tags=city""#,
        ..Route::new("/api/v1/import", "POST", RouteAction::Import)
    },
    Route {
        description: "Counts the series of `db` per measurement. If `measurement` is set, the response also gives the \
        number of values of each tag, and lists the tag values that occur in the most series. `rp` selects a retention \
        policy, and `top` sets the maximum number of entries in each list (default: 50). The request does not read any \
        points.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v1/cardinality?db=home&measurement=weather""#,
        duty: Some(Duty::ReadPoints),
        ..Route::for_admins("/api/v1/cardinality", "GET", RouteAction::Cardinality)
    },
    Route {
        duty: Some(Duty::ReadPoints),
        description: "Lists the Parquet files that currently contain the points of `measurement` in `db`. `rp`, `start` and \
        `end` filter the list.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/api/v1/files?db=home&measurement=weather""#,
        ..Route::for_admins("/api/v1/files", "GET", RouteAction::Files)
    },
    Route {
        access: RouteAccess::Metrics,
        description: "Returns [metrics](metrics.md) for Prometheus, or 404 if `metrics.enabled` is off.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/metrics" | grep hyperbytedb_"#,
        ..Route::probe("/metrics", "GET, HEAD", RouteAction::Metrics)
    },
    Route {
        description: "Returns InfluxDB-compatible runtime statistics.",
        example: r#"curl --fail "$HYPERBYTEDB_URL/debug/vars""#,
        ..Route::for_admins("/debug/vars", "GET", RouteAction::DebugVars)
    },
    Route {
        description: "Returns the log level. `PUT` sets it to the value of the `level` parameter. The change lasts \
        until the process exits.",
        example: r#"curl --fail --request PUT "$HYPERBYTEDB_URL/debug/log-level?level=info""#,
        ..Route::for_admins("/debug/log-level", "GET, PUT", RouteAction::LogLevel)
    },
    Route {
        description: "Returns this node's view of its peers: the state of each peer, the versions of its two \
        processes, and its replication lag, measured in WAL entries. `problems` has the warnings of \
        `cluster status`.",
        ..Route::for_admins(
            "/cluster/metrics",
            "GET",
            RouteAction::Cluster(ClusterOperation::Metrics),
        )
    },
    Route {
        description: "Lists the nodes of the cluster with their addresses and states. A single node answers 404.",
        ..Route::for_admins(
            "/cluster/nodes",
            "GET",
            RouteAction::Cluster(ClusterOperation::Nodes),
        )
    },
    Route {
        description: "Returns the Raft leader, which orders schema changes.",
        ..Route::for_admins(
            "/cluster/leader",
            "GET",
            RouteAction::Cluster(ClusterOperation::Leader),
        )
    },
    Route {
        description: "Compares this node's data with its peers' data. `database` limits the comparison to one database. \
        `flush=true` compares all writes up to now, also those that have not been flushed yet. `hyperbytedb cluster` \
        uses further parameters to repeat a comparison.\n\n\
        | Member | Meaning |\n\
        |---|---|\n\
        | `peers` | The result for each peer, whose `state` is `equal` if it has the same data. |\n\
        | `missing` | [What a node lacks](../cluster/what-a-node-lacks.md). A peer that lacks points, but is \
        otherwise equal, has the state `incomplete`. |\n\
        | `delivery_error` | Why new writes would not reach a peer, or not leave it. |\n\
        | `raft.problems` | Only with `flush=true`. It is empty if there is a leader, and every node votes and has \
        applied the Raft log. |",
        ..Route::for_admins(
            "/cluster/replicas",
            "GET",
            RouteAction::Cluster(ClusterOperation::Replicas),
        )
    },
    Route {
        description: "Adds a node, or changes a node's address. Example body: `{\"node_id\": 4, \"addr\": \
        \"10.0.0.4:8086\"}`.",
        ..Route::for_admins(
            "/cluster/membership/add-node",
            "POST",
            RouteAction::Cluster(ClusterOperation::AddNode),
        )
    },
    Route {
        description: "[Removes a node](../cluster/membership.md#remove-a-node) permanently. Example body: `{\"node_id\": 4}`, \
        with `addr` as for `cluster remove-node`. Responds when the node has been removed; `warning` says \
        what may be lost. With `\"progress\": true`, it responds at once: repeat it until the response has no \
        `progress`.",
        ..Route::for_admins(
            "/cluster/membership/remove-node",
            "POST",
            RouteAction::Cluster(ClusterOperation::RemoveNode),
        )
    },
    Route {
        description: "[Accepts the loss](../cluster/corrupt-file.md#no-node-has-the-points) of points on all members. It \
        deletes no point from any node, but S3 mirrors and exports then lose the points that the nodes lack. The body \
        is `{\"db\":\"…\",\"measurement\":\"…\"}`. `accepted` in the response lists the tables and times.",
        ..Route::for_admins(
            "/cluster/accept-loss",
            "POST",
            RouteAction::Cluster(ClusterOperation::AcceptLoss),
        )
    },
    Route {
        description: "Prepares this node for shutdown. If the node is the Raft leader, it hands that role to another \
        node. The response gives the number of WAL entries that have not been replicated yet.",
        ..Route::for_admins(
            "/internal/drain",
            "POST",
            RouteAction::Cluster(ClusterOperation::Drain),
        )
    },
];
