{{/* The common prefix of all object names. Names are refused rather than truncated, which could make two collide. */}}
{{- define "hyperbytedb.name" -}}
{{- $default := ternary .Release.Name (printf "%s-hyperbytedb" .Release.Name) (contains "hyperbytedb" .Release.Name) }}
{{- $name := .Values.fullnameOverride | default $default }}
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,42}[a-z0-9])?$" $name) }}
{{- fail (printf "%q cannot name the objects: set fullnameOverride to at most 44 lower-case letters, digits and hyphens, starting with a letter" $name) }}
{{- end }}
{{- $name }}
{{- end }}

{{/* Takes the root context and a component. These labels never change, so they may appear in immutable fields. */}}
{{- define "hyperbytedb.selectorLabels" -}}
app.kubernetes.io/name: hyperbytedb
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{/* Takes the root context and a component. */}}
{{- define "hyperbytedb.labels" -}}
{{- $root := first . -}}
{{ include "hyperbytedb.selectorLabels" . }}
app.kubernetes.io/managed-by: {{ $root.Release.Service | quote }}
helm.sh/chart: {{ printf "%s-%s" $root.Chart.Name $root.Chart.Version | replace "+" "_" | quote }}
{{- end }}

{{/*
The DNS domain of the pods. It must be fully qualified: the replicator listens on the address that its own name resolves
to, and only the full name is in the pod's /etc/hosts. DNS may still return the address of the pod's predecessor.
*/}}
{{- define "hyperbytedb.podDomain" -}}
{{ include "hyperbytedb.name" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* Takes the root context and a node ID. */}}
{{- define "hyperbytedb.nodeHost" -}}
{{ include "hyperbytedb.name" (first .) }}-{{ last . | int }}.{{ include "hyperbytedb.podDomain" (first .) }}
{{- end }}

{{- define "hyperbytedb.scheme" -}}
{{ ternary "https" "http" .Values.tls.enabled }}
{{- end }}

{{- define "hyperbytedb.adminSecret" -}}
{{ .Values.auth.existingSecret | default (printf "%s-admin" (include "hyperbytedb.name" .)) }}
{{- end }}

{{- define "hyperbytedb.clusterSecret" -}}
{{ .Values.cluster.existingSecret | default (printf "%s-cluster" (include "hyperbytedb.name" .)) }}
{{- end }}

{{/* Quotes text for `args` or `env`, where Kubernetes would expand $(NAME) and reduce $$ to $. */}}
{{- define "hyperbytedb.literal" -}}
{{ . | replace "$" "$$" | quote }}
{{- end }}

{{/* The ports of the optional listeners, as a YAML list. Their names are unique unless two of them collide. */}}
{{- define "hyperbytedb.listenerPorts" -}}
{{- $listeners := .Values.listeners }}
{{- range concat $listeners.udp $listeners.collectd }}
- {name: udp-{{ int .port }}, port: {{ int .port }}, protocol: UDP}
{{- end }}
{{- range $listeners.graphite }}
{{- $protocol := .protocol | default "tcp" }}
- {name: {{ $protocol }}-{{ int .port }}, port: {{ int .port }}, protocol: {{ upper $protocol }}}
{{- end }}
{{- if $listeners.clickhouse.enabled }}
- {name: clickhouse, port: {{ int $listeners.clickhouse.port }}, protocol: TCP}
{{- end }}
{{- end }}

{{/* The pod settings that the nodes and the jobs share. */}}
{{- define "hyperbytedb.podSettings" -}}
automountServiceAccountToken: false
{{- /* A Service named influxdb would otherwise define variables that the node takes for InfluxDB's settings. */}}
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $key := list "serviceAccountName" "imagePullSecrets" "nodeSelector" "tolerations" }}
{{- with get $.Values $key }}
{{ $key }}: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}

{{/* The settings that all containers share. Takes the root context, an image repository and the resources. */}}
{{- define "hyperbytedb.containerSettings" -}}
{{- $root := first . -}}
image: {{ printf "%s:%s" (index . 1) ($root.Values.image.tag | default $root.Chart.AppVersion) | quote }}
imagePullPolicy: {{ $root.Values.image.pullPolicy }}
securityContext: {{- toYaml $root.Values.securityContext | nindent 2 }}
resources: {{- toYaml (last .) | nindent 2 }}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{- define "hyperbytedb.s3Credentials" -}}
{{- with .Values.s3.existingSecret }}
{{- range $key := list "AWS_ACCESS_KEY_ID" "AWS_SECRET_ACCESS_KEY" }}
- name: {{ $key }}
  valueFrom:
    secretKeyRef: {name: {{ quote $.Values.s3.existingSecret }}, key: {{ $key }}}
{{- end }}
{{- end }}
{{- end }}

{{- define "hyperbytedb.adminVolume" -}}
- name: admin
  secret:
    secretName: {{ include "hyperbytedb.adminSecret" . | quote }}
    defaultMode: 288 # 0440
    items: [{key: password, path: password}]
{{- end }}

{{- define "hyperbytedb.dataClaimSpec" -}}
accessModes: [ReadWriteOnce]
{{- with .Values.persistence.storageClass }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests: {storage: {{ quote .Values.persistence.size }}}
{{- end }}

{{/* A subdirectory, because the root of a volume belongs to root and may hold lost+found. */}}
{{- define "hyperbytedb.backupLocation" -}}
{{ .Values.backup.s3Url | default (printf "/var/backups/hyperbytedb/%s" (include "hyperbytedb.name" .)) }}
{{- end }}

{{/* The volumes that the backup and the restore share. */}}
{{- define "hyperbytedb.jobVolumes" -}}
- {name: config, configMap: {name: {{ include "hyperbytedb.name" . | quote }}}}
- {name: tmp, emptyDir: {}}
{{- with .Values.backup.existingClaim }}
- {name: backups, persistentVolumeClaim: {claimName: {{ quote . }}}}
{{- end }}
{{- end }}

{{- define "hyperbytedb.jobVolumeMounts" -}}
- {name: config, mountPath: /etc/hyperbytedb, readOnly: true}
- {name: tmp, mountPath: /tmp}
{{- if .Values.backup.existingClaim }}
- {name: backups, mountPath: /var/backups/hyperbytedb}
{{- end }}
{{- end }}
