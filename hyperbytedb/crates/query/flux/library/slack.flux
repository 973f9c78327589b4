import "http"
import "json"

// The URL of Slack's API for messages.
defaultURL = "https://slack.com/api/chat.postMessage"

_checkColor = (color) =>
    if color =~ /^(good|warning|danger|#[0-9a-fA-F]+)$/ then
        color
    else
        die(msg: "the color must be good, warning, danger, or # and hexadecimal digits")

// Sends a message, and returns the status. `color` is `good`, `warning`, `danger`, or `#` and hexadecimal digits.
message = (url=defaultURL, token="", channel, text, color) =>
    http.post(
        url: url,
        headers: {Authorization: "Bearer " + token, "Content-Type": "application/json"},
        data: json.encode(v: {channel: channel, attachments: [{color: _checkColor(color), text: text, mrkdwn_in: ["text"]}]}),
    )

// An endpoint that sends the `channel`, `text` and `color` that `mapFn` returns for each row.
endpoint = (url=defaultURL, token="") =>
    (mapFn) =>
        (tables=<-) =>
            tables
                |> http._sendRows(
                    url: url,
                    send: (r) => {
                        parts = mapFn(r)

                        return message(url: url, token: token, channel: parts.channel, text: parts.text, color: parts.color)
                    },
                )
