{{- if and .Values.clusterKey.enabled (not .Values.clusterKey.existingSecret) }}
{{- $name := include "metastore.clusterKeySecret" . -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "metastore.labels" (list . "member") | nindent 4 }}
{{- if eq (include "metastore.clusterKeyEntry" .) "token" }}
  annotations:
    kubernetes.io/service-account.name: {{ $name }}
type: kubernetes.io/service-account-token
---
# No pod runs as this account, and it has no role. Its token is the cluster key.
# It must not list the Secret under `secrets`, or Kubernetes could clean the token up as unused.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "metastore.labels" (list . "member") | nindent 4 }}
automountServiceAccountToken: false
{{- else }}
{{- $key := lookup "v1" "Secret" .Release.Namespace $name | dig "data" "cluster.key" "" }}
type: Opaque
data:
  cluster.key: {{ default (randBytes 32 | sha256sum | b64enc) $key | quote }}
{{- end }}
{{- end }}
