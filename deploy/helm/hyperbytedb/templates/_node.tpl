{{/* The containers of a node. They run the programs directly, so the images need no shell. */}}

{{/* The variables that the database and its replicator share. */}}
{{- define "hyperbytedb.nodeEnv" -}}
{{- if .Values.cluster.enabled }}
- name: POD_NAME
  valueFrom:
    fieldRef: {fieldPath: metadata.name}
- name: HYPERBYTEDB__CLUSTER__NODE_ID
  valueFrom:
    fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}
- name: HYPERBYTEDB__CLUSTER__CLUSTER_ADDR
  value: {{ printf "$(POD_NAME).%s:8086" (include "hyperbytedb.podDomain" .) | quote }}
{{- /* The images set these two variables, which would override the file. */}}
- {name: HYPERBYTEDB__CLUSTER__SOCKET_DIR, value: /run/hyperbytedb}
- {name: HYPERBYTEDB__CLUSTER__REPLICATOR_DIR, value: /var/lib/hyperbytedb/replicator}
- name: HYPERBYTEDB__CLUSTER__SECRET
  valueFrom:
    secretKeyRef: {name: {{ include "hyperbytedb.clusterSecret" . | quote }}, key: secret}
{{- end }}
{{- if eq (toString .Values.bindAddress) "::" }}
{{- /* The images set this variable to 0.0.0.0, which would override the file. */}}
- {name: HYPERBYTEDB__SERVER__BIND_ADDRESS, value: "::"}
{{- end }}
{{- with .Values.extraEnv }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* The mounts that the database and its replicator share. */}}
{{- define "hyperbytedb.nodeVolumeMounts" -}}
- {name: data, mountPath: /var/lib/hyperbytedb}
- {name: config, mountPath: /etc/hyperbytedb, readOnly: true}
- {name: run, mountPath: /run/hyperbytedb}
- {name: tmp, mountPath: /tmp}
{{- if .Values.tls.enabled }}
- {name: tls, mountPath: /etc/hyperbytedb-tls, readOnly: true}
{{- end }}
{{- with .Values.extraVolumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/*
Takes the root context, a path and a port. The path must answer whatever the state of the data and of the other nodes,
because a restart repairs neither.
*/}}
{{- define "hyperbytedb.restartProbes" -}}
{{- $root := first . }}
{{- $request := dict "path" (index . 1) "port" (last .) "scheme" (include "hyperbytedb.scheme" $root | upper) -}}
startupProbe:
  httpGet: {{ toJson $request }}
  periodSeconds: 2
  timeoutSeconds: 2
  failureThreshold: {{ div (int $root.Values.startupTimeoutSeconds) 2 }}
livenessProbe:
  httpGet: {{ toJson $request }}
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
{{- end }}

{{- define "hyperbytedb.databaseContainer" -}}
name: database
{{ include "hyperbytedb.containerSettings" (list . .Values.image.repository .Values.resources) }}
command: [hyperbytedb]
args: [serve, --config, /etc/hyperbytedb/node.toml]
env:
  {{- if .Values.auth.enabled }}
  - {name: INFLUXDB_ADMIN_USER, value: {{ include "hyperbytedb.literal" .Values.auth.adminUser }}}
  - {name: INFLUXDB_ADMIN_PASSWORD_FILE, value: /etc/hyperbytedb-admin/password}
  {{- end }}
  {{- if or .Values.s3.enabled (hasPrefix "s3://" (toString (.Values.config.iceberg).location)) }}
  {{- include "hyperbytedb.s3Credentials" . | nindent 2 }}
  {{- end }}
  {{- include "hyperbytedb.nodeEnv" . | nindent 2 }}
ports:
  - {name: database, containerPort: 8086, protocol: TCP}
  {{- range include "hyperbytedb.listenerPorts" . | fromYamlArray }}
  - {name: {{ .name }}, containerPort: {{ int .port }}, protocol: {{ .protocol }}}
  {{- end }}
volumeMounts:
  {{- include "hyperbytedb.nodeVolumeMounts" . | nindent 2 }}
  {{- if .Values.auth.enabled }}
  - {name: admin, mountPath: /etc/hyperbytedb-admin, readOnly: true}
  {{- end }}
{{ include "hyperbytedb.restartProbes" (list . "/ping" 8086) }}
{{- /*
/ready fails while a node cannot store points, or is not a member with all data. A new pod passes before it has joined,
because the rolling update that tells the members about it waits for this pod. A node without peers stays in its Service,
since no other could take its requests.
*/}}
{{- $hasPeers := gt (int .Values.replicas) 1 }}
readinessProbe:
  httpGet: {path: {{ ternary "/ready?allow_unjoined=true" "/ping" $hasPeers | quote }}, port: 8086, scheme: {{ include "hyperbytedb.scheme" . | upper }}}
  periodSeconds: 5
  timeoutSeconds: 5
  failureThreshold: 3
{{- if $hasPeers }}
  # A rolling update waits for this. Kubernetes 1.30 to 1.33 ignore the minReadySeconds of a parallel StatefulSet.
  successThreshold: {{ add1 (div (add (int .Values.cluster.minReadySeconds) 4) 5) }}
# Keep serving until the Service has stopped sending connections here.
lifecycle:
  preStop:
    sleep: {seconds: 5}
{{- end }}
{{- end }}

{{- define "hyperbytedb.replicatorContainer" -}}
name: replicator
# A sidecar starts before the database and stops after it, so it can still send the last writes.
restartPolicy: Always
{{ include "hyperbytedb.containerSettings" (list . .Values.replicator.image.repository .Values.replicator.resources) }}
command: [hyperbytedb-replicator]
args: [--config, /etc/hyperbytedb/node.toml]
env: {{- include "hyperbytedb.nodeEnv" . | nindent 2 }}
ports:
  - {name: replicator, containerPort: 8087, protocol: TCP}
volumeMounts: {{- include "hyperbytedb.nodeVolumeMounts" . | nindent 2 }}
{{ include "hyperbytedb.restartProbes" (list . "/health" 8087) }}
{{- end }}
