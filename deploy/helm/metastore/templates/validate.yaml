{{- /* Rejects the combinations of values that values.schema.json cannot explain. Creates no object. */}}
{{- include "metastore.translate" . }}
{{- $name := include "metastore.fullname" . }}
{{- $tls := .Values.tls }}
{{- $backup := .Values.backup }}

{{- /* A parent keeps values of its own beside this chart's. Without a parent, an unknown name is a mistake. */}}
{{- if not (contains "/charts/" .Template.BasePath) }}
{{- $known := regexSplit `\s+` `
  affinity antiAffinity auth backup bootstrap clusterDomain clusterKey commonLabels containerPorts enabled extraArgs
  extraEnv extraHosts extraVolumeMounts extraVolumes fullnameOverride global image imagePullSecrets
  jobPodAnnotations jobPodLabels livenessProbe logFormat logLevel nameOverride nodeSelector persistence
  podAnnotations podDisruptionBudget podLabels podSecurityContext priorityClassName readinessProbe replicaCount
  resources restore securityContext service serviceAccountName serviceMonitor shutdownDelaySeconds
  startupProbe storage tenants terminationGracePeriodSeconds tls tolerations topologySpreadConstraints` -1 }}
{{- $known = concat $known .Bitnami.converted .Bitnami.ignored (keys .Bitnami.fixed) }}
{{- range .Bitnami.rejected }}{{ $known = concat $known . }}{{ end }}
{{- range keys .Values }}
{{- if not (has . $known) }}{{ fail (printf "the chart has no value %s; see values.yaml" .) }}{{ end }}
{{- end }}
{{- end }}

{{- /* Helm would point etcd's Services away from it, and only then fail to change its StatefulSet. */}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- if ne (get .spec.selector.matchLabels "app.kubernetes.io/component") "member" }}
{{- fail (printf "the StatefulSet %s belongs to another chart; to move its data, follow deploy/docs/helm-bitnami.md" $name) }}
{{- end }}
{{- if not (contains "/etc/metastore/members" (toJson .spec.template)) }}
{{- fail "the pods are those of a chart before 0.4.0, and cannot form a cluster with the new ones; upgrade to chart 0.4.0 first" }}
{{- end }}
{{- /* The surplus pods hold the quorum until a remaining pod has the new list, and they cannot wait for long. */}}
{{- if and .status.readyReplicas (le (mul 2 $.Values.replicaCount) (int .spec.replicas)) }}
{{- if ne (dig "annotations" "checksum/values" "" .metadata) (include "metastore.valuesChecksum" $) }}
{{- fail (printf "the cluster could lose its quorum if pods restart while it shrinks by half or more; first upgrade with replicaCount %d, and then change only replicaCount" (int .spec.replicas)) }}
{{- else if lt (int $.Values.terminationGracePeriodSeconds) 120 }}
{{- fail "the cluster could lose its quorum while it shrinks by half or more; first upgrade with a terminationGracePeriodSeconds of at least 120" }}
{{- end }}
{{- end }}
{{- end }}

{{- if lt (int .Values.replicaCount) 1 }}
{{- fail (printf "replicaCount is %d, but a cluster needs at least one member; use 1, 3 or 5" (int .Values.replicaCount)) }}
{{- end }}
{{- if ge (len (include "metastore.members" .)) 4095 }}
{{- fail "the list of members exceeds 4094 bytes; lower replicaCount, or set a shorter fullnameOverride" }}
{{- end }}
{{- if ge (len (include "metastore.clientHosts" .)) 1024 }}
{{- fail "the list of host names exceeds 1023 bytes; use fewer extraHosts, or set a shorter fullnameOverride" }}
{{- end }}
{{- if not (regexMatch "^[a-z][-a-z0-9]*$" $name) }}
{{- fail (printf "%q is not a valid name for a Service; set fullnameOverride to a name that starts with a letter and has only lowercase letters, digits and hyphens" $name) }}
{{- end }}

