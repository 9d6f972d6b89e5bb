# One release runs a control plane, a region, or both. See docs/operations/kubernetes.md.

# Image built from Parley's Dockerfile. No registry has it, so add yours unless the nodes already have the image.
image: parley:0.4.0
imagePullPolicy: IfNotPresent
imagePullSecrets: []
clusterDomain: cluster.local

# Existing Secret whose key "token" holds an operator token with scope all. A new control plane takes
# it as its first token, and the chart's Jobs authenticate with it.
operatorTokenSecret: parley-operator-token

# Timeout of the Jobs that change members and register the region and the cells.
syncTimeout: 10m

# Whether an upgrade checks the keys and values of each role's settings before it stops a pod. Turn
# it off for an image of release 0.2.0 or earlier, which lacks the check.
checkSettings: true

certificates:
  # Secret with ca.pem and ca-key.pem, from which a CronJob issues the certificates. If empty, the
  # first installation creates a CA in the Secret RELEASE-ca.
  caSecret: ""
  schedule: "17 3 * * *"
  # Certificates are valid for one year.
  renewBefore: 2880h
  certManager:
    # Set this to a CA issuer, such as {kind: ClusterIssuer, name: parley}, to use cert-manager
    # instead of the CronJob.
    issuerRef: {}

networkPolicy:
  enabled: true
  # NetworkPolicy peers that may read metrics. If empty, all sources may.
  metricsFrom: []
  # Peers that may reach the control API, etcd, the cells and the edges' relay port, in addition to
  # this release's pods. If empty, all sources may. These ports require a certificate or an operator
  # token.
  clusterFrom: []

monitoring:
  # Create a PodMonitor for the Prometheus Operator.
  podMonitor: false
  labels: {}

# Service accounts to create, by name, such as one that gives the cells an IAM role:
#
#   parley-cells:
#     annotations: {eks.amazonaws.com/role-arn: "arn:aws:iam::111122223333:role/parley"}
serviceAccounts: {}

# Defaults for all StatefulSets. The "pod" section of a role or a cell overrides each key.
pod:
  resources:
    requests: {cpu: "1", memory: 2Gi}
  # If empty, the cluster's default class.
  storageClass: ""
  # DoNotSchedule keeps a pod pending instead of running a quorum in one zone. It requires the label
  # topology.kubernetes.io/zone on the nodes.
  zoneSpread: ScheduleAnyway
  # Runs the pods in this availability zone only. If empty, they are spread, and Parley learns each
  # pod's zone from its node on Kubernetes 1.35 or later.
  zone: ""
  # Time that a process may take to start, including data migrations.
  startupSeconds: 1800
  # Time for which a pod must pass its readiness check (an edge: run) before it counts as ready, and
  # so before the next one restarts.
  minReadySeconds: 10
  # Must exceed drain_max, which is 30s by default.
  terminationGracePeriodSeconds: 90
  # Number of pods that a node drain may evict at a time.
  maxUnavailable: 1
  # Service account of the pods: an existing one, or a key of serviceAccounts. If empty, the
  # namespace's default.
  serviceAccountName: ""
  # Replaces the pods' security context, also in Jobs. If empty, pods run as user and group 10001.
  securityContext: {}
  labels: {}
  annotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  priorityClassName: ""
  env: []

control:
  enabled: true
  replicas: 3
  storage: 10Gi
  # API URLs of an existing control plane, if enabled is false.
  urls: []
  # Further DNS names for the API's certificate.
  hosts: [localhost]
  # Further keys of the config file, and an existing Secret to mount at /etc/parley-secrets. The key
  # site defaults to the release's region. Example: {failover_after: 30s}.
  settings: {}
  secret: ""
  pod: {}

# Name of the region. If empty, the release runs only a control plane.
region: ""

etcd:
  # Image with etcd 3.5 or later on its PATH (required for a region).
  image: ""
  replicas: 3
  storage: 10Gi
  settings: {}
  pod: {}

edge:
  # Public URL, such as https://eu.chat.example (required for a region).
  url: ""
  replicas: 2
  # Number of edge certificates, and so the limit for replicas. Changing it restarts the edges.
  maxReplicas: 8
  storage: 1Gi
  # Existing kubernetes.io/tls Secret with the public certificate. Required unless plainHTTP is set.
  tlsSecret: ""
  # Without tlsSecret, serve unencrypted HTTP to a proxy that terminates TLS, which you list in
  # settings.trusted_proxies.
  plainHTTP: false
  # Relay, on TCP port 8444, for edges of other regions that cannot reach a cell directly.
  relay: true
  # Time between a pod's removal from the Service and the start of its shutdown.
  preStopSeconds: 10
  service:
    type: LoadBalancer
    port: 443
    # Local preserves the clients' addresses, on which the sign-in rate limit depends. Cluster
    # requires settings.proxy_protocol_from or settings.trusted_proxies.
    externalTrafficPolicy: Local
    annotations: {}
  settings: {}
  secret: ""
  pod: {}

# Cells by name. All keys of a cell are optional:
#
#   eu-1:
#     replicas: 1        # more require all five engines in settings.stores, with TLS or allow_plaintext
#     storage: 200Gi
#     capacity: {workspaces: 0, connections: 0, postsPerSecond: 0}
#     labels: {}
#     settings: {}       # further keys of the config file, such as backup
#     secret: ""         # with Postgres, it has the file that settings.secrets.key_file names
#     pod: {}
cells: {}
