{{- if .Values.monitoring.podMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
{{ include "parley.metadata" (list . .Release.Name) }}
    {{- with .Values.monitoring.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "parley.releaseLabels" . | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
      # Parley's alert rules and dashboards group by these labels.
      relabelings:
        - {sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_component], targetLabel: job, replacement: parley-$1}
        - {sourceLabels: [__meta_kubernetes_pod_label_parley_region], targetLabel: region}
        - {sourceLabels: [__meta_kubernetes_pod_label_parley_cell], targetLabel: cell}
        - {sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
{{- end }}
