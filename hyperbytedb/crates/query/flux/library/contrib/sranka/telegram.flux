import "http"
import "json"

// The URL of Telegram's API, up to the bot's token.
defaultURL = "https://api.telegram.org/bot"

// Sends a message, and returns the status. With the default `parseMode`, characters such as `.` need a backslash.
message = (url=defaultURL, token, channel, text, parseMode="MarkdownV2", disableWebPagePreview=false, silent=true) =>
    http.post(
        url: url + token + "/sendMessage",
        headers: {"Content-Type": "application/json; charset=utf-8"},
        data:
            json.encode(
                v: {
                    chat_id: channel,
                    text: text,
                    parse_mode: parseMode,
                    disable_web_page_preview: disableWebPagePreview,
                    disable_notification: silent,
                },
            ),
    )

// An endpoint that sends the `channel`, `text` and `silent` that `mapFn` returns for each row.
endpoint = (url=defaultURL, token, parseMode="MarkdownV2", disableWebPagePreview=false) =>
    (mapFn) =>
        (tables=<-) =>
            tables
                |> http._sendRows(
                    url: url + token,
                    send: (r) => {
                        parts = mapFn(r)

                        return
                            message(
                                url: url,
                                token: token,
                                channel: parts.channel,
                                text: parts.text,
                                parseMode: parseMode,
                                disableWebPagePreview: disableWebPagePreview,
                                silent: if exists parts.silent then parts.silent else true,
                            )
                    },
                )
