// An alert is a task that ends with `when` or `silent`. A run observes each series, compares that with the state of the
// previous run, sends at most one message about the changes, and stores the new state.
//
// The state is a snapshot at the run's `now()`. It has a point `alert` for each series that fires, is undelivered or has
// just ended. A point `alert_run` follows them, and commits it. The next run reads only the time of the newest
// `alert_run`. So it pays nothing for the history, and loses nothing however long the task has paused.
import "array"
import "contrib/bonitoo-io/hex"
import "date"
import "experimental"
import "http"
import "influxdata/influxdb/secrets"
import "internal/debug"
import "join"
import "json"
import "strings"
import "system"

_shorten = (v, n) => if strings.strlen(v) > n then strings.substring(v: v, start: 0, end: n) + "…" else v

_formatTime = (t) => strings.substring(v: string(v: time(v: t)), start: 0, end: 19) + "Z"

// Makes one table of a stream and one more row. A join fails on a stream without rows.
_withRow = (tables=<-, row) => union(tables: [array.from(rows: [row]), tables |> group()])

// Makes one row for each `subject` of some streams, whose rows have a `name` and a `value` for a column.
_bySubject = (streams) => union(tables: streams) |> pivot(rowKey: ["subject"], columnKey: ["name"], valueColumn: "value")

// Receivers. Each takes a stream of messages, which have `alert`, `began`, `ended` and `text`, and adds `_sent`.

_nobody = (tables=<-) => tables |> set(key: "_sent", value: "true")

_receiver = (secret, contentType, body) =>
    (tables=<-) => {
        url = secrets.get(key: secret)
        send = (r) => http.post(url: url, headers: {"Content-Type": contentType}, data: body(message: r))

        return tables |> http._sendRows(url, send)
    }

_jsonReceiver = (secret, body) =>
    _receiver(secret: secret, contentType: "application/json", body: (message) => json.encode(v: body(message)))

// Slack takes these characters for links and mentions, even without its Markdown.
_escapeForSlack = (text) => {
    withoutAmpersands = strings.replaceAll(v: text, t: "&", u: "&amp;")
    withoutOpenings = strings.replaceAll(v: withoutAmpersands, t: "<", u: "&lt;")

    return strings.replaceAll(v: withoutOpenings, t: ">", u: "&gt;")
}

// A receiver for Slack. The secret holds the URL of an incoming webhook.
slack = (secret) => _jsonReceiver(secret: secret, body: (message) => ({text: _escapeForSlack(text: message.text), mrkdwn: false}))

// Discord cannot turn off its Markdown, which would swallow the underscores and backslashes of names.
_codeBlock = (text) => "```\n" + strings.replaceAll(v: text, t: "```", u: "'''") + "\n```"

// A receiver for Discord. The secret holds the URL of a webhook.
discord = (secret) =>
    _jsonReceiver(secret: secret, body: (message) => ({content: _codeBlock(text: message.text), allowed_mentions: {parse: []}}))

// Unlike a TextBlock, a RichTextBlock has no Markdown.
_adaptiveCard = (text) =>
    ({
        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
        type: "AdaptiveCard",
        version: "1.2",
        body:
            strings.split(v: text, t: "\n")
                |> array.map(fn: (x) => ({type: "RichTextBlock", inlines: [{type: "TextRun", text: x}]})),
    })

// A receiver for Microsoft Teams. The secret holds the URL of a workflow's webhook.
teams = (secret) =>
    _jsonReceiver(
        secret: secret,
        body: (message) => {
            attachment = {
                contentType: "application/vnd.microsoft.card.adaptive",
                contentUrl: debug.null(),
                content: _adaptiveCard(text: message.text),
            }

            return {type: "message", attachments: [attachment]}
        },
    )

// A receiver for a chat of Telegram. The secret holds the URL of the bot's `sendMessage`.
telegram = (secret, chat) => _jsonReceiver(secret: secret, body: (message) => ({chat_id: chat, text: message.text}))