{{- $limit := dig "limits" "memory" "" (default dict .Values.resources) }}
{{- if not $limit }}
{{- fail "resources.limits.memory is not set, but each member sizes its memory from it; set it to at least 128Mi" }}
{{- end }}
{{- $units := dict "" 1 "m" 0.001 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- $unit := regexFind "[A-Za-z]*$" (toString $limit) }}
{{- if or (not (hasKey $units $unit)) (lt (mulf (trimSuffix $unit (toString $limit)) (default 0 (get $units $unit))) 134217728.0) }}
{{- fail (printf "resources.limits.memory is %v, but it must be a size of at least 128Mi" $limit) }}
{{- end }}
{{- /* One side may be this chart's default. */}}
{{- range $resource, $request := .Values.resources.requests }}
{{- $amounts := list }}
{{- range list $request (dig "limits" $resource $request $.Values.resources) | toStrings }}
{{- $suffix := regexFind "[A-Za-z]*$" . }}
{{- $amounts = append $amounts (mulf (trimSuffix $suffix .) (default 0 (get $units $suffix))) }}
{{- end }}
{{- if and (last $amounts) (gt (first $amounts) (last $amounts)) }}
{{- fail (printf "resources.requests.%s is %v, which is more than resources.limits.%s; set both" $resource $request $resource) }}
{{- end }}
{{- end }}
{{- if le (int .Values.terminationGracePeriodSeconds) (int .Values.shutdownDelaySeconds) }}
{{- fail "terminationGracePeriodSeconds must be greater than shutdownDelaySeconds, or the members cannot stop gracefully" }}
{{- end }}

{{- if not (or .Values.clusterKey.enabled $tls.peer.enabled) }}
{{- fail "the members cannot authenticate each other; set clusterKey.enabled or tls.peer.enabled" }}
{{- end }}
{{- range $side := list "client" "peer" }}
{{- $values := get $tls $side }}
{{- if and $values.enabled (not $values.existingSecret) (not $tls.certManager.enabled) }}
{{- fail (printf "tls.%s.enabled needs a certificate; set tls.%s.existingSecret or tls.certManager.enabled" $side $side) }}
{{- end }}
{{- if and $values.existingSecret (not $values.enabled) }}
{{- fail (printf "tls.%s.existingSecret has no effect; also set tls.%s.enabled" $side $side) }}
{{- end }}
{{- end }}
{{- if and $tls.certManager.enabled (not $tls.client.enabled) (not $tls.peer.enabled) }}
{{- fail "tls.certManager.enabled has no effect; also set tls.client.enabled or tls.peer.enabled" }}
{{- end }}
{{- if and (or $tls.client.requireCertificate $backup.certificateSecret) (not $tls.client.enabled) }}
{{- fail "tls.client.requireCertificate and backup.certificateSecret need TLS; also set tls.client.enabled" }}
{{- end }}

{{- if ne (empty $backup.user) (empty $backup.passwordSecret) }}
{{- fail "backup.user and backup.passwordSecret must be set together" }}
{{- end }}
{{- if and $backup.enabled $tls.client.requireCertificate (not $backup.certificateSecret) (or $tls.client.existingSecret (not $tls.certManager.enabled)) }}
{{- fail "backups need a client certificate, because tls.client.requireCertificate is set; set backup.certificateSecret" }}
{{- end }}
{{- if and .Values.restore.file (ne (int .Values.replicaCount) 1) }}
{{- fail "restore.file needs replicaCount 1; restore one member, and then upgrade with an empty restore.file and more replicas" }}
{{- end }}
{{- if and .Values.restore.file (not .Values.persistence.enabled) }}
{{- fail "restore.file needs persistence.enabled, or the restored data would be lost with the pod" }}
{{- end }}
{{- $restore := .Values.restore }}
{{- /* A target that stayed in the release's values would silently apply to the next restore. */}}
{{- range list "toTime" "toRevision" "series" }}
{{- if and (get $restore .) (not $restore.file) }}
{{- fail (printf "restore.%s needs restore.file; to end a restore, also pass --set restore.%s=" . .) }}
{{- end }}
{{- end }}
{{- if and $restore.toTime $restore.toRevision }}
{{- fail "restore.toTime and restore.toRevision contradict each other; set only one" }}
{{- end }}
{{- if and $restore.toTime (not (regexMatch `^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ$` (toString $restore.toTime))) }}
{{- fail "restore.toTime must have the form 2026-11-21T10:04:30Z, because a relative time would depend on when the pod starts" }}
{{- end }}

{{- range .Values.extraArgs }}
{{- $option := regexFind "^--[a-z-]+" . }}
{{- $isS3Option := and $backup.s3.url (has $option (list "--backup-dir" "--backup-interval" "--backup-keep" "--backup-key-file")) }}
{{- if or $isS3Option (has $option (list "--id" "--cluster" "--name" "--initial-cluster" "--join" "--advertise-peer-urls" "--data-dir" "--node-dir" "--listen" "--port" "--listen-peer-urls" "--listen-metrics" "--storage" "--rocksdb")) }}
{{- fail (printf "extraArgs must not contain %s, because the chart derives that option from its values" $option) }}
{{- end }}
{{- end }}
