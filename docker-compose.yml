# Three nodes, each a database and its replicator, with Prometheus and Grafana:
#
#   docker compose up -d
#
# The first start builds the images. Each container can be restarted alone.
# .env.example tells what can be set. More of it:
#
#   docker compose --profile demo up -d                                 something to look at
#   cat deploy/s3.env >>.env; docker compose --profile s3 up -d         files in a bucket, too
#   cat deploy/tls.env >>.env; docker compose --profile tls up -d       HTTPS everywhere
#   cat deploy/trino.env >>.env; docker compose --profile trino up -d   Iceberg tables in a bucket, and Trino
#
# deploy/authentication.env turns authentication on.

x-node: &node
  image: ${HYPERBYTEDB_IMAGE:-hyperbytedb:latest}
  restart: unless-stopped
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges"]
  mem_limit: ${NODE_MEMORY:-2g}
  stop_grace_period: 120s
  depends_on: &after-secret
    secret: {condition: service_completed_successfully}
  command: ["serve", "--config", "/etc/hyperbytedb/node.toml"]
  logging: &logging
    driver: json-file
    options: {max-size: 10m, max-file: "3"}

x-replicator: &replicator
  image: ${HYPERBYTEDB_REPLICATOR_IMAGE:-hyperbytedb-replicator:latest}
  restart: unless-stopped
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges"]
  mem_limit: ${REPLICATOR_MEMORY:-512m}
  stop_grace_period: 30s
  depends_on: *after-secret
  logging: *logging

# The replicators read the same configuration.
x-environment: &environment
  # Passed on only if it is set. A default of false would override an `auth.enabled` in deploy/node.toml.
  HYPERBYTEDB__AUTH__ENABLED:
  HYPERBYTEDB__CLUSTER__SECRET: ${CLUSTER_SECRET:-}
  HYPERBYTEDB__CLUSTER__SECRET_FILE: /run/hyperbytedb-secret/secret
  HYPERBYTEDB__SQL__MEMORY_MAX_MB: ${SQL_MEMORY_MB:-1024}
  HYPERBYTEDB__STORAGE__BACKEND: ${STORAGE_BACKEND:-local}
  HYPERBYTEDB__STORAGE__S3__BUCKET: ${S3_BUCKET:-}
  HYPERBYTEDB__STORAGE__S3__REGION: ${S3_REGION:-}
  HYPERBYTEDB__STORAGE__S3__ENDPOINT: ${S3_ENDPOINT:-}
  HYPERBYTEDB__STORAGE__S3__ACCESS_KEY_ID: ${S3_ACCESS_KEY_ID:-}
  HYPERBYTEDB__STORAGE__S3__SECRET_ACCESS_KEY: ${S3_SECRET_ACCESS_KEY:-}
  HYPERBYTEDB__ICEBERG__LOCATION: ${ICEBERG_LOCATION:-}
  HYPERBYTEDB__ICEBERG__INTERVAL: ${ICEBERG_INTERVAL:-1h}
  HYPERBYTEDB__ICEBERG__KEEP: ${ICEBERG_KEEP:-1d}
  HYPERBYTEDB__SERVER__TLS_ENABLED: ${TLS:-false}
  HYPERBYTEDB__SERVER__TLS_CERT_PATH: ${TLS_CERT_PATH:-}
  HYPERBYTEDB__SERVER__TLS_KEY_PATH: ${TLS_KEY_PATH:-}
  HYPERBYTEDB__SERVER__TLS_CLIENT_CA_PATH: ${TLS_CA_PATH:-}
  HYPERBYTEDB__CLUSTER__TLS_CA_PATH: ${TLS_CA_PATH:-}

# What the databases create at the cluster's first start. Later starts create only a missing administrator.
x-first-start: &first-start
  INFLUXDB_ADMIN_USER: ${ADMIN_USER:-}
  INFLUXDB_ADMIN_PASSWORD: ${ADMIN_PASSWORD:-}
  INFLUXDB_DB: ${READER_DATABASE:-}
  INFLUXDB_READ_USER: ${READER_USER:-}
  INFLUXDB_READ_USER_PASSWORD: ${READER_PASSWORD:-}

# A database cannot see where its port is published. Beyond loopback, it does not start without authentication.
x-published: &published
  HYPERBYTEDB_PUBLISHED_ADDRESS: ${BIND:-127.0.0.1}