// ntfy takes more than 4,096 bytes for an attachment. A character has at most four.
_fitForNtfy = (text) => {
    byteCount = strings.strlen(v: hex.string(v: bytes(v: text))) / 2

    return if byteCount < 4096 then text else _shorten(v: text, n: 1000)
}

// A receiver for ntfy. The secret holds the URL of a topic.
ntfy = (secret) =>
    _receiver(secret: secret, contentType: "text/plain; charset=utf-8", body: (message) => bytes(v: _fitForNtfy(text: message.text)))

// A receiver that posts `alert`, `began`, `ended` and `text` as JSON. The secret holds the URL.
webhook = (secret) => _jsonReceiver(secret: secret, body: (message) => message)

// Sends a test message to a receiver.
test = (send) => array.from(rows: [{alert: "Test", began: 0, ended: 0, text: "A test from HyperbyteDB"}]) |> send()

// The message. With these limits, it stays within Discord's 2,000 characters.

_maxLines = 10

_line = (r) =>
    "\n${strings.toUpper(v: r.state)} ${_shorten(v: r.subject, n: 100)}: ${_shorten(v: r.value, n: 40)} (fired at ${_formatTime(t: r.since)})"

// Makes one message of the series that have something to report, or none without them.
_compose = (tables=<-, name) =>
    tables
        |> sort(columns: ["state", "subject"])
        |> reduce(
            identity: {began: 0, ended: 0, lines: ""},
            fn: (r, accumulator) =>
                ({
                    began: accumulator.began + int(v: r.state == "firing"),
                    ended: accumulator.ended + int(v: r.state != "firing"),
                    lines: accumulator.lines + (if accumulator.began + accumulator.ended < _maxLines then _line(r) else ""),
                }),
        )
        |> filter(fn: (r) => r.began + r.ended > 0)
        |> map(
            fn: (r) => {
                heading = "${_shorten(v: name, n: 80)}: ${r.began} began, ${r.ended} ended"
                unlisted = r.began + r.ended - _maxLines
                ending = if unlisted > 0 then "\nand ${unlisted} more" else ""

                return {alert: name, began: r.began, ended: r.ended, text: heading + r.lines + ending}
            },
        )

// The state.

_noSnapshot = {time: 1970-01-01T00:00:00Z, hasReceiver: false}

// Finds the newest snapshot. One from the future was left by a wrong clock, and must not mute the alert. Unless somebody
// deletes it, the run that reaches its time still takes it for the state.
_findSnapshot = (bucket, task) => {
    newest =
        from(bucket)
            |> range(start: 0, stop: date.add(to: system.time(), d: 1ns))
            |> filter(fn: (r) => r._measurement == "alert_run" and r._field == "has_receiver" and r.task == task.id)
            |> last()
            |> findRecord(fn: (key) => true, idx: 0)

    return if exists newest._time then {time: newest._time, hasReceiver: newest._value} else _noSnapshot
}

// The series that were firing or undelivered in a snapshot. Reading a field of every series is costly, so `state` and
// `delivered` are read only where they differ from the usual.
_readSnapshot = (bucket, task, snapshot) => {
    read = (field, fn) =>
        from(bucket)
            |> range(start: snapshot.time, stop: date.add(to: snapshot.time, d: 1ns))
            |> filter(fn: (r) => r._measurement == "alert" and r._field == field and r.task == task.id)
            |> filter(fn)
            |> group()
            |> map(fn: (r) => ({subject: r.subject, name: field, value: string(v: r._value)}))

    since = read(field: "since", fn: (r) => true)
    ended = read(field: "state", fn: (r) => r._value != "firing")
    undelivered = read(field: "delivered", fn: (r) => r._value == false)

    // A receiver that was added since then has not heard of the series that fire.
    isNewReceiver = task.hasReceiver and not snapshot.hasReceiver

    return
        _bySubject(streams: [since, ended, undelivered])
            |> map(
                fn: (r) =>
                    ({
                        subject: r.subject,
                        state: if exists r.state then r.state else "firing",
                        delivered: not exists r.delivered and (exists r.state or not isNewReceiver),
                        since: int(v: r.since),
                    }),
            )
            |> filter(fn: (r) => r.state == "firing" or not r.delivered)
}

