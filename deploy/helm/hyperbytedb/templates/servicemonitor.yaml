{{- if .Values.serviceMonitor.enabled }}
{{- /* The job of each port, as deploy/prometheus/alerts.yml expects it. */}}
{{- $jobs := dict "database" "hyperbytedb" }}
{{- if .Values.cluster.enabled }}
{{- $_ := set $jobs "replicator" "replicator" }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "hyperbytedb.name" . | quote }}
  {{- $labels := include "hyperbytedb.labels" (list . "metrics") | fromYaml }}
  labels: {{- merge $labels .Values.serviceMonitor.labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "hyperbytedb.selectorLabels" (list . "headless") | nindent 6 }}
  endpoints:
    {{- range $port, $job := $jobs }}
    - port: {{ $port }}
      path: /metrics
      scheme: {{ include "hyperbytedb.scheme" $ }}
      interval: {{ quote $.Values.serviceMonitor.interval }}
      {{- if $.Values.tls.enabled }}
      tlsConfig:
        # Prometheus connects to IP addresses. All nodes have the same certificate.
        serverName: {{ include "hyperbytedb.nodeHost" (list $ 1) | quote }}
        ca:
          secret: {name: {{ quote $.Values.tls.existingSecret }}, key: ca.crt}
      {{- end }}
      {{- with $.Values.serviceMonitor.basicAuthSecret }}
      basicAuth:
        username: {name: {{ quote . }}, key: username}
        password: {name: {{ quote . }}, key: password}
      {{- end }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ $job }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
        - {action: replace, targetLabel: node, sourceLabels: [__meta_kubernetes_pod_label_apps_kubernetes_io_pod_index]}
    {{- end }}
{{- end }}
