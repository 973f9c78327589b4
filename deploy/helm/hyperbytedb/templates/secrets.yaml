{{- /*
A generated value is reused by every upgrade and outlives the release, as the volumes that depend on it do.
*/}}
{{- $secrets := dict }}
{{- if and .Values.auth.enabled (not .Values.auth.existingSecret) }}
{{- $_ := set $secrets (include "hyperbytedb.adminSecret" .) "password" }}
{{- end }}
{{- if and .Values.cluster.enabled (not .Values.cluster.existingSecret) }}
{{- $_ := set $secrets (include "hyperbytedb.clusterSecret" .) "secret" }}
{{- end }}
{{- range $name, $key := $secrets }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ quote $name }}
  labels: {{- include "hyperbytedb.labels" (list $ "database") | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
data:
  {{ $key }}: {{ lookup "v1" "Secret" $.Release.Namespace $name | dig "data" $key (randAlpha 40 | b64enc) | quote }}
{{- end }}
