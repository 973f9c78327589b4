{{- /* Refuses the contradictions that values.schema.json cannot express. Renders nothing. */}}

{{- if and .Values.backup.enabled (gt (int .Values.backup.node) (int .Values.replicas)) }}
{{- fail (printf "backup.node is %d, but the nodes are numbered from 1 to %d" (int .Values.backup.node) (int .Values.replicas)) }}
{{- end }}

{{- if not .Values.restore.enabled }}
{{- if .Values.restore.manifest }}
{{- fail "restore.manifest has no effect without restore.enabled" }}
{{- end }}
{{- range list "existingClaim" "s3Url" }}
{{- if and (get $.Values.backup .) (not $.Values.backup.enabled) }}
{{- fail (printf "backup.%s has no effect without backup.enabled or restore.enabled" .) }}
{{- end }}
{{- end }}
{{- end }}

{{- $requiresAuth := and .Values.auth.enabled (dig "metrics" "require_auth" false .Values.config) }}
{{- if and .Values.serviceMonitor.enabled $requiresAuth (not .Values.serviceMonitor.basicAuthSecret) }}
{{- fail "config.metrics.require_auth is on, so Prometheus needs serviceMonitor.basicAuthSecret" }}
{{- end }}

{{- $usedPorts := list "8086/TCP" "8087/TCP" (printf "%d/TCP" (int .Values.service.port)) }}
{{- range include "hyperbytedb.listenerPorts" . | fromYamlArray }}
{{- $port := printf "%d/%s" (int .port) .protocol }}
{{- if has $port $usedPorts }}
{{- fail (printf "listeners: port %s is already in use; choose another" $port) }}
{{- end }}
{{- $usedPorts = append $usedPorts $port }}
{{- end }}

{{- /* A variable overrides the file. Secrets that the chart does not pass itself belong in extraEnv. */}}
{{- $reserved := omit (include "hyperbytedb.reservedKeys" . | fromYaml) "auth.jwt_secret" }}
{{- range .Values.extraEnv }}
{{- $key := .name | lower | trimPrefix "hyperbytedb__" | replace "__" "." }}
{{- $reason := get $reserved $key | default (get $reserved (splitList "." $key | first)) }}
{{- if and (hasPrefix "hyperbytedb__" (lower .name)) $reason }}
{{- fail (printf "extraEnv: %s cannot be set: %s" .name $reason) }}
{{- end }}
{{- end }}

{{- /* InfluxDB's names for what the chart sets. Each key is a pattern for the rest of a name after INFLUXDB_. */}}
{{- $reservedVariables := dict
  "ADMIN_USER" "use auth.adminUser"
  "ADMIN_PASSWORD(_FILE)?" "use auth.existingSecret"
  "HTTP_AUTH_ENABLED" "use auth.enabled"
  "HTTP_BIND_ADDRESS" "use service.port"
  "HTTP_HTTPS_(ENABLED|CERTIFICATE|PRIVATE_KEY)" "use tls.enabled and tls.existingSecret"
  "(META|DATA|DATA_WAL)_DIR" "it is on the pod's volume"
  "(UDP|GRAPHITE|COLLECTD)_.*" "use listeners"
}}
{{- range $variable := .Values.extraEnv }}
{{- range $pattern, $reason := $reservedVariables }}
{{- if regexMatch (printf "^INFLUXDB_%s$" $pattern) $variable.name }}
{{- fail (printf "extraEnv: %s cannot be set: %s" $variable.name $reason) }}
{{- end }}
{{- end }}
{{- end }}
