{{- /* Checks that involve several values, or that need a better message than the schema gives. */ -}}
{{- $v := .Values -}}
{{- if not $v.image }}{{ fail "image is required; build it from Parley's Dockerfile" }}{{ end -}}
{{- /* This is not in kubeVersion, because tools that render without a cluster report any 1.35 as 1.35.0. */ -}}
{{- $kube := .Capabilities.KubeVersion.Version -}}
{{- if semverCompare ">=1.35.0-0 <1.35.4-0" $kube -}}
  {{- if or (not (regexMatch `^v?1\.35(\.0)?$` $kube)) (lookup "v1" "ConfigMap" .Release.Namespace "kube-root-ca.crt") -}}
    {{- fail (printf "Kubernetes %s never replaces a failing pod of these StatefulSets, not even in a rollback; upgrade it to 1.35.4 or later" $kube) -}}
  {{- end -}}
{{- end -}}
{{- if and (not $v.control.enabled) (not (and $v.control.urls $v.region)) -}}
  {{- fail "with control.enabled=false, set region, and list the existing control plane in control.urls" -}}
{{- end -}}
{{- if and (not $v.control.enabled) (not $v.certificates.caSecret) (not $v.certificates.certManager.issuerRef) -}}
  {{- fail "with control.enabled=false, set certificates.caSecret or certificates.certManager.issuerRef to the control plane's CA" -}}
{{- end -}}
{{- if and $v.cells (not $v.region) }}{{ fail "cells require a region" }}{{ end -}}
{{- range $id, $cell := $v.cells -}}
  {{- $settings := dig "settings" dict (default dict $cell) -}}
  {{- if and (dig "stores" "postgres" "" $settings) (not (dig "secrets" "key_file" "" $settings)) -}}
    {{- fail (printf "cells.%s.settings.secrets.key_file is required with Postgres; put the output of `openssl rand -base64 32` in the cell's secret" $id) -}}
  {{- end -}}
{{- end -}}
{{- if $v.region -}}
  {{- if not $v.etcd.image }}{{ fail "etcd.image is required for a region" }}{{ end -}}
  {{- if not $v.edge.url }}{{ fail "edge.url is required for a region" }}{{ end -}}
  {{- if not (or $v.edge.tlsSecret $v.edge.plainHTTP) -}}
    {{- fail "edge.tlsSecret is required, or the edges would accept passwords unencrypted; behind a proxy that terminates TLS, set edge.plainHTTP=true" -}}
  {{- end -}}
  {{- if gt (int $v.edge.replicas) (int $v.edge.maxReplicas) }}{{ fail "edge.replicas exceeds edge.maxReplicas; raise it" }}{{ end -}}
  {{- if and $v.edge.relay (or $v.edge.settings.relay_addr $v.edge.settings.relay_listen) -}}
    {{- fail "the chart sets relay_addr and relay_listen; remove them from edge.settings, or set edge.relay=false" -}}
  {{- end -}}
  {{- $local := and (ne $v.edge.service.type "ClusterIP") (eq $v.edge.service.externalTrafficPolicy "Local") -}}
  {{- if not (or $local $v.edge.settings.proxy_protocol_from $v.edge.settings.trusted_proxies) -}}
    {{- fail "the edges would see all clients at one address and rate-limit them together; use a LoadBalancer with externalTrafficPolicy=Local, or set edge.settings.proxy_protocol_from or edge.settings.trusted_proxies" -}}
  {{- end -}}
{{- end -}}
{{- /* Kubernetes would reject a new claim template only after Helm has applied other objects. */ -}}
{{- range (include "parley.workloads" . | fromJson).all -}}
  {{- $w := . -}}
  {{- range dig "spec" "volumeClaimTemplates" list (lookup "apps/v1" "StatefulSet" $.Release.Namespace .name) -}}
    {{- $was := dig "metadata" "annotations" "parley/storage" "" . -}}
    {{- if ne $was $w.values.storage -}}
      {{- fail (printf "the volumes of %s were created with %s; enlarge each claim, run `kubectl delete statefulset %s --cascade=orphan`, and upgrade again" $w.name $was $w.name) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