x-cluster-1: &cluster-1
  <<: *environment
  HYPERBYTEDB__CLUSTER__NODE_ID: "1"
  HYPERBYTEDB__CLUSTER__CLUSTER_ADDR: node1:8086
  HYPERBYTEDB__CLUSTER__REPLICATOR_ADDR: replicator1:8087
  HYPERBYTEDB__CLUSTER__PEERS: node2:8086, node3:8086
x-cluster-2: &cluster-2
  <<: *environment
  HYPERBYTEDB__CLUSTER__NODE_ID: "2"
  HYPERBYTEDB__CLUSTER__CLUSTER_ADDR: node2:8086
  HYPERBYTEDB__CLUSTER__REPLICATOR_ADDR: replicator2:8087
  HYPERBYTEDB__CLUSTER__PEERS: node1:8086, node3:8086
x-cluster-3: &cluster-3
  <<: *environment
  HYPERBYTEDB__CLUSTER__NODE_ID: "3"
  HYPERBYTEDB__CLUSTER__CLUSTER_ADDR: node3:8086
  HYPERBYTEDB__CLUSTER__REPLICATOR_ADDR: replicator3:8087
  HYPERBYTEDB__CLUSTER__PEERS: node1:8086, node2:8086

services:
  # One service builds each image: builds that finish together under one name make each other fail.

  # Generates the secret that the nodes use unless CLUSTER_SECRET is set, once. The replicator's image always has a shell,
  # and its directory gives the new volume to the nodes' user.
  secret:
    <<: *replicator
    build: {context: ., target: replicator, args: &build-args {BINARIES: "${BINARIES:-compiled}"}}
    restart: "no"
    depends_on: {}
    entrypoint: ["/bin/sh", "-euc"]
    command:
      - |
        cd /var/lib/hyperbytedb-replicator
        umask 077
        [ -s secret ] || { head -c 24 /dev/urandom | base64 >secret.new; sync secret.new; mv secret.new secret; }
    volumes: ["secret:/var/lib/hyperbytedb-replicator"]

  node1:
    <<: *node
    build: {context: ., target: hyperbytedb, args: *build-args}
    environment: {<<: [*cluster-1, *first-start, *published]}
    ports: ["${BIND:-127.0.0.1}:${NODE1_PORT:-8086}:8086"]
    volumes: ["./deploy/node.toml:/etc/hyperbytedb/node.toml:ro", "node1-data:/var/lib/hyperbytedb", "node1-run:/run/hyperbytedb", "secret:/run/hyperbytedb-secret:ro", "certificates:/var/lib/hyperbytedb-tls:ro"]
  replicator1:
    <<: *replicator
    environment: *cluster-1
    volumes: ["./deploy/node.toml:/etc/hyperbytedb/node.toml:ro", "replicator1-data:/var/lib/hyperbytedb-replicator", "node1-run:/run/hyperbytedb", "secret:/run/hyperbytedb-secret:ro", "certificates:/var/lib/hyperbytedb-tls:ro"]

  node2:
    <<: *node
    environment: {<<: [*cluster-2, *first-start, *published]}
    ports: ["${BIND:-127.0.0.1}:${NODE2_PORT:-8186}:8086"]
    volumes: ["./deploy/node.toml:/etc/hyperbytedb/node.toml:ro", "node2-data:/var/lib/hyperbytedb", "node2-run:/run/hyperbytedb", "secret:/run/hyperbytedb-secret:ro", "certificates:/var/lib/hyperbytedb-tls:ro"]
  replicator2:
    <<: *replicator
    environment: *cluster-2
    volumes: ["./deploy/node.toml:/etc/hyperbytedb/node.toml:ro", "replicator2-data:/var/lib/hyperbytedb-replicator", "node2-run:/run/hyperbytedb", "secret:/run/hyperbytedb-secret:ro", "certificates:/var/lib/hyperbytedb-tls:ro"]

  node3:
    <<: *node
    environment: {<<: [*cluster-3, *first-start, *published]}
    ports: ["${BIND:-127.0.0.1}:${NODE3_PORT:-8286}:8086"]
    volumes: ["./deploy/node.toml:/etc/hyperbytedb/node.toml:ro", "node3-data:/var/lib/hyperbytedb", "node3-run:/run/hyperbytedb", "secret:/run/hyperbytedb-secret:ro", "certificates:/var/lib/hyperbytedb-tls:ro"]
  replicator3:
    <<: *replicator
    environment: *cluster-3
    volumes: ["./deploy/node.toml:/etc/hyperbytedb/node.toml:ro", "replicator3-data:/var/lib/hyperbytedb-replicator", "node3-run:/run/hyperbytedb", "secret:/run/hyperbytedb-secret:ro", "certificates:/var/lib/hyperbytedb-tls:ro"]

  prometheus:
    image: ${PROMETHEUS_IMAGE:-prom/prometheus:v2.53.5}
    restart: unless-stopped
    entrypoint: ["/bin/prometheus"]
    command:
      - --config.file=/etc/prometheus/${PROMETHEUS_CONFIG:-prometheus.yml}
      - --storage.tsdb.path=/prometheus
      - --storage.tsdb.retention.time=31d
    ports: ["${BIND:-127.0.0.1}:${PROMETHEUS_PORT:-9090}:9090"]
    volumes: ["./deploy/prometheus:/etc/prometheus:ro", "prometheus-data:/prometheus", "certificates:/var/lib/hyperbytedb-tls:ro"]
    logging: *logging

  grafana:
    image: ${GRAFANA_IMAGE:-grafana/grafana:11.6.1}
    restart: unless-stopped
    environment:
      GF_SECURITY_ADMIN_PASSWORD: ${GRAFANA_PASSWORD:-admin}
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/node.json
      SCHEME: ${SCHEME:-http}
      READER_USER: ${READER_USER:-}
      READER_PASSWORD: ${READER_PASSWORD:-}
    ports: ["${BIND:-127.0.0.1}:${GRAFANA_PORT:-3000}:3000"]
    volumes: ["./deploy/grafana/provisioning:/etc/grafana/provisioning:ro", "./deploy/grafana/dashboards:/etc/grafana/dashboards:ro", "grafana-data:/var/lib/grafana"]
    logging: *logging

  # Profile demo: hosts and weather, a point a second each.
  demo:
    <<: *node
    profiles: [demo]
    command: ["demo", "--url", "${SCHEME:-http}://node1:8086", "--user", "${ADMIN_USER:-admin}"]
    # A node without authentication ignores the user.
    environment:
      HYPERBYTEDB_PASSWORD: ${ADMIN_PASSWORD:-unused}
    healthcheck: {disable: true}

  # Profile s3: a small service that speaks S3, to try it. deploy/s3.env names it.
  s3:
    image: ${S3_IMAGE:-hyperbytedb-s3:latest}
    build: {context: ., target: s3, args: *build-args}
    profiles: [s3, trino]
    restart: unless-stopped
    environment:
      S3_BUCKET: ${S3_BUCKET:-}
      S3_ACCESS_KEY_ID: ${S3_ACCESS_KEY_ID:-}
      S3_SECRET_ACCESS_KEY: ${S3_SECRET_ACCESS_KEY:-}
    volumes: ["s3-data:/var/lib/hyperbytedb"]
    logging: *logging

  # Profile trino: reads the Iceberg tables that the nodes keep in the service s3. deploy/trino.env turns them on.
  trino:
    image: ${TRINO_IMAGE:-trinodb/trino:434}
    profiles: [trino]
    restart: unless-stopped
    mem_limit: ${TRINO_MEMORY:-2g}
    environment:
      CATALOG_URL: http://node1:8086/iceberg
      # Trino requires a token. A node without authentication ignores it.
      CATALOG_TOKEN: ${TRINO_TOKEN:-trino:unused}
      S3_ENDPOINT: ${S3_ENDPOINT:-}
      S3_REGION: ${S3_REGION:-us-east-1}
      S3_ACCESS_KEY_ID: ${S3_ACCESS_KEY_ID:-}
      S3_SECRET_ACCESS_KEY: ${S3_SECRET_ACCESS_KEY:-}
    ports: ["${BIND:-127.0.0.1}:${TRINO_PORT:-8080}:8080"]
    volumes: ["./deploy/trino:/etc/trino/catalog:ro"]
    logging: *logging

  # Profile tls: makes an authority and a certificate for all, once. Nodes start again until it is there.
  certificates:
    <<: *node
    profiles: [tls]
    restart: "no"
    entrypoint: ["/bin/sh", "/certificates.sh"]
    command: ["/var/lib/hyperbytedb-tls"]
    healthcheck: {disable: true}
    volumes: ["./deploy/certificates.sh:/certificates.sh:ro", "certificates:/var/lib/hyperbytedb-tls"]

volumes:
  certificates:
  secret:
  s3-data:
  node1-data:
  node1-run:
  replicator1-data:
  node2-data:
  node2-run:
  replicator2-data:
  node3-data:
  node3-run:
  replicator3-data:
  prometheus-data:
  grafana-data:
