import "dict"
import "strings"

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
