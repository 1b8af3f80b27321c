{{/*
A parent such as APISIX finds the Secret with root's password through this template of Bitnami's
library. All charts share one set of templates, and Helm prefers the definition with the fewest
directories in its path. This file's depth thus lets the real library win if another chart has it.
*/}}
{{- define "common.names.fullname" -}}
{{ include "metastore.requestedName" . | trunc 63 | trimSuffix "-" }}
{{- end }}
