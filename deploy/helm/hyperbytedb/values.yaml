# docs/cluster/kubernetes.md describes how to install, scale and restore a release.

# The name of the StatefulSet and of the client Service. Empty = derived from the name of the release.
fullnameOverride: ""

image:
  # `hyperbytedb` or `hyperbytedb-slim`, preceded by your registry.
  repository: hyperbytedb
  # Also the tag of the replicator's image. Empty = the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The number of nodes. More than one requires cluster.enabled.
replicas: 1

cluster:
  # Run a replicator in each pod. Do not turn this off again: a former member rejects schema changes.
  enabled: false
  # A Secret whose key `secret` authenticates the nodes to each other. Empty = the chart generates one.
  existingSecret: ""
  # About how long a restarted node has to catch up before it gets requests and a rolling update stops the next one.
  # It sets a number of probes, and the kubelet may make them sooner.
  minReadySeconds: 15

replicator:
  image:
    repository: hyperbytedb-replicator
  resources:
    requests: {cpu: 100m, memory: 512Mi}
    limits: {memory: 512Mi}

auth:
  enabled: true
  # The administrator, who is created at a start if the database has none.
  adminUser: admin
  # A Secret whose key `password` holds the administrator's password. Empty = the chart generates one.
  existingSecret: ""

tls:
  enabled: false
  # A Secret with the keys `tls.crt`, `tls.key` and `ca.crt`.
  existingSecret: ""

s3:
  # Upload the data files to the bucket. Backups to S3 and `config.iceberg.location` use region, endpoint and
  # existingSecret even if this is off.
  enabled: false
  bucket: ""
  prefix: ""
  region: ""
  endpoint: ""
  # A Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Empty = the role of the service account.
  existingSecret: ""

# Each entry has a `port` and any other keys of its section in docs/reference/configuration.md, for example
# `udp: [{port: 8089, database: proxmox}]`. These three kinds of listener accept points without credentials.
listeners:
  udp: []
  graphite: []
  collectd: []
  clickhouse:
    enabled: false
    port: 8123

# Further settings of docs/reference/configuration.md, for example `query: {max_select_buckets: 10000}`. They are stored in a
# ConfigMap, so pass secrets with extraEnv instead.
config: {}

# The database derives its memory settings from the memory limit.
resources:
  requests: {cpu: 500m, memory: 2Gi}
  limits: {memory: 2Gi}

# The volume of each node. Kubernetes does not let an upgrade change these values.
persistence:
  size: 20Gi
  # Empty = the default class.
  storageClass: ""

# Where the nodes listen: "0.0.0.0" for IPv4, or "::" for IPv4 and IPv6.
bindAddress: "0.0.0.0"

service:
  type: ClusterIP
  port: 8086
  # ClientIP keeps each client address on one node, which exports, backups and sign-ins need. None spreads its connections.
  sessionAffinity: ClientIP
  annotations: {}

# Lets a drain evict one node at a time. A single node has no budget, since it could only block the drain.
podDisruptionBudget:
  enabled: true

backup:
  enabled: false
  schedule: "15 3 * * *"
  # Empty = the time zone of the controller manager.
  timeZone: ""
  # The number of backups to retain.
  keep: 7
  # The node to back up. Every node holds all data.
  node: 1
  # The destination: either a PersistentVolumeClaim, or s3://BUCKET/PREFIX.
  existingClaim: ""
  s3Url: ""
  # 0 = no limit.
  maxMbPerSec: 0
  # A backup that takes longer fails, so that it cannot block the following ones.
  timeoutSeconds: 43200
  # Also the resources of the restore.
  resources:
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 512Mi}

restore:
  # Run no nodes, and restore a backup from the destination above to a new volume of node 1.
  enabled: false
  # A name that `hyperbytedb backup list` prints. Empty = the newest backup.
  manifest: ""

# Requires the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}
  # A Secret with the keys `username` and `password`, if config.metrics.require_auth is on.
  basicAuthSecret: ""

# How long a node may take to replay its WAL before it is restarted.
startupTimeoutSeconds: 1800
# How long a node may take to finish its requests and flush.
terminationGracePeriodSeconds: 120

# The DNS domain of the Kubernetes cluster. It is part of each node's address.
clusterDomain: cluster.local

# For the nodes and the jobs. Empty = the namespace's default account.
serviceAccountName: ""
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1500
  runAsGroup: 1500
  fsGroup: 1500
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
nodeSelector: {}
tolerations: []

# For the nodes only.
podAnnotations: {}
podLabels: {}
priorityClassName: ""
# Empty = prefer a different machine for each node.
affinity: {}
topologySpreadConstraints: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
