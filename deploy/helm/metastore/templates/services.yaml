{{- include "metastore.translate" . -}}
{{- $name := include "metastore.fullname" . -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "metastore.labels" (list . "client") | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- with .Values.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  selector:
    {{- include "metastore.selectorLabels" (list . "member") | nindent 4 }}
  ports:
    - {name: client, port: {{ int .Values.service.port }}, targetPort: client}
    {{- range .ExtraServicePorts }}
    - {name: etcd, port: {{ . }}, targetPort: client}
    {{- end }}
---
# Gives each member a stable host name.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-headless
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "metastore.labels" (list . "member") | nindent 4 }}
spec:
  clusterIP: None
  # The members must find each other before they can become ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "metastore.selectorLabels" (list . "member") | nindent 4 }}
  ports:
    - {name: client, port: 9121, targetPort: client}
    - {name: peer, port: 9021, targetPort: peer}
    - {name: metrics, port: 9122, targetPort: metrics}
    {{- range .ExtraPodPorts }}
    - {name: etcd, port: {{ . }}, targetPort: etcd}
    {{- end }}
