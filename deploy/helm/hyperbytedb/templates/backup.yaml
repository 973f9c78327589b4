{{- if and .Values.backup.enabled (not .Values.restore.enabled) }}
{{- $backup := .Values.backup }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "hyperbytedb.name" . }}-backup
  labels: {{- include "hyperbytedb.labels" (list . "backup") | nindent 4 }}
spec:
  schedule: {{ quote $backup.schedule }}
  {{- with $backup.timeZone }}
  timeZone: {{ quote . }}
  {{- end }}
  # Pruning by one backup would remove the files that another is still copying.
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      activeDeadlineSeconds: {{ int $backup.timeoutSeconds }}
      template:
        metadata:
          labels: {{- include "hyperbytedb.selectorLabels" (list . "backup") | nindent 12 }}
        spec:
          {{- include "hyperbytedb.podSettings" . | nindent 10 }}
          restartPolicy: Never
          containers:
            - name: backup
              {{- include "hyperbytedb.containerSettings" (list . .Values.image.repository $backup.resources) | nindent 14 }}
              command: [hyperbytedb]
              args:
                - backup
                - --config=/etc/hyperbytedb/storage.toml
                # Not the Service: all connections of a backup must reach the same node.
                - --url={{ include "hyperbytedb.scheme" . }}://{{ include "hyperbytedb.nodeHost" (list . $backup.node) }}:8086
                - {{ include "hyperbytedb.literal" (print "--to=" (include "hyperbytedb.backupLocation" .)) }}
                - --keep={{ int $backup.keep }}
                {{- with int $backup.maxMbPerSec }}
                - --max-mb-per-sec={{ . }}
                {{- end }}
                {{- if .Values.auth.enabled }}
                - {{ include "hyperbytedb.literal" (print "--user=" .Values.auth.adminUser) }}
                - --password-file=/etc/hyperbytedb-admin/password
                {{- end }}
                {{- if .Values.tls.enabled }}
                - --ca=/etc/hyperbytedb-tls/ca.crt
                {{- end }}
              {{- if and $backup.s3Url .Values.s3.existingSecret }}
              env: {{- include "hyperbytedb.s3Credentials" . | nindent 16 }}
              {{- end }}
              volumeMounts:
                {{- include "hyperbytedb.jobVolumeMounts" . | nindent 16 }}
                {{- if .Values.auth.enabled }}
                - {name: admin, mountPath: /etc/hyperbytedb-admin, readOnly: true}
                {{- end }}
                {{- if .Values.tls.enabled }}
                - {name: tls, mountPath: /etc/hyperbytedb-tls, readOnly: true}
                {{- end }}
          volumes:
            {{- include "hyperbytedb.jobVolumes" . | nindent 12 }}
            {{- if .Values.auth.enabled }}
            {{- include "hyperbytedb.adminVolume" . | nindent 12 }}
            {{- end }}
            {{- if .Values.tls.enabled }}
            - name: tls
              secret:
                secretName: {{ quote .Values.tls.existingSecret }}
                items: [{key: ca.crt, path: ca.crt}]
            {{- end }}
{{- end }}
