{{- include "metastore.translate" . -}}
{{- $name := include "metastore.fullname" . }}
{{- $members := include "metastore.members" . }}
{{- /* `helm template` cannot look up objects, so both are empty there. */}}
{{- $previous := lookup "v1" "ConfigMap" .Release.Namespace (print $name "-members") }}
{{- $ready := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "status" "readyReplicas" 0 | int }}

{{- $join := eq (toString .Values.bootstrap) "false" }}
{{- if and (eq (toString .Values.bootstrap) "auto") .Values.persistence.enabled .Release.IsUpgrade }}
{{- $join = or (gt $ready 0) (eq (dig "data" "join" "" $previous) "true") }}
{{- end -}}

# Only a pod that is not a member yet uses these values, so a change needs no restart.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-members
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "metastore.labels" (list . "member") | nindent 4 }}
data:
  members: {{ quote $members }}
  join: {{ quote $join }}

{{- if .Values.resizeHook.enabled }}
{{- /* The Job needs a quorum. It must not block an upgrade that is meant to repair the cluster. */}}
{{- $isRepair := and (eq (dig "data" "members" "" $previous) $members) (le (mul 2 $ready) (int .Values.replicaCount)) }}
{{- $secrets := include "metastore.peerSecrets" . }}
---
# Changes the membership before Kubernetes creates or deletes pods.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-resize
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "metastore.labels" (list . "resize") | nindent 4 }}
  annotations:
    helm.sh/hook: {{ ternary "pre-rollback" "pre-upgrade,pre-rollback" $isRepair }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  # A Job whose pod cannot start must not change the membership long after the upgrade has failed.
  activeDeadlineSeconds: {{ add 180 .Values.resizeHook.timeoutSeconds }}
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      {{- include "metastore.podMetadata" (list . "resize") | nindent 6 }}
    spec:
      {{- include "metastore.podSettings" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: resize
          {{- include "metastore.containerSettings" . | nindent 10 }}
          command: [/usr/local/bin/metastore]
          args:
            - --resize-cluster
            - --initial-cluster={{ $members }}
            - --request-timeout={{ int .Values.resizeHook.timeoutSeconds }}s
            {{- include "metastore.peerArgs" . | indent 12 }}
          resources:
            {{- toYaml .Values.resizeHook.resources | nindent 12 }}
          volumeMounts:
            {{- include "metastore.secretMounts" $secrets | indent 12 }}
      volumes:
        {{- include "metastore.secretVolumes" $secrets | indent 8 }}
{{- end }}
