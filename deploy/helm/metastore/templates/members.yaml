{{- include "metastore.translate" . -}}
{{- $name := include "metastore.fullname" . }}
{{- $count := int .Values.replicaCount }}
{{- /* If no pod with data runs, only these objects show that a cluster has existed. */}}
{{- $previous := lookup "v1" "ConfigMap" .Release.Namespace (print $name "-members") }}
{{- $ready := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "status" "readyReplicas" 0 | int }}

{{- $join := eq (toString .Values.bootstrap) "false" }}
{{- if and (eq (toString .Values.bootstrap) "auto") .Values.persistence.enabled .Release.IsUpgrade }}
{{- $join = or (gt $ready 0) (eq (dig "data" "join" "" $previous) "true") }}
{{- end }}

{{- /* Empty pods create no cluster while a former pod is silent. If Helm can look, it lists those with a volume. */}}
{{- $largest := include "metastore.largestSize" . | int }}
{{- $canLook := lookup "v1" "Secret" .Release.Namespace "" }}
{{- $withVolume := list }}
{{- range untilStep $count $largest 1 }}
{{- $claim := lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" $name .) }}
{{- if and $claim (not $claim.metadata.deletionTimestamp) }}{{ $withVolume = append $withVolume . }}{{ end }}
{{- end -}}

# The pods follow one of the files without a restart.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-members
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "metastore.labels" (list . "member") | nindent 4 }}
data:
  {{- range untilStep 1 (add1 $largest | int) 1 }}
  {{- $former := ternary (untilStep $count . 1) $withVolume (empty $canLook) }}
  {{ include "metastore.listFile" . }}: |
    {{ include "metastore.members" $ }}
    {{- if and $former $.Values.persistence.enabled (ne (toString $.Values.bootstrap) "true") }}
    {{ include "metastore.nodes" (list $ $former) }}
    {{- end }}
  {{- end }}
  join: {{ quote $join }}
{{- $size := min $count $largest }}
---
# Records that the release has had this many pods, whose volumes remain. Delete it only with them.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-size-{{ $size }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "metastore.labels" (list . "member") | nindent 4 }}
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    argocd.argoproj.io/compare-options: IgnoreExtraneous
data:
  METASTORE_INITIAL_CLUSTER: /etc/metastore/members/{{ include "metastore.listFile" $size }}
