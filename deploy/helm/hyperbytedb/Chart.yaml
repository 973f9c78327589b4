apiVersion: v2
name: hyperbytedb
description: A time-series database that replaces InfluxDB 1.x and 2.x and answers InfluxQL, Flux and SQL, as one node or a cluster
type: application
version: 0.1.0
appVersion: 0.1.0
# The chart needs start ordinals, the pod index label, sidecar containers and the sleep hook.
kubeVersion: ">=1.30.0-0"
