{{- if and .Values.podDisruptionBudget.enabled (gt (int .Values.replicas) 1) }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "hyperbytedb.name" . | quote }}
  labels: {{- include "hyperbytedb.labels" (list . "database") | nindent 4 }}
spec:
  maxUnavailable: 1
  # A node that is not ready serves no clients, so it need not block a drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- include "hyperbytedb.selectorLabels" (list . "database") | nindent 6 }}
{{- end }}
