{{- $job := include "parley.syncJob" (list . false) }}
# Adds members and registers the region and the cells. It is not a hook, because Helm runs those only
# after the pods are ready, and a new etcd member is not ready until it has been added.
apiVersion: batch/v1
kind: Job
{{ include "parley.metadata" (list . (include "parley.jobName" (list . "sync" $job))) }}
spec:
  {{- $job | nindent 2 }}
---
# Removes members before their pods are deleted. If it fails, Helm changes nothing.
apiVersion: batch/v1
kind: Job
{{ include "parley.metadata" (list . (printf "%s-prepare" .Release.Name)) }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  {{- include "parley.syncJob" (list . true) | nindent 2 }}

{{- define "parley.syncJob" -}}
{{- $ := index . 0 -}}
{{- $prepare := index . 1 -}}
{{- $deployment := dict "owner" (printf "%s/%s" $.Release.Namespace $.Release.Name) "region" $.Values.region -}}
{{- $urls := $.Values.control.urls -}}
{{- if $.Values.control.enabled -}}
  {{- $_ := set $deployment "control" (include "parley.members" (list $ "control") | fromJson) -}}
  {{- $urls = list -}}
  {{- range $deployment.control.keep }}{{ $urls = append $urls (printf "https://%s:8403" .host) }}{{ end -}}
{{- end -}}
{{- if $.Values.region -}}
  {{- $cells := list -}}
  {{- range $id, $cell := $.Values.cells }}{{ $cells = append $cells (merge (dict "id" $id) (pick (default dict $cell) "capacity" "labels")) }}{{ end -}}
  {{- $_ := set $deployment "etcd" (include "parley.members" (list $ "etcd") | fromJson) -}}
  {{- $_ := set $deployment "cells" $cells -}}
{{- end -}}
backoffLimit: {{ ternary 0 10 $prepare }}
template:
  metadata:
    labels:
      {{- include "parley.selector" (list $ (dict "role" "sync")) | nindent 6 }}
  spec:
    {{- include "parley.podSpec" (list $ $.Values.pod) | nindent 4 }}
    automountServiceAccountToken: false
    restartPolicy: {{ ternary "Never" "OnFailure" $prepare }}
    containers:
      - name: sync
        image: {{ quote $.Values.image }}
        {{- include "parley.container" $ | nindent 8 }}
        {{- include "parley.taskResources" $ | nindent 8 }}
        command:
          - parley
          - kubernetes
          - sync
          - --prepare={{ $prepare }}
          - --timeout={{ $.Values.syncTimeout }}
          - {{ toJson $deployment | quote }}
        env:
          - {name: PARLEY_CONTROL, value: {{ join "," $urls | quote }}}
          - {name: PARLEY_CA, value: /etc/parley-ca/ca.pem}
          - {name: PARLEY_TOKEN, value: "@/etc/parley-token/token"}
        volumeMounts:
          - {name: ca, mountPath: /etc/parley-ca}
          - {name: token, mountPath: /etc/parley-token}
    volumes:
      - name: ca
        secret:
          secretName: {{ $.Release.Name }}-{{ ternary "control" "etcd" $.Values.control.enabled }}-tls
          items: [{key: ca.crt, path: ca.pem}]
          optional: {{ $prepare }} # Argo CD runs this hook before the first installation too
      - {name: token, secret: {secretName: {{ quote $.Values.operatorTokenSecret }}, defaultMode: 288}}
{{- end -}}
