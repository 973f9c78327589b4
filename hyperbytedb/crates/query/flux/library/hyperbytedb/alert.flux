// An alert is a task that ends with `when` or `silent`. This file has its reads and its receivers. The state machine
// between them is native, and the module `alert` of this crate describes it.
import "array"
import "contrib/bonitoo-io/hex"
import "date"
import "http"
import "influxdata/influxdb/secrets"
import "internal/debug"
import "json"
import "strings"
import "system"

_shorten = (v, n) => if strings.strlen(v) > n then strings.substring(v: v, start: 0, end: n) + "…" else v

// Receivers. Each takes a stream of messages, which have `id`, `alert`, `began`, `ended`, `firing` and `text`, and adds `_sent`.

_nobody = (tables=<-) => tables |> set(key: "_sent", value: "true")

_isSuccess = (status) => status / 100 == 2

_receiver = (secret, contentType, body, headers={}, isSent=_isSuccess) =>
    (tables=<-) => {
        url = secrets.get(key: secret)
        allHeaders = _withContentType(headers, contentType)
        send = (r) => http.post(url: url, headers: allHeaders, data: body(message: r))

        return tables |> http._sendRows(url, send, isSent)
    }

_jsonReceiver = (secret, body, headers={}, isSent=_isSuccess) =>
    _receiver(
        secret: secret,
        contentType: "application/json",
        headers: headers,
        body: (message) => json.encode(v: body(message)),
        isSent: isSent,
    )

// Slack takes these characters for links and mentions, even without its Markdown.
_escapeForSlack = (text) => {
    withoutAmpersands = strings.replaceAll(v: text, t: "&", u: "&amp;")
    withoutOpenings = strings.replaceAll(v: withoutAmpersands, t: "<", u: "&lt;")

    return strings.replaceAll(v: withoutOpenings, t: ">", u: "&gt;")
}

// A receiver for Slack. The secret contains the URL of an incoming webhook.
slack = (secret) => _jsonReceiver(secret: secret, body: (message) => ({text: _escapeForSlack(text: message.text), mrkdwn: false}))

// Discord cannot turn off its Markdown, which would swallow the underscores and backslashes of names.
_codeBlock = (text) => "```\n" + strings.replaceAll(v: text, t: "```", u: "'''") + "\n```"

// A receiver for Discord. The secret contains the URL of a webhook.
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

// A receiver for Microsoft Teams. The secret contains the URL of a workflow's webhook.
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

// A receiver for a chat of Telegram. The secret contains the URL of the bot's `sendMessage`.
telegram = (secret, chat) => _jsonReceiver(secret: secret, body: (message) => ({chat_id: chat, text: message.text}))

// ntfy takes more than 4,096 bytes for an attachment. A character has at most four.
_fitForNtfy = (text) => {
    byteCount = strings.strlen(v: hex.string(v: bytes(v: text))) / 2

    return if byteCount < 4096 then text else _shorten(v: text, n: 1000)
}

// A receiver for ntfy. The secret contains the URL of a topic.
ntfy = (secret) =>
    _receiver(secret: secret, contentType: "text/plain; charset=utf-8", body: (message) => bytes(v: _fitForNtfy(text: message.text)))

// Some receivers, such as Google Apps Script, do their work and then point to a page with the result. The services above do
// not, so their redirects mean that the URL is wrong.
_isHandled = (status) => _isSuccess(status) or status == 302 or status == 303

// A receiver that posts the result of `body` as JSON, with the `headers`. The `message` has `id`, `alert`, `began`, `ended`, `firing` and `text`. The secret contains the URL.
webhook = (secret, headers={}, body=(message) => message) => _jsonReceiver(secret: secret, body: body, headers: headers, isSent: _isHandled)

// A message in which no series begins or ends.
_plainMessage = (name, text) => array.from(rows: [{id: _taskId(), alert: name, began: 0, ended: 0, firing: 0, text: text}])

// Sends a test message to a receiver.
test = (send) => _plainMessage(name: "Test", text: "A test from HyperbyteDB") |> send()

// A run.

// Tells the receiver about the alert itself. This uses no bucket, because a missing one may be the news.
_sendNotice = (task, send) => {
    _plainMessage(name: task.name, text: task.notice)
        |> send()
        |> findRecord(fn: (key) => true, idx: 0)

    return _endNotice()
}

// `send` is applied even if there is no message, because that checks the receiver's origin.
_run = (step=<-, send) => {
    task = _task()

    return
        if task.notice != "" then
            _sendNotice(task, send)
        else if task.isRunning and now() > system.time() then
            die(msg: "an alert cannot run for a time in the future, so its offset must not be negative")
        else
            step
                |> send()
                |> _commit(step)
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

// An [alert](alerts.md) that fires for a series if, at a run, `fn` has been true for `atLeast`. It ends when the latest point and all within `calm` are false. Series that differ only in `ignoreTags` count as one. Without `send`, it only stores its state.
when = (bucket, measurement, field, where=(r) => true, fn, atLeast=0s, calm=5m, forget=7d, ignoreTags=[], send=_nobody, state="alerts") => {
    read = _reader(bucket, measurement, field, where)
    heldFrom = date.sub(from: now(), d: atLeast)
    oldest = date.sub(from: heldFrom, d: forget)
    // A range must not be empty, even if `calm` is 0s.
    calmFrom = date.sub(from: date.sub(from: now(), d: calm), d: 1ns)

    // A hit is a point for which `fn` is true, and a miss is any other. A value holds until the next point.
    latest = read(start: oldest) |> last()
    // This repeats rows of `latest`, unless the type has changed. Then `fn` fails, where the last number would hold.
    recent = read(start: calmFrom) |> last()
    recentHits =
        read(start: calmFrom)
            |> filter(fn)
            |> last()
    atStart = read(start: oldest, stop: date.add(to: heldFrom, d: 1ns)) |> last()
    missesSinceStart =
        read(start: heldFrom)
            |> filter(fn: (r) => not fn(r))
            |> last()

    // These are read only if earlier runs may have lacked the points of another member.
    historyFrom = date.sub(from: date.sub(from: date.sub(from: _lookBackFrom(), d: atLeast), d: calm), d: 1ns)
    beforeHistory = read(start: date.sub(from: date.sub(from: historyFrom, d: forget), d: 1ns), stop: historyFrom) |> last()
    hits = read(start: historyFrom) |> filter(fn)
    misses = read(start: historyFrom) |> filter(fn: (r) => not fn(r))

    step =
        if heldFrom == now() then
            _step(latest, recent, recentHits, beforeHistory, hits, misses, fn, atLeast, calm, forget, ignoreTags, bucket, state)
        else
            _step(
                latest,
                recent,
                recentHits,
                atStart,
                missesSinceStart,
                beforeHistory,
                hits,
                misses,
                fn,
                atLeast,
                calm,
                forget,
                ignoreTags,
                bucket,
                state,
            )

    return step |> _run(send)
}

// Like `when`, but fires for a series whose latest point is older than `atLeast`, and ends with its next point.
silent = (bucket, measurement, field, where=(r) => true, atLeast, forget=7d, ignoreTags=[], send=_nobody, state="alerts") => {
    read = _reader(bucket, measurement, field, where)
    silentBefore = date.sub(from: now(), d: atLeast)
    latest = read(start: date.sub(from: silentBefore, d: forget)) |> last()
    // The short read finds the points of a new type.
    recent = read(start: date.sub(from: silentBefore, d: 1ns)) |> last()

    return _step(latest, recent, silentBefore, atLeast, forget, ignoreTags, bucket, state) |> _run(send)
}
