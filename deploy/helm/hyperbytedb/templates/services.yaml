apiVersion: v1
kind: Service
metadata:
  name: {{ include "hyperbytedb.name" . | quote }}
  labels: {{- include "hyperbytedb.labels" (list . "client") | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- /* `helm upgrade --reuse-values` from an earlier chart lacks this value. */}}
  sessionAffinity: {{ .Values.service.sessionAffinity | default "ClientIP" }}
  selector: {{- include "hyperbytedb.selectorLabels" (list . "database") | nindent 4 }}
  ports:
    - {name: {{ include "hyperbytedb.scheme" . }}, port: {{ int .Values.service.port }}, targetPort: 8086, protocol: TCP}
    {{- include "hyperbytedb.listenerPorts" . | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "hyperbytedb.name" . }}-headless
  labels: {{- include "hyperbytedb.labels" (list . "headless") | nindent 4 }}
spec:
  clusterIP: None
  # Nodes must reach each other, and Prometheus must reach them, whether or not they are ready.
  publishNotReadyAddresses: true
  selector: {{- include "hyperbytedb.selectorLabels" (list . "database") | nindent 4 }}
  ports:
    - {name: database, port: 8086, protocol: TCP}
    {{- if .Values.cluster.enabled }}
    - {name: replicator, port: 8087, protocol: TCP}
    {{- end }}
