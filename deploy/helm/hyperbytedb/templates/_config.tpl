{{/*
The configuration files. Every setting is one line with a dotted key, so the chart's settings and the user's can follow
each other without merging tables. Helm's toToml is not used, because it writes the integers of a values file as floats.
*/}}

{{/* A TOML value. JSON's scalars are also TOML, except that DEL must be escaped; YAML would take NEL for a line break. */}}
{{- define "hyperbytedb.tomlValue" -}}
{{- $items := list }}
{{- if kindIs "map" . }}
{{- range $key, $value := . }}
{{- $items = append $items (printf "%s = %s" (include "hyperbytedb.tomlKey" $key) (include "hyperbytedb.tomlValue" $value)) }}
{{- end }}
{{- printf "{%s}" (join ", " $items) }}
{{- else if kindIs "slice" . }}
{{- range . }}
{{- $items = append $items (include "hyperbytedb.tomlValue" .) }}
{{- end }}
{{- printf "[%s]" (join ", " $items) }}
{{- else }}
{{- mustToRawJson . | replace "\u007f" "\\u007f" | replace "\u0085" "\\u0085" }}
{{- end }}
{{- end }}

{{- define "hyperbytedb.tomlKey" -}}
{{ ternary . (include "hyperbytedb.tomlValue" .) (regexMatch "^[A-Za-z0-9_-]+$" .) }}
{{- end }}

{{/* The lines of a table in `config`. Takes the prefix of its keys and the table. Null leaves a key at its default. */}}
{{- define "hyperbytedb.userSettings" -}}
{{- $prefix := first . }}
{{- $reserved := include "hyperbytedb.reservedKeys" . | fromYaml }}
{{- range $name, $value := last . }}
{{- $key := print $prefix (include "hyperbytedb.tomlKey" $name) }}
{{- if hasKey $reserved $key }}
{{- fail (printf "config.%s cannot be set: %s" $key (get $reserved $key)) }}
{{- else if kindIs "map" $value }}
{{- include "hyperbytedb.userSettings" (list (print $key ".") $value) }}
{{- else if not (kindIs "invalid" $value) }}
{{ $key }} = {{ include "hyperbytedb.tomlValue" $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* The keys that `config` must not set, each with the reason. */}}
{{- define "hyperbytedb.reservedKeys" -}}
auth.enabled: use auth.enabled
auth.jwt_secret: pass HYPERBYTEDB__AUTH__JWT_SECRET from a Secret in extraEnv
cluster.cluster_addr: it is the name of the pod
cluster.database_grpc_addr: the containers of a pod share a socket
cluster.enabled: use cluster.enabled
cluster.found_with_all: the chart relies on it
cluster.node_id: it is the ordinal of the pod
cluster.peers: use replicas
cluster.replicator_addr: it is the name of the pod
cluster.replicator_dir: it is on the pod's volume
cluster.replicator_grpc_addr: the containers of a pod share a socket
cluster.secret: use cluster.existingSecret
cluster.socket_dir: the containers of a pod share it
cluster.tls_ca_path: use tls.existingSecret
collectd: use listeners.collectd
graphite: use listeners.graphite
server.bind_address: use bindAddress
server.port: use service.port
server.tls_cert_path: use tls.existingSecret
server.tls_enabled: use tls.enabled
server.tls_key_path: use tls.existingSecret
sql.clickhouse_bind_address: use listeners.clickhouse
storage.backend: use s3.enabled
storage.data_dir: it is on the pod's volume
storage.meta_dir: it is on the pod's volume
storage.s3.access_key_id: use s3.existingSecret
storage.s3.bucket: use s3.bucket
storage.s3.endpoint: use s3.endpoint
storage.s3.prefix: use s3.prefix
storage.s3.region: use s3.region
storage.s3.secret_access_key: use s3.existingSecret
storage.wal_dir: it is on the pod's volume
udp: use listeners.udp
{{- end }}

{{/* All that the backup and the restore read. The other sections refer to secrets that these jobs do not get. */}}
{{- define "hyperbytedb.storageToml" -}}
storage.data_dir = "/var/lib/hyperbytedb/files"
storage.wal_dir = "/var/lib/hyperbytedb/wal"
storage.meta_dir = "/var/lib/hyperbytedb/meta"
{{- if .Values.s3.enabled }}
storage.backend = "s3"
storage.s3.bucket = {{ include "hyperbytedb.tomlValue" .Values.s3.bucket }}
storage.s3.prefix = {{ include "hyperbytedb.tomlValue" .Values.s3.prefix }}
{{- end }}
{{- with .Values.s3.region }}
storage.s3.region = {{ include "hyperbytedb.tomlValue" . }}
{{- end }}
{{- with .Values.s3.endpoint }}
storage.s3.endpoint = {{ include "hyperbytedb.tomlValue" . }}
{{- end }}
{{- include "hyperbytedb.userSettings" (list "" (pick .Values.config "storage")) }}
{{- end }}

{{- define "hyperbytedb.nodeToml" -}}
{{- $address := .Values.bindAddress | default "0.0.0.0" }}
{{- $host := ternary "[::]" $address (eq $address "::") -}}
{{ include "hyperbytedb.storageToml" . }}
server.bind_address = "{{ $address }}"
server.port = 8086
auth.enabled = {{ .Values.auth.enabled }}
{{- if .Values.tls.enabled }}
server.tls_enabled = true
server.tls_cert_path = "/etc/hyperbytedb-tls/tls.crt"
server.tls_key_path = "/etc/hyperbytedb-tls/tls.key"
{{- end }}
{{- if .Values.cluster.enabled }}
{{- $peers := list }}
{{- range until (int .Values.replicas) }}
{{- $peers = append $peers (printf "%s:8086" (include "hyperbytedb.nodeHost" (list $ (add1 .)))) }}
{{- end }}
cluster.enabled = true
cluster.peers = {{ include "hyperbytedb.tomlValue" (join ", " $peers) }}
{{- /* Pods start in any order. Empty nodes must not form a cluster without the one that has the data. */}}
cluster.found_with_all = true
{{- if .Values.tls.enabled }}
cluster.tls_ca_path = "/etc/hyperbytedb-tls/ca.crt"
{{- end }}
{{- end }}
{{- if .Values.listeners.clickhouse.enabled }}
sql.clickhouse_bind_address = "{{ $host }}:{{ int .Values.listeners.clickhouse.port }}"
{{- end }}
{{- include "hyperbytedb.userSettings" (list "" (omit .Values.config "storage")) }}
{{- range $section := list "udp" "graphite" "collectd" }}
{{- range get $.Values.listeners $section }}

[[{{ $section }}]]
enabled = true
bind_address = "{{ $host }}:{{ int .port }}"
{{- include "hyperbytedb.userSettings" (list "" (omit . "port")) }}
{{- end }}
{{- end }}
{{- end }}
