{{/* ---- names ---- */}}

{{- define "metastore.name" -}}
{{ default .Chart.Name .Values.nameOverride | trunc 63 | trimSuffix "-" }}
{{- end }}

{{- define "metastore.requestedName" -}}
{{- $name := include "metastore.name" . }}
{{- $default := ternary .Release.Name (printf "%s-%s" .Release.Name $name) (contains $name .Release.Name) }}
{{- default $default .Values.fullnameOverride }}
{{- end }}

{{/* The name of a CronJob may have 52 characters, which leaves 45 before "-backup". */}}
{{- define "metastore.fullname" -}}
{{ include "metastore.requestedName" . | trunc 45 | trimSuffix "-" }}
{{- end }}

{{- define "metastore.image" -}}
{{- with .Values.image }}
{{- $host := regexFind `^([^/]*[.:][^/]*|localhost)/` .repository }}
{{- with coalesce ($.Values.global).imageRegistry $host .registry }}{{ trimSuffix "/" . }}/{{ end }}
{{- trimPrefix $host .repository }}{{ if .digest }}@{{ .digest }}{{ else }}:{{ default $.Chart.AppVersion .tag }}{{ end }}
{{- end }}
{{- end }}

{{- define "metastore.clusterKeySecret" -}}
{{ default (printf "%s-cluster-key" (include "metastore.fullname" .)) .Values.clusterKey.existingSecret }}
{{- end }}

{{/*
The entry of that Secret that holds the key. `helm template` and Argo CD cannot read a random key back,
so they let Kubernetes generate a token. A Secret's type is immutable, so neither kind replaces the other.
*/}}
{{- define "metastore.clusterKeyEntry" -}}
{{- if .Values.clusterKey.existingSecret }}cluster.key
{{- else }}
{{- /* Even an empty list shows that the cluster can be read. */}}
{{- $found := or (lookup "v1" "Secret" .Release.Namespace (include "metastore.clusterKeySecret" .)) (lookup "v1" "Secret" .Release.Namespace "") }}
{{- if and $found (eq (dig "type" "Opaque" $found) "Opaque") }}cluster.key{{ else }}token{{ end }}
{{- end }}
{{- end }}

{{- define "metastore.rootSecret" -}}
{{ default (include "metastore.fullname" .) ((.Values.auth).rbac).existingSecret }}
{{- end }}

{{- define "metastore.rootSecretEntry" -}}
{{ and ((.Values.auth).rbac).existingSecret .Values.auth.rbac.existingSecretPasswordKey | default "etcd-root-password" }}
{{- end }}

{{- define "metastore.clientSecret" -}}
{{ default (printf "%s-server-tls" (include "metastore.fullname" .)) .Values.tls.client.existingSecret }}
{{- end }}

{{- define "metastore.peerSecret" -}}
{{ default (printf "%s-peer-tls" (include "metastore.fullname" .)) .Values.tls.peer.existingSecret }}
{{- end }}

{{/* The Secret with the client certificate of the backup CronJob, or nothing if it uses none. */}}
{{- define "metastore.backupCertificateSecret" -}}
{{- if .Values.backup.certificateSecret }}
{{- .Values.backup.certificateSecret }}
{{- else if .Values.tls.client.requireCertificate }}
{{- include "metastore.fullname" . }}-backup-tls
{{- end }}
{{- end }}

{{- define "metastore.backupClaim" -}}
{{ default (printf "%s-backup" (include "metastore.fullname" .)) .Values.backup.persistence.existingClaim }}
{{- end }}

{{/* ---- labels; the argument is a list of the root context and the component ---- */}}

{{- define "metastore.selectorLabels" -}}
app.kubernetes.io/name: {{ include "metastore.name" (first .) | quote }}
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{- define "metastore.labels" -}}
{{- $root := first . }}
{{- $labels := dict
  "app.kubernetes.io/version" $root.Chart.AppVersion
  "app.kubernetes.io/managed-by" $root.Release.Service
  "helm.sh/chart" (printf "%s-%s" $root.Chart.Name $root.Chart.Version | replace "+" "_") }}
{{- merge (include "metastore.selectorLabels" . | fromYaml) (default dict $root.Values.commonLabels) $labels | toYaml }}
{{- end }}

