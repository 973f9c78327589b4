import "dict"
import "http"
import "json"
import "strings"

// The URL of PagerDuty's Events API.
defaultURL = "https://events.pagerduty.com/v2/enqueue"

// `resolve` for the level `ok`, otherwise `trigger`.
actionFromLevel = (level) => if strings.toLower(v: level) == "ok" then "resolve" else "trigger"

// `resolve` for the severity `ok`, otherwise `trigger`.
actionFromSeverity = (severity) => actionFromLevel(level: severity)

// `critical` for the level `crit`, `warning` for `warn`, `info` for `info` and `ok`, otherwise `error`.
severityFromLevel = (level) =>
    dict.get(
        dict: ["crit": "critical", "warn": "warning", "info": "info", "ok": "info"],
        key: strings.toLower(v: level),
        default: "error",
    )

_event = (parts, key) => {
    required = {
        summary: strings.substring(v: parts.summary, start: 0, end: 1024),
        timestamp: parts.timestamp,
        source: parts.source,
        severity: parts.severity,
        group: parts.group,
        class: parts.class,
    }
    located = if exists parts.component then {required with component: parts.component} else required

    return {
        routing_key: parts.routingKey,
        event_action: parts.eventAction,
        dedup_key: key,
        client: parts.client,
        client_url: parts.clientURL,
        payload: if exists parts.customDetails then {located with custom_details: parts.customDetails} else located,
    }
}

// An endpoint that sends an event for each row. `mapFn` returns `routingKey`, `client`, `clientURL`, `class`, `group`, `severity`, `eventAction`, `source`, `summary` and `timestamp`, and optionally `component` and `customDetails`.
endpoint = (url=defaultURL) =>
    (mapFn) =>
        (tables=<-) =>
            tables
                |> dedupKey()
                |> http._sendRows(
                    url: url,
                    send: (r) =>
                        http.post(
                            url: url,
                            headers: {"Content-Type": "application/json"},
                            data: json.encode(v: _event(parts: mapFn(r), key: r._pagerdutyDedupKey)),
                        ),
                )
