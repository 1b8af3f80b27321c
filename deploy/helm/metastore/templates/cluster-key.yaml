{{- if and .Values.clusterKey.enabled (not .Values.clusterKey.existingSecret) }}
{{- $name := include "metastore.clusterKeySecret" . }}
{{- /* An upgrade keeps the key. Without access to the cluster, each rendering has a new key. */}}
{{- $key := lookup "v1" "Secret" .Release.Namespace $name | dig "data" "cluster.key" "" -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "metastore.labels" (list . "member") | nindent 4 }}
type: Opaque
data:
  cluster.key: {{ default (randBytes 32 | sha256sum | b64enc) $key | quote }}
{{- end }}
