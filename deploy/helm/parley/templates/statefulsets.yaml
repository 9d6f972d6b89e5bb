{{- range $w := (include "parley.workloads" . | fromJson).all }}
{{- $etcd := eq .role "etcd" }}
{{- $config := include "parley.configFile" . }}
---
apiVersion: v1
kind: ConfigMap
{{ include "parley.metadata" (list $ .name) }}
data:
  {{ .role }}.yaml: |
    {{- $config | nindent 4 }}
    {{- toYaml .seeds | nindent 4 }}
---
apiVersion: apps/v1
kind: StatefulSet
{{ include "parley.metadata" (list $ .name) }}
spec:
  replicas: {{ .replicas }}
  serviceName: {{ .name }}
  # No member is ready without a quorum, so pods must not wait for each other to start. Updates still
  # replace one pod at a time.
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  selector:
    matchLabels:
      {{- include "parley.selector" (list $ .) | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "parley.labels" (list $ .) | nindent 8 }}
        {{- range $key, $value := .pod.labels }}
        {{- if hasKey (include "parley.labels" (list $ $w) | fromYaml) $key }}{{ fail (printf "pod labels of %s: the chart sets %s; remove it" $w.name $key) }}{{ end }}
        {{ quote $key }}: {{ quote $value }}
        {{- end }}
      annotations:
        {{- merge (dict "parley/config" (sha256sum $config)) .pod.annotations | toYaml | nindent 8 }}
    spec:
      {{- $pod := deepCopy .pod }}
      {{- with .pod.zone }}
      {{- $_ := set $pod "nodeSelector" (merge (dict "topology.kubernetes.io/zone" .) (default dict $pod.nodeSelector)) }}
      {{- end }}
      {{- include "parley.podSpec" (list $ $pod) | nindent 6 }}
      {{- with .pod.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- /* IRSA and Pod Identity mount a token of their own. */}}
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: {{ int .pod.terminationGracePeriodSeconds }}
      {{- /* A cell on embedded stores has one pod, so it is spread against the release's other cells. */}}
      topologySpreadConstraints:
        {{- range $key, $policy := dict "topology.kubernetes.io/zone" .pod.zoneSpread "kubernetes.io/hostname" "ScheduleAnyway" }}
        - topologyKey: {{ $key }}
          maxSkew: 1
          whenUnsatisfiable: {{ $policy }}
          labelSelector:
            matchLabels:
              {{- include "parley.selector" (list $ (ternary (pick $w "role") $w (not (hasKey $w.config "process_id")))) | nindent 14 }}
        {{- end }}
      {{- if $etcd }}
      initContainers:
        - name: prepare
          image: {{ quote $.Values.image }}
          {{- include "parley.container" $ | nindent 10 }}
          {{- include "parley.taskResources" $ | nindent 10 }}
          command: [parley, kubernetes, prepare-etcd, --cert-dir, /etc/parley-certs, /etc/parley/etcd.yaml, /tmp/etcd.yaml]
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          volumeMounts:
            - {name: config, mountPath: /etc/parley}
            - {name: certs, mountPath: /etc/parley-certs}
            - {name: data, mountPath: /var/lib/parley}
            - {name: tmp, mountPath: /tmp}
      {{- end }}
      containers:
        - name: {{ .role }}
          {{- if $etcd }}
          image: {{ quote .values.image }}
          command: [etcd, --config-file, /tmp/etcd.yaml]
          {{- else }}
          image: {{ quote $.Values.image }}
          command: [parley, {{ .role }}, --config, /etc/parley/{{ .role }}.yaml, --expand-env]
          {{- end }}
          {{- include "parley.container" $ | nindent 10 }}
          resources: {{ toJson .pod.resources }}
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_INDEX, valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}}
            {{- if and (not $etcd) .pod.zone }}
            - {name: PARLEY_ZONE, value: {{ quote .pod.zone }}}
            {{- else if not $etcd }}
            {{- /* Kubernetes 1.35 and later copy this label from the node. Without it, the value is empty. */}}
            - {name: PARLEY_ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}}
            {{- end }}
            {{- range $name, $value := .env }}
            - {name: {{ $name }}, value: {{ quote $value }}}
            {{- end }}
            {{- range .pod.env }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - {name: metrics, containerPort: 9401, protocol: TCP}
            {{- range .ports }}
            - {name: {{ .name }}, containerPort: {{ .port }}, protocol: {{ .protocol }}}
            {{- end }}
          {{- /* Liveness ignores the quorum and full disks, because a restart cures neither. */}}
          {{- $alive := ternary "/health?serializable=true&exclude=NOSPACE" "/healthz" $etcd }}
          startupProbe:
            httpGet: {path: {{ quote $alive }}, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: {{ div (add1 .pod.startupSeconds) 2 }}
          livenessProbe:
            httpGet: {path: {{ quote $alive }}, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: {{ ternary "/health?exclude=NOSPACE" "/readyz" $etcd | quote }}, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
            {{- /* With parallel pod management, Kubernetes may ignore a StatefulSet's minReadySeconds, so the probe waits
            instead. An edge waits only after its start, because all edges must return at once after an outage of the cells. */}}
            {{- if eq .role "edge" }}
            initialDelaySeconds: {{ int .pod.minReadySeconds }}
            {{- else }}
            successThreshold: {{ add1 (div (add1 .pod.minReadySeconds) 2) }}
            {{- end }}
          {{- with .values.preStopSeconds }}
          lifecycle: {preStop: {sleep: {seconds: {{ int . }}}}}
          {{- end }}
          volumeMounts:
            - {name: config, mountPath: /etc/parley}
            - {name: certs, mountPath: /etc/parley-certs}
            - {name: data, mountPath: /var/lib/parley}
            - {name: tmp, mountPath: /tmp}
            {{- if eq .role "control" }}
            - {name: token, mountPath: /etc/parley-token}
            {{- end }}
            {{- if .values.tlsSecret }}
            - {name: public, mountPath: /etc/parley-public}
            {{- end }}
            {{- if .values.secret }}
            - {name: secrets, mountPath: /etc/parley-secrets}
            {{- end }}
      volumes:
        - {name: config, configMap: {name: {{ .name }}}}
        - {name: tmp, emptyDir: {}}
        - name: certs
          projected:
            defaultMode: 288 # 0440
            sources:
              {{- range .certificates }}
              - secret:
                  name: {{ .name }}-tls
                  items:
                    - {key: ca.crt, path: {{ default "" .directory }}ca.pem}
                    - {key: tls.crt, path: {{ default "" .directory }}cert.pem}
                    - {key: tls.key, path: {{ default "" .directory }}key.pem}
              {{- end }}
        {{- if eq .role "control" }}
        - {name: token, secret: {secretName: {{ quote $.Values.operatorTokenSecret }}, defaultMode: 288}}
        {{- end }}
        {{- with .values.tlsSecret }}
        - name: public
          secret:
            secretName: {{ quote . }}
            defaultMode: 288
            items: [{key: tls.crt, path: cert.pem}, {key: tls.key, path: key.pem}]
        {{- end }}
        {{- with .values.secret }}
        - {name: secrets, secret: {secretName: {{ quote . }}, defaultMode: 288}}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
        annotations: {parley/storage: {{ quote .values.storage }}} # as written; Kubernetes normalizes the request
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .pod.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources: {requests: {storage: {{ quote .values.storage }}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "parley.metadata" (list $ .name) }}
spec:
  maxUnavailable: {{ int .pod.maxUnavailable }}
  {{- /* By default, a pod that is not ready can block a node drain forever. That is intended only with maxUnavailable 0, and
  for a quorum, whose members are not ready during an election although they vote. */}}
  {{- $quorum := and (has .role (list "control" "etcd")) (gt (int .replicas) (int .pod.maxUnavailable)) }}
  {{- if and (int .pod.maxUnavailable) (not $quorum) }}
  unhealthyPodEvictionPolicy: AlwaysAllow
  {{- end }}
  selector:
    matchLabels:
      {{- include "parley.selector" (list $ .) | nindent 6 }}
{{- end }}
