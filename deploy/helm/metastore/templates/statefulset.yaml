{{- include "metastore.translate" . -}}
{{- $name := include "metastore.fullname" . }}
{{- $selector := include "metastore.selectorLabels" (list . "member") }}
{{- $secrets := include "metastore.memberSecrets" . }}
{{- $scheme := include "metastore.scheme" . }}
{{- $host := printf "$(POD_NAME).%s" (include "metastore.domain" .) }}
{{- $nodeDir := "/var/lib/metastore/data" }}
{{- $localUrl := "unix:///dev/shm/client.sock" }}
{{- $ensure := "" }}
{{- with .RootPassword }}
{{- $ensure = print "/usr/local/bin/metastorectl, auth, ensure, --user=root, --password-file=/etc/metastore/root/" (first .keys) }}
{{- end }}
{{- /* A hung node ignores SIGTERM, so a failed probe must not wait for the pod's long grace period. */}}
{{- $probeGrace := dict "terminationGracePeriodSeconds" 30 }}

{{- $restore := .Values.restore }}
{{- $restoresFromS3 := hasPrefix "s3://" (default "" $restore.file) }}
{{- $restoreSecrets := include (ternary "metastore.s3Secrets" "metastore.backupKeySecrets" $restoresFromS3) . }}
{{- /* A restore leaves the prefix unchanged, so that it can be repeated with another target. */}}
{{- $writesToS3 := and .Values.backup.s3.url (not $restore.file) }}
{{- if $writesToS3 }}
{{- $secrets = print $secrets (include "metastore.s3Secrets" .) }}
{{- end }}

{{- $s3EnvFrom := list }}
{{- with .Values.backup.s3.credentialsSecret }}
{{- $s3EnvFrom = list (dict "secretRef" (dict "name" .)) }}
{{- end }}
{{- $envFrom := ternary (list) $s3EnvFrom (empty $writesToS3) }}
{{- /* The last source that exists sets METASTORE_INITIAL_CLUSTER. */}}
{{- range include "metastore.largestSize" . | int | until }}
{{- $envFrom = append $envFrom (dict "configMapRef" (dict "name" (print $name "-size-" (add1 .)) "optional" true)) }}
{{- end }}

{{- $required := list }}
{{- $preferred := list }}
{{- range $scope, $key := dict "node" "kubernetes.io/hostname" "zone" "topology.kubernetes.io/zone" }}
{{- $term := dict "topologyKey" $key "labelSelector" (dict "matchLabels" (fromYaml $selector)) }}
{{- $mode := get $.Values.antiAffinity $scope }}
{{- if eq $mode "required" }}
{{- $required = append $required $term }}
{{- else if eq $mode "preferred" }}
{{- $preferred = append $preferred (dict "weight" 100 "podAffinityTerm" $term) }}
{{- end }}
{{- end }}
{{- $rules := dict }}
{{- with $required }}{{ $_ := set $rules "requiredDuringSchedulingIgnoredDuringExecution" . }}{{ end }}
{{- with $preferred }}{{ $_ := set $rules "preferredDuringSchedulingIgnoredDuringExecution" . }}{{ end }}
{{- $affinity := deepCopy (default dict .Values.affinity) }}
{{- if and $rules (not (hasKey $affinity "podAntiAffinity")) }}
{{- $_ := set $affinity "podAntiAffinity" $rules }}
{{- end -}}

apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "metastore.labels" (list . "member") | nindent 4 }}
  annotations:
    checksum/values: {{ include "metastore.valuesChecksum" . | quote }}
