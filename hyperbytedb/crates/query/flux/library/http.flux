import "experimental"

// Adds `_status` and `_sent` to each row, from the status that `send` returns for it. All requests go to `url`.
_sendRows = (tables=<-, url, send, isSent=(status) => status / 100 == 2) => {
    checked = _checkEndpoint(url)

    return
        tables
            |> map(
                fn: (r) => {
                    status = _sendRow(send, r)

                    return {r with _status: string(v: status), _sent: string(v: isSent(status))}
                },
            )
}

// An endpoint that posts the `headers` and `data` that `mapFn` returns for each row. Only the status 200 counts as sent.
endpoint = (url) =>
    (mapFn) =>
        (tables=<-) =>
            tables
                |> _sendRows(
                    url: url,
                    send: (r) => {
                        request = mapFn(r)

                        return post(url: url, headers: request.headers, data: request.data)
                    },
                    isSent: (status) => status == 200,
                )
                |> experimental.group(columns: ["_sent"], mode: "extend")
