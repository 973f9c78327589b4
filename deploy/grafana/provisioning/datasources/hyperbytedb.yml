apiVersion: 1
datasources:
  - name: Prometheus
    uid: hyperbytedb-prometheus
    type: prometheus
    access: proxy
    url: http://prometheus:9090
    isDefault: true
  # Queries in InfluxQL, as with an InfluxDB 1.x.
  - name: HyperbyteDB
    uid: hyperbytedb-influxql
    type: influxdb
    access: proxy
    url: ${SCHEME}://node1:8086
    # With one dollar sign and no braces, Grafana expands a variable once, and leaves a `$` in its value alone.
    user: $READER_USER
    secureJsonData:
      password: $READER_PASSWORD
    # Both are on one network of containers, and the authority there is not one of the system's.
    jsonData: {dbName: demo, httpMode: POST, tlsSkipVerify: true}
