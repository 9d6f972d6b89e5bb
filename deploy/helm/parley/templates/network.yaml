{{- range $w := (include "parley.workloads" . | fromJson).all }}
---
# Gives each pod a DNS name before it is ready, because it needs its peers to become ready.
apiVersion: v1
kind: Service
{{ include "parley.metadata" (list $ .name) }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "parley.selector" (list $ .) | nindent 4 }}
  ports: {{ toJson .ports }}
{{- if $.Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "parley.metadata" (list $ .name) }}
spec:
  podSelector:
    matchLabels:
      {{- include "parley.selector" (list $ .) | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # The metrics port is read-only. The admin port listens on loopback only.
    - ports: [{port: 9401, protocol: TCP}]
      {{- with $.Values.networkPolicy.metricsFrom }}
      from: {{ toJson . }}
      {{- end }}
    {{- range .ports }}
    - ports: [{port: {{ .port }}, protocol: {{ .protocol }}}]
      {{- if and $.Values.networkPolicy.clusterFrom (not (and (eq $w.role "edge") (eq .name "clients"))) }}
      from:
        - podSelector:
            matchLabels:
              {{- include "parley.releaseLabels" $ | nindent 14 }}
        {{- toYaml $.Values.networkPolicy.clusterFrom | nindent 8 }}
      {{- end }}
    {{- end }}
{{- end }}
{{- if eq .role "control" }}
---
apiVersion: v1
kind: Service
{{ include "parley.metadata" (list $ (printf "%s-api" $.Release.Name)) }}
spec:
  selector:
    {{- include "parley.selector" (list $ .) | nindent 4 }}
  ports: [{name: api, port: 8403, protocol: TCP}]
{{- end }}
{{- if eq .role "edge" }}
{{- $service := .values.service }}
---
apiVersion: v1
kind: Service
{{ include "parley.metadata" (list $ (printf "%s-edges" $.Release.Name)) }}
  {{- with $service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ $service.type }}
  {{- if ne $service.type "ClusterIP" }}
  externalTrafficPolicy: {{ $service.externalTrafficPolicy }}
  {{- end }}
  selector:
    {{- include "parley.selector" (list $ .) | nindent 4 }}
  ports: [{name: clients, port: {{ int $service.port }}, targetPort: clients, protocol: TCP}]
{{- end }}
{{- end }}
