{{- include "metastore.translate" . -}}
{{- define "metastore.tenantSecrets" -}}
login: {{ toJson .RootPassword }}
{{- if .Values.tls.client.enabled }}
server-ca: {secret: {{ include "metastore.clientSecret" . | quote }}, keys: [ca.crt]}
{{- end }}
{{- with include "metastore.backupCertificateSecret" . }}
client-tls: {secret: {{ quote . }}, keys: [tls.crt, tls.key]}
{{- end }}
{{- end }}

{{/* The argument is a list of the root context, the container's name, the command and its settings. */}}
{{- define "metastore.tenantContainer" -}}
{{- $root := first . }}
{{- $args := index . 2 }}
{{- range $name, $value := last . }}
{{- if eq $name "auto" }}
{{- $args = append $args (ternary "--auto" "--no-auto" $value) }}
{{- else }}
{{- $text := ternary $value (int64 $value) (kindIs "string" $value) }}
{{- $args = append $args (print "--" (ternary "tenant-user" $name (eq $name "user")) "=" $text) }}
{{- end }}
{{- end -}}
- name: {{ index . 1 }}
  {{- include "metastore.containerSettings" $root | nindent 2 }}
  command: [/usr/local/bin/metastorectl, tenant]
  args:
    {{- range $args }}
    - {{ replace "$" "$$" . | quote }}
    {{- end }}
    - --endpoints={{ include "metastore.scheme" $root }}://{{ include "metastore.serviceHost" $root }}:{{ int $root.Values.service.port }}
    - --user=root
    - --password-file=/etc/metastore/login/{{ first $root.RootPassword.keys }}
    {{- if $root.Values.tls.client.enabled }}
    - --cacert=/etc/metastore/server-ca/ca.crt
    {{- end }}
    {{- if include "metastore.backupCertificateSecret" $root }}
    - --cert=/etc/metastore/client-tls/tls.crt
    - --key=/etc/metastore/client-tls/tls.key
    {{- end }}
  resources:
    {{- toYaml $root.Values.backup.resources | nindent 4 }}
  volumeMounts:
    {{- include "metastore.secretMounts" (include "metastore.tenantSecrets" $root) | indent 4 }}
{{- end }}

{{- define "metastore.tenantsPod" -}}
metadata:
  {{- include "metastore.podMetadata" (list . "tenants") | nindent 2 }}
spec:
  {{- include "metastore.podSettings" . | nindent 2 }}
  restartPolicy: Never
  # These run in order, so the defaults apply to the new tenants.
  initContainers:
    {{- include "metastore.tenantContainer" (list . "defaults" (list "defaults") (default dict .Values.tenants.defaults)) | nindent 4 }}
    {{- range $name, $settings := .Values.tenants.declared }}
    {{- include "metastore.tenantContainer" (list $ (print "tenant-" (sha256sum $name | trunc 12)) (list "ensure" $name) $settings) | nindent 4 }}
    {{- end }}
  containers:
    {{- include "metastore.tenantContainer" (list . "list" (list "list") dict) | nindent 4 }}
  volumes:
    {{- include "metastore.secretVolumes" (include "metastore.tenantSecrets" .) | indent 4 }}
{{- end }}

{{- if or (.Values.tenants).defaults (.Values.tenants).declared }}
{{- $tls := .Values.tls }}
{{- if not .RootPassword }}
{{- fail "tenants need authentication; set auth.rbac.existingSecret or auth.rbac.rootPassword" }}
{{- end }}
{{- if and $tls.client.requireCertificate (not .Values.backup.certificateSecret) (or $tls.client.existingSecret (not $tls.certManager.enabled)) }}
{{- fail "the Job that creates tenants needs a client certificate, because tls.client.requireCertificate is set; set backup.certificateSecret" }}
{{- end }}
{{- $pod := include "metastore.tenantsPod" . }}
# A Job's pod cannot change, so the name depends on the pod.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "metastore.fullname" . }}-tenants-{{ sha256sum $pod | trunc 8 }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "metastore.labels" (list . "tenants") | nindent 4 }}
spec:
  # It fails until the members are ready and upgraded. The attempts cover about an hour.
  backoffLimit: 15
  template:
    {{- $pod | nindent 4 }}
{{- end }}
