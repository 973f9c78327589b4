{{- $name := include "hyperbytedb.name" . }}
{{- $selector := include "hyperbytedb.selectorLabels" (list . "database") }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ quote $name }}
  labels: {{- include "hyperbytedb.labels" (list . "database") | nindent 4 }}
spec:
  replicas: {{ ternary 0 (int .Values.replicas) .Values.restore.enabled }}
  # The ordinal of a pod is its node ID, and node IDs start at 1.
  ordinals: {start: 1}
  serviceName: {{ $name }}-headless
  # No pod waits for another to start. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (fromYaml $selector) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        checksum/config: {{ include "hyperbytedb.nodeToml" . | sha256sum | quote }}
        kubectl.kubernetes.io/default-container: database
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "hyperbytedb.podSettings" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        {{- if .Values.affinity }}
        {{- toYaml .Values.affinity | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- $selector | nindent 20 }}
        {{- end }}
      {{- if .Values.cluster.enabled }}
      initContainers:
        - {{ include "hyperbytedb.replicatorContainer" . | indent 10 | trim }}
      {{- end }}
      containers:
        - {{ include "hyperbytedb.databaseContainer" . | indent 10 | trim }}
      volumes:
        - {name: config, configMap: {name: {{ quote $name }}}}
        - {name: run, emptyDir: {}}
        - {name: tmp, emptyDir: {}}
        {{- if .Values.auth.enabled }}
        {{- include "hyperbytedb.adminVolume" . | nindent 8 }}
        {{- end }}
        {{- if .Values.tls.enabled }}
        - name: tls
          secret:
            secretName: {{ quote .Values.tls.existingSecret }}
            defaultMode: 288 # 0440
            items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}, {key: ca.crt, path: ca.crt}]
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec: {{- include "hyperbytedb.dataClaimSpec" . | nindent 8 }}
