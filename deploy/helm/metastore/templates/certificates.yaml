{{- include "metastore.translate" . -}}
{{- $tls := .Values.tls }}
{{- $name := include "metastore.fullname" . }}
{{- $labels := include "metastore.labels" (list . "tls") }}

{{- /* The names in each certificate. Wildcards keep them independent of replicaCount. */}}
{{- $certificates := dict }}
{{- if and $tls.client.enabled (not $tls.client.existingSecret) }}
{{- $hosts := append (include "metastore.clientHosts" . | splitList ",") "localhost" }}
{{- $_ := set $certificates "server" (dict "dnsNames" $hosts "ipAddresses" (list "127.0.0.1")) }}
{{- end }}
{{- if and $tls.peer.enabled (not $tls.peer.existingSecret) }}
{{- $_ := set $certificates "peer" (dict "dnsNames" (list (print "*." (include "metastore.domain" .)))) }}
{{- end }}
{{- if and (or .Values.backup.enabled (.Values.tenants).defaults (.Values.tenants).declared) $tls.client.requireCertificate (not .Values.backup.certificateSecret) }}
{{- $_ := set $certificates "backup" (dict "commonName" "backup") }}
{{- end }}

{{- if and $tls.certManager.enabled $certificates }}
{{- range $role, $names := $certificates }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-{{ $role }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- $labels | nindent 4 }}
spec:
  secretName: {{ $name }}-{{ $role }}-tls
  {{- toYaml $names | nindent 2 }}
  subject:
    organizations: [metastore]
  usages: [digital signature, client auth{{ if ne $role "backup" }}, server auth{{ end }}]
  duration: {{ $tls.certManager.duration | quote }}
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  issuerRef:
    {{- default (dict "kind" "Issuer" "name" (print $name "-ca")) $tls.certManager.issuerRef | toYaml | nindent 4 }}
{{- end }}

{{- if not $tls.certManager.issuerRef }}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $name }}-self-signed
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- $labels | nindent 4 }}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-ca
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- $labels | nindent 4 }}
spec:
  secretName: {{ $name }}-ca
  isCA: true
  commonName: {{ $name }}-ca
  duration: 87600h
  # A new key would invalidate the certificates that the CA has signed.
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Never}
  issuerRef: {kind: Issuer, name: {{ $name }}-self-signed}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: {{ $name }}-ca
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- $labels | nindent 4 }}
spec:
  ca:
    secretName: {{ $name }}-ca
{{- end }}
{{- end }}
