{{- if .Values.serviceMonitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "metastore.fullname" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- merge (dict) (default dict .Values.serviceMonitor.labels) (include "metastore.labels" (list . "member") | fromYaml) | toYaml | nindent 4 }}
spec:
  # This selects the headless Service, so members that are not ready are scraped too.
  selector:
    matchLabels:
      {{- include "metastore.selectorLabels" (list . "member") | nindent 6 }}
  endpoints:
    - port: metrics
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval | quote }}
      scrapeTimeout: {{ .Values.serviceMonitor.scrapeTimeout | quote }}
      relabelings:
        # Each cluster is a job of its own. A pod's address changes, but its name does not.
        - {action: replace, targetLabel: job, replacement: {{ include "metastore.fullname" . | quote }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
        {{- with .Values.serviceMonitor.relabelings }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.serviceMonitor.metricRelabelings }}
      metricRelabelings:
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
