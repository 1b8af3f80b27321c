{{- include "metastore.translate" . -}}
{{- define "metastore.backupSecrets" -}}
{{ include "metastore.backupKeySecrets" . }}
{{- if .Values.tls.client.enabled }}
server-ca: {secret: {{ include "metastore.clientSecret" . | quote }}, keys: [ca.crt]}
{{- end }}
{{- with include "metastore.backupCertificateSecret" . }}
client-tls: {secret: {{ quote . }}, keys: [tls.crt, tls.key]}
{{- end }}
{{- if .Values.backup.passwordSecret }}
login: {secret: {{ quote .Values.backup.passwordSecret }}, keys: [password]}
{{- else if .RootPassword }}
login: {{ toJson .RootPassword }}
{{- end }}
{{- end }}

{{- define "metastore.bindPod" -}}
metadata:
  {{- include "metastore.podMetadata" (list . "bind") | nindent 2 }}
spec:
  {{- include "metastore.podSettings" . | nindent 2 }}
  restartPolicy: Never
  containers:
    - name: bind
      {{- include "metastore.containerSettings" . | nindent 6 }}
      command: [/usr/local/bin/metastore, --version]
      resources:
        {{- toYaml .Values.backup.resources | nindent 8 }}
      volumeMounts:
        - {name: backup, mountPath: /backup}
  volumes:
    - name: backup
      persistentVolumeClaim:
        claimName: {{ include "metastore.backupClaim" . | quote }}
{{- end }}

{{- if .Values.backup.enabled }}
{{- $backup := .Values.backup }}
{{- $secrets := include "metastore.backupSecrets" . -}}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "metastore.fullname" . }}-backup
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "metastore.labels" (list . "backup") | nindent 4 }}
spec:
  schedule: {{ quote $backup.schedule }}
  {{- with $backup.timeZone }}
  timeZone: {{ quote . }}
  {{- end }}
  # During a restore, a new backup could cause the deletion of the one that is being restored.
  suspend: {{ or $backup.suspend (not (empty .Values.restore.file)) }}
  concurrencyPolicy: Forbid
  jobTemplate:
    metadata:
      labels:
        {{- include "metastore.labels" (list . "backup") | nindent 8 }}
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: {{ int $backup.activeDeadlineSeconds }}
      template:
        metadata:
          {{- include "metastore.podMetadata" (list . "backup") | nindent 10 }}
        spec:
          {{- include "metastore.podSettings" . | nindent 10 }}
          restartPolicy: Never
          containers:
            - name: backup
              {{- include "metastore.containerSettings" . | nindent 14 }}
              command: [/usr/local/bin/metastorectl]
              args:
                - backup
                - --endpoints={{ include "metastore.scheme" . }}://{{ include "metastore.serviceHost" . }}:{{ int .Values.service.port }}
                - --backup-dir=/backup
                - --backup-keep={{ int $backup.keep }}
                {{- if $backup.keySecret }}
                - --backup-key-file=/etc/metastore/backup-key/backup.key
                {{- end }}
                {{- if .Values.tls.client.enabled }}
                - --cacert=/etc/metastore/server-ca/ca.crt
                {{- end }}
                {{- if include "metastore.backupCertificateSecret" . }}
                - --cert=/etc/metastore/client-tls/tls.crt
                - --key=/etc/metastore/client-tls/tls.key
                {{- end }}
                {{- if $backup.user }}
                - {{ print "--user=" $backup.user | quote }}
                - --password-file=/etc/metastore/login/password
                {{- else if .RootPassword }}
                - --user=root
                - --password-file=/etc/metastore/login/{{ first .RootPassword.keys }}
                {{- end }}
              resources:
                {{- toYaml $backup.resources | nindent 16 }}
              volumeMounts:
                - {name: backup, mountPath: /backup}
                {{- include "metastore.secretMounts" $secrets | indent 16 }}
          volumes:
            - name: backup
              persistentVolumeClaim:
                claimName: {{ include "metastore.backupClaim" . | quote }}
            {{- include "metastore.secretVolumes" $secrets | indent 12 }}
{{- if not $backup.persistence.existingClaim }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ include "metastore.backupClaim" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "metastore.labels" (list . "backup") | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
spec:
  accessModes: {{ toJson $backup.persistence.accessModes }}
  resources:
    requests:
      storage: {{ quote $backup.persistence.size }}
  {{- include "metastore.storageClass" $backup.persistence.storageClass | nindent 2 }}
{{- $pod := include "metastore.bindPod" . }}
---
# Many storage classes bind a claim only when a pod uses it. Without this Job, `helm --wait` would
# wait until the first backup. A Job's pod cannot change, so the name depends on the pod.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "metastore.fullname" . }}-bind-{{ sha256sum $pod | trunc 8 }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "metastore.labels" (list . "bind") | nindent 4 }}
spec:
  template:
    {{- $pod | nindent 4 }}
{{- end }}
{{- end }}