spec:
  replicas: {{ int .Values.replicaCount }}
  serviceName: {{ $name }}-headless
  # No member is ready without a quorum, so a pod must not wait for the previous one.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
    # Without this field, Kubernetes can recreate a deleted pod from the previous template.
    rollingUpdate:
      partition: 0
  selector:
    matchLabels:
      {{- $selector | nindent 6 }}
  # Nothing in the template depends on replicaCount, so scaling restarts no pod.
  template:
    metadata:
      {{- include "metastore.podMetadata" (list . "member") | nindent 6 }}
    spec:
      {{- include "metastore.podSettings" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
      {{- with $affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- if or $restore.file $ensure }}
      initContainers:
      {{- end }}
      {{- if $restore.file }}
        - name: restore
          {{- include "metastore.containerSettings" . | nindent 10 }}
          command: [/usr/local/bin/metastorectl]
          args:
            - restore
            - {{ print (ternary "" "/backup/" $restoresFromS3) $restore.file | quote }}
            {{- with $restore.toTime }}
            - --to-time={{ . }}
            {{- end }}
            {{- with $restore.toRevision }}
            - --to-revision={{ ternary . (int64 .) (kindIs "string" .) }}
            {{- end }}
            {{- with $restore.series }}
            - {{ print "--series=" . | quote }}
            {{- end }}
            - --node-dir={{ $nodeDir }}
            - --name={{ $name }}-0
            - --initial-cluster={{ include "metastore.members" . }}
            - --storage={{ .Values.storage }}
            {{- if .Values.backup.keySecret }}
            - --backup-key-file=/etc/metastore/backup-key/backup.key
            {{- end }}
          {{- if $restoresFromS3 }}
          {{- with $s3EnvFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            {{- include "metastore.s3Env" . | indent 12 }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- end }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/metastore}
            {{- if not $restoresFromS3 }}
            - {name: backup, mountPath: /backup, readOnly: true}
            {{- else if .Values.extraVolumeMounts }}
            {{- toYaml .Values.extraVolumeMounts | nindent 12 }}
            {{- end }}
            {{- include "metastore.secretMounts" $restoreSecrets | indent 12 }}
      {{- end }}
      {{- if $ensure }}
        # The node then keeps its clients waiting until authentication is enabled.
        - name: expect-password
          {{- include "metastore.containerSettings" . | nindent 10 }}
          command: [{{ $ensure }}, --node-dir={{ $nodeDir }}]
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/metastore}
            - {name: root, mountPath: /etc/metastore/root, readOnly: true}
      {{- end }}
      containers:
        - name: metastore
          {{- include "metastore.containerSettings" . | nindent 10 }}
          command: [/usr/local/bin/metastore]
          args:
            - --auto-membership
            - --name=$(POD_NAME)
            - --storage={{ .Values.storage }}
            - --listen-peer-urls=https://0.0.0.0:9021
            - --listen-client-urls={{ $scheme }}://0.0.0.0:9121{{ range .ExtraPodPorts }},{{ $scheme }}://0.0.0.0:{{ . }}{{ end }}{{ if $ensure }},{{ $localUrl }}{{ end }}
            - --listen-metrics=http://0.0.0.0:9122
            - --advertise-peer-urls=https://{{ $host }}:9021
            - --advertise={{ $scheme }}://{{ $host }}:9121
            - --allowed-hosts={{ include "metastore.clientHosts" . }}
            - --log-level={{ .Values.logLevel }}
            - --log-format={{ .Values.logFormat }}
            {{- include "metastore.peerArgs" . | indent 12 }}
            {{- if .Values.tls.client.enabled }}
            - --tls-cert=/etc/metastore/server-tls/tls.crt
            - --tls-key=/etc/metastore/server-tls/tls.key
            {{- end }}
            {{- if .Values.tls.client.requireCertificate }}
            - --tls-client-ca=/etc/metastore/server-tls/ca.crt
            {{- end }}
            {{- if $writesToS3 }}
            - {{ print "--backup-dir=" .Values.backup.s3.url | quote }}
            - --backup-interval={{ .Values.backup.s3.interval }}
            - --backup-keep={{ int .Values.backup.keep }}
            {{- if .Values.backup.keySecret }}
            - --backup-key-file=/etc/metastore/backup-key/backup.key
            {{- end }}
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          envFrom:
            {{- range $envFrom }}
            - {{ toJson . }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: METASTORE_JOIN
              valueFrom:
                configMapKeyRef: {name: {{ $name }}-members, key: join}
            # metastorectl reads the following variables too, so `kubectl exec` needs no options.
            - {name: METASTORE_NODE_DIR, value: {{ $nodeDir }}}
            - {name: METASTORE_ADMIN_SOCKET, value: {{ $nodeDir }}/admin.sock}
            {{- if .Values.tls.client.enabled }}
            - {name: METASTORE_ENDPOINTS, value: "https://{{ $host }}:9121"}
            - {name: METASTORE_CACERT, value: /etc/metastore/server-tls/ca.crt}
            {{- end }}
            {{- if .Values.tls.client.requireCertificate }}
            - {name: METASTORE_CERT, value: /etc/metastore/server-tls/tls.crt}
            - {name: METASTORE_KEY, value: /etc/metastore/server-tls/tls.key}
            {{- end }}
            {{- if $writesToS3 }}
            {{- include "metastore.s3Env" . | indent 12 }}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: client, containerPort: 9121}
            - {name: peer, containerPort: 9021}
            - {name: metrics, containerPort: 9122}
            {{- range .ExtraPodPorts }}
            - {name: etcd, containerPort: {{ . }}}
            {{- end }}
          # A node that waits to become a member serves no HTTP, and a restart would not help it.
          # The node restarts hung workers itself.
          startupProbe:
            {{- if $ensure }}
            # The pod stays out of the Service until this succeeds. It needs a quorum, so it never gives up.
            exec:
              command: [{{ $ensure }}, "--endpoints={{ $localUrl }}"]
            {{- merge (dict "timeoutSeconds" 60 "failureThreshold" 2147483647) .Values.startupProbe | toYaml | nindent 12 }}
            {{- else }}
            tcpSocket: {port: metrics}
            {{- merge (dict) (default dict .Values.startupProbe) $probeGrace | toYaml | nindent 12 }}
            {{- end }}
          livenessProbe:
            tcpSocket: {port: metrics}
            {{- merge (dict) (default dict .Values.livenessProbe) $probeGrace | toYaml | nindent 12 }}
          # A full store or an alarm affects all members. Clients must still reach them to clear it.
          readinessProbe:
            httpGet: {port: metrics, path: "/readyz?exclude=NOSPACE&exclude=data_corruption"}
            {{- toYaml .Values.readinessProbe | nindent 12 }}
          {{- if and .Values.shutdownDelaySeconds (semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version) }}
          lifecycle:
            preStop:
              sleep: {seconds: {{ int .Values.shutdownDelaySeconds }}}
          {{- end }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/metastore}
            - {name: shm, mountPath: /dev/shm}
            - {name: members, mountPath: /etc/metastore/members, readOnly: true}
            {{- include "metastore.secretMounts" $secrets | indent 12 }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: members
          configMap: {name: {{ $name }}-members}
        # The memory engine keeps its file in /dev/shm, which has only 64 MiB by default.
        - name: shm
          emptyDir: {medium: Memory, sizeLimit: {{ dig "limits" "memory" "" (default dict .Values.resources) | toJson }}}
        {{- include "metastore.secretVolumes" $secrets | indent 8 }}
        {{- if $restore.file }}
        {{- if not $restoresFromS3 }}
        - name: backup
          persistentVolumeClaim:
            claimName: {{ default (include "metastore.backupClaim" .) $restore.existingClaim | quote }}
        {{- end }}
        {{- include "metastore.secretVolumes" $restoreSecrets | indent 8 }}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  {{- if not .Values.persistence.enabled }}
        - name: data
          emptyDir: {}
  {{- else }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        {{- with .Values.persistence.annotations }}
        annotations:
          {{- toYaml . | nindent 10 }}
        {{- end }}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: {{ .Values.persistence.size | quote }}
        {{- include "metastore.storageClass" .Values.persistence.storageClass | nindent 8 }}
  {{- end }}
