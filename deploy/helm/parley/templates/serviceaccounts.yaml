{{- range $name, $account := .Values.serviceAccounts }}
---
apiVersion: v1
kind: ServiceAccount
{{ include "parley.metadata" (list $ (quote $name)) }}
  {{- with (default dict $account).annotations }}
  annotations: {{ toJson . }}
  {{- end }}
automountServiceAccountToken: false
{{- end }}
