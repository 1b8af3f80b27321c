{{- include "metastore.translate" . -}}
{{- $name := include "metastore.fullname" . }}
{{- /* If no pod with data runs, only these objects show that a cluster has existed. */}}
{{- $previous := lookup "v1" "ConfigMap" .Release.Namespace (print $name "-members") }}
{{- $ready := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "status" "readyReplicas" 0 | int }}

{{- $join := eq (toString .Values.bootstrap) "false" }}
{{- if and (eq (toString .Values.bootstrap) "auto") .Values.persistence.enabled .Release.IsUpgrade }}
{{- $join = or (gt $ready 0) (eq (dig "data" "join" "" $previous) "true") }}
{{- end -}}

# The pods follow the file `nodes` without a restart.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-members
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "metastore.labels" (list . "member") | nindent 4 }}
data:
  nodes: |
    {{ include "metastore.members" . }}
    {{- if lt (int .Values.replicaCount) 3 }}
    {{- /* Empty pods ask those of an earlier, larger size before they create a cluster. */}}
    {{ include "metastore.nodes" (list . (untilStep (int .Values.replicaCount) 5 1)) }}
    {{- end }}
  join: {{ quote $join }}
