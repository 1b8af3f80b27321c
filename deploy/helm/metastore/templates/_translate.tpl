{{/*
Replaces .Values with a copy in which the global values and those of Bitnami's etcd chart have become
this chart's own. All templates share their context, so only the first call has an effect.
*/}}
{{- define "metastore.translate" }}
{{- if not .Bitnami }}
  {{- $given := .Values }}
  {{- $_ := set . "Bitnami" (.Files.Get "bitnami.yaml" | fromYaml) }}
  {{- $_ := set . "Values" (deepCopy $given.AsMap) }}
  {{- if eq .Chart.Name "etcd" }}
    {{- $templates := pick $given.AsMap "affinity" "commonLabels" "extraEnvVars" "extraVolumeMounts" "extraVolumes" "networkPolicy" "nodeSelector" "podAnnotations" "podLabels" "tolerations" "topologySpreadConstraints" | toYaml }}
    {{- /* Bitnami's chart evaluates templates in these values. */}}
    {{- if contains "{{" $templates }}
      {{- range $key, $value := tpl $templates . | fromYaml }}{{ $_ := set $.Values $key $value }}{{ end }}
    {{- end }}
  {{- end }}
  {{- range $key, $value := $given }}
    {{- include "metastore.translateValue" (list $ $key $value) }}
  {{- end }}
  {{- include "metastore.translateAuth" . }}
  {{- include "metastore.translateOptions" . }}
  {{- include "metastore.translatePods" . }}
  {{- include "metastore.translateNetworkPolicy" . }}
  {{- if has "etcd" (list .Chart.Name .Values.nameOverride) }}
    {{- include "metastore.standInForEtcd" . }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Applies bitnami.yaml. The argument is a list of the root context, a value's path and the value. */}}
{{- define "metastore.translateValue" }}
{{- $root := first . }}
{{- $path := index . 1 }}
{{- $value := last . }}
{{- $table := $root.Bitnami }}
{{- if or (has $value (list nil "")) (has $path $table.converted) (has $path $table.ignored) }}
{{- else if and (not (deepEqual $value false)) (hasKey $table.renamed $path) }}
  {{- $keys := get $table.renamed $path | splitList "." }}
  {{- $section := $root.Values }}
  {{- range initial $keys }}{{ $section = get $section . }}{{ end }}
  {{- if kindIs "slice" $value }}{{ $value = concat (get $section (last $keys) | default list) $value }}{{ end }}
  {{- $_ := set $section (last $keys) $value }}
{{- else if hasKey $table.fixed $path }}
  {{- if not (deepEqual $value (get $table.fixed $path)) }}
    {{- fail (printf "%s is %v, but metastore's chart supports only %v" $path $value (get $table.fixed $path)) }}
  {{- end }}
{{- else if kindIs "map" $value }}
  {{- range $key, $inner := ternary (pick $value "enabled") $value (deepEqual $value.enabled false) }}
    {{- include "metastore.translateValue" (list $root (print $path "." $key) $inner) }}
  {{- end }}
{{- else if $value }}
  {{- range $advice, $names := $table.rejected }}
    {{- if has (splitList "." $path | first) $names }}
      {{- fail (printf "metastore's chart cannot honor %s; %s" $path $advice) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Sets .RootPassword to the volume with root's password, in the form that metastore.secretVolumes takes. */}}
{{- define "metastore.translateAuth" }}
{{- $rbac := dig "auth" "rbac" dict .Values }}
{{- if or $rbac.rootPassword $rbac.existingSecret }}
  {{- if not (or (dig "create" true $rbac) $rbac.enabled) }}
    {{- fail "auth.rbac.rootPassword and auth.rbac.existingSecret have no effect while auth.rbac.create is false; set it to true" }}
  {{- end }}
  {{- $_ := set . "RootPassword" (dict "secret" (include "metastore.rootSecret" .) "keys" (list (include "metastore.rootSecretEntry" .))) }}
{{- else if or $rbac.create $rbac.enabled (not (dig "allowNoneAuthentication" true $rbac)) }}
  {{- fail "create, enabled or allowNoneAuthentication in auth.rbac asks for authentication, but the chart generates no password; set auth.rbac.rootPassword or auth.rbac.existingSecret" }}
{{- else if and (eq .Chart.Name "etcd") (not (hasKey $rbac "create")) }}
  {{- /* A parent's defaults must still render offline. The pods then wait for a Secret whose name says why. */}}
  {{- if lookup "v1" "Secret" .Release.Namespace "" }}
    {{- fail "Bitnami's chart enables authentication by default, but this one generates no password; set auth.rbac.rootPassword or auth.rbac.existingSecret, or set auth.rbac.create to false" }}
  {{- end }}
  {{- $_ := set . "RootPassword" (dict "secret" "set-a-root-password-or-set-auth.rbac.create-to-false" "keys" (list "etcd-root-password")) }}
{{- end }}
{{- $client := dig "auth" "client" dict .Values }}
{{- if and $client.existingSecret (not (and $client.certFilename $client.certKeyFilename)) }}
  {{- fail "auth.client.existingSecret needs the entries tls.crt, tls.key and ca.crt; name the first two in auth.client.certFilename and auth.client.certKeyFilename" }}
{{- end }}
{{- if and $client.caFilename (not .Values.tls.client.requireCertificate) }}
  {{- fail "auth.client.caFilename makes etcd require client certificates; also set auth.client.enableAuthentication, or remove it" }}
{{- end }}
{{- end }}

{{/* etcd's settings become variables, so that extraArgs takes precedence. */}}
{{- define "metastore.translateOptions" }}
{{- $env := list }}
{{- range .Values.extraEnvVars }}
  {{- if and (hasPrefix "ETCD_" .name) (not (has .name $.Bitnami.variables)) }}
    {{- fail (printf "metastore's chart cannot honor %s in extraEnvVars; use extraArgs" .name) }}
  {{- end }}
  {{- $env = append $env (set . "name" (regexReplaceAll "^ETCD_" .name "METASTORE_")) }}
{{- end }}
{{- with .Values.autoCompactionRetention }}
  {{- $amount := toJson . | trimAll `"` }}
  {{- $mode := default "periodic" $.Values.autoCompactionMode }}
  {{- if not (regexMatch `^(periodic (\d+|(\d+[hms])+)|revision \d+)$` (print $mode " " $amount)) }}
    {{- fail "autoCompactionRetention must be a time, such as 1h30m, if autoCompactionMode is periodic, or a number if it is revision" }}
  {{- end }}
  {{- if regexMatch `^[0hms]+$` $amount }}
    {{- $amount = "9223372036854775807" }}
  {{- else if eq $mode "periodic" }}
    {{- $env = append $env (dict "name" "METASTORE_HISTORY_RETENTION" "value" (regexReplaceAll `\d$` $amount "${0}h")) }}
    {{- $amount = "1" }}
  {{- end }}
  {{- $env = append $env (dict "name" "METASTORE_HISTORY" "value" $amount) }}
{{- end }}
{{- $_ := set .Values "extraEnv" (concat $env (default list .Values.extraEnv)) }}
{{- end }}

{{- define "metastore.translatePods" }}
{{- $values := .Values }}
{{- $pullSecrets := list }}
{{- range $values.imagePullSecrets }}
  {{- $pullSecrets = append $pullSecrets (ternary (dict "name" .) . (kindIs "string" .)) }}
{{- end }}
{{- $_ := set $values "imagePullSecrets" (uniq $pullSecrets) }}
{{- if dig "containerSecurityContext" "enabled" true $values }}
  {{- $_ := set $values "securityContext" (mergeOverwrite (default dict $values.securityContext) (default dict $values.containerSecurityContext)) }}
{{- end }}
{{- $adapt := (((($values.global).compatibility).openshift).adaptSecurityContext) | default "auto" }}
{{- if not (has $adapt (list "auto" "force" "disabled")) }}
  {{- fail (printf "global.compatibility.openshift.adaptSecurityContext is %v; set it to auto, force or disabled" $adapt) }}
{{- end }}
{{- $isOpenShift := or (eq $adapt "force") (and (eq $adapt "auto") (.Capabilities.APIVersions.Has "security.openshift.io/v1")) }}
{{- if or $isOpenShift (not (dig "podSecurityContext" "enabled" true $values)) }}
  {{- $_ := set $values "podSecurityContext" (omit (default dict $values.podSecurityContext) "runAsUser" "runAsGroup" "fsGroup") }}
{{- end }}
{{- if $isOpenShift }}
  {{- $_ := set $values "securityContext" (omit (default dict $values.securityContext) "runAsUser" "runAsGroup") }}
{{- end }}
{{- range list "podSecurityContext" "securityContext" "startupProbe" "livenessProbe" "readinessProbe" }}
  {{- $_ := unset (get $values . | default dict) "enabled" }}
{{- end }}
{{- if deepEqual $values.podAntiAffinityPreset "hard" }}
  {{- $_ := set $values.antiAffinity "node" "required" }}
{{- end }}
{{- if not (dig "pdb" "create" true $values) }}
  {{- $_ := set $values.podDisruptionBudget "enabled" false }}
{{- else if contains "%" (toString $values.podDisruptionBudget.maxUnavailable) }}
  {{- fail "pdb.maxUnavailable is a percentage; set it to a number of pods" }}
{{- end }}
{{- if dig "metrics" "enabled" false $values }}
  {{- $_ := merge $values (dict "podAnnotations" (dict "prometheus.io/scrape" "true" "prometheus.io/port" "9122")) }}
{{- end }}
{{- end }}

{{/*
Only a restriction turns the policy on by default. One that admits everyone would undo a namespace's
own restrictions. APISIX reads the resulting values, to check that its pods are admitted.
*/}}
{{- define "metastore.translateNetworkPolicy" }}
{{- $policy := default dict .Values.networkPolicy }}
{{- $_ := set $policy "allowExternal" (dig "allowExternal" true $policy) }}
{{- $_ := set $policy "enabled" (dig "enabled" (not $policy.allowExternal) $policy) }}
{{- $_ := set .Values "networkPolicy" $policy }}
{{- $_ := set .Values "metrics" (default dict .Values.metrics) }}
{{- end }}

{{/* These apply only under the name etcd, so that other releases keep their ports and volumes. */}}
{{- define "metastore.standInForEtcd" }}
{{- $values := .Values }}
{{- /* Each of these lists is empty if the chart uses the port anyway. */}}
{{- $_ := set . "ExtraPodPorts" (without (dig "containerPorts" "client" 2379 $values | int | list) 9121) }}
{{- $_ := set . "ExtraServicePorts" (without (dig "ports" "client" 2379 $values.service | int | list) (int $values.service.port)) }}
{{- $global := default dict $values.global }}
{{- range list $values.persistence $values.backup.persistence }}
  {{- $_ := set . "storageClass" (coalesce .storageClass $global.storageClass $global.defaultStorageClass) }}
{{- end }}
{{- /* The defaults of a parent name an image of etcd. Its tag remains if a user sets only the repository. */}}
{{- if eq (base $values.image.repository) "etcd" }}
  {{- if $values.image.digest }}{{ fail "image.digest pins an image of etcd; set image.repository to metastore's" }}{{ end }}
  {{- $_ := mergeOverwrite $values.image (dict "repository" "metastore" "tag" .Chart.AppVersion) }}
{{- else if regexMatch `^v?3\.\d` (default "" $values.image.tag) }}
  {{- fail (printf "image.tag is %s, a version of etcd; set it to %s" $values.image.tag .Chart.AppVersion) }}
{{- end }}
{{- if gt (len (include "metastore.requestedName" .)) 45 }}
  {{- fail "the chart would shorten its name to 45 characters, and its parent would not find it; set a shorter release name or fullnameOverride" }}
{{- end }}
{{- end }}
