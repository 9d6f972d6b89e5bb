{{- $values := .Values.certificates }}
{{- $all := list }}
{{- range (include "parley.workloads" . | fromJson).all }}
  {{- range .certificates }}
    {{- $all = append $all (dict "secret" (printf "%s-tls" .name) "identity" (printf "spiffe://parley/%s/%s" .identity .name) "hosts" .hosts) }}
  {{- end }}
{{- end }}

{{- if $values.certManager.issuerRef }}
{{- range $all }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
{{ include "parley.metadata" (list $ .secret) }}
spec:
  secretName: {{ .secret }}
  issuerRef: {{ toJson $values.certManager.issuerRef }}
  commonName: {{ splitList "/" .identity | reverse | chunk 2 | first | reverse | join " " }} # etcd's user name
  uris: [{{ quote .identity }}]
  dnsNames: {{ toJson .hosts }}
  usages: [digital signature, server auth, client auth]
  privateKey: {algorithm: ECDSA, size: 256, encoding: PKCS8, rotationPolicy: Always}
  duration: 8760h
  renewBefore: {{ $values.renewBefore }}
{{- end }}

{{- else }}
{{- $name := printf "%s-certs" .Release.Name }}
{{- $ca := default (printf "%s-ca" .Release.Name) $values.caSecret }}
{{- $job := include "parley.certificateJob" (list $ $ca $all) }}
{{- $secrets := list }}
{{- range $all }}{{ $secrets = append $secrets .secret }}{{ end }}
---
apiVersion: v1
kind: ServiceAccount
{{ include "parley.metadata" (list . $name) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "parley.metadata" (list . $name) }}
rules:
  - {apiGroups: [""], resources: [secrets], verbs: [create]} # cannot be limited by name
  - {apiGroups: [""], resources: [secrets], verbs: [get], resourceNames: [{{ quote $ca }}]}
  - {apiGroups: [""], resources: [secrets], verbs: [get, update], resourceNames: {{ toJson $secrets }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
{{ include "parley.metadata" (list . $name) }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects: [{kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .Release.Namespace }}}]
---
apiVersion: batch/v1
kind: Job
{{ include "parley.metadata" (list . (include "parley.jobName" (list . "certs" $job))) }}
spec:
  {{- $job | nindent 2 }}
---
apiVersion: batch/v1
kind: CronJob
{{ include "parley.metadata" (list . $name) }}
spec:
  schedule: {{ quote $values.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      activeDeadlineSeconds: 3600 # a stuck Job would block all later ones
      {{- $job | nindent 6 }}
{{- end }}

{{- define "parley.certificateJob" -}}
{{- $ := index . 0 -}}
template:
  metadata:
    labels:
      {{- include "parley.selector" (list $ (dict "role" "certs")) | nindent 6 }}
  spec:
    {{- include "parley.podSpec" (list $ $.Values.pod) | nindent 4 }}
    serviceAccountName: {{ $.Release.Name }}-certs
    restartPolicy: OnFailure
    containers:
      - name: certs
        image: {{ quote $.Values.image }}
        {{- include "parley.container" $ | nindent 8 }}
        {{- include "parley.taskResources" $ | nindent 8 }}
        command:
          - parley
          - kubernetes
          - certificates
          - --ca-secret={{ index . 1 }}
          - --create-ca={{ not $.Values.certificates.caSecret }}
          - --renew-before={{ $.Values.certificates.renewBefore }}
          - {{ index . 2 | toJson | quote }}
        volumeMounts: [{name: tmp, mountPath: /tmp}]
    volumes: [{name: tmp, emptyDir: {medium: Memory}}] # holds the CA's key
{{- end -}}
