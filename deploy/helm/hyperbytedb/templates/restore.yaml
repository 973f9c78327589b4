{{- if .Values.restore.enabled }}
{{- $name := include "hyperbytedb.name" . }}
# The claim that the StatefulSet would create for node 1, and will use once the restore is turned off.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ $name }}-1
  labels: {{- include "hyperbytedb.labels" (list . "database") | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
spec: {{- include "hyperbytedb.dataClaimSpec" . | nindent 2 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-restore
  labels: {{- include "hyperbytedb.labels" (list . "restore") | nindent 4 }}
spec:
  # Without --force, a restore never overwrites data, not even that of a failed attempt.
  backoffLimit: 0
  template:
    metadata:
      labels: {{- include "hyperbytedb.selectorLabels" (list . "restore") | nindent 8 }}
    spec:
      {{- include "hyperbytedb.podSettings" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: restore
          {{- include "hyperbytedb.containerSettings" (list . .Values.image.repository .Values.backup.resources) | nindent 10 }}
          command: [hyperbytedb]
          args:
            - restore
            - --config=/etc/hyperbytedb/storage.toml
            - {{ include "hyperbytedb.literal" (print "--from=" (include "hyperbytedb.backupLocation" .)) }}
            {{- with .Values.restore.manifest }}
            - {{ include "hyperbytedb.literal" (print "--manifest=" .) }}
            {{- end }}
          {{- if .Values.s3.existingSecret }}
          env: {{- include "hyperbytedb.s3Credentials" . | nindent 12 }}
          {{- end }}
          volumeMounts:
            {{- include "hyperbytedb.jobVolumeMounts" . | nindent 12 }}
            - {name: data, mountPath: /var/lib/hyperbytedb}
      volumes:
        {{- include "hyperbytedb.jobVolumes" . | nindent 8 }}
        - {name: data, persistentVolumeClaim: {claimName: data-{{ $name }}-1}}
{{- end }}