// Takes all series with their new state. `alert_run` is computed from what `to` has passed on, so it is written last.
_writeSnapshot = (tables=<-, bucket, task) => {
    isStored = (r) => r.state == "firing" or r.isDue

    written =
        tables
            |> filter(fn: isStored)
            |> map(fn: (r) => ({r with _time: now(), _measurement: "alert", task: task.id}))
            |> to(
                bucket: bucket,
                tagColumns: ["task", "subject"],
                fieldFn: (r) => ({state: r.state, delivered: r.delivered, since: r.since, value: r.value}),
            )

    return
        union(tables: [written, tables |> filter(fn: (r) => not isStored(r))])
            |> map(fn: (r) => ({series: int(v: r.isSeen), firing: int(v: r.state == "firing"), undelivered: int(v: not r.delivered)}))
            |> cumulativeSum(columns: ["series", "firing", "undelivered"])
            |> tail(n: 1)
            |> map(fn: (r) => ({r with _time: now(), _measurement: "alert_run", task: task.id, has_receiver: task.hasReceiver}))
            |> group(columns: ["_measurement", "task"])
            |> experimental.to(bucket)
}

// A run.

// The new state of a series. Either record is null if it lacks the series. `isDue` says that the message must name it.
_advance = (observed, stored) => {
    isSeen = exists observed.subject and observed.subject != ""
    isKnown = exists stored.subject
    before = if isKnown then stored.state else "ok"
    state =
        if not isSeen then
            if before == "firing" then "gone" else before
        else if before == "firing" then
            if observed.ends then "ok" else "firing"
        else if observed.begins then
            "firing"
        else
            "ok"

    return {
        subject: if isSeen then observed.subject else stored.subject,
        state: state,
        since: if isKnown and (before == "firing" or state != "firing") then stored.since else int(v: now()),
        value: if isSeen then observed.value else "no recent point",
        isSeen: isSeen,
        isDue: state != before or (isKnown and not stored.delivered),
    }
}

// Sends the message about the series that are due, and adds `delivered` to all.
_deliver = (tables=<-, send, task) => {
    outcome =
        tables
            |> filter(fn: (r) => r.isDue)
            |> _compose(name: task.name)
            |> send()
            |> map(fn: (r) => ({isDue: true, isSent: r._sent == "true"}))
            |> _withRow(row: {isDue: false, isSent: true})

    return
        join.inner(
            left: tables,
            right: outcome,
            on: (l, r) => l.isDue == r.isDue,
            as: (l, r) => ({l with delivered: r.isSent}),
        )
}

// Gives each series that is observed or stored its new state. The rows without a subject stand for no series.
_compare = (tables=<-, stored) => {
    // Tags with spaces can give two series the same subject. The one that fires counts.
    observed =
        tables
            |> _withRow(row: {subject: "", begins: false, ends: true, value: ""})
            |> sort(columns: ["ends"])
            |> unique(column: "subject")

    return
        join.full(
            left: observed,
            right: stored |> _withRow(row: {subject: "", state: "ok", delivered: true, since: 0}),
            on: (l, r) => l.subject == r.subject,
            as: (l, r) => _advance(observed: l, stored: r),
        )
}

// Takes one row for each series, with `subject`, `begins`, `ends` and `value`.
_run = (tables=<-, send, bucket) => {
    task = _task()

    // While the script is compiled, nothing can be read, but the whole graph is needed to find its buckets.
    previous =
        if not task.isRunning then
            _noSnapshot
        else if now() > system.time() then
            die(msg: "an alert cannot run for a time in the future, so its offset must not be negative")
        else
            _findSnapshot(bucket, task)

    // A run that is older than the state would send stale news.
    return
        if now() < previous.time then
            array.from(rows: [{skipped: true}])
        else
            tables
                |> _compare(stored: _readSnapshot(bucket: bucket, task: task, snapshot: previous))
                |> _deliver(send, task)
                |> _writeSnapshot(bucket, task)
}

// The conditions.

