{{- /* Refuses the contradictions that values.schema.json cannot express. Renders nothing. */}}

{{- if and .Values.backup.enabled (gt (int .Values.backup.node) (int .Values.replicas)) }}
{{- fail (printf "backup.node is %d, but the nodes are numbered from 1 to %d" (int .Values.backup.node) (int .Values.replicas)) }}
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
