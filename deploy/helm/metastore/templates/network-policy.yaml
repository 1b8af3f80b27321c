{{- include "metastore.translate" . -}}
{{/* Is not empty if an ingress rule names a TCP port. The argument is a list of the rule, the number and any names. */}}
{{- define "metastore.namesPort" }}
{{- $number := index . 1 }}
{{- range (first .).ports }}
{{- $inRange := and (le (int .port) $number) (le $number (int (default .port .endPort))) }}
{{- if and (eq (default "TCP" .protocol) "TCP") (or $inRange (has .port (slice $ 2))) }}true{{ end }}
{{- end }}
{{- end }}

{{- $policy := .Values.networkPolicy }}
{{- if $policy.enabled }}
{{- $name := include "metastore.fullname" . }}
{{- $members := include "metastore.selectorLabels" (list . "member") | fromYaml }}
{{- $clientPorts := list (dict "port" 9121) }}
{{- range .ExtraPodPorts }}{{ $clientPorts = append $clientPorts (dict "port" .) }}{{ end -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "metastore.labels" (list . "member") | nindent 4 }}
spec:
  podSelector: {matchLabels: {{ toJson $members }}}
  policyTypes: [Ingress, Egress]
  egress: [{}]
  ingress:
    - from:
        - podSelector: {matchLabels: {{ toJson $members }}}
    - ports: {{ toJson $clientPorts }}
      {{- if not $policy.allowExternal }}
      from:
        - podSelector: {matchLabels: {{ dict (print $name "-client") "true" | toJson }}}
        - podSelector: {matchLabels: {{ include "metastore.selectorLabels" (list . "backup") | fromYaml | toJson }}}
        - podSelector: {matchLabels: {{ include "metastore.selectorLabels" (list . "tenants") | fromYaml | toJson }}}
        {{- with $policy.ingressNSMatchLabels }}
        - namespaceSelector: {{ include "metastore.labelSelector" . }}
          podSelector: {{ include "metastore.labelSelector" $policy.ingressNSPodMatchLabels }}
        {{- end }}
      {{- end }}
    {{- if or .Values.metrics.enabled .Values.serviceMonitor.enabled }}
    - ports: [{port: 9122}]
    {{- end }}
    {{- /* A policy applies to the pod's port, and the Service sends etcd's port to 9121. */}}
    {{- $etcdPort := last $clientPorts }}
    {{- range $rule := $policy.extraIngress }}
    {{- if include "metastore.namesPort" (list $rule $etcdPort.port "client") }}
    {{- $_ := set $rule "ports" (concat $rule.ports $clientPorts) }}
    {{- else if include "metastore.namesPort" (list $rule 9121) }}
    {{- fail (printf "a rule in networkPolicy.extraIngress includes port 9121, on which metastore serves clients; exclude that port, or also include %d" $etcdPort.port) }}
    {{- end }}
    - {{ toJson $rule }}
    {{- end }}
{{- end }}
