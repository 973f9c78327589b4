apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "hyperbytedb.name" . | quote }}
  labels: {{- include "hyperbytedb.labels" (list . "database") | nindent 4 }}
data:
  node.toml: |
    {{- include "hyperbytedb.nodeToml" . | nindent 4 }}
  storage.toml: |
    {{- include "hyperbytedb.storageToml" . | nindent 4 }}
