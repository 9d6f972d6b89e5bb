{{- define "parley.releaseLabels" -}}
app.kubernetes.io/name: parley
app.kubernetes.io/instance: {{ quote .Release.Name }}
{{- end -}}

{{/* parley.selector and parley.labels take the root context and a workload. */}}
{{- define "parley.selector" -}}
{{- $w := index . 1 -}}
{{ include "parley.releaseLabels" (index . 0) }}
app.kubernetes.io/component: {{ $w.role }}
{{- with $w.cell }}
parley/cell: {{ quote . }}
{{- end }}
{{- end -}}

{{- define "parley.labels" -}}
{{ include "parley.selector" . }}
{{- if ne (index . 1).role "control" }}
parley/region: {{ quote (index . 0).Values.region }}
{{- end }}
{{- end -}}

{{/* parley.metadata takes the root context and an object's name. */}}
{{- define "parley.metadata" -}}
{{- $ := index . 0 -}}
metadata:
  name: {{ index . 1 }}
  namespace: {{ quote $.Release.Namespace }}
  labels:
    {{- include "parley.releaseLabels" $ | nindent 4 }}
{{- end -}}

{{/* parley.podSpec takes the root context and pod settings, and returns the fields that all pods have. */}}
{{- define "parley.podSpec" -}}
{{- $ := index . 0 -}}
enableServiceLinks: false {{/* their variables could collide with PARLEY_* */}}
securityContext:
  {{- with (index . 1).securityContext }}
  {{- toYaml . | nindent 2 }}
  {{- else }}
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
  {{- end }}
{{- range $key, $value := merge (pick (index . 1) "nodeSelector" "tolerations" "affinity" "priorityClassName") (pick $.Values "imagePullSecrets") }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "parley.container" -}}
imagePullPolicy: {{ .Values.imagePullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end -}}

{{- define "parley.taskResources" -}}
resources:
  requests: {cpu: 50m, memory: 128Mi}
  limits: {memory: 512Mi}
{{- end -}}

{{/* parley.configFile returns a workload's config file without its seeds. */}}
{{- define "parley.configFile" -}}
{{- $fixed := deepCopy .config -}}
{{- if ne .role "etcd" -}}
  {{- $_ := merge $fixed (dict "dir" (printf "/var/lib/parley/%s" .role) "admin" "127.0.0.1:9400" "metrics_listen" ":9401") -}}
{{- end -}}
{{- $file := deepCopy (default dict .defaults) -}}
{{- range $key, $value := .values.settings -}}
  {{- if or (hasKey $fixed $key) (hasKey $.seeds $key) }}{{ fail (printf "settings of %s: the chart sets %s; remove it" $.name $key) }}{{ end -}}
  {{- $_ := set $file $key $value -}}
{{- end -}}
{{- range $key, $value := $fixed }}{{ $_ := set $file $key $value }}{{ end -}}
{{- toYaml $file -}}
{{- end -}}

{{/*
parley.jobName takes the root context, a task and the Job's spec. A Job is immutable and runs once, so
each revision gets a new name. The hash covers tools that always render revision 1.
*/}}
{{- define "parley.jobName" -}}
{{- $ := index . 0 -}}
{{ $.Release.Name }}-{{ index . 1 }}-{{ printf "%v %s" $.Release.Revision (index . 2) | sha256sum | trunc 8 }}
{{- end -}}