{{/* The labels and annotations of a pod. They omit the chart's version, whose change would restart the pod. */}}
{{- define "metastore.podMetadata" -}}
{{- $values := (first .).Values }}
{{- $isMember := eq (last .) "member" }}
{{- $labels := ternary $values.podLabels $values.jobPodLabels $isMember -}}
labels:
  {{- merge (include "metastore.selectorLabels" . | fromYaml) (default dict $labels) (default dict $values.commonLabels) | toYaml | nindent 2 }}
{{- with ternary $values.podAnnotations $values.jobPodAnnotations $isMember }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* Selects by a map of labels. A value may be a number or a boolean, as `--set` makes them. */}}
{{- define "metastore.labelSelector" -}}
{{- $labels := dict }}
{{- range $key, $value := . }}{{ $_ := set $labels $key (toString $value) }}{{ end }}
{{- dict "matchLabels" $labels | toJson }}
{{- end }}

{{/* ---- addresses ---- */}}

{{- define "metastore.scheme" -}}
{{ ternary "https" "http" .Values.tls.client.enabled }}
{{- end }}

{{- define "metastore.serviceHost" -}}
{{ include "metastore.fullname" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* Each member's host name is POD.DOMAIN. */}}
{{- define "metastore.domain" -}}
{{ include "metastore.fullname" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* A value of --initial-cluster. The argument is a list of the root context and the pods' ordinals. */}}
{{- define "metastore.nodes" -}}
{{- range $position, $ordinal := last . }}
{{- $pod := printf "%s-%d" (include "metastore.fullname" (first $)) $ordinal }}
{{- if $position }},{{ end }}{{ $pod }}=https://{{ $pod }}.{{ include "metastore.domain" (first $) }}:9021
{{- end }}
{{- end }}

{{- define "metastore.members" -}}
{{ include "metastore.nodes" (list . (until (int .Values.replicaCount))) }}
{{- end }}

{{/*
`helm template` and Argo CD cannot look for the volumes of former pods. They leave a ConfigMap for each
size instead, and a pod takes its list from the largest that exists. This is the last of those sizes.
*/}}
{{- define "metastore.largestSize" }}5{{ end }}

{{/* The file with the list for a release that has had at most this size. */}}
{{- define "metastore.listFile" -}}
nodes{{ if ne (int .) 3 }}-{{ . }}{{ end }}
{{- end }}

{{/* All names by which clients reach a member, separated by commas. */}}
{{- define "metastore.clientHosts" -}}
{{- $name := include "metastore.fullname" . }}
{{- $namespace := .Release.Namespace }}
{{- $hosts := list }}
{{- range list "" (printf ".%s" $namespace) (printf ".%s.svc" $namespace) (printf ".%s.svc.%s" $namespace .Values.clusterDomain) }}
{{- $hosts = concat $hosts (list (print $name .) (print $name "-headless" .) (print "*." $name "-headless" .)) }}
{{- end }}
{{- concat $hosts (default list .Values.extraHosts) | join "," }}
{{- end }}

{{/* ---- parts of pods ---- */}}

{{- define "metastore.podSettings" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $key := list "serviceAccountName" "imagePullSecrets" "priorityClassName" "nodeSelector" "tolerations" }}
{{- with get $.Values $key }}
{{ dict $key . | toYaml }}
{{- end }}
{{- end }}
{{- end }}

{{- define "metastore.containerSettings" -}}
image: {{ include "metastore.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  {{- toYaml .Values.securityContext | nindent 2 }}
{{- end }}

{{/*
Each of the following three templates returns a map from volume names to Secrets. The volume NAME is
mounted at /etc/metastore/NAME, and holds the entries of the Secret that "keys" lists. "path"
renames a single entry.
*/}}
{{- define "metastore.memberSecrets" -}}
{{- if .Values.clusterKey.enabled }}
cluster-key: {secret: {{ include "metastore.clusterKeySecret" . | quote }}, keys: [{{ include "metastore.clusterKeyEntry" . }}], path: cluster.key}
{{- end }}
{{- if .Values.tls.peer.enabled }}
peer-tls: {secret: {{ include "metastore.peerSecret" . | quote }}, keys: [tls.crt, tls.key, ca.crt]}
{{- end }}
{{- with .RootPassword }}
root: {{ toJson . }}
{{- end }}
{{- if .Values.tls.client.enabled }}
server-tls: {secret: {{ include "metastore.clientSecret" . | quote }}, keys: [tls.crt, tls.key, ca.crt]}
{{- end }}
{{- end }}

{{- define "metastore.backupKeySecrets" -}}
{{- with .Values.backup.keySecret }}
backup-key: {secret: {{ quote . }}, keys: [backup.key]}
{{- end }}
{{- end }}

{{- define "metastore.s3Secrets" -}}
{{ include "metastore.backupKeySecrets" . }}
{{- with .Values.backup.s3.caSecret }}
s3-ca: {secret: {{ quote . }}, keys: [ca.crt]}
{{- end }}
{{- end }}

{{- define "metastore.secretVolumes" -}}
{{- range $name, $volume := fromYaml . }}
- name: {{ $name }}
  secret:
    secretName: {{ quote $volume.secret }}
    defaultMode: 288 # 0440; metastore rejects a key that all users can read
    items:
      {{- range $volume.keys }}
      - {key: {{ . }}, path: {{ default . $volume.path }}}
      {{- end }}
{{- end }}
{{- end }}

{{- define "metastore.secretMounts" -}}
{{- range $name, $volume := fromYaml . }}
- {name: {{ $name }}, mountPath: /etc/metastore/{{ $name }}, readOnly: true}
{{- end }}
{{- end }}

{{- define "metastore.peerArgs" -}}
{{- if .Values.clusterKey.enabled }}
- --cluster-key-file=/etc/metastore/cluster-key/cluster.key
{{- end }}
{{- if .Values.tls.peer.enabled }}
- --peer-tls-cert=/etc/metastore/peer-tls/tls.crt
- --peer-tls-key=/etc/metastore/peer-tls/tls.key
- --peer-tls-ca=/etc/metastore/peer-tls/ca.crt
{{- /* The same CA may also sign the certificates of clients. */}}
- --peer-tls-allowed-names=*.{{ include "metastore.domain" . }}
{{- end }}
{{- end }}

{{- define "metastore.s3Env" -}}
{{- with .Values.backup.s3.region }}
- {name: AWS_REGION, value: {{ quote . }}}
{{- end }}
{{- with .Values.backup.s3.endpoint }}
- {name: AWS_ENDPOINT_URL_S3, value: {{ quote . }}}
{{- end }}
{{- if .Values.backup.s3.caSecret }}
- {name: AWS_CA_BUNDLE, value: /etc/metastore/s3-ca/ca.crt}
{{- end }}
{{- end }}

{{/* The storageClassName of a claim. The argument is the value storageClass. */}}
{{- define "metastore.storageClass" -}}
{{- if . }}storageClassName: {{ ternary "" . (eq . "-") | quote }}{{ end }}
{{- end }}

{{/* Changes if an upgrade may restart the pods. It has no secret in it, because anyone may read it. */}}
{{- define "metastore.valuesChecksum" -}}
{{- $values := omit .Values "auth" "bootstrap" "global" "pdb" "persistence" "podDisruptionBudget" "replicaCount" "tenants" -}}
{{- list .Chart.Version $values .RootPassword ((.Values.global).imageRegistry) | toJson | sha256sum -}}
{{- end }}
