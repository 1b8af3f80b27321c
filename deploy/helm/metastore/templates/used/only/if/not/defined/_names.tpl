{{/*
A parent such as APISIX finds the Service and root's password through these templates of Bitnami's
charts. All charts share one set of templates, and Helm prefers the definition with the fewest
directories in its path. This file's depth thus lets the originals win if another chart has them.
*/}}
{{- define "common.names.fullname" -}}
{{ include "metastore.requestedName" . | trunc 63 | trimSuffix "-" }}
{{- end }}

{{- define "etcd.secretName" -}}
{{ include "metastore.rootSecret" . }}
{{- end }}

{{- define "etcd.secretPasswordKey" -}}
{{ include "metastore.rootSecretEntry" . }}
{{- end }}
