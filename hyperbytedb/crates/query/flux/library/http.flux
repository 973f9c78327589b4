import "experimental"

// Adds `_status` and `_sent` to each row, from the status that `send` returns for it.
_sendRows = (tables=<-, send, isSent=(status) => status / 100 == 2) =>
    tables
        |> map(
            fn: (r) => {
                status = send(r)

                return {r with _status: string(v: status), _sent: string(v: isSent(status))}
            },
        )

// An endpoint that posts the `headers` and `data` that `mapFn` returns for each row. Only the status 200 counts as sent.
endpoint = (url) =>
    (mapFn) =>
        (tables=<-) =>
            tables
                |> _sendRows(
                    send: (r) => {
                        request = mapFn(r)

                        return post(url: url, headers: request.headers, data: request.data)
                    },
                    isSent: (status) => status == 200,
                )
                |> experimental.group(columns: ["_sent"], mode: "extend")
