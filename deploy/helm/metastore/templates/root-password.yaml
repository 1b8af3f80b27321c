{{- include "metastore.translate" . -}}
{{- if and .RootPassword ((.Values.auth).rbac).rootPassword (not .Values.auth.rbac.existingSecret) -}}
# The name and the entry are those that the parents of Bitnami's chart read.
apiVersion: v1
kind: Secret
metadata:
  name: {{ .RootPassword.secret }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "metastore.labels" (list . "member") | nindent 4 }}
type: Opaque
data:
  {{ first .RootPassword.keys }}: {{ b64enc .Values.auth.rbac.rootPassword | quote }}
{{- end }}