// A second `range` is not pushed down, so each question gets a `from` of its own. If the field has numbers in one shard
// group and texts or booleans in the next, a read of both has only the numbers.
_reader = (bucket, measurement, field, where) =>
    (start, stop=now()) =>
        from(bucket)
            |> range(start, stop)
            |> filter(fn: (r) => r._measurement == measurement and r._field == field)
            |> filter(fn: where)

// An [alert](alerts.md) that fires for a series if, at a run, `fn` has been true for `atLeast`. It ends when the latest point and all within `calm` are false. Without `send`, it only stores its state.
when = (bucket, measurement, field, where=(r) => true, fn, atLeast=0s, calm=5m, forget=7d, send=_nobody, state="alerts") => {
    read = _reader(bucket, measurement, field, where)
    heldFrom = date.sub(from: now(), d: atLeast)
    oldest = date.sub(from: heldFrom, d: forget)
    // A range must not be empty, even if `calm` is 0s.
    calmFrom = date.sub(from: date.sub(from: now(), d: calm), d: 1ns)
    isInstant = heldFrom == now()
    asColumn = (tables=<-, name) =>
        tables |> map(fn: (r) => ({subject: r._alertSubject, name: name(r), value: string(v: r._value)}))
    nameLatest = (r) => if fn(r) then "latestHit" else "latestMiss"

    // A hit is a point for which `fn` is true, and a miss is any other. A value holds until the next point.
    latest =
        read(start: oldest)
            |> last()
            |> _addSubject()
            |> asColumn(name: nameLatest)
    // This repeats a row of `latest`, unless the type has changed. Then `fn` fails, where the last number would hold.
    recentSample =
        read(start: calmFrom)
            |> last()
            |> _addSubject()
            |> group()
            |> limit(n: 1)
            |> asColumn(name: nameLatest)
    recentHit =
        read(start: calmFrom)
            |> filter(fn)
            |> last()
            |> _addSubject()
            |> asColumn(name: (r) => "recentHit")
    hitAtStart =
        read(start: oldest, stop: date.add(to: heldFrom, d: 1ns))
            |> last()
            |> filter(fn)
            |> _addSubject()
            |> asColumn(name: (r) => "hitAtStart")
    missSinceStart =
        read(start: heldFrom)
            |> filter(fn: (r) => not fn(r))
            |> last()
            |> _addSubject()
            |> asColumn(name: (r) => "missSinceStart")
    columns =
        if isInstant then
            [latest, recentSample, recentHit]
        else
            [latest, recentSample, recentHit, hitAtStart, missSinceStart]

    observe = (r) => {
        isHit = exists r.recentHit or exists r.latestHit

        return {
            subject: r.subject,
            begins: if isInstant then isHit else exists r.hitAtStart and not exists r.missSinceStart,
            ends: not isHit,
            value: if exists r.recentHit then r.recentHit else if isHit then r.latestHit else r.latestMiss,
        }
    }

    return
        _bySubject(streams: columns)
            |> map(fn: observe)
            |> _run(send: send, bucket: state)
}

// Like `when`, but fires for a series whose latest point is older than `atLeast`, and ends with its next point.
silent = (bucket, measurement, field, where=(r) => true, atLeast, forget=7d, send=_nobody, state="alerts") => {
    read = _reader(bucket, measurement, field, where)
    silentBefore = date.sub(from: now(), d: atLeast)
    readLatest = (reach) =>
        read(start: date.sub(from: silentBefore, d: reach))
            |> last()
            |> drop(columns: ["_start", "_stop", "_value"])

    // The short read finds the points of a new type.
    return
        union(tables: [readLatest(reach: forget), readLatest(reach: 1ns)])
            |> top(n: 1, columns: ["_time"])
            |> _addSubject()
            |> map(
                fn: (r) =>
                    ({
                        subject: r._alertSubject,
                        begins: r._time < silentBefore,
                        ends: r._time >= silentBefore,
                        value: "last point at " + _formatTime(t: r._time),
                    }),
            )
            |> _run(send: send, bucket: state)
}
